"""new_payload and build_payload: execute or build a block in a worker thread and keep it as a candidate.

new_payload:   parent known? -> apply_block in a worker -> every header field equal? -> candidate
build_payload: build_block in a worker -> candidate (never executed twice)
"""

from __future__ import annotations

import asyncio
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import field
from typing import Final, ParamSpec, TypeVar

from evmesh.node.chain.bad_blocks import BadBlock, BadBlocks
from evmesh.node.chain.candidates import Candidate, Candidates
from evmesh.node.chain.feed import Executed
from evmesh.node.chain.ground import preimages
from evmesh.node.chain.pinned_facts import CannotFetch, PinnedFacts
from evmesh.node.chain.reading_ahead import REHEARSAL_GAS, ReadingAhead
from evmesh.node.chain.rules import ChainRules
from evmesh.node.chain.store import ChainStore
from evmesh.node.chain.views import Views
from evmesh.node.chain.watch import WarnWhileRunning
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.execution.block import BlockResult, apply_block
from evmesh.node.execution.builder import BuiltBlock, PayloadAttributes, build_block
from evmesh.node.execution.context import Parent
from evmesh.node.execution.rehearsal import missing_facts
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.pinned import PIN, NotHere
from evmesh.node.telemetry.logs import Log
from evmesh.node.trie.nodes import MissingNode
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.operations import Operation, encode_operations
from evmesh.node.types.transactions import Transaction


class UnknownParent(LookupError):
    """This node cannot build a block because it does not have the parent."""


@frozen
class PayloadStatus:
    """Whether a block is valid. If not, ``facts`` has the header's value and the computed one."""

    valid: bool
    reason: str = ""
    missing_parent: bool = False
    facts: dict[str, object] = field(default_factory=dict)


ALONE_MS_MAX: Final = 10_000
"""A transaction that takes longer would delay every block that includes it. The node tries it once, then omits it."""
LEFT_OUT_MAX: Final = 1024
AT_ONCE_GAS_MAX: Final = 1_000_000
"""Takes some milliseconds, or a tenth of a second in the worst case."""

P = ParamSpec("P")
T = TypeVar("T")


