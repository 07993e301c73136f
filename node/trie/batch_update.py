"""Applies many changes to a trie at once. It reads, encodes and hashes each affected node once.

Keys are sorted, so the changes below a node are a range, and the prefix that all of them share is the one that the
first and the last share. A changed node becomes a reference only when its parent is complete, because a parent that
loses its other children merges with it.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.trie.compiled import KEY_BYTES, functions
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.trie.nodes import (
    EMPTY_REFERENCE,
    VALUE_INDEX,
    Branch,
    Child,
    Extension,
    Leaf,
    Node,
    NodeSource,
    common_prefix_length,
    decode_node,
    decode_value,
    encode_node,
    joined,
    root_reference,
    to_nibbles,
)


def update(
    root: Hash32, source: NodeSource, changes: Iterable[tuple[bytes, bytes]]
) -> tuple[Hash32, dict[Hash32, bytes]]:
    """Apply ``changes``, pairs of distinct keys and values; b"" deletes. Returns the root and the new nodes by hash.

    Either all keys of a trie have 32 bytes, or none. Raises MissingNode.
    """
    cache = source if isinstance(source, NodeCache) else NodeCache(source)
    is_new = root == EMPTY_TRIE_ROOT
    pairs = sorted([pair for pair in changes if pair[1]] if is_new else changes)
    if not pairs:
        return root, {}
    reference = root_reference(root)
    if functions and all(len(key) == KEY_BYTES for key, _ in pairs):
        made: dict[Hash32, bytes] = {}
        _, update_trie = functions[0]
        in_python = partial(_in_python, cache, pairs, made)
        new_root = update_trie(*cache.places(), None if is_new else root, pairs, in_python, made)
        if new_root is not None:
            cache.remember(made)
            return new_root, made
    batch = _Batch(cache, pairs, {})
    changed = batch.apply(reference, 0, 0, len(pairs))
    if changed is reference:
        return root, {}
    if type(changed) is bytes:
        assert changed == EMPTY_REFERENCE
        return EMPTY_TRIE_ROOT, {}
    encoded = encode_node(changed)  # type: ignore[arg-type]  # a Child that is not bytes is a Node
    new_root = keccak256(encoded)  # the reference to the root is always a hash
    batch.nodes[new_root] = encoded
    cache.remember(batch.nodes)
    return new_root, batch.nodes


def _in_python(
    cache: NodeCache,
    pairs: list[tuple[bytes, bytes]],
    nodes: dict[Hash32, bytes],
    child: bytes,
    depth: int,
    first: int,
    end: int,
) -> bytes:
    """Make the changes below a child that the compiled function leaves to Python, which is rare."""
    return _Batch(cache, pairs[first:end], nodes).reference_below(child, depth, 0, end - first)


class _Batch:
    """The sorted changes, and the new nodes."""

    __slots__ = ("_cache", "_paths", "_values", "nodes")

    def __init__(self, cache: NodeCache, pairs: list[tuple[bytes, bytes]], nodes: dict[Hash32, bytes]) -> None:
        self._cache = cache
        self._paths = [to_nibbles(key) for key, _ in pairs]
        self._values = [value for _, value in pairs]
        self.nodes = nodes

    def apply(self, child: Child, depth: int, first: int, end: int) -> Child:
        """The node after the changes from ``first`` to ``end``, or ``child`` itself if they change nothing.

        All of these keys start with the path to ``child``, which has ``depth`` nibbles. The children of the result are
        references.
        """
        if type(child) is bytes:
            if child == EMPTY_REFERENCE:
                return self._grown(depth, first, end)
            node = decode_node(self._cache.passing(child[1:]) if child[0] == 0xA0 else child)
        else:
            node = child  # type: ignore[assignment]
        if type(node) is Branch:
            return self._branch(child, node.children.copy(), [], depth, first, end)
        if type(node) is Leaf:
            path = node.path
            if end - first == 1 and self._paths[first][depth:] == path:
                value = self._values[first]
                if value == node.value:
                    return child
                return Leaf(path, value) if value else EMPTY_REFERENCE
        else:
            assert type(node) is Extension
            path = node.path
        shared = self._shared(path, depth, first, end)
        if shared == len(path) and type(node) is Extension:
            below = self.apply(node.child, depth + shared, first, end)
            return child if below is node.child else self._under(path, below)
        return self._parted(child, node, shared, depth, first, end)

    def reference_below(self, child: bytes, depth: int, first: int, end: int) -> bytes:
        """As ``apply``, for a child whose parent keeps at least one other. Returns a reference."""
        made = self.apply(child, depth, first, end)
        return made if type(made) is bytes else self._sealed(made)  # type: ignore[arg-type]

    def _grown(self, depth: int, first: int, end: int) -> Child:
        """The subtree for new keys at a place without a node."""
        values = self._values
        while first < end and not values[first]:
            first += 1
        if first == end:
            return EMPTY_REFERENCE
        leaf = Leaf(self._paths[first][depth:], values[first])
        return self.apply(leaf, depth, first + 1, end) if first + 1 < end else leaf

    def _shared(self, path: bytes, depth: int, first: int, end: int) -> int:
        """The number of nibbles that ``path`` shares with the keys of all changes."""
        shared = common_prefix_length(path, self._paths[first][depth:])
        if end - first == 1:
            return shared
        return min(shared, common_prefix_length(path, self._paths[end - 1][depth:]))

    def _parted(self, child: Child, node: Leaf | Extension, shared: int, depth: int, first: int, end: int) -> Child:
        """Replace a leaf or extension by a branch, because some keys do not follow its whole path."""
        children: list[Child] = [EMPTY_REFERENCE] * 17
        rest = node.path[shared:]
        if not rest:
            assert type(node) is Leaf
            index = VALUE_INDEX
            children[index] = rlp.encode_bytes(node.value)
        else:
            index = rest[0]
            if type(node) is Leaf:
                children[index] = Leaf(rest[1:], node.value)
            elif len(rest) > 1:
                children[index] = Extension(rest[1:], node.child)  # type: ignore[union-attr]
            else:
                children[index] = node.child  # type: ignore[union-attr]
        made = self._branch(child, children, [index], depth + shared, first, end)
        return made if made is child or shared == 0 else self._under(node.path[:shared], made)

    def _under(self, path: bytes, below: Child) -> Child:
        """The node ``below`` with ``path`` in front of it."""
        if type(below) is bytes:
            if below != EMPTY_REFERENCE:
                node = self._cache.node(below[1:]) if below[0] == 0xA0 else decode_node(below)
                return Extension(path, below) if type(node) is Branch else joined(path, node)
            return EMPTY_REFERENCE
        if type(below) is Branch:
            return Extension(path, self._sealed(below))
        return joined(path, below)  # type: ignore[arg-type]

    def _branch(
        self, child: Child, children: list[Child], touched: list[int], depth: int, first: int, end: int
    ) -> Child:
        """Apply changes to ``children``, a copy that may be modified. Returns ``child`` if nothing changes.

        ``touched``: the children that are new already.
        """
        paths = self._paths
        changed = False
        lost = bool(touched)
        if len(paths[first]) == depth:
            value = self._values[first]
            entry = rlp.encode_bytes(value) if value else EMPTY_REFERENCE
            if entry != children[VALUE_INDEX]:
                children[VALUE_INDEX] = entry
                changed = True
                lost = lost or not value
            first += 1
        while first < end:
            nibble = paths[first][depth]
            stop = first + 1
            while stop < end and paths[stop][depth] == nibble:
                stop += 1
            old = children[nibble]
            new = self.apply(old, depth + 1, first, stop)
            if new is not old and new != old:
                changed = True
                children[nibble] = new
                touched.append(nibble)
                if new == EMPTY_REFERENCE:
                    lost = True
            first = stop
        if not changed:
            return child
        if lost:
            used = [index for index, entry in enumerate(children) if entry != EMPTY_REFERENCE]
            if len(used) < 2:
                return self._only(children, used)
        for index in touched:
            made = children[index]
            if type(made) is not bytes:
                children[index] = self._sealed(made)  # type: ignore[arg-type]
        return Branch(children)

    def _only(self, children: list[Child], used: list[int]) -> Child:
        """The node that replaces a branch with one child or none."""
        if not used:
            return EMPTY_REFERENCE
        index = used[0]
        entry = children[index]
        if index == VALUE_INDEX:
            value = decode_value(entry)
            assert value is not None
            return Leaf(b"", value)
        return self._under(bytes((index,)), entry)

    def _sealed(self, node: Node) -> bytes:
        """Encode a complete node and return its reference."""
        return self._named(encode_node(node))

    def _named(self, encoded: bytes) -> bytes:
        """The reference of a node with this RLP. Adds nodes with a hash reference to the new nodes."""
        if len(encoded) < 32:
            return encoded
        node_hash = keccak256(encoded)
        self.nodes[node_hash] = encoded
        return b"\xa0" + node_hash
