"""Caches encoded trie nodes, so that the upper levels of a trie are read only once.

Keys are the hashes of the nodes, so a cached node stays valid, for all roots.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.trie.known_entries import KnownEntries
from evmesh.node.trie.nodes import MissingNode, Node, NodeSource, decode_node

NODES_MAX: Final = 32_000
"""The default size. That is about 20 MB if most nodes are full branches."""


class NodeCache:
    """A ``NodeSource`` with a cache. All tries of a process can share one.

    ``over`` returns a cache with the same nodes for another source: for blocks that are not stored yet, or on another
    branch.
    """

    __slots__ = ("_nodes", "_source", "known")

    def __init__(self, source: NodeSource, nodes_max: int = NODES_MAX) -> None:
        self._source = source
        self._nodes: BoundedCache[bytes, bytes] = BoundedCache(nodes_max)
        self.known = KnownEntries()

    def over(self, source: NodeSource) -> NodeCache:
        """A cache that shares its nodes with this one, for another source."""
        other = NodeCache(source, 2)
        other._nodes = self._nodes
        other.known = self.known
        return other

    def __call__(self, node_hash: bytes) -> bytes | None:
        return self._source(node_hash)

    def encoded(self, node_hash: bytes) -> bytes:
        """The RLP of the node. Raises MissingNode."""
        encoded = self._nodes.get(node_hash)
        if encoded is None:
            encoded = self.passing(node_hash)
            self._nodes.put(node_hash, encoded)
        return encoded

    def passing(self, node_hash: bytes) -> bytes:
        """As ``encoded``, without adding the node to the cache: for nodes that the caller replaces."""
        encoded = self._nodes.peek(node_hash) or self._source(node_hash)
        if encoded is None:
            raise MissingNode(node_hash)
        return encoded

    def places(self) -> tuple[dict[bytes, bytes], dict[bytes, bytes], NodeSource]:
        """Both generations of the cache, and the source: compiled code looks there instead of calling ``passing``."""
        return self._nodes.recent, self._nodes.older, self._source

    @property
    def recent(self) -> dict[bytes, bytes]:
        """Some nodes by hash, for quick reading. The others come from ``encoded``."""
        return self._nodes.recent

    def node(self, node_hash: bytes) -> Node:
        """The decoded node, which the caller may change. Raises MissingNode or MalformedNode."""
        return decode_node(self.encoded(node_hash))

    def remember(self, nodes: dict[Hash32, bytes]) -> None:
        """Add nodes to the cache."""
        self._nodes.put_all(nodes)
