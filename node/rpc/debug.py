"""debug: traces of transactions, blocks and calls; raw blocks, receipts and transactions; storage in trie order.

Traces run in a worker thread of their own, one at a time, with limits on time and output.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Annotated, Any, Final, ParamSpec, TypeVar

from evmesh.node.chain.bad_blocks import BadBlock
from evmesh.node.chain.contents import Contents
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.evm.tracers.catalogue import TracerError, make_tracer
from evmesh.node.evm.tracers.nesting import writable
from evmesh.node.evm.tracers.transaction_tracer import Budget, TraceAborted, TransactionTracer
from evmesh.node.execution.calls import CallRequest, CallSetup
from evmesh.node.execution.context import execution_context
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.tracing import (
    Replay,
    changes_before,
    intermediate_roots,
    trace_block,
    trace_call,
    trace_transaction,
)
from evmesh.node.primitives import rlp
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import require_state
from evmesh.node.rpc.call_parameters import CallArgument
from evmesh.node.rpc.errors import RESOURCE_NOT_FOUND, RpcError, invalid_params, refused
from evmesh.node.rpc.eth_calls import TimedMachine, TimedMachineWithTables, call_setup
from evmesh.node.rpc.methods import Json, block_method, method
from evmesh.node.rpc.parameters import BlockHash, BlockId, BlockNumber, Count, Tag
from evmesh.node.rpc.trace_parameters import (
    NO_OPTIONS,
    STRUCT_LOGS,
    CallTraceConfig,
    TraceConfig,
    TraceConfigArgument,
    call_trace_config,
)
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.account import decode_account
from evmesh.node.state.commit import commit
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.overrides import OverlayView, overridden
from evmesh.node.state.pinned import ChangedNodes
from evmesh.node.state.view import StateView, account_key, is_state_root, slot_key
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.trie.trie import Trie
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.operations import Operation

P = ParamSpec("P")
T = TypeVar("T")

STORAGE_RANGE_MAX: Final = 1_024
INLINE_BLOCK_BYTES_MAX: Final = 32 * 1024
"""A longer raw block is decoded in a worker: a megabyte of short transactions takes up to a second."""


# --- traces -------------------------------------------------------------------------------------


def create_tracer(config: TraceConfig, deadline: Deadline) -> TransactionTracer:
    """Create the tracer that the client chose. Raises RpcError for an unknown tracer or option."""
    try:
        return make_tracer(config.tracer, config.config, Budget(expired=deadline.passed))
    except TracerError as error:
        raise refused(str(error)) from None


def trace_deadline(api: Api, config: TraceConfig = STRUCT_LOGS) -> Deadline:
    """The client's time limit for the trace, but at most that of this node."""
    time_ms_max = api.backend.limits.trace_time_ms
    return Deadline(api.backend.runtime.clock, min(time_ms_max, config.timeout_ms or time_ms_max))


