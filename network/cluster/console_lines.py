"""Finds in the nodes' logs what contracts say with console.log, and where calls fail.

Each entry is in the log of one node.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

from evmesh.network.cluster.readiness import log_start
from evmesh.network.cluster.run_directory import RunDirectory

_ENTRY: Final = re.compile(r"^\S+ INFO +\S+ (console\.log|call failed) (.*)$")
_FIELD: Final = re.compile(r'(\w+)=("(?:[^"\\]|\\.)*"|\S*)')
SAYS: Final = "console.log: "
CHUNK_BYTES: Final = 1024 * 1024
"""The maximum to read from one log at a time. Older text is skipped."""

Explain = Callable[[Any], tuple[str, list[str]]]
"""The reason of a failure and the lines of its stack (network/call_stack.py)."""


class GrowingLog:
    """The lines that are added to a log file."""

    def __init__(self, path: Path, first_byte: int | None = None) -> None:
        """``first_byte``: where to begin, by default at the end."""
        self.path = path
        self._read = _size(path) if first_byte is None else first_byte

    def new(self) -> list[str]:
        """The complete lines since the last call."""
        size = _size(self.path)
        if size < self._read:  # the network was started again
            self._read = 0
        if size == self._read:
            return []
        start = max(self._read, size - CHUNK_BYTES)
        with self.path.open("rb") as file:
            file.seek(start)
            whole, newline, _ = file.read(CHUNK_BYTES).rpartition(b"\n")
        self._read = start + len(whole + newline)
        return whole.decode("utf-8", "replace").split("\n") if newline else []


class ConsoleLines:
    """Reads the logs of one network's nodes."""

    def __init__(self, run: RunDirectory, explain: Explain, from_start: bool = False) -> None:
        """Begins at each node's last start. ``from_start``: include the entries of earlier runs."""
        self._explain = explain
        self._logs = [
            GrowingLog(run.log_file(name), 0 if from_start else log_start(run, name)) for name in run.node_names()
        ]

    def new(self) -> Iterator[str]:
        """The lines since the last call."""
        for log in self._logs:
            for line in log.new():
                if "console.log" in line or "call failed" in line:
                    yield from shown(line, self._explain)


def shown(line: str, explain: Explain) -> Iterator[str]:
    """A line of a text or JSON log as text for people, if a contract says something in it or a call fails."""
    event, fields = _read(line)
    if event == "console.log":
        yield f"{SAYS}{fields.get('text', '')}"
    elif event == "call failed":
        calls = None
        with contextlib.suppress(ValueError, RecursionError):
            calls = json.loads(str(fields.get("calls")))
        reason, stack = explain(calls)
        what = fields.get("method") or f"transaction {fields.get('tx')}"
        yield f"{what} failed: {reason or fields.get('why') or 'for an unknown reason'}"
        yield from (f"  {place}" for place in stack)


def readable(line: str, explain: Explain) -> list[str]:
    """A line of a log; for a failed call with its stack instead of positions in the code."""
    if " call failed " not in line or not (lines := [*shown(line, explain)]):
        return [line]
    return [f"{line.partition(' call failed ')[0]} {lines[0]}", *lines[1:]]


def _read(line: str) -> tuple[str, dict[str, Any]]:
    if line.startswith("{"):
        with contextlib.suppress(ValueError, RecursionError):
            record = json.loads(line)
            return (str(record.get("event")), record) if isinstance(record, dict) else ("", {})
    found = _ENTRY.match(line)
    if found is None:
        return "", {}
    fields = {}
    for name, value in _FIELD.findall(found[2]):
        fields[name] = value
        with contextlib.suppress(ValueError):
            fields[name] = json.loads(value) if value.startswith('"') else value
    return found[1], fields


def _size(log: Path) -> int:
    with contextlib.suppress(OSError):
        return log.stat().st_size
    return 0
