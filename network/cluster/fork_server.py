"""Starts nodes quickly: imports the modules once, and then makes a fork for each node.

A node needs a few hundred milliseconds for imports, so four nodes on two cores would need a second. The server imports
the modules once, while the supervisor still writes files, and all nodes share this memory. Each node is a process with
its own session. It runs the same function as the program network/faults/node_program.py. If forks are not safe
(node/runtime/platform/processes.py), the server starts that program instead.

The supervisor and the server exchange JSON lines over standard input and output:

    → {"op": "start", "node": "n0", "config": "…/node.toml", "output": "…/node.out", "log": "…/node.log"}
      ("entry": "module:run" selects another program; without a fork, ``run`` of that module is called;
       "run": "…" is the run directory of its network)
    ← {"op": "started", "node": "n0", "pid": 4711}
    ← {"op": "busy", "line": "compiling …"}                        it takes longer, with the reason
    ← {"op": "exited", "node": "n0", "pid": 4711, "code": 1}      (negative: the number of a signal)
    → {"op": "detach"}                                             ends this process, but not the nodes

If the input ends without a detach, the supervisor has died. The server then stops its child processes. It also
stops all other nodes of their networks, such as those that ``evmesh restart`` has started.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import json
import os
import select
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from evmesh.network.cluster import process
from evmesh.network.cluster.warm_server import DEFAULT_ENTRY
from evmesh.node.evm.native import choice, object_file
from evmesh.node.evm.native.object_file import NativeUnavailable
from evmesh.node.runtime.own_program import own_program
from evmesh.node.runtime.platform import processes

RunNode = Callable[[Path], int]

PRELOADED = ("evmesh.network.cluster.link_process", "evmesh.network.cluster.judge_process", "encodings.idna")
"""Programs that each network starts, and the codec that Python loads in each process for the first host name."""


def load_entry(entry: str) -> RunNode:
    """The function ``module:name``. It runs a node until it stops, and returns its exit code."""
    module, _, name = entry.partition(":")
    function: RunNode = getattr(importlib.import_module(module), name)
    return function


class ForkServer:
    """Makes forks on request, and reports processes that have ended."""

    def __init__(self, requests: int, replies: int, entry: str) -> None:
        """``entry``: the function to run if a request has none."""
        self._entry = entry
        self._requests = requests
        self._replies = replies
        self._buffer = b""
        self._nodes: dict[int, dict[str, Any]] = {}
        """For each pid that still runs: the request that started it."""
        self._wake_read, self._wake_write = os.pipe()
        os.set_blocking(self._wake_read, False)
        os.set_blocking(self._wake_write, False)

    def serve(self) -> tuple[str, Path] | None:
        """Run until the end. Returns None in the server. In a new fork it returns its function and configuration."""
        signal.signal(signal.SIGCHLD, self._on_child)
        signal.set_wakeup_fd(self._wake_write, warn_on_full_buffer=False)
        while True:
            readable, _, _ = select.select([self._requests, self._wake_read], [], [])
            if self._wake_read in readable:
                with contextlib.suppress(BlockingIOError):
                    os.read(self._wake_read, 4096)
                self._report_ended()
            if self._requests not in readable:
                continue
            chunk = os.read(self._requests, 65_536)
            if not chunk:
                self._stop_nodes()
                return None
            self._buffer += chunk
            while b"\n" in self._buffer:
                line, self._buffer = self._buffer.split(b"\n", 1)
                request = json.loads(line)
                if request["op"] == "detach":
                    return None
                if self._start(request):
                    return self._entry_of(request), Path(request["config"])

    @staticmethod
    def _on_child(number: int, frame: FrameType | None) -> None:
        """Do nothing. The signal wakes the server through a file descriptor, but only if it has a handler."""

    def _entry_of(self, request: dict[str, Any]) -> str:
        return str(request.get("entry", self._entry))

    def _start(self, request: dict[str, Any]) -> bool:
        """Make a fork or start a program. Returns True in the new fork."""
        if processes.NODES_ARE_FORKS:
            pid = os.fork()
            if pid == 0:
                self._become_node(request)
                return True
        else:
            command = own_program(self._entry_of(request).partition(":")[0], request["config"])
            pid = process.spawn(command, Path(request["output"]), Path(request["log"]))
        self._nodes[pid] = request
        self._reply({"op": "started", "node": request["node"], "pid": pid})
        return False

    def _become_node(self, request: dict[str, Any]) -> None:
        """In a new fork: replace the signals, pipes, session and name of the server."""
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        os.setsid()
        for descriptor in (self._requests, self._replies, self._wake_read, self._wake_write):
            with contextlib.suppress(OSError):
                os.close(descriptor)
        append = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        for descriptor, path, flags in (
            (0, os.devnull, os.O_RDONLY),
            (1, request["output"], os.O_WRONLY | os.O_CREAT | os.O_TRUNC),
            (2, request["log"], append),
        ):
            opened = os.open(path, flags, 0o644)
            if opened != descriptor:
                os.dup2(opened, descriptor)
                os.close(opened)
        sys.stdout = open(1, "w", encoding="utf-8", buffering=1, closefd=False)  # noqa: SIM115 - never closed
        processes.take_name(f"evmesh {request['node']}")

    def _report_ended(self) -> None:
        while self._nodes:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            node = self._nodes.pop(pid, {}).get("node", "?")
            self._reply({"op": "exited", "node": node, "pid": pid, "code": os.waitstatus_to_exitcode(status)})

    def _stop_nodes(self) -> None:
        for pid in self._nodes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
                os.kill(pid, signal.SIGCONT)  # a paused node could not handle the signal
        for directory in {request["run"] for request in self._nodes.values() if "run" in request}:
            process.ask_to_stop(record for record in _running_in(Path(directory)) if record.pid not in self._nodes)

    def _reply(self, message: dict[str, Any]) -> None:
        _tell(self._replies, message)


def _running_in(directory: Path) -> list[process.ProcessRecord]:
    from evmesh.network.cluster import byzantine
    from evmesh.network.cluster.run_directory import RunDirectory

    return byzantine.nodes_and_twins(RunDirectory(directory))


def _tell(replies: int, message: dict[str, Any]) -> None:
    with contextlib.suppress(BrokenPipeError):  # the supervisor has died; the input will end, too
        os.write(replies, json.dumps(message).encode() + b"\n")


def prepare_machine(say: Callable[[str], None]) -> None:
    """Compile the native EVM before the nodes start, and load it, so that forks share its memory.

    If that is not possible, the nodes report it.
    """
    with contextlib.suppress(choice.NoSuchMachine, NativeUnavailable, OSError):
        if choice.from_environment() is choice.Evm.PLAIN:
            return
        if processes.NODES_ARE_FORKS:
            choice.machine(choice.Evm.NATIVE, say)
        else:
            object_file.prepare(say)


def main(entry: str = DEFAULT_ENTRY) -> int:
    """Run the server on standard input and output, and each node in a fork."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the supervisor handles Ctrl-C
    # output of the nodes must not be mixed with replies
    requests, replies = os.dup(0), os.dup(1)
    os.dup2(2, 1)
    gc.disable()  # imports make many objects and hardly any garbage
    if processes.NODES_ARE_FORKS:
        for module in (entry.partition(":")[0], *PRELOADED):
            importlib.import_module(module)
        X25519PrivateKey.from_private_bytes(bytes(32))  # the first key sets up OpenSSL, which each node would repeat
    prepare_machine(lambda line: _tell(replies, {"op": "busy", "line": line}))
    gc.freeze()  # so that the garbage collector does not change, and so copy, the shared pages
    gc.enable()
    child = ForkServer(requests, replies, entry).serve()
    if child is None:
        os._exit(0)  # the supervisor waits, and Python would first free all modules one by one
    named, config = child
    return load_entry(named)(config)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:2]))
