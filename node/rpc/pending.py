"""The pending block: a block on the head with transactions from the pool. It is built when a client asks for it.

    a method gets "pending" ─▶ dispatcher calls ``prepare`` ─▶ pool empty, or head and pool unchanged: nothing to do
                                                            └─▶ build the block in the worker thread and keep it

The time for building is limited. When it is used up, clients get the last pending block of this head for a while.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.pinned_facts import CannotFetch
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.builder import PayloadAttributes, build_block
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Hash32
from evmesh.node.rpc.parameters import Tag
from evmesh.node.rpc.work_lane import Deadline, WorkLane
from evmesh.node.runtime.clock import Clock
from evmesh.node.state.overrides import OverlayView
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import StateView
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.decisions import Settings
from evmesh.node.types.invalid import InvalidBlock
from evmesh.node.types.transactions import Transaction

BUILD_MS_MAX: Final = 250
"""The pending block omits transactions that cannot be executed within this time."""
STATE_WAIT_MS: Final = 3_000
"""Building may also wait so long for the state of another chain. Calls behind it must stay within their limit."""
CREDIT_MS_MAX: Final = 500
SHARE: Final = 5
"""Building may use one fifth of the time. Unused time is saved, up to CREDIT_MS_MAX."""
_PENDING: Final = Tag.PENDING
"""Every request looks for it, and Python 3.11 is slow at reading the members of an enum."""
_NO_SETTINGS: Final = Settings()


@frozen
class PendingBlock:
    """A pending block and the state after it."""

    parent_hash: Hash32
    revision: int
    """That of the candidates at the start of building."""
    spec: Spec
    block: Block
    view: StateView


class PendingBlocks:
    """Builds the pending block and keeps the last one."""

    def __init__(
        self, chain: Chain, pool: TxPool, vm: VirtualMachine, clock: Clock, lane: WorkLane, ledger: Ledger | None = None
    ) -> None:
        self._chain = chain
        self._ledger = ledger
        self._pool = pool
        self._vm = vm
        self._clock = clock
        self._lane = lane
        self._last: PendingBlock | None = None
        self._building = asyncio.Lock()
        self._begun = 0
        self._finished = 0
        """Builds are numbered: the last one that has begun, and the last one that has ended without an error."""
        self._credit_ms = float(CREDIT_MS_MAX)
        self._credited_ms = clock.monotonic_ms()

    def current(self) -> PendingBlock | None:
        """The last pending block if its parent is still the head, else None."""
        last = self._last
        return last if last is not None and last.parent_hash == self._chain.head.hash else None

    @property
    def settings(self) -> Settings:
        """What users have set for the next block. Only a chain with blocks on demand has such settings."""
        return _NO_SETTINGS if self._ledger is None else self._ledger.position.settings

    def prepare(self, arguments: list[Any]) -> Awaitable[None] | None:
        """Called with a method's arguments. If one is "pending" and the block is outdated, returns its rebuilding."""
        for argument in arguments:
            if argument is _PENDING:
                return self.refresh() if self._is_outdated() else None
        return None

    def _is_outdated(self) -> bool:
        if self._pool.status()[0] == 0:
            self._last = None
            return False
        last = self.current()
        if last is None or last.spec is not self._chain.pending_spec():
            return True
        return last.revision != self._revision() and self._credit() > 0

    def _revision(self) -> int:
        """Grows when the pool changes, and when the state of another chain has come for a transaction."""
        ahead = self._chain.ahead
        return self._pool.revision + (0 if ahead is None else ahead.revision)

    def _credit(self) -> float:
        now_ms = self._clock.monotonic_ms()
        self._credit_ms = min(CREDIT_MS_MAX, self._credit_ms + (now_ms - self._credited_ms) / SHARE)
        self._credited_ms = now_ms
        return self._credit_ms

    async def refresh(self) -> None:
        """Wait for a pending block that is up to date. Raises RpcError if the worker thread is too busy.

        Waiting requests share the next build. The one in progress may lack the transactions that their clients sent.
        """
        wanted = self._begun + 1
        async with self._lane.holding(self._building):
            if self._finished < wanted and self._is_outdated():
                self._begun += 1
                await self._build_in_worker()
                self._finished = self._begun

    async def _build_in_worker(self) -> None:
        ahead, ledger, deadline = self._chain.ahead, self._ledger, Deadline(self._clock, STATE_WAIT_MS)
        if ahead is not None and ledger is not None and not ledger.position.settings.automine:
            # users who make blocks by hand estimate a transaction on the effects of those that they have just sent
            view, coinbase = self._chain.view_at(self._chain.head), self.settings.coinbase_or(ZERO_ADDRESS)
            await ahead.prepare_block(list(self._pool.candidates()), view, coinbase, deadline.left_ms)
        head, revision = self._chain.head, self._revision()
        candidates = [tx for tx in self._pool.candidates() if not self._chain.is_left_out(tx)]
        while True:
            untried = iter(candidates)
            try:
                self._last = await self._build_on_credit(head, revision, untried)
                return
            except NotHere as missing:
                index = len(candidates) - len(list(untried)) - 1  # of the transaction that lacks the fact
                if index < 0:
                    raise
                if not await self._fetched(missing, deadline):
                    # one transaction must not make all requests fail; the next request tries it again
                    del candidates[index : None if deadline.passed() else index + 1]
                    revision = -1

    async def _fetched(self, missing: NotHere, deadline: Deadline) -> bool:
        """Whether facts of the pinned block have come in time."""
        assert self._chain.pinned is not None, "only its state raises NotHere"
        if deadline.passed():
            return False
        try:
            async with asyncio.timeout(deadline.left_ms / 1000):
                await self._chain.pinned.fetch(missing)
        except (CannotFetch, TimeoutError):
            return False
        return True

    async def _build_on_credit(
        self, head: Header, revision: int, candidates: Iterable[Transaction]
    ) -> PendingBlock | None:
        began_ms = self._clock.monotonic_ms()
        try:
            return await self._lane.run(self._build, head, revision, candidates)
        finally:
            self._credit_ms -= self._clock.monotonic_ms() - began_ms

    def _build(self, head: Header, revision: int, candidates: Iterable[Transaction]) -> PendingBlock | None:
        chain, clock, settings = self._chain, self._clock, self.settings
        timestamp = chain.next_timestamp(head)
        spec = chain.next_spec(head, timestamp)
        deadline_ms = clock.monotonic_ms() + BUILD_MS_MAX
        attributes = PayloadAttributes(
            timestamp=timestamp,
            prev_randao=settings.prev_randao_or(head.prev_randao),
            coinbase=settings.coinbase_or(ZERO_ADDRESS),
            parent_beacon_block_root=head.hash,
            gas_limit_target=head.gas_limit,
        )
        try:
            built = build_block(
                chain.as_parent(head),
                attributes,
                candidates,
                spec,
                self._vm,
                lambda: clock.monotonic_ms() < deadline_ms,
            )
        except InvalidBlock:
            return None  # no valid block can follow the head; callers use the head's state
        if built.result.restored:
            return None
        view = OverlayView(chain.view_at(head), built.result.diff)
        return PendingBlock(head.hash, revision, spec, built.block, view)
