"""trace: the calls of transactions as flat lists with their positions in the call tree, as in OpenEthereum.

callTracer's tree ─▶ depth first ─▶ {action, result, error, traceAddress, subtraces, type}, …

A reverted call has both an error and a result, as in Erigon and anvil: clients read the reason from its output.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Annotated, Final, TypeAlias

from evmesh.node.evm.tracers.nesting import to_json
from evmesh.node.evm.tracers.transaction_tracer import Budget, TraceAborted
from evmesh.node.evm.tracers.words import REVERTED
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.call_parameters import CallArgument
from evmesh.node.rpc.debug import find_transaction, traced_block, traced_call, traced_transaction
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import (
    BlockId,
    BlockNumber,
    ParameterError,
    Tag,
    address,
    block_number,
    count,
    fields,
    items,
)
from evmesh.node.rpc.state_diffs import state_diff
from evmesh.node.rpc.trace_parameters import CallTraceConfig, TraceConfig
from evmesh.node.types.blocks import Block

CALL_TREE: Final = TraceConfig("callTracer", {"likeOpenEthereum": True})
_WITH_CHANGES: Final = TraceConfig("muxTracer", {"callTracer": CALL_TREE.config, "prestateTracer": {"diffMode": True}})
_INDEX_BYTES: Final = 8
"""The memory for one index of a call's path."""
_CREATIONS: Final = ("CREATE", "CREATE2")
_ERRORS: Final = {
    REVERTED: "Reverted",
    "out of gas": "Out of gas",
    "contract creation code storage out of gas": "Out of gas",
    "gas uint64 overflow": "Out of gas",
    "max code size exceeded": "Out of gas",
    "invalid jump destination": "Bad jump destination",
    "write protection": "Mutable Call In Static Context",
    "return data out of bounds": "Out of bounds",
    "contract address collision": "Out of gas",
}
"""OpenEthereum's error messages by geth's. ``_error`` handles those that contain numbers."""


def _error(message: str) -> str:
    if message.startswith("invalid opcode"):
        return "Bad instruction"
    if message.startswith("stack underflow"):
        return "Stack underflow"
    if message.startswith("stack limit reached"):
        return "Out of stack"
    if message.startswith("precompile failure"):
        return "Built-in failed"
    return _ERRORS.get(message, message)


def depth_first(tree: Json) -> Iterator[tuple[Json, list[int]]]:
    """Each call with the indices on the path from the root. Copy the list to keep it: it is reused.

    There is no recursion, because calls nest deeper than Python allows.
    """
    path: list[int] = []
    yield tree, path
    waiting = [enumerate(tree.get("calls", ()))]
    while waiting:
        found = next(waiting[-1], None)
        if found is None:
            waiting.pop()
            continue
        index, call = found
        path[len(waiting) - 1 :] = (index,)
        yield call, path
        waiting.append(enumerate(call.get("calls", ())))


def flat_calls(tree: Json, budget: Budget) -> list[Json]:
    """All calls of a tree, depth first. Raises TraceAborted if their paths exceed the budget."""
    calls = []
    for call, path in depth_first(tree):
        budget.hold(_INDEX_BYTES * len(path))
        calls.append(_flat_call(call, list(path)))
    return calls


def _flat_call(call: Json, path: list[int]) -> Json:
    kind = call["type"]
    answer: Json = {"subtraces": len(call.get("calls", ())), "traceAddress": path}
    if kind in _CREATIONS:
        answer |= {
            "type": "create",
            "action": {
                "from": call["from"],
                "gas": call["gas"],
                "init": call["input"],
                "value": call["value"],
                "creationMethod": kind.lower(),
            },
        }
        result = {"address": call["to"], "code": call.get("output", "0x"), "gasUsed": call["gasUsed"]}
    elif kind == "SELFDESTRUCT":
        answer |= {
            "type": "suicide",
            "action": {"address": call["from"], "balance": call["value"], "refundAddress": call["to"]},
        }
        result = None
    else:
        answer |= {
            "type": "call",
            "action": {
                "callType": kind.lower(),
                "from": call["from"],
                "gas": call["gas"],
                "input": call["input"],
                "to": call["to"],
                "value": call.get("value", "0x0"),
            },
        }
        result = {"gasUsed": call["gasUsed"], "output": call.get("output", "0x")}
    if "error" in call:
        answer["error"] = _error(call["error"])
    if call.get("error") in (None, REVERTED):
        answer["result"] = result
    return answer


