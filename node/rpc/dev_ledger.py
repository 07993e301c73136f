"""Changes the state of development chains with blocks on demand.

Each change is an order for the ledger (chain/ledger.py).

anvil_setBalance … ─▶ LedgerDesk.order ─▶ queue ─▶ a decision ─▶ answer
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from evmesh.node.chain.carry_out import TIME_JUMP_MAX
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead, News
from evmesh.node.chain.ledger import Ledger
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.dev_console import NAME
from evmesh.node.rpc.dev_transactions import INCLUDED_WITHIN_MS, DevTransactions
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.pinned import NotHere
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.decisions import (
    BLOCKS_MAX,
    ORDER_ID_BYTES,
    Mine,
    Order,
    Ordered,
    Return,
    Settings,
    TakeSnapshot,
    Write,
)
from evmesh.node.types.operations import Operation, SetBalance, SetCode, SetNonce, SetStorage
from evmesh.node.types.transactions import Transaction

MINED_MAX: Final = 100_000
"""The maximum number of blocks for one call."""
SENT_ALONG_BYTES_MAX: Final = 1024 * 1024
"""An order for a block contains waiting transactions up to this size, which is that of some 5,000 transfers."""
STATE_WAIT_MS: Final = 20_000
"""How long a request for a block waits for the state of another chain that the waiting transactions read."""


class LedgerDesk(DevTransactions):
    """Sends orders and waits for their answers."""

    def __init__(
        self, chain: Chain, pool: TxPool, name: str, keys: Mapping[Address, bytes], runtime: Runtime, ledger: Ledger
    ) -> None:
        super().__init__(chain, pool, name, keys, runtime.clock)
        self._ledger = ledger
        self._entropy = runtime.entropy
        self._taken: int | None = None
        """The snapshot that was taken with the latest return of this node's clients, until somebody asks for one."""
        chain.feed.subscribe(self._on_news, NewHead)

    def _on_news(self, news: News) -> None:
        if not self.console_is_used and isinstance(news, NewHead):
            self.console_is_used = any(NAME in tx.data for block in news.added for tx in block.transactions)

    pays_for_all = True

    async def order(self, order: Order) -> int:
        """Wait until an order is executed. Raises RpcError after a time limit."""
        ordered = Ordered(self._entropy(ORDER_ID_BYTES), order)
        try:
            async with asyncio.timeout(INCLUDED_WITHIN_MS / 1000):
                return await self._ledger.queue.answer_to(ordered)
        except TimeoutError:
            raise refused(
                f"the nodes have not agreed on this within {INCLUDED_WITHIN_MS} ms; evmesh why says what is missing"
            ) from None

    async def change_state(self, *operations: Operation) -> Hash32:
        """Write to the state. No block comes of it."""
        if self._chain.pinned is not None:
            self._read_first(operations)
        self.console_is_used |= any(isinstance(write, SetCode) and NAME in write.code for write in operations)
        await self.order(Write(operations, keeps_storage=True))
        return self._chain.head.hash

    def _read_first(self, operations: tuple[Operation, ...]) -> None:
        """Read what the nodes must read to carry the order out. Raises NotHere: who asked waits, not consensus."""
        view = self._chain.view_of(self._ledger.position.root)
        missing: list[NotHere] = []
        for operation in operations:
            try:
                if isinstance(operation, SetStorage):
                    view.slot(operation.address, operation.slot)
                elif isinstance(operation, SetBalance | SetNonce | SetCode):
                    view.account(operation.address)
            except NotHere as fact:
                missing.append(fact)
        if missing:
            raise NotHere.together(missing)

    async def mine(self, blocks: int, step: int) -> None:
        """Make blocks. With ``step`` the chain's clock moves on by so many seconds before each."""
        if blocks > MINED_MAX:
            raise invalid_params(f"invalid argument 0: at most {MINED_MAX} blocks can be made at once")
        if step >= 2**40:
            raise refused("too far ahead: blocks must be less than 2^40 seconds apart")
        ahead = self._chain.ahead
        if ahead is not None and blocks and self._pool:
            head = self._chain.head
            coinbase = self.settings().coinbase_or(head.coinbase)
            await ahead.prepare_block(list(self._pool.candidates()), self._chain.view_at(head), coinbase, STATE_WAIT_MS)
        alone = self._chain.genesis.consensus.facts.alone
        # a single node needs them in the order only to make its proposer wait for another chain's state
        waiting = () if alone and ahead is None else self._sent_along()
        while blocks > 0:
            if step > 1 and self.settings().next_time is None:
                await self.set_next_time(max(self._ledger.time(), self._chain.head.timestamp) + step)
            blocks -= await self.order(Mine(min(blocks, BLOCKS_MAX), step, waiting))
            waiting = ()
        if step > 1:
            await self.set_time(self._chain.head.timestamp)

    def _sent_along(self) -> tuple[Transaction, ...]:
        """The first of the waiting transactions. The order may reach the proposer before gossip brings them."""
        chosen: list[Transaction] = []
        room = SENT_ALONG_BYTES_MAX
        for tx in self._pool.candidates():
            room -= len(tx.encode())
            if room < 0:
                break
            chosen.append(tx)
        return tuple(chosen)

    async def take_snapshot(self) -> int:
        """Take a snapshot of the chain. Returns its number."""
        taken, self._taken = self._taken, None
        nothing_waits = not self._ledger.queue and not self._pool
        if taken is not None and nothing_waits and self._ledger.is_at_snapshot(taken):
            return taken
        # the answer to an order is a number, and the first snapshot's is 0
        return await self.order(TakeSnapshot())

    async def revert(self, snapshot: int) -> bool:
        """Return to a snapshot and delete it. False if there is no such snapshot.

        Test suites take the next snapshot right after that, so the same decision takes it.
        """
        self._taken = await self.order(Return(snapshot, again=True)) or None if snapshot < 2**64 else None
        return self._taken is not None

    async def increase_time(self, seconds: int) -> int:
        """Move the chain's clock forward. Returns how far it is ahead of this node's clock."""
        before = self._ledger.time()
        ahead = before - self._clock.now_ms() // 1000
        # with several blocks per second, timestamps are ahead of the clock, and time must not move backwards
        await self._set_clock(max(before, self._chain.head.timestamp) + seconds)
        return max(0, ahead + seconds)

    def time(self) -> int:
        """The chain's clock."""
        return self._ledger.time()

    async def set_time(self, timestamp: int) -> None:
        """Set the chain's clock, also for the next block."""
        await self._set_clock(timestamp, next_time=None)

    async def _set_clock(self, timestamp: int, **more: int | None) -> None:
        _check_time(timestamp)
        await self.change(time=timestamp, since=self._clock.now_ms() // 1000, **more)

    async def set_next_time(self, timestamp: int) -> None:
        """Set the next block's timestamp. The chain's clock continues from there."""
        head = self._chain.head.timestamp
        if timestamp <= head:
            raise refused(f"timestamp {timestamp} is not after the head's, {head}")
        _check_time(timestamp)
        await self.change(next_time=timestamp)

    def settings(self) -> Settings:
        """The chain's settings."""
        return self._ledger.position.settings

    def mines_at_once(self) -> bool:
        """Whether each transaction gets a block at once."""
        return bool(self.settings().automine)

    async def wait_for_block(self, tx: Transaction) -> None:
        """Wait until a transaction is in a block, while one comes at once and can take it."""
        await self.wait_for(lambda: not self._may_come(tx))

    def _may_come(self, tx: Transaction) -> bool:
        """Whether the next block can take the transaction. Others may mine it, or go back to before its nonce."""
        return self.mines_at_once() and self._pool.covers_fees(tx, *self._ledger.prices_after(self._chain.head, 0))


def _check_time(timestamp: int) -> None:
    """Raises RpcError above the maximum, because the ledger would silently use the maximum instead."""
    if timestamp > TIME_JUMP_MAX:
        raise refused(f"timestamp {timestamp} is too far ahead: the maximum is 2^62")
