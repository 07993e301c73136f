"""Executes the transactions of a block again under the rules of another fork, and compares the results.

    state before the block ─▶ transaction 0, its own rules ─▶ state before transaction 1 ─▶ …
                           └▶ transaction 0, other rules ─▶ compared, then dropped

So each transaction starts with its original state. Base fee, time and order are those of the original block.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import field, replace
from functools import cache
from typing import Final

from evmesh.node.crypto.hashes import EMPTY_KECCAK
from evmesh.node.evm.machine import Tracer, TransactionResult
from evmesh.node.evm.spec import Spec
from evmesh.node.evm.tracers.failed_calls import CallsOnly, CallWatch, FailedCall, newly_failed
from evmesh.node.execution.block_run import BlockRun
from evmesh.node.execution.calls import search_gas_limit
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.execution.tracing import Replay
from evmesh.node.execution.transaction import apply_transaction
from evmesh.node.execution.validity import CheckedTransaction, check_gas_limit
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.diff import AccountChange, StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.overrides import OverlayView
from evmesh.node.state.view import StateView
from evmesh.node.types.blocks import Header
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.operations import ORDERS
from evmesh.node.types.receipts import Log
from evmesh.node.types.transactions import UNSIGNED, Transaction

CHANGES_MAX: Final = 16
"""The maximum number of differences in the state for one transaction."""
GAS_REFUSALS: Final = (
    TransactionReason.INTRINSIC_GAS_TOO_LOW,
    TransactionReason.INTRINSIC_GAS_BELOW_FLOOR_GAS_COST,
    TransactionReason.GAS_LIMIT_EXCEEDS_MAXIMUM,
)
"""Errors that a higher gas limit may prevent."""


@frozen
class Difference:
    """A different value in the state after the transaction. ``slot``: in a contract's storage; None for other parts."""

    address: Address
    part: str
    """balance, nonce, code or storage."""
    slot: int | None
    before: int | bytes
    after: int | bytes


@frozen
class Comparison:
    """The results of a transaction under both forks: ``before`` under its own, ``after`` under the other one."""

    tx: Transaction
    index: int
    code_hash: Hash32
    """The code that it called or created."""
    before: TransactionResult
    after: TransactionResult | None
    """None if the transaction is invalid under the other fork."""
    refusal: InvalidTransaction | None
    """The reason for that."""
    sufficient_gas_limit: int | None = None
    """If only the other fork makes it fail: a gas limit with which it succeeds, or None if there is none."""
    gas_used_then: int | None = None
    """The gas that it uses with this limit."""
    new_logs: Counter[Address] = field(default_factory=Counter)
    """The number of logs that only ``after`` has, by contract."""
    missing_logs: Counter[Address] = field(default_factory=Counter)
    """The number of logs that only ``before`` has, by contract."""
    differences: tuple[Difference, ...] = ()
    """Differences in the state if both succeeded, without those from fees. At most CHANGES_MAX."""
    failed_calls: tuple[FailedCall, ...] = ()
    """Inner calls that only fail under the other fork.

    If the transaction fails, also those that fail with a high gas limit.
    """
    fixed_calls: frozenset[tuple[int, ...]] = frozenset()
    """Paths of those ``failed_calls`` that also fail with a high gas limit, because their gas is fixed in the code.

    ``failed_calls`` has their data from the execution with the high limit.
    """


def compare_block(
    replay: Replay, spec: Spec, first: int = 0, enough: Callable[[], bool] = lambda: False
) -> Iterator[Comparison]:
    """Compare the transactions from index ``first`` on, at least one, until ``enough``.

    On development chains, transactions that change the state directly are executed, but not returned.
    """
    _, journal = replay.start()
    so_far = journal.diff()
    view = OverlayView(replay.view, so_far)
    other = replace(replay.context, spec=spec)
    for index, tx in enumerate(replay.block.transactions):
        orders = tx.type == UNSIGNED and tx.to == ORDERS
        try:
            before = _Run(replay.block.header, view, replay.context, tx)
        except InvalidTransaction:
            if orders:
                return  # it restores an earlier state, and is the last one in its block
            raise
        if index >= first and not orders:
            yield _compare(replay.block.header, view, other, before, index)
            if enough():
                return
        so_far.add(before.diff)


