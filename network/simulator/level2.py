"""A scenario on whole nodes: RPC dispatch, framing, sync, real EVM and disks, under virtual time.

Faults mean the same as at level 1 and on real processes; exceptions are documented where they are made. Drift
changes only the wall clock, and twins hear everybody.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from evmesh.network.faults.kinds import Group
from evmesh.network.faults.liar import LIES, Liar
from evmesh.network.faults.link_faults import LinkFaults
from evmesh.network.faults.link_policy import NS_PER_MS, LinkCondition
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.faults.wrapped_engine import MortalEngine
from evmesh.network.invariants import Invariant, InvariantViolated
from evmesh.network.remote.reader import StateReader
from evmesh.network.simulator.blueprint import Blueprint, make_blueprint
from evmesh.network.simulator.clocks import START_WALL_MS, SkewedClock
from evmesh.network.simulator.disk import SimulatedDisk
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.simulator.traffic import Traffic
from evmesh.network.simulator.world import WORK_MS
from evmesh.node.consensus.bft.messages import ChainDomain
from evmesh.node.consensus.bft.settings import Timeouts
from evmesh.node.consensus.engine import Engine
from evmesh.node.consensus.signer import Secp256k1Key
from evmesh.node.crypto.secp256k1 import address_of_private_key
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from evmesh.node.types.engines import ENGINES

KEPT_RECORDS: Final = 2
"""The records that amnesia leaves in a log: its creation, and the oldest message."""
STOPPED_WITHIN_MS: Final = 500
"""Time for a node to stop before it is started again."""
DELAYS_A_ROUND: Final = 6
"""The length of a failing bft round on slow links: three messages, and three timeouts of at most a delay."""


@dataclass(slots=True)
class _Steered:
    """The wrappers of a node's engine: one can crash it, the other makes it lie."""

    mortal: MortalEngine
    liars: list[tuple[FaultAction, Liar]]


