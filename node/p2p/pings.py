"""Pings measure the round trip to a peer, and show whether data piles up on the way.

The buffers of a slow link can hold many seconds of data, while the outbox is empty. A ping waits behind that data.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from evmesh.node.p2p.rate_limit import Rate, TokenBucket

PING_AFTER_BYTES: Final = 32 * 1024
"""So much data is followed by a ping. Less never makes a link count as congested."""
EXTRA_PINGS: Final = Rate(10, 20)
"""The limit for such pings. With the pongs they stay below the peer's limit for control messages."""
LATE_MS: Final = 250
"""A link is congested if a pong is so much later than usual."""
USUAL_OF: Final = 5
"""The usual round trip is the shortest of so many heartbeats. So a link that is only long does not stay congested."""
OPEN_MAX: Final = 256
"""So many pings without a pong are kept."""


class _Ping(NamedTuple):
    number: int
    sent_ms: int
    sent_bytes: int
    is_heartbeat: bool


class Pings:
    """The pings of one session. ``sent_bytes``: all that this node has sent in the session so far."""

    def __init__(self, now_ms: int) -> None:
        self.rtt_ms: int | None = None
        """The round trip of the latest ping that was answered."""
        self._open: deque[_Ping] = deque(maxlen=OPEN_MAX)
        self._last = _Ping(0, now_ms, 0, False)
        self._read_bytes = 0
        self._usual: deque[int] = deque(maxlen=USUAL_OF)
        self._extra = TokenBucket(EXTRA_PINGS, now_ms)

    def is_due(self, sent_bytes: int, now_ms: int) -> bool:
        """Whether so much data has gone since the last ping that one should follow it. If so, the caller sends one."""
        return sent_bytes - self._last.sent_bytes >= PING_AFTER_BYTES and self._extra.take(now_ms)

    def add(self, sent_bytes: int, now_ms: int, is_heartbeat: bool) -> int:
        """Record a ping that is sent now, and return its number."""
        self._last = _Ping(self._last.number + 1, now_ms, sent_bytes, is_heartbeat)
        self._open.append(self._last)
        return self._last.number

    def on_pong(self, number: int, now_ms: int) -> None:
        """The peer has read all data up to the ping with this number."""
        while self._open and self._open[0].number <= number:
            ping = self._open.popleft()
            self._read_bytes = ping.sent_bytes
            if ping.number == number:
                self.rtt_ms = max(0, now_ms - ping.sent_ms)
                if ping.is_heartbeat:
                    self._usual.append(self.rtt_ms)

    def is_much_unread(self, sent_bytes: int) -> bool:
        """Whether much of the session's first ``sent_bytes`` has not been confirmed by a pong."""
        return sent_bytes - self._read_bytes >= PING_AFTER_BYTES

    def is_congested(self, sent_bytes: int, now_ms: int) -> bool:
        """Whether much data is unread, and a pong is late."""
        if not self._open or not self.is_much_unread(sent_bytes):
            return False
        return now_ms - self._open[0].sent_ms > min(self._usual, default=0) + LATE_MS
