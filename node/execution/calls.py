"""eth_call, eth_estimateGas and eth_createAccessList: executes transactions without keeping their changes.

Overrides need no code here: the caller passes a ``StateView`` and a ``BlockEnvironment`` that already have them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from evmesh.node.evm.frame import Frame, GasFloorReached
from evmesh.node.evm.machine import BlockTables, FrameResult, Tracer, TransactionResult, VirtualMachine
from evmesh.node.evm.message import BlockEnvironment
from evmesh.node.evm.outcome import Halt, HaltReason, Outcome, Revert, Success
from evmesh.node.evm.spec import GAS_PER_BLOB, Spec
from evmesh.node.evm.tracers.words import failure
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.execution.transaction import apply_transaction
from evmesh.node.execution.validity import (
    CheckedTransaction,
    check_blob_fee,
    check_blobs,
    check_fee,
    check_funds,
    check_gas_limit,
    check_initcode,
    check_tip,
    maximum_cost,
)
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Address
from evmesh.node.state.account import EMPTY_ACCOUNT
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.view import StateView
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.transactions import BLOB, FEE_MARKET, SET_CODE, AccessListEntry, Authorization, Transaction

ESTIMATE_ERROR_PER_MILLE: Final = 15
"""The search for a gas limit ends when the bounds are this close, as in geth."""


class ExecutionReverted(Exception):
    """The call reverted. ``data`` is the return data."""

    def __init__(self, data: bytes) -> None:
        super().__init__("execution reverted")
        self.data = data


class ExecutionHalted(Exception):
    """The call ended with an exceptional halt other than out of gas. The message is geth's."""

    def __init__(self, reason: HaltReason, detail: str = "") -> None:
        super().__init__(failure(Halt(reason, detail)))
        self.reason = reason


class GasRequiredExceedsAllowance(Exception):
    """The call fails even with the highest gas limit that the request, the balance and the block allow."""

    def __init__(self, allowance: int) -> None:
        super().__init__(f"gas required exceeds allowance ({allowance})")


@frozen
class CallRequest:
    """The parameters of a call; None if not given. Fees in wei per gas, ``value`` in wei."""

    sender: Address = ZERO_ADDRESS
    to: Address | None = None
    chain_id: int | None = None
    gas: int | None = None
    gas_price: int | None = None
    max_fee_per_gas: int | None = None
    max_priority_fee_per_gas: int | None = None
    max_fee_per_blob_gas: int | None = None
    value: int = 0
    data: bytes = b""
    nonce: int | None = None
    access_list: tuple[AccessListEntry, ...] = ()
    authorization_list: tuple[Authorization, ...] = ()
    blob_versioned_hashes: tuple[bytes, ...] = ()

    @property
    def fee_cap(self) -> int:
        """The highest price that the call pays per gas. 0 if no fee was given: then the call is free."""
        return self.gas_price if self.gas_price is not None else self.max_fee_per_gas or 0

    @property
    def is_free(self) -> bool:
        """Whether the call has no fees. Then its code reads a base fee of 0, as in geth."""
        return not (self.fee_cap or (self.gas_price is None and self.max_priority_fee_per_gas))

    @property
    def type(self) -> int:
        """The type of transaction that has these parameters, without one for access lists only."""
        return SET_CODE if self.authorization_list else BLOB if self.blob_versioned_hashes else FEE_MARKET

    def transaction(self, kind: int, chain_id: int | None, nonce: int, gas: int) -> Transaction:
        """The call as a transaction without a signature."""
        return Transaction(
            type=kind,
            chain_id=chain_id,
            nonce=nonce,
            gas_limit=gas,
            to=self.to,
            value=self.value,
            data=self.data,
            max_fee_per_gas=self.fee_cap,
            max_priority_fee_per_gas=(self.max_priority_fee_per_gas or 0) if self.gas_price is None else self.gas_price,
            access_list=self.access_list,
            max_fee_per_blob_gas=self.max_fee_per_blob_gas or 0,
            blob_versioned_hashes=self.blob_versioned_hashes,
            authorization_list=self.authorization_list,
        )


@frozen
class CallResult:
    """The result of a call. ``gas_used_before_refund`` is the lowest gas limit with which the same execution fits."""

    outcome: Outcome
    gas_used: int
    gas_used_before_refund: int


@frozen
class AccessListResult:
    """An access list for a call, and the gas that the call uses with it."""

    access_list: tuple[AccessListEntry, ...]
    gas_used: int
    outcome: Outcome


