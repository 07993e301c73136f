"""Ledger: consensus decides on orders and blocks of a development chain, and the ledger computes from them its state.

    orders of users ──────────┐
    transactions of the pool ─┴▶ build_payload ─▶ a decision ─▶ engine ─▶ forkchoice_updated ─▶ chain: one durable write

Decisions (types/decisions.py) are never removed, but the chain can return to an earlier block. The engines use the
ledger like a chain: it has the methods of ``consensus/doors.py``, and there a "block" is a decision. Proposer and
voters execute orders with the same code, ``carry_out.py``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from evmesh.node.chain.carry_out import (
    Outcome,
    Refused,
    after_block,
    after_blocks,
    carry_out,
    first_position,
    nearest_timestamp,
    next_timestamp,
    time_at,
)
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.ground import Ground
from evmesh.node.chain.head import ForkchoiceError, Step
from evmesh.node.chain.intervals import Intervals, is_for_interval
from evmesh.node.chain.kept_blocks import GAS_OF_SENDER
from evmesh.node.chain.order_queue import DONE_KEPT, OrderQueue
from evmesh.node.chain.payloads import PayloadStatus, UnknownParent
from evmesh.node.chain.store import CorruptDatabase
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution.block import transactions_root
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.execution.context import NextFields
from evmesh.node.execution.header import GAS_LIMIT_MAX, GAS_LIMIT_MIN, next_slot_number
from evmesh.node.primitives import rlp
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.view import EmptyView, StateView
from evmesh.node.storage import schema
from evmesh.node.types.blocks import Block, Header, changed, decode_block, decode_header
from evmesh.node.types.decisions import (
    Content,
    Drop,
    Keep,
    MalformedDecision,
    Mine,
    Position,
    Reset,
    Write,
    decode_position,
    read_content,
)
from evmesh.node.types.operations import Operation
from evmesh.node.types.transactions import Transaction

STEPS_KEPT: Final = 16
"""The number of checked decisions that are kept until one is decided. A faulty proposer can add one in each round."""
SEALS_KEPT: Final = 1024
HEADERS_KEPT: Final = 1024
GAS_OF_OPERATION: Final = 20_000
"""As for SSTORE: a change to the state by a user takes about as long."""
USER_BLOCK_MS: Final = 1_000
"""How long a proposer executes transactions for a user's block. Under bft, more time means more failed rounds."""
USER_BLOCK_ALONE_MS: Final = 20_000
"""The same if no other node waits for the block."""


@frozen
class BuiltDecision:
    """The result of ``build_payload``."""

    block: Block


@frozen
class _Possible:
    """A decision that consensus can still choose."""

    block: Block
    content: Content
    outcome: Outcome


