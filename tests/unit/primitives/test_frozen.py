"""Values that are made quickly are otherwise as frozen dataclasses."""

from copy import copy
from dataclasses import KW_ONLY, FrozenInstanceError, asdict, dataclass, field, replace

import pytest

from evmesh.node.primitives.frozen import frozen, guarded


@frozen
class Point:
    x: int
    y: int = 2
    _length: int | None = field(default=None, init=False, repr=False, compare=False)


def test_they_compare_hash_and_copy_by_their_fields():
    assert Point(1) == Point(1, 2) != Point(2, 1)
    assert len({Point(1), Point(1, 2), Point(2, 1)}) == 2
    assert replace(Point(1), y=5) == Point(1, 5)
    assert repr(Point(1)) == "Point(x=1, y=2)"


def test_there_is_no_room_for_other_attributes():
    with pytest.raises(AttributeError):
        Point(1).z = 3


def every_kind_of_field(decorate):
    @decorate
    class Sample:
        first: int
        second: str = "two"
        made: list = field(default_factory=list)
        fixed: int = field(default=4, init=False)
        made_always: dict = field(default_factory=dict, init=False)
        late: int = field(init=False)
        _: KW_ONLY
        needed: int
        named: int = 8

        def __post_init__(self):
            object.__setattr__(self, "late", self.first + self.needed)

    return Sample


@pytest.mark.parametrize("decorate", [frozen, guarded])
@pytest.mark.parametrize(
    ("positional", "named"),
    [
        ((1,), {"needed": 2}),
        ((1, "b", [3]), {"needed": 2, "named": 9}),
        ((), {"needed": 2, "first": 5, "made": None}),
        ((1,), {}),
        ((1, "b", [3], 4), {"needed": 2}),
        ((1,), {"needed": 2, "fixed": 3}),
    ],
)
def test_the_constructor_is_that_of_a_dataclass(decorate, positional, named):
    def outcome(cls):
        try:
            return asdict(cls(*positional, **named))
        except TypeError as error:
            return str(error).rpartition(".")[2]

    assert outcome(every_kind_of_field(decorate)) == outcome(every_kind_of_field(dataclass(frozen=True, slots=True)))


def test_classes_of_one_shape_keep_their_own_names_and_defaults():
    @frozen
    class Size:
        width: int
        height: int = 7
        _area: int | None = field(default=0, init=False)

    assert (asdict(Size(width=1)), asdict(Point(x=1))) == (
        {"width": 1, "height": 7, "_area": 0},
        {"x": 1, "y": 2, "_length": None},
    )


def test_a_field_without_a_default_cannot_follow_one_with_a_default():
    with pytest.raises(TypeError, match="Wrong: a field without a default"):

        @frozen
        class Wrong:
            x: int = 1
            y: int


def test_guarded_fields_cannot_be_changed():
    sample = every_kind_of_field(guarded)(1, needed=2)
    with pytest.raises(FrozenInstanceError):
        sample.first = 2
    with pytest.raises(FrozenInstanceError):
        del sample.first
    assert (sample.first, replace(sample, first=3).late, copy(sample)) == (1, 5, sample)
