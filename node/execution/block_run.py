"""Executes the transactions of one block. ``apply_block`` and ``build_block`` both use it.

BlockRun(journal, environment) --start--> system calls
                               --include(tx) or apply(tx)...--> receipts, gas, blob gas
                               --finish--> withdrawals, requests -> Executed
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from evmesh.node.evm.machine import BlockTables, Included, MessageMachine, Tracer, TransactionResult
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.spec import GAS_PER_BLOB
from evmesh.node.execution.context import ExecutionContext, RootAfter, nowhere
from evmesh.node.execution.system_calls import (
    SYSTEM_ADDRESS,
    SYSTEM_CALL_GAS,
    apply_operations,
    apply_withdrawals,
    collect_requests,
    deposit_events,
    requests_hash,
    start_of_block,
    system_call,
)
from evmesh.node.execution.transaction import apply_transaction, warm_at_start
from evmesh.node.execution.validity import CheckedTransaction, check_static, check_transaction, orders_of
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.listing_journal import ListingJournal
from evmesh.node.types.access_lists import BlockAccessList
from evmesh.node.types.blocks import Header, Withdrawal
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.operations import ORDERS, Operation, RestoreState, SetNonce
from evmesh.node.types.receipts import Receipt, bloom_union, logs_bloom
from evmesh.node.types.transactions import UNSIGNED, Transaction


@frozen
class Executed:
    """The results of executing a block's body. The state changes are in the journal."""

    receipts: tuple[Receipt, ...]
    gas_used: int
    blob_gas_used: int
    logs_bloom: bytes
    requests: tuple[bytes, ...]
    requests_hash: Hash32 | None
    """None before EIP-7685."""
    access_list: BlockAccessList | None
    """None before EIP-7928."""


