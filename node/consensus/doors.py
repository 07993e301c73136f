"""The interface between consensus and the chain. Consensus uses nothing else of the node.

On most networks ``Chain`` implements it. On a development chain ``Ledger`` (chain/ledger.py) does: there consensus
decides on orders, and the blocks that clients see are computed from them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from evmesh.node.chain.payloads import PayloadStatus
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state.view import StateView
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.operations import Operation
from evmesh.node.types.transactions import Transaction


class Built(Protocol):
    """The answer to ``build_payload``."""

    @property
    def block(self) -> Block:
        """The block, executed and kept."""
        ...


class ChainDoor(Protocol):
    """The chain of decided blocks. ``chain/chain.py`` documents each method."""

    @property
    def head(self) -> Header:
        """The block that the next one builds on."""
        ...

    @property
    def finalized(self) -> Header:
        """The newest final block."""
        ...

    async def new_payload(self, block: Block, operations: tuple[Operation, ...] = ()) -> PayloadStatus:
        """Execute a block and compare the result with its header."""
        ...

    async def build_payload(
        self, parent_hash: Hash32, attributes: PayloadAttributes, candidates: Sequence[Transaction], deadline_ms: int
    ) -> Built:
        """Build a block. Raises UnknownParent or InvalidBlock."""
        ...

    def drop_payload(self, block_hash: Hash32) -> None:
        """Forget a built block."""
        ...

    async def forkchoice_updated(
        self, head: Hash32, safe: Hash32, finalized: Hash32, seals: Mapping[Hash32, bytes]
    ) -> None:
        """Make executed blocks head, safe and finalized, in one durable write. Raises ForkchoiceError."""
        ...

    async def store_block(self, block_hash: Hash32, seal: bytes) -> None:
        """Store an executed block that is not the head (yet)."""
        ...

    def above_finalized(self) -> list[tuple[Block, bytes]]:
        """The finalized block and the stored ones above it, with seals but without transactions."""
        ...

    def header_by_hash(self, block_hash: bytes) -> Header | None:
        """The header of a known block."""
        ...

    def block_to_send(self, which: int | Hash32) -> Block | None:
        """The decided block at a height, or the block of ``store_block`` with a hash."""
        ...

    def seal_of(self, block_hash: bytes) -> bytes | None:
        """The proof that a block was decided."""
        ...

    def view_at(self, header: Header) -> StateView:
        """The state that holds the validators after a block."""
        ...

    def seconds_ahead(self, header: Header) -> int:
        """How many seconds the clock for consensus is ahead, if users have changed it."""
        ...

    def prices_after(self, header: Header, timestamp: int) -> tuple[int, int]:
        """Base fee and blob base fee of the next block."""
        ...

    def wants_block(self, transactions: bool) -> bool:
        """Whether to make a block soon. ``transactions``: whether some wait that a block can include."""
        ...
