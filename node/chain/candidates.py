"""Candidates: executed blocks, kept in memory until consensus chooses one of them as head.

A candidate keeps everything that its execution produced, so that no block is executed twice.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.commit import CommitResult
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.operations import Operation
from evmesh.node.types.receipts import Receipt

CANDIDATES_MAX: Final = 64
"""Each round can add a block. Beyond this the oldest is dropped; if it is decided, the driver executes it again."""


@frozen
class Candidate:
    """A valid block with its receipts and state changes."""

    block: Block
    receipts: tuple[Receipt, ...]
    commit: CommitResult
    changed: tuple[Address, ...] | None
    """The accounts that the block changed; None if it restored an earlier state (evm_revert)."""
    operations: tuple[Operation, ...] = ()
    """State changes that consensus ordered, applied before the transactions."""
    access_list: bytes | None = None
    """RLP of the block access list; None before EIP-7928."""


class Candidates:
    """Candidates by block hash, at most ``maximum``."""

    def __init__(self, maximum: int = CANDIDATES_MAX) -> None:
        self._maximum = maximum
        self._by_hash: OrderedDict[bytes, Candidate] = OrderedDict()

    def get(self, block_hash: bytes) -> Candidate | None:
        """The candidate with this hash, or None."""
        return self._by_hash.get(block_hash)

    def header(self, block_hash: bytes) -> Header | None:
        """The header of the candidate with this hash, or None."""
        candidate = self._by_hash.get(block_hash)
        return None if candidate is None else candidate.block.header

    def add(self, candidate: Candidate) -> None:
        """Keep a candidate; drop the oldest if there are too many."""
        self._by_hash[candidate.block.hash] = candidate
        while len(self._by_hash) > self._maximum:
            self._by_hash.popitem(last=False)

    def remove(self, block_hash: bytes) -> None:
        """Drop a candidate, if it is there."""
        self._by_hash.pop(block_hash, None)

    def clear(self) -> None:
        """Drop all candidates."""
        self._by_hash.clear()

    def remove_if(self, unneeded: Callable[[Block], bool]) -> None:
        """Drop the candidates whose blocks are ``unneeded``."""
        for block_hash, candidate in list(self._by_hash.items()):
            if unneeded(candidate.block):
                del self._by_hash[block_hash]

    def node(self, node_hash: bytes) -> bytes | None:
        """A trie node that a candidate created. Any candidate will do: equal hashes mean equal nodes."""
        key = Hash32(node_hash)
        for candidate in list(self._by_hash.values()):  # a snapshot: worker threads read here
            node = candidate.commit.nodes.get(key)
            if node is not None:
                return node
        return None

    def code(self, code_hash: bytes) -> bytes | None:
        """Contract code that a candidate deployed."""
        key = Hash32(code_hash)
        for candidate in list(self._by_hash.values()):  # a snapshot: worker threads read here
            code = candidate.commit.codes.get(key)
            if code is not None:
                return code
        return None

    def __len__(self) -> int:
        return len(self._by_hash)
