"""Keeps the latest blocks that failed execution, in memory, so that users can examine them."""

from __future__ import annotations

from typing import Final

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32

BLOCKS_MAX: Final = 10
"""As in geth."""
BYTES_MAX: Final = 12 * 1024 * 1024
"""Of all blocks together. The largest block that a peer can send fits."""


@frozen
class BadBlock:
    """A block and the state changes that consensus ordered with it, both encoded, which takes least memory."""

    hash: Hash32
    encoded: bytes
    operations: bytes
    reason: str

    @property
    def size(self) -> int:
        """The bytes of block and operations."""
        return len(self.encoded) + len(self.operations)


class BadBlocks:
    """``latest``: the blocks, the newest first. Each change replaces the tuple, so other threads can read it."""

    def __init__(self) -> None:
        self.latest: tuple[BadBlock, ...] = ()

    def add(self, block: BadBlock) -> None:
        """Keep a block if it fits, and drop the oldest ones to make room."""
        if block.size > BYTES_MAX:
            return
        kept = [block, *(other for other in self.latest if other.hash != block.hash)][:BLOCKS_MAX]
        while sum(each.size for each in kept) > BYTES_MAX:
            kept.pop()
        self.latest = tuple(kept)
