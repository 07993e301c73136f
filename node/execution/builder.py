"""build_block: execute transactions on the parent's state and make a block of them.

It uses the same ``BlockRun`` as ``apply_block``, so that the proposer and the other validators get the same results.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable
from dataclasses import KW_ONLY
from itertools import tee
from typing import Final

from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.block import (
    BlockResult,
    access_list_items_max,
    block_commit,
    check_access_list_size,
    finished,
    journal_on,
    run_of,
)
from evmesh.node.execution.block_run import BlockRun, Executed
from evmesh.node.execution.context import Parent
from evmesh.node.execution.difficulty import next_difficulty
from evmesh.node.execution.header import next_header_fields, next_slot_number
from evmesh.node.execution.ommers import pay_rewards
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.primitives.scalars import ZERO_HASH, Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.blocks import Block, Header, Withdrawal
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.operations import Operation
from evmesh.node.types.receipts import EMPTY_BLOOM
from evmesh.node.types.transactions import Transaction

SIZE_MARGIN: Final = 64
"""Bytes kept free below the block size limit: length prefixes and header numbers grow with the transactions."""
ITEM_PREFIX: Final = 4
"""The longest RLP prefix of an item that fits into a block."""


@frozen
class PayloadAttributes:
    """The fields of a new block that consensus prescribes. ``timestamp`` in seconds."""

    _: KW_ONLY
    timestamp: int
    prev_randao: Hash32
    coinbase: Address
    withdrawals: tuple[Withdrawal, ...] = ()
    parent_beacon_block_root: Hash32 = ZERO_HASH
    extra_data: bytes = b""
    gas_limit_target: int = 36_000_000
    slot_number: int | None = None
    """Under a consensus with slots (EIP-7843); None: the one after the parent's."""
    operations: tuple[Operation, ...] = ()
    """State changes before the transactions."""


@frozen
class BuiltBlock:
    """The block, its results, and the candidates that were invalid."""

    block: Block
    result: BlockResult
    skipped: list[tuple[Transaction, InvalidTransaction]]


@frozen
class _Body:
    """The transactions of a new block after their execution."""

    included: list[Transaction]
    skipped: list[tuple[Transaction, InvalidTransaction]]
    run: BlockRun
    journal: JournaledState
    executed: Executed

    @property
    def items(self) -> int:
        """The accounts and slots in the block access list."""
        return 0 if self.executed.access_list is None else self.executed.access_list.items


def build_block(
    parent: Parent,
    attributes: PayloadAttributes,
    candidates: Iterable[Transaction],
    spec: Spec,
    vm: VirtualMachine,
    time_check: Callable[[], bool] = lambda: True,
) -> BuiltBlock:
    """Make a block on ``parent`` from ``candidates``, in their order.

    Skips invalid candidates. Stops when no transaction fits any more or ``time_check`` returns False. Raises
    InvalidBlock if the parent's state allows no block at all, for instance because a request contract fails.
    """
    assert attributes.timestamp > parent.header.timestamp, "consensus gives a block a later timestamp than its parent"
    draft = draft_header(parent, attributes, spec)
    withdrawals = attributes.withdrawals if spec.has_in_header("withdrawals_root") else None
    bytes_max = _transaction_bytes_max(draft, withdrawals, spec)

    def execute(offered: Iterable[Transaction], has_time: Callable[[], bool] = lambda: True) -> _Body:
        journal = journal_on(parent.view, spec)
        run = run_of(draft, journal, parent, spec, vm)
        try:
            run.start(attributes.operations, on_tables=True)
            included, skipped = _fill(run, offered, spec, has_time, bytes_max)
            return _Body(included, skipped, run, journal, run.finish(withdrawals))
        finally:
            run.abandon()

    if spec.access_lists:
        body = _within_list_size(execute, candidates, time_check, access_list_items_max(draft, spec))
        check_access_list_size(draft, body.executed, spec)
    else:
        body = execute(candidates, time_check)
    run, journal, executed = body.run, body.journal, body.executed
    if spec.block_reward:
        pay_rewards(journal, draft.coinbase, spec.block_reward, (), spec)
    diff = journal.diff()
    committed = block_commit(run, parent, diff)
    run.committed(committed.root)
    block = finished(Block(draft, tuple(body.included), withdrawals=withdrawals), executed, committed.root)
    result = BlockResult(
        executed.receipts, executed.requests, diff, committed, executed.access_list, run.restored is not None
    )
    return BuiltBlock(block, result, body.skipped)


