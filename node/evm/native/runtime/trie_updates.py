"""Changes Merkle-Patricia tries (Yellow Paper, appendix D) whose keys have 32 bytes.

``node/trie/batch_update.py`` has the same in Python. It also does what is rare in the large tries of the state: it
splits extensions, makes nodes inside others, and removes branches with more than two leaves below them.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    inline,
    is_null,
    likely,
    load8,
    load64,
    load_pointer,
    scratch,
    store8,
)
from evmesh.node.evm.native.compiler.types import Struct, ptr, size_of, u8, u64
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import BYTES, COUNT, LIST_ITEMS, Python
from evmesh.node.evm.native.runtime.rlp_objects import write_length
from evmesh.node.evm.native.runtime.trie_nodes import (
    REFERENCE_BYTES,
    Nodes,
    head_bytes,
    item_bytes,
    nibble_of,
    node_of,
    path_length,
    string_head,
)

DONE: Final = 0
REFUSED: Final = 1
"""Python has to make the changes of the branch above: a node is missing, or is so short that its parent contains it."""
FAILED: Final = 2
"""A function of Python has raised an error."""


class Update(Nodes):
    """Sorted changes, and what becomes of them."""

    other: ptr
    """The function that changes what this module does not: (reference, depth, first change, end) to a reference."""
    made: ptr
    """The dictionary that gets the new nodes."""
    pairs: ptr
    """Tuples of keys and values. An empty value deletes."""


def update_trie(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The root's hash after changes, or None if Python has to make them.

    ``arguments``: two dictionaries of known nodes, a function that returns another node or None, the root's hash, a
    list of pairs, and ``other`` and ``made`` of an ``Update``. A new trie has None as its root, and no deletions.
    """
    python = Python(state + BYTES)
    update = Update(scratch(size_of(Update)))
    update.python = ptr(python)
    update.known = load_pointer(arguments)
    update.older = load_pointer(arguments, 8)
    update.read = load_pointer(arguments, 16)
    changes: ptr = load_pointer(arguments, 32)
    update.pairs = load_pointer(changes, LIST_ITEMS)
    update.other = load_pointer(arguments, 40)
    update.made = load_pointer(arguments, 48)
    reference: ptr = scratch(REFERENCE_BYTES)
    status: u64 = 0
    if load_pointer(arguments, 24) == python.none:
        store8(reference, 0, 0x80)
        status = grow_new(update, 0, 0, load64(changes, COUNT), reference)
    else:
        store8(reference, 0, 0xA0)
        copy_bytes(reference + 1, load_pointer(arguments, 24) + BYTES, 32)
        status = change_node(update, 0, 0, load64(changes, COUNT), reference)
    if status == FAILED:
        return ptr(0)
    if status == DONE and load8(reference) == 0xA0:
        return ptr(ask(python.new_bytes, reference + 1, 32))
    ask(python.keep, python.none)
    return python.none


@inline
def key_at(update: Update, index: u64) -> ptr:
    """The key of a change."""
    return load_pointer(load_pointer(update.pairs, index << 3), Python(update.python).tuple_items) + BYTES


@inline
def value_at(update: Update, index: u64) -> ptr:
    """The object with the value of a change."""
    return load_pointer(load_pointer(update.pairs, index << 3), Python(update.python).tuple_items + 8)


@inline
def is_branch(node: ptr) -> bool:
    """Whether the node has more than two items."""
    item: ptr = node + head_bytes(node)
    second: ptr = item + item_bytes(item)
    return second + item_bytes(second) != node + item_bytes(node)


@inline
def is_leaf(node: ptr) -> bool:
    """Whether a node with two items is a leaf, not an extension."""
    item: ptr = node + head_bytes(node)
    return load8(item + string_head(item)) & 0x20 != 0


@inline
def end_of_nibble(update: Update, depth: u64, nibble: u64, first: u64, end: u64) -> u64:
    """The first change from ``first`` on whose key has another nibble at ``depth``, or ``end``."""
    while first < end and nibble_of(key_at(update, first), depth) == nibble:
        first = first + 1
    return first


