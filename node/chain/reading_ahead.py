"""On top of another chain's state, a transaction must wait until this machine has all state that it reads.

    into the pool ─▶ rehearse it ─▶ a fact is missing ─▶ fetch it, rehearse again ─▶ nothing is missing ─▶ ready

So a proposer need not wait for a remote node. If a fact cannot be fetched, only this transaction and the later ones of
its sender have to wait. One worker rehearses all transactions that have come meanwhile.
"""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from evmesh.node.chain.pinned_facts import CannotFetch, PinnedFacts
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.wakeup import Wakeup
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import StateView
from evmesh.node.telemetry.logs import Log
from evmesh.node.types.transactions import Transaction

ROUNDS_MAX: Final = 10_000
"""The maximum number of fetches for one job. The gas of a transaction cannot pay for more slots."""
FETCHES_AT_ONCE: Final = 16
"""Each fetch has a connection, and macOS allows a process only 256 open files by default."""
FETCH_PAUSE_SECONDS: Final = 1.0
"""After a fetch has failed, before the next attempt."""
REHEARSAL_GAS: Final = 30_000_000
"""One call of the worker begins no more transactions after this gas."""

Rehearse = Callable[[Sequence[Transaction]], dict[Hash32, NotHere]]
"""Executes transactions on the head's state, and returns the first missing fact of each that lacks one."""


@frozen
class _Job:
    """Transactions of one sender in nonce order. Each may need the effects of the earlier ones."""

    transactions: Sequence[Transaction]
    held: Hash32
    """The first one that may lack a fact. Blocks leave it out, and with it the later ones."""
    fetches: int = 0


