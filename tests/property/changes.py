"""Random changes to encoded messages."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence

from evmesh.node.primitives import rlp

EDGE_NUMBERS = (0, 1, 2, 255, 2**31 - 1, 2**32 - 1, 2**63 - 1, 2**64 - 1, 2**256 - 1)


def with_changed_bytes(data: bytes, others: Sequence[bytes], chance: random.Random) -> bytes:
    """Flip, cut or double some bytes, or put in bytes of ``others``."""
    changed = bytearray(data)
    for _ in range(chance.choice((1, 1, 2, 5))):
        at = chance.randrange(len(changed)) if changed else 0
        match chance.randrange(7):
            case 0 if changed:
                changed[at] ^= 1 << chance.randrange(8)
            case 1 if changed:
                changed[at] = chance.choice((0, 0x7F, 0x80, 0xB7, 0xB8, 0xBF, 0xC0, 0xF7, 0xF8, 0xFF))
            case 2:
                del changed[at : at + chance.choice((1, 1, 8, 64))]
            case 3:
                changed[at:at] = chance.randbytes(chance.choice((1, 2, 9)))
            case 4:
                piece = chance.choice(others)
                start = chance.randrange(len(piece)) if piece else 0
                changed[at : at + 32] = piece[start : start + chance.choice((1, 32, 200))]
            case 5:
                changed[at:at] = changed[at : at + chance.choice((1, 20, 300))]
            case _:
                del changed[at:]
    return bytes(changed)


def with_changed_item(item: rlp.Item, others: Sequence[bytes], chance: random.Random) -> rlp.Item:
    """Replace, remove or double one item, also in RLP inside of a string. The result is valid RLP."""
    if isinstance(item, list):
        if not item:
            return [chance.choice(others)]
        at = chance.randrange(len(item))
        if chance.random() < 0.1:
            return item[:at] + [item[at]] * chance.choice((0, 2)) + item[at + 1 :]
        return [*item[:at], with_changed_item(item[at], others, chance), *item[at + 1 :]]
    inner = _as_list(item)
    if inner is None:
        if len(item) <= 8 or chance.random() < 0.2:
            return rlp.int_to_bytes(chance.choice(EDGE_NUMBERS))
        return with_changed_bytes(item, others, chance)
    return chance.choice(others) if chance.random() < 0.3 else rlp.encode(with_changed_item(inner, others, chance))


def changed_message(data: bytes, others: Sequence[bytes], chance: random.Random) -> bytes:
    """Change an item of an RLP list, or some bytes of any message."""
    items = _as_list(data)
    if items is None or chance.random() < 0.2:
        return with_changed_bytes(data, others, chance)
    return rlp.encode(with_changed_item(items, others, chance))


def with_each_item_replaced(data: bytes, other: bytes) -> Iterator[tuple[tuple[int, ...], bytes]]:
    """All copies with the encoded item ``other`` in place of one item, each with the indexes that lead to it.

    Also looks into strings that contain an RLP list, with or without a type byte before it.
    """
    kind = data[:1] if data[:1] < rlp.EMPTY_STRING else b""
    if _as_list(data[len(kind) :]) is None:
        return
    yield (), kind + other
    items = rlp.split_list(data[len(kind) :], len(data))
    for at, item in enumerate(items):
        if item >= rlp.EMPTY_LIST:
            copies = list(with_each_item_replaced(item, other))
        else:
            inside = with_each_item_replaced(rlp.decode_string(item), other)
            copies = [((), other), *((place, rlp.encode(copy)) for place, copy in inside)]
        for place, copy in copies:
            yield (at, *place), kind + rlp.encode_list([*items[:at], copy, *items[at + 1 :]])


def _as_list(data: bytes) -> list[rlp.Item] | None:
    try:
        return rlp.decode_list(data)
    except rlp.RLPError:
        return None
