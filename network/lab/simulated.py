"""A network in virtual time: complete nodes in this process, with a simulated clock.

Everything depends on the seed: the same test with the same seed gives exactly the same run. Waiting takes no real time.
Each request takes a little virtual time; the test's own code between requests takes none.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, TypeVar

from evmesh.network.client import Ask, NodeClient, NodeUnreachable, ask_in_turn
from evmesh.network.cluster.fault_board import ActiveFault, Board
from evmesh.network.cluster.reports import Reports, heard
from evmesh.network.failures import BadInput, Disagreement, Failure, TimedOut
from evmesh.network.faults.kinds import BYZANTINE, CUTS, GONE_WITH_THE_PROCESS, Group, warn_of_lies_without_effect
from evmesh.network.faults.liar import LIES
from evmesh.network.faults.vocabulary import FaultAction, Plan
from evmesh.network.invariants import InvariantViolated
from evmesh.network.lab.defaults import manifest_of
from evmesh.network.lab.members import Node
from evmesh.network.lab.net import Net, Which
from evmesh.network.remote.reader import StateReader
from evmesh.network.simulator.clocks import SkewedClock
from evmesh.network.simulator.level2 import FaultDriver, blueprint_simulation
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.simulation import Simulation
from evmesh.node.types.engines import ENGINES

T = TypeVar("T")

LOG_LINES: Final = 30
STEP_MS: Final = 50
"""The time between two checks of a condition."""
CONNECT_MS: Final = 10_000
REQUEST_MS: Final = 20
"""The virtual time of a request, so that time passes for code that polls, as web3.py does for a receipt."""
FORK_SETTINGS: Final = ("fork_url", "fork_block_number", "fork_header", "fork_retries", "fork_rate", "fork_cache")
SETTINGS: Final = (
    *("nodes", "consensus", "block_time", "slots_per_epoch", "hardfork", "dev", "mining"),
    *FORK_SETTINGS,
)
"""The supported settings of the manifest. The others are about files and ports."""
_NEED_NO_PROCESS: Final = ("slow-node", "lost-disk", "torn-log")
"""The faults that a stopped node can get."""


class SimulatedClient(NodeClient):
    """Calls a node's JSON-RPC dispatcher directly, without a socket."""

    hint = "it was killed or paused; use restart() or resume()"

    def __init__(self, net: SimulatedNet, name: str) -> None:
        super().__init__("http://simulated", name)
        self._net = net

    def _exchange(self, verb: str, path: str, body: bytes | None) -> tuple[int, bytes]:
        return self._net.exchange(self.name, body)