class Payloads:
    """Executes and builds blocks. ``Chain`` makes one call at a time."""

    def __init__(
        self,
        chain_id: int,
        rules: ChainRules,
        vm: VirtualMachine,
        store: ChainStore,
        candidates: Candidates,
        views: Views,
        runtime: Runtime,
        log: Log,
        publish: Callable[[Executed], None],
        pinned: PinnedFacts | None = None,
    ) -> None:
        """``pinned``: what the chain's state stands on, where that is another chain's block."""
        self._chain_id = chain_id
        self._rules = rules
        self._vm = vm
        self._store = store
        self._candidates = candidates
        self._views = views
        self._runtime = runtime
        self._log = log
        self._publish = publish
        self.head_of_chain: Callable[[], Header]
        """Set by the chain."""
        self.left_out: dict[Hash32, str] = {}
        """Transactions that took longer than ALONE_MS_MAX or made a block invalid, with the reason; oldest first."""
        self.bad_blocks = BadBlocks()
        self._pinned = pinned
        self.ahead = None if pinned is None else ReadingAhead(pinned, runtime, log, self._rehearse)
        self._tried: Transaction | None = None
        """The candidate that the builder took last, on a pinned block's state."""

    async def _run(self, gas: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """The function's result, computed in a worker.

        With blocks on demand most of them are small, and waiting for a worker takes longer than the work.
        """
        if self._views.with_grounds and gas <= AT_ONCE_GAS_MAX:
            return function(*args, **kwargs)
        return await self._runtime.workers.run(function, *args, **kwargs)

    async def run_with_facts(self, gas: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """The function's result; on a pinned block's state computed again after each fact it lacked.

        It waits for as long as a fact cannot be had: no node can say what comes out without it. ``gas``: how much the
        function may use.
        """
        while True:
            try:
                return await self._run(gas, function, *args, **kwargs)
            except NotHere as missing:
                await self._fetch(missing)

    async def _fetch(self, missing: NotHere) -> None:
        assert self.ahead is not None, "only a pinned block's state raises NotHere"
        await self.ahead.fetch_for_block(missing)

    def _rehearse(self, transactions: Sequence[Transaction]) -> dict[Hash32, NotHere]:
        parent = self.head_of_chain()
        attributes = PayloadAttributes(timestamp=parent.timestamp + 1, prev_randao=parent.prev_randao, coinbase=PIN)
        spec = self._rules.next_spec(parent, attributes.timestamp)
        try:
            return missing_facts(self.parent(parent), attributes, transactions, spec, self._vm, REHEARSAL_GAS)
        except MissingNode:  # the state was pruned meanwhile; the builder of a block finds what is missing
            return {}

    async def execute(self, block: Block, operations: tuple[Operation, ...] = ()) -> PayloadStatus:
        """Apply ``operations`` and ``block`` to the parent's state and compare the result with every header field."""
        if self._is_known_as_valid(block):
            return PayloadStatus(valid=True)
        parent = self._views.header(block.header.parent_hash)
        if parent is None:
            return PayloadStatus(valid=False, reason="UNKNOWN_PARENT", missing_parent=True)
        began_ms = self._runtime.clock.monotonic_ms()
        try:
            with WarnWhileRunning(self._log, "a block is still executing", height=block.header.number):
                # Only blocks on demand need the sum. For others it would decode a packed block on the event loop.
                gas = sum(tx.gas_limit for tx in block.transactions) if self._views.with_grounds else 0
                candidate = await self.run_with_facts(gas, self._execute, block, parent, operations)
        except (InvalidBlock, InvalidTransaction) as refusal:
            reason = str(refusal.reason)
            self.bad_blocks.add(BadBlock(block.hash, block.encode(), encode_operations(operations), reason))
            return PayloadStatus(valid=False, reason=reason, facts=dict(refusal.facts))
        self._candidates.add(candidate)
        self._publish_executed(block, began_ms, built=False)
        return PayloadStatus(valid=True)

    def _is_known_as_valid(self, block: Block) -> bool:
        if self._views.with_grounds:
            # Other stored blocks prove nothing. Users may have changed the parent's state since a block was reverted,
            # and no node has executed the blocks of a dump.
            return self._store.canonical_hash(block.number) == block.hash
        return self._views.header(block.hash) is not None

    def _publish_executed(self, block: Block, began_ms: int, built: bool) -> None:
        elapsed_ms = self._runtime.clock.monotonic_ms() - began_ms
        self._publish(Executed(block.header, len(block.transactions), elapsed_ms, built))

    def _execute(self, block: Block, parent: Header, operations: tuple[Operation, ...]) -> Candidate:
        spec = self._rules.next_spec(parent, block.header.timestamp)
        result = apply_block(block, self.parent(parent), spec, self._vm, operations)
        self._keep_preimages(result)
        return _candidate(block, result, operations)

    def _keep_preimages(self, result: BlockResult) -> None:
        if self._views.with_grounds:
            result.commit.nodes.update(preimages(result.diff, self._store.named))

    def parent(self, header: Header) -> Parent:
        """What executing a child of this block needs to know of it."""
        block_hash, ground = self._views.block_hashes(header), self._views.ground(header)

        def root_after(number: int) -> Hash32 | None:
            ancestor = self._views.header(block_hash(number)) if 0 <= number <= header.number else None
            return None if ancestor is None else ancestor.state_root

        return Parent(
            header=header,
            view=self._views.view_of(ground.root),
            nodes=self._views.nodes_of(ground.root),
            chain_id=self._chain_id,
            block_hash=block_hash,
            root_after=root_after,
            ancestry=self._rules,
            next_fields=ground.fields,
        )

    async def build(
        self,
        parent_hash: Hash32,
        attributes: PayloadAttributes,
        candidates: Sequence[Transaction],
        deadline_ms: int,
        fetch_until_ms: int | None = None,
    ) -> BuiltBlock:
        """Build a block on ``parent_hash``. Adds no more of the ``candidates`` after ``deadline_ms`` (monotonic).

        ``fetch_until_ms``: wait until then for facts of the pinned block, then leave out candidates that lack them.
        """
        parent = self._views.header(parent_hash)
        if parent is None:
            raise UnknownParent(f"0x{parent_hash.hex()}")
        began_ms = self._runtime.clock.monotonic_ms()
        with WarnWhileRunning(self._log, "a block is still being built", height=parent.number + 1):
            built = await self._build_patiently(parent, attributes, candidates, deadline_ms, fetch_until_ms)
            built = built or await self._build_with_facts(parent, attributes, candidates, deadline_ms)
        result = built.result
        self._keep_preimages(result)
        self._candidates.add(_candidate(built.block, result, attributes.operations))
        self._publish_executed(built.block, began_ms, built=True)
        return built

    async def _build_patiently(
        self,
        parent: Header,
        attributes: PayloadAttributes,
        candidates: Sequence[Transaction],
        deadline_ms: int,
        until_ms: int | None,
    ) -> BuiltBlock | None:
        """Build also with the transactions that are still being rehearsed. None if facts do not come in time."""
        if self._pinned is None or until_ms is None:
            return None
        clock, gas = self._runtime.clock, sum(tx.gas_limit for tx in candidates)
        with suppress(CannotFetch, TimeoutError):
            while clock.monotonic_ms() < until_ms:
                try:
                    return await self._run(gas, self._build, parent, attributes, candidates, deadline_ms, True)
                except NotHere as missing:
                    async with asyncio.timeout((until_ms - clock.monotonic_ms()) / 1000):
                        await self._pinned.fetch(missing)
        return None

    async def _build_with_facts(
        self, parent: Header, attributes: PayloadAttributes, candidates: Sequence[Transaction], deadline_ms: int
    ) -> BuiltBlock:
        """Build without the transactions that lack facts of the pinned block."""
        gas = sum(tx.gas_limit for tx in candidates)
        while True:
            try:
                return await self._run(gas, self._build, parent, attributes, candidates, deadline_ms)
            except NotHere as missing:
                if self._tried is None or self.ahead is None or not self.ahead.missed(self._tried, missing, candidates):
                    await self._fetch(missing)

    def _build(
        self,
        parent: Header,
        attributes: PayloadAttributes,
        candidates: Sequence[Transaction],
        deadline_ms: int,
        with_held: bool = False,
    ) -> BuiltBlock:
        clock = self._runtime.clock
        spec = self._rules.next_spec(parent, attributes.timestamp)

        def build(some: Sequence[Transaction], has_time: Callable[[], bool] = lambda: True) -> BuiltBlock:
            self._tried = None
            offered = self._without_left_out(some, with_held)
            return build_block(self.parent(parent), attributes, offered, spec, self._vm, has_time)

        while True:
            try:
                return build(candidates, lambda: clock.monotonic_ms() < deadline_ms)
            except InvalidBlock as refusal:
                # search only the candidates that the builder has executed: there was no time for the others
                taken = candidates if self._tried is None else candidates[: candidates.index(self._tried)]
                culprit = _first_invalid(build, taken)
                if culprit is None:
                    raise
                self._leave_out(culprit, "makes its block invalid", why=str(refusal))
                candidates = [tx for tx in candidates if tx is not culprit]  # left_out can forget it

    def _leave_out(self, tx: Transaction, problem: str, **facts: object) -> None:
        self._log.warning(f"a transaction {problem}: no more blocks with it", tx=tx.hash, **facts)
        self.left_out[tx.hash] = problem
        if len(self.left_out) > LEFT_OUT_MAX:
            del self.left_out[next(iter(self.left_out))]

    def is_left_out(self, tx: Transaction) -> bool:
        """Whether it took too long in an earlier block or made it invalid, or lacks facts of the pinned block."""
        return tx.hash in self.left_out or (self.ahead is not None and tx.hash in self.ahead)

    def _without_left_out(self, candidates: Sequence[Transaction], with_held: bool) -> Iterator[Transaction]:
        """Yield the candidates for a block. Times each: the builder executes it before it takes the next."""
        clock = self._runtime.clock
        ended_ms = clock.monotonic_ms()
        for tx in candidates:
            left_out = (tx.hash in self.left_out) if with_held else self.is_left_out(tx)
            if left_out:
                continue
            self._tried = tx
            yield tx
            began_ms, ended_ms = ended_ms, clock.monotonic_ms()
            elapsed_ms = ended_ms - began_ms
            if elapsed_ms > ALONE_MS_MAX:
                self._leave_out(tx, "takes too long", ms=elapsed_ms)
        self._tried = None


def _first_invalid(
    build: Callable[[Sequence[Transaction]], BuiltBlock], transactions: Sequence[Transaction]
) -> Transaction | None:
    """Find the transaction that makes their block invalid. None if the block is also invalid without any."""

    def is_invalid(count: int) -> bool:
        try:
            build(transactions[:count])
        except InvalidBlock:
            return True
        return False

    count = bisect_left(range(len(transactions)), True, key=is_invalid)
    return transactions[count - 1] if count else None


def _candidate(block: Block, result: BlockResult, operations: tuple[Operation, ...]) -> Candidate:
    changed = None if result.restored else tuple(result.diff.accounts)
    access_list = None if result.access_list is None else result.access_list.encode()
    return Candidate(block, result.receipts, result.commit, changed, operations, access_list)
