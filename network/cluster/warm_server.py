"""Starts a fork server early, requests nodes from it, and receives which have ended.

This module imports little, so that the server starts before a command loads anything else.
"""

from __future__ import annotations

import contextlib
import json
import os
import selectors
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from evmesh.network.cluster.start_limit import StartLimit
from evmesh.network.failures import Failure, TimedOut
from evmesh.network.patience import patient
from evmesh.node.runtime.own_program import own_program

DEFAULT_ENTRY: Final = "evmesh.network.faults.node_program:run"
BUSY_SECONDS: Final = 600.0
"""More than compiling the EVM takes on a slow or emulated machine."""
_EXIT_CODE_SECONDS: Final = 5.0
_LOG_TAIL_LINES: Final = 15


class WarmServer:
    """A fork server process. It imports modules while the caller prepares files."""

    def __init__(self, entry: str = DEFAULT_ENTRY) -> None:
        # error output goes to a pipe, which is read if the start fails
        self._errors_read, errors_write = os.pipe()
        os.set_blocking(self._errors_read, False)
        self._process = subprocess.Popen(
            own_program("evmesh.network.cluster.fork_server", entry),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors_write,
            start_new_session=True,
        )
        os.close(errors_write)
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._requests = self._process.stdin
        self._replies = self._process.stdout
        os.set_blocking(self._replies.fileno(), False)
        self._buffer = b""
        self._used = False
        self._events: list[dict[str, Any]] = []
        self._exit_codes: dict[int, int | None] = {}
        """For each pid that the server has started: its exit code, or None until the server reports it."""
        self.report: Callable[[str], None] = lambda line: None
        """Called with a message if something takes long in the server."""

    @property
    def alive(self) -> bool:
        """Whether the server's process runs."""
        return self._process.poll() is None

    def start(
        self, node: str, config: Path, output: Path, log: Path, entry: str | None = None, run: Path | None = None
    ) -> None:
        """Request a node, or the program ``entry``. The event ``started`` follows. Raises Failure.

        ``run``: the directory of its network. While the new process runs, ``close`` stops all nodes of that network.
        """
        request = {"op": "start", "node": node, "config": str(config), "output": str(output), "log": str(log)}
        if entry is not None:
            request["entry"] = entry
        if run is not None:
            request["run"] = str(run)
        self._used = True
        self._send(request)

    def pid_of(self, node: str, seconds: float | None = None) -> int:
        """The pid of a requested node. Raises Failure, TimedOut."""
        limit = StartLimit(seconds)
        while True:
            for event in self._events:
                if event["op"] == "started" and event["node"] == node:
                    self._events.remove(event)
                    return int(event["pid"])
            if any(event["op"] == "busy" for event in self._events):
                self._events = [event for event in self._events if event["op"] != "busy"]
                limit.allow(BUSY_SECONDS)
            if limit.passed([self._process.pid]):
                raise TimedOut(f"{node} was not started within {limit.waited:.3g} s", "the machine may be overloaded")
            self._read(0.05)

    def ended(self, wait_seconds: float = 0.0) -> list[dict[str, Any]]:
        """The nodes that have ended since the last call: node, pid, code."""
        self._read(wait_seconds)
        found = [event for event in self._events if event["op"] == "exited"]
        self._events = [event for event in self._events if event["op"] != "exited"]
        return found

    def exit_code(self, pid: int) -> int | None:
        """The exit code of a process that has ended. None if the server did not start it, or does not report in time.

        It waits, because the caller may see that the process has ended before the server reports it.
        """
        deadline = time.monotonic() + patient(_EXIT_CODE_SECONDS)
        with contextlib.suppress(Failure):  # the server was killed, too
            while pid in self._exit_codes and self._exit_codes[pid] is None and time.monotonic() < deadline:
                self._read(0.05)
        return self._exit_codes.pop(pid, None)

    def detach(self) -> None:
        """End the server, and leave its nodes running."""
        self._send({"op": "detach"})
        self.close()

    def close(self) -> None:
        """End the server and its remaining nodes. Does nothing if it has ended."""
        if self._errors_read < 0:
            return
        if not self._used:
            self._process.kill()  # no node depends on it, so do not wait for its imports
        for pipe in (self._requests, self._replies):
            with contextlib.suppress(BrokenPipeError):  # it has ended already
                pipe.close()
        try:
            self._process.wait(patient(5))
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        os.close(self._errors_read)
        self._errors_read = -1

    def _send(self, message: dict[str, Any]) -> None:
        try:
            self._requests.write(json.dumps(message).encode() + b"\n")
            self._requests.flush()
        except BrokenPipeError:
            raise self._broken() from None

    def _read(self, wait_seconds: float) -> None:
        with selectors.DefaultSelector() as selector:  # select() fails in a program with over 1,024 open files
            selector.register(self._replies, selectors.EVENT_READ)
            if not selector.select(wait_seconds):
                return
        chunk = os.read(self._replies.fileno(), 65_536)
        if not chunk:
            raise self._broken()
        self._buffer += chunk
        while b"\n" in self._buffer:
            line, self._buffer = self._buffer.split(b"\n", 1)
            event = json.loads(line)
            if event["op"] == "busy":
                self.report(event["line"])
            else:
                self._exit_codes[event["pid"]] = event.get("code")
            self._events.append(event)

    def _broken(self) -> Failure:
        code = self._process.wait(patient(5))
        try:
            errors = os.read(self._errors_read, 65_536).decode("utf-8", "replace")
        except BlockingIOError:
            errors = ""
        lines = errors.splitlines()[-_LOG_TAIL_LINES:]
        if code < 0:
            hint = "try again; if it happens again, check the free memory, and the installation with: evmesh doctor"
            return Failure(f"the process that starts the nodes has ended{exit_words(code)}", hint, lines)
        return Failure("the node program could not be loaded", "check the installation with: evmesh doctor", lines)


def exit_words(code: int | None) -> str:
    """How a process ended, in brackets; empty if that is unknown."""
    if code is None:
        return ""
    return f" (killed by signal {-code})" if code < 0 else f" (exit code {code})"
