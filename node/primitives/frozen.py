"""Dataclasses whose fields never change, quick to define and quick to make."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from functools import cache
from operator import attrgetter
from types import CodeType, FunctionType
from typing import Any, Final, TypeVar, dataclass_transform

Value = TypeVar("Value")

_FROM_FACTORY: Final = object()
"""The default of a parameter whose field has a ``default_factory``."""


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(cls: type[Value]) -> type[Value]:
    """As ``dataclass(frozen=True, slots=True)``, but only the type checker refuses code that sets a field.

    Python guards the fields of frozen dataclasses by a call for each field of each new object, and compiles seven
    functions for each class. For all classes of a node that takes a third of the time to import its modules.
    """
    own = cls.__dict__.copy()
    cls.__doc__ = cls.__doc__ or cls.__name__  # or dataclass would take long to make one up
    made: Any = dataclass(slots=True, init=False, eq=False, repr=False, weakref_slot=True)(cls)
    # the class, too, because attrgetter needs at least one name
    compared = attrgetter("__class__", *(item.name for item in fields(made) if item.compare))
    shown = [item.name for item in fields(made) if item.repr]

    def equal(self: Any, other: object) -> bool:
        return compared(self) == compared(other) if type(other) is type(self) else NotImplemented

    def text(self: Any) -> str:
        return f"{type(self).__qualname__}({', '.join(f'{name}={getattr(self, name)!r}' for name in shown)})"

    for name, function in (
        ("__init__", _constructor(made)),
        ("__eq__", equal),
        ("__hash__", lambda self: hash(compared(self))),
        ("__repr__", text),
    ):
        if own.get(name) is None:
            setattr(made, name, function)
    return made  # type: ignore[no-any-return]


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def guarded(cls: type[Value]) -> type[Value]:
    """As ``frozen``, but a field that is set cannot be changed at run time either. New objects take longer to make."""

    def set_once(self: Any, name: str, value: object) -> None:
        if hasattr(self, name):
            refuse(self, name)
        object.__setattr__(self, name, value)

    def refuse(self: Any, name: str) -> None:
        raise FrozenInstanceError(f"cannot change {type(self).__name__}.{name}")

    made: Any = frozen(cls)
    made.__setattr__, made.__delattr__ = set_once, refuse
    return made  # type: ignore[no-any-return]


remember: Final = setattr
"""Sets a field that only caches what follows from the other fields."""


def _constructor(cls: Any) -> Callable[..., None]:
    """The ``__init__`` of a dataclass.

    Compiling it takes longer than the rest of the class. So its text has numbers instead of the fields' names, and all
    classes with the same text share one compilation.
    """
    names: dict[str, str] = {}
    scope: dict[str, Any] = {"from_factory": _FROM_FACTORY}
    positional: dict[str, Any] = {}
    by_name: dict[str, Any] = {}
    body = []
    for index, item in enumerate(fields(cls)):
        number, default, value = f"_{index}", item.default, f"_{index}"
        names[number] = item.name
        if item.default_factory is not MISSING:
            default, scope[f"make{index}"] = _FROM_FACTORY, item.default_factory
            value = f"make{index}() if {number} is from_factory else {number}" if item.init else f"make{index}()"
        elif not item.init:
            scope[value := f"default{index}"] = default
        if item.init:
            (by_name if item.kw_only else positional)[number] = default
        if item.init or default is not MISSING:
            body.append(f"self.{number} = {value}")
    if hasattr(cls, "__post_init__"):
        body.append("self.__post_init__()")
    optional = [default is not MISSING for default in positional.values()]
    if optional != sorted(optional):
        raise TypeError(f"{cls.__qualname__}: a field without a default follows one with a default")
    parameters = ["self", *positional, *(["*", *by_name] if by_name else [])]
    code = _compiled(f"def __init__({', '.join(parameters)}): {'; '.join(body) or 'pass'}")
    function = FunctionType(
        code.replace(
            co_varnames=tuple(names.get(name, name) for name in code.co_varnames),
            co_names=tuple(names.get(name, name) for name in code.co_names),
            co_qualname=f"{cls.__qualname__}.__init__",
        ),
        scope,
        argdefs=tuple(default for default in positional.values() if default is not MISSING),
    )
    function.__kwdefaults__ = {names[number]: default for number, default in by_name.items() if default is not MISSING}
    return function


@cache
def _compiled(definition: str) -> CodeType:
    """The code of the one function that this text defines."""
    return next(one for one in compile(definition, "<frozen>", "exec").co_consts if isinstance(one, CodeType))
