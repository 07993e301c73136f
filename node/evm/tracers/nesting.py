"""Prepares traces for JSON: calls nest up to a thousand levels, and the JSON writer allows fewer."""

from __future__ import annotations

from typing import Any, Final

import orjson

from evmesh.node.evm.tracers.transaction_tracer import Json

PLAIN_DEPTH_MAX: Final = 48
"""The levels of calls that the JSON writer gets as Python objects."""


def to_json(value: Any) -> bytes:
    """A part of a trace as JSON. It is a copy, because orjson's result keeps its whole buffer of 4 KB or more."""
    return memoryview(orjson.dumps(value)).tobytes()


def writable(trace: Any) -> Any:
    """The trace in a form that the JSON writer accepts: deep calls are encoded first, from the inside out."""
    if not isinstance(trace, dict) or "calls" not in trace:
        if isinstance(trace, dict):
            return {name: writable(value) if isinstance(value, dict) else value for name, value in trace.items()}
        return trace
    waiting: list[tuple[Json, int]] = [(trace, 0)]
    deep: list[tuple[Json, int]] = []
    while waiting:
        call, depth = waiting.pop()
        if depth and depth % PLAIN_DEPTH_MAX == 0:
            deep.append((call, depth))
        waiting.extend((child, depth + 1) for child in call.get("calls", ()))
    deep.sort(key=lambda entry: entry[1])
    for call, _ in reversed(deep):
        call["calls"] = [orjson.Fragment(to_json(child)) for child in call.get("calls", ())]
        if not call["calls"]:
            del call["calls"]
    return trace
