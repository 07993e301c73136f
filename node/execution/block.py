"""apply_block: execute a block on its parent's state and compare the results with its header.

    check_header, check_body -> BlockRun over a journal -> commit -> check_result -> BlockResult

This writes nothing to the database: the result has the new trie nodes and codes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from evmesh.node.evm.machine import Tracer, VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.block_run import BlockRun, Executed
from evmesh.node.execution.context import Parent, execution_context
from evmesh.node.execution.header import check_header
from evmesh.node.execution.ommers import check_ommers, ommers_hash, pay_rewards
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.rlp import encode_length
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state.commit import CommitResult, commit
from evmesh.node.state.diff import StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.listing_journal import ListingJournal
from evmesh.node.state.view import StateView
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.trie.ordered_root import ordered_root
from evmesh.node.types.access_lists import GAS_PER_ITEM, BlockAccessList
from evmesh.node.types.blocks import Block, Header, changed
from evmesh.node.types.invalid import BlockReason, InvalidBlock, InvalidTransaction, check_equal
from evmesh.node.types.operations import Operation
from evmesh.node.types.receipts import Receipt
from evmesh.node.types.transaction_lists import encode_block_items, encodings_of, size_of_all

HEADER_BYTES_MAX: Final = 1_024
"""More than a header has without its extra data, with all prefixes of the block's lists."""
PREFIX_BYTES_MAX: Final = 9
"""Of any item."""


@frozen
class BlockResult:
    """The results of a valid block. ``commit`` has the new state root and the new trie nodes and codes."""

    receipts: tuple[Receipt, ...]
    requests: tuple[bytes, ...]
    diff: StateDiff
    commit: CommitResult
    access_list: BlockAccessList | None = None
    """None before EIP-7928."""
    restored: bool = False
    """The block restored an earlier state, so ``diff`` does not have all changes."""


def apply_block(
    block: Block,
    parent: Parent,
    spec: Spec,
    vm: VirtualMachine,
    operations: Sequence[Operation] = (),
    tracer: Tracer | None = None,
) -> BlockResult:
    """Execute ``block`` on the state after ``parent``. Raises InvalidBlock with the header's value and ours.

    ``operations`` are the state changes that consensus prescribes before the transactions. ``tracer`` traces the
    transactions.
    """
    header = block.header
    check_header(header, parent.header, spec, parent.next_fields)
    check_body(block, spec)
    if block.ommers:
        assert parent.ancestry is not None, "chains with mined blocks say where ancestors are"
        check_ommers(block, parent.ancestry)
    journal = journal_on(parent.view, spec)
    run = run_of(header, journal, parent, spec, vm)
    try:
        run.start(operations, on_tables=True)
        for index, tx in enumerate(block.transactions):
            try:
                if tracer is None:
                    run.include(tx)
                else:
                    run.apply(tx, tracer)
            except InvalidTransaction as refusal:
                raise InvalidBlock(
                    BlockReason.INVALID_TRANSACTION,
                    index=index,
                    transaction=tx.hash,
                    problem=str(refusal),
                ) from refusal
        executed = run.finish(block.withdrawals)
    finally:
        run.abandon()
    if spec.block_reward:
        ages = ((header.number - ommer.number, ommer.coinbase) for ommer in block.ommers)
        pay_rewards(journal, header.coinbase, spec.block_reward, ages, spec)
    # before the commit, because hashing the state is the expensive part
    check_executed(header, executed)
    check_access_list_size(header, executed, spec)
    diff = journal.diff()
    committed = block_commit(run, parent, diff)
    check_equal(BlockReason.INVALID_STATE_ROOT, header.state_root, committed.root)
    run.committed(committed.root)
    return BlockResult(
        executed.receipts, executed.requests, diff, committed, executed.access_list, run.restored is not None
    )


def journal_on(view: StateView, spec: Spec) -> JournaledState:
    """A journal for a whole block. It records the block access list if the fork's headers need one (EIP-7928)."""
    return ListingJournal(view) if spec.access_lists else JournaledState(view)


def run_of(header: Header, journal: JournaledState, parent: Parent, spec: Spec, vm: VirtualMachine) -> BlockRun:
    """A BlockRun for this header. ``journal`` starts from the state after ``parent``."""
    context = execution_context(header, spec, vm, parent.chain_id, parent.block_hash)
    return BlockRun(header, journal, context, lambda: root_now(journal, parent.view, parent.nodes), parent.root_after)


def block_commit(run: BlockRun, parent: Parent, diff: StateDiff) -> CommitResult:
    """The state after the block: its changes applied to the parent's state, or the earlier state that it restored."""
    if run.restored is not None:
        return CommitResult(run.restored, {}, {})
    return commit(parent.view.root, diff, parent.nodes)


def root_now(journal: JournaledState, view: StateView, nodes: NodeSource) -> Hash32:
    """The state root between two transactions, which receipts contained before EIP-658."""
    return commit(view.root, journal.diff(), nodes).root


