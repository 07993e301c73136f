"""The content of a decision."""

import pytest

from evmesh.node.types.decisions import (
    BLOCKS_MAX,
    ORDER_ID_BYTES,
    ORDERS_MAX,
    Content,
    MalformedDecision,
    Mine,
    Ordered,
    read_content,
)
from tests.unit.consensus.pos.scenes import GENESIS


def content(orders: int, blocks: int) -> Content:
    return Content(1, (Ordered(bytes(ORDER_ID_BYTES), Mine()),) * orders, (GENESIS,) * blocks)


def test_the_fullest_decision_is_read_back() -> None:
    fullest = content(ORDERS_MAX, BLOCKS_MAX)
    assert read_content([fullest.transaction(1, 1)]) == fullest


@pytest.mark.parametrize(("orders", "blocks"), [(ORDERS_MAX + 1, 0), (0, BLOCKS_MAX + 1)])
def test_too_many_orders_or_blocks_are_refused(orders: int, blocks: int) -> None:
    with pytest.raises(MalformedDecision, match="too many"):
        read_content([content(orders, blocks).transaction(1, 1)])


@pytest.mark.parametrize("blocks", [0, BLOCKS_MAX + 1])
def test_an_order_for_no_or_too_many_blocks_is_refused(blocks: int) -> None:
    order = Ordered(bytes(ORDER_ID_BYTES), Mine(blocks))
    with pytest.raises(MalformedDecision, match=f"not 1 to {BLOCKS_MAX}"):
        read_content([Content(1, (order,), ()).transaction(1, 1)])