class _Run:
    """Executes one transaction on a state. Raises InvalidTransaction."""

    def __init__(
        self, header: Header, view: StateView, context: ExecutionContext, tx: Transaction, tracer: Tracer | None = None
    ) -> None:
        self.tx = tx
        self.context = context
        self.journal = JournaledState(view)
        run = BlockRun(header, self.journal, context)
        self.result = run.apply(tx, tracer)
        run.settle()
        self.diff: StateDiff = self.journal.diff()

    def fees(self, address: Address) -> int:
        """The wei that an account paid for gas. Below 0: that it received."""
        price, base_fee = self.result.effective_gas_price, self.context.block.base_fee_per_gas
        paid = self.result.gas_used * price if address == self.tx.sender else 0
        received = self.result.gas_used * max(0, price - base_fee) if address == self.context.block.coinbase else 0
        return paid - received


def _compare(header: Header, view: StateView, context: ExecutionContext, before: _Run, index: int) -> Comparison:
    tx = before.tx
    watch = CallWatch()
    refusal: InvalidTransaction | None = None
    after: _Run | None = None
    try:
        after = _Run(header, view, replace(context, vm=CallsOnly(context.vm)), tx, watch)
    except InvalidTransaction as error:
        refusal = without_frames(error)
    found = Comparison(tx, index, _code_hash(before), before.result, None if after is None else after.result, refusal)
    if after is not None:
        old, new = Counter(before.result.logs), Counter(after.result.logs)
        found = replace(found, new_logs=_emitters(new - old), missing_logs=_emitters(old - new))
    if not before.result.succeeded or (refusal is not None and refusal.reason not in GAS_REFUSALS):
        return found
    succeeds = after is not None and after.result.succeeded
    if succeeds and after is not None:
        found = replace(found, differences=tuple(_differences(before, after)))
        if not watch.failed:
            return found
    return _with_causes(found, header, view, context, before, watch)


def _with_causes(
    found: Comparison, header: Header, view: StateView, context: ExecutionContext, before: _Run, watch: CallWatch
) -> Comparison:
    """Add failing inner calls and a sufficient gas limit, by executing it again with the highest possible limit."""

    @cache
    def failed_before() -> list[FailedCall]:
        real = CallWatch()
        _Run(header, view, replace(before.context, vm=CallsOnly(before.context.vm)), before.tx, real)
        return real.failed

    def only_after(other: CallWatch) -> list[FailedCall]:
        return newly_failed(failed_before(), other.failed) if other.failed else []

    succeeds = found.after is not None and found.after.succeeded
    calls = only_after(watch)
    if succeeds and not calls:
        return found
    trial = _Trial(before.tx, view, context)
    roomy = CallWatch()
    at_room = trial.run(trial.room, roomy)
    lasting = only_after(roomy)
    if succeeds:
        # with a high limit, the call gets all gas that the code gives it
        fixed = {call.key: call for call in lasting}
        return replace(
            found,
            failed_calls=tuple(fixed.get(call.key, call) for call in calls),
            fixed_calls=frozenset(fixed[call.key].path for call in calls if call.key in fixed),
        )
    limit = trial.sufficient(at_room)
    return replace(
        found,
        sufficient_gas_limit=limit,
        gas_used_then=None if limit is None else trial.gas_used[limit],
        failed_calls=tuple(lasting),
        fixed_calls=frozenset(call.path for call in lasting),
    )