class FaultDriver:
    """Applies a scenario's faults to a simulation."""

    def __init__(self, simulation: Simulation, scenario: Scenario) -> None:
        self.simulation = simulation
        self.world = simulation.world
        self.scenario = scenario
        self._links = LinkFaults(self.world.policy, simulation.names)
        self._steered: dict[str, _Steered] = {}
        self._on: list[FaultAction] = []
        simulation.wrap_engine = self._wrap

    # ---- around the engines

    def _wrap(self, name: str, engine: Engine) -> Engine:
        liars: list[tuple[FaultAction, Liar]] = []
        plan = next(plan for plan in self.simulation.blueprint.nodes if plan.name == name)
        genesis = self.simulation.blueprint.genesis
        if plan.validator_key is not None:
            domain = ChainDomain(genesis.chain_id, genesis.block().hash)
            keys = [Secp256k1Key(key) for key in (plan.validator_key, *plan.more_keys)]
            for number, action in enumerate(self.scenario.faults.actions):
                if action.kind in LIES and name in self._targets(action):
                    chance = seeded_random(self.scenario.seed, "lies", name, str(number))
                    engine = Liar(engine, keys, domain, action.kind, 0.0, chance)
                    liars.append((action, engine))
        mortal = MortalEngine(engine, lambda: self._crash(name))
        self._steered[name] = _Steered(mortal, liars)
        self._steer_liars(name)
        return mortal

    def _steer_liars(self, name: str) -> None:
        """Make a node tell the lies that are in effect, and no others."""
        # The Python API starts lies that the scenario does not have. Each one uses the node's liar of its kind.
        planned = self.scenario.faults.actions
        unplanned = {on.kind: on for on in self._on if name in on.targets and on not in planned}
        for action, liar in self._steered[name].liars:
            lie = action if action in self._on else unplanned.get(action.kind)
            liar.share = lie.share() if lie else 0.0
            if lie and "late_ms" in lie.parameters:
                liar.late_ms = lie.number("late_ms")

    @property
    def on(self) -> tuple[FaultAction, ...]:
        """Faults in effect, oldest first."""
        return tuple(self._on)

    # ---- the run

    def schedule(self) -> None:
        """Schedule every fault, and the calm after them."""
        for action in self.scenario.faults.actions:
            self._at(action.at_ms, lambda action=action: self.begin(action))  # type: ignore[misc]
            if action.until_ms is not None:
                self._at(action.until_ms, lambda action=action: self.end(action))  # type: ignore[misc]
        self._at(self.scenario.calm_ms, self.heal)

    def _at(self, at_ms: int, action: Callable[[], None]) -> None:
        def act() -> None:
            try:
                action()
            except Exception as error:
                self.world.fail(error)

        self.world.network.at(max(at_ms * NS_PER_MS, self.world.loop.now_ns + 1), act)

    def begin(self, action: FaultAction) -> None:
        """Start a fault now. For a lie, the scenario must have one of this kind on the same node."""
        self.world.trace.record(f"fault {action}")
        self._on.append(action)
        if action.what.group is Group.LINK:
            self._links.begin(action)
            return
        for name in self._targets(action):
            self._befall(name, action)

    def _targets(self, action: FaultAction) -> list[str]:
        """A Byzantine fault of n2 also affects its twin n2+. All other faults affect only the nodes that they name."""
        if not action.what.is_byzantine:
            return list(action.targets)
        names = self.simulation.names
        return [name for name in names if name in action.targets or name.removesuffix("+") in action.targets]

    def _befall(self, name: str, action: FaultAction) -> None:
        world, machine = self.world, self.world.machines[name]
        match action.kind:
            case "crash":
                self._crash(name)
            case "kill-between-effects":
                self._steered[name].mortal.effects_left = action.number("effects")
            case "pause":
                if machine.is_up and not machine.paused:
                    self.simulation.pause(name)
            case "restart":
                if machine.task is not None and not machine.paused:
                    machine.task.cancel()
                    self._at(world.now_ms + STOPPED_WITHIN_MS, lambda: self._start(name))
            case "slow-node":
                world.slow_down(name, machine.work_ms + action.number("work_ms"))
            case "lost-disk":
                self._crash(name)
                machine.disk = SimulatedDisk()
                self.simulation.judge.on_lost_disk(name)
            case "torn-log":
                if machine.is_up:
                    self.simulation.cut_power(name)
            case "full-disk":
                machine.disk.capacity_bytes = machine.disk.used_bytes + action.number("free_bytes")
            case "clock-offset":
                world.jump_clock(name, action.number("offset_ms"))
            case "clock-drift":
                self._clock(name).steer(action.number("ppm"))
            case "clock-jump":
                world.jump_clock(name, action.number("by_ms"))
            case "amnesia":
                self._crash(name)
                _forget(machine.disk)
                self._at(world.now_ms + 1, lambda: self._start(name))
            case _:
                self._steer_liars(name)

    def end(self, action: FaultAction) -> None:
        """End a fault now, if it is in effect."""
        if action not in self._on:
            return
        self._on.remove(action)
        self.world.trace.record(f"over {action}")
        if action.what.group is Group.LINK:
            self._links.end(action)
            return
        for name in self._targets(action):
            self._relieve(name, action)

    def _relieve(self, name: str, action: FaultAction) -> None:
        world, machine = self.world, self.world.machines[name]
        match action.kind:
            case "crash" | "lost-disk" | "torn-log" | "kill-between-effects":
                self._steered[name].mortal.effects_left = None
                self._start(name)
            case "pause":
                if machine.is_up and machine.paused:
                    self.simulation.resume(name)
            case "slow-node":
                world.slow_down(name, max(WORK_MS, machine.work_ms - action.number("work_ms")))
            case "full-disk":
                machine.disk.capacity_bytes = None
                self._start(name)
            case "clock-offset":
                world.jump_clock(name, -action.number("offset_ms"))
            case "clock-drift":
                self._clock(name).steer(0)
            case _:
                self._steer_liars(name)

    def heal_links(self) -> None:
        """End the faults of the links."""
        self.world.trace.record("heal links")
        self._on = [action for action in self._on if action.what.group is not Group.LINK]
        self._links.heal()

    def heal(self) -> None:
        """End every fault except the lies."""
        world = self.world
        world.trace.record("heal all")
        self._on = [action for action in self._on if action.what.is_byzantine]
        self._links.heal()
        if self.simulation.remote is not None:
            self.simulation.remote.trouble = 0.0
        for name, machine in world.machines.items():
            machine.disk.capacity_bytes = None
            world.slow_down(name, WORK_MS)
            if machine.clock is not None:
                machine.clock.steer(0)
            world.jump_clock(name, -machine.offset_ms)
            self._steered[name].mortal.effects_left = None
            if machine.is_up and machine.paused:
                self.simulation.resume(name)
            self._start(name)
        self._at(world.now_ms + STOPPED_WITHIN_MS, self._start_all)

    def _start_all(self) -> None:
        """Start the nodes that are down, and repeat until the run ends: a slow node can die long after its fault."""
        for name in self.simulation.names:
            self._start(name)
        if self.world.now_ms < self.scenario.until_ms:
            self._at(self.world.now_ms + STOPPED_WITHIN_MS, self._start_all)

    # ---- by hand

    def _clock(self, name: str) -> SkewedClock:
        machine = self.world.machines[name]
        if machine.clock is None:
            machine.clock = SkewedClock(self.world.loop, machine.owner, machine.offset_ms, START_WALL_MS)
        return machine.clock

    def _crash(self, name: str) -> None:
        if self.world.machines[name].is_up:
            self.simulation.crash(name)

    def _start(self, name: str) -> None:
        if not self.world.machines[name].is_up:
            self.simulation.start(name)