async def replayed(api: Api, function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    """Call a function that replays transactions, in the worker thread for traces. Raises RpcError where it fails."""
    return await api.trace_lane.run(run_replay, partial(function, *arguments, **options))


def run_replay(function: Callable[[], T]) -> T:
    """As ``replayed``, but in this thread."""
    try:
        return function()
    except TraceAborted as error:
        raise refused(str(error)) from None
    except InvalidTransaction as error:
        raise refused(f"tracing failed: {geth_message(error)}") from None
    except InvalidBlock as error:
        raise refused(f"tracing failed: {error}") from None


def decoded_block(encoded: bytes) -> Block:
    """A block from RLP. Raises RpcError."""
    try:
        return decode_block(encoded)
    except (InvalidBlock, InvalidTransaction, rlp.RLPError) as error:
        raise refused(f"could not decode block: {error}") from None


async def given_block(api: Api, encoded: bytes) -> Block:
    """As ``decoded_block``, but a long block does not hold up the event loop."""
    if len(encoded) <= INLINE_BLOCK_BYTES_MAX:
        return decoded_block(encoded)
    return await api.trace_lane.run(decoded_block, encoded)


def make_replay(
    api: Api,
    block: Block,
    deadline: Deadline,
    operations: tuple[Operation, ...] | None = None,
    state: Hash32 | None = None,
) -> Replay:
    """Prepare to execute a block again on its parent's state. Raises RpcError.

    ``operations``: state changes that consensus ordered before the transactions; None for those stored with the block.
    ``state``: the root of another state to begin with. On development chains users change the state between blocks.
    """
    chain = api.backend.chain
    stored = chain.contents_of(block.hash)
    if block.number == chain.first_number:
        raise refused("genesis is not traceable")
    parent = chain.header_by_hash(block.header.parent_hash)
    if parent is None and 0 < block.number <= chain.blocks_from:
        raise refused(f"the state before block {block.number} is not available: this node joined by fast sync")
    if parent is None:
        raise refused(f"parent {to_data(block.header.parent_hash)} not found")
    if block.number != parent.number + 1:
        raise refused(f"the block has number {block.number}, but its parent has {parent.number}")
    require_state(chain, parent)
    if state is not None and state != EMPTY_TRIE_ROOT and not is_state_root(state, chain.nodes_at(parent)):
        raise refused(f"this node has no state with the root {to_data(state)}")
    return Replay(
        block=block,
        view=chain.view_at(parent) if state is None else chain.view_of(state),
        context=execution_context(
            block.header,
            chain.next_spec(parent, block.header.timestamp),
            TimedMachine(api.backend.vm, deadline),
            chain.chain_id,
            chain.block_hashes(parent),
        ),
        operations=chain.operations_of(block.hash) if operations is None else operations,
        # who gives the operations asks what this node makes of the block, so everything runs
        access_list=chain.access_list_of(block.hash) if operations is None else None,
        receipts=() if stored is None else stored.receipts,
        bulk_vm=TimedMachineWithTables(api.backend.vm, deadline),
        check_time=deadline.check,
        root_after=chain.as_parent(parent).root_after,
    )


@method("debug_traceTransaction")
async def debug_trace_transaction(api: Api, transaction_hash: Hash32, config: TraceConfigArgument = STRUCT_LOGS) -> Any:
    """Trace a mined transaction. The node first executes the transactions before it in the block."""
    return await traced_transaction(api, *find_transaction(api, transaction_hash), config, writable)


async def traced_transaction(api: Api, block: Block, index: int, config: TraceConfig, shape: Callable[[Any], T]) -> T:
    """Trace a transaction of a block. The worker thread also calls ``shape``, which makes the result from the trace."""
    deadline = trace_deadline(api, config)
    replay, tracer = make_replay(api, block, deadline), create_tracer(config, deadline)
    return await replayed(api, lambda: shape(trace_transaction(replay, index, tracer)))


def find_transaction(api: Api, transaction_hash: Hash32) -> tuple[Block, int]:
    """The block of a mined transaction, and the transaction's index in it. Raises RpcError."""
    found = api.blocks.transaction(transaction_hash)
    if found is None:
        raise refused("transaction not found")
    return api.blocks.mined(BlockHash(found[0].header.hash)), found[1]


@block_method("debug_traceBlockByNumber", "debug_traceBlockByHash")
async def debug_trace_stored_block(
    api: Api, block: BlockNumber, config: TraceConfigArgument = STRUCT_LOGS
) -> list[Json]:
    """Trace all transactions of a block, in order."""
    found = api.blocks.mined(block)
    if api.backend.ledger is not None and not found.transactions:  # like anvil, also without the parent's state
        create_tracer(config, trace_deadline(api, config))  # raises for bad options
        return []
    return await traces_of(api, found, config)


@method("debug_traceBlock")
async def debug_trace_block(api: Api, encoded: bytes, config: TraceConfigArgument = STRUCT_LOGS) -> list[Json]:
    """Trace all transactions of a block that is given as RLP. This node must have its parent."""
    return await traces_of(api, await given_block(api, encoded), config)


async def traces_of(api: Api, block: Block, config: TraceConfig) -> list[Json]:
    """For each transaction of a block {txHash, result}."""

    def entry(index: int, trace: Any) -> Json:
        return {"txHash": to_data(block.transactions[index].hash), "result": writable(trace)}

    return await traced_block(api, block, config, entry)


async def traced_block(api: Api, block: Block, config: TraceConfig, shape: Callable[[int, Any], T]) -> list[T]:
    """As ``traced_transaction``, for each transaction of a block. ``shape`` also gets the transaction's index."""
    deadline = trace_deadline(api, config)
    replay = make_replay(api, block, deadline)
    budget = Budget(expired=deadline.passed)  # shared by all transactions

    def make() -> TransactionTracer:
        return make_tracer(config.tracer, config.config, budget)

    create_tracer(config, deadline)  # raises for bad options before anything is executed

    def run() -> list[T]:
        return [shape(index, trace) for index, (_, trace) in enumerate(trace_block(replay, make))]

    return await replayed(api, run)


@method("debug_traceCall")
async def debug_trace_call(
    api: Api,
    request: CallArgument,
    block: BlockId = Tag.LATEST,
    config: Annotated[CallTraceConfig, call_trace_config] = NO_OPTIONS,
) -> Any:
    """Trace a call on the state of a block, with optional overrides."""
    return await traced_call(api, request, block, config, writable)


async def traced_call(
    api: Api, request: CallRequest, block: BlockId, config: CallTraceConfig, shape: Callable[[Any], T]
) -> T:
    """As ``traced_transaction``, for a call."""
    deadline = trace_deadline(api, config.trace)
    tracer = create_tracer(config.trace, deadline)
    setup = call_setup(api, block, config.state, config.block, deadline)
    prior = None
    if config.transaction_index is not None:
        found = api.blocks.block(block)
        if found is None or config.transaction_index >= len(found.transactions):
            raise refused(f"transaction index {config.transaction_index} out of range")
        prior = (make_replay(api, found, deadline), config.transaction_index)
    return await replayed(api, lambda: shape(_trace_call(request, setup, config, tracer, prior)))


def _trace_call(
    request: CallRequest,
    setup: CallSetup,
    config: CallTraceConfig,
    tracer: TransactionTracer,
    prior: tuple[Replay, int] | None,
) -> Any:
    view: StateView = setup.view
    if prior is not None:
        replay, index = prior
        view = OverlayView(replay.view, changes_before(replay, index))
        if config.state is not None:
            view = overridden(view, config.state.accounts)
    return trace_call(request, setup.gas_of(request), JournaledState(view), setup.context, tracer)


# --- state --------------------------------------------------------------------------------------


@method("debug_intermediateRoots")
async def debug_intermediate_roots(
    api: Api, block_hash: Hash32, config: TraceConfigArgument = STRUCT_LOGS
) -> list[str]:
    """The state root after each transaction of a block."""
    block = api.blocks.mined(BlockHash(block_hash))
    replay = make_replay(api, block, trace_deadline(api, config))
    roots = await replayed(api, intermediate_roots, replay, api.backend.chain.nodes_of(replay.view.root))
    return [to_data(root) for root in roots]


@method("debug_storageRangeAt")
async def debug_storage_range_at(
    api: Api, block: BlockId, transaction_index: Count, address: Address, start: bytes, most: Count
) -> Json:
    """A contract's storage before transaction ``transaction_index`` of a block, in trie order, from ``start`` on.

    Slots are identified by their hashes. ``key`` is the slot itself if an earlier transaction of the block changed it,
    else null. On a forked network this is an error for a contract with storage on the other chain.
    """
    found = api.blocks.mined(block)
    if len(start) > 32:
        raise invalid_params("invalid argument 3: a key has at most 32 bytes")
    if found.number and transaction_index >= max(1, len(found.transactions)):
        raise refused(f"transaction index {transaction_index} out of range for block {to_data(found.hash)}")
    replay = make_replay(api, found, trace_deadline(api))
    nodes = api.backend.chain.nodes_of(replay.view.root)
    return await replayed(
        api, _storage_range, replay, nodes, transaction_index, address, start, min(most, STORAGE_RANGE_MAX)
    )


def _storage_range(replay: Replay, nodes: NodeSource, index: int, address: Address, start: bytes, most: int) -> Json:
    changes = changes_before(replay, index)
    before = commit(replay.view.root, changes, nodes)
    new = before.nodes
    change = changes.accounts.get(address)

    def source(node_hash: bytes) -> bytes | None:
        return new.get(Hash32(node_hash)) or nodes(node_hash)

    encoded = Trie(before.root, source).get(account_key(address))
    root = EMPTY_TRIE_ROOT if encoded is None else decode_account(encoded).storage_root
    if isinstance(nodes, ChangedNodes):
        if encoded is None:
            root = nodes.storage_root(address)
        if ChangedNodes(source, nodes.pinned).has_rest(root):
            raise refused(
                f"the slots of {to_data(address)} cannot be listed: its storage is partly on the forked chain; "
                "read single slots with eth_getStorageAt"
            )
    known = {slot_key(slot): slot for slot in (change.slots if change is not None else ())}
    storage: Json = {}
    for key, value in Trie(root, source).items(start):
        if len(storage) == most:
            return {"storage": storage, "nextKey": to_data(key)}
        slot = known.get(Hash32(key))
        word = rlp.as_int(rlp.decode(value), "storage value")
        storage[to_data(key)] = {"key": None if slot is None else encoding.word(slot), "value": encoding.word(word)}
    return {"storage": storage, "nextKey": None}


# --- bytes --------------------------------------------------------------------------------------


@method("debug_getRawHeader")
def get_raw_header(api: Api, block: BlockId) -> str:
    """A header as RLP."""
    return to_data(api.blocks.mined(block).header.encode())


@method("debug_getRawBlock")
async def get_raw_block(api: Api, block: BlockId) -> str:
    """A block as RLP."""
    return await api.blocks.from_mined(block, lambda found: to_data(found.encode()))


@method("debug_getRawReceipts")
async def get_raw_receipts(api: Api, block: BlockId) -> list[str]:
    """A block's receipts in consensus encoding (EIP-2718)."""

    def encoded(found: Block) -> list[str]:
        return [to_data(receipt.encode()) for receipt in api.backend.chain.receipts_of(found.hash) or ()]

    return await api.blocks.from_mined(block, encoded)


@method("debug_getRawTransaction")
def get_raw_transaction(api: Api, transaction_hash: Hash32) -> str:
    """The encoded transaction, mined or in the pool; "0x" if it is unknown."""
    waiting = api.backend.pool.get(transaction_hash)
    if waiting is not None:
        return to_data(waiting.encode())
    mined = api.blocks.transaction(transaction_hash)
    return "0x" if mined is None else to_data(mined[0].transactions[mined[1]].encode())


@method("debug_getRawBlockAccessList")
def get_raw_block_access_list(api: Api, block: BlockId) -> str:
    """The block access list (EIP-7928) as RLP. An error for blocks of earlier forks."""
    found = api.backend.chain.access_list_of(api.blocks.mined(block).hash)
    if found is None:
        raise RpcError(RESOURCE_NOT_FOUND, "block access list not found")
    return to_data(found)


@method("debug_getBadBlocks")
async def get_bad_blocks(api: Api) -> list[Json]:
    """Up to ten blocks that failed execution since the node's start, the newest first, with transaction hashes.

    ``operations`` is the second argument of evmesh_replayBlock.
    """
    return await api.trace_lane.run(lambda: list(map(_bad_block, api.backend.chain.bad_blocks.latest)))


def _bad_block(bad: BadBlock) -> Json:
    return {
        "hash": to_data(bad.hash),
        "block": encoding.block(Contents(decoded_block(bad.encoded)), full_transactions=False),
        "rlp": to_data(bad.encoded),
        "reason": bad.reason,
        "operations": to_data(bad.operations),
    }