class BlockRun:
    """Executes one block on a journal: call ``start``, then ``apply`` for each transaction, then ``finish``."""

    def __init__(
        self,
        header: Header,
        journal: JournaledState,
        context: ExecutionContext,
        state_root: Callable[[], Hash32] | None = None,
        root_after: RootAfter = nowhere,
    ) -> None:
        """``state_root``: returns the current state root, for receipts before EIP-658. Without it they have a status.

        ``root_after``: returns the state root after an ancestor, for development chains that restore earlier states.
        """
        self._header = header
        self._journal = journal
        self._context = context
        self._spec = spec = context.spec
        self._state_root = state_root if spec.receipt_has_root else None
        self._receipts: list[Receipt] = []
        self._gas_paid = 0
        """Gas that the senders paid for. Before EIP-8037 this is the block's gas used."""
        self._execution_gas = 0
        self._state_gas = 0
        self._blob_gas_used = 0
        self._root_after = root_after
        self._tables: BlockTables | None = None
        """The machine's tables. While they exist they have the newest state, and the journal must not be used."""
        self._last_tables: BlockTables | None = None
        """The tables with the state at the end of the block."""
        self.restored: Hash32 | None = None
        """The root of the earlier state that a transaction restored. The block ends with it."""
        self._blob_gas_max = 0 if spec.blobs is None else spec.blobs.max * GAS_PER_BLOB

    @property
    def gas_left(self) -> int:
        """The highest gas limit of a further transaction; 0 after a transaction that restored an earlier state."""
        if self.restored is not None:
            return 0
        limit, most = self._header.gas_limit, self._spec.execution_gas_max
        if most is None:
            return limit - self._gas_paid
        for_execution, for_state = limit - self._execution_gas, limit - self._state_gas
        return for_state if for_execution >= most else min(for_state, for_execution)

    def start(self, operations: Sequence[Operation] = (), on_tables: bool = False) -> None:
        """Apply the state changes that consensus prescribes, then the system calls (EIP-4788, EIP-2935).

        ``on_tables``: the caller reads the journal only after ``settle`` or ``finish``.
        """
        apply_operations(operations, self._journal)
        if on_tables and not self._spec.access_lists:
            self._open_tables(unchanged=not operations)
        start_of_block(self._header, self._spec, self._system_call)

    def _system_call(self, target: Address, data: bytes) -> Outcome:
        if self._tables is not None:
            outcome = self._tables.run_system_call(SYSTEM_ADDRESS, target, data, SYSTEM_CALL_GAS)
            if outcome is not None:
                return outcome
            self.settle()
        return system_call(target, data, self._journal, self._context)

    def include(self, tx: Transaction) -> None:
        """As ``apply``, but quicker, for callers that only need the receipts."""
        if self._tables is not None:
            static = check_static(tx, self._spec, self._context.block.chain_id, self.gas_left)
            gas = tx.gas_limit - static.intrinsic_gas
            included = self._tables.run_if_payable(tx, static.sender, gas, static.floor_gas, static.cost)
            if included is not None:
                self._add_receipt(tx, included)
                return
        self.apply(tx)

    def apply(self, tx: Transaction, tracer: Tracer | None = None, any_nonce: bool = False) -> TransactionResult:
        """Check and execute the next transaction. Raises InvalidTransaction without changing anything."""
        environment = self._context.block
        if tracer is not None:
            self.settle()
        elif self._tables is None:
            self._open_tables()
        checked = check_transaction(
            tx,
            accounts=self._journal if self._tables is None else self._tables,
            spec=self._spec,
            chain_id=environment.chain_id,
            base_fee=environment.base_fee_per_gas,
            blob_base_fee=environment.blob_base_fee,
            gas_available=self.gas_left,
            blob_gas_available=self._blob_gas_max - self._blob_gas_used,
            any_nonce=any_nonce,
        )
        if tx.type == UNSIGNED and tx.to == ORDERS:
            self.settle()
            self._advance_access_index()
            self._apply_orders(tx)
        return self.apply_checked(checked, tracer)

    def apply_checked(self, checked: CheckedTransaction, tracer: Tracer | None) -> TransactionResult:
        """Execute the next transaction, or a call that was checked by its own rules."""
        tx = checked.tx
        result = None
        if self._tables is not None:
            gas = tx.gas_limit - checked.intrinsic_gas
            result = self._tables.run_transaction(
                tx, checked.sender, checked.effective_gas_price, gas, checked.floor_gas
            )
        if result is None:
            self.settle()
            self._advance_access_index()
            result = apply_transaction(checked, self._journal, self._context, tracer)
        self._blob_gas_used += len(tx.blob_versioned_hashes) * GAS_PER_BLOB
        self._add_receipt(tx, (result.succeeded, result.gas_used, result.logs, result.block_gas))
        return result

    def _add_receipt(self, tx: Transaction, included: Included) -> None:
        succeeded, gas_used, logs, block_gas = included
        self._gas_paid += gas_used
        if block_gas is not None:
            self._execution_gas += block_gas[0]
            self._state_gas += block_gas[1]
        status = int(succeeded) if self._state_root is None else self._state_root()
        self._receipts.append(Receipt(tx.type, status, self._gas_paid, logs_bloom(logs), logs).compact())

    def _open_tables(self, unchanged: bool = False) -> None:
        """Execute transactions on tables of the virtual machine if it has these.

        A state root after each transaction needs the journal.
        """
        if self._tables is not None or self._state_root is not None:
            return
        if isinstance(self._context.vm, MessageMachine):
            self._journal.begin_transaction(warm=warm_at_start(self._spec))
            self._journal.end_transaction()  # questions between transactions do not count for the block access list
            self._advance_access_index()
            self._tables = self._context.vm.open_block(self._journal, self._context.block, self._spec, unchanged)

    def _gas_used(self) -> int:
        """The header's gas used: what was paid for, or since EIP-8037 the larger of regular gas and state gas."""
        return self._gas_paid if self._spec.execution_gas_max is None else max(self._execution_gas, self._state_gas)

    def _advance_access_index(self) -> None:
        """Record further changes under the next index of the block access list."""
        if isinstance(self._journal, ListingJournal):
            self._journal.index = len(self._receipts) + 1

    def settle(self) -> None:
        """Copy the state from the machine's tables to the journal. Needed before the journal is read."""
        if self._tables is not None:
            tables, self._tables = self._tables, None
            self._journal.begin_transaction()
            tables.settle()
            self._journal.end_transaction(remove_empty=self._spec.removes_empty)

    def abandon(self) -> None:
        """Free the machine's tables after an error. Does nothing after ``finish``."""
        if self._tables is not None:
            self._tables.abandon()
            self._tables = None

    def committed(self, root: Hash32) -> None:
        """Tell the machine the root of the state after ``finish``, if nothing else has changed that state."""
        if self._last_tables is not None and not self._spec.block_reward:
            self._last_tables.committed(root)

    def _apply_orders(self, tx: Transaction) -> None:
        """Apply the state changes in an unsigned transaction. Raises InvalidTransaction before the first change."""
        orders = orders_of(tx)
        last = orders[-1] if orders else None
        if isinstance(last, RestoreState):
            root = self._root_after(last.number) if last.number < self._header.number else None
            if root is None:
                raise InvalidTransaction(TransactionReason.RLP_INVALID, problem=f"no ancestor {last.number} to restore")
            self.restored = root
        # an account without nonce, balance and code is empty and would lose its storage (EIP-161)
        apply_operations((SetNonce(ORDERS, 1), *orders), self._journal)

    def _code_of(self, address: Address) -> bytes:
        return (self._journal if self._tables is None else self._tables).code(address)

    def finish(self, withdrawals: Sequence[Withdrawal] | None) -> Executed:
        """Apply the withdrawals and collect the execution requests. Raises InvalidBlock if a request contract fails."""
        if withdrawals or self._spec.access_lists:
            self.settle()
        self._advance_access_index()
        if withdrawals:
            apply_withdrawals(withdrawals, self._journal)
        requests: tuple[bytes, ...] = ()
        if self._spec.requests:
            requests = collect_requests(deposit_events(self._receipts), self._spec, self._system_call, self._code_of)
        self._last_tables = self._tables
        self.settle()
        return Executed(
            receipts=tuple(self._receipts),
            gas_used=self._gas_used(),
            blob_gas_used=self._blob_gas_used,
            logs_bloom=bloom_union(receipt.bloom for receipt in self._receipts if receipt.log_count),
            requests=requests,
            requests_hash=requests_hash(requests) if self._spec.requests else None,
            access_list=self._journal.access_list() if isinstance(self._journal, ListingJournal) else None,
        )
