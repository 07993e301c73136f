"""JSON-RPC errors with geth's codes and messages, which client libraries compare.

A method raises RpcError for errors that the client should see. Any other exception is a bug: the dispatcher logs it and
returns only "internal error".
"""

from __future__ import annotations

from typing import Any, Final

from evmesh.node.evm.outcome import Outcome, Revert
from evmesh.node.evm.revert_reason import revert_reason
from evmesh.node.evm.tracers.words import failure
from evmesh.node.primitives.json_rpc import EXECUTION_REVERTED, INVALID_PARAMS

SERVER_ERROR: Final = -32000
"""geth's general code, for example for transactions that the pool rejects and for unknown blocks."""
RESOURCE_NOT_FOUND: Final = -32001
"""EIP-1474."""
TIMED_OUT: Final = -32002
RESPONSE_TOO_LARGE: Final = -32003
LIMIT_EXCEEDED: Final = -32005
"""EIP-1474: the request exceeds a limit of this node."""


class RpcError(Exception):
    """An error for the client. ``data`` holds, for a revert, the returned bytes as hex."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.data = data

    def to_json(self) -> dict[str, Any]:
        """The error object. Without data it has no ``data`` field: web3.py would read null as a revert."""
        answer: dict[str, Any] = {"code": self.code, "message": self.message}
        if self.data is not None:
            answer["data"] = self.data
        return answer


def invalid_params(message: str) -> RpcError:
    """The error for parameters that do not fit the method."""
    return RpcError(INVALID_PARAMS, message)


def refused(message: str) -> RpcError:
    """The error for a valid request that this node cannot carry out (SERVER_ERROR)."""
    return RpcError(SERVER_ERROR, message)


def response_too_large() -> RpcError:
    """The error for a response above the node's limit, as in geth."""
    return RpcError(RESPONSE_TOO_LARGE, "response too large")


def execution_reverted(output: bytes) -> RpcError:
    """The error for a revert: the reason in the message if the output contains one, and the output in ``data``."""
    reason = revert_reason(output)
    message = "execution reverted" if reason is None else f"execution reverted: {reason}"
    return RpcError(EXECUTION_REVERTED, message, "0x" + output.hex())


def successful_output(outcome: Outcome) -> bytes:
    """The output of a successful execution. Raises RpcError for a revert or an exceptional halt."""
    if isinstance(outcome, Revert):
        raise execution_reverted(outcome.output)
    problem = failure(outcome)
    if problem:
        raise refused(problem)
    return outcome.output