@frozen
class CallSetup:
    """The state and the block context in which a call runs, and the node's gas cap."""

    view: StateView
    context: ExecutionContext
    gas_cap: int

    def gas_of(self, request: CallRequest) -> int:
        """The gas limit of a call: the requested one or the cap."""
        return self.gas_cap if request.gas is None else min(request.gas, self.gas_cap)

    def on_machine(self, vm: VirtualMachine) -> CallSetup:
        """The same with another machine."""
        return CallSetup(self.view, ExecutionContext(self.context.block, self.context.spec, vm), self.gas_cap)


def call(request: CallRequest, setup: CallSetup) -> CallResult:
    """Execute ``request``. Raises InvalidTransaction if its fees, its gas limit or the balance are too low."""
    result = run_call(request, setup.gas_of(request), JournaledState(setup.view), setup.context)
    return CallResult(result.outcome, result.gas_used, result.gas_used_before_refund)


def short_call(request: CallRequest, setup: CallSetup, tables: BlockTables, gas_max: int) -> Outcome | None:
    """Execute a call on the machine's tables of the block. Raises InvalidTransaction as ``call``.

    None if the machine cannot do that, or not with ``gas_max``.
    """
    block, spec = setup.context.block, setup.context.spec
    tx = request.transaction(request.type, block.chain_id, 0, setup.gas_of(request))
    intrinsic, floor, _ = _gas_of_call(tx, request.sender, tables, block, spec)
    price = tx.effective_gas_price(block.base_fee_per_gas)
    ran = tables.run_transaction(tx, request.sender, price, tx.gas_limit - intrinsic, floor, call_gas=gas_max)
    return None if ran is None else ran.outcome


def without_base_fee(context: ExecutionContext) -> ExecutionContext:
    """The context of a free call."""
    return ExecutionContext(replace(context.block, base_fee_per_gas=0), context.spec, context.vm)


def run_call(
    request: CallRequest,
    gas: int,
    journal: JournaledState,
    context: ExecutionContext,
    tracer: Tracer | None = None,
) -> TransactionResult:
    """Execute ``request`` with the gas limit ``gas``. Leaves its changes in ``journal``. Raises InvalidTransaction."""
    nonce = journal.nonce(request.sender) if request.nonce is None else request.nonce
    tx = request.transaction(request.type, context.block.chain_id, nonce, gas)
    if request.is_free and context.block.base_fee_per_gas:
        context = without_base_fee(context)
    checked = check_call(tx, request.sender, journal, context.block, context.spec)
    return apply_transaction(checked, journal, context, tracer)


def check_call(
    tx: Transaction,
    sender: Address,
    accounts: JournaledState | BlockTables,
    environment: BlockEnvironment,
    spec: Spec,
    free_blobs: bool = True,
) -> CheckedTransaction:
    """The checks that apply to calls: all but nonce, signature, the sender's code and the transaction gas limit cap.

    ``free_blobs``: charge for blobs only if the request has a blob fee. Most calls have none.
    """
    intrinsic, floor, blob_gas = _gas_of_call(tx, sender, accounts, environment, spec, free_blobs)
    return CheckedTransaction(
        tx=tx,
        sender=sender,
        intrinsic_gas=intrinsic,
        floor_gas=floor,
        blob_gas=blob_gas,
        effective_gas_price=tx.effective_gas_price(environment.base_fee_per_gas),
        blob_base_fee=environment.blob_base_fee,
    )


def _gas_of_call(
    tx: Transaction,
    sender: Address,
    accounts: JournaledState | BlockTables,
    environment: BlockEnvironment,
    spec: Spec,
    free_blobs: bool = True,
) -> tuple[int, int, int]:
    """The checks of ``check_call``. Returns intrinsic gas, floor and blob gas."""
    check_tip(tx, sender)
    check_fee(tx, sender, environment.base_fee_per_gas)
    if tx.type == BLOB and spec.blobs is not None:
        check_blobs(tx, spec.blobs)
    if tx.type == SET_CODE and tx.to is None:
        raise InvalidTransaction(TransactionReason.TYPE_4_TX_CONTRACT_CREATION, sender=sender)
    check_initcode(tx, spec)
    paid = tx.max_fee_per_blob_gas > 0 or not free_blobs
    blob_gas = len(tx.blob_versioned_hashes) * GAS_PER_BLOB if paid else 0
    if blob_gas:
        check_blob_fee(tx, sender, environment.blob_base_fee)
    cost = maximum_cost(tx)
    if cost:
        check_funds(sender, accounts.balance(sender), cost)
    return *check_gas_limit(tx, spec, sender), blob_gas


