"""Apply one checked transaction (Yellow Paper 6.2).

    buy gas -> warm up -> authorizations -> execute_message -> refund, floor -> pay the coinbase -> delete accounts

``check_transaction`` has checked it on the same journal, so it is valid here.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from evmesh.node.evm import state_gas
from evmesh.node.evm.addresses import create_address, delegation_target
from evmesh.node.evm.call_stack import execute_message
from evmesh.node.evm.machine import Tracer, TransactionResult, block_gas
from evmesh.node.evm.message import BlockEnvironment, CallKind, Message, TransactionEnvironment
from evmesh.node.evm.outcome import Halt, HaltReason, Outcome, Success
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.authorizations import RemainingGas, apply_authorizations
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.execution.validity import CheckedTransaction
from evmesh.node.primitives.scalars import Address
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.transactions import Transaction


def apply_transaction(
    checked: CheckedTransaction,
    journal: JournaledState,
    context: ExecutionContext,
    tracer: Tracer | None = None,
) -> TransactionResult:
    """Execute a checked transaction. Afterwards ``journal`` has the state after the transaction."""
    block, spec = context.block, context.spec
    tx = checked.tx
    sender = checked.sender
    price = checked.effective_gas_price
    journal.begin_transaction(warm=warm_at_start(spec))
    journal.sub_balance(sender, tx.gas_limit * price + checked.blob_gas * checked.blob_base_fee)
    journal.increment_nonce(sender)
    _warm_up(checked, journal, block, spec)
    gas = tx.gas_limit - checked.intrinsic_gas
    reservoir = state = 0
    checkpoint: int | None = None
    if spec.execution_gas_max is not None:  # EIP-8037
        reservoir = state = max(0, tx.gas_limit - spec.execution_gas_max)
        gas -= reservoir
        checkpoint = journal.checkpoint()
    if tx.authorization_list:
        gas, state = apply_authorizations(tx, sender, journal, block.chain_id, spec, RemainingGas(gas, state))
    message = _message(checked, journal, spec, gas, state)
    outcome: Outcome
    if message.gas < 0 and checkpoint is not None:
        journal.rollback(checkpoint)
        state = reservoir
        outcome = _out_of_gas_before_start(message, tracer)
    else:
        environment = TransactionEnvironment(sender, price, tx.blob_versioned_hashes)
        outcome = execute_message(message, journal, block, environment, spec, context.vm, tracer)
    gas_left = outcome.gas_left
    if checkpoint is not None:
        if isinstance(outcome, Success):
            gas_left, state = state_gas.join(0, state, gas_left, outcome.state_gas)
        gas_left += max(state, 0)

    used_before_refund = tx.gas_limit - gas_left
    refund = min(journal.refund, used_before_refund // spec.gas.refund_quotient)
    gas_used = max(used_before_refund - refund, checked.floor_gas)
    journal.add_balance(sender, (tx.gas_limit - gas_used) * price)
    # Only eth_call and its like may offer less than the base fee; then the coinbase gets nothing.
    journal.add_balance(block.coinbase, gas_used * max(0, price - block.base_fee_per_gas))
    logs = journal.logs
    journal.end_transaction(remove_empty=spec.removes_empty)
    created = tx.to is None and isinstance(outcome, Success)
    return TransactionResult(
        gas_used=gas_used,
        gas_used_before_refund=max(used_before_refund, checked.floor_gas),
        outcome=outcome,
        logs=logs,
        contract_address=message.target if created else None,
        effective_gas_price=price,
        block_gas=block_gas(used_before_refund, reservoir - state, checked.floor_gas, spec),
    )


def _out_of_gas_before_start(message: Message, tracer: Tracer | None) -> Outcome:
    """The outcome if the gas did not cover the authorizations or the new account: no code runs."""
    outcome = Halt(HaltReason.OUT_OF_GAS, "before the first instruction")
    if tracer is not None:
        message = replace(message, gas=0)
        tracer.enter(message)
        tracer.exit(message, outcome)
    return outcome


def warm_at_start(spec: Spec) -> Iterable[Address]:
    """The addresses that are warm at the start of each transaction: the precompiles (EIP-2929)."""
    return spec.precompiles if spec.warm_at_start is None else spec.warm_at_start


def _warm_up(checked: CheckedTransaction, journal: JournaledState, block: BlockEnvironment, spec: Spec) -> None:
    """Make the sender, the coinbase (EIP-3651) and the access list (EIP-2930) warm."""
    access = journal.access_address
    access(checked.sender)
    if spec.warm_coinbase:
        access(block.coinbase)
    for address, slots in checked.tx.access_list:
        access(address)
        for slot in slots:
            journal.access_slot(address, slot)


def _message(checked: CheckedTransaction, journal: JournaledState, spec: Spec, gas: int, state: int) -> Message:
    """The message of the outermost frame. Makes its target warm and follows one delegation (EIP-7702).

    Takes the price of a new account from ``gas`` and ``state`` gas: the message gets the rest, less than 0 if there was
    not enough. A frame that fails creates no account and pays for none.
    """
    tx: Transaction = checked.tx
    prices = spec.gas
    if state < 0:
        state = 0
    if tx.to is None:
        target = create_address(checked.sender, tx.nonce)
        journal.access_address(target)
        if prices.state_account and not journal.is_alive(target):
            gas, state = state_gas.pay(gas, state, prices.state_account)
        return Message(
            kind=CallKind.CREATE,
            caller=checked.sender,
            target=target,
            code_address=target,
            code=tx.data,
            data=b"",
            value=tx.value,
            gas=gas,
            state_gas=state,
        )
    journal.access_address(tx.to)
    if prices.state_account:
        if gas < 0:
            return Message(CallKind.CALL, checked.sender, tx.to, tx.to, b"", tx.data, tx.value, gas)
        if tx.value and not journal.is_alive(tx.to):
            gas, state = state_gas.pay(gas, state, prices.state_account)
    code = journal.code(tx.to)
    code_address = tx.to
    delegated = delegation_target(code) if spec.evm.delegations else None
    if delegated is not None:
        cold = journal.access_address(delegated)
        if prices.tx_recipient:  # EIP-2780
            gas -= prices.cold_account if cold else prices.warm_access
        code = journal.code(delegated) if gas >= 0 else b""
        code_address = delegated
    return Message(
        kind=CallKind.CALL,
        caller=checked.sender,
        target=tx.to,
        code_address=code_address,
        code=code,
        data=tx.data,
        value=tx.value,
        gas=gas,
        disable_precompiles=delegated is not None,
        state_gas=state,
    )
