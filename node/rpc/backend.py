"""The parts of the node that JSON-RPC uses, and the limits of a request."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import field

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.ledger import Ledger
from evmesh.node.consensus.summary import ConsensusFacts
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.p2p.peer import PeerInfo
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.json_rpc import HTTP_BYTES_MAX
from evmesh.node.primitives.scalars import Address
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Header


@frozen
class RpcLimits:
    """Limits on the size and cost of requests."""

    request_bytes_max: int = HTTP_BYTES_MAX
    """Of an HTTP body, as in geth. The largest useful request is a transaction with six blobs (1.6 MB of hex)."""
    message_bytes_max: int = 32 * 1024 * 1024
    """Of a WebSocket message, as in geth."""
    response_bytes_max: int = 64 * 1024 * 1024
    """Of one response. The largest in the tests of execution-apis has 21 MB."""
    batch_items_max: int = 1_000
    batch_response_bytes_max: int = 25_000_000
    request_time_ms: int = 30_000
    """For a whole batch. The remaining items get error -32002."""
    call_time_ms: int = 5_000
    """For one eth_call, gas estimate or log search."""
    trace_time_ms: int = 25_000
    """For one trace. The client may set a lower limit."""
    traces_queued_max: int = 16
    calls_queued_max: int = 256
    """Calls that wait for the worker thread."""
    gas_cap: int = 50_000_000
    """Gas limit of an eth_call, as in geth."""
    logs_max: int = 100_000
    log_bytes_max: int = 24 * 1024 * 1024
    """Data of all logs in one response."""
    log_blocks_max: int = 1_000_000
    filters_max: int = 1_024
    filter_idle_ms: int = 300_000
    connections_max: int = 1_024
    subscriptions_max: int = 128
    """Per WebSocket connection."""


@frozen
class Backend:
    """The parts of the node that JSON-RPC methods use.

    ``peers()`` lists the connected peers. ``health()`` returns why the node should not be used, or None if it is fine.
    """

    chain: Chain
    pool: TxPool
    peers: Callable[[], Sequence[PeerInfo]]
    consensus: ConsensusFacts
    vm: VirtualMachine
    runtime: Runtime
    log: Log
    name: str
    version: str
    health: Callable[[], str | None] = lambda: None
    dev_keys: Mapping[Address, bytes] = field(default_factory=dict, repr=False)
    """Private keys of the accounts that the node signs for. Only a development chain has any."""
    limits: RpcLimits = field(default_factory=RpcLimits)
    ledger: Ledger | None = None
    """Of a development chain with blocks on demand."""
    pending_hash: bool = True
    """Whether the pending block has a hash; else it is null."""
    auto_impersonate: bool = False
    """Whether the node impersonates all accounts from its start."""


def canonical(chain: Chain, header: Header) -> bool:
    """Whether the block is on the canonical chain."""
    return chain.canonical_hash(header.number) == header.hash
