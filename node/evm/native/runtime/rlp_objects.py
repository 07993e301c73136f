"""RLP of Python objects (Yellow Paper, appendix B): the fast way of ``node/primitives/rlp.py``.

``encode_rlp`` and ``decode_rlp`` are C functions of Python with one argument. They return a new object, and hold the
interpreter's lock. Whatever they refuse goes to the functions in Python, which know all cases and raise all errors.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    is_null,
    likely,
    load8,
    load32,
    load64,
    load_pointer,
    scratch,
    store8,
    store64,
    swap_bytes,
    unlikely,
)
from evmesh.node.evm.native.compiler.types import Struct, i64, ptr, u8, u64
from evmesh.node.evm.native.runtime.objects import (
    BYTES,
    COUNT,
    LIST_ITEMS,
    TYPE,
    Python,
    in_python,
    is_number,
    none,
)

DEPTH_MAX: Final = 64
NUMBER_BYTES_MAX: Final = 32
STRING: Final = 0x80
TARGET: Final = 0xFD
ANY: Final = 0xFE
LIST: Final = 0xFF
"""Types of values, as in node/primitives/records.py."""

# --- encoding: from the last byte to the first, so that each length is known when its prefix is written ---


def encode_rlp(state: ptr, item: ptr) -> ptr:
    """The RLP of an item, as bytes. ``state``: a bytes object that contains a Python."""
    python = Python(state + BYTES)
    start: ptr = write_item(python, item, python.room_end, 0)
    if likely(not is_null(start)):
        return ptr(ask(python.new_bytes, start, python.room_end - start))
    made: ptr = encode_strings(python, item)
    if is_null(made):
        return in_python(python, python.plain_encode, item)
    return made


def encode_strings(python: Python, item: ptr) -> ptr:
    """The RLP of a list of any size, whose items are bytes and longer than one byte. Null for anything else.

    The transactions and receipts of a block are such lists. They are copied once, straight into the result.
    """
    if load64(item, TYPE) != python.list_type:
        return ptr(0)
    strings: ptr = load_pointer(item, LIST_ITEMS)
    size: u64 = 0
    index: u64 = 0
    while index < load64(item, COUNT):
        string: ptr = load_pointer(strings, index << 3)
        if load64(string, TYPE) != python.bytes_type or load64(string, COUNT) < 2:
            return ptr(0)
        size = size + with_prefix(load64(string, COUNT))
        index = index + 1
    made: ptr = ptr(ask(python.new_bytes, ptr(0), with_prefix(size)))
    if is_null(made):
        return made
    start: ptr = made + BYTES + with_prefix(size)
    while index > 0:
        index = index - 1
        string = load_pointer(strings, index << 3)
        length: u64 = load64(string, COUNT)
        copy_bytes(start - length, string + BYTES, length)
        start = write_length(start - length, length, 0x80)
    write_length(start, size, 0xC0)
    return made


def with_prefix(size: u64) -> u64:
    """The size of an item whose payload has this size, and is not a single byte."""
    end: ptr = scratch(16) + 16
    return size + (end - write_length(end, size, 0x80))


def write_item(python: Python, item: ptr, end: ptr, depth: u64) -> ptr:
    """Write an item before ``end``. Returns where it starts, or null if there is no room or the type is another."""
    kind: u64 = load64(item, TYPE)
    count: u64 = load64(item, COUNT)
    if kind == python.bytes_type:
        if count + 16 > end - python.room:
            return ptr(0)
        copy_bytes(end - count, item + BYTES, count)
        if count == 1 and load8(end - 1) < 0x80:
            return end - 1
        return write_length(end - count, count, 0x80)
    if kind == python.tuple_type or kind == python.list_type or kind == python.log_type:
        if depth == DEPTH_MAX:
            return ptr(0)
        items: ptr = item + python.tuple_items
        if kind == python.list_type:
            items = load_pointer(item, LIST_ITEMS)
        start: ptr = end
        while count > 0:
            count = count - 1
            start = write_item(python, load_pointer(items, count << 3), start, depth + 1)
            if is_null(start):
                return start
        if start - python.room < 16:
            return ptr(0)
        return write_length(start, end - start, 0xC0)
    return write_number(python, item, end)


def write_length(payload: ptr, size: u64, offset: u64) -> ptr:
    """Write the prefix before a payload. Returns where it starts."""
    if size < 56:
        store8(payload - 1, 0, u8(offset + size))
        return payload - 1
    start: ptr = payload
    while size > 0:
        start = start - 1
        store8(start, 0, u8(size))
        size = size >> 8
    store8(start - 1, 0, u8(offset + 55 + (payload - start)))
    return start - 1


def write_number(python: Python, item: ptr, end: ptr) -> ptr:
    """Write a number without leading zeros. Returns where it starts, or null if it is none or negative."""
    kind: u64 = load64(item, TYPE)
    exact: bool = kind == python.int_type
    if not exact and not is_number(python, item):
        return ptr(0)
    overflow: ptr = scratch(8)
    start: ptr = end
    rest: ptr = item
    value: i64 = ask(python.to_number, rest, u64(overflow))
    while unlikely(load32(overflow) == 1):
        if not exact or start - python.room < 32:  # a subclass could run Python when it is shifted
            break
        start = start - 8
        store64(start, 0, swap_bytes(u64(ask(python.low_bits, rest))))
        shifted: ptr = ptr(ask(python.shift_right, rest, python.sixty_four))
        if rest != item:
            ask(python.release, rest)
        if is_null(shifted):
            return shifted
        rest = shifted
        value = ask(python.to_number, rest, u64(overflow))
    if rest != item:
        ask(python.release, rest)
    if load32(overflow) != 0 or value < 0 or start - python.room < 32:
        return ptr(0)
    number: u64 = u64(value)
    if start == end and number < 0x80 and number != 0:
        store8(end - 1, 0, u8(number))
        return end - 1
    while number > 0:
        start = start - 1
        store8(start, 0, u8(number))
        number = number >> 8
    while start != end and load8(start) == 0:
        start = start + 1
    return write_length(start, end - start, 0x80)


# --- decoding -------------------------------------------------------------------------------------


class Item(Struct):
    """The payload of an item."""

    start: ptr
    end: ptr
    is_list: u64


def decode_rlp(state: ptr, data: ptr) -> ptr:
    """The item that ``data`` encodes, as bytes or nested lists of bytes. ``state``: as for ``encode_rlp``."""
    python = Python(state + BYTES)
    if load64(data, TYPE) == python.bytes_type:
        start: ptr = data + BYTES
        end: ptr = start + load64(data, COUNT)
        item = Item(scratch(24))
        if find_item(start, end, item) and item.end == end:
            made: ptr = read_item(python, item, 0)
            if likely(not is_null(made)):
                return made
    return in_python(python, python.plain_decode, data)


def find_item(start: ptr, end: ptr, item: Item) -> bool:
    """Find the payload of the item at ``start``. False if it is not canonical, or passes ``end``."""
    if start == end:
        return False
    prefix: u64 = u64(load8(start))
    item.is_list = 0
    item.start = start
    item.end = start + 1
    if prefix < 0x80:
        return True
    size: u64 = prefix - 0x80
    if prefix >= 0xC0:
        size = prefix - 0xC0
        item.is_list = 1
    start = start + 1
    if size > 55:
        digits: u64 = size - 55
        if digits > end - start or load8(start) == 0:
            return False
        size = 0
        while digits > 0:
            size = size << 8 | u64(load8(start))
            start = start + 1
            digits = digits - 1
        if size < 56:
            return False
    if size > end - start or (size == 1 and item.is_list == 0 and load8(start) < 0x80):
        return False
    item.start = start
    item.end = start + size
    return True


def read_item(python: Python, item: Item, depth: u64) -> ptr:
    """The object of an item, or null if it is not valid."""
    if item.is_list == 0:
        return ptr(ask(python.new_bytes, item.start, item.end - item.start))
    if depth == DEPTH_MAX:
        return ptr(0)
    count: u64 = count_items(item)
    if count >> 63 != 0:
        return ptr(0)
    made: ptr = ptr(ask(python.new_list, ptr(count)))
    if is_null(made):
        return made
    child = Item(scratch(24))
    start: ptr = item.start
    index: u64 = 0
    while index < count:
        find_item(start, item.end, child)
        start = child.end
        value: ptr = read_item(python, child, depth + 1)
        if is_null(value):
            ask(python.release, made)
            return value
        ask(python.set_item, made, index, u64(value))
        index = index + 1
    return made


def split_rlp(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The encoded items of a list, or None if it is not valid or has more. ``arguments``: the RLP, the most items."""
    python = Python(state + BYTES)
    data: ptr = load_pointer(arguments)
    overflow: ptr = scratch(8)
    most: i64 = ask(python.to_number, load_pointer(arguments, 8), u64(overflow))
    made: ptr = ptr(0)
    if count == 2 and load64(data, TYPE) == python.bytes_type:
        item = Item(scratch(24))
        start: ptr = data + BYTES
        end: ptr = start + load64(data, COUNT)
        if find_item(start, end, item) and item.end == end and item.is_list == 1:
            items: u64 = count_items(item)
            if items <= u64(most):
                made = ptr(ask(python.new_list, ptr(items)))
            start = item.start
            index: u64 = 0
            while not is_null(made) and index < items:
                find_item(start, end, item)
                value: u64 = u64(ask(python.new_bytes, start, item.end - start))
                ask(python.set_item, made, index, value)
                start = item.end
                index = index + 1
    if is_null(made):
        return none(python)
    return made