def change_node(update: Update, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """Make the changes from ``first`` to ``end`` below a node. ``reference`` has the old reference, then the new one.

    All of these keys share ``depth`` nibbles.
    """
    holder: ptr = node_of(Nodes(ptr(update)), reference + 1)
    if is_null(holder):
        return u64(FAILED)
    if holder == Python(update.python).none:
        ask(Python(update.python).release, holder)
        return u64(REFUSED)
    node: ptr = holder + BYTES
    status: u64 = 0
    if is_branch(node):
        status = change_branch(update, node, depth, first, end, reference)
        if status == REFUSED:
            status = change_in_python(update, reference, REFERENCE_BYTES, depth, first, end, reference)
    elif is_leaf(node):
        status = change_leaf(update, node, depth, first, end, reference)
    else:
        status = change_extension(update, node, depth, first, end, reference)
    ask(Python(update.python).release, holder)
    return status


def change_extension(update: Update, node: ptr, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """Make changes below an extension. Parameters as for ``change_node``."""
    path: ptr = node + head_bytes(node)
    child: ptr = path + item_bytes(path)
    shared: u64 = path_length(path, key_at(update, first), depth)
    on_path: bool = shared != 0 and path_length(path, key_at(update, end - 1), depth) != 0
    if not on_path or load8(child) != 0xA0 or deletions_in(update, first, end) != 0:
        return change_in_python(update, reference, REFERENCE_BYTES, depth, first, end, reference)
    below: ptr = scratch(REFERENCE_BYTES)
    copy_bytes(below, child, REFERENCE_BYTES)
    status: u64 = change_node(update, depth + shared - 1, first, end, below)
    if status != DONE:
        return status
    # the child is still a branch, so only its hash changes
    room_end: ptr = Python(update.python).room_end
    start: ptr = room_end - item_bytes(node)
    copy_bytes(start, node, child - node)
    copy_bytes(room_end - REFERENCE_BYTES, below, REFERENCE_BYTES)
    return add_node(update, start, reference)


class Leaf(Struct):
    """A leaf that moves, because it gets siblings or loses its last one."""

    key: ptr
    """Null for none."""
    item: ptr
    """The RLP of its value."""


def change_leaf(update: Update, node: ptr, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """Make changes below a leaf. Parameters as for ``change_node``."""
    item: ptr = node + head_bytes(node)
    if end - first == 1 and path_length(item, key_at(update, first), depth) != 0:
        return write_leaf(update, depth, first, reference)
    if deletions_in(update, first, end) != 0:
        return change_in_python(update, reference, REFERENCE_BYTES, depth, first, end, reference)
    key: ptr = scratch(32)
    copy_bytes(key, key_at(update, first), 32)
    leaf = Leaf(scratch(16))
    read_leaf(node, key, depth, leaf)
    return grow(update, depth, first, end, leaf, reference)


def read_leaf(node: ptr, key: ptr, depth: u64, leaf: Leaf) -> None:
    """Fill ``leaf``. ``key`` has the first ``depth`` nibbles, and gets the others."""
    item: ptr = node + head_bytes(node)
    rest: u64 = depth + 1 >> 1
    if depth & 1 != 0:
        store8(key, depth >> 1, load8(key, depth >> 1) & 0xF0 | load8(item + string_head(item)) & 15)
    copy_bytes(key + rest, item + string_head(item) + 1, 32 - rest)
    leaf.key = key
    leaf.item = item + item_bytes(item)


def grow_new(update: Update, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """As ``grow``, at a place without a node: ``reference`` is empty."""
    nobody = Leaf(scratch(16))
    nobody.key = ptr(0)
    status: u64 = grow(update, depth, first, end, nobody, reference)
    if status != REFUSED:
        return status
    return change_in_python(update, reference, 1, depth, first, end, reference)


def grow(update: Update, depth: u64, first: u64, end: u64, leaf: Leaf, reference: ptr) -> u64:
    """Make the node for new keys and a leaf. Its reference goes to ``reference``."""
    python = Python(update.python)
    if first == end:
        size: u64 = item_bytes(leaf.item)
        copy_bytes(python.room_end - size, leaf.item, size)
        return add_leaf(update, python.room_end - size, leaf.key, depth, reference)
    if end - first == 1 and is_null(leaf.key):
        return write_leaf(update, depth, first, reference)
    low: ptr = key_at(update, first)
    high: ptr = key_at(update, end - 1)
    other: ptr = low if is_null(leaf.key) else leaf.key
    split: u64 = depth
    while (
        split < 64
        and nibble_of(low, split) == nibble_of(high, split)
        and nibble_of(low, split) == nibble_of(other, split)
    ):
        split = split + 1
    if split == 64:  # the leaf gets a new value
        return write_leaf(update, depth, first, reference)
    references: ptr = scratch(17 * REFERENCE_BYTES)
    target: ptr = references
    nibble: u64 = 0
    while nibble < 16:
        last: u64 = end_of_nibble(update, split, nibble, first, end)
        store8(target, 0, 0x80)
        status: u64 = 0
        if not is_null(leaf.key) and nibble_of(leaf.key, split) == nibble:
            status = grow(update, split + 1, first, last, leaf, target)
        elif last > first:
            status = grow_new(update, split + 1, first, last, target)
        if status != DONE:
            return status
        target = target + item_bytes(target)
        first = last
        nibble = nibble + 1
    store8(target, 0, 0x80)
    payload: u64 = target + 1 - references
    start: ptr = python.room_end - payload
    copy_bytes(start, references, payload)
    status = add_node(update, write_length(start, payload, 0xC0), reference)
    if split == depth or status != DONE:
        return status
    start = python.room_end - REFERENCE_BYTES
    copy_bytes(start, reference, REFERENCE_BYTES)
    start = write_path(start, low, depth, split, 0)
    return add_node(update, write_length(start, python.room_end - start, 0xC0), reference)


class Child(Struct):
    """Where a child that changes starts and ends in the old node. Behind this is its reference."""

    start: u64
    end: u64


REFERENCE_AT: Final = 16
CHILD_BYTES: Final = REFERENCE_AT + 40
SEVERAL: Final = 16


def change_branch(update: Update, node: ptr, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """Make changes below a branch. Parameters as for ``change_node``."""
    size: u64 = item_bytes(node)
    is_single: bool = end - first == 1
    if not is_single and deletions_in(update, first, end) != 0:
        verdict: u64 = keeps_children(update, node, depth, first, end, 2)
        if verdict != DONE:
            return verdict
    children: ptr = scratch(16 * CHILD_BYTES)
    changed: ptr = children
    item: ptr = node + head_bytes(node)
    payload: u64 = size - head_bytes(node)
    index: u64 = 0
    while first < end:
        nibble: u64 = nibble_of(key_at(update, first), depth)
        while index < nibble:
            item = item + item_bytes(item)
            index = index + 1
        last: u64 = end_of_nibble(update, depth, nibble, first + 1, end)
        length: u64 = item_bytes(item)
        child = Child(changed)
        child.start = item - node
        child.end = child.start + length
        below: ptr = changed + REFERENCE_AT
        store8(below, 0, 0x80)
        status: u64 = 0
        if likely(length == REFERENCE_BYTES):
            copy_bytes(below, item, REFERENCE_BYTES)
            status = change_node(update, depth + 1, first, last, below)
        elif length == 1 and last - first == 1:
            status = write_leaf(update, depth + 1, first, below)
        elif length == 1 and deletions_in(update, first, last) == 0:
            status = grow_new(update, depth + 1, first, last, below)
        else:
            status = change_in_python(update, item, length, depth + 1, first, last, below)
        if status != DONE:
            return status
        if is_single and length != 1 and load8(below) == 0x80:
            sibling: u64 = only_sibling(node, nibble)
            if sibling != SEVERAL:
                return lift_leaf(update, node, depth, key_at(update, first), sibling, reference)
        payload = payload + item_bytes(below) - length
        changed = changed + CHILD_BYTES
        first = last
    python = Python(update.python)
    start: ptr = python.room_end - payload
    target: ptr = start
    copied: u64 = head_bytes(node)
    while children != changed:
        place = Child(children)
        copy_bytes(target, node + copied, place.start - copied)
        target = target + (place.start - copied)
        length = item_bytes(children + REFERENCE_AT)
        copy_bytes(target, children + REFERENCE_AT, length)
        target = target + length
        copied = place.end
        children = children + CHILD_BYTES
    copy_bytes(target, node + copied, size - copied)
    return add_node(update, write_length(start, payload, 0xC0), reference)


def deletions_in(update: Update, first: u64, end: u64) -> u64:
    """The number of deletions among the changes from ``first`` to ``end``."""
    deletions: u64 = 0
    while first < end:
        if load64(value_at(update, first), COUNT) == 0:
            deletions = deletions + 1
        first = first + 1
    return deletions


def keeps_children(update: Update, node: ptr, depth: u64, first: u64, end: u64, wanted: u64) -> u64:
    """DONE if a branch surely has at least ``wanted`` children after the changes, else REFUSED or FAILED."""
    python = Python(update.python)
    item: ptr = node + head_bytes(node)
    nibble: u64 = 0
    while nibble < 16:
        last: u64 = end_of_nibble(update, depth, nibble, first, end)
        status: u64 = REFUSED
        if deletions_in(update, first, last) < last - first or (last == first and load8(item) != 0x80):
            status = u64(DONE)
        elif last - first > 1 and load8(item) == 0xA0:
            holder: ptr = node_of(Nodes(ptr(update)), item + 1)
            if is_null(holder):
                return u64(FAILED)
            if holder != python.none and is_branch(holder + BYTES):
                status = keeps_children(update, holder + BYTES, depth + 1, first, last, 1)
            ask(python.release, holder)
        if status == DONE:
            wanted = wanted - 1
        if status == FAILED or wanted == 0:
            return status
        item = item + item_bytes(item)
        first = last
        nibble = nibble + 1
    return u64(REFUSED)


def only_sibling(node: ptr, nibble: u64) -> u64:
    """The nibble of a branch's only child besides this one, or SEVERAL."""
    item: ptr = node + head_bytes(node)
    found: u64 = SEVERAL
    index: u64 = 0
    while index < 16:
        if index != nibble and load8(item) != 0x80:
            if found != SEVERAL:
                return u64(SEVERAL)
            found = index
        item = item + item_bytes(item)
        index = index + 1
    return found


def lift_leaf(update: Update, node: ptr, depth: u64, deleted: ptr, nibble: u64, reference: ptr) -> u64:
    """Replace a branch by its last child, the one at ``nibble``, if that is a leaf. ``deleted``: its sibling's key."""
    python = Python(update.python)
    item: ptr = node + head_bytes(node)
    index: u64 = 0
    while index < nibble:
        item = item + item_bytes(item)
        index = index + 1
    if load8(item) != 0xA0:
        return u64(REFUSED)
    holder: ptr = node_of(Nodes(ptr(update)), item + 1)
    if is_null(holder):
        return u64(FAILED)
    status: u64 = REFUSED
    if holder != python.none and not is_branch(holder + BYTES) and is_leaf(holder + BYTES):
        key: ptr = scratch(32)
        copy_bytes(key, deleted, 32)
        pair: u64 = nibble << 4 if depth & 1 == 0 else u64(load8(key, depth >> 1)) & 0xF0 | nibble
        store8(key, depth >> 1, u8(pair))
        leaf = Leaf(scratch(16))
        read_leaf(holder + BYTES, key, depth + 1, leaf)
        status = grow(update, depth, 0, 0, leaf, reference)
    ask(python.release, holder)
    return status


def write_leaf(update: Update, depth: u64, index: u64, reference: ptr) -> u64:
    """Make the leaf for a change that has no other one beside it; none for a deletion."""
    value: ptr = value_at(update, index)
    size: u64 = load64(value, COUNT)
    if size == 0:
        store8(reference, 0, 0x80)
        return u64(DONE)
    python = Python(update.python)
    if size + 64 > python.room_end - python.room:
        return u64(REFUSED)
    start: ptr = python.room_end - size
    copy_bytes(start, value + BYTES, size)
    if size > 1 or load8(start) >= 0x80:
        start = write_length(start, size, 0x80)
    return add_leaf(update, start, key_at(update, index), depth, reference)


def add_leaf(update: Update, value: ptr, key: ptr, depth: u64, reference: ptr) -> u64:
    """Add the leaf whose encoded value stands before ``room_end``."""
    start: ptr = write_path(value, key, depth, 64, 0x20)
    return add_node(update, write_length(start, Python(update.python).room_end - start, 0xC0), reference)


def write_path(rest: ptr, key: ptr, depth: u64, end: u64, flags: u64) -> ptr:
    """Write the nibbles of a key from ``depth`` to ``end`` before ``rest``, as an item. Returns where it starts."""
    start: ptr = rest
    while end > depth + 1:
        start = start - 1
        store8(start, 0, u8(nibble_of(key, end - 2) << 4 | nibble_of(key, end - 1)))
        end = end - 2
    start = start - 1
    if end > depth:
        flags = flags | 0x10 | nibble_of(key, depth)
    store8(start, 0, u8(flags))
    if rest - start == 1:  # a single small byte is its own RLP
        return start
    return write_length(start, rest - start, 0x80)


def add_node(update: Update, node: ptr, reference: ptr) -> u64:
    """Add the node from ``node`` to ``room_end``, and write its reference. An unchanged node is not new."""
    python = Python(update.python)
    size: u64 = python.room_end - node
    if size < 32:
        return u64(REFUSED)
    digest: ptr = scratch(32)
    keccak256(node, size, digest)
    same: bool = load8(reference) == 0xA0
    at: u64 = 0
    while at < 32:
        same = same and load64(reference + 1, at) == load64(digest, at)
        at = at + 8
    if same:
        return u64(DONE)
    store8(reference, 0, 0xA0)
    copy_bytes(reference + 1, digest, 32)
    name: ptr = ptr(ask(python.new_bytes, digest, 32))
    content: ptr = ptr(ask(python.new_bytes, node, size))
    if is_null(name) or is_null(content) or ask(python.set_in_dict, update.made, u64(name), u64(content)) != 0:
        return u64(FAILED)
    ask(python.release, name)
    ask(python.release, content)
    return u64(DONE)


def change_in_python(update: Update, item: ptr, size: u64, depth: u64, first: u64, end: u64, reference: ptr) -> u64:
    """Let ``other`` make the changes below an item."""
    python = Python(update.python)
    given: ptr = ptr(ask(python.new_tuple, ptr(u64(4))))
    if is_null(given):
        return u64(FAILED)
    ask(python.set_in_tuple, given, 0, u64(ask(python.new_bytes, item, size)))
    ask(python.set_in_tuple, given, 1, u64(ask(python.new_number, ptr(depth))))
    ask(python.set_in_tuple, given, 2, u64(ask(python.new_number, ptr(first))))
    ask(python.set_in_tuple, given, 3, u64(ask(python.new_number, ptr(end))))
    found: ptr = ptr(ask(python.call_with, update.other, u64(given)))
    ask(python.release, given)
    if is_null(found):
        return u64(FAILED)
    length: u64 = load64(found, COUNT)
    if length <= REFERENCE_BYTES:
        copy_bytes(reference, found + BYTES, length)
    ask(python.release, found)
    if length == REFERENCE_BYTES or length == 1:
        return u64(DONE)
    return u64(REFUSED)