def _forget(disk: SimulatedDisk) -> None:
    """Roll the consensus log back without leaving a sign of it."""
    records = [key for key, _ in disk.stored.iterate(schema.CONSENSUS_LOG)]
    batch = Batch()
    for key in records[KEPT_RECORDS:]:
        batch.delete(key)
    disk.write(batch, durable=True)


def blueprint_of(
    scenario: Scenario,
    keys: int = 1,
    dev: bool = False,
    mining: bool | str = True,
    state: StateReader | None = None,
) -> Blueprint:
    """The nodes of the scenario. ``keys``: the validators of each; ``dev``, ``mining``: as in a manifest.

    ``state``: of another chain, to start from.
    """
    return make_blueprint(
        scenario.seed,
        scenario.nodes,
        scenario.weights,
        block_time_ms=scenario.slot_ms if ENGINES[scenario.engine].in_slots else scenario.block_time_ms,
        engine=scenario.engine,
        slots_per_epoch=scenario.slots_per_epoch,
        hardfork=scenario.hardfork,
        twins=tuple(scenario.twins),
        log_level="error",
        keys=keys,
        dev=dev,
        mining=mining,
        state=state,
    )


def blueprint_simulation(
    scenario: Scenario,
    trace_to: Callable[[str], object] | None = None,
    dev: bool = False,
    mining: bool | str = True,
    state: StateReader | None = None,
) -> Simulation:
    """The scenario's cluster, not yet started. The other parameters: see ``blueprint_of``."""
    links = LinkCondition(
        delay_ms=scenario.delay_min_ms, jitter_ms=scenario.delay_ms - min(scenario.delay_min_ms, scenario.delay_ms)
    )
    blueprint = blueprint_of(scenario, 1, dev, mining, state)
    return Simulation(scenario.seed, blueprint=blueprint, links=links, trace_to=trace_to)


