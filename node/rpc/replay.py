"""evmesh: execute any given block step by step, to find where two nodes compute different results (network/bisect).

The block need not be known or valid. The results are not stored.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.tracers.nesting import writable
from evmesh.node.execution.builder import PayloadAttributes, build_block
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.tracing import Replay, balance_changes, computed_access_list, trace_transaction
from evmesh.node.primitives import rlp
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import require_state
from evmesh.node.rpc.debug import create_tracer, given_block, make_replay, replayed, trace_deadline
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.eth_calls import TimedMachine
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockId
from evmesh.node.rpc.payloads import new_payload_call
from evmesh.node.rpc.trace_parameters import STRUCT_LOGS, TraceConfigArgument
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.running_root import RunningRoot
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.types.blocks import Block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.operations import MalformedOperations, Operation, decode_operations, encode_operations
from evmesh.node.types.transactions import Transaction


def _decode_operations(encoded: bytes | None) -> tuple[Operation, ...] | None:
    try:
        return None if encoded is None else decode_operations(encoded)
    except MalformedOperations as error:
        raise invalid_params(f"could not decode operations: {error}") from None


@method("evmesh_blockOperations")
def block_operations(api: Api, block: BlockId) -> str | None:
    """State changes that consensus ordered in a block (for example slashing), as RLP; null if there is no such block.

    They are not part of the block. To execute it on another node, pass them to evmesh_replayBlock.
    """
    header = api.blocks.find(block)
    return None if header is None else to_data(encode_operations(api.backend.chain.operations_of(header.hash)))


@method("evmesh_replayBlock")
async def replay_block(api: Api, encoded: bytes, operations: bytes | None = None, state: Hash32 | None = None) -> Json:
    """Execute a block and return gas, status, log hashes and state root after each transaction.

    ``operations``: the result of evmesh_blockOperations; by default this node's own for the block. The list ends at the
    first invalid transaction, with its error. ``state``: the root of the state to begin with, by default the parent's.
    """
    block = await given_block(api, encoded)
    deadline = trace_deadline(api)
    replay = make_replay(api, block, deadline, _decode_operations(operations), state)
    return await replayed(api, _replay, replay, api.backend.chain.nodes_of(replay.view.root))


def _replay(replay: Replay, nodes: NodeSource) -> Json:
    running = RunningRoot(replay.view, nodes)
    run, _ = replay.start(running.journal)
    before = running.root()
    transactions: list[Json] = []
    for tx in replay.block.transactions:
        replay.check_time()
        entry: Json = {"hash": to_data(tx.hash)}
        transactions.append(entry)
        try:
            result = run.apply(tx)
        except InvalidTransaction as error:
            entry["error"] = geth_message(error)
            break
        entry |= {
            "gasUsed": to_quantity(result.gas_used),
            "status": to_quantity(int(result.succeeded)),
            "logs": [to_data(keccak256(rlp.encode([log.address, list(log.topics), log.data]))) for log in result.logs],
            "stateRoot": to_data(run.restored or running.root()),
        }
    return {
        "rules": replay.context.spec.name,
        "parentStateRoot": to_data(replay.view.root),
        "stateRootBefore": to_data(before),
        "transactions": transactions,
    }


@method("evmesh_computeAccessList")
async def compute_access_list(
    api: Api, encoded: bytes, operations: bytes | None = None, state: Hash32 | None = None
) -> list[Json] | None:
    """Execute a block and return the access list (EIP-7928) that this node computes for it.

    Null for blocks of earlier forks, and for a block that this node cannot execute to its end.
    """
    block = await given_block(api, encoded)
    replay = make_replay(api, block, trace_deadline(api), _decode_operations(operations), state)
    return await replayed(api, _computed_access_list, replay)


def _computed_access_list(replay: Replay) -> list[Json] | None:
    try:
        found = computed_access_list(replay)
    except (InvalidTransaction, InvalidBlock):
        return None
    return None if found is None else encoding.block_access_list(found)


@method("evmesh_balanceChanges")
async def get_balance_changes(api: Api, block: BlockId) -> list[list[str]] | None:
    """For each transaction of a block, the accounts whose balance it changed; null if there is no such block.

    The list also has accounts that got ether from a contract.
    """
    found = api.blocks.block(block)
    if found is None or not found.transactions:
        return None if found is None else []
    replay = make_replay(api, found, trace_deadline(api))
    changed = await replayed(api, balance_changes, replay)
    return [[to_data(address) for address in addresses] for addresses in changed]


@method("evmesh_newPayloadCall")
async def new_payload_call_of(api: Api, encoded: bytes, transactions: int | None = None) -> list[Any]:
    """Build a block like the given one, with its first ``transactions`` only, and with the results of this node.

    Returns the method of the Engine API and its parameters that ask another execution client for its status. Neither
    block is stored.
    """
    block = await given_block(api, encoded)
    chain = api.backend.chain
    parent = chain.header_by_hash(block.header.parent_hash)
    if parent is None or block.header.timestamp <= parent.timestamp:
        raise refused(f"parent {to_data(block.header.parent_hash)} not found")
    require_state(chain, parent)
    return await replayed(api, _new_payload_call, api, block, block.transactions[:transactions], trace_deadline(api))


def _new_payload_call(api: Api, block: Block, transactions: Sequence[Transaction], deadline: Deadline) -> list[Any]:
    chain, header = api.backend.chain, block.header
    parent = chain.header_by_hash(header.parent_hash)
    assert parent is not None, "the caller has found it"
    spec = chain.next_spec(parent, header.timestamp)
    attributes = PayloadAttributes(
        timestamp=header.timestamp,
        prev_randao=header.prev_randao,
        coinbase=header.coinbase,
        withdrawals=block.withdrawals or (),
        parent_beacon_block_root=header.parent_beacon_block_root or ZERO_HASH,
        extra_data=header.extra_data,
        gas_limit_target=header.gas_limit,
        slot_number=header.slot_number,
    )
    vm = TimedMachine(api.backend.vm, deadline)
    built = build_block(chain.as_parent(parent), attributes, transactions, spec, vm, lambda: not deadline.passed())
    if built.skipped:
        raise built.skipped[0][1]
    deadline.check()
    if len(built.block.transactions) < len(transactions):
        raise refused("gas limit reached")
    access_list = None if built.result.access_list is None else built.result.access_list.encode()
    name, params = new_payload_call(built.block, spec, built.result.requests, access_list)
    return [name, *params]


@method("evmesh_traceInBlock")
async def trace_in_block(
    api: Api,
    encoded: bytes,
    index: int,
    config: TraceConfigArgument = STRUCT_LOGS,
    operations: bytes | None = None,
    state: Hash32 | None = None,
) -> Any:
    """Trace one transaction of a given block. The node first applies ``operations`` and the transactions before it."""
    block = await given_block(api, encoded)
    if index >= len(block.transactions):
        raise invalid_params(f"invalid argument 1: the block has {len(block.transactions)} transactions")
    deadline = trace_deadline(api, config)
    replay = make_replay(api, block, deadline, _decode_operations(operations), state)
    tracer = create_tracer(config, deadline)
    return writable(await replayed(api, trace_transaction, replay, index, tracer))