def count_items(item: Item) -> u64:
    """The number of items in a list, or 2^63 if one is not valid."""
    child = Item(scratch(24))
    start: ptr = item.start
    count: u64 = 0
    while start != item.end:
        if not find_item(start, item.end, child):
            return u64(1) << 63
        start = child.end
        count = count + 1
    return count


def read_record(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The values of a list with known types, as a tuple, or None if it is another list.

    ``arguments``: the RLP, and a byte for the type of each item (node/primitives/records.py).
    """
    python = Python(state + BYTES)
    data: ptr = load_pointer(arguments)
    types: ptr = load_pointer(arguments, 8)
    if count == 2 and load64(data, TYPE) == python.bytes_type and load64(types, TYPE) == python.bytes_type:
        item = Item(scratch(24))
        start: ptr = data + BYTES
        end: ptr = start + load64(data, COUNT)
        if find_item(start, end, item) and item.end == end and item.is_list == 1:
            made: ptr = read_values(python, item, types + BYTES, load64(types, COUNT))
            if likely(not is_null(made)):
                return made
    return none(python)


def read_values(python: Python, item: Item, types: ptr, count: u64) -> ptr:
    """A tuple with the values of a list, or null if their number or a type is another."""
    made: ptr = ptr(ask(python.new_tuple, ptr(count)))
    if is_null(made):
        return made
    child = Item(scratch(24))
    start: ptr = item.start
    index: u64 = 0
    while index < count:
        value: ptr = ptr(0)
        if find_item(start, item.end, child):
            value = read_value(python, child, u64(load8(types, index)))
        if is_null(value):
            ask(python.release, made)
            return value
        ask(python.set_in_tuple, made, index, u64(value))
        start = child.end
        index = index + 1
    if start != item.end:
        ask(python.release, made)
        return ptr(0)
    return made


def read_value(python: Python, item: Item, kind: u64) -> ptr:
    """The object for a value, or null if it does not have this type."""
    if (kind == LIST) != (item.is_list == 1):
        return ptr(0)
    size: u64 = item.end - item.start
    if kind <= NUMBER_BYTES_MAX:
        if size > kind or (size > 0 and load8(item.start) == 0):
            return ptr(0)
        if size > 8:
            return ptr(ask(python.new_long_number, item.start, size, 0, 0))
        number: u64 = 0
        while item.start != item.end:
            number = number << 8 | u64(load8(item.start))
            item.start = item.start + 1
        return ptr(ask(python.new_number, ptr(number)))
    if (kind < TARGET and size != kind - STRING) or (kind == TARGET and size != 0 and size != 20):
        return ptr(0)
    return read_item(python, item, 1)