class Ledger:
    """The decisions of a development chain. ``queue``: the waiting orders."""

    def __init__(self, chain: Chain, runtime: Runtime, transactions_max: int = 0) -> None:
        """``transactions_max``: in a block that this node makes; 0: no limit. Raises CorruptDatabase."""
        self._transactions_max = transactions_max or None
        self._chain = chain
        self._runtime = runtime
        self._database = chain.store.database
        self._possible: dict[Hash32, _Possible] = {}
        self._candidates_of: Hash32 | None = None
        """The hash of the decision whose executed blocks the chain holds as candidates."""
        self._seals: BoundedCache[bytes, bytes] = BoundedCache(SEALS_KEPT)
        self._headers: BoundedCache[int, Header] = BoundedCache(HEADERS_KEPT)
        self._lock = asyncio.Lock()
        self._changed = asyncio.Event()
        """Set after each decision."""
        self.on_dropped: Callable[[Drop | Reset], None] = lambda order: None
        """Called when users drop waiting transactions."""
        self.on_undone: Callable[[], None] = lambda: None
        """Called after a decision that went back to an earlier block or dropped transactions."""
        self.blocks_made: list[tuple[Header, int]] = []
        """The blocks of the latest decision since the start, each with its number of transactions."""
        self.queue = OrderQueue()
        self._intervals = Intervals(self.queue, runtime.clock)
        self.head, self.position = self._open()
        chain.time_of_next = self.next_timestamp

    def _open(self) -> tuple[Header, Position]:
        """The latest decision and the position after it. Before the first one, this is the genesis block."""
        latest = next(self._database.iterate(schema.DECISION, b"\xff" * 8, reverse=True), None)
        if latest is None:
            return self._chain.genesis.block().header, first_position(self._chain.genesis)
        block, _, position = _read(latest[1])
        for number in range(max(1, block.number - DONE_KEPT + 1), block.number + 1):
            known = self.block_by_number(number)
            if known is not None and known.transactions:
                self.queue.note_done(read_content(known.transactions).orders, {})
        return block.header, position

    # --- what consensus reads (consensus/doors.py) ---

    @property
    def finalized(self) -> Header:
        """The latest decision. All decisions are final."""
        return self.head

    def above_finalized(self) -> list[tuple[Block, bytes]]:
        """The latest decision with its seal."""
        raw = self._database.get(schema.decision(self.head.number))
        return [] if raw is None else [_read(raw)[:2]]

    def block_to_send(self, which: int | Hash32) -> Block | None:
        """The decision with this number. None for a hash: decisions have no branches, so peers ask by number."""
        return self.block_by_number(which) if isinstance(which, int) else None

    def block_by_number(self, number: int) -> Block | None:
        """The decision with this number; the genesis block comes before the first one."""
        if number == self._chain.genesis.number:
            return self._chain.genesis.block()
        raw = self._database.get(schema.decision(number)) if 0 < number < 2**64 else None
        if raw is None:
            return None
        block, seal, _ = _read(raw)
        self._seals.put(block.hash, seal)
        return block

    def header_by_number(self, number: int) -> Header | None:
        """The header of the decision with this number, without its content."""
        recent = self._headers.get(number)
        if recent is not None:
            return recent
        raw = self._database.get(schema.decision(number)) if 0 < number < 2**64 else None
        if raw is None:
            return self._chain.genesis.block().header if number == self._chain.genesis.number else None
        return decode_header(rlp.split_list(rlp.decode_string(rlp.split_list(raw, 3)[0]), 4)[0])

    def seal_of(self, block_hash: bytes) -> bytes | None:
        """The proof for a decision that was just read."""
        return self._seals.get(block_hash)

    def header_by_hash(self, block_hash: bytes) -> Header | None:
        """The latest decision. Engines build on no other."""
        return self.head if self.head.hash == block_hash else None

    def view_at(self, header: Header) -> StateView:
        """An empty state, so that the validators are always those of the genesis file.

        Users only change the chain's state.
        """
        return EmptyView()

    def seconds_ahead(self, header: Header) -> int:
        """0: decisions have the nodes' time. Only blocks have the time that users set."""
        return 0

    def prices_after(self, header: Header, timestamp: int) -> tuple[int, int]:
        """Base fee and blob base fee of the next block. The proposer selects transactions by them."""
        head = self._chain.head
        return self._chain.prices_after(head, self.next_timestamp(head))

    def wants_block(self, transactions: bool) -> bool:
        """Whether there is something to decide."""
        return bool(self.queue) or (transactions and bool(self.position.settings.automine))

    def block_due_ms(self) -> int | None:
        """When the next block is due, on the monotonic clock. None unless blocks come only at intervals."""
        settings = self.position.settings
        if settings.automine or settings.interval_ms is None:
            return None
        return self._intervals.began_ms + settings.interval_ms

    def is_obsolete(self, order_id: bytes) -> bool:
        """Whether any decision, however old, has executed the order, or the order is for an interval that has ended."""
        return self._intervals.is_obsolete(order_id) or self._database.get(schema.order(order_id)) is not None

    def is_at_snapshot(self, number: int) -> bool:
        """Whether there is a snapshot with this number, and nothing has changed since."""
        then = replace(self.position, settings=replace(self.position.settings, snapshots=number))
        return self._database.get(schema.snapshot(number)) == then.encode()

    # --- time ---

    def _clock(self) -> int:
        return self._runtime.clock.now_ms() // 1000

    def next_timestamp(self, parent: Header) -> int:
        """The timestamp that a block after ``parent`` would have now."""
        return next_timestamp(parent, self.position.settings, self._clock())

    def time(self) -> int:
        """The time on the chain's clock."""
        return time_at(self.position.settings, self._clock())

    # --- decisions ---

    async def build_payload(
        self, parent_hash: Hash32, attributes: PayloadAttributes, candidates: Sequence[Transaction], deadline_ms: int
    ) -> BuiltDecision:
        """Make a decision with the oldest orders, else with waiting transactions. It is empty if nothing waits."""
        async with self._lock:
            if parent_hash != self.head.hash:
                raise UnknownParent(f"0x{parent_hash.hex()}")
            self._forget_candidates()
            content = Content(self._clock(), self.queue.next_together())
            order = content.orders[0].order if content.orders else None
            if isinstance(order, Mine):
                # a user may just have replaced what still waits here
                sent = {(tx.sender, tx.nonce): None for tx in order.transactions}
                candidates = [*order.transactions, *(tx for tx in candidates if (tx.sender, tx.nonce) not in sent)]
                by_user = not is_for_interval(content.orders[0].id)
                blocks = await self._mine(order, attributes, candidates, deadline_ms, by_user)
                content = Content(content.clock, content.orders, blocks)
            elif order is None and candidates and self.position.settings.automine:
                blocks = await self._mine(Mine(), attributes, candidates, deadline_ms, by_user=False)
                content = Content(content.clock, (), blocks if blocks[0].transactions else ())
            outcome = await self._outcome(content)
            empty = not (content.orders or content.blocks)
            transactions = () if empty else (content.transaction(self._chain.chain_id, self.head.number + 1),)
            block = self._decision(attributes, transactions, outcome.position)
            self._keep(_Possible(block, content, outcome))
            return BuiltDecision(block)

    async def _mine(
        self,
        order: Mine,
        attributes: PayloadAttributes,
        candidates: Sequence[Transaction],
        deadline_ms: int,
        by_user: bool,
    ) -> tuple[Block, ...]:
        """Build blocks after the chain's head, according to the settings: fewer than ordered if the time is up."""
        settings, parent, clock = self.position.settings, self._chain.head, self._clock()
        now_ms, fill_until_ms = self._runtime.clock.monotonic_ms(), deadline_ms
        if by_user:  # the user expects all waiting transactions that fit, also on a slow machine
            alone = self._chain.genesis.consensus.facts.alone
            fill_until_ms = max(deadline_ms, now_ms + (USER_BLOCK_ALONE_MS if alone else USER_BLOCK_MS))
        blocks: list[Block] = []
        for index in range(order.blocks):
            chosen = PayloadAttributes(
                timestamp=next_timestamp(parent, settings, clock, order.step if index else 0),
                prev_randao=settings.prev_randao_or(keccak256(attributes.prev_randao + bytes((index,)))),
                coinbase=settings.coinbase_or(attributes.coinbase),
                parent_beacon_block_root=parent.hash,
                extra_data=attributes.extra_data,
                gas_limit_target=settings.gas_limit or parent.gas_limit,
            )
            some = candidates[: self._transactions_max]
            patient = index == 0 and bool(order.transactions)  # the user expects these in the first block
            fetch_until_ms = (now_ms + deadline_ms) // 2 if patient else None
            built = await self._chain.build_payload(parent.hash, chosen, some, fill_until_ms, fetch_until_ms)
            parent = built.block.header
            settings = after_block(settings, parent, clock)
            blocks.append(built.block)
            if len(blocks) == order.blocks or self._runtime.clock.monotonic_ms() >= deadline_ms:
                break
            included = {tx.hash: None for tx in built.block.transactions}
            candidates = [tx for tx in candidates if tx.hash not in included]
        return tuple(blocks)

    async def new_payload(self, block: Block, operations: tuple[Operation, ...] = ()) -> PayloadStatus:
        """Execute a decision and compare the result with its header."""
        async with self._lock:
            if block.hash in self._possible or block.hash == self.head.hash:
                return PayloadStatus(valid=True)
            header = block.header
            if header.parent_hash != self.head.hash:
                return PayloadStatus(valid=False, reason="UNKNOWN_PARENT", missing_parent=True)
            try:
                content = read_content(block.transactions) if block.transactions else Content(0)
                if any(self.queue.is_done(ordered.id) for ordered in content.orders):
                    raise Refused("an order for the second time")
                status = await self._execute(content)
                if not status.valid:
                    return status
                outcome = await self._outcome(content)
            except (MalformedDecision, Refused) as error:
                return PayloadStatus(valid=False, reason="MALFORMED_DECISION", facts={"why": str(error)})
            ours = self._decision(_attributes(header), block.transactions, outcome.position).header
            if ours.state_root != header.state_root:
                facts: dict[str, object] = {"header": header.state_root, "ours": ours.state_root}
                return PayloadStatus(valid=False, reason="INVALID_STATE_ROOT", facts=facts)
            if ours != header:
                return PayloadStatus(valid=False, reason="INVALID_DECISION", facts={"header": header, "ours": ours})
            self._keep(_Possible(block, content, outcome))
            return PayloadStatus(valid=True)

    async def _execute(self, content: Content) -> PayloadStatus:
        """Let the chain execute a decision's blocks. They must follow its head and have the time that users set."""
        self._forget_candidates()
        parent, wanted = self._chain.head, self.position.settings.next_time
        for block in content.blocks:
            if block.header.parent_hash != parent.hash:
                return PayloadStatus(valid=False, reason="UNKNOWN_PARENT", facts={"ours": parent.hash})
            timestamp = block.header.timestamp
            if wanted is not None and timestamp != nearest_timestamp(parent, wanted):
                timestamps: dict[str, object] = {"header": timestamp, "ours": wanted}
                return PayloadStatus(valid=False, reason="NOT_THE_TIME_THAT_WAS_SET", facts=timestamps)
            if timestamp > (latest := nearest_timestamp(parent, timestamp)):
                timestamps = {"header": timestamp, "maximum": latest}
                return PayloadStatus(valid=False, reason="TIME_TOO_FAR_AHEAD", facts=timestamps)
            status = await self._chain.new_payload(block)
            if not status.valid:
                return status
            parent, wanted = block.header, None
        return PayloadStatus(valid=True)

    def _forget_candidates(self) -> None:
        """Drop the blocks of earlier proposals. Not all nodes have them, so no decision may depend on them."""
        self._candidates_of = None
        self._chain.forget_candidates()

    async def _outcome(self, content: Content) -> Outcome:
        if content.blocks:
            return after_blocks(self.position, content)
        orders = [ordered.order for ordered in content.orders]
        gas = sum(GAS_OF_OPERATION * len(order.operations) for order in orders if isinstance(order, Write))
        kept = (one.block for order in orders if isinstance(order, Keep) for one in order.blocks)
        gas += sum(GAS_OF_SENDER * len(block.transactions) for block in kept)
        return await self._chain.run_with_facts(gas, carry_out, self._chain, self.position, content)

    def _decision(self, attributes: PayloadAttributes, transactions: Sequence[Transaction], after: Position) -> Block:
        """The next decision. Its header contains hashes of its content and of the position after it."""
        head, transactions = self.head, tuple(transactions)
        later: dict[str, Any] = {}
        if head.parent_beacon_block_root is not None:
            later["parent_beacon_block_root"] = attributes.parent_beacon_block_root
        if head.slot_number is not None:
            later["slot_number"] = next_slot_number(head)
        header = changed(
            head,
            parent_hash=head.hash,
            number=head.number + 1,
            timestamp=attributes.timestamp,
            prev_randao=attributes.prev_randao,
            coinbase=attributes.coinbase,
            extra_data=attributes.extra_data,
            state_root=after.root,
            receipts_root=keccak256(after.encode()),
            transactions_root=transactions_root(Block(head, transactions)),
            **later,
        )
        return Block(header, transactions, (), None if head.withdrawals_root is None else ())

    def _keep(self, possible: _Possible) -> None:
        self._candidates_of = possible.block.hash
        self._possible[possible.block.hash] = possible
        while len(self._possible) > STEPS_KEPT:
            del self._possible[next(iter(self._possible))]

    def drop_payload(self, block_hash: Hash32) -> None:
        """Forget a built decision."""
        self._possible.pop(block_hash, None)

    async def store_block(self, block_hash: Hash32, seal: bytes) -> None:
        """Never called, because the engines of development chains have no branches."""
        raise ForkchoiceError("a ledger has no branches")

    async def forkchoice_updated(
        self, head: Hash32, safe: Hash32, finalized: Hash32, seals: Mapping[Hash32, bytes]
    ) -> None:
        """Store a decision and its effects on the chain in one durable write. Then answer its orders."""
        async with self._lock:
            taken = self._possible.get(head)
            if taken is None:
                raise ForkchoiceError(f"decision 0x{head.hex()} was neither built nor checked")
            if self._candidates_of != head:
                status = await self._execute(taken.content)
                assert status.valid, "this node has built or accepted the decision, and has decided nothing since"
            position, outcome = taken.outcome.position, taken.outcome
            row = (taken.block.encode(), seals.get(head, b""), position.encode())
            outcome.batch.put(schema.decision(taken.block.number), rlp.encode_list(list(map(rlp.encode_bytes, row))))
            for ordered in taken.content.orders:
                outcome.batch.put(schema.order(ordered.id), b"")
            if outcome.first is not None and self._chain.header_by_hash(position.head) is None:
                self._chain.add_first(outcome.first)
            block = self._chain.header_by_hash(position.head)
            if block is None:
                raise CorruptDatabase(f"block 0x{position.head.hex()} of the ledger is missing")
            # A reverted block can have had the same hash. Users' writes after it must not come back.
            for made in taken.content.blocks:
                outcome.batch.delete(schema.ground(made.hash))
            ground = _ground(position, block)
            outcome.batch.entries[schema.GROUND + block.hash] = None if ground is None else ground.encode()
            ground = ground or Ground(block.state_root)
            step = Step(outcome.batch, ground, outcome.returned, outcome.written)
            await self._chain.forkchoice_updated(block.hash, block.hash, block.hash, {}, step)
            self._intervals.on_decision(taken.block.number, self.position, position)
            self.head, self.position = taken.block.header, position
            self.blocks_made = [(made.header, len(made.transactions)) for made in taken.content.blocks]
            self._headers.put(self.head.number, self.head)
            self._possible.clear()
        for order in outcome.dropped:
            self.on_dropped(order)
        if outcome.returned or outcome.dropped:
            self.on_undone()
        self.queue.note_done(taken.content.orders, outcome.answers)
        self._changed.set()

    async def make_blocks_at_intervals(self) -> None:
        """Order a block whenever the interval has passed, as long as users want blocks at intervals."""
        while True:
            self._changed.clear()
            interval_ms = self.position.settings.interval_ms
            if interval_ms is None:
                await self._changed.wait()
                continue
            left_ms = self._intervals.began_ms + interval_ms - self._runtime.clock.monotonic_ms()
            if left_ms <= 0:
                self._intervals.order_block(self.head.number)
            with suppress(TimeoutError):
                async with asyncio.timeout(left_ms / 1000 if left_ms > 0 else None):
                    await self._changed.wait()


