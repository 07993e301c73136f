"""A scenario on nodes without connections (wire.py): otherwise as level 2, and several times as fast.

Blocks are nearly empty and follow Cancun's rules. These runs also check what each validator signs (transcripts.py),
that it is on disk before it is sent, that a node's memory stays within its limits, and that finality never pauses for
long.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from evmesh.network import abi
from evmesh.network.faults.link_policy import LinkCondition, Loss
from evmesh.network.faults.wrapped_engine import MortalEngine
from evmesh.network.invariants import Invariant, InvariantViolated
from evmesh.network.simulator.blueprint import Blueprint
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.level2 import Level2Run, blueprint_of, recovery_ms
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.simulator.traffic import FEES
from evmesh.network.simulator.transcripts import TRANSCRIPTS
from evmesh.network.simulator.wire import SharedCodec, Wire, WireSwitch
from evmesh.network.wallet import build
from evmesh.node.chain.feed import Finalized, News
from evmesh.node.consensus.bft.core import PAST_HEIGHTS_MAX, BftEngine
from evmesh.node.consensus.bft.early import EARLY_PER_PEER_MAX, PEERS_MAX
from evmesh.node.consensus.bft.evidence_pool import EVIDENCE_MAX
from evmesh.node.consensus.bft.messages import Polka
from evmesh.node.consensus.bft.triage import DECIDED_AHEAD_MAX
from evmesh.node.consensus.engine import MalformedMessage
from evmesh.node.consensus.journal import decode_record
from evmesh.node.consensus.pos.core import EXECUTING_MAX, INVALID_MAX, TREE_MAX, UNCOUNTED_MAX, PosEngine
from evmesh.node.consensus.pos.exchange import WAITING_MAX
from evmesh.node.consensus.pos.messages import Attestation
from evmesh.node.consensus.pos.statement_pool import EPOCHS_KEPT, HEADERS_MAX
from evmesh.node.consensus.validator_contract import VALIDATOR_CONTRACT, ValidatorReader
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.crypto.secp256k1 import address_of_private_key
from evmesh.node.engine_rules import genesis_validators
from evmesh.node.node import MakeSwitch, Node
from evmesh.node.primitives.scalars import Address
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from evmesh.node.types.engines import BFT, ENGINES, POS

FORK: Final = "cancun"
"""The last fork whose blocks need no system contract."""
SECOND_COPY_MS: Final = 250
LOOK_MS: Final = 1000
"""Time between two checks of the nodes' memory."""
CHANGES: Final = 0.3
"""Share of these checks at which a validator's weight changes, if the state holds the validators."""
HEAVIER_MAX: Final = 3
_LOG_BIRTH: Final = schema.consensus_log(0)


def _bft_sizes(engine: BftEngine) -> dict[str, tuple[int, int]]:
    early = engine._early.sizes
    return {
        "peers with early messages": (len(early), PEERS_MAX),
        "early messages of one peer": (max(early, default=0), EARLY_PER_PEER_MAX),
        "blocks decided ahead": (len(engine._decided_ahead), DECIDED_AHEAD_MAX),
        "heights of peers": (len(engine._exchange.peer_heights), PEERS_MAX),
        "statuses of peers": (len(engine._exchange._answered), PEERS_MAX),
        "past heights": (len(engine._past), PAST_HEIGHTS_MAX),
        "pieces of evidence": (len(list(engine.evidence.known)), EVIDENCE_MAX),
    }


def _pos_sizes(engine: PosEngine) -> dict[str, tuple[int, int]]:
    # a node always adds a child of its head, and each slot can bring one
    unfinalized_slots = engine.tree.store.slot - engine.tree.finalized().state.slot
    return {
        "waiting blocks": (len(engine.waiting), WAITING_MAX),
        "executing blocks": (len(engine._executing), EXECUTING_MAX),
        "invalid blocks": (len(engine._invalid), INVALID_MAX),
        "uncounted votes": (len(engine._uncounted), UNCOUNTED_MAX),
        "blocks of the tree": (len(engine.tree.blocks), TREE_MAX + 1 + unfinalized_slots),
        "epochs of votes": (len(engine.pool._votes), EPOCHS_KEPT + 4),
        "headers": (len(engine.pool._headers), HEADERS_MAX),
    }


SIZES: Final[Mapping[str, Callable[..., dict[str, tuple[int, int]]]]] = {BFT.name: _bft_sizes, POS.name: _pos_sizes}
"""The sizes of an engine's collections, with their limits."""


def _blueprint(scenario: Scenario) -> Blueprint:
    keys = scenario.keys if ENGINES[scenario.engine].many_keys else 1
    made = blueprint_of(replace(scenario, hardfork=FORK), keys)
    if made.genesis.consensus.facts.votes_in_header:
        return made  # pos keeps the system contracts: its seeds and saved failures depend on the genesis block
    # the code that every block runs by itself is a quarter of what an empty block costs
    alloc = {address: account for address, account in made.genesis.alloc.items() if not account.code}
    contract = made.genesis.alloc.get(VALIDATOR_CONTRACT)
    if contract is not None and "convictions" not in scenario.without:
        alloc[VALIDATOR_CONTRACT] = contract
    return replace(made, genesis=replace(made.genesis, alloc=alloc))


