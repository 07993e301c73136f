"""A network of real processes, with the same supervisor, proxy, checks and faults as on the command line.

Each network has its own run directory and ports, so several can run at once. While it runs, ``evmesh status --network
NAME`` and all other commands work with it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from evmesh.network.call_stack import CallStacks
from evmesh.network.client import NodeClient
from evmesh.network.cluster import companion, fault_hands
from evmesh.network.cluster.console_lines import ConsoleLines, readable
from evmesh.network.cluster.nonces import sending_through
from evmesh.network.cluster.observer import states_of
from evmesh.network.cluster.process import tail
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.reports import Reports, take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import Supervisor
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.failures import Busy
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.lab.defaults import manifest_of, secret_of
from evmesh.network.lab.members import Node
from evmesh.network.lab.net import Net, Which
from evmesh.network.provision import begin, funded_accounts
from evmesh.network.say import say

START_TRIES: Final = 3
LOG_LINES: Final = 15


class ProcessNet(Net):
    """A network of node processes that belongs to this program."""

    def __init__(self, run: RunDirectory, supervisor: Supervisor, keep: bool = False) -> None:
        """``keep``: do not delete the run directory."""
        network = run.network()
        self.run = run
        self._supervisor = supervisor
        self._keep = keep
        accounts = funded_accounts(network)
        super().__init__(
            [
                Node(index, node.name, node.url, NodeClient(node.url, node.name), accounts)
                for index, node in enumerate(network.nodes)
            ],
            accounts,
            network.chain_id,
            network.block_time_ms,
        )

    @property
    def running(self) -> tuple[Node, ...]:
        """The nodes that can answer, without killed and paused ones."""
        states = states_of(self.run)
        return tuple(node for node in self.nodes if states.get(node.name) == "running")

    def _wait(self, condition: Callable[[], bool], seconds: float, what: str) -> None:
        wait_until(condition, seconds, what)
        companion.check_verdict(self.run)

    def _reports(self) -> Reports | None:
        return take_reports(self.run, times=True)

    @contextmanager
    def _sending_through(self, node: NodeClient, address: bytes, needs_nonce: bool) -> Iterator[None]:
        with sending_through(self.run, node, address, needs_nonce):
            yield

    def sleep(self, seconds: float) -> None:
        """Let time pass."""
        time.sleep(seconds)

    def begin(self, fault: FaultAction) -> None:
        """Start a fault. Raises Failure."""
        self._check_open()
        fault_hands.begin(self.run, fault)

    def end(self, fault: FaultAction) -> None:
        """End a fault. Raises Failure."""
        self._check_open()
        fault_hands.end(self.run, fault)

    def _cut(self, faults: Sequence[FaultAction]) -> None:
        self._check_open()
        fault_hands.cut(self.run, faults, "")

    def heal(self) -> None:
        """End all faults of connections: cuts, delays, losses. For killed nodes use ``restart``."""
        self._check_open()
        fault_hands.heal(self.run)

    def _restart(self, node: Node) -> None:
        fault_hands.restart(self.run, node.name, hard=True)
        node.client.close()

    def honest(self, which: Which) -> None:
        """Make a lying node honest again."""
        self._check_open()
        fault_hands.end_lies(self.run, self[which].name)

    def newest(self, lines: int = LOG_LINES) -> str:
        """The last lines of all logs, for error messages."""
        parts: list[str] = []
        explain = self._stacks().explain
        for node in self.nodes:
            parts.append(f"--- {self.run.log_file(node.name)}")
            for line in tail(self.run.log_file(node.name), lines):
                parts += readable(line, explain)
        return "\n".join(parts)

    def _stacks(self) -> CallStacks:
        running = self.running
        return CallStacks(self.contracts, running[0].client.call if running else None)

    def _close(self, check: bool) -> None:
        for line in ConsoleLines(self.run, self._stacks().explain, from_start=True).new():
            say(line)  # pytest shows it with the test that fails
        for node in self.nodes:
            node.client.close()
        try:
            if self._keep:
                self._supervisor.stop()
            else:
                self._supervisor.kill()  # no need to stop the nodes properly, because their files are deleted
            if check:
                companion.check_verdict(self.run)
        finally:
            if not self._keep:
                self.run.remove()


def start_processes(
    settings: Mapping[str, Any],
    server: WarmServer | None = None,
    seed: int | None = None,
    keep: bool = False,
    home: Path | None = None,
) -> ProcessNet:
    """Start a network with the settings of the manifest (``network/manifest.py``). Raises Failure.

    ``server``: a fork server that continues to run afterwards. ``seed``: determines the keys, and so the order of
    proposers. ``home``: the folder for its run directory.
    """
    manifest = manifest_of(settings)
    for tries_left in reversed(range(START_TRIES)):
        run = begin(manifest, seed=secret_of(seed), home=home)
        supervisor = Supervisor(run, shared_server=server)
        try:
            supervisor.start()
            supervisor.open_page()
            supervisor.wait_connected()
            supervisor.judge()
            return ProcessNet(run, supervisor, keep)
        except Busy:
            # another program has taken the port since the check
            supervisor.kill()
            run.remove()
            if not tries_left or "port" in settings or "p2p_port" in settings:
                raise
        except BaseException:
            supervisor.kill()
            run.remove()
            raise
    raise AssertionError("unreachable")
