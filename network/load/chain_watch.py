"""Follows the chain of one node during a load, and records when each transaction is in a block and when it is final.

It often asks for the number of the head, and for a block only if there is a new one. If a block is replaced, its
transactions no longer count as included. The block in which a transaction becomes final counts.
"""

from __future__ import annotations

import asyncio
import time
from typing import Any, Final

from evmesh.network.load.generator import BATCH_CALLS, LoadClient, Refused, Unreachable
from evmesh.node.primitives.frozen import frozen

POLL_SECONDS: Final = 0.03
REORGANISATION_MAX: Final = 512
"""How far to go back among known blocks to find those that were replaced."""


@frozen
class SeenBlock:
    """A block as the node returned it."""

    number: int
    hash: str
    parent: str
    gas_used: int
    transactions: tuple[str, ...]
    seen: float
    base_fee: int = 0


class ChainWatch:
    """The chain of one node. ``included``, ``final``: for each transaction hash the time in monotonic seconds."""

    def __init__(self, client: LoadClient) -> None:
        self.name = client.name
        self._client = client
        self._head = -1
        self._first = -1
        self.finalized = -1
        self.blocks: dict[int, SeenBlock] = {}
        """By number, in ascending order."""
        self.included: dict[str, float] = {}
        self.final: dict[str, float] = {}
        self.undone = 0
        """The number of blocks that were replaced."""
        self.failures = 0
        """The number of requests that failed."""

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            try:
                await self._look()
            except (Unreachable, Refused, KeyError, TypeError, ValueError):
                self.failures += 1
                await asyncio.sleep(10 * POLL_SECONDS)
            await asyncio.sleep(POLL_SECONDS)

    async def _look(self) -> None:
        head = int(await self._client.call("eth_blockNumber"), 16)
        if head == self._head:
            return
        if self._first < 0:
            self._first = head
        number = head
        fresh: list[SeenBlock] = []
        fetched: dict[int, SeenBlock] = {}
        oldest = max(self._first, min(head, self._head) - REORGANISATION_MAX)
        while number >= oldest:
            if number not in fetched:
                fetched = await self._blocks_from(number)
            block = fetched.get(number)
            if block is None:
                return  # the node's head has changed meanwhile; the next round will find it
            known = self.blocks.get(number)
            if known is not None and known.hash == block.hash:
                break
            if fresh and fresh[-1].parent != block.hash:
                return
            fresh.append(block)
            parent = self.blocks.get(number - 1)
            if parent is not None and parent.hash == block.parent:
                break
            number -= 1
        # remove all replaced blocks first: a transaction can have a lower block number on the new branch
        lowest = fresh[-1].number if fresh else head + 1
        while self.blocks and next(reversed(self.blocks)) >= lowest:
            self._undo(self.blocks.popitem()[1])
        for block in reversed(fresh):
            self._take(block)
        self._head = head
        await self._look_final()

    async def _blocks_from(self, highest: int) -> dict[int, SeenBlock]:
        """Read block ``highest``. The same batch also reads blocks below it that the watch has not seen yet.

        Block by block, the watch would fall behind a node that mines on demand.
        """
        unseen = range(max(self._first, self._head + 1), highest)
        calls = [(hex(number), False) for number in (highest, *unseen[::-1][: BATCH_CALLS - 1])]
        results = await self._client.call_each("eth_getBlockByNumber", calls)
        blocks = [_read(result) for result in results if isinstance(result, dict)]
        return {block.number: block for block in blocks}

    def _take(self, block: SeenBlock) -> None:
        self.blocks[block.number] = block
        for transaction in block.transactions:
            self.included.setdefault(transaction, block.seen)

    def _undo(self, block: SeenBlock) -> None:
        self.undone += 1
        for transaction in block.transactions:
            self.included.pop(transaction, None)

    async def _look_final(self) -> None:
        final = await self._client.call("eth_getBlockByNumber", "finalized", False)
        # the node may have a newer final block by now, whose transactions the next look finds
        number = min(int(final["number"], 16), self._head) if isinstance(final, dict) else -1
        now = time.monotonic()
        for height in range(max(self._first, self.finalized + 1), number + 1):
            block = self.blocks.get(height)
            for transaction in block.transactions if block is not None else ():
                self.final.setdefault(transaction, now)
        self.finalized = max(self.finalized, number)


def _read(block: dict[str, Any]) -> SeenBlock:
    return SeenBlock(
        int(block["number"], 16),
        block["hash"],
        block["parentHash"],
        int(block["gasUsed"], 16),
        tuple(block["transactions"]),
        time.monotonic(),
        int(block.get("baseFeePerGas") or "0x0", 16),
    )
