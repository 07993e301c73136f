"""Waits for processes and chains, with time limits: for the ready line, peers, a height, finality."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping
from typing import Final

from evmesh.network.client import NodeClient, NodeUnreachable
from evmesh.network.cluster.process import ProcessRecord, alive_of, tail
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.start_limit import StartLimit
from evmesh.network.failures import EXIT_BUSY, Busy, Failure, TimedOut
from evmesh.network.patience import patient
from evmesh.node.primitives.frozen import frozen

LOG_TAIL_LINES: Final = 15
EXIT_SECONDS: Final = 1.0
"""How long to wait for the exit code of a node that has ended, because only ``watch`` may know it."""
_LOG_START_FILE: Final = ".log-start"
_POLL_SECONDS: Final = 0.01
_ALIVE_SECONDS: Final = 0.25
"""Time between two checks whether starting nodes still run. On macOS a check takes processor time away from them."""


@frozen
class ReadyLine:
    """The line that a node prints when it is ready."""

    http: str
    p2p: str
    node_id: str


def parse_ready(line: str) -> ReadyLine | None:
    """Parse ``ready http=http://127.0.0.1:8545 p2p=127.0.0.1:30303 id=<hex>``. None for other lines."""
    words = line.split()
    if not words or words[0] != "ready":
        return None
    fields = dict(word.split("=", 1) for word in words[1:] if "=" in word)
    if not {"http", "p2p", "id"} <= fields.keys():
        return None
    return ReadyLine(fields["http"], fields["p2p"], fields["id"])


def prepare_start(run: RunDirectory, node: str) -> None:
    """Delete the ready line of a node's previous run, and note where the log of its next run begins."""
    run.require_node_dir(node)
    run.output_file(node).unlink(missing_ok=True)
    run.disposable_file.unlink(missing_ok=True)  # a user who starts a node again wants to keep the network
    log = run.log_file(node)
    log.with_name(_LOG_START_FILE).write_text(str(log.stat().st_size if log.exists() else 0), "ascii")


def log_start(run: RunDirectory, node: str) -> int:
    """The size of a node's log at the node's last start."""
    try:
        return int(run.log_file(node).with_name(_LOG_START_FILE).read_bytes())
    except (OSError, ValueError):
        return 0


def _log_tail(run: RunDirectory, node: str) -> list[str]:
    """The last lines that a node has logged since its start."""
    return tail(run.log_file(node), LOG_TAIL_LINES, log_start(run, node))


def read_ready(run: RunDirectory, node: str) -> ReadyLine | None:
    """The ready line that a node has printed, or None."""
    for line in tail(run.output_file(node), 50):
        ready = parse_ready(line)
        if ready is not None:
            return ready
    return None


def startup_failure(run: RunDirectory, node: str, what: str, code: int | None = None) -> Failure:
    """The error for a node that has ended, with the reason and the end of its log. Keeps the exit code 5."""
    printed = [line for line in tail(run.output_file(node), 3) if parse_ready(line) is None]
    lines = _log_tail(run, node) + printed
    kind = Busy if code == EXIT_BUSY else Failure
    return kind(f"{node} {what}", f"its whole log: {run.log_file(node)}", lines, node=node)


def wait_ready(
    run: RunDirectory,
    records: Mapping[str, ProcessRecord],
    seconds: float | None = None,
    watch: Callable[[], None] = lambda: None,
) -> dict[str, ReadyLine]:
    """Wait for the ready lines of all nodes. Calls ``watch`` repeatedly, which can raise an error.

    Raises Failure, TimedOut.

    Without ``seconds`` it waits as long as the nodes work (StartLimit).
    """
    limit = StartLimit(seconds)
    ready: dict[str, ReadyLine] = {}
    ended: dict[str, float] = {}
    looked = 0.0
    while True:
        watch()
        ready |= {node: line for node in records if node not in ready and (line := read_ready(run, node)) is not None}
        if len(ready) == len(records):
            return ready
        missing = [node for node in records if node not in ready]
        if limit.waited > looked + _ALIVE_SECONDS:
            looked, alive = limit.waited, alive_of(records)
            for node in missing:
                if node not in alive and looked > ended.setdefault(node, looked) + EXIT_SECONDS:
                    raise startup_failure(run, node, "stopped while it was starting")
        if limit.passed([records[node].pid for node in missing]):
            log = run.log_file(missing[0])
            lines = _log_tail(run, missing[0])
            raise TimedOut(f"{', '.join(missing)} not ready after {limit.waited:.3g} s", f"see {log}", lines)
        time.sleep(_POLL_SECONDS if limit.waited < 0.5 else 5 * _POLL_SECONDS)  # leave the processor to the nodes


def wait_until(condition: Callable[[], bool], seconds: float, what: str) -> None:
    """Wait until the condition is true. A node that does not answer counts as False. Raises TimedOut."""
    seconds = patient(seconds)
    deadline = time.monotonic() + seconds
    while True:
        try:
            if condition():
                return
        except NodeUnreachable:
            pass
        if time.monotonic() > deadline:
            raise TimedOut(f"{what}: not within {seconds:g} s", "evmesh status shows the head of each node")
        time.sleep(_POLL_SECONDS)


def wait_height(client: NodeClient, height: int, seconds: float, tag: str = "latest") -> None:
    """Wait until a node's latest (or finalized) block has at least this number."""
    wait_until(lambda: client.block_number(tag) >= height, seconds, f"{client.url}: {tag} block {height}")


def wait_peers(clients: list[NodeClient], peers: int, seconds: float) -> bool:
    """Wait until each node has ``peers`` peers. Returns False after the time limit."""
    with contextlib.suppress(TimedOut):
        wait_until(lambda: all(client.peer_count() >= peers for client in clients), seconds, "peers")
        return True
    return False
