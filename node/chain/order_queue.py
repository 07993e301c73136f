"""Orders from users that wait for a decision of the ledger, oldest first, and the clients that wait for the answers."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from evmesh.node.types.decisions import ORDERS_MAX, Ordered, Write

WAITING_MAX: Final = 4096
RECEIVED_BYTES_MAX: Final = 64 * 1024 * 1024
"""The total size of the waiting orders from peers. The queue refuses further ones; peers send them again later."""
TOGETHER_BYTES_MAX: Final = 128 * 1024
"""Several orders are decided or repeated together only up to this size, so that they can cross a slow link."""
DONE_KEPT: Final = 256
"""The number of decisions whose orders are remembered, so that no order is executed twice."""


def first_that_fit(orders: Sequence[Ordered]) -> tuple[Ordered, ...]:
    """The first orders up to TOGETHER_BYTES_MAX, or a single larger one."""
    if len(orders) < 2:  # a single order always fits, and encoding a large one takes time
        return tuple(orders)
    size = 0
    for count, ordered in enumerate(orders):
        size += len(ordered.encode())
        if count and size > TOGETHER_BYTES_MAX:
            return tuple(orders[:count])
    return tuple(orders)


class OrderQueue:
    """The waiting orders that this node knows."""

    def __init__(self) -> None:
        self._waiting: dict[bytes, Ordered] = {}
        self._received_bytes: dict[bytes, int] = {}
        self._answers: dict[bytes, asyncio.Future[int]] = {}
        self._done: deque[tuple[bytes, ...]] = deque(maxlen=DONE_KEPT)
        self.on_added: Callable[[Ordered, bool], None] = lambda ordered, own: None
        """Called with each new order, and whether a client sent it to this node."""

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, ordered: Ordered, own: bool = False) -> bool:
        """Add an order. False if it is already known or the queue is full."""
        if ordered.id in self._waiting or self.is_done(ordered.id) or len(self._waiting) >= WAITING_MAX:
            return False
        self._waiting[ordered.id] = ordered
        self.on_added(ordered, own)
        return True

    def add_received(self, ordered: Ordered, size: int) -> bool:
        """As ``add``, for an order that has come from a peer in ``size`` bytes."""
        if sum(self._received_bytes.values()) + size > RECEIVED_BYTES_MAX or not self.add(ordered):
            return False
        self._received_bytes[ordered.id] = size
        return True

    def answer_to(self, ordered: Ordered) -> asyncio.Future[int]:
        """Add an order of this node's client. The future gets the answer after the decision."""
        answer: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._answers[ordered.id] = answer
        answer.add_done_callback(lambda _: self._answers.pop(ordered.id, None))
        self.add(ordered, own=True)
        return answer

    def drop(self, order_id: bytes) -> None:
        """Remove an order."""
        self._waiting.pop(order_id, None)
        self._received_bytes.pop(order_id, None)

    def waiting(self) -> Iterable[Ordered]:
        """All waiting orders, oldest first."""
        return tuple(self._waiting.values())

    def next_together(self) -> tuple[Ordered, ...]:
        """The oldest orders that fit into one decision: several writes, or one order of another kind."""
        chosen: list[Ordered] = []
        for ordered in self._waiting.values():
            if chosen and not isinstance(ordered.order, Write):
                break
            chosen.append(ordered)
            if not isinstance(ordered.order, Write) or len(chosen) == ORDERS_MAX:
                break
        return first_that_fit(chosen)

    def is_done(self, order_id: bytes) -> bool:
        """Whether one of the last DONE_KEPT decisions has executed this order."""
        return any(order_id in done for done in self._done)

    def note_done(self, orders: Iterable[Ordered], answers: Mapping[bytes, int]) -> None:
        """Remove the orders of a new decision and answer their clients."""
        done = tuple(ordered.id for ordered in orders)
        self._done.append(done)
        for order_id in done:
            self.drop(order_id)
            answer = self._answers.get(order_id)
            if answer is not None and not answer.done():
                answer.set_result(answers.get(order_id, 0))
