"""A run as data, for both levels: cluster, links, faults. Nothing else influences the run.

The faults last until ``calm_ms``; then all but the lies end, and the chain must make progress.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields
from typing import Any, Final

from evmesh.network.failures import BadInput
from evmesh.network.faults.vocabulary import BadPlan, Plan
from evmesh.network.hardfork import parse_hardfork
from evmesh.network.manifest import DEFAULT_HARDFORK
from evmesh.network.manifest_values import KEYS_MAX
from evmesh.node.types.engines import BFT, ENGINES, POS

NODES_MAX: Final = 128
REDUNDANCY: Final = {BFT.name: ("polka-gossip", "convictions"), POS.name: ("vote-repair",)}
"""Redundancy that can be switched off because it hides bugs, by engine: messages that only replace lost ones, and
slashing by blocks, which silences a liar after its first lie."""
SIMULATED: Final = tuple(REDUNDANCY)
SHARES: Final = ("duplication", "remote_trouble")
"""Numbers from 0 to 1."""
SILENT_AFTER_LOSS: Final = (BFT.name,)
"""Engines under which a node that lost its disk stays silent for a while."""


@dataclass(frozen=True)
class Scenario:
    """One run. Times in virtual milliseconds. Raises BadPlan."""

    engine: str = BFT.name
    seed: int = 0
    nodes: int = 4
    weights: tuple[int, ...] = ()
    """Voting weight of each node; all 1 when empty."""
    until_ms: int = 60_000
    calm_ms: int = 30_000
    delay_min_ms: int = 5
    delay_ms: int = 80
    """Longest one-way delay of a link; each delay is random, from ``delay_min_ms``."""
    duplication: float = 0.0
    """Share of messages that arrive twice, also after the faults."""
    without: tuple[str, ...] = ()
    """Redundancy that is switched off."""
    block_time_ms: int = 400
    """bft: block interval."""
    slot_ms: int = 1000
    slots_per_epoch: int = 2
    keys: int = 2
    """pos: validators of each node."""
    rate: int = 5
    """Level 2: transactions per second from users."""
    hardfork: str = DEFAULT_HARDFORK
    """Level 2: as for a network (network/hardfork.py)."""
    remote_trouble: float = 0.0
    """Level 2, on another chain's state: share of the requests to its node that fail or take seconds."""
    dev: bool = False
    """Level 2: a development network, which makes blocks on demand."""
    faults: Plan = field(default_factory=Plan)

    def __post_init__(self) -> None:
        if self.engine not in SIMULATED:
            raise BadPlan(f"there is no engine {self.engine!r}; known: " + ", ".join(SIMULATED))
        if self.dev and ENGINES[self.engine].in_slots:
            raise BadPlan(f"a development network makes blocks on demand, which {self.engine} cannot: use bft")
        _within("nodes", self.nodes, 1, NODES_MAX)
        _within("keys", self.keys, 1, KEYS_MAX)
        _within("until_ms", self.until_ms, 0, 10**9)
        _within("calm_ms", self.calm_ms, 0, 10**9)
        _within("delay_ms", self.delay_ms, 0, 10**6)
        _within("delay_min_ms", self.delay_min_ms, 0, 10**6)
        _within("remote_trouble", self.remote_trouble, 0, 1)
        _within("rate", self.rate, 0, 1000)
        _within("block_time_ms", self.block_time_ms, 1, 10**6)
        _within("slot_ms", self.slot_ms, 1000, 60_000)
        _within("slots_per_epoch", self.slots_per_epoch, 2, 64)
        try:
            parse_hardfork(self.hardfork, self.engine)
        except BadInput as error:
            raise BadPlan(f"hardfork: {error.message}") from None
        if self.weights and (len(self.weights) != self.nodes or min(self.weights) < 1):
            raise BadPlan(f"weights: expected {self.nodes} numbers above 0")
        for name in self.without:
            if name not in REDUNDANCY[self.engine]:
                raise BadPlan(f"without: {name!r} is none of {', '.join(REDUNDANCY[self.engine])}")
        self.faults.check_names(self.names)
        for name in self.twins:
            if name.endswith("+"):
                raise BadPlan(f"twins: {name} is a twin itself; a node can run at most twice")

    @property
    def names(self) -> list[str]:
        """The name of every instance: n0, n1, …, and n2+ if n2 has a twin."""
        twins = self.twins
        return [f"n{index}{half}" for index in range(self.nodes) for half in ("", "+")[: 1 + (f"n{index}" in twins)]]

    @property
    def twins(self) -> dict[str, None]:
        """Nodes that run twice, from start to end."""
        return self.faults.twins()

    @property
    def liars(self) -> dict[int, None]:
        """Numbers of the nodes that are Byzantine at any time."""
        return dict.fromkeys(_number(name) for name in self.faults.byzantine())

    @property
    def faulty(self) -> dict[int, None]:
        """The liars, and nodes that stay silent after they lost their disk."""
        if self.engine not in SILENT_AFTER_LOSS:
            return self.liars
        lost = (name for action in self.faults.actions if action.kind == "lost-disk" for name in action.targets)
        return self.liars | dict.fromkeys(_number(name) for name in lost)

    def is_honest(self, name: str) -> bool:
        """Whether no Byzantine fault affects this node or its twin."""
        return _number(name) not in self.liars

    def weight(self, index: int) -> int:
        """A node's voting weight."""
        return self.weights[index] if self.weights else 1

    @property
    def total_weight(self) -> int:
        """Of all nodes."""
        return sum(self.weight(index) for index in range(self.nodes))

    @property
    def faulty_weight(self) -> int:
        """Of the faulty nodes; progress is expected while it is below a third."""
        return sum(self.weight(index) for index in self.faulty)

    def to_json(self) -> dict[str, Any]:
        """JSON types."""
        document = asdict(self)
        document["weights"], document["without"] = list(self.weights), list(self.without)
        document["faults"] = self.faults.to_json()["faults"]
        return document

    @classmethod
    def from_json(cls, document: object) -> Scenario:
        """The inverse. Raises BadPlan."""
        if not isinstance(document, Mapping):
            raise BadPlan("expected an object")
        known = {field.name: field for field in fields(cls)}
        values: dict[str, Any] = {}
        for name, value in document.items():
            if name not in known:
                near = difflib.get_close_matches(str(name), known, n=1)
                raise BadPlan(f"there is no {name!r}" + (f"; did you mean {near[0]}?" if near else ""))
            if name == "faults":
                value = Plan.from_json({"faults": value})
            elif name in ("weights", "without"):
                wanted = int if name == "weights" else str
                if not isinstance(value, list) or not all(type(item) is wanted for item in value):
                    raise BadPlan(f"{name}: expected a list")
                value = tuple(value)
            elif name in ("engine", "hardfork"):
                if not isinstance(value, str):
                    raise BadPlan(f"{name}: expected a name")
            elif name == "dev":
                if type(value) is not bool:
                    raise BadPlan("dev: expected true or false")
            elif type(value) is not int and not (name in SHARES and type(value) is float):
                raise BadPlan(f"{name}: expected a whole number")
            values[name] = value
        return cls(**values)


def _number(name: str) -> int:
    return int(name.removeprefix("n").removesuffix("+"))


def _within(name: str, value: float, low: int, high: int) -> None:
    if not low <= value <= high:
        raise BadPlan(f"{name}: {value} is not in {low}..{high}")