class WiredSimulation(Simulation):
    """Nodes without connections. ``transcript``: what their validators signed."""

    def __init__(self, scenario: Scenario, trace_to: Callable[[str], object] | None = None) -> None:
        links = LinkCondition(
            delay_ms=scenario.delay_min_ms,
            jitter_ms=max(1, scenario.delay_ms - scenario.delay_min_ms),
            duplication=scenario.duplication,
            reorder_ms=SECOND_COPY_MS,
            on_loss=Loss.RAW,
        )
        blueprint = _blueprint(scenario)
        super().__init__(
            scenario.seed, blueprint=blueprint, links=links, shuffle=False, trace_to=trace_to, log_to=self._on_log
        )
        self.scenario = scenario
        self.wire = Wire(self.world, self._on_sent)
        self.genesis_set = genesis_validators(blueprint.genesis)
        self.transcript = TRANSCRIPTS[scenario.engine](self.set_at)
        self.honest = [name for name in self.names if scenario.is_honest(name)]
        self.keys = {
            plan.name: [address_of_private_key(key) for key in (plan.validator_key, *plan.more_keys) if key is not None]
            for plan in blueprint.nodes
        }
        self.longest_gap_ms = 0
        """Longest time after the faults without finality at an honest node."""
        self._final_ms = dict.fromkeys(self.honest, scenario.calm_ms)
        self._codec: SharedCodec | None = None
        self._started: dict[str, Node] = {}
        self._last_sent = b""
        self._durable: dict[str, dict[bytes, None]] = {name: {} for name in self.names}
        self._chance = seeded_random(scenario.seed, "weights")
        if scenario.twins:
            self._split_twins()
            self.wire.hears = self._hears

    # ---- twins

    def _split_twins(self) -> None:
        """Each honest node sees one or both of two twins; this changes often."""
        chance = seeded_random(self.scenario.seed, "twins", str(self.now_ms))
        self._sees = {name: int(3 * chance.random()) for name in self.names}
        if self.now_ms < self.scenario.calm_ms:
            after_ms = 300 + int(2700 * chance.random())
            self.world.network.at(self.world.loop.now_ns + after_ms * 1_000_000, self._split_twins)

    def _hears(self, source: str, target: str) -> bool:
        twins = self.scenario.twins
        one, other = source.removesuffix("+") in twins, target.removesuffix("+") in twins
        if one == other:
            return True
        twin, watcher = (source, target) if one else (target, source)
        return self._sees[watcher] in (int(twin.endswith("+")), 2)

    # ---- nodes

    def make_switch(self, name: str) -> MakeSwitch:
        """The node's switch."""
        return partial(WireSwitch, self.wire, name)

    def _report_start(self, name: str, node: Node) -> None:
        if self._codec is None:
            self._codec = SharedCodec(node.driver._codec)
        node.driver._codec = self._codec
        self._started[name] = node
        self.world.machines[name].disk.on_write = partial(self._on_write, self._durable[name])
        super()._report_start(name, node)

    @staticmethod
    def _on_write(durable: dict[bytes, None], batch: Batch) -> None:
        for key, value in batch.entries.items():
            if value is not None and key.startswith(schema.CONSENSUS_LOG) and key != _LOG_BIRTH:
                durable[decode_record(value).message] = None

    def _on_sent(self, name: str, payload: bytes) -> bool:
        """Record what a validator sends. False for a message that must not leave the node."""
        assert self._codec is not None
        engine = self._started[name].driver.engine
        if isinstance(engine, MortalEngine) and engine.dying:
            return False
        if payload is self._last_sent:
            return True  # to the next peer
        self._last_sent = b""
        try:
            message = self._codec.decode(payload)
        except MalformedMessage:
            if name in self.honest:
                raise
            return True  # from a liar; its peers refuse it
        without, signer = self.scenario.without, self.transcript.signer(message)
        own = signer in self.keys[name]
        if isinstance(message, Polka) and "polka-gossip" in without:
            return False
        if isinstance(message, Attestation) and not own and "vote-repair" in without:
            return False
        if own:
            self.trace.record(f"said {name} {payload[-24:].hex()}")
            self.transcript.add(message)
            if name in self.honest and payload not in self._durable[name]:
                self.world.fail(InvariantViolated(Invariant.DURABILITY, f"{name} sent {message} before it was on disk"))
        self._last_sent = payload
        return True

    def _on_log(self, line: str) -> None:
        """End the run if an honest node logs an error."""
        if any(f" {name} " in line for name in self.honest):
            self.world.fail(InvariantViolated(Invariant.HONESTY, f"an honest node reports an error: {line}"))

    def _on_news(self, name: str, news: News) -> None:
        super()._on_news(name, news)
        if isinstance(news, Finalized) and name in self._final_ms:
            self._note_gap(name)
            self._final_ms[name] = max(self.now_ms, self.scenario.calm_ms)

    def _note_gap(self, name: str) -> None:
        self.longest_gap_ms = max(self.longest_gap_ms, self.now_ms - self._final_ms[name])

    # ---- time

    def run_for(self, duration_ms: int) -> None:
        """Let time pass, and check the nodes once a second."""
        end_ms = self.now_ms + duration_ms
        while self.now_ms < end_ms:
            super().run_for(min(LOOK_MS, end_ms - self.now_ms))
            for name in self.honest:
                if name in self.nodes:
                    self._check_sizes(name, SIZES[self.scenario.engine](self.nodes[name].driver.engine))
            if VALIDATOR_CONTRACT in self.blueprint.genesis.alloc and self._chance.random() < CHANGES:
                self._change_weight()

    @staticmethod
    def _check_sizes(name: str, sizes: Mapping[str, tuple[int, int]]) -> None:
        for what, (count, most) in sizes.items():
            if count > most:
                raise InvariantViolated(Invariant.BOUNDS, f"{name} holds {count} {what}; {most} is the bound")

    def _change_weight(self) -> None:
        """Change a weight by transaction. Only nodes that are never faulty gain: the faulty stay below a third."""
        steady = [index for index in range(self.scenario.nodes) if index not in self.scenario.faulty]
        live = self.live()
        if not steady or not live:
            return
        index = steady[int(len(steady) * self._chance.random())]
        weight = self.scenario.weight(index)
        weight += int((HEAVIER_MAX - 1) * weight * self._chance.random() + 0.5)
        name = live[int(len(live) * self._chance.random())]
        chain, owner = self.nodes[name].chain, self.blueprint.accounts[0]
        account = chain.view_at(chain.head).account(owner.address)
        data = abi.selector("setValidator(address,uint256)")
        data += abi.encode(["address", "uint256"], [self.keys[f"n{index}"][0], weight])
        nonce, chain_id = account.nonce if account else 0, self.blueprint.genesis.chain_id
        self.submit(name, build(owner, chain_id, nonce, FEES, 300_000, VALIDATOR_CONTRACT, data=data))

    # ---- the transcript

    def set_at(self, height: int) -> ValidatorSet:
        """The validators at a height; the last known set for a height that no node has reached."""
        chain = max((node.chain for node in self.nodes.values()), key=lambda chain: chain.head.number, default=None)
        header = None if chain is None else chain.header_by_number(min(height - 1, chain.head.number))
        if chain is None or header is None:
            return self.genesis_set
        return ValidatorReader(chain.view_at).after(header) or self.genesis_set

    def judge_transcript(self, broken: InvariantViolated | None) -> None:
        """No honest validator is guilty, and after a fork the guilty ones hold enough weight to explain it."""
        transcript = self.transcript
        convicted = transcript.convicted()
        honest = {key for name in self.honest for key in self.keys[name]}
        for validator in (*convicted, *transcript.convicted_independently()):
            if validator in honest and (broken is None or broken.invariant is Invariant.HONESTY):
                raise InvariantViolated(
                    Invariant.SELF_INCRIMINATION, f"honest 0x{validator.hex()} signed evidence against itself"
                )
        if broken is not None and broken.invariant is Invariant.AGREEMENT:
            guilty, total = self.genesis_set.weight_of_all(convicted), self.genesis_set.total_weight
            if not transcript.explains_fork(guilty, total):
                raise InvariantViolated(
                    Invariant.UNACCOUNTABLE_FORK, f"{broken}; only {guilty} of {total} of the weight is convicted"
                )


