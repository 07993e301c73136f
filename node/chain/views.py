"""Read access to the state after a block, whether the block is stored or still a candidate."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from evmesh.node.chain.candidates import Candidates
from evmesh.node.chain.ground import Ground
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.chain.store import ChainStore, CorruptDatabase
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.state.pinned import ChangedNodes, PinnedView, pin_of
from evmesh.node.state.view import StateView, TrieView, is_state_root
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.types.blocks import Block, Header

VIEWS_KEPT: Final = 8
CODE_BYTES_KEPT: Final = 4 * 2**20
"""Contract code that stays in memory need not be hashed and analysed again."""
NODES_CACHED: Final = 20_000
"""Enough for the upper levels of a state with a million accounts; about 13 MB."""


class Views:
    """Headers, states and ancestor hashes of stored blocks and candidates."""

    def __init__(
        self,
        store: ChainStore,
        candidates: Candidates,
        with_grounds: bool = False,
        pinned: PinnedFacts | None = None,
    ) -> None:
        """``with_grounds``: users write to the state between two blocks (chain/ledger.py).

        ``pinned``: the state that all of these stand on, where that is another chain's block.
        """
        self._store = store
        self.with_grounds = with_grounds
        self._candidates = candidates
        self._views: BoundedCache[bytes, StateView] = BoundedCache(VIEWS_KEPT)
        self._codes: BoundedCache[bytes, bytes] = BoundedCache(CODE_BYTES_KEPT, len)
        self._pinned = pinned
        self._nodes = NodeCache(self._node, NODES_CACHED)
        """Cache of trie nodes by hash, shared by all states."""
        self._on_pinned: dict[Hash32, ChangedNodes] = {}
        """The same for states on top of another chain's block, by its hash."""

    def header(self, block_hash: bytes) -> Header | None:
        """The header of a candidate or stored block."""
        return self._candidates.header(block_hash) or self._store.header(block_hash)

    def block(self, block_hash: bytes) -> Block | None:
        """A candidate or stored block."""
        candidate = self._candidates.get(block_hash)
        return candidate.block if candidate is not None else self._store.block(block_hash)

    def view(self, header: Header) -> StateView:
        """The state after this block, which its child begins with."""
        return self.view_of(self.ground(header).root if self.with_grounds else header.state_root)

    def view_of(self, root: Hash32) -> StateView:
        """The state with this root."""
        view = self._views.get(root)
        if view is None:
            nodes = self.nodes_of(root)
            if isinstance(nodes, ChangedNodes):
                view = PinnedView(root, nodes, self._code)
            else:
                view = TrieView(root, nodes, self._code)
            self._views.put(root, view)
        return view

    def nodes_of(self, root: Hash32) -> NodeCache:
        """The trie nodes of the state with this root."""
        if self._pinned is None:
            return self._nodes
        block_hash, _ = pin_of(root, self._nodes)
        nodes = self._on_pinned.get(block_hash)
        if nodes is None:
            nodes = ChangedNodes(self._node, self._pinned.of(block_hash), NODES_CACHED)
            self._on_pinned[block_hash] = nodes
        return nodes

    def pin(self, header: Header) -> tuple[PinnedFacts, int] | None:
        """The other chain's block that the state after this block starts from: its facts and its number."""
        if self._pinned is None:
            return None
        # not the header's root: this node does not have the state that a block from a dump names
        block_hash, number = pin_of(self.ground(header).root, self._nodes)
        return self._pinned.of(block_hash), number

    def is_state(self, root: Hash32) -> bool:
        """Whether there is a state with this root, which may come from outside."""
        return is_state_root(root, self._nodes)

    def ground(self, header: Header) -> Ground:
        """The state and header fields with which the next block starts."""
        # A candidate has no writes yet. A stored ground under its hash belongs to a reverted block.
        if self.with_grounds and self._candidates.get(header.hash) is None:
            return self._store.ground(header)
        return Ground(header.state_root)

    def _node(self, node_hash: bytes) -> bytes | None:
        found = self._store.node(node_hash)
        # Candidates come second: head.py writes a candidate to the database before it drops it from memory.
        return found if found is not None else self._candidates.node(node_hash)

    def _code(self, code_hash: bytes) -> bytes | None:
        found = self._codes.get(code_hash)
        if found is None:
            found = self._store.code(code_hash)
            if found is None:
                found = self._candidates.code(code_hash)
            if found is not None:
                self._codes.put(code_hash, found)
        return found

    def block_hashes(self, parent: Header) -> Callable[[int], Hash32]:
        """A function from height to block hash for BLOCKHASH in a child of ``parent``.

        It follows parent hashes down to the canonical chain, then reads the canonical index. Threads can share it.
        """
        known: dict[int, Hash32] = {parent.number: parent.hash}
        lowest = parent

        def block_hash(number: int) -> Hash32:
            nonlocal lowest
            reached = lowest  # another thread may go lower meanwhile
            while number not in known:
                if self._store.canonical_hash(reached.number) == reached.hash:
                    found = self._store.canonical_hash(number)
                    known[number] = found or self._hash_before_first(parent, number)
                    break
                ancestor = self.header(reached.parent_hash)
                if ancestor is None:
                    raise CorruptDatabase(f"parent 0x{reached.parent_hash.hex()} of a known block is missing")
                known[ancestor.number] = ancestor.hash
                lowest = reached = ancestor
            return known[number]

        return block_hash

    def _hash_before_first(self, parent: Header, number: int) -> Hash32:
        """The hash of a block below this chain's first one.

        If the chain starts from another chain's state, that chain has it. Otherwise only the first block's parent hash
        is known, and all lower blocks have the hash 0.
        """
        first = self._store.first_header()
        if self._pinned is not None:  # self.pin(parent) would fail for a block from a dump, which has no state
            return self._pinned.of(first.parent_hash).block_hash(number)
        if number >= first.number:
            raise CorruptDatabase(f"no canonical block {number} below block {parent.number}")
        return first.parent_hash if number == first.number - 1 else ZERO_HASH