class _Trial:
    """Executes the transaction with other gas limits. The sender can pay for them, and code sees the same balance."""

    def __init__(self, tx: Transaction, view: StateView, context: ExecutionContext) -> None:
        self._tx = tx
        self._view = view
        self._context = context
        self.gas_used: dict[int, int] = {}
        """The gas used, by limit, of the successful executions."""
        spec = context.spec
        cap = spec.transaction_gas_limit_max
        self._own = tx.gas_limit if cap is None or tx.gas_limit <= cap else 0
        """The original gas limit, which is too low; 0 if it is above the maximum."""
        block = context.block.gas_limit
        self.room = max(self._own, block if cap is None else min(cap, block))
        """The highest limit to try first."""
        self._highest = self.room
        if spec.execution_gas_max is not None and cap is not None:
            # gas for new state takes no execution time, so try even limits above the gas limit of the block
            self.room = max(self._own, spec.execution_gas_max)
            self._highest = max(self.room, cap)

    def run(self, gas_limit: int, tracer: Tracer | None = None) -> TransactionResult | None:
        """Execute it with a gas limit. None if the limit is below the intrinsic gas."""
        context, sender = self._context, self._tx.sender
        tx = replace(self._tx, gas_limit=gas_limit).sent_by(sender)
        try:
            intrinsic, floor = check_gas_limit(tx, context.spec)
        except InvalidTransaction:
            return None
        price = tx.effective_gas_price(context.block.base_fee_per_gas)
        journal = JournaledState(self._view)
        journal.begin_transaction()
        journal.add_balance(sender, max(0, gas_limit - self._tx.gas_limit) * price)
        journal.end_transaction(remove_empty=False)
        checked = CheckedTransaction(tx, sender, intrinsic, floor, 0, price, context.block.blob_base_fee)
        if tracer is not None:
            context = replace(context, vm=CallsOnly(context.vm))
        result = apply_transaction(checked, journal, context, tracer)
        if result.succeeded:
            self.gas_used[gas_limit] = result.gas_used
        return result

    def sufficient(self, at_room: TransactionResult | None) -> int | None:
        """A sufficient gas limit close to the lowest one. ``at_room``: the result with the limit ``room``."""
        if at_room is not None and at_room.succeeded:
            used = at_room.gas_used_before_refund
            # each call keeps a sixty-fourth of its gas (EIP-150)
            return self._least(self._own, self.room, used, (used + self._context.spec.gas.call_stipend) * 64 // 63)
        at_most = self.run(self._highest) if self._highest > self.room else None
        if at_most is None or not at_most.succeeded:
            return None
        # calls with a fixed amount of gas still get all gas for new state, which is the part above the room (EIP-8037)
        for_state = 0 if at_most.block_gas is None else at_most.block_gas[1]
        return self._least(self.room, self._highest, at_most.gas_used_before_refund, self.room + for_state)

    def _least(self, lowest: int, highest: int, *likely: int) -> int:
        """Search for the lowest sufficient limit.

        ``lowest`` is too low, ``highest`` sufficient, one of ``likely`` probably, too.
        """
        for limit in likely:
            if lowest < limit < highest:
                if self._suffices(limit):
                    return limit
                lowest = limit
        return search_gas_limit(lowest, highest, self._suffices)

    def _suffices(self, gas_limit: int) -> bool:
        result = self.run(gas_limit)
        return result is not None and result.succeeded


def _code_hash(before: _Run) -> Hash32:
    target = before.result.contract_address if before.tx.to is None else before.tx.to
    return EMPTY_KECCAK if target is None else before.journal.code_hash(target)


def _emitters(logs: Counter[Log]) -> Counter[Address]:
    found: Counter[Address] = Counter()
    for log, count in logs.items():
        found[log.address] += count
    return found


def _differences(before: _Run, after: _Run) -> Iterator[Difference]:
    """Differences between the two states, without those from fees."""
    left = CHANGES_MAX
    for address in {**before.diff.accounts, **after.diff.accounts}:
        for found in _differences_at(address, before, after):
            yield found
            left -= 1
            if not left:
                return


def _differences_at(address: Address, before: _Run, after: _Run) -> Iterator[Difference]:
    old, new = before.journal, after.journal
    balances = old.balance(address) + before.fees(address), new.balance(address) + after.fees(address)
    parts: tuple[tuple[str, int | bytes, int | bytes], ...] = (
        ("balance", *balances),
        ("nonce", old.nonce(address), new.nonce(address)),
        ("code", old.code_hash(address), new.code_hash(address)),
    )
    for part, one, other in parts:
        if one != other:
            yield Difference(address, part, None, one, other)
    changes: list[AccountChange | None] = [run.diff.accounts.get(address) for run in (before, after)]
    for slot in {slot: True for change in changes if change is not None for slot in change.slots}:
        values = old.storage(address, slot), new.storage(address, slot)
        if values[0] != values[1]:
            yield Difference(address, "storage", slot, *values)
