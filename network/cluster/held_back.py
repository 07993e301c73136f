"""Reads from ``evmesh_status`` what a node holds back: transactions that it leaves out, and what waits for state.

Neither is a fault of the network, but each can keep the next block from coming. The judge loads this file at each
start, so the file imports nothing of the diagnosis.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any


def reason_for_no_block(status: Mapping[str, Any]) -> str:
    """Why the node may make no block, although it has no fault. Empty if it holds back nothing that stops blocks."""
    automine = status.get("decided", {}).get("mining") == "demand"  # only then does a block need a transaction
    if missing := [entry for entry in status.get("missingState", ()) if automine or entry["transaction"] is None]:
        return f"waiting for the other chain: {why_missing(missing)}"
    if automine and (left_out := status.get("leftOut")):
        return f"leaving out {left_out[0]['transaction']}, because it {left_out[0]['problem']}"
    return ""


def why_missing(entries: Iterable[Mapping[str, Any]]) -> str:
    """The first error in these entries of ``missingState``. Without one, the other chain's node is only slow."""
    return next((str(entry["problem"]) for entry in entries if entry["problem"]), "no answer yet")
