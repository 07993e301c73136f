"""Orders the blocks of a development chain that come at intervals.

Each node orders the block by its own clock, so this needs no messages. But peers repeat orders that have waited for
long. So the id shows that an order is for an interval, and after which decision it was made. The next block makes all
such orders obsolete, and so does a change of the interval.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.chain.order_queue import OrderQueue
from evmesh.node.runtime.clock import Clock
from evmesh.node.types.decisions import ORDER_ID_BYTES, Mine, Ordered, Position

_PREFIX: Final = b"interval"


def is_for_interval(order_id: bytes) -> bool:
    """Whether a node has made this order by itself. The ids of users' orders are random."""
    return order_id.startswith(_PREFIX)


def _id_after(decision: int) -> bytes:
    return _PREFIX + decision.to_bytes(ORDER_ID_BYTES - len(_PREFIX), "big")


class Intervals:
    """Adds and drops these orders. ``began_ms``: when the current interval began, on the monotonic clock."""

    def __init__(self, queue: OrderQueue, clock: Clock) -> None:
        self._queue = queue
        self._clock = clock
        self._first_valid_id = _id_after(0)
        self.began_ms = clock.monotonic_ms()

    def order_block(self, decision: int) -> None:
        """Add an order, unless one waits. ``decision``: the number of the latest one."""
        if not any(is_for_interval(ordered.id) for ordered in self._queue.waiting()):
            self._queue.add(Ordered(_id_after(decision), Mine()))

    def is_obsolete(self, order_id: bytes) -> bool:
        """Whether the order is for an interval that has ended."""
        return is_for_interval(order_id) and order_id < self._first_valid_id

    def on_decision(self, decision: int, before: Position, after: Position) -> None:
        """Start the next interval if the head has changed, and drop obsolete orders."""
        if after.head != before.head:
            now_ms, interval_ms = self._clock.monotonic_ms(), before.settings.interval_ms or 0
            due_ms = self.began_ms + interval_ms
            # the interval starts when the block was due, so that consensus does not slow the chain
            self.began_ms = due_ms if 0 <= now_ms - due_ms < interval_ms else now_ms
        elif after.settings.interval_ms == before.settings.interval_ms:
            return
        self._first_valid_id = _id_after(decision)
        for ordered in self._queue.waiting():
            if self.is_obsolete(ordered.id):
                self._queue.drop(ordered.id)