class ReadingAhead:
    """The transactions and blocks that wait for facts."""

    def __init__(self, pinned: PinnedFacts, runtime: Runtime, log: Log, rehearse: Rehearse) -> None:
        self._pinned = pinned
        self._runtime = runtime
        self._log = log
        self._rehearse = rehearse
        self._held: Counter[bytes] = Counter()
        """How many jobs hold each transaction."""
        self._jobs: deque[_Job] = deque()
        self._work = Wakeup()
        self._released = asyncio.Event()
        self._fetching = asyncio.Semaphore(FETCHES_AT_ONCE)
        self.revision = 0
        """Grows whenever a transaction stops waiting."""
        self._scope: TaskScope | None = None
        self.on_ready: Callable[[], None] = lambda: None
        """Called when a transaction is ready for a block."""
        self.is_wanted: Callable[[Hash32], bool] = lambda transaction_hash: False
        """Whether a transaction still waits for a block."""
        self._failed: dict[Hash32, tuple[_Job, NotHere]] = {}
        """The jobs whose fetch has failed, by their held transaction; the oldest failure first."""
        self._has_failed = Wakeup()
        self._lacking: dict[Hash32, str] = {}
        """The transactions that lack a fact, each with the reason why its last fetch failed; empty if none has."""
        self._blocks_lacking: dict[NotHere, str] = {}
        """The same for blocks, by the fact."""

    def __contains__(self, transaction_hash: bytes) -> bool:
        return transaction_hash in self._held

    def waiting(self) -> Iterator[tuple[Hash32 | None, str]]:
        """Yield each waiting transaction, or None for a block, and why its last fetch failed (empty if none has)."""
        yield from ((None, problem) for problem in self._blocks_lacking.values())
        yield from self._lacking.items()

    def start(self, scope: TaskScope) -> None:
        """Rehearse and fetch in tasks of ``scope`` from now on."""
        self._scope = scope
        scope.spawn(self._rehearse_jobs(), "read ahead")
        scope.spawn(self._try_again(), "fetch again")

    def begin(self, transactions: Sequence[Transaction]) -> None:
        """Keep transactions of one sender, in nonce order, out of blocks until all facts that they read are here."""
        if transactions and self._scope is not None and transactions[0].hash not in self._held:
            self._held[transactions[0].hash] += 1
            self._add(_Job(transactions, transactions[0].hash))

    def missed(self, tx: Transaction, missing: NotHere, candidates: Sequence[Transaction]) -> bool:
        """As ``begin``, for a candidate of a block that lacked a fact. False before ``start`` and while the node stops.

        The sender's other candidates are rehearsed with it. Else each of them could cost another block.
        """
        same_sender = [candidate for candidate in candidates if candidate.sender == tx.sender]
        return self._fetch_soon(_Job(same_sender, tx.hash), missing)

    async def prepare_block(
        self, transactions: Sequence[Transaction], view: StateView, coinbase: Address, time_ms: int
    ) -> None:
        """Fetch the facts that a block with these transactions reads. Gives up after ``time_ms``, or if a fetch fails.

        ``coinbase``: the account that gets the tips, which no rehearsal reads. ``view``: the head's state.
        """
        with suppress(CannotFetch, TimeoutError):
            async with asyncio.timeout(time_ms / 1000):
                try:
                    view.account(coinbase)
                except NotHere as lacking:
                    await self._pinned.fetch(lacking)
                for tx in transactions:
                    while tx.hash in self._held:
                        self._released.clear()
                        await self._released.wait()
                # after the transactions of other senders, one may read more than it did alone
                while missing := await self._runtime.workers.run(self._rehearse, transactions):
                    await self._pinned.fetch(NotHere.together(list(missing.values())))

    async def fetch_for_block(self, missing: NotHere) -> None:
        """Fetch a fact without which a block cannot be executed, for as long as it takes."""
        self._blocks_lacking[missing] = ""
        try:
            while True:
                try:
                    return await self._pinned.fetch(missing)
                except CannotFetch as problem:
                    self._log.warning("a block waits for state of the pinned block", why=str(problem))
                    self._blocks_lacking[missing] = str(problem)
                    await asyncio.sleep(FETCH_PAUSE_SECONDS)
        finally:
            del self._blocks_lacking[missing]

    def _add(self, job: _Job) -> None:
        self._jobs.append(job)
        self._work.ring()

    def _release(self, job: _Job) -> None:
        self._held[job.held] -= 1
        if not self._held[job.held]:
            del self._held[job.held]
            self.revision += 1
            self._released.set()

    async def _rehearse_jobs(self) -> None:
        while True:
            while not self._jobs:
                await self._work.wait()
            jobs = self._next_jobs()
            missing = await self._runtime.workers.run(self._rehearse, [tx for job in jobs for tx in job.transactions])
            for job in jobs:
                self._lacking.pop(job.held, None)
                lacking = [tx.hash for tx in job.transactions if tx.hash in missing]
                if lacking and job.fetches < ROUNDS_MAX:
                    together = NotHere.together([missing[tx_hash] for tx_hash in lacking])
                    self._fetch_soon(_Job(job.transactions, lacking[0], job.fetches + 1), together)
                self._release(job)
            self.on_ready()

    def _next_jobs(self) -> list[_Job]:
        """The oldest jobs that fit into REHEARSAL_GAS, or a single larger one."""
        jobs: list[_Job] = []
        gas = 0
        while self._jobs:
            gas += sum([tx.gas_limit for tx in self._jobs[0].transactions])
            if jobs and gas > REHEARSAL_GAS:
                break
            jobs.append(self._jobs.popleft())
        return jobs

    def _fetch_soon(self, job: _Job, missing: NotHere) -> bool:
        if self._scope is None or self._scope.closing:
            return False
        self._held[job.held] += 1
        self._lacking.setdefault(job.held, "")
        self._scope.spawn(self._fetch(job, missing), "fetch ahead")
        return True

    async def _fetch(self, job: _Job, missing: NotHere) -> None:
        try:
            async with self._fetching:
                await self._pinned.fetch(missing)
        except CannotFetch as problem:
            self._log.warning("a transaction waits for state of the pinned block", tx=job.held, why=str(problem))
            self._release(job)  # so that the next block tries again, and nobody waits for this attempt
            self._failed[job.held], self._lacking[job.held] = (job, missing), str(problem)
            self._has_failed.ring()
        else:
            self._add(job)

    async def _try_again(self) -> None:
        """With blocks on demand there may be no next block. So repeat failed fetches, and pause after a failure."""
        while True:
            while not self._failed:
                await self._has_failed.wait()
            await asyncio.sleep(FETCH_PAUSE_SECONDS)
            for held in list(self._failed):
                job, missing = self._failed.pop(held)
                if not self.is_wanted(held):
                    self._lacking.pop(held, None)
                    continue
                try:
                    await self._pinned.fetch(missing)
                except CannotFetch as problem:
                    self._failed[held], self._lacking[held] = (job, missing), str(problem)
                    break
                self._held[held] += 1
                self._add(job)
