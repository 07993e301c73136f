"""Executes a block or a call again with a tracer, on the parent's state.

trace_block -> for each transaction: tracer.begin -> BlockRun.apply(tracer) -> tracer.end -> trace
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from evmesh.node.crypto.hashes import EMPTY_KECCAK, keccak256
from evmesh.node.evm.addresses import create_address
from evmesh.node.evm.machine import TransactionResult, VirtualMachine
from evmesh.node.evm.tracers.transaction_tracer import TransactionStart, TransactionTracer
from evmesh.node.execution.block_run import BlockRun
from evmesh.node.execution.calls import CallRequest, run_call
from evmesh.node.execution.context import ExecutionContext, RootAfter, nowhere
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import Account
from evmesh.node.state.diff import AccountChange, StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.listing_journal import ListingJournal
from evmesh.node.state.overrides import OverlayView
from evmesh.node.state.running_root import RunningRoot
from evmesh.node.state.view import StateView
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.types.access_lists import BlockAccessList, decode_access_list
from evmesh.node.types.blocks import Block
from evmesh.node.types.operations import Operation
from evmesh.node.types.receipts import Receipt
from evmesh.node.types.transactions import Transaction


@frozen
class Replay:
    """A block to execute again. ``view``: the state after its parent."""

    block: Block
    view: StateView
    context: ExecutionContext
    operations: tuple[Operation, ...] = ()
    """The state changes that consensus prescribed before the transactions."""
    access_list: bytes | None = None
    """The block's access list (EIP-7928). With it, a trace needs no execution of the earlier transactions."""
    receipts: Sequence[Receipt] = ()
    """The block's receipts, given together with ``access_list``."""
    bulk_vm: VirtualMachine | None = None
    """A faster machine for ``run_through``, which may keep the state in its own tables."""
    check_time: Callable[[], None] = lambda: None
    """Called between transactions, as tables and commits have no time limit. Raises when the time is up."""
    root_after: RootAfter = nowhere
    """Used by a transaction that restores an earlier state."""

    def start(self, journal: JournaledState | None = None) -> tuple[BlockRun, JournaledState]:
        """A BlockRun that is ready for the first transaction, and its journal."""
        journal = journal or JournaledState(self.view)
        run = BlockRun(self.block.header, journal, self.context, root_after=self.root_after)
        run.start(self.operations)
        return run, journal

    def run_through(
        self, transactions: Sequence[Transaction], journal: JournaledState | None = None
    ) -> tuple[BlockRun, JournaledState, int]:
        """As ``start``, but after these transactions, which nobody traces. Also returns the number of their logs."""
        context = self.context if self.bulk_vm is None else replace(self.context, vm=self.bulk_vm)
        run, journal = replace(self, context=context).start(journal)
        logs = 0
        try:
            for tx in transactions:
                self.check_time()
                logs += len(run.apply(tx).logs)
            run.settle()
        finally:
            run.abandon()
        return run, journal, logs


def trace_transaction(replay: Replay, index: int, tracer: TransactionTracer) -> Any:
    """The trace of transaction ``index``. Without an access list it first executes the earlier ones."""
    transactions = replay.block.transactions
    if replay.access_list is not None:
        journal = JournaledState(OverlayView(replay.view, changes_before(replay, index)))
        run = BlockRun(replay.block.header, journal, replay.context, root_after=replay.root_after)
        logs = sum(receipt.log_count for receipt in replay.receipts[:index])
        _traced(replay, run, journal, transactions[index], tracer, logs)
        return tracer.result()
    run, journal, logs = replay.run_through(transactions[:index])
    _traced(replay, run, journal, transactions[index], tracer, logs)
    return tracer.result()


def trace_block(replay: Replay, make_tracer: Callable[[], TransactionTracer]) -> Iterator[tuple[Transaction, Any]]:
    """Yield each transaction with its trace."""
    run, journal = replay.start()
    logs = 0
    for tx in replay.block.transactions:
        tracer = make_tracer()
        logs += len(_traced(replay, run, journal, tx, tracer, logs).logs)
        yield tx, tracer.result()


def _traced(
    replay: Replay, run: BlockRun, journal: JournaledState, tx: Transaction, tracer: TransactionTracer, logs_before: int
) -> TransactionResult:
    tracer.begin(transaction_start(journal, tx, tx.sender, replay.context, logs_before))
    result = run.apply(tx, tracer)
    tracer.end(result.gas_used, result.outcome, journal)
    return result


