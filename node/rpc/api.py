"""Api: the first argument of every JSON-RPC method. Holds the backend and the services that methods share."""

from __future__ import annotations

from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.block_lookup import BlockLookup
from evmesh.node.rpc.brief_calls import BriefCalls
from evmesh.node.rpc.call_blocks import CallBlocks
from evmesh.node.rpc.call_tables import CallTables
from evmesh.node.rpc.dev_ledger import LedgerDesk
from evmesh.node.rpc.dev_transactions import DevTransactions
from evmesh.node.rpc.dump_parts import OpenDumps
from evmesh.node.rpc.fee_oracle import FeeOracle
from evmesh.node.rpc.filters import Filters
from evmesh.node.rpc.log_search import LogSearch
from evmesh.node.rpc.pending import PendingBlocks
from evmesh.node.rpc.work_lane import WorkLane


@frozen
class Api:
    """The backend and shared services of one node. Create it with ``make_api``; call ``close`` at the end."""

    backend: Backend
    lane: WorkLane
    trace_lane: WorkLane
    """For traces and replays, which have a longer time limit."""
    brief: BriefCalls
    """For calls that are short enough for the event loop."""
    lane_tables: CallTables
    """For the other calls. Only functions that ``lane`` runs may use them."""
    call_blocks: CallBlocks
    blocks: BlockLookup
    pending: PendingBlocks
    dev: DevTransactions
    fees: FeeOracle
    log_search: LogSearch
    filters: Filters
    open_dumps: OpenDumps
    started_ms: int
    """Monotonic time at which the node started."""

    def close(self) -> None:
        """Unsubscribe from the chain and the pool."""
        self.filters.close()


def _desk(backend: Backend) -> DevTransactions:
    parts = (backend.chain, backend.pool, backend.name, backend.dev_keys)
    if backend.ledger is None:
        desk = DevTransactions(*parts, backend.runtime.clock)
    else:
        desk = LedgerDesk(*parts, backend.runtime, backend.ledger)
    desk.impersonates_all = backend.auto_impersonate
    return desk


def make_api(backend: Backend) -> Api:
    """Create the services for a backend. Needs a running event loop."""
    chain, limits, runtime = backend.chain, backend.limits, backend.runtime
    lane = WorkLane(runtime.workers, runtime.clock, limits.call_time_ms, limits.calls_queued_max)
    pending = PendingBlocks(chain, backend.pool, backend.vm, runtime.clock, lane, backend.ledger)
    blocks = BlockLookup(chain, lane, pending)
    return Api(
        backend=backend,
        lane=lane,
        trace_lane=WorkLane(runtime.workers, runtime.clock, limits.trace_time_ms, limits.traces_queued_max),
        brief=BriefCalls(runtime.clock, on_demand=backend.ledger is not None),
        lane_tables=CallTables(),
        call_blocks=CallBlocks(backend, blocks),
        blocks=blocks,
        pending=pending,
        dev=_desk(backend),
        fees=FeeOracle(chain, lane),
        log_search=LogSearch(chain, blocks, lane, limits, on_demand=backend.ledger is not None),
        filters=Filters(chain, backend.pool, runtime, lane, limits),
        open_dumps=OpenDumps(),
        started_ms=runtime.clock.monotonic_ms(),
    )
