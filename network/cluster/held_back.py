"""Reads from ``evmesh_status`` what a node holds back: transactions that it leaves out, and what waits for state.

Neither is a fault of the network, but each can keep the next block from coming.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from evmesh.network.cluster.causes import Cause
from evmesh.network.cluster.reports import Reports, listed


def reason_for_no_block(status: Mapping[str, Any]) -> str:
    """What a node with this status holds back, if that can stop the chain; else empty."""
    automine = status.get("decided", {}).get("mining") == "demand"  # other blocks do not wait for a transaction
    if missing := [entry for entry in status.get("missingState", ()) if automine or entry["transaction"] is None]:
        return f"waiting for the other chain: {_why_missing(missing)}"
    if automine and (left_out := status.get("leftOut")):
        return f"leaving out {left_out[0]['transaction']}, because it {left_out[0]['problem']}"
    return ""


def causes_for_no_block(reports: Reports) -> list[Cause]:
    """``reason_for_no_block`` of all nodes. Nodes with the same reason are combined."""
    found: dict[str, list[str]] = {}
    for report in reports.answering:
        if reason := reason_for_no_block(report.status):
            found.setdefault(reason, []).append(report.name)
    return [Cause(tuple(names), reason) for reason, names in found.items()]


def reason_for_transaction(reports: Reports, transaction_hash: str) -> str | None:
    """Why nodes hold a transaction back, as a sentence without its subject; or None."""

    def by_node(key: str) -> dict[str, Mapping[str, Any]]:
        return {
            report.name: entry
            for report in reports.answering
            for entry in report.status.get(key, ())
            if entry["transaction"] == transaction_hash
        }

    if found := by_node("leftOut"):
        problem = next(iter(found.values()))["problem"]
        return f"is left out of blocks by {listed(found)}, because it {problem}: replace it by one with its nonce."
    if found := by_node("missingState"):
        return f"waits for the other chain: {_why_missing(found.values())}."
    return None


def _why_missing(entries: Iterable[Mapping[str, Any]]) -> str:
    return next((str(entry["problem"]) for entry in entries if entry["problem"]), "its node has not answered yet")
