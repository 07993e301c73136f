"""Finds the first instruction of a transaction that two nodes execute differently.

    a short transaction ─▶ compare all its steps
    a long one          ─▶ checksums of stretches ─▶ checksums of the steps in one stretch ─▶ compare two steps

Struct logs repeat the memory at each step, so some thousand steps can exceed a node's limit for a trace. Nodes of
earlier versions have no checksums.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import Any, Final

from evmesh.network.client import RpcError
from evmesh.network.findings import Json, Step, differences

STEPS: Final = {"enableMemory": True, "enableReturnData": True}
STRETCH: Final = 1_024
"""The number of steps between two checksums of a whole transaction."""
_COMPARED: Final = ("pc", "op", "gas", "depth", "stack", "memory", "storage", "returnData")

TraceBoth = Callable[[Json], list[Any]]
"""Traces the transaction on both nodes with these options. Raises RpcError if a node refuses."""
Logs = tuple[Sequence[str], Sequence[str]]
"""The hashes of the transaction's logs on both nodes."""


def find_step(trace: TraceBoth, logs: Logs | None) -> Step | None:
    """The instruction, or None if all have the same effect. ``logs``: None unless they differ. Raises RpcError."""
    try:
        first, second = (each["structLogs"] for each in trace(STEPS))
    except RpcError:
        return _by_checksums(trace, logs)
    step = _first_step(first, second)
    if step is not None or logs is None:
        return step
    emitting = _log_steps(first)
    if len(emitting) != len(logs[0]):  # transfers have logs without an instruction (EIP-7708)
        return _by_checksums(trace, logs)
    for index, (one, other) in zip(emitting, zip_longest(*logs), strict=False):
        if one != other:
            return _step(first, index, {"log": (one, other)})
    return None


def _by_checksums(trace: TraceBoth, logs: Logs | None) -> Step | None:
    chosen = {"firstStep": 0}
    for every in (STRETCH, 1):
        checksums = trace({"tracer": "checksumTracer", "tracerConfig": {**chosen, "every": every}})
        different = next((at for at, (one, other) in enumerate(zip_longest(*checksums)) if one != other), None)
        if different is None:
            return None
        last = chosen["firstStep"] + different * every
        chosen = {"firstStep": max(0, last - every), "lastStep": last}
    first, second = (each["structLogs"] for each in trace({**STEPS, **chosen}))
    step = _first_step(first, second)
    if step is None and first and first[0]["op"].startswith("LOG"):  # steps do not show logs
        pair = next((pair for pair in zip_longest(*logs or ()) if pair[0] != pair[1]), None)
        step = _step(first, 0, {} if pair is None else {"log": pair})
    return None if step is None else replace(step, index=chosen["firstStep"] + step.index)


def _first_step(first: Sequence[Json], second: Sequence[Json]) -> Step | None:
    """The first instruction with a different effect. Its effect is in the next step, its gas cost in its own."""
    for index, (a, b) in enumerate(zip_longest(first, second)):
        if a is None or b is None:
            return _step(first if a is not None else second, index - 1, {"goes on": (a is not None, b is not None)})
        before = differences(a, b, _COMPARED)
        if before:
            return _step(first, index - 1, before) if index else _step(first, 0, before)
        price = differences(a, b, ("gasCost", "refund", "error"))
        if price:
            return _step(first, index, price)
    return None


def _step(steps: Sequence[Json], index: int, differs: Mapping[str, tuple[Any, Any]]) -> Step:
    at = steps[max(0, index)]
    return Step(max(0, index), at["pc"], at["op"], at["depth"], differs)


def _log_steps(steps: Sequence[Json]) -> list[int]:
    """The indexes of the LOG instructions in successful calls."""
    held: list[list[int]] = [[]]
    for index, step in enumerate(steps):
        while len(held) > step["depth"]:
            inner = held.pop()
            if int(step["stack"][-1], 16):  # the call succeeded, so its logs count
                held[-1] += inner
        while len(held) < step["depth"]:
            held.append([])
        if step["op"].startswith("LOG") and "error" not in step:
            held[-1].append(index)
    return held[0]
