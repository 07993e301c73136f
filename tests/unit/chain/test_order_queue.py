"""The limits of the orders that wait for a decision."""

from __future__ import annotations

from evmesh.node.chain.order_queue import TOGETHER_BYTES_MAX, WAITING_MAX, OrderQueue
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.decisions import ORDER_ID_BYTES, Ordered, Write
from evmesh.node.types.operations import SetCode


def write(number: int, size: int = 1) -> Ordered:
    return Ordered(number.to_bytes(ORDER_ID_BYTES, "big"), Write((SetCode(Address(bytes(20)), bytes(size)),)))


def test_the_number_of_orders_is_limited() -> None:
    queue = OrderQueue()
    assert all(queue.add(write(number)) for number in range(WAITING_MAX))
    assert not queue.add(write(WAITING_MAX))
    queue.note_done([write(0)], {})
    assert queue.add(write(WAITING_MAX))


def test_large_orders_are_not_decided_together() -> None:
    queue = OrderQueue()
    orders = [write(number, TOGETHER_BYTES_MAX * 2 // 5) for number in range(3)]
    for ordered in orders:
        queue.add(ordered)
    assert queue.next_together() == tuple(orders[:2])
