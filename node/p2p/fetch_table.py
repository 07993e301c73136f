"""Missing data that peers have announced: which peer to ask for it, how much at once, and which peer to ask next.

Gossip and the exchange of transactions both use it. All sizes are limited. What does not fit must be announced again.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass

from evmesh.node.p2p.identity import NodeId
from evmesh.node.primitives.frozen import frozen

ANNOUNCERS_MAX = 4
"""The maximum number of peers for each key."""


@frozen
class FetchBounds:
    """Limits for missing keys, and for the time of an answer."""

    keys_max: int
    keys_per_peer_max: int
    asked_per_peer_max: int
    answer_ms: int


@dataclass(slots=True)
class _Want:
    announcers: list[NodeId]  # the first one is asked, or will be
    deadline_ms: int | None  # None: not asked yet


class FetchTable:
    """Missing keys (hashes, message ids) and the peers that announced them, in the order of announcement."""

    def __init__(self, bounds: FetchBounds) -> None:
        self._bounds = bounds
        self._wants: dict[bytes, _Want] = {}
        # Keys leave these at the front: a plain dict would look again and again at the gaps that they leave there.
        self._asked: OrderedDict[bytes, None] = OrderedDict()  # in the order of asking, which is that of the deadlines
        self._queues: dict[NodeId, OrderedDict[bytes, None]] = {}
        self._in_flight: dict[NodeId, int] = {}

    def __len__(self) -> int:
        return len(self._wants)

    def __contains__(self, key: bytes) -> bool:
        return key in self._wants

    def add(self, key: bytes, announcer: NodeId) -> bool:
        """Record that a peer has a missing key. Returns False if the table is full."""
        want = self._wants.get(key)
        if want is not None:
            if announcer not in want.announcers and len(want.announcers) < ANNOUNCERS_MAX:
                want.announcers.append(announcer)
            return True
        bounds = self._bounds
        queue = self._queues.setdefault(announcer, OrderedDict())
        if len(self._wants) >= bounds.keys_max:
            return False
        if len(queue) + self._in_flight.get(announcer, 0) >= bounds.keys_per_peer_max:
            return False
        self._wants[key] = _Want([announcer], None)
        queue[key] = None
        return True

    def ask(self, peer: NodeId, now_ms: int, count_max: int) -> list[bytes]:
        """The keys to request from this peer now, at most ``count_max``. They count as requested from then on."""
        queue = self._queues.get(peer)
        if not queue:
            return []
        in_flight = self._in_flight.get(peer, 0)
        count = min(count_max, len(queue), self._bounds.asked_per_peer_max - in_flight)
        keys = [key for key, _ in zip(queue, range(max(0, count)), strict=False)]
        for key in keys:
            self._mark_asked(key, peer, now_ms)
        return keys

    def expect(self, key: bytes, sender: NodeId, now_ms: int) -> None:
        """Record that a peer is sending a missing key without a request. Others are asked if it does not come."""
        if key not in self._wants and self.add(key, sender):
            self._mark_asked(key, sender, now_ms)

    def give_up(self, key: bytes, peer: NodeId) -> None:
        """Stop waiting for a key from this peer, so that the next peer is asked. Changes nothing for other peers."""
        want = self._wants.get(key)
        if want is not None and want.announcers[0] == peer:
            self._next(key, want)

    def _mark_asked(self, key: bytes, peer: NodeId, now_ms: int) -> None:
        del self._queues[peer][key]
        self._wants[key].deadline_ms = now_ms + self._bounds.answer_ms
        self._asked[key] = None
        self._in_flight[peer] = self._in_flight.get(peer, 0) + 1

    def got(self, key: bytes) -> bool:
        """Record that a key has arrived, from any peer. Returns whether it was missing."""
        want = self._wants.pop(key, None)
        if want is None:
            return False
        self._withdraw(key, want)
        return True

    def overdue(self, now_ms: int) -> list[NodeId]:
        """Give up answers that are too late, so that the next peers are asked. Returns the late peer for each key."""
        failed: list[NodeId] = []
        for key in list(self._asked):
            want = self._wants[key]
            if want.deadline_ms is None or want.deadline_ms > now_ms:
                break
            failed.append(want.announcers[0])
            self._next(key, want)
        return failed

    def drop_peer(self, peer: NodeId) -> None:
        """Remove a peer. Others are asked for its keys."""
        for key, want in list(self._wants.items()):
            if want.announcers[0] == peer:
                self._next(key, want)
            elif peer in want.announcers:
                want.announcers.remove(peer)
        self._queues.pop(peer, None)
        self._in_flight.pop(peer, None)

    def waiting(self) -> list[NodeId]:
        """The peers that have keys to request."""
        return [peer for peer, queue in self._queues.items() if queue]

    def _withdraw(self, key: bytes, want: _Want) -> None:
        peer = want.announcers[0]
        if want.deadline_ms is None:
            self._queues[peer].pop(key, None)
        else:
            self._asked.pop(key, None)
            self._in_flight[peer] -= 1

    def _next(self, key: bytes, want: _Want) -> None:
        self._withdraw(key, want)
        want.announcers.pop(0)
        want.deadline_ms = None
        if want.announcers:
            self._queues.setdefault(want.announcers[0], OrderedDict())[key] = None
        else:
            del self._wants[key]
