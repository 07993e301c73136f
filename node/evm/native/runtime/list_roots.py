"""The root of a list in a block (Yellow Paper 4.3.2): a trie with rlp(index) as keys.

No key is the beginning of another one, so no branch has a value.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    inline,
    is_null,
    load8,
    load64,
    load_pointer,
    scratch,
    store8,
)
from evmesh.node.evm.native.compiler.types import ptr, u8, u64
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import BYTES, COUNT, LIST_ITEMS, TYPE, Python, in_python
from evmesh.node.evm.native.runtime.rlp_objects import write_length

ITEMS_MAX: Final = 65_536
"""With more items, keys would have four bytes."""
LEAF: Final = 0x20
EXTENSION: Final = 0
"""The flags of a path (Yellow Paper, appendix C)."""


def list_root(state: ptr, items: ptr) -> ptr:
    """The root of a list of bytes, as 32 bytes. ``state``: a bytes object that contains a Python."""
    python = Python(state + BYTES)
    count: u64 = load64(items, COUNT)
    if load64(items, TYPE) == python.list_type and count > 0 and count <= ITEMS_MAX:
        start: ptr = write_range(python, load_pointer(items, LIST_ITEMS), 0, count, count, 0)
        if not is_null(start):
            root: ptr = scratch(32)
            keccak256(start, python.room_end - start, root)
            return ptr(ask(python.new_bytes, root, 32))
    return in_python(python, python.plain_root, items)


def index_at(position: u64, count: u64) -> u64:
    """The index of an item in the order of the keys: 1 to 127, which are their own RLP, then 0, then the others."""
    if position >= 128:
        return position
    if position + 1 == count or position == 127:
        return u64(0)
    return position + 1


@inline
def key_of(index: u64) -> u64:
    """The RLP of an index, from the highest byte on."""
    if index == 0:
        return u64(0x80) << 56
    if index < 128:
        return index << 56
    if index < 256:
        return (0x8100 | index) << 48
    return (0x820000 | index) << 40


@inline
def nibbles_of(key: u64) -> u64:
    """The number of nibbles of a key."""
    first: u64 = key >> 56
    if first <= 0x80:
        return u64(2)
    return (first - 0x7F) << 1


def write_range(python: Python, items: ptr, first: u64, end: u64, count: u64, depth: u64) -> ptr:
    """Write the node for the positions from ``first`` to ``end``, whose keys share ``depth`` nibbles.

    Like everything here, it is written before ``room_end``. Returns where it starts, or null if Python has to do it.
    """
    key: u64 = key_of(index_at(first, count))
    if end - first == 1:
        item: ptr = load_pointer(items, index_at(first, count) << 3)
        size: u64 = load64(item, COUNT)
        if load64(item, TYPE) != python.bytes_type or size == 0 or size + 64 > python.room_end - python.room:
            return ptr(0)
        value: ptr = python.room_end - size
        copy_bytes(value, item + BYTES, size)
        if size > 1 or load8(value) >= 0x80:
            value = write_length(value, size, 0x80)
        return write_path(python, value, key, depth, nibbles_of(key), LEAF)
    last: u64 = key_of(index_at(end - 1, count))
    split: u64 = depth
    while (key ^ last) >> (60 - (split << 2)) == 0:
        split = split + 1
    references: ptr = scratch(17 * 33)
    target: ptr = references
    nibble: u64 = 0
    while nibble < 16:
        stop: u64 = first
        while stop < end and key_of(index_at(stop, count)) >> (60 - (split << 2)) & 15 == nibble:
            stop = stop + 1
        if stop == first:
            store8(target, 0, 0x80)
            target = target + 1
        else:
            child: ptr = write_range(python, items, first, stop, count, split + 1)
            if is_null(child):
                return child
            target = target + refer(python, child, target)
        first = stop
        nibble = nibble + 1
    store8(target, 0, 0x80)
    branch: ptr = python.room_end - (target + 1 - references)
    copy_bytes(branch, references, target + 1 - references)
    branch = write_length(branch, python.room_end - branch, 0xC0)
    if split == depth:
        return branch
    reference: ptr = scratch(33)
    used: u64 = refer(python, branch, reference)
    copy_bytes(python.room_end - used, reference, used)
    return write_path(python, python.room_end - used, key, depth, split, EXTENSION)


def refer(python: Python, node: ptr, target: ptr) -> u64:
    """Write how a parent contains a node: its hash, or itself if it has less than 32 bytes. Returns the size."""
    size: u64 = python.room_end - node
    if size < 32:
        copy_bytes(target, node, size)
        return size
    store8(target, 0, 0xA0)
    keccak256(node, size, target + 1)
    return u64(33)


def write_path(python: Python, rest: ptr, key: u64, depth: u64, end: u64, flag: u64) -> ptr:
    """Complete a leaf or extension: write the nibbles from ``depth`` to ``end`` before its second item."""
    start: ptr = rest
    while end > depth + 1:
        start = start - 1
        store8(start, 0, u8(key >> (64 - (end << 2))))
        end = end - 2
    start = start - 1
    if end > depth:
        store8(start, 0, u8(flag | 0x10 | key >> (64 - (end << 2)) & 15))
    else:
        store8(start, 0, u8(flag))
    if rest - start > 1:
        start = write_length(start, rest - start, 0x80)
    return write_length(start, python.room_end - start, 0xC0)