def trace_call(
    request: CallRequest,
    gas: int,
    journal: JournaledState,
    context: ExecutionContext,
    tracer: TransactionTracer,
) -> Any:
    """The trace of an eth_call. Raises InvalidTransaction."""
    nonce = journal.nonce(request.sender) if request.nonce is None else request.nonce
    tx = request.transaction(request.type, context.block.chain_id, nonce, gas)
    tracer.begin(transaction_start(journal, tx, request.sender, context))
    result = run_call(request, gas, journal, context, tracer)
    tracer.end(result.gas_used, result.outcome, journal)
    return tracer.result()


def transaction_start(
    journal: JournaledState, tx: Transaction, sender: Address, context: ExecutionContext, first_log_index: int = 0
) -> TransactionStart:
    """The ``TransactionStart`` that a tracer gets before the transaction."""
    authorities = (authorization.authority() for authorization in tx.authorization_list)
    return TransactionStart(
        host=journal,
        sender=sender,
        target=create_address(sender, tx.nonce) if tx.to is None else tx.to,
        is_create=tx.to is None,
        gas_limit=tx.gas_limit,
        coinbase=context.block.coinbase,
        authorities=tuple(authority for authority in authorities if authority is not None),
        precompiles=context.spec.precompiles,
        first_log_index=first_log_index,
        transfer_logs=context.spec.evm.transfer_logs,
    )


def intermediate_roots(replay: Replay, nodes: NodeSource) -> list[Hash32]:
    """The state root after each transaction."""
    running = RunningRoot(replay.view, nodes)
    run, _ = replay.start(running.journal)
    roots: list[Hash32] = []
    for tx in replay.block.transactions:
        replay.check_time()
        run.apply(tx)
        run.settle()
        roots.append(run.restored or running.root())
    return roots


def computed_access_list(replay: Replay) -> BlockAccessList | None:
    """The access list that executing the block gives; None before EIP-7928.

    Raises InvalidTransaction or InvalidBlock.
    """
    if not replay.context.spec.access_lists:
        return None
    run, _, _ = replay.run_through(replay.block.transactions, ListingJournal(replay.view))
    return run.finish(replay.block.withdrawals).access_list


def balance_changes(replay: Replay) -> list[list[Address]]:
    """For each transaction, the accounts whose balance it changed. Raises InvalidTransaction or InvalidBlock."""
    if replay.access_list is None:
        # only the records of EIP-7928: the rules stay those of the block's fork
        spec = replace(replay.context.spec, access_lists=True)
        found = computed_access_list(replace(replay, context=replace(replay.context, spec=spec)))
        assert found is not None
    else:
        found = decode_access_list(replay.access_list)
    changed: list[list[Address]] = [[] for _ in replay.block.transactions]
    for address, access in found.accounts:
        for index, _ in access.balances:
            if 1 <= index <= len(changed):  # others belong to system calls and withdrawals
                changed[index - 1].append(address)
    return changed


def changes_before(replay: Replay, index: int) -> StateDiff:
    """The state changes of the block before transaction ``index``."""
    if replay.access_list is not None:
        return _listed_before(decode_access_list(replay.access_list), index, replay.view)
    _, journal, _ = replay.run_through(replay.block.transactions[:index])
    return journal.diff()


Value = TypeVar("Value", int, bytes)


def _listed_before(access_list: BlockAccessList, index: int, view: StateView) -> StateDiff:
    """The changes in the list before transaction ``index``, which has the number ``index + 1`` there."""
    diff = StateDiff()
    for address, access in access_list.accounts:
        slots = {slot: value for slot, pairs in access.slots.items() if (value := _latest(pairs, index)) is not None}
        balance, nonce = _latest(access.balances, index), _latest(access.nonces, index)
        code = _latest(access.codes, index)
        if not slots and balance is None and nonce is None and code is None:
            continue
        base = view.account(address) or Account()
        code_hash = base.code_hash if code is None else keccak256(code)
        if code:
            diff.codes[code_hash] = code
        change = AccountChange(
            base.nonce if nonce is None else nonce, base.balance if balance is None else balance, code_hash, slots
        )
        is_empty = not (change.nonce or change.balance) and code_hash == EMPTY_KECCAK
        diff.accounts[address] = None if is_empty else change
    return diff


def _latest(changes: list[tuple[int, Value]], index: int) -> Value | None:
    """The value that the last change up to ``index`` left."""
    return next((value for at, value in reversed(changes) if at <= index), None)
