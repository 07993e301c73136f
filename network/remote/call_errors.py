"""Decides whether a JSON-RPC error means that a call has failed, or that the other chain's server has.

A failed call is a result and can be stored: the same call in the same block always fails. Servers use the same codes in
both cases, so the message decides.
"""

from __future__ import annotations

from typing import Any, Final

from evmesh.node.chain.pinned_facts import CallFailed, CallReverted
from evmesh.node.evm.outcome import HaltReason
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.json_rpc import EXECUTION_REVERTED

_EXECUTING: Final = (
    "eth_call",
    "eth_estimateGas",
    "eth_createAccessList",
    "eth_simulateV1",
    "debug_traceCall",
    "trace_call",
)
_FAILURES: Final = (
    *HaltReason,
    "evm error",  # anvil's message for a halt
    "gas required exceeds allowance",
    "insufficient funds",
    "intrinsic gas too",
    "less than block base fee",
)


def call_error(method: str, code: Any, message: str, data: Any) -> CallReverted | CallFailed | None:
    """The result that a JSON-RPC error stands for; None if the server may have failed."""
    if method not in _EXECUTING:
        return None
    lowered = message.lower()
    # geth uses the error code of a revert only if the call has returned data
    if code == EXECUTION_REVERTED or lowered.startswith("execution reverted"):
        try:
            return CallReverted(from_data(data or "0x"))
        except ValueError:
            return None
    if isinstance(code, int) and any(failure in lowered for failure in _FAILURES):
        return CallFailed(code, message)
    return None