# --- estimation ---------------------------------------------------------------------------------

Execute = Callable[[int], TransactionResult | None]
"""Executes a request on the original state, with this gas limit. None if it does not cover intrinsic gas or floor."""


def on_the_state(request: CallRequest, setup: CallSetup) -> Execute:
    """Executes the request on the view's state, with the context's machine."""
    return lambda gas: run_call(request, gas, JournaledState(setup.view), setup.context)


def on_tables(request: CallRequest, setup: CallSetup, tables: BlockTables, gas_max: int) -> Execute:
    """Executes the request on the machine's tables of the block. Raises GasFloorReached where these cannot.

    ``gas_max``: the gas that each execution may use. The first gas limit must be the highest: the request is only
    checked with this one.
    """
    block, spec = setup.context.block, setup.context.spec
    intrinsic = floor = 0

    def execute(gas: int) -> TransactionResult | None:
        nonlocal intrinsic, floor
        tx = request.transaction(request.type, block.chain_id, 0, gas)
        if not intrinsic:
            intrinsic, floor, _ = _gas_of_call(tx, request.sender, tables, block, spec)
        if gas < intrinsic or gas < floor:
            return None
        price = tx.effective_gas_price(block.base_fee_per_gas)
        ran = tables.run_transaction(tx, request.sender, price, gas - intrinsic, floor, call_gas=gas_max)
        if ran is None:
            raise GasFloorReached
        return ran

    return execute


def estimate_gas(
    request: CallRequest,
    setup: CallSetup,
    error_per_mille: int = ESTIMATE_ERROR_PER_MILLE,
    execute: Execute | None = None,
) -> int:
    """A gas limit with which ``request`` succeeds, at most ``error_per_mille`` above the lowest one.

    Raises ExecutionReverted, ExecutionHalted, GasRequiredExceedsAllowance, or InvalidTransaction.
    """
    execute = execute or on_the_state(request, setup)
    prices = setup.context.spec.gas
    highest = _allowance(request, setup)
    first = _run_with_gas(execute, highest)
    if first is None:
        raise GasRequiredExceedsAllowance(highest)
    _raise_failure(first.outcome, highest)
    if _is_plain_transfer(request, setup):
        return first.gas_used_before_refund
    lowest = first.gas_used - 1
    # A caller keeps 1/64 of its gas at each call (EIP-150), and SSTORE needs more gas left than the stipend (EIP-2200).
    # With this allowance for both, the first guess is mostly enough.
    optimistic = (first.gas_used_before_refund + prices.call_stipend) * 64 // 63
    if optimistic < highest:
        if _suffices(execute, optimistic):
            highest = optimistic
        else:
            lowest = optimistic
    return search_gas_limit(lowest, highest, lambda gas: _suffices(execute, gas), error_per_mille)


