"""Finds logs in a stored block and writes them as JSON, without making an object for each one.

``node/types/compiled_logs.py`` describes the arguments. The block is read twice: first to measure the text, then to
write it.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    apart,
    ask,
    copy_bytes,
    inline,
    is_null,
    load8,
    load32,
    load64,
    load256,
    load_pointer,
    scratch,
    store8,
    store64,
    zero_bytes,
)
from evmesh.node.evm.native.compiler.types import Struct, ptr, size_of, u8, u64, u256
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import BYTES, COUNT, TYPE, Python, fill, is_bytes, none
from evmesh.node.evm.native.runtime.rlp_objects import Item, find_item

QUOTE: Final = ord('"')
COMMA: Final = ord(",")
ZERO: Final = ord("0")
LETTER_A: Final = ord("a")
LETTER_X: Final = ord("x")
EACH_BYTE: Final = 0x0101_0101_0101_0101


class Search(Struct):
    """The arguments, the position in the block, and what was found before it."""

    template: ptr
    wanted: ptr
    wanted_end: ptr
    number: u64
    block_hash: ptr
    timestamp: u64
    index: u64
    transaction_hash: ptr
    log_index: u64
    found: u64
    data_bytes: u64
    text: ptr
    """Null while the text is only measured."""
    length: u64


def search_logs(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The number of matching logs, the bytes of their data and their text, as a tuple. None if the block is damaged."""
    python = Python(state + BYTES)
    search = Search(scratch(size_of(Search)))
    if count != 9 or not read_arguments(python, arguments, search):
        return none(python)
    receipts: ptr = load_pointer(arguments, 16)
    body: ptr = load_pointer(arguments, 24)
    search.transaction_hash = scratch(32)
    if not search_block(search, receipts, body, ptr(0)):
        return none(python)
    if search.found > number_at(python, arguments, 7) or search.data_bytes > number_at(python, arguments, 8):
        search.length = 0
    text: ptr = ptr(ask(python.new_bytes, ptr(0), search.length))
    if search.length > 0 and not is_null(text):
        search_block(search, receipts, body, text + BYTES)
    made: ptr = fill(python, ptr(ask(python.new_tuple, ptr(u64(3)))), 2, text)
    made = fill(python, made, 0, ptr(ask(python.new_number, ptr(search.found))))
    return fill(python, made, 1, ptr(ask(python.new_number, ptr(search.data_bytes))))


def read_arguments(python: Python, arguments: ptr, search: Search) -> bool:
    """False if an argument that must be bytes is not."""
    for position in range(4):
        if load64(load_pointer(arguments, 8 * position), TYPE) != python.bytes_type:
            return False
    search.template = load_pointer(arguments) + BYTES
    search.wanted = load_pointer(arguments, 8) + BYTES
    search.wanted_end = search.wanted + load64(load_pointer(arguments, 8), COUNT)
    search.number = number_at(python, arguments, 4)
    search.block_hash = load_pointer(arguments, 40) + BYTES
    search.timestamp = number_at(python, arguments, 6)
    return is_bytes(python, load_pointer(arguments, 40), 32)


def number_at(python: Python, arguments: ptr, position: u64) -> u64:
    """An argument that is a number."""
    return u64(ask(python.low_bits, load_pointer(arguments, position << 3)))


# --- reading: these functions return False if the block is damaged ---


@inline
def take(items: Item, item: Item) -> bool:
    """Find the first item of a list, and remove it from the list."""
    if items.is_list == 0 or not find_item(items.start, items.end, item):
        return False
    items.start = item.end
    return True


def outermost(data: ptr, item: Item) -> bool:
    """Find the item that a bytes object starts with."""
    return find_item(data + BYTES, data + BYTES + load64(data, COUNT), item)


@apart
def search_block(search: Search, stored_receipts: ptr, body: ptr, text: ptr) -> bool:
    """Read each receipt beside its transaction."""
    search.text = text
    search.length = 0
    search.found = 0
    search.data_bytes = 0
    search.index = 0
    search.log_index = 0
    receipts = Item(scratch(24))
    transactions = Item(scratch(24))
    transaction = Item(scratch(24))
    item = Item(scratch(24))
    if not (outermost(stored_receipts, receipts) and outermost(body, item) and take(item, transactions)):
        return False
    while receipts.start != receipts.end:
        start: ptr = transactions.start
        if not (take(transactions, transaction) and take(receipts, item) and find_logs(item)):
            return False
        if transaction.is_list == 1:  # the hash of a legacy transaction includes the list's prefix (EIP-2718)
            transaction.start = start
        if not search_receipt(search, item, transaction):
            return False
        search.index = search.index + 1
    return True


def find_logs(item: Item) -> bool:
    """Go from a receipt's consensus encoding to its fourth field, the logs."""
    if item.start != item.end and load8(item.start) < 0x80:  # the type
        item.start = item.start + 1
    fields = Item(scratch(24))
    if not find_item(item.start, item.end, fields):
        return False
    return take(fields, item) and take(fields, item) and take(fields, item) and take(fields, item)


