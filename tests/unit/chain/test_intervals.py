"""Nodes order a block when the interval has passed. No such order may make a second block, or a late one."""

import asyncio

import pytest

from evmesh.node.types.decisions import Change, Mine, Ordered, TakeSnapshot
from tests.builders import transfer
from tests.unit.chain.test_ledger import Node, decide, order


async def next_order(node):
    queue, added = node.ledger.queue, asyncio.Event()
    queue.on_added = lambda ordered, own: added.set()
    if not queue:
        await added.wait()
    return queue.waiting()[0]


@pytest.fixture
async def nodes():
    """A proposer, and a node whose interval has passed. Only that node has a timer."""
    both = [Node(), Node()]
    await order(both, Change((("automine", 0), ("interval_ms", 1))))
    timer = asyncio.create_task(both[1].ledger.make_blocks_at_intervals())
    await next_order(both[1])
    yield both
    timer.cancel()
    await asyncio.wait([timer])


async def test_other_decisions_do_not_add_orders(nodes):
    first = nodes[1].ledger.queue.waiting()
    for _ in range(3):
        await order(nodes, TakeSnapshot())
        await asyncio.sleep(0)
    assert nodes[1].ledger.queue.waiting() == first


@pytest.mark.parametrize("ending", [Mine(), Change((("interval_ms", None),)), Change((("interval_ms", 10**6),))])
async def test_a_block_or_another_interval_makes_the_order_obsolete_on_all_nodes(nodes, ending):
    leader, other = (node.ledger for node in nodes)
    [waiting] = other.queue.waiting()
    users = Ordered(b"\x02" * 16, Mine())
    for ordered in (Ordered(b"\x01" * 16, ending), waiting, users):  # peers repeat what has waited for long
        leader.queue.add(ordered)
    await decide(nodes)
    assert leader.queue.waiting() == (users,)
    assert waiting not in other.queue.waiting()
    assert leader.is_obsolete(waiting.id)
    assert not leader.is_obsolete(users.id)


async def test_the_order_of_the_next_interval_is_not_obsolete(nodes):
    await order(nodes, Mine())
    assert not nodes[0].ledger.is_obsolete((await next_order(nodes[1])).id)


async def test_a_block_at_an_interval_ends_when_the_proposers_time_is_up(nodes):
    await decide(nodes[::-1], transfer(0, 0), deadline_ms=0)
    assert nodes[0].chain.block_by_number(1).transactions == ()