class SimulatedNet(Net):
    """A network of simulated nodes. Only one thread can use it."""

    _ask: Ask = staticmethod(ask_in_turn)

    def __init__(
        self,
        scenario: Scenario,
        dev: bool = False,
        mining: bool | str = True,
        state: StateReader | None = None,
    ) -> None:
        """``dev``, ``mining``: as in a manifest. ``state``: of another chain, to start from; ``close`` closes it."""
        self._state = state
        self.simulation: Simulation = blueprint_simulation(scenario, dev=dev, mining=mining, state=state)
        self._driver = FaultDriver(self.simulation, scenario)
        accounts = self.simulation.blueprint.accounts
        super().__init__(
            [
                Node(index, name, None, SimulatedClient(self, name), accounts)
                for index, name in enumerate(self.simulation.names)
            ],
            accounts,
            self.simulation.blueprint.genesis.chain_id,
            scenario.block_time_ms,
        )
        self.simulation.start()

    @property
    def now_ms(self) -> int:
        """The virtual time since the start in milliseconds."""
        return self.simulation.now_ms

    @property
    def trace_hash(self) -> str:
        """A hash of all events so far, which is equal for equal runs."""
        return self.simulation.trace.hash

    @property
    def running(self) -> tuple[Node, ...]:
        """The nodes that can answer, without killed and paused ones."""
        live = self.simulation.live()
        return tuple(node for node in self.nodes if node.name in live)

    def exchange(self, name: str, body: bytes | None) -> tuple[int, bytes]:
        """A node's response to a request body. Raises NodeUnreachable."""
        if name not in self.simulation.live():
            raise NodeUnreachable(f"{name} does not answer", self[name].client.hint)
        if body is None:
            return 200, b"ok"
        self.sleep(REQUEST_MS / 1000)
        node = self.simulation.nodes.get(name)
        if node is None:
            raise NodeUnreachable(f"{name} ended just now", "restart() starts it again")
        return 200, self._judged(lambda: self.simulation.world.run(node.rpc.dispatcher.call(body), on=name))

    def _wait(self, condition: Callable[[], bool], seconds: float, what: str) -> None:
        deadline = self.now_ms + round(1000 * seconds)
        while True:
            with suppress(NodeUnreachable):
                if condition():
                    return
            if self.now_ms >= deadline:
                raise TimedOut(f"{what}: not within {seconds:g} simulated s")
            self.sleep(STEP_MS / 1000)

    def _reports(self) -> Reports | None:
        live = self.simulation.live()
        states = {node.name: "running" if node.name in live else "stopped" for node in self.nodes}
        states |= {name: "paused" for fault in self._driver.on if fault.kind == "pause" for name in fault.targets}
        board = Board(faults=tuple(ActiveFault(fault, 0) for fault in self._driver.on))
        clock = self.simulation.blueprint.genesis.clock(SkewedClock(self.simulation.world.loop, ""))
        rules, now_ms = self._driver.scenario, clock.now_ms()
        start = Reports(rules.engine, rules.block_time_ms, (), board, {}, now_ms)
        return heard(start, states, [node.client for node in self.running], True, self._ask)

    def _faults(self) -> Sequence[FaultAction]:
        return tuple(self._driver.on)

    def sleep(self, seconds: float) -> None:
        """Let virtual time pass."""
        self._check_open()
        self._judged(lambda: self.simulation.run_for(round(1000 * seconds)))

    def begin(self, fault: FaultAction) -> None:
        """Start a fault. Raises Failure."""
        if fault.kind == "twins":
            raise BadInput("a simulated network has its twins from the start or never", "use --evmesh-on=processes")
        if fault.what.group is Group.LINK:
            self._driver.begin(fault)
            return
        warn_of_lies_without_effect([fault.kind], self._driver.scenario.engine)
        for name in fault.targets:
            self._begin_on(name, dataclasses.replace(fault, targets=(name,)))

    def _begin_on(self, name: str, fault: FaultAction) -> None:
        """Start a fault on one node, as ``cluster/fault_hands.py`` does on a process."""
        if fault.kind == "restart":
            self._stop_and_start(name)
            return
        if fault.what.is_byzantine or fault.kind == "kill-between-effects":
            if name not in self.simulation.live():
                self._restart(self[name])
        elif fault.kind not in _NEED_NO_PROCESS and not self._is_up(name):
            raise Failure(f"{name} is not running", "restart() starts it")
        if fault.kind == "crash":
            self._end_on(name, ["pause"])
        elif fault.kind == "clock-offset":
            self._correct_clock(name, ["clock-offset", "clock-jump"])
        self._end_on(name, BYZANTINE if fault.what.is_byzantine else [fault.kind])
        self._driver.begin(fault)
        if fault.kind == "amnesia":
            self._wait_until_running(name)

    def end(self, fault: FaultAction) -> None:
        """End a fault. Raises Failure."""
        if fault.what.group is Group.LINK:
            self._driver.end(fault)
            return
        for name in fault.targets:
            if fault.what.group is Group.CLOCK and fault.what.lasts:
                self._correct_clock(name, ["clock-offset", "clock-jump", "clock-drift"])
            self._end_on(name, BYZANTINE if fault.what.is_byzantine else [fault.kind])

    def _correct_clock(self, name: str, kinds: Sequence[str]) -> None:
        """End these faults, and undo all jumps: the driver does not undo a jump when it ends one."""
        self._end_on(name, kinds)
        if jumped_ms := self.simulation.world.machines[name].offset_ms:
            self.simulation.world.jump_clock(name, -jumped_ms)

    def _end_on(self, name: str, kinds: Sequence[str]) -> None:
        """End the faults of these kinds on a node. If that starts the node, wait until it answers."""
        was_up = self._is_up(name)
        ended = [fault for fault in self._driver.on if fault.kind in kinds and name in fault.targets]
        if was_up and name not in self.simulation.nodes and any(fault.kind == "full-disk" for fault in ended):
            self.simulation.crash(name)  # it is still shutting down, and the driver would not start it again
            was_up = False
        for fault in ended:
            self._driver.end(fault)
        if self._is_up(name) and not was_up:
            self._wait_until_running(name)
        elif name in self.simulation.live() and any(fault.kind == "silent-voter" for fault in ended):
            self._stop_and_start(name)  # only a restart makes its engine send the votes that the lie dropped

    def _is_up(self, name: str) -> bool:
        return self.simulation.world.machines[name].is_up

    def _wait_until_running(self, name: str) -> None:
        self.wait_until(lambda: name in self.simulation.live(), what=f"{name} runs")

    def _stop_and_start(self, name: str) -> None:
        """Restart a node, and let it shut down properly first."""
        if name in self.simulation.live():
            self._judged(lambda: self.simulation.stop(name))
        self._restart(self[name])

    def _cut(self, faults: Sequence[FaultAction]) -> None:
        for fault in self._driver.on:
            if fault.kind in CUTS:
                self._driver.end(fault)
        for fault in faults:
            self._driver.begin(fault)

    def heal(self) -> None:
        """End all faults of connections: cuts, delays, losses. For killed nodes use ``restart``."""
        self._driver.heal_links()

    def _restart(self, node: Node) -> None:
        if self._is_up(node.name):
            self.simulation.crash(node.name)
        self._end_on(node.name, GONE_WITH_THE_PROCESS)
        if not self._is_up(node.name):
            self.simulation.start(node.name)
        self._wait_until_running(node.name)

    def honest(self, which: Which) -> None:
        """Make a lying node honest again."""
        self._end_on(self[which].name, BYZANTINE)

    def wait_connected(self) -> None:
        """Wait until each node is connected to all others. Raises TimedOut."""
        self.wait_until(lambda: len(self.running) == len(self), CONNECT_MS / 1000, "all nodes started")
        wanted = len(self) - 1
        self.wait_until(
            lambda: all(node.client.peer_count() >= wanted for node in self.nodes), CONNECT_MS / 1000, "all peers found"
        )

    def newest(self, lines: int = LOG_LINES) -> str:
        """The latest events, for error messages."""
        return "\n".join([f"--- trace {self.trace_hash[:16]}", *list(self.simulation.trace.newest)[-lines:]])

    def _close(self, check: bool) -> None:
        """Broken rules have raised an error at once."""
        self.simulation.close()
        if self._state is not None:
            self._state.close()

    def _judged(self, act: Callable[[], T]) -> T:
        try:
            return act()
        except InvariantViolated as broken:
            raise Disagreement(str(broken), f"the same again with seed {self.simulation.seed}") from broken