def finished(draft: Block, executed: Executed, state_root: Hash32) -> Block:
    """The block with the results of its execution in the header."""
    header = draft.header
    return Block(
        changed(
            header,
            state_root=state_root,
            transactions_root=transactions_root(draft),
            receipts_root=receipts_root(executed.receipts),
            logs_bloom=executed.logs_bloom,
            gas_used=executed.gas_used,
            withdrawals_root=root_of_withdrawals(draft),
            blob_gas_used=None if header.blob_gas_used is None else executed.blob_gas_used,
            requests_hash=executed.requests_hash,
            block_access_list_hash=(
                header.block_access_list_hash if executed.access_list is None else executed.access_list.hash
            ),
        ),
        draft.transactions,
        draft.ommers,
        draft.withdrawals,
    )


def check_body(block: Block, spec: Spec) -> None:
    """Check the body against the header's roots and the fork's format and size limit. Raises InvalidBlock."""
    header = block.header
    if spec.ommers:
        check_equal(BlockReason.INVALID_UNCLES_HASH, header.ommers_hash, ommers_hash(block))
    elif block.ommers:
        raise InvalidBlock(BlockReason.IMPORT_IMPOSSIBLE_UNCLES_OVER_PARIS, body=len(block.ommers), ours=0)
    if (block.withdrawals is not None) != spec.has_in_header("withdrawals_root"):
        raise InvalidBlock(
            BlockReason.INCORRECT_BLOCK_FORMAT,
            field="withdrawals",
            body="absent" if block.withdrawals is None else "present",
        )
    size_max = spec.block_rlp_size_max
    if size_max is not None and _size_at_most(block) > size_max:
        size = block_size(block)
        if size > size_max:
            raise InvalidBlock(BlockReason.RLP_BLOCK_LIMIT_EXCEEDED, size=size, maximum=size_max)
    check_equal(BlockReason.INVALID_TRANSACTIONS_ROOT, header.transactions_root, transactions_root(block))
    check_equal(BlockReason.INVALID_WITHDRAWALS_ROOT, header.withdrawals_root, root_of_withdrawals(block))


def _size_at_most(block: Block) -> int:
    """At least ``block_size``, in a fork without ommers. Most blocks are far below the limit and need no exact size."""
    head = HEADER_BYTES_MAX + len(block.header.extra_data)
    transactions = PREFIX_BYTES_MAX * len(block.transactions) + size_of_all(block.transactions)
    return head + transactions + 64 * len(block.withdrawals or ())


def check_executed(header: Header, executed: Executed) -> None:
    """Compare the header with the results of execution, except the state root. Raises InvalidBlock."""
    check_equal(BlockReason.INVALID_GAS_USED, header.gas_used, executed.gas_used)
    if header.blob_gas_used is not None:
        check_equal(BlockReason.INCORRECT_BLOB_GAS_USED, header.blob_gas_used, executed.blob_gas_used)
    check_equal(BlockReason.INVALID_LOG_BLOOM, header.logs_bloom, executed.logs_bloom)
    check_equal(BlockReason.INVALID_RECEIPTS_ROOT, header.receipts_root, receipts_root(executed.receipts))
    check_equal(BlockReason.INVALID_REQUESTS, header.requests_hash, executed.requests_hash)
    if executed.access_list is not None:
        check_equal(BlockReason.INVALID_BLOCK_ACCESS_LIST, header.block_access_list_hash, executed.access_list.hash)


def check_access_list_size(header: Header, executed: Executed, spec: Spec) -> None:
    """Check that the block's gas limit covers the accounts and slots of its list (EIP-7928). Raises InvalidBlock."""
    if executed.access_list is None:
        return
    items, maximum = executed.access_list.items, access_list_items_max(header, spec)
    if items > maximum:
        raise InvalidBlock(BlockReason.BLOCK_ACCESS_LIST_GAS_LIMIT_EXCEEDED, items=items, maximum=maximum)


def access_list_items_max(header: Header, spec: Spec) -> int:
    """How many accounts and slots the block's access list may have."""
    return max(header.gas_limit // GAS_PER_ITEM, spec.access_list_items_min)


def transactions_root(block: Block) -> Hash32:
    """Root of the trie of the body's transactions."""
    root = block.computed_root or ordered_root(encodings_of(block.transactions))
    remember(block, "computed_root", root)
    return root


def root_of_withdrawals(block: Block) -> Hash32 | None:
    """Root of the trie of the body's withdrawals; None before Shanghai."""
    if block.withdrawals is None:
        return None
    return ordered_root([withdrawal.encode() for withdrawal in block.withdrawals])


def receipts_root(receipts: tuple[Receipt, ...]) -> Hash32:
    """Root of the trie of receipts."""
    return ordered_root([receipt.encode() for receipt in receipts])


def item_size(payload_size: int) -> int:
    """Bytes of an RLP list (or string of more than one byte) with this payload."""
    return len(encode_length(payload_size, 0xC0)) + payload_size


def block_size(block: Block) -> int:
    """The length of ``block.encode()``. The block does not keep an encoding for it."""
    transactions = len(encode_block_items(block.transactions))
    ommers = sum(len(ommer.encode()) for ommer in block.ommers)
    size = len(block.header.encode()) + transactions + item_size(ommers)
    if block.withdrawals is not None:
        size += item_size(sum(len(withdrawal.encode()) for withdrawal in block.withdrawals))
    return item_size(size)
