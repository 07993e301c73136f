"""``t8n``: executes transactions on an allocation as one block, and returns the result in geth's JSON format.

start of block -> each transaction; reject invalid ones -> reward -> withdrawals, requests -> roots
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Final

from evmesh.network.vectors.allocations import Alloc, alloc_after, alloc_json, reader
from evmesh.network.vectors.transition_input import EXIT_EVM, TransitionError, TransitionInput
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.machine import TransactionResult
from evmesh.node.evm.tracers.eip3155 import StructLines
from evmesh.node.execution.block import check_access_list_size, journal_on, receipts_root, root_now
from evmesh.node.execution.block_run import BlockRun, Executed
from evmesh.node.execution.context import execution_context
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.ommers import pay_rewards
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.state.commit import commit
from evmesh.node.state.genesis_state import state_from_alloc
from evmesh.node.state.view import TrieView
from evmesh.node.trie.ordered_root import ordered_root
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.receipts import Receipt
from evmesh.node.types.transactions import Transaction

NO_REWARD: Final = -1

Trace = Callable[[int, Hash32], AbstractContextManager[StructLines | None]]
"""The tracer for the transaction with this index and hash, until the block ends."""


@dataclass(slots=True)
class _Included:
    txs: list[Transaction] = field(default_factory=list)
    results: list[TransactionResult] = field(default_factory=list)
    rejected: list[dict[str, Any]] = field(default_factory=list)


@frozen
class Transition:
    """The result: the accounts, the transactions of the block, and geth's ``result`` object."""

    alloc: Alloc
    body: bytes
    """The RLP of the included transactions, as in a block body."""
    result: dict[str, Any]

    def alloc_json(self) -> dict[str, Any]:
        """The accounts in geth's format."""
        return alloc_json(self.alloc)


def run_transition(
    given: TransitionInput, reward: int = 0, trace: Trace = lambda index, tx_hash: nullcontext()
) -> Transition:
    """Make the block. ``reward``: in wei, or NO_REWARD. Raises TransitionError."""
    before = state_from_alloc(given.alloc)
    view = TrieView(before.root, reader(before.nodes), reader(before.codes))
    environment = given.environment
    spec = given.spec
    journal = journal_on(view, spec)
    nodes = reader(before.nodes)
    run = BlockRun(
        environment.header,
        journal,
        execution_context(environment.header, spec, Interpreter(), given.chain_id, environment.block_hash),
        state_root=lambda: root_now(journal, view, nodes),
    )
    included = _Included()
    try:
        run.start()
        for index, entry in enumerate(given.transactions):
            try:
                if entry.tx is None:
                    assert entry.refusal is not None, "an entry is a transaction or a refusal"
                    raise entry.refusal
                with trace(len(included.txs), entry.tx.hash) as lines:
                    result = run.apply(entry.tx, lines)
            except InvalidTransaction as refusal:
                included.rejected.append({"index": index, "error": geth_message(refusal)})
                continue
            included.txs.append(entry.tx)
            included.results.append(result)
        run.settle()
        # The reward is a parameter, and does not depend on the fork. Paying 0 would put the coinbase into the block
        # access list, which then fits no real block.
        if reward != NO_REWARD and (reward or not spec.access_lists):
            ommers = ((ommer.delta, ommer.coinbase) for ommer in environment.ommers)
            pay_rewards(journal, environment.header.coinbase, reward, ommers, spec)
        executed = run.finish(environment.withdrawals)
        check_access_list_size(environment.header, executed, spec)
    except InvalidBlock as refusal:
        raise TransitionError(EXIT_EVM, f"failed on the block: {refusal}") from None
    diff = journal.diff()
    root = commit(before.root, diff, nodes).root
    body = rlp.encode_list([tx.block_item() for tx in included.txs])
    return Transition(alloc_after(given.alloc, diff), body, _result(given, root, executed, included))


def _result(given: TransitionInput, root: Hash32, executed: Executed, included: _Included) -> dict[str, Any]:
    header = given.environment.header
    spec = given.spec
    logs = [log for receipt in executed.receipts for log in receipt.logs]
    found: dict[str, Any] = {
        "stateRoot": to_data(root),
        "txRoot": to_data(ordered_root([tx.encode() for tx in included.txs])),
        "receiptsRoot": to_data(receipts_root(executed.receipts)),
        "logsHash": to_data(keccak256(rlp.encode([log.fields() for log in logs]))),
        "logsBloom": to_data(executed.logs_bloom),
        "receipts": _receipts(given, executed.receipts, included),
    }
    if included.rejected:
        found["rejected"] = included.rejected
    found["currentDifficulty"] = hex(header.difficulty) if spec.difficulty is not None else None
    found["gasUsed"] = hex(executed.gas_used)
    if header.base_fee_per_gas is not None:
        found["currentBaseFee"] = hex(header.base_fee_per_gas)
    withdrawals = given.environment.withdrawals
    if withdrawals is not None:
        found["withdrawalsRoot"] = to_data(ordered_root([withdrawal.encode() for withdrawal in withdrawals]))
    if header.excess_blob_gas is not None:
        found["currentExcessBlobGas"] = hex(header.excess_blob_gas)
        found["blobGasUsed"] = hex(executed.blob_gas_used)
    if executed.requests_hash is not None:
        found["requestsHash"] = to_data(executed.requests_hash)
        found["requests"] = [to_data(request) for request in executed.requests]
    if executed.access_list is not None:
        found["blockAccessList"] = to_data(executed.access_list.encode())
        found["blockAccessListHash"] = to_data(executed.access_list.hash)
    return found


def _receipts(given: TransitionInput, receipts: tuple[Receipt, ...], included: _Included) -> list[dict[str, Any]]:
    """Receipts in geth's format, for a block without a hash."""
    found: list[dict[str, Any]] = []
    log_index = 0
    block_number = hex(given.environment.header.number)
    for index, (receipt, tx, result) in enumerate(zip(receipts, included.txs, included.results, strict=True)):
        logs: list[dict[str, Any]] = []
        for log in receipt.logs:
            logs.append(
                {
                    "address": to_data(log.address),
                    "topics": [to_data(topic) for topic in log.topics],
                    "data": to_data(log.data),
                    "blockNumber": block_number,
                    "transactionHash": to_data(tx.hash),
                    "transactionIndex": hex(index),
                    "blockHash": to_data(ZERO_HASH),
                    "logIndex": hex(log_index),
                    "removed": False,
                }
            )
            log_index += 1
        state = receipt.status_or_root
        created = result.contract_address
        found.append(
            {
                "type": hex(receipt.type),
                "root": to_data(state) if isinstance(state, bytes) else "0x",
                "status": hex(1 if result.succeeded else 0),
                "cumulativeGasUsed": hex(receipt.cumulative_gas_used),
                "logsBloom": to_data(receipt.bloom),
                "logs": logs or None,
                "transactionHash": to_data(tx.hash),
                "contractAddress": to_data(created if created is not None else bytes(20)),
                "gasUsed": hex(result.gas_used),
                "effectiveGasPrice": hex(result.effective_gas_price),
                "blockHash": to_data(ZERO_HASH),
                "blockNumber": block_number,
                "transactionIndex": hex(index),
            }
        )
    return found
