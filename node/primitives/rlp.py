"""Recursive Length Prefix encoding (Yellow Paper, appendix B).

An item is ``bytes`` or a list of items. Decoding rejects all non-canonical encodings, so that ``encode(decode(x)) ==
x``. Otherwise a block or transaction could have two encodings, and so two hashes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias, TypeVar

Item: TypeAlias = "bytes | list[Item]"
Encodable: TypeAlias = "bytes | bytearray | int | Sequence[Encodable]"
Data = TypeVar("Data", bytes, memoryview)
"""Splitting bytes copies the parts. Splitting a memoryview does not, so it is faster for a few large parts."""

DEPTH_MAX: Final = 64
"""The maximum depth of nested lists. Ethereum needs at most 8; deeper input could exhaust the stack."""
ITEMS_MAX: Final = 2**20
"""The most items that ``limited`` accepts. Decoded, so many empty lists take about 70 MB. A valid transaction with so
many items would need more than 800 M gas."""

EMPTY_STRING: Final = b"\x80"
EMPTY_LIST: Final = b"\xc0"
_BYTES: Final = tuple(bytes((value,)) for value in range(256))
"""The encodings of single bytes, computed once."""


class RLPError(ValueError):
    """The bytes are not one canonical RLP item, or the item does not have the expected type or size."""


def encode_length(length: int, offset: int) -> bytes:
    """The prefix of a string (offset 0x80) or list (offset 0xc0) with a payload of ``length`` bytes."""
    if length < 56:
        return _BYTES[offset + length]
    size = (length.bit_length() + 7) // 8
    return _BYTES[offset + 55 + size] + length.to_bytes(size, "big")


def encode_bytes(data: bytes) -> bytes:
    """Encode a string."""
    length = len(data)
    if length == 1 and data[0] < 0x80:
        return data
    return (_BYTES[0x80 + length] if length < 56 else encode_length(length, 0x80)) + data


def encode_int(value: int) -> bytes:
    """Encode a non-negative number, big-endian without leading zeros."""
    if value == 0:
        return EMPTY_STRING
    if 0 < value < 0x80:
        return _BYTES[value]
    size = (value.bit_length() + 7) // 8
    if size < 56:
        return _BYTES[0x80 + size] + value.to_bytes(size, "big")
    return encode_length(size, 0x80) + value.to_bytes(size, "big")


def encode_list(encoded_items: Sequence[bytes]) -> bytes:
    """Encode a list of encoded items."""
    # one join, because each copy of a large block needs new pages from the system
    return b"".join([encode_length(sum(map(len, encoded_items)), 0xC0), *encoded_items])


def encode_plainly(item: Encodable) -> bytes:
    """Encode bytes, a non-negative number, or nested sequences of these."""
    if type(item) is not tuple and type(item) is not list:
        if isinstance(item, bytes | bytearray):
            return encode_bytes(bytes(item))
        if isinstance(item, int):
            return encode_int(item)
        if isinstance(item, str):
            raise TypeError("RLP holds bytes, not text")
    # few calls, because each costs as much as the encoding of a short item
    parts: list[bytes] = []
    for child in item:
        if type(child) is bytes:
            length = len(child)
            if length == 1 or length > 55:
                parts.append(encode_bytes(child))
            else:
                parts.append(_BYTES[0x80 + length])
                parts.append(child)
        elif type(child) is int:
            parts.append(_BYTES[child] if 0 < child < 0x80 else encode_int(child))
        else:
            parts.append(encode_plainly(child))
    return encode_list(parts)


def encode_in_parts(item: Encodable) -> bytes:
    """Encode a list item by item. The compiled ``encode`` calls this for whatever it cannot encode at once."""
    if not isinstance(item, tuple | list):
        return encode_plainly(item)
    parts: list[bytes] = []
    for child in item:
        if type(child) is bytes and len(child) > 1:  # it may be a whole block, so it is copied only once
            parts += (encode_length(len(child), 0x80), child)
        else:
            parts.append(encode(child))
    return encode_list(parts)


def int_to_bytes(value: int) -> bytes:
    """The shortest big-endian bytes; empty for 0."""
    return value.to_bytes((value.bit_length() + 7) // 8, "big")


def decode_plainly(data: bytes) -> Item:
    """Decode ``data``, which must be exactly one item."""
    if not data:
        raise RLPError("empty input")
    item, end = _decode_at(data, 0, len(data), 0)
    if end != len(data):
        raise RLPError(f"{len(data) - end} bytes after the item")
    return item


encode: Callable[[Encodable], bytes] = encode_plainly
decode: Callable[[bytes], Item] = decode_plainly
"""What everybody uses. The native machine replaces both by compiled functions with the same results."""


_split: Final[list[Callable[[Any, int], list[Any] | None]]] = []


def use(
    encoder: Callable[[Encodable], bytes],
    decoder: Callable[[bytes], Item],
    splitter: Callable[[bytes, int], list[bytes] | None],
) -> None:
    """Replace ``encode`` and ``decode``, and let ``splitter`` split lists. It returns None for those it refuses."""
    globals().update(encode=encoder, decode=decoder)
    _split[:] = [splitter]


def limited(data: bytes, higher_max: int = 0) -> bytes:
    """Return ``data`` if it has at most ITEMS_MAX items, counted at all depths. Raises RLPError.

    Call it before decoding bytes from outside, unless they are known to be short. ``higher_max``: the limit for
    formats whose valid data can exceed ITEMS_MAX.
    """
    end = len(data)
    if end <= ITEMS_MAX:
        return data
    offset, items_max = 0, max(ITEMS_MAX, higher_max)
    for _ in range(items_max):
        start, stop, is_list = payload_span(data, offset, end)
        offset = start if is_list else stop
        if offset == end:
            return data
    raise RLPError(f"more than {items_max} items")


def decode_list(data: bytes) -> list[Item]:
    """Decode ``data``, which must be one list."""
    item = decode(data)
    if isinstance(item, bytes):
        raise RLPError("expected a list, found a string")
    return item


def decode_string(data: Data) -> Data:
    """Decode ``data``, which must be one string. Rejects a list without decoding it."""
    start, stop, is_list = payload_span(data, 0, len(data))
    if is_list or stop != len(data):
        raise RLPError("expected one string")
    return data[start:stop]


def split_list(data: Data, items_max: int) -> list[Data]:
    """The encoded items of a list. Fast for large lists, because it does not decode the items."""
    found = _split[0](data, items_max) if _split else None
    return split_plainly(data, items_max) if found is None else found


def split_plainly(data: Data, items_max: int) -> list[Data]:
    """As ``split_list``, in Python. Raises RLPError for an invalid list or one with more items."""
    start, stop, is_list = payload_span(data, 0, len(data))
    if not is_list or stop != len(data):
        raise RLPError("expected one list")
    items: list[Data] = []
    while start < stop:
        if len(items) == items_max:
            raise RLPError(f"a list of more than {items_max} items")
        _, end, _ = payload_span(data, start, stop)
        item_start, start = start, end
        items.append(data[item_start:end])
    return items


def payload_span(data: bytes | memoryview, offset: int, end: int) -> tuple[int, int, bool]:
    """The payload of the item at ``offset``: (start, end, is_list). Rejects non-canonical lengths."""
    if offset >= end:
        raise RLPError("input ends where an item should start")
    prefix = data[offset]
    if prefix < 0x80:
        return offset, offset + 1, False
    if prefix < 0xC0:
        is_list, base = False, 0x80
    else:
        is_list, base = True, 0xC0
    if prefix < base + 56:
        start = offset + 1
        length = prefix - base
    else:
        size = prefix - base - 55
        start = offset + 1 + size
        if start > end:
            raise RLPError("input ends inside a length")
        if data[offset + 1] == 0:
            raise RLPError("length with a leading zero")
        length = int.from_bytes(data[offset + 1 : start], "big")
        if length < 56:
            raise RLPError("long form used for a short length")
    stop = start + length
    if stop > end:
        raise RLPError(f"item of {length} bytes runs past the end of its container")
    if not is_list and length == 1 and data[start] < 0x80:
        raise RLPError("single byte below 0x80 must stand for itself")
    return start, stop, is_list


def _decode_at(data: bytes, offset: int, end: int, depth: int) -> tuple[Item, int]:
    start, stop, is_list = payload_span(data, offset, end)
    if not is_list:
        return data[start:stop], stop
    if depth >= DEPTH_MAX:
        raise RLPError(f"nested deeper than {DEPTH_MAX}")
    items: list[Item] = []
    position = start
    while position < stop:
        prefix = data[position]
        if prefix < 0x80:  # short strings are most items, and cost most of the time when each is a call
            position += 1
            items.append(_BYTES[prefix])
            continue
        if prefix < 0xB8:
            end = position + prefix - 0x7F
            if end <= stop and (prefix != 0x81 or data[position + 1] >= 0x80):
                items.append(data[position + 1 : end])
                position = end
                continue
        item, position = _decode_at(data, position, stop, depth + 1)
        items.append(item)
    return items, stop


# --- readers for an expected type: they raise RLPError, which names the field ------------------


def as_bytes(item: Item, field: str, size: int | None = None) -> bytes:
    """The item as bytes, of exactly ``size`` bytes if given."""
    if not isinstance(item, bytes):
        raise RLPError(f"{field}: expected a string, found a list")
    if size is not None and len(item) != size:
        raise RLPError(f"{field}: expected {size} bytes, found {len(item)}")
    return item


def as_int(item: Item, field: str, bits: int = 256) -> int:
    """The item as a number of at most ``bits`` bits, without leading zeros."""
    if not isinstance(item, bytes):
        raise RLPError(f"{field}: expected a number, found a list")
    if item and item[0] == 0:
        raise RLPError(f"{field}: number with a leading zero")
    if len(item) * 8 > bits:
        raise RLPError(f"{field}: number wider than {bits} bits")
    return int.from_bytes(item, "big")


def as_list(item: Item, field: str, length: int | None = None) -> list[Item]:
    """The item as a list, of exactly ``length`` items if given."""
    if isinstance(item, bytes):
        raise RLPError(f"{field}: expected a list, found a string")
    if length is not None and len(item) != length:
        raise RLPError(f"{field}: expected {length} items, found {len(item)}")
    return item