def recovery_ms(scenario: Scenario, level: int = 1) -> int:
    """How long after the calm every honest node may need to finalize a new block."""
    liars = len(scenario.faulty)
    if ENGINES[scenario.engine].in_slots:
        return (9 + 4 * liars) * scenario.slot_ms * scenario.slots_per_epoch + 8 * scenario.delay_ms
    # A connection keeps the order of its messages, so most of them take nearly the longest delay. Then rounds fail
    # until the timeouts are as long as that delay.
    failing_rounds = scenario.delay_ms // Timeouts().delta_ms if level == 2 else 0
    # a node whose dials failed for long waits up to 15 s for the next
    return 20_000 + 5_000 * liars + (14 + DELAYS_A_ROUND * failing_rounds) * scenario.delay_ms


class Level2Run:
    """A run of whole nodes. ``judged``: whether progress was asked for."""

    level = 2

    def __init__(
        self,
        scenario: Scenario,
        trace_to: Callable[[str], object] | None = None,
        state: StateReader | None = None,
    ) -> None:
        """``state``: of another chain, to start from."""
        self.scenario = scenario
        self._state = state
        self.simulation = self.make(scenario, trace_to)
        self.judged = False
        self._users: Traffic | None = None
        self.honest = [name for name in self.simulation.names if scenario.is_honest(name)]

    def make(self, scenario: Scenario, trace_to: Callable[[str], object] | None) -> Simulation:
        """The cluster, not yet started."""
        return blueprint_simulation(scenario, trace_to, dev=scenario.dev, state=self._state)

    def run(self) -> None:
        """The whole run, then the final checks. Raises InvariantViolated, ProgramFailed or Stuck."""
        scenario, simulation = self.scenario, self.simulation
        simulation.start()
        driver = FaultDriver(simulation, scenario)
        driver.schedule()
        if simulation.remote is not None:
            simulation.remote.trouble = scenario.remote_trouble
        if scenario.rate:
            self.start_users()
        simulation.run_for(scenario.calm_ms + 1 - simulation.now_ms)
        before = dict.fromkeys(self.honest, max(simulation.judge.finalized().values(), default=0))
        simulation.run_for(max(0, scenario.until_ms - simulation.now_ms))
        self._ask_for_progress(before)
        self._nobody_honest_is_convicted()
        self.judge_end()

    def start_users(self) -> None:
        """Let users send transactions from now on."""
        simulation, scenario = self.simulation, self.scenario
        self._users = Traffic(simulation, scenario.rate, until=lambda: simulation.now_ms >= scenario.calm_ms)

    def judge_end(self) -> None:
        """Check what the nodes have at the end. Raises InvariantViolated."""
        simulation, users = self.simulation, self._users
        if self.judged and users is not None and users.waiting:
            raise InvariantViolated(
                Invariant.PROGRESS, f"{users.waiting} of {len(users.sent)} transactions are in no chain at the end"
            )
        simulation.check_same_chains(final=True)
        for name in simulation.nodes:
            if name in self.honest:
                simulation.check_supply(name)

    @property
    def convicted(self) -> dict[Address, str]:
        """Validators that signed conflicting messages, as far as known."""
        return {}

    def _ask_for_progress(self, before: dict[str, int]) -> None:
        scenario = self.scenario
        within_ms = scenario.until_ms - scenario.calm_ms
        if 3 * scenario.faulty_weight < scenario.total_weight and within_ms >= recovery_ms(scenario, self.level):
            self.judged = True
            self.simulation.judge.check_progress(before, self.honest, 1, within_ms)

    def _nobody_honest_is_convicted(self) -> None:
        names = {
            to_data(address_of_private_key(plan.validator_key)): plan.name
            for plan in self.simulation.blueprint.nodes
            if plan.validator_key is not None and plan.name in self.honest
        }
        for name in self.honest:
            node = self.simulation.nodes.get(name)
            evidence = node.driver.inspect().get("evidence", []) if node is not None else []
            assert isinstance(evidence, list)
            for entry in evidence:
                if entry["validator"] in names:
                    self.simulation.judge.on_convicted(names[entry["validator"]], name, str(entry["kind"]))
