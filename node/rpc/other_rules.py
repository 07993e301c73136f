"""evmesh_whatIf: executes mined transactions again under the rules of another fork (execution/other_rules.py).

For a long chain, clients call it several times: each call ends after some seconds and returns where to continue.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.crypto.hashes import EMPTY_KECCAK
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.spec import Spec
from evmesh.node.evm.tracers.failed_calls import FailedCall
from evmesh.node.evm.tracers.words import failure
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.other_rules import Comparison, Difference, compare_block
from evmesh.node.execution.tracing import Replay
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import can_replay
from evmesh.node.rpc.debug import make_replay, replayed, trace_deadline
from evmesh.node.rpc.errors import invalid_params
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockNumber, Tag
from evmesh.node.rpc.work_lane import Deadline

ANSWER_MS: Final = 2_000
"""No further transaction starts after this time."""
BLOCKS_MAX: Final = 2_000
"""The maximum for one call, including empty blocks."""
FAILED_CALLS_MAX: Final = 16
"""The maximum in the result for one transaction."""
OUTPUT_BYTES_MAX: Final = 1_024


@method("evmesh_whatIf")
async def what_if(api: Api, fork: str, first: BlockNumber, last: BlockNumber = Tag.LATEST, index: int = 0) -> Json:
    """Execute mined transactions again under the rules of another fork, each on its original state.

    Begins with transaction ``index`` of block ``first``. ``from`` is the actual first block, because older states may
    be deleted. ``next`` is where to continue, or null after the last block. If a transaction would fail,
    ``sufficientGasLimit`` is a gas limit with which it succeeds, or null if there is none, and ``gasUsedThen`` is the
    gas that it uses with this limit.
    """
    chain = api.backend.chain
    try:
        spec = chain.spec_named(fork)
    except LookupError as error:
        raise invalid_params(f"invalid argument 0: {error}") from None
    lowest = max(1, chain.state_from + 1, chain.blocks_from + 1 if chain.blocks_from else 1)
    asked, end = api.blocks.number(first), min(api.blocks.number(last), chain.head.number)
    begin = _first_with_state(chain, max(asked, lowest), end)
    at = index if begin == asked else 0
    enough = Deadline(api.backend.runtime.clock, ANSWER_MS)
    transactions: list[Json] = []
    number = begin
    while number <= end:
        block = chain.block_by_number(number)
        if block is not None and len(block.transactions) > at:
            replay = make_replay(api, block, trace_deadline(api))
            found, done = await replayed(api, compared_transactions, replay, spec, at, enough.passed)
            transactions += found
            if done < len(block.transactions):
                at = done
                break
        number, at = number + 1, 0
        if enough.passed() or number >= begin + BLOCKS_MAX:
            break
    return {
        "fork": spec.name,
        "from": to_quantity(begin),
        "transactions": transactions,
        "next": {"block": to_quantity(number), "index": to_quantity(at)} if number <= end else None,
    }


def _first_with_state(chain: Chain, first: int, last: int) -> int:
    """The first of these blocks that comes after those of anvil_loadState, or the one after ``last``."""
    can_run = partial(can_replay, chain)
    return first if can_run(first) else first + bisect_left(range(first, last + 1), True, key=can_run)


def compared_transactions(
    replay: Replay, spec: Spec, first: int = 0, enough: Callable[[], bool] = lambda: False
) -> tuple[list[Json], int]:
    """The transactions as JSON from index ``first`` on, at least one, until ``enough``; and the next one's index."""
    transactions: list[Json] = []
    for comparison in compare_block(replay, spec, first, enough):
        transactions.append({"block": to_quantity(replay.block.number)} | _comparison(comparison))
        if enough():
            return transactions, comparison.index + 1
    return transactions, len(replay.block.transactions)


def _comparison(comparison: Comparison) -> Json:
    tx, before, after = comparison.tx, comparison.before, comparison.after
    result: Json = {
        "index": to_quantity(comparison.index),
        "hash": to_data(tx.hash),
        "from": encoding.checksum_address(tx.sender),
        "to": None if tx.to is None else encoding.checksum_address(tx.to),
        "value": to_quantity(tx.value),
        "selector": to_data(b"" if tx.to is None else tx.data[:4]),
        "codeHash": None if comparison.code_hash == EMPTY_KECCAK else to_data(comparison.code_hash),
        "gasLimit": to_quantity(tx.gas_limit),
        "rules": {"before": _ended(before.gas_used, before.outcome)},
    }
    if before.contract_address is not None:
        result["contractAddress"] = encoding.checksum_address(before.contract_address)
    if comparison.refusal is not None:
        result["rules"]["after"] = {"refused": geth_message(comparison.refusal)}
    elif after is not None:
        result["rules"]["after"] = _ended(after.gas_used, after.outcome)
    if before.succeeded and (after is None or not after.succeeded):
        limit = comparison.sufficient_gas_limit
        result["sufficientGasLimit"] = None if limit is None else to_quantity(limit)
        if comparison.gas_used_then is not None:
            result["gasUsedThen"] = to_quantity(comparison.gas_used_then)
    for name, logs in (("newLogs", comparison.new_logs), ("missingLogs", comparison.missing_logs)):
        if logs:
            result[name] = _by_emitter(logs)
    if comparison.differences:
        result["differences"] = [_difference(difference) for difference in comparison.differences]
    if comparison.failed_calls:
        fixed = comparison.fixed_calls
        result["failedCalls"] = [_call(call, call.path in fixed) for call in comparison.failed_calls[:FAILED_CALLS_MAX]]
    return result


def _ended(gas_used: int, outcome: Outcome) -> Json:
    problem = _failure(outcome) if failure(outcome) else {}
    return {"status": "0x0" if problem else "0x1", "gasUsed": to_quantity(gas_used), **problem}


def _failure(outcome: Outcome) -> Json:
    output = {"output": to_data(outcome.output[:OUTPUT_BYTES_MAX])} if outcome.output else {}
    return {"error": failure(outcome), **output}


def _by_emitter(logs: Counter[Address]) -> Json:
    return {encoding.checksum_address(address): count for address, count in logs.items()}


def _difference(difference: Difference) -> Json:
    def shown(value: int | bytes) -> str:
        return to_data(value) if isinstance(value, bytes) else to_quantity(value)

    slot = {} if difference.slot is None else {"slot": encoding.word(difference.slot)}
    address = encoding.checksum_address(difference.address)
    return {
        "address": address,
        "part": difference.part,
        **slot,
        "before": shown(difference.before),
        "after": shown(difference.after),
    }


def _call(call: FailedCall, fixed: bool) -> Json:
    return {
        "type": call.kind.name,
        "from": encoding.checksum_address(call.caller),
        "to": encoding.checksum_address(call.target),
        "selector": to_data(call.selector),
        "value": to_quantity(call.value),
        "gas": to_quantity(call.gas),
        **_failure(call.outcome),
        "fixedGas": fixed,
    }