def _within_list_size(
    execute: Callable[..., _Body], candidates: Iterable[Transaction], time_check: Callable[[], bool], items_max: int
) -> _Body:
    """Execute the candidates without those that make the block access list too long (EIP-7928).

    Only a low gas limit needs more than one try, because no gas pays for the items of the system calls. If these alone
    are too many, the body is empty and its list still too long.
    """
    left_out: dict[Hash32, Transaction] = {}
    while True:
        candidates, offered = tee(candidates)
        body = execute((tx for tx in offered if tx.hash not in left_out), time_check)
        if body.items <= items_max or not body.included:
            refusal = InvalidTransaction(TransactionReason.GAS_ALLOWANCE_EXCEEDED, access_list_items_max=items_max)
            body.skipped[:0] = [(tx, refusal) for tx in left_out.values()]  # first: callers report the first refusal
            return body
        tx = _first_over_limit(execute, body.included, items_max)
        left_out[tx.hash] = tx


def _first_over_limit(execute: Callable[..., _Body], included: list[Transaction], items_max: int) -> Transaction:
    """The transaction after which the list has more than ``items_max`` items."""
    ends = range(1, len(included))
    return included[bisect_right(ends, items_max, key=lambda end: execute(included[:end]).items)]


def draft_header(on: Parent, attributes: PayloadAttributes, spec: Spec) -> Header:
    """The header for execution. Roots and gas used are filled in afterwards."""
    parent = on.header
    following = next_header_fields(parent, spec, attributes.gas_limit_target, on.next_fields)
    return Header(
        parent_hash=parent.hash,
        coinbase=attributes.coinbase,
        state_root=ZERO_HASH,
        transactions_root=ZERO_HASH,
        receipts_root=ZERO_HASH,
        logs_bloom=EMPTY_BLOOM,
        difficulty=0 if spec.difficulty is None else next_difficulty(parent, attributes.timestamp, spec.difficulty),
        number=following.number,
        gas_limit=following.gas_limit,
        gas_used=0,
        timestamp=attributes.timestamp,
        extra_data=attributes.extra_data,
        prev_randao=attributes.prev_randao,
        **spec.later_fields(
            base_fee_per_gas=following.base_fee_per_gas,
            excess_blob_gas=following.excess_blob_gas,
            parent_beacon_block_root=attributes.parent_beacon_block_root,
            slot_number=next_slot_number(parent) if attributes.slot_number is None else attributes.slot_number,
        ),
    )


def _transaction_bytes_max(draft: Header, withdrawals: tuple[Withdrawal, ...] | None, spec: Spec) -> int | None:
    """The size limit for all transactions together (EIP-7934), or None."""
    if spec.block_rlp_size_max is None:
        return None
    rest = len(draft.encode()) + sum(len(withdrawal.encode()) + ITEM_PREFIX for withdrawal in withdrawals or ())
    return spec.block_rlp_size_max - rest - SIZE_MARGIN


def _fill(
    run: BlockRun,
    candidates: Iterable[Transaction],
    spec: Spec,
    time_check: Callable[[], bool],
    bytes_left: int | None,
) -> tuple[list[Transaction], list[tuple[Transaction, InvalidTransaction]]]:
    included: list[Transaction] = []
    skipped: list[tuple[Transaction, InvalidTransaction]] = []
    for tx in candidates:
        if run.gas_left < spec.gas.tx_base or not time_check():
            break
        if bytes_left is not None:
            size = len(tx.encode()) + ITEM_PREFIX
            if size > bytes_left:
                # a later candidate may be shorter; the sender's next nonces are then invalid and skipped
                continue
        try:
            run.include(tx)
        except InvalidTransaction as refusal:
            skipped.append((tx, without_frames(refusal)))
            continue
        included.append(tx)
        if bytes_left is not None:
            bytes_left -= size
    return included, skipped
