"""Reads JSON from outside, with limits."""

from __future__ import annotations

import json
import sys
from typing import Any, Final

DEPTH_MAX: Final = 5_000
"""The maximum depth. Much deeper JSON crashes Python 3.11, and libraries such as py_ecc raise Python's own limit."""
GENESIS_BYTES_MAX: Final = 256 * 1024 * 1024


def loads(text: str | bytes, **options: Any) -> Any:
    """As ``json.loads``. Raises RecursionError if the nesting is too deep, ValueError if the text is not JSON."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(min(limit, DEPTH_MAX))
    try:
        return json.loads(text, **options)
    finally:
        sys.setrecursionlimit(limit)