def _ground(position: Position, head: Header) -> Ground | None:
    """None if users have changed nothing since the head."""
    settings = position.settings
    # the head can be another chain's: anvil has gas limits that the rules do not allow
    allowed = min(max(settings.gas_limit or head.gas_limit, GAS_LIMIT_MIN), GAS_LIMIT_MAX)
    gas_limit = None if allowed == head.gas_limit else allowed
    if position.root == head.state_root and settings.base_fee is None and gas_limit is None:
        return None
    return Ground(position.root, NextFields(settings.base_fee, gas_limit))


def _attributes(header: Header) -> PayloadAttributes:
    """The fields that the proposer of a decision can choose."""
    return PayloadAttributes(
        timestamp=header.timestamp,
        prev_randao=header.prev_randao,
        coinbase=header.coinbase,
        parent_beacon_block_root=header.parent_beacon_block_root or Hash32(bytes(32)),
        extra_data=header.extra_data,
    )


def _read(raw: bytes) -> tuple[Block, bytes, Position]:
    """A decision, its seal and the position after it. Raises CorruptDatabase."""
    try:
        block, seal, position = (rlp.as_bytes(item, "decision") for item in rlp.decode_list(raw))
        return decode_block(block), seal, decode_position(position)
    except ValueError as error:
        raise CorruptDatabase(f"a decision is unreadable: {error}") from error