class Level1Run(Level2Run):
    """A run of nodes on a wire."""

    level = 1
    simulation: WiredSimulation

    def __init__(self, scenario: Scenario, trace_to: Callable[[str], object] | None = None) -> None:
        super().__init__(replace(scenario, rate=0), trace_to)

    def make(self, scenario: Scenario, trace_to: Callable[[str], object] | None) -> Simulation:
        """The cluster, not yet started."""
        return WiredSimulation(scenario, trace_to)

    def run(self) -> None:
        """The whole run, then the final checks. Raises InvariantViolated, ProgramFailed or Stuck."""
        try:
            super().run()
        except InvariantViolated as broken:
            self.simulation.judge_transcript(broken)
            raise
        self.simulation.judge_transcript(None)

    @property
    def convicted(self) -> dict[Address, str]:
        """Validators that signed conflicting messages."""
        return self.simulation.transcript.convicted()

    def _ask_for_progress(self, before: dict[str, int]) -> None:
        super()._ask_for_progress(before)
        simulation = self.simulation
        for name in simulation.honest:
            simulation._note_gap(name)
        bound_ms = recovery_ms(self.scenario)
        if self.judged and simulation.longest_gap_ms > bound_ms:
            raise InvariantViolated(
                Invariant.LATENCY, f"{simulation.longest_gap_ms} ms without a new final block; {bound_ms} is the bound"
            )
