"""eth: logs and filters."""

from __future__ import annotations

from typing import Any

from evmesh.node.rpc.api import Api
from evmesh.node.rpc.errors import invalid_params
from evmesh.node.rpc.log_criteria import LogCriteriaArgument
from evmesh.node.rpc.log_search import Answer
from evmesh.node.rpc.methods import method


@method("eth_getLogs")
def get_logs(api: Api, criteria: LogCriteriaArgument) -> Answer:
    """The matching logs of a range of blocks, or of one block."""
    return api.log_search.find(criteria)


@method("eth_newFilter")
def new_filter(api: Api, criteria: LogCriteriaArgument) -> str:
    """Create a filter for matching logs of new blocks. Returns its id."""
    first, last = criteria.first, criteria.last
    if isinstance(first, int) and isinstance(last, int) and first > last:
        raise invalid_params("invalid block range params")
    return api.filters.add(criteria)


@method("eth_newBlockFilter")
def new_block_filter(api: Api) -> str:
    """Create a filter for the hashes of new blocks. Returns its id."""
    return api.filters.add()


@method("eth_newPendingTransactionFilter")
def new_pending_transaction_filter(api: Api, full: bool = False) -> str:
    """Create a filter for transactions that enter the pool: their hashes, or with ``full`` the transactions."""
    return api.filters.add(pending=True, full=full)


@method("eth_getFilterChanges")
async def get_filter_changes(api: Api, filter_id: str) -> list[Any]:
    """The filter's results since the last poll. After some 50,000 logs, the other blocks wait for the next poll."""
    return await api.filters.changes(filter_id)


@method("eth_getFilterLogs")
def get_filter_logs(api: Api, filter_id: str) -> Answer:
    """All logs that match a log filter, including those of old blocks."""
    return api.log_search.find(api.filters.criteria(filter_id))


@method("eth_uninstallFilter")
def uninstall_filter(api: Api, filter_id: str) -> bool:
    """Delete a filter. False if there is none with this id."""
    return api.filters.remove(filter_id)