def sender_and_receiver(trace: Json) -> tuple[str, str | None]:
    """The two accounts of a flat call. The receiver is the new contract, or who gets the ether of a deleted one."""
    action = trace["action"]
    if trace["type"] == "suicide":
        return action["address"], action["refundAddress"]
    return action["from"], action.get("to") or (trace.get("result") or {}).get("address")


def _of_transaction(budget: Budget, block: Block, position: int, tree: Json) -> list[Json]:
    place = {
        "blockHash": to_data(block.hash),
        "blockNumber": block.number,
        "transactionHash": to_data(block.transactions[position].hash),
        "transactionPosition": position,
    }
    return [answer | place for answer in flat_calls(tree, budget)]


@method("trace_transaction")
async def trace_transaction(api: Api, transaction_hash: Hash32) -> list[Json] | None:
    """The calls of a mined transaction; null if there is none. Heights and positions are JSON numbers."""
    if api.backend.chain.transaction_location(transaction_hash) is None:
        return None
    block, position = find_transaction(api, transaction_hash)
    return await traced_transaction(
        api, block, position, CALL_TREE, partial(_of_transaction, Budget(), block, position)
    )


@method("trace_block")
async def trace_block(api: Api, number: BlockNumber) -> list[Json] | None:
    """The calls of all transactions of a block, in order; null if there is no such block."""
    block = None if number is Tag.PENDING else api.blocks.block(number)
    if block is None:
        return None
    if block.number == api.backend.chain.first_number:
        return []
    by_transaction = await traced_block(api, block, CALL_TREE, partial(_of_transaction, Budget(), block))
    return [call for calls in by_transaction for call in calls]


BLOCKS_MAX: Final = 1_000
"""The maximum for one search."""
TRACES_MAX: Final = 10_000


@frozen
class TraceFilter:
    """The filter of trace_filter. Empty lists match all addresses."""

    first: BlockNumber = Tag.EARLIEST
    last: BlockNumber = Tag.LATEST
    senders: frozenset[Address] = frozenset()
    receivers: frozenset[Address] = frozenset()
    after: int = 0
    most: int = TRACES_MAX
    needs_both: bool = False
    """Whether a call must match both lists. Otherwise one is enough."""


def trace_filter_object(value: object) -> TraceFilter:
    """``{fromBlock, toBlock, fromAddress, toAddress, mode, after, count}``, all optional. Raises ParameterError."""
    given = {name: item for name, item in fields(value, "filter").items() if item is not None}

    mode = given.get("mode", "union")
    if mode not in ("union", "intersection"):
        raise ParameterError('mode: expected "union" or "intersection"')

    def accounts(name: str) -> frozenset[Address]:
        return frozenset(address(item) for item in items(given.get(name, []), name, 1_024))

    return TraceFilter(
        block_number(given.get("fromBlock", "earliest")),
        block_number(given.get("toBlock", "latest")),
        accounts("fromAddress"),
        accounts("toAddress"),
        count(given.get("after", 0)),
        min(count(given.get("count", TRACES_MAX)), TRACES_MAX),
        needs_both=mode == "intersection",
    )


def trace_kinds(value: object) -> list[str]:
    """The kinds of results that a replay returns. Raises ParameterError for others than "trace" and "stateDiff"."""
    names = items(value, "trace types", 8)
    for name in names:
        if name not in ("trace", "stateDiff"):
            raise ParameterError(
                f'trace type {name!r:.40}: only "trace" and "stateDiff" are supported; debug_trace* lists the steps'
            )
    return names


