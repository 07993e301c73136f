"""What a connection does with each frame. The simulator and the TCP proxy both use this.

A link is one direction of a connection. ``LinkPolicy`` has a default condition, conditions of single links, and cuts.
It returns what happens to a frame that is sent now. Clock and random numbers are parameters, so that in the simulator
all results depend on the seed.

TCP promises order and no loss. So by default (``Loss.RETRANSMIT``) a lost frame arrives later, after a retransmission
timeout, and delays those behind it. The receiver drops a duplicate, and a frame that arrives too early waits.
``Loss.RESET`` breaks the connection instead. With ``Loss.RAW`` frames are really lost, duplicated and reordered, to
test the layers above.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Final

from evmesh.node.primitives.frozen import frozen

NS_PER_MS: Final = 1_000_000
RETRANSMIT_MS: Final = 200
"""The first retransmission timeout; it doubles each time. (RFC 6298 starts with 1 s, but kernels use 200 ms.)"""
RETRANSMITS_MAX: Final = 6
"""After so many losses in a row the sender closes the connection."""


class Loss(Enum):
    """What happens when a frame is lost."""

    RETRANSMIT = "retransmit"
    RESET = "reset"
    RAW = "raw"


@frozen
class LinkCondition:
    """The condition of a link. Probabilities from 0 to 1 for each frame, times in milliseconds.

    0 bytes per second: no limit.
    """

    delay_ms: float = 1.0
    jitter_ms: float = 0.0
    loss: float = 0.0
    duplication: float = 0.0
    reorder: float = 0.0
    reorder_ms: float = 20.0
    bandwidth_bytes_per_s: int = 0
    on_loss: Loss = Loss.RETRANSMIT

    def __post_init__(self) -> None:
        for name in ("loss", "duplication", "reorder"):
            if not 0 <= getattr(self, name) <= 1:
                raise ValueError(f"{name}={getattr(self, name)} is not a probability")
        for name in ("delay_ms", "jitter_ms", "reorder_ms", "bandwidth_bytes_per_s"):
            if getattr(self, name) < 0:
                raise ValueError(f"{name}={getattr(self, name)} is negative")


@frozen
class Deliveries:
    """What happens to a frame: it arrives after each of the times in ``after_ns``.

    Without ``after_ns`` and ``reset`` it is lost. ``reset``: the connection breaks. ``in_order``: the link keeps the
    order, so the frame arrives after those that were sent before it.
    """

    after_ns: tuple[int, ...] = ()
    reset: bool = False
    in_order: bool = True


LOST: Final = Deliveries()
BROKEN: Final = Deliveries(reset=True)


@dataclass(slots=True)
class Backlog:
    """The frames that wait for a link's bandwidth.

    Each connection has its own. Otherwise the data of a closed one would hold up its successor until that times out.
    """

    until_ns: int = 0

    def add(self, size: int, now_ns: int, bytes_per_s: int) -> int:
        """Add a frame. Returns the nanoseconds until its last byte has left."""
        self.until_ns = max(self.until_ns, now_ns) + size * 1_000_000_000 // bytes_per_s
        return self.until_ns - now_ns


@dataclass(slots=True)
class LinkPolicy:
    """The conditions and cuts of all links of a network."""

    default: LinkCondition = field(default_factory=LinkCondition)
    _conditions: dict[tuple[str, str], LinkCondition] = field(default_factory=dict)
    _cuts: dict[tuple[str, str], None] = field(default_factory=dict)
    _backlogs: defaultdict[tuple[str, str], Backlog] = field(default_factory=lambda: defaultdict(Backlog))
    """The backlog of each link for frames without a connection: TCP handshakes, and the simulator's level 1."""

    def condition(self, source: str, target: str) -> LinkCondition:
        """The condition of a link, without cuts."""
        return self._conditions.get((source, target), self.default)

    def is_cut(self, source: str, target: str) -> bool:
        """Whether ``source`` cannot send anything to ``target``."""
        return (source, target) in self._cuts

    @property
    def cuts(self) -> tuple[tuple[str, str], ...]:
        """The cut links, the oldest cut first."""
        return tuple(self._cuts)

    # ---- faults

    def set_condition(self, source: str, target: str, condition: LinkCondition) -> None:
        """Set the condition of one link."""
        self._conditions[source, target] = condition

    def change(self, source: str, target: str, **fields: object) -> None:
        """Change some values of one link's condition: ``change("n0", "n1", loss=0.1)``."""
        self._conditions[source, target] = replace(self.condition(source, target), **fields)  # type: ignore[arg-type]

    def mend(self, source: str, target: str) -> None:
        """Set a link back to the default condition."""
        self._conditions.pop((source, target), None)

    def cut_one_way(self, source: str, target: str) -> None:
        """Cut the link from ``source`` to ``target``, but not the other direction."""
        self._cuts[source, target] = None

    def cut(self, one: str, other: str) -> None:
        """Cut both directions between two nodes."""
        self.cut_one_way(one, other)
        self.cut_one_way(other, one)

    def partition(self, *groups: Iterable[str]) -> None:
        """Cut all links between different groups. A node in two groups can still reach both."""
        sides = [list(group) for group in groups]
        together = {(node, other): None for side in sides for node in side for other in side}
        for position, side in enumerate(sides):
            for rest in sides[position + 1 :]:
                for node in side:
                    for other in rest:
                        if node != other and (node, other) not in together:
                            self.cut(node, other)

    def heal(self) -> None:
        """Remove all cuts. Conditions stay."""
        self._cuts.clear()

    # ---- delivery

    def deliveries(
        self, source: str, target: str, size: int, now_ns: int, chance: random.Random, backlog: Backlog | None = None
    ) -> Deliveries:
        """What happens to a frame of ``size`` bytes that is sent now, after those in its connection's ``backlog``.

        ``LOST`` if the link is cut; the caller can send it again.
        """
        if (source, target) in self._cuts:
            return LOST
        condition = self.condition(source, target)
        delay_ns = round(condition.delay_ms * NS_PER_MS)
        if condition.jitter_ms:
            delay_ns += round(condition.jitter_ms * NS_PER_MS * chance.random())
        if condition.bandwidth_bytes_per_s:
            delay_ns += (backlog or self._backlogs[source, target]).add(size, now_ns, condition.bandwidth_bytes_per_s)
        if condition.loss and chance.random() < condition.loss:
            if condition.on_loss is Loss.RAW:
                return LOST
            if condition.on_loss is Loss.RESET:
                return BROKEN
            wait_ms, losses = RETRANSMIT_MS, 1
            while chance.random() < condition.loss:
                losses += 1
                wait_ms += RETRANSMIT_MS << (losses - 1)
                if losses > RETRANSMITS_MAX:
                    return BROKEN
            delay_ns += wait_ms * NS_PER_MS
        raw = condition.on_loss is Loss.RAW
        if condition.reorder and chance.random() < condition.reorder:
            delay_ns += round(condition.reorder_ms * NS_PER_MS * chance.random())
        if condition.duplication and chance.random() < condition.duplication and raw:
            return Deliveries((delay_ns, delay_ns + round(condition.reorder_ms * NS_PER_MS)), in_order=False)
        return Deliveries((delay_ns,), in_order=not raw)
