"""Dataclasses whose fields never change, quick to define and quick to make."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import Any, Final, TypeVar, dataclass_transform

Value = TypeVar("Value")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: type[Value]) -> type[Value]:
    """As ``dataclass(frozen=True, slots=True)``, but only the type checker refuses code that sets a field.

    Python guards the fields of frozen dataclasses by a call for each field of each new object, and compiles seven
    functions for each class. For all classes of a node that takes a third of the time to import its modules.
    """
    own = cls.__dict__.copy()
    made: Any = dataclass(slots=True, eq=False, repr=False, weakref_slot=True)(cls)
    # the class, too, because attrgetter needs at least one name
    compared = attrgetter("__class__", *(item.name for item in fields(made) if item.compare))
    shown = [item.name for item in fields(made) if item.repr]

    def equal(self: Any, other: object) -> bool:
        return compared(self) == compared(other) if type(other) is type(self) else NotImplemented

    def text(self: Any) -> str:
        return f"{type(self).__qualname__}({', '.join(f'{name}={getattr(self, name)!r}' for name in shown)})"

    for name, function in (("__eq__", equal), ("__hash__", lambda self: hash(compared(self))), ("__repr__", text)):
        if own.get(name) is None:
            setattr(made, name, function)
    return made  # type: ignore[no-any-return]


remember: Final = setattr
"""Sets a field that only caches what follows from the other fields."""
