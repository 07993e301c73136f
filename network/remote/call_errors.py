"""Tells the errors of an executed call from those of the other chain's server.

The first kind is a result: the same call in the same block always has it. Servers use the same codes for both kinds, so
only the message shows which it is.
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
    "evm error",  # anvil and reth, for most halts
    "gas required exceeds allowance",
    "insufficient funds",
    "intrinsic gas too",
    "less than block base fee",
)


def call_error(method: str, code: Any, message: str, data: Any) -> CallReverted | CallFailed | None:
    """The result that a JSON-RPC error stands for; None if the server may have failed."""
    if method not in _EXECUTING or not isinstance(code, int):
        return None
    lowered = message.lower()
    # geth uses the error code of a revert only if the call has returned data
    if code == EXECUTION_REVERTED or lowered.startswith("execution reverted"):
        try:
            return CallReverted(from_data(data or "0x"))
        except ValueError:
            return None
    return CallFailed(code, message) if any(failure in lowered for failure in _FAILURES) else None
