"""Reads the nodes of Merkle-Patricia tries (Yellow Paper, appendix D) whose keys have 32 bytes.

Only valid nodes: each comes from the node's own database, below a root that the node has computed or checked
(``state/view.py``). ``node/trie`` has the same in Python.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    inline,
    is_null,
    likely,
    load8,
    load_pointer,
    scratch,
)
from evmesh.node.evm.native.compiler.types import Struct, ptr, u64
from evmesh.node.evm.native.runtime.objects import BYTES, Python

REFERENCE_BYTES: Final = 33


@inline
def long_size(item: ptr, count: u64) -> u64:
    """The number in the ``count`` bytes behind the first one."""
    size: u64 = 0
    at: u64 = 1
    while at <= count:
        size = (size << 8) | u64(load8(item, at))
        at = at + 1
    return size


def item_bytes(item: ptr) -> u64:
    """The number of bytes of an RLP item with its prefix."""
    prefix: u64 = u64(load8(item))
    if likely(prefix == 0xA0):
        return u64(REFERENCE_BYTES)
    if prefix <= 0x80:
        return u64(1)
    if prefix < 0xB8:
        return prefix - 0x7F
    if prefix < 0xC0:
        return prefix - 0xB6 + long_size(item, prefix - 0xB7)
    if prefix < 0xF8:
        return prefix - 0xBF
    return prefix - 0xF6 + long_size(item, prefix - 0xF7)


@inline
def head_bytes(node: ptr) -> u64:
    """The number of bytes before the first item of a list."""
    prefix: u64 = u64(load8(node))
    if prefix < 0xF8:
        return u64(1)
    return prefix - 0xF6


@inline
def nibble_of(key: ptr, depth: u64) -> u64:
    """The nibble of a key at this depth."""
    pair: u64 = u64(load8(key, depth >> 1))
    if depth & 1 == 0:
        return pair >> 4
    return pair & 15


class Nodes(Struct):
    """Where the nodes come from."""

    python: ptr
    known: ptr
    older: ptr
    """Dictionaries of nodes by hash. The second may be null."""
    read: ptr
    """A function for those that are not in them."""


def node_of(nodes: Nodes, name: ptr) -> ptr:
    """The object with the node that has this hash, which the caller must release. Null after an error."""
    python = Python(nodes.python)
    key: ptr = ptr(ask(python.new_bytes, name, 32))
    if is_null(key):
        return key
    found: ptr = ptr(ask(python.get_item, nodes.known, u64(key)))
    if is_null(found) and not is_null(nodes.older):
        found = ptr(ask(python.get_item, nodes.older, u64(key)))
    if likely(not is_null(found)):
        ask(python.keep, found)
    else:
        found = ptr(ask(python.call, nodes.read, u64(key)))
    ask(python.release, key)
    return found


def find_value(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The value of a key, or None. ``arguments``: known nodes, a function for others, the root's hash, the key."""
    python = Python(state + BYTES)
    nodes = Nodes(scratch(32))
    nodes.python = ptr(python)
    nodes.known = load_pointer(arguments)
    nodes.older = ptr(0)
    nodes.read = load_pointer(arguments, 8)
    key: ptr = load_pointer(arguments, 24) + BYTES
    name: ptr = load_pointer(arguments, 16) + BYTES
    holder: ptr = node_of(nodes, name)
    node: ptr = holder + BYTES
    depth: u64 = 0
    while not is_null(holder):
        item: ptr = node + head_bytes(node)
        second: ptr = item + item_bytes(item)
        end: ptr = item + payload_bytes(node)
        if second + item_bytes(second) == end:
            shared: u64 = path_length(item, key, depth)
            if shared == 0:
                break
            depth = depth + shared - 1
            item = second
            if depth == 64:  # a leaf
                value: ptr = second + string_head(second)
                made: ptr = ptr(ask(python.new_bytes, value, end - value))
                ask(python.release, holder)
                return made
        else:
            index: u64 = nibble_of(key, depth)
            while index > 0:
                item = item + item_bytes(item)
                index = index - 1
            depth = depth + 1
        if load8(item) == 0x80:
            break
        if load8(item) >= 0xC0:  # a short node, which is inside this one
            node = item
        else:
            below: ptr = node_of(nodes, item + 1)
            ask(python.release, holder)
            holder = below
            node = holder + BYTES
    if is_null(holder):
        return holder
    ask(python.release, holder)
    ask(python.keep, python.none)
    return python.none


@inline
def payload_bytes(node: ptr) -> u64:
    """The number of bytes of a list without its prefix."""
    return item_bytes(node) - head_bytes(node)


@inline
def string_head(item: ptr) -> u64:
    """The number of bytes before the payload of a string."""
    prefix: u64 = u64(load8(item))
    if prefix < 0x80:
        return u64(0)
    if prefix < 0xB8:
        return u64(1)
    return prefix - 0xB6


def path_length(item: ptr, key: ptr, depth: u64) -> u64:
    """One more than the number of nibbles in the path of a leaf or extension, or 0 if the key has others there."""
    path: ptr = item + string_head(item)
    end: ptr = item + item_bytes(item)
    flags: u64 = u64(load8(path))
    nibbles: u64 = (end - path - 1) << 1
    if flags & 0x10 != 0:
        if flags & 15 != nibble_of(key, depth):
            return u64(0)
        nibbles = nibbles + 1
        depth = depth + 1
    path = path + 1
    while path != end:
        pair: u64 = u64(load8(path))
        if pair >> 4 != nibble_of(key, depth) or pair & 15 != nibble_of(key, depth + 1):
            return u64(0)
        path = path + 1
        depth = depth + 2
    return nibbles + 1
