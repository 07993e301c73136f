"""The types of restricted Python: integers of fixed width, addresses, structs, constant tables.

For mypy the integers are ``int``; only the compiler distinguishes them. u8 .. u512 are unsigned, i64 and i256 signed
(two's complement). The type of the operands decides whether ``<`` and ``>>`` are signed. All arithmetic is modulo the
width. Only literals are converted implicitly; ``u256(x)`` converts explicitly.
"""

from __future__ import annotations

import inspect
from collections.abc import Sequence
from typing import Final, TypeAlias

from evmesh.node.primitives.frozen import frozen

HANDLER_AT: Final = "handler_at"
"""Each module exports this function. It returns the address of the handler with a number, for tables of handlers."""

u8: TypeAlias = int
u16: TypeAlias = int
u32: TypeAlias = int
u64: TypeAlias = int
u128: TypeAlias = int
u256: TypeAlias = int
u512: TypeAlias = int
i64: TypeAlias = int
i256: TypeAlias = int
ptr: TypeAlias = int
"""An address. ``p + n`` adds n bytes; the difference ``p - q`` of two addresses has the type u64."""


@frozen
class IntType:
    """An integer of fixed width. bool has 1 bit."""

    bits: int
    signed: bool = False

    @property
    def ir(self) -> str:
        """The type in LLVM."""
        return f"i{self.bits}"

    @property
    def size(self) -> int:
        """The size in memory in bytes."""
        return (self.bits + 7) // 8

    def __str__(self) -> str:
        return "bool" if self.bits == 1 else f"{'i' if self.signed else 'u'}{self.bits}"

    def holds(self, value: int) -> bool:
        """Whether the type can represent this value."""
        if self.signed:
            return -(1 << (self.bits - 1)) <= value < 1 << (self.bits - 1)
        return 0 <= value < 1 << self.bits


@frozen
class PointerType:
    """An address. If it is the address of a struct, the fields have names."""

    struct: type[Struct] | None = None
    ir: str = "ptr"
    size: int = 8

    def __str__(self) -> str:
        return self.struct.__name__ if self.struct is not None else "ptr"


@frozen
class VoidType:
    """The type of a function without a result."""

    ir: str = "void"
    size: int = 0

    def __str__(self) -> str:
        return "None"


NativeType: TypeAlias = IntType | PointerType | VoidType

BOOL: Final = IntType(1)
U8: Final = IntType(8)
U64: Final = IntType(64)
I64: Final = IntType(64, signed=True)
U128: Final = IntType(128)
U256: Final = IntType(256)
U512: Final = IntType(512)
POINTER: Final = PointerType()
VOID: Final = VoidType()

NAMED: Final[dict[str, NativeType]] = {
    "bool": BOOL,
    "u8": U8,
    "u16": IntType(16),
    "u32": IntType(32),
    "u64": U64,
    "u128": U128,
    "u256": U256,
    "u512": U512,
    "i64": I64,
    "i256": IntType(256, signed=True),
    "ptr": POINTER,
}


class Struct:
    """A record in memory.

    Subclasses have the fields as annotations; each starts at a multiple of 8 bytes, in this order.

    In restricted Python an instance is an address. ``frame.gas`` loads and ``frame.gas = x`` stores a field.
    ``Frame(p)`` uses an address as a struct, and ``ptr(frame)`` a struct as an address.
    """

    def __init__(self, address: ptr) -> None:
        self._address = address

    def __int__(self) -> int:
        return self._address


@frozen
class Field:
    """A field: its offset in the struct, and its type."""

    offset: int
    type: NativeType


class Table:
    """Constants for compiled code. ``ptr(TABLE)`` is the address of the first 64-bit word."""

    def __init__(self, words: Sequence[int]) -> None:
        self.words = tuple(words)

    def __int__(self) -> int:
        raise TypeError("a table has an address only in compiled code")


_LAYOUTS: dict[type[Struct], dict[str, Field]] = {}


def layout(struct: type[Struct]) -> dict[str, Field]:
    """The fields of ``struct``, with those of its base classes first. The annotations are strings (PEP 563)."""
    known = _LAYOUTS.get(struct)
    if known is not None:
        return known
    fields: dict[str, Field] = {}
    offset = 0
    for owner in reversed(struct.__mro__):
        if owner in (Struct, object):
            continue
        for name, annotation in inspect.get_annotations(owner).items():
            kind = NAMED.get(annotation)
            if kind is None:
                raise TypeError(f"{struct.__name__}.{name}: no type {annotation}")
            fields[name] = Field(offset, kind)
            offset += (kind.size + 7) & ~7
    _LAYOUTS[struct] = fields
    return fields


def size_of(struct: type[Struct]) -> int:
    """The size of a record in bytes, a multiple of 8."""
    last = list(layout(struct).values())[-1]
    return last.offset + ((last.type.size + 7) & ~7)
