"""The time that determines the current slot: the wall clock, protected against jumps.

A wall clock can jump, when somebody sets it or a laptop wakes up. A validator that followed a jump of an hour would
sign for slots an hour ahead, and could then sign nothing for an hour. So after a jump the slots follow the monotonic
clock, until most peers agree with the wall clock again: each status contains the slot of the sender's wall clock.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.consensus.engine import Moment
from evmesh.node.consensus.pos.rules import PosRules

BUILD_SHARE: Final = 4
"""Building a block may take this part of a slot (one fourth)."""
ATTEST_SHARE: Final = 3
"""Attestations are due after this part of a slot (one third)."""
WAIT_PERCENT: Final = 85
"""They wait until this part of the slot for its block, if that arrived in time and is being executed."""
NEAR_SLOTS: Final = 4
"""A peer agrees if its slot differs by no more than this: its status may have been delayed."""
FRESH_SLOTS: Final = 4
"""Older statuses are ignored: the peer may have stopped."""
PEERS_MAX: Final = 256
JITTER_MS: Final = 2
"""Smaller differences are ignored, because the two clocks are not read at the same moment."""


def due_ms(rules: PosRules, slot: int, waits: bool = False) -> int:
    """When a slot's attestations are due. ``waits``: if they wait for its block."""
    return rules.start_ms(slot) + (rules.slot_ms * WAIT_PERCENT // 100 if waits else rules.slot_ms // ATTEST_SHARE)


class SlotClock:
    """The clock of the slots. ``alone``: this node has the keys of all validators, so it needs no agreement."""

    def __init__(self, rules: PosRules, alone: bool) -> None:
        self._rules = rules
        self._alone = alone
        self._ahead_ms: int | None = None
        """The difference between the slots' time and the monotonic clock."""
        self._newest_ms = 0
        """The latest moment that was read, on the monotonic clock."""
        self._reported: dict[bytes, tuple[int, int]] = {}
        """For each peer: its slot, and when its status arrived (monotonic)."""
        self.off_ms = 0
        """How far the wall clock is ahead of the slots' time."""

    def read(self, at: Moment) -> Moment:
        """The same moment, with the slots' time in place of the wall clock's."""
        ahead_ms = at.wall_ms - at.monotonic_ms
        if self._ahead_ms is None:
            self._ahead_ms = ahead_ms
        change_ms = abs(ahead_ms - self._ahead_ms)
        if change_ms > JITTER_MS and self._may_follow(at, jumps=2 * change_ms > self._rules.slot_ms):
            self._ahead_ms = ahead_ms
        self.off_ms = ahead_ms - self._ahead_ms
        self._newest_ms = max(self._newest_ms, at.monotonic_ms)
        return Moment(at.monotonic_ms, at.monotonic_ms + self._ahead_ms)

    def current_slot(self, at: Moment) -> int:
        """The slot of the latest input. ``at``, a moment from ``read``, can be older: on a busy node messages wait."""
        return self._rules.slot_at(at.wall_ms + self._newest_ms - at.monotonic_ms)

    def own_slot(self, at: Moment) -> int:
        """The slot of the wall clock, for status messages. ``at``: a moment that ``read`` returned."""
        return self._rules.slot_at(at.wall_ms + self.off_ms)

    def hear(self, peer: bytes, slot: int, at: Moment) -> None:
        """Store the slot in a peer's status."""
        self._reported.pop(peer, None)
        self._reported[peer] = slot, at.monotonic_ms
        if len(self._reported) > PEERS_MAX:
            del self._reported[next(iter(self._reported))]

    def forget(self, peer: bytes) -> None:
        """Drop the slot of a peer that has disconnected."""
        self._reported.pop(peer, None)

    def is_contradicted(self, at: Moment) -> bool:
        """Whether most peers have another time. Then this node's clock was wrong at the start, and it must not sign."""
        agree, differ = self._count_peers(at)
        return differ > agree + 1

    def _may_follow(self, at: Moment, jumps: bool) -> bool:
        """Whether most nodes, including this one, agree with the wall clock. After a jump, one must be a peer."""
        agree, differ = self._count_peers(at)
        return agree + 1 > differ and (agree > 0 or not jumps or self._alone)

    def _count_peers(self, at: Moment) -> tuple[int, int]:
        slot, agree, differ = self._rules.slot_at(at.wall_ms), 0, 0
        for peer_slot, received_ms in self._reported.values():
            passed = (at.monotonic_ms - received_ms) // self._rules.slot_ms
            if passed <= FRESH_SLOTS:
                near = abs(peer_slot + passed - slot) <= NEAR_SLOTS
                agree, differ = agree + near, differ + (not near)
        return agree, differ