TraceKinds: TypeAlias = Annotated[list[str], trace_kinds]


@method("trace_filter")
async def trace_filter(api: Api, wanted: Annotated[TraceFilter, trace_filter_object]) -> list[Json]:
    """The calls in a block range that match ``fromAddress`` or ``toAddress``; both with ``mode`` "intersection"."""
    chain = api.backend.chain
    first = max(api.blocks.number(wanted.first), chain.first_number)
    last = min(api.blocks.number(wanted.last), chain.head.number)
    if last - first >= BLOCKS_MAX:
        raise refused(f"{last - first + 1} blocks are too many for one search, at most {BLOCKS_MAX}")
    found: list[Json] = []
    to_skip, budget = wanted.after, Budget()
    for number in range(max(first, 1), last + 1):
        header = chain.header_by_number(number)
        if header is None or not header.gas_used:
            continue
        fitting = [call for call in await trace_block(api, number) or () if _fits(wanted, call)]
        new = fitting[to_skip : to_skip + wanted.most - len(found)]
        to_skip = max(0, to_skip - len(fitting))
        try:
            budget.hold(len(to_json(new)))
        except TraceAborted:
            raise refused("the calls are too large for one search: use fewer blocks or a lower count") from None
        found += new
        if len(found) >= wanted.most:
            break
    return found


def _fits(wanted: TraceFilter, trace: Json) -> bool:
    pairs = zip(sender_and_receiver(trace), (wanted.senders, wanted.receivers), strict=True)
    matches = [_is_one(account, accounts) for account, accounts in pairs if accounts]
    return all(matches) or (any(matches) and not wanted.needs_both)


def _is_one(account: str | None, accounts: frozenset[Address]) -> bool:
    return account is not None and bytes.fromhex(account[2:]) in accounts


def _tracer_for(kinds: list[str]) -> TraceConfig:
    return _WITH_CHANGES if "stateDiff" in kinds else CALL_TREE


def _replayed(budget: Budget, kinds: list[str], traced: Json) -> Json:
    tree, changes = traced, None
    if "stateDiff" in kinds:
        tree, changes = traced["callTracer"], state_diff(traced["prestateTracer"])
        budget.hold(len(to_json(changes)))
    return {
        "output": tree.get("output", "0x"),
        "stateDiff": changes,
        "trace": [] if changes is not None and "trace" not in kinds else flat_calls(tree, budget),
        "vmTrace": None,
    }


@method("trace_replayTransaction")
async def replay_transaction(api: Api, transaction_hash: Hash32, kinds: TraceKinds) -> Json:
    """Run a mined transaction again. The kind "trace" returns its calls, and "stateDiff" its changes."""
    return await traced_transaction(
        api, *find_transaction(api, transaction_hash), _tracer_for(kinds), partial(_replayed, Budget(), kinds)
    )


@method("trace_replayBlockTransactions")
async def replay_block(api: Api, block: BlockNumber, kinds: TraceKinds) -> list[Json]:
    """As trace_replayTransaction, for each transaction of a block."""
    found, budget = api.blocks.mined(block), Budget()

    def entry(index: int, traced: Json) -> Json:
        return _replayed(budget, kinds, traced) | {"transactionHash": to_data(found.transactions[index].hash)}

    return await traced_block(api, found, _tracer_for(kinds), entry) if found.transactions else []


@method("trace_call")
async def trace_call(api: Api, request: CallArgument, kinds: TraceKinds, block: BlockId = Tag.LATEST) -> Json:
    """As trace_replayTransaction, for a call."""
    config = CallTraceConfig(_tracer_for(kinds))
    return await traced_call(api, request, block, config, partial(_replayed, Budget(), kinds))