def start_simulated(settings: Mapping[str, Any], seed: int = 1) -> SimulatedNet:
    """Start a simulated network. Raises BadInput for settings that it does not support."""
    for key in settings:
        if key not in SETTINGS:
            raise BadInput(f"the simulator has no {key}", f"it takes {', '.join(SETTINGS)}")
    manifest = manifest_of(settings)
    if ENGINES[manifest.consensus].alone:
        raise BadInput(f"the simulator has no consensus {manifest.consensus}", "dev=True also makes blocks at once")
    names = manifest.node_names()
    scenario = Scenario(
        engine=manifest.consensus,
        seed=seed,
        nodes=manifest.nodes,
        block_time_ms=manifest.block_time,
        slot_ms=manifest.block_time if ENGINES[manifest.consensus].in_slots else 1000,
        slots_per_epoch=manifest.slots_per_epoch,
        hardfork=manifest.hardfork,
        delay_min_ms=2,
        delay_ms=10,
        keys=1,
    )
    # each engine is wrapped from the start, and is honest until it is told to lie
    lies = tuple(FaultAction(0, lie, (name,)) for name in names for lie in LIES)
    scenario = dataclasses.replace(scenario, faults=Plan(lies))
    state = (
        StateReader({key: settings[key] for key in FORK_SETTINGS if key in settings}) if manifest.is_forked else None
    )
    net = SimulatedNet(scenario, manifest.dev, manifest.mining, state)
    try:
        net.wait_connected()
    except BaseException:
        net.close()
        raise
    return net