def search_gas_limit(
    lowest: int, highest: int, suffices: Callable[[int], bool], error_per_mille: int = ESTIMATE_ERROR_PER_MILLE
) -> int:
    """A sufficient gas limit close to the lowest one. ``lowest`` is too low, ``highest`` sufficient."""
    while lowest + 1 < highest and (highest - lowest) * 1000 >= highest * error_per_mille:
        middle = min((highest + lowest) // 2, lowest * 2)  # the result is mostly near the lower bound
        if suffices(middle):
            highest = middle
        else:
            lowest = middle
    return highest


def _is_plain_transfer(request: CallRequest, setup: CallSetup) -> bool:
    """No code runs and nothing is refunded, so the gas used is the exact limit."""
    return (
        request.to is not None
        and request.to not in setup.context.spec.precompiles
        and not (request.data or request.access_list or request.authorization_list)
        and not JournaledState(setup.view).code(request.to)
    )


def _allowance(request: CallRequest, setup: CallSetup) -> int:
    """The highest gas limit to try: the lowest of the limits of request, block, fork, balance and node."""
    spec = setup.context.spec
    highest = setup.context.block.gas_limit
    if request.gas is not None and request.gas >= spec.gas.tx_base:
        highest = request.gas
    if spec.transaction_gas_limit_max is not None:
        highest = min(highest, spec.transaction_gas_limit_max)
    fee_cap = request.fee_cap
    if fee_cap:
        balance = (setup.view.account(request.sender) or EMPTY_ACCOUNT).balance
        spent = request.value + len(request.blob_versioned_hashes) * GAS_PER_BLOB * (request.max_fee_per_blob_gas or 0)
        if spent > balance or (request.value and request.value >= balance):
            raise InvalidTransaction(
                TransactionReason.INSUFFICIENT_ACCOUNT_FUNDS, sender=request.sender, balance=balance, cost=spent
            )
        highest = min(highest, (balance - spent) // fee_cap)
    return min(highest, setup.gas_cap)


def _run_with_gas(execute: Execute, gas: int) -> TransactionResult | None:
    try:
        return execute(gas)
    except InvalidTransaction as refusal:
        if refusal.reason in (
            TransactionReason.INTRINSIC_GAS_TOO_LOW,
            TransactionReason.INTRINSIC_GAS_BELOW_FLOOR_GAS_COST,
        ):
            return None
        raise


def _suffices(execute: Execute, gas: int) -> bool:
    result = _run_with_gas(execute, gas)
    return result is not None and isinstance(result.outcome, Success)


def _raise_failure(outcome: Outcome, allowance: int) -> None:
    if isinstance(outcome, Revert):
        raise ExecutionReverted(outcome.output)
    if isinstance(outcome, Halt):
        if outcome.reason is HaltReason.OUT_OF_GAS:
            raise GasRequiredExceedsAllowance(allowance)
        raise ExecutionHalted(outcome.reason, outcome.detail)


# --- access lists -------------------------------------------------------------------------------

ACCESS_LIST_ROUNDS_MAX: Final = 16
"""The highest number of executions until the list stays the same. Code that reads its gas may change it each time."""


class _RecordingJournal(JournaledState):
    """Records the slots and the cold accounts that code accesses, also in reverted frames."""

    __slots__ = ("code_runs", "created", "touched_slots")

    def __init__(self, view: StateView) -> None:
        super().__init__(view)
        self.touched_slots: dict[Address, dict[int, bool]] = {}
        self.created: dict[Address, bool] = {}
        self.code_runs = False

    def access_address(self, address: Address) -> bool:
        cold = super().access_address(address)
        if cold and self.code_runs:
            self.touched_slots.setdefault(address, {})
        return cold

    def access_slot(self, address: Address, slot: int) -> bool:
        if self.code_runs:
            self.touched_slots.setdefault(address, {})[slot] = True
        return super().access_slot(address, slot)

    def mark_created(self, address: Address, clears_storage: bool = True) -> None:
        self.created[address] = True
        super().mark_created(address, clears_storage)


class _FrameByFrame:
    """Runs frames only. The native machine would run the whole message and not report each access to the journal."""

    def __init__(self, vm: VirtualMachine, journal: _RecordingJournal) -> None:
        self._vm = vm
        self._journal = journal

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Run the frame on the wrapped machine."""
        self._journal.code_runs = True
        return self._vm.run_frame(frame, tracer)


def create_access_list(request: CallRequest, setup: CallSetup) -> AccessListResult:
    """The access list (EIP-2930) with all accounts and slots that the call accesses. Raises InvalidTransaction.

    Some accounts are warm anyway: the sender, the target, precompiles, authorities (EIP-7702), new contracts, and from
    Shanghai on the coinbase. They are only listed if the call accesses their slots.
    """
    entries = request.access_list
    for _ in range(ACCESS_LIST_ROUNDS_MAX):
        journal = _RecordingJournal(setup.view)
        context = replace(setup.context, vm=_FrameByFrame(setup.context.vm, journal))
        attempt = replace(request, access_list=entries)
        result = run_call(attempt, setup.gas_of(request), journal, context)
        found = _merged(entries, journal)
        if found == entries:
            break
        entries = found
    return AccessListResult(access_list=entries, gas_used=result.gas_used, outcome=result.outcome)


def _merged(entries: tuple[AccessListEntry, ...], journal: _RecordingJournal) -> tuple[AccessListEntry, ...]:
    """``entries`` and the further accesses that ``journal`` recorded, in order of the first access."""
    merged: dict[Address, dict[int, bool]] = {}
    for address, slots in entries:
        merged.setdefault(address, {}).update(dict.fromkeys(slots, True))
    for address, touched in journal.touched_slots.items():
        if touched or address not in journal.created:
            merged.setdefault(address, {}).update(touched)
    return tuple((address, tuple(slots)) for address, slots in merged.items())
