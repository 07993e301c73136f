"""The messages that wait for one peer: a queue for control messages, which are sent first, and one for each topic.

The topics take turns. So many messages of one topic delay another topic by only one message, and never displace its
messages.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from evmesh.node.p2p.wire import BATCH_BYTES, BATCH_MESSAGES_MAX, PAYLOAD_BYTES_MAX
from evmesh.node.runtime.wakeup import Wakeup

CONTROL_MESSAGES_MAX: Final = 2048
CONTROL_BYTES_MAX: Final = 2 * 1024 * 1024
LANE_MESSAGES_MAX: Final = 2048
LANE_BYTES_MAX: Final = PAYLOAD_BYTES_MAX + 4 * 1024 * 1024
ANSWERS: Final = "\x00answers"
"""The queue for answers to requests. No topic can have this name. Answers are never dropped."""


class OutboxOverflow(Exception):
    """The peer does not read messages that must not be dropped, so the session must end."""


class _Lane:
    __slots__ = ("items", "size")

    def __init__(self) -> None:
        self.items: deque[bytes] = deque()
        self.size = 0

    def pop(self) -> bytes:
        encoded = self.items.popleft()
        self.size -= len(encoded)
        return encoded


class Outbox:
    """Takes encoded messages and returns them in frames."""

    def __init__(self) -> None:
        self._control = _Lane()
        self._lanes: dict[str, _Lane] = {}
        self._turn: deque[_Lane] = deque()  # queues with messages; the first is next
        self.filled = Wakeup()
        """Rings for each message."""
        self.dropped = 0

    def put_control(self, encoded: bytes) -> None:
        """Add a small message that is sent before all others. Raises OutboxOverflow."""
        if len(self._control.items) >= CONTROL_MESSAGES_MAX or self._control.size + len(encoded) > CONTROL_BYTES_MAX:
            raise OutboxOverflow("control messages pile up")
        self._control.items.append(encoded)
        self._control.size += len(encoded)
        self.filled.ring()

    def put_answer(self, encoded: bytes) -> None:
        """Add the answer to a request. Raises OutboxOverflow."""
        lane = self._lanes.get(ANSWERS)
        if lane is not None and lane.size + len(encoded) > 2 * LANE_BYTES_MAX:
            raise OutboxOverflow("answers pile up")
        self._put(ANSWERS, encoded)

    def put_topic(self, topic: str, encoded: bytes) -> None:
        """Add a message of a topic. If the queue is full, its oldest messages are dropped."""
        lane = self._put(topic, encoded)
        while len(lane.items) > LANE_MESSAGES_MAX or (lane.size > LANE_BYTES_MAX and len(lane.items) > 1):
            lane.pop()
            self.dropped += 1

    def _put(self, name: str, encoded: bytes) -> _Lane:
        lane = self._lanes.get(name)
        if lane is None:
            lane = self._lanes[name] = _Lane()
        if not lane.items:
            self._turn.append(lane)
        lane.items.append(encoded)
        lane.size += len(encoded)
        self.filled.ring()
        return lane

    def __len__(self) -> int:
        """The number of waiting messages."""
        return len(self._control.items) + sum(len(lane.items) for lane in self._lanes.values())

    @property
    def size(self) -> int:
        """The bytes of the waiting messages."""
        return self._control.size + sum(lane.size for lane in self._turn)

    def take(self) -> list[bytes]:
        """The messages for the next frame: up to BATCH_BYTES in total, or a single larger one. Can be empty."""
        taken: list[bytes] = []
        size = 0
        while len(taken) < BATCH_MESSAGES_MAX:
            if self._control.items:
                lane = self._control
            elif self._turn:
                lane = self._turn[0]
            else:
                break
            size += len(lane.items[0])
            if taken and size > BATCH_BYTES:
                break
            taken.append(lane.pop())
            if lane is not self._control:
                self._turn.popleft()
                if lane.items:
                    self._turn.append(lane)
        return taken
