"""Finds the header, block, state or receipts for a method's block parameter (number, tag or hash)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterator, Sequence
from typing import Any, Final, TypeVar

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.contents import Contents
from evmesh.node.chain.excerpts import Excerpt
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.execution.fees import block_blob_base_fee, excess_blob_gas
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.backend import canonical
from evmesh.node.rpc.errors import RpcError, refused
from evmesh.node.rpc.methods import Json
from evmesh.node.rpc.parameters import BlockHash, BlockId, BlockNumber, Tag
from evmesh.node.rpc.pending import PendingBlocks
from evmesh.node.rpc.work_lane import WorkLane
from evmesh.node.state.view import StateView
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.receipts import EMPTY_BLOOM

T = TypeVar("T")

INLINE_TRANSACTIONS_MAX: Final = 128
"""A larger block is encoded in a worker thread, because senders may have to be recovered (50 µs each)."""
INLINE_GAS_MAX: Final = 21_000 * INLINE_TRANSACTIONS_MAX
INLINE_BLOCKS_MAX: Final = 32


def are_small(*headers: Header) -> bool:
    """Whether these blocks are so small that reading them on the event loop is quicker than using a worker thread."""
    return len(headers) <= INLINE_BLOCKS_MAX and sum([header.gas_used for header in headers]) <= INLINE_GAS_MAX


def _not_found(block: BlockId) -> RpcError:
    name = to_data(block.hash) if isinstance(block, BlockHash) else f"#{block}"
    return refused("block not found" if isinstance(block, Tag) else f"block {name} not found")


class BlockLookup:
    """Reads the chain by JSON-RPC block parameters."""

    def __init__(self, chain: Chain, lane: WorkLane, pending: PendingBlocks) -> None:
        self._chain = chain
        self._pending = pending
        self._lane = lane
        self._reading = asyncio.Lock()

    def number(self, block: BlockNumber) -> int:
        """The height of a tag or number. ``pending`` is one above the head."""
        if isinstance(block, int):
            return block
        return self.header_of_tag(block).number

    def header_of_tag(self, tag: Tag) -> Header:
        """The header of a tag. For ``pending`` it is that of a block that no validator has proposed."""
        if tag is Tag.LATEST:
            return self._chain.head
        if tag is Tag.PENDING:
            return self.pending_header()
        if tag is Tag.SAFE:
            return self._chain.safe
        if tag is Tag.FINALIZED:
            return self._chain.finalized
        genesis = self._chain.header_by_number(self._chain.first_number)
        if genesis is None:
            raise refused("header not found")
        return genesis

    def find(self, block: BlockId) -> Header | None:
        """The header, or None if there is no such block."""
        if isinstance(block, BlockHash):
            header = self._chain.header_by_hash(block.hash)
            if header is None or canonical(self._chain, header):
                return header
            if block.require_canonical:
                raise refused("hash is not currently canonical")
            # what users of a development chain have undone is gone
            return None if self._chain.genesis.consensus.on_demand else header
        if isinstance(block, Tag):
            return self.header_of_tag(block)
        if block > self._chain.head.number:
            return None
        return self._chain.header_by_number(block)

    def header(self, block: BlockId) -> Header:
        """The header. Raises RpcError "header not found", which web3.py recognises."""
        header = self.find(block)
        if header is None:
            raise refused("header for hash not found" if isinstance(block, BlockHash) else "header not found")
        return header

    def block(self, block: BlockId) -> Block | None:
        """The block, or None. The pending block contains transactions from the pool."""
        header = self.find(block)
        if header is None:
            return None
        if block is Tag.PENDING:
            pending = self._pending.current()
            if pending is not None:
                return pending.block
            return Block(header, (), (), () if header.withdrawals_root is not None else None)
        return self._chain.block_by_hash(header.hash)

    def contents(self, block: BlockId) -> Contents | None:
        """As ``block``, for reading only a part of it."""
        header = None if block is Tag.PENDING else self.find(block)
        stored = None if header is None else self._chain.contents_of(header.hash)
        if stored is not None:
            return stored
        found = self.block(block)  # the pending block, or a candidate
        return None if found is None else Contents(found)

    def mined(self, block: BlockId) -> Block:
        """The block; the pending one does not count. Raises RpcError with geth's messages."""
        found = None if block is Tag.PENDING else self.block(block)
        if found is None:
            raise _not_found(block)
        return found

    async def from_mined(self, block: BlockId, read: Callable[[Block], T]) -> T:
        """Load the block and call ``read`` with it, in a worker thread if the block is large. Raises as ``mined``."""
        header = None if block is Tag.PENDING else self.find(block)
        if header is None:
            raise _not_found(block)

        def load_and_read() -> T:
            found = self._chain.block_by_hash(header.hash)
            if found is None:
                raise _not_found(block)
            return read(found)

        return load_and_read() if are_small(header) else await self._lane.run(load_and_read)

    def transaction(self, transaction_hash: Hash32) -> tuple[Contents | Excerpt, int] | None:
        """The block of a mined transaction, and the transaction's index in it; None if there is none."""
        location = self._chain.transaction_location(transaction_hash)
        header = None if location is None else self._chain.header_by_hash(location[0])
        if location is None or header is None:
            return None
        block = self._chain.store.excerpt(header, location[1]) or self._chain.contents_of(header.hash)
        return None if block is None else (block, location[1])

    def transaction_at(self, block: BlockId, index: int) -> Contents | Excerpt | None:
        """Contents that have the transaction at this index of a block; None if there is none."""
        header = None if block is Tag.PENDING else self.find(block)
        found = (None if header is None else self._chain.store.excerpt(header, index)) or self.contents(block)
        return None if isinstance(found, Contents) and index >= len(found.transactions) else found

    def state(self, block: BlockId) -> tuple[Header, StateView]:
        """The header and the state after the block. Raises RpcError if there is no such block or state."""
        if block is Tag.PENDING:
            pending = self._pending.current()
            return (pending.block.header, pending.view) if pending else (self.pending_header(), self._head_view())
        header = self.header(block)
        require_state(self._chain, header)
        return header, self._chain.view_at(header)

    def committed(self, block: BlockId) -> tuple[Header, StateView]:
        """As ``state``, but only states with a state trie. For ``pending``: an empty block on the head's state."""
        if block is Tag.PENDING:
            return self._empty_header(), self._head_view()
        return self.state(block)

    def _head_view(self) -> StateView:
        return self._chain.view_at(self._chain.head)

    def pending_header(self) -> Header:
        """The header of the pending block, or of an empty block on the head if the pool has no transactions."""
        pending = self._pending.current()
        return pending.block.header if pending is not None else self._empty_header()

    def _empty_header(self) -> Header:
        head, settings = self._chain.head, self._pending.settings
        timestamp = self._chain.next_timestamp(head)
        spec = self._chain.next_spec(head, timestamp)
        return Header(
            parent_hash=head.hash,
            coinbase=settings.coinbase_or(ZERO_ADDRESS),
            state_root=head.state_root,
            transactions_root=EMPTY_TRIE_ROOT,
            receipts_root=EMPTY_TRIE_ROOT,
            logs_bloom=EMPTY_BLOOM,
            number=head.number + 1,
            gas_limit=self._chain.next_gas_limit(head),
            gas_used=0,
            timestamp=timestamp,
            prev_randao=settings.prev_randao_or(head.prev_randao),
            **spec.later_fields(
                base_fee_per_gas=self._chain.prices_after(head, timestamp)[0] if spec.has_base_fee else None,
                excess_blob_gas=excess_blob_gas(head, spec) if spec.blobs is not None else None,
            ),
        )

    def blob_base_fee(self, header: Header) -> int | None:
        """The blob base fee of this block in wei; None if its fork has no blobs."""
        return None if header.excess_blob_gas is None else block_blob_base_fee(header, self._chain.spec_for(header))

    def receipt(self, header: Header, index: int) -> Json | Coroutine[Any, Any, Json | None] | None:
        """One receipt as JSON, or a coroutine for it if a large block must be read. None if the block is not stored."""
        found = self._chain.store.excerpt(header, index)
        if found is not None:
            return encoding.receipt(found, index, self.blob_base_fee)
        return self._receipt(header, index) if are_small(header) else self._receipt_later(header, index)

    async def _receipt_later(self, header: Header, index: int) -> Json | None:
        # of many requests for the same block, only the first needs the worker
        async with self._lane.holding(self._reading):
            if self._chain.store.is_cached(header.hash):
                return self._receipt(header, index)
            return await self._lane.run(self._receipt, header, index)

    def _receipt(self, header: Header, index: int) -> Json | None:
        return self._read_receipts(header, next, (index,))

    async def receipts(self, header: Header, indexes: Sequence[int] | None = None) -> list[Json] | None:
        """These receipts of a block as JSON, by default all. None if the block is not stored."""
        return await self.from_receipts(header, list, indexes)

    async def from_receipts(
        self, header: Header, read: Callable[[Iterator[Json]], T], indexes: Sequence[int] | None = None
    ) -> T | None:
        """Pass these receipts to ``read`` and return its result. They come one by one: each log takes a kilobyte."""
        if are_small(header):
            return self._read_receipts(header, read, indexes)
        return await self._lane.run(self._read_receipts, header, read, indexes)

    def _read_receipts(
        self, header: Header, read: Callable[[Iterator[Json]], T], indexes: Sequence[int] | None
    ) -> T | None:
        contents = self._chain.contents_of(header.hash)
        if contents is None:
            return None
        chosen = range(len(contents.receipts)) if indexes is None else indexes
        return read(encoding.receipt(contents, index, self.blob_base_fee) for index in chosen)


def require_state(chain: Chain, header: Header) -> None:
    """Raise RpcError if the state after a block has been pruned."""
    if not chain.has_state(header):
        raise refused(f"the state of block {header.number} is not available: the block is from anvil_loadState")
    if header.number < chain.state_from:
        raise refused(
            f"historical state of block {header.number} is not available: this node keeps states from block "
            f"{chain.state_from} on"
        )


def can_replay(chain: Chain, number: int) -> bool:
    """Whether the node has the state before the canonical block at this height."""
    parent = chain.header_by_number(number - 1) if number > chain.state_from else None
    return parent is not None and chain.has_state(parent)
