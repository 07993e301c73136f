"""Metrics of the node: head, blocks, execution times, reorganisations, consensus. service.py has those of requests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from evmesh.node.chain.feed import Executed, Finalized, NewHead, News
from evmesh.node.consensus.summary import summary_of
from evmesh.node.rpc.backend import Backend
from evmesh.node.telemetry.metrics import Metrics

EXECUTION_BOUNDS: Final = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0)
"""Seconds."""
DEPTH_BOUNDS: Final = (1, 2, 3, 5, 8, 13, 21, 34, 55)
"""Blocks."""
CONSENSUS_NUMBERS: Final = {
    "height": "Height that consensus decides about.",
    "round": "Round of that height.",
    "slot": "Slot that consensus is in.",
    "epoch": "Epoch that consensus is in.",
    "evidence": "Contradicting statements that no block holds yet.",
}
"""Fields of evmesh_consensus with a metric each. Every engine has some of them."""
REQUEST_KINDS_MAX: Final = 256
"""So many combinations of method, time and outcome can wait for a scrape."""


class RequestMetrics:
    """Counts JSON-RPC requests. Most have the same method, time and outcome, so equal ones are added together later."""

    def __init__(self, metrics: Metrics) -> None:
        self._requests = metrics.counter(
            "evmesh_rpc_requests_total", "JSON-RPC requests by method.", ("method", "outcome")
        )
        self._durations = metrics.histogram(
            "evmesh_rpc_duration_seconds", "Time to answer a JSON-RPC request.", ("method",)
        )
        self._counts: dict[tuple[str, int, bool], int] = {}
        metrics.before_scrape.append(self._add_counts)

    def observe(self, method: str, elapsed_ms: int, succeeded: bool) -> None:
        """Count a request that has ended."""
        kind = method, elapsed_ms, succeeded
        try:
            self._counts[kind] += 1
        except KeyError:
            if len(self._counts) >= REQUEST_KINDS_MAX:
                self._add_counts()
            self._counts[kind] = 1

    def _add_counts(self) -> None:
        counts, self._counts = self._counts, {}
        for (method, elapsed_ms, succeeded), count in counts.items():
            self._requests.add(count, method, "ok" if succeeded else "error")
            self._durations.observe(elapsed_ms / 1000, method, count=count)


def register_node_metrics(metrics: Metrics, backend: Backend) -> None:
    """Register gauges, which are read at every scrape, and counters, which events of the chain update."""
    chain = backend.chain
    for mark in ("head", "safe", "finalized"):
        metrics.gauge(
            f"evmesh_{mark}_block_number",
            f"Height of the {mark} block.",
            read=lambda mark=mark: getattr(chain, mark).number,  # type: ignore[misc]
        )
    metrics.gauge("evmesh_head_gas_used", "Gas used by the head block.", read=lambda: chain.head.gas_used)
    metrics.gauge("evmesh_head_timestamp_seconds", "Time of the head block.", read=lambda: chain.head.timestamp)
    metrics.gauge("evmesh_peers", "Connected peers.", read=lambda: len(backend.peers()))
    metrics.gauge("evmesh_pool_pending", "Executable transactions in the pool.", read=lambda: backend.pool.status()[0])
    metrics.gauge("evmesh_pool_queued", "Transactions that wait for a gap.", read=lambda: backend.pool.status()[1])
    for name, help_text in CONSENSUS_NUMBERS.items():
        metrics.gauge(
            f"evmesh_consensus_{name}",
            help_text,
            read=lambda name=name: _number(summary_of(backend.consensus).get(name)),  # type: ignore[misc]
        )
    _register_event_metrics(metrics, backend)


def _number(fact: object) -> Mapping[tuple[str, ...], float]:
    """The sample for a field: its number or the length of its list; none if the engine does not have the field."""
    if isinstance(fact, int) and not isinstance(fact, bool):
        return {(): fact}
    return {(): len(fact)} if isinstance(fact, list | tuple | dict) else {}


def _register_event_metrics(metrics: Metrics, backend: Backend) -> None:
    blocks = metrics.counter("evmesh_blocks_total", "Blocks that became canonical here.")
    transactions = metrics.counter("evmesh_transactions_total", "Transactions of blocks that became canonical here.")
    gas = metrics.counter("evmesh_gas_total", "Gas of blocks that became canonical here; its rate is gas a second.")
    finalized = metrics.counter("evmesh_finalizations_total", "Times that the finalized mark moved.")
    depths = metrics.histogram(
        "evmesh_reorganisation_depth_blocks", "Blocks undone by a reorganisation.", bounds=DEPTH_BOUNDS
    )
    durations = metrics.histogram(
        "evmesh_block_execution_seconds", "Time to execute or build a block.", ("kind",), bounds=EXECUTION_BOUNDS
    )

    def on_news(news: News) -> None:
        if isinstance(news, NewHead):
            blocks.add(len(news.added))
            transactions.add(sum(block.transaction_count for block in news.added))
            gas.add(sum(block.header.gas_used for block in news.added))
            if news.removed:
                depths.observe(len(news.removed))
        elif isinstance(news, Executed):
            durations.observe(news.elapsed_ms / 1000, "built" if news.built else "executed")
        elif isinstance(news, Finalized):
            finalized.add()

    backend.chain.feed.subscribe(on_news)
