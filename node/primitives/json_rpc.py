"""The error codes of JSON-RPC 2.0 and the size limit of a request, which servers and clients share."""

from __future__ import annotations

from typing import Final

PARSE_ERROR: Final = -32700
INVALID_REQUEST: Final = -32600
METHOD_NOT_FOUND: Final = -32601
INVALID_PARAMS: Final = -32602
INTERNAL_ERROR: Final = -32603
EXECUTION_REVERTED: Final = 3
"""From the execution-apis."""

HTTP_BYTES_MAX: Final = 5 * 1024 * 1024
"""The longest body of a request, as in geth."""
