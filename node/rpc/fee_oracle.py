"""Suggests a tip (priority fee) from recent blocks, and computes base fees and the fee history (EIP-1559, EIP-4844)."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.contents import Contents
from evmesh.node.evm.spec import GAS_PER_BLOB
from evmesh.node.execution.fees import block_blob_base_fee
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.rpc.block_lookup import are_small
from evmesh.node.rpc.work_lane import WorkLane
from evmesh.node.types.blocks import Header

SAMPLED_BLOCKS: Final = 20
SAMPLED_TIPS_PER_BLOCK: Final = 3
SUGGESTED_PERCENTILE: Final = 60
DEFAULT_TIP: Final = 1_000_000_000
"""Wei per gas, suggested if the recent blocks have no transactions."""
HEADS_KEPT: Final = 32
"""A new head's sample is that of its parent and one more block, also after a return to an earlier block."""
TIP_MAX: Final = 500 * 10**9
TIPS_KEPT: Final = 16_384
"""Size of the cache, in different tips of all blocks (about 100 bytes each). Each block counts as eight more."""


@frozen
class BlockFees:
    """The tips of one block's transactions, in wei per gas.

    ``tips``: (tip, gas used by all transactions with this tip), ascending. ``lowest``: the tips of the cheapest
    transactions, at most SAMPLED_TIPS_PER_BLOCK.
    """

    tips: tuple[tuple[int, int], ...] = ()
    lowest: tuple[int, ...] = ()

    def percentiles(self, percentiles: Sequence[float]) -> list[int]:
        """The tip at each percentile of the gas that was paid for; 0 for an empty block."""
        if not self.tips:
            return [0] * len(percentiles)
        rewards: list[int] = []
        position, reached = 0, self.tips[0][1]
        paid = sum(gas for _, gas in self.tips)  # not the header's gas used, which is another sum (EIP-7778)
        for percentile in percentiles:
            threshold = int(paid * percentile / 100)
            while reached < threshold and position < len(self.tips) - 1:
                position += 1
                reached += self.tips[position][1]
            rewards.append(self.tips[position][0])
        return rewards


def fees_paid(paid: list[tuple[int, int]]) -> BlockFees:
    """Summarise a block's transactions, given (tip, gas used) of each."""
    paid = sorted(paid)
    gas_by_tip: dict[int, int] = {}
    for tip, gas in paid:
        gas_by_tip[tip] = gas_by_tip.get(tip, 0) + gas
    return BlockFees(tuple(gas_by_tip.items()), tuple(tip for tip, _ in paid[:SAMPLED_TIPS_PER_BLOCK]))


def _paid_in(block: Contents) -> BlockFees:
    fee = block.header.base_fee_per_gas or 0
    paying = ((index, tx) for index, tx in enumerate(block.transactions) if not tx.is_free)
    return fees_paid([(tx.effective_gas_price(fee) - fee, block.gas_used(index)) for index, tx in paying])


class FeeOracle:
    """Reads the tips of stored blocks and caches them."""

    def __init__(self, chain: Chain, lane: WorkLane) -> None:
        self._chain = chain
        self._lane = lane
        self._sampling = asyncio.Lock()
        self._fees: BoundedCache[Hash32, BlockFees] = BoundedCache(TIPS_KEPT, lambda fees: len(fees.tips) + 8)
        self._samples: BoundedCache[Hash32, tuple[tuple[int, ...], ...]] = BoundedCache(HEADS_KEPT)
        """By head: the lowest tips of each of the last SAMPLED_BLOCKS blocks, oldest first."""

    async def gas_price(self) -> int:
        """A gas price for legacy transactions: the next base fee plus the suggested tip."""
        return await self.tip() + self.next_base_fee(self._chain.head)

    async def tip(self) -> int:
        """The suggested tip in wei per gas. Raises RpcError if large blocks must be read and the worker is busy."""
        sampled = self._samples.get(self._chain.head.hash)
        if sampled is None:
            # of many requests after a new block, only the first needs the worker
            async with self._lane.holding(self._sampling):
                sampled = await self._sampled(self._chain.head)
        tips = sorted([tip for lowest in sampled for tip in lowest])
        return min(tips[(len(tips) - 1) * SUGGESTED_PERCENTILE // 100], TIP_MAX) if tips else DEFAULT_TIP

    async def _sampled(self, head: Header) -> tuple[tuple[int, ...], ...]:
        known = self._samples.get(head.hash)
        if known is not None:
            return known
        before = self._samples.get(head.parent_hash)
        headers = [head]
        if before is None:
            numbers = range(max(0, head.number - SAMPLED_BLOCKS + 1), head.number)
            headers[:0] = filter(None, map(self._chain.header_by_number, numbers))
        unread = [header for header in headers if self._fees.get(header.hash) is None]
        lowest = self._lowest(headers) if are_small(*unread) else await self._lane.run(self._lowest, headers)
        sampled = (*(before or ()), *lowest)[-SAMPLED_BLOCKS:]
        self._samples.put(head.hash, sampled)
        return sampled

    def _lowest(self, headers: list[Header]) -> list[tuple[int, ...]]:
        return [self.paid_in(header).lowest for header in headers]

    def paid_in(self, header: Header) -> BlockFees:
        """The tips of a stored block."""
        key = header.hash
        fees = self._fees.get(key)
        if fees is None:
            block = self._chain.contents_of(key) if header.gas_used else None
            fees = BlockFees() if block is None else _paid_in(block)
            self._fees.put(key, fees)
        return fees

    # --- per block ---

    def next_base_fee(self, header: Header) -> int:
        """The base fee of a child of ``header``; 0 before EIP-1559."""
        return self._chain.prices_after(header, header.timestamp + 1)[0]

    def blob_base_fee(self, header: Header) -> int:
        """The blob base fee of this block in wei; 0 if its fork has no blobs."""
        return block_blob_base_fee(header, self._chain.spec_for(header))

    def next_blob_base_fee(self, header: Header) -> int:
        """The blob base fee of a child of ``header`` in wei."""
        return self._chain.prices_after(header, header.timestamp + 1)[1]

    def blob_ratio(self, header: Header) -> float:
        """The block's blob gas as a share of the maximum."""
        rules = self._chain.spec_for(header).blobs
        if rules is None or not header.blob_gas_used:
            return 0
        return header.blob_gas_used / (rules.max * GAS_PER_BLOB)