def search_receipt(search: Search, logs: Item, transaction: Item) -> bool:
    """Write the matching logs of one transaction."""
    log = Item(scratch(24))
    address = Item(scratch(24))
    topics = Item(scratch(24))
    data = Item(scratch(24))
    found_before: u64 = search.found
    while logs.start != logs.end:
        if not (take(logs, log) and take(log, address) and take(log, topics) and take(log, data)):
            return False
        if address.end - address.start != 20 or not are_words(topics):
            return False
        if matches(search, address, topics):
            if search.found == found_before and not is_null(search.text):
                keccak256(transaction.start, transaction.end - transaction.start, search.transaction_hash)
            write_log(search, address, topics, data)
            search.found = search.found + 1
            search.data_bytes = search.data_bytes + (data.end - data.start)
        search.log_index = search.log_index + 1
    return True


def are_words(topics: Item) -> bool:
    """Whether each item has 32 bytes, and thus 33 with its prefix."""
    topic: ptr = topics.start
    while topics.end - topic >= 33 and load8(topic) == 0xA0:
        topic = topic + 33
    return topic == topics.end


# --- matching ---


def matches(search: Search, address: Item, topics: Item) -> bool:
    """As ``LogFilter.matches``."""
    word: ptr = scratch(32)
    zero_bytes(word, 32)
    copy_bytes(word, address.start, 20)
    group: ptr = search.wanted
    topic: ptr = topics.start
    while allows(group, load256(word)):
        group = group + 8 + (load64(group) << 5)
        if group == search.wanted_end:
            return True
        if topic == topics.end:
            return False
        word = topic + 1
        topic = topic + 33
    return False


def allows(group: ptr, word: u256) -> bool:
    """Whether the group is empty or has the word. A binary search, because it can have a thousand."""
    low: u64 = 0
    high: u64 = load64(group)
    while low < high:
        middle: u64 = (low + high) >> 1
        entry: u256 = load256(group, 8 + (middle << 5))
        if entry == word:
            return True
        if entry < word:
            low = middle + 1
        else:
            high = middle
    return load64(group) == 0


# --- writing ---


def write_log(search: Search, address: Item, topics: Item, data: Item) -> None:
    """Write the template, with the log's values in its gaps."""
    if search.found > 0:
        put(search, COMMA)
    rest: ptr = copy_to_gap(search, search.template)
    write_data(search, address.start, 20)
    rest = copy_to_gap(search, rest)
    topic: ptr = topics.start
    while topic != topics.end:
        if topic != topics.start:
            put(search, COMMA)
        write_data(search, topic + 1, 32)
        topic = topic + 33
    rest = copy_to_gap(search, rest)
    write_data(search, data.start, data.end - data.start)
    rest = copy_to_gap(search, rest)
    write_quantity(search, search.number)
    rest = copy_to_gap(search, rest)
    write_data(search, search.transaction_hash, 32)
    rest = copy_to_gap(search, rest)
    write_quantity(search, search.index)
    rest = copy_to_gap(search, rest)
    write_data(search, search.block_hash, 32)
    rest = copy_to_gap(search, rest)
    write_quantity(search, search.timestamp)
    rest = copy_to_gap(search, rest)
    write_quantity(search, search.log_index)
    copy_to_gap(search, rest)


def put(search: Search, character: u8) -> None:
    """Write a character."""
    if not is_null(search.text):
        store8(search.text, search.length, character)
    search.length = search.length + 1


@apart
def copy_to_gap(search: Search, rest: ptr) -> ptr:
    """Write the next part of the template. Returns the rest."""
    size: u64 = u64(load8(rest))
    if not is_null(search.text):
        copy_bytes(search.text + search.length, rest + 1, size)
    search.length = search.length + size
    return rest + 1 + size


def digit(value: u8) -> u8:
    """The hexadecimal digit for a number below 16."""
    if value < 10:
        return ZERO + value
    return LETTER_A - 10 + value


def eight_digits(value: u64) -> u64:
    """The hexadecimal digits of four bytes. Both numbers are little-endian."""
    value = (value | value << 16) & 0x0000_FFFF_0000_FFFF
    value = (value | value << 8) & 0x00FF_00FF_00FF_00FF
    value = (value >> 4 | value << 8) & 15 * EACH_BYTE  # now each byte is a number below 16
    is_letter: u64 = (value + 6 * EACH_BYTE) >> 4 & EACH_BYTE
    return value + ZERO * EACH_BYTE + is_letter * (LETTER_A - 10 - ZERO)


def begin_hexadecimal(search: Search) -> None:
    """Write a quotation mark and 0x."""
    put(search, QUOTE)
    put(search, ZERO)
    put(search, LETTER_X)


@apart
def write_data(search: Search, data: ptr, size: u64) -> None:
    """Write bytes as a string."""
    begin_hexadecimal(search)
    if not is_null(search.text):
        target: ptr = search.text + search.length
        index: u64 = 0
        while index + 4 <= size:
            store64(target, 2 * index, eight_digits(u64(load32(data, index))))
            index = index + 4
        while index < size:
            byte: u8 = load8(data, index)
            store8(target, 2 * index, digit(byte >> 4))
            store8(target, 2 * index + 1, digit(byte & 15))
            index = index + 1
    search.length = search.length + 2 * size
    put(search, QUOTE)


@apart
def write_quantity(search: Search, number: u64) -> None:
    """Write a number as a string, without leading zeros."""
    begin_hexadecimal(search)
    bits: u64 = 4
    while bits < 64 and number >> bits != 0:
        bits = bits + 4
    while bits > 0:
        bits = bits - 4
        put(search, digit(u8(number >> bits) & 15))
    put(search, QUOTE)
