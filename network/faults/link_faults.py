"""Which connections a fault changes, and how. The simulator and the proxy both use this.

Faults can overlap. At each change, the state of all connections is computed again from the active faults. So the end of
one fault does not end another.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from evmesh.network.faults.kinds import CUTS
from evmesh.network.faults.link_policy import LinkCondition, LinkPolicy
from evmesh.network.faults.vocabulary import FaultAction

Link = tuple[str, str]


def partitions(sides: Sequence[Sequence[str]]) -> list[FaultAction]:
    """The cuts between all of these groups, from now on. Raises BadPlan."""
    return [
        FaultAction(0, "partition", tuple(side), {"others": tuple(other)})
        for position, side in enumerate(sides)
        for other in sides[position + 1 :]
    ]


def cut_links(action: FaultAction, names: Iterable[str]) -> list[Link]:
    """The connections (from, to) that a partition, one-way partition or bridge cuts. Empty for other kinds."""
    nodes = list(names)
    if action.kind == "bridge":
        bridges, side = dict.fromkeys(action.targets), dict.fromkeys(action.nodes("side"))
        ends = [name for name in nodes if name not in bridges]
        return [(source, target) for source in ends for target in ends if (source in side) != (target in side)]
    if action.kind not in ("partition", "one-way-partition"):
        return []
    return _between(action, nodes, one_way=action.kind == "one-way-partition")


def reaches(source: str, target: str, faults: Iterable[FaultAction], names: Sequence[str]) -> bool:
    """Whether messages get from one node to another despite the cuts, directly or through the nodes of ``names``."""
    cut = {link for fault in faults for link in cut_links(fault, names)}
    reached = [source]
    for node in reached:
        reached += [other for other in names if other not in reached and (node, other) not in cut]
    return target in reached


def spoiled_links(action: FaultAction, names: Iterable[str]) -> list[Link]:
    """The connections that a delay, jitter, loss, duplication, reorder or slow link changes."""
    nodes = list(names)
    if not action.targets:
        return [(source, target) for source in nodes for target in nodes if source != target]
    return _between(action, nodes, action.flag("one_way"))


def _between(action: FaultAction, nodes: list[str], one_way: bool) -> list[Link]:
    targets = dict.fromkeys(action.targets)
    others = action.nodes("others") or tuple(name for name in nodes if name not in targets)
    links: dict[Link, None] = {}
    for target in targets:
        for other in others:
            if target != other:
                links[target, other] = None
                if not one_way:
                    links[other, target] = None
    return list(links)


def spoiled(condition: LinkCondition, action: FaultAction) -> LinkCondition:
    """The condition of a connection with a fault. Delays are added; other values are those of the fault."""
    match action.kind:
        case "delay":
            return replace(condition, delay_ms=condition.delay_ms + action.number("delay_ms"))
        case "jitter":
            return replace(condition, jitter_ms=condition.jitter_ms + action.number("jitter_ms"))
        case "loss":
            return replace(condition, loss=action.share())
        case "duplication":
            return replace(condition, duplication=action.share())
        case "reorder":
            return replace(condition, reorder=action.share(), reorder_ms=float(action.number("by_ms")))
        case "slow-link":
            return replace(condition, bandwidth_bytes_per_s=action.number("bytes_per_s"))
    return condition


class LinkFaults:
    """The active faults of connections. Keeps a policy up to date. ``names``: all nodes."""

    def __init__(self, policy: LinkPolicy, names: Iterable[str]) -> None:
        self._policy = policy
        self._names = list(names)
        self._on: list[FaultAction] = []
        self._touched: dict[Link, None] = {}

    @property
    def on(self) -> tuple[FaultAction, ...]:
        """The active faults, the oldest first."""
        return tuple(self._on)

    def begin(self, action: FaultAction) -> None:
        """Start a fault."""
        self._on.append(action)
        self._apply()

    def end(self, action: FaultAction) -> None:
        """End a fault. Does nothing if it is not active."""
        if action in self._on:
            self._on.remove(action)
            self._apply()

    def heal(self) -> None:
        """End all faults."""
        self._on.clear()
        self._apply()

    def _apply(self) -> None:
        policy = self._policy
        policy.heal()
        for link in self._touched:
            policy.mend(*link)
        self._touched = {}
        for action in self._on:
            for link in cut_links(action, self._names):
                policy.cut_one_way(*link)
            if action.kind in CUTS:
                continue
            for link in spoiled_links(action, self._names):
                self._touched[link] = None
                policy.set_condition(*link, spoiled(policy.condition(*link), action))
