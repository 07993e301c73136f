"""RLP lists whose items have known names and types: transactions, headers, accounts."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from evmesh.node.primitives import rlp

U64: Final = 8
U256: Final = 32
"""Types of values, as one byte each. Up to 32: a number with at most so many bytes."""
STRING: Final = 0x80
"""``STRING + n``: a string of exactly n bytes, at most 120."""
TARGET: Final = 0xFD
"""The address in ``to``, or an empty string."""
ANY: Final = 0xFE
"""Any string."""
LIST: Final = 0xFF
"""A list, decoded without types."""


class Record:
    """Reads lists with the same fields."""

    def __init__(self, what: str, **fields: int) -> None:
        self.what = what
        self.fields = fields
        self.types = bytes(fields.values())

    def read(self, data: bytes, items: list[rlp.Item] | None = None) -> tuple[Any, ...]:
        """Decode one list. Raises RLPError, which names the field. ``items``: the list, if it is decoded already."""
        found = _function[0](data, self.types) if _function else None
        return self.from_items(items or rlp.decode_list(data)) if found is None else found

    def from_items(self, items: list[rlp.Item]) -> tuple[Any, ...]:
        """The values of decoded items. Raises RLPError, which names the field."""
        if len(items) != len(self.fields):
            raise rlp.RLPError(f"{self.what}: expected {len(self.fields)} items, found {len(items)}")
        return tuple(_value(item, name, kind) for (name, kind), item in zip(self.fields.items(), items, strict=True))


def _value(item: rlp.Item, name: str, kind: int) -> Any:
    if kind <= U256:
        return rlp.as_int(item, name, 8 * kind)
    if kind == LIST:
        return rlp.as_list(item, name)
    if kind == TARGET:
        found = rlp.as_bytes(item, name)
        if len(found) not in (0, 20):
            size = "shorter" if len(found) < 20 else "longer"
            raise rlp.RLPError(f"{name}: address of {len(found)} bytes is {size} than 20")
        return found
    return rlp.as_bytes(item, name, None if kind == ANY else kind - STRING)


_function: Final[list[Callable[[bytes, bytes], tuple[Any, ...] | None]]] = []


def use(function: Callable[[bytes, bytes], tuple[Any, ...] | None]) -> None:
    """Read records with a compiled function. It returns None for a list with other types."""
    _function[:] = [function]
