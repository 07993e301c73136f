"""Measures what a call allocates. Unlike its time, that is the same on every machine."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable


def peak_bytes(function: Callable[..., object], *arguments: object) -> int:
    """The most memory that the call has held at once."""
    tracemalloc.start()
    try:
        function(*arguments)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
