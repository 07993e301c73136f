"""Executes transactions only to learn which facts of a pinned block they read. No block is made, and no state root."""

from __future__ import annotations

from collections.abc import Iterable

from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.block import journal_on, run_of
from evmesh.node.execution.block_run import BlockRun
from evmesh.node.execution.builder import PayloadAttributes, draft_header
from evmesh.node.execution.context import Parent
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state.pinned import NotHere
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.transactions import Transaction


def missing_facts(
    parent: Parent,
    attributes: PayloadAttributes,
    transactions: Iterable[Transaction],
    spec: Spec,
    vm: VirtualMachine,
    gas: int,
) -> dict[Hash32, NotHere]:
    """The first missing fact of each transaction that lacks one. Begins no more transactions once ``gas`` is used.

    They run one after the other on the parent's state. A nonce may be too high, because the sender's earlier
    transactions need not be among them. Invalid transactions are skipped: the builder of a block judges them.
    """
    header = draft_header(parent, attributes, spec)
    missing: dict[Hash32, NotHere] = {}

    def begin() -> BlockRun:
        return run_of(header, journal_on(parent.view, spec), parent, spec, vm)

    run = begin()
    try:
        for tx in transactions:
            if gas <= 0:
                break
            if run.gas_left < tx.gas_limit:
                run.abandon()
                run = begin()
            try:
                sender = parent.view.account(tx.sender)
                if sender is None or sender.nonce <= tx.nonce:  # else a block has included it meanwhile
                    gas -= run.apply(tx, any_nonce=True).gas_used
            except InvalidTransaction:
                pass
            except NotHere as lacking:
                missing[tx.hash] = without_frames(lacking)
                gas -= tx.gas_limit
                run.abandon()  # a run cannot go on after a read has failed
                run = begin()
    finally:
        run.abandon()
    return missing
