"""What a pos engine keeps, executes and accepts has limits, whatever peers and validators send."""

from dataclasses import replace

import pytest

from evmesh.node.consensus.engine import ExecutePayload, MalformedMessage, MessageReceived, PayloadStatus
from evmesh.node.consensus.pos import exchange, slot_clock
from evmesh.node.consensus.pos.core import EXECUTING_MAX, INVALID_MAX
from evmesh.node.consensus.pos.messages import (
    RANGE_MAX,
    ROOTS_MAX,
    Body,
    GetBlocksByRange,
    GetBlocksByRoot,
    SignedBlock,
    SignedHeader,
    decode,
)
from evmesh.node.consensus.pos.statement_pool import HEADERS_MAX, StatementPool
from evmesh.node.consensus.pos.triage import SLOTS_AHEAD_MAX
from tests.unit.consensus.pos.net import Net
from tests.unit.consensus.pos.scenes import GENESIS, address, block_of, rules, signed

RULES = rules(4, 8)
PEER = b"peer"


def named(number):
    return number.to_bytes(32, "big")


@pytest.fixture
def net():
    """One follower in slot 1, which has only the genesis block."""
    made = Net(RULES, [()]).start()
    made.run(1.5)
    return made


def block(net, slot, extra=0):
    """A valid child of the genesis block. ``extra`` makes it differ from others."""
    proposer = net.nodes[0].engine.tree.duties(GENESIS.hash, 0).proposer(slot)
    body = Body(slot, RULES.validators.addresses[proposer])
    return signed(SignedBlock(block_of(RULES, GENESIS.header, body, named(extra)), body), RULES)


def hear(net, message, peer=PEER):
    return net.nodes[0].engine.handle(MessageReceived(net.at, peer, message))


def test_further_blocks_wait_while_many_are_being_executed(net):
    effects = [effect for extra in range(EXECUTING_MAX + 3) for effect in hear(net, block(net, 1, extra))]
    assert sum(isinstance(effect, ExecutePayload) for effect in effects) == EXECUTING_MAX
    assert len(net.nodes[0].engine.waiting) == 3


def test_only_the_newest_invalid_blocks_are_remembered(net):
    engine, blocks = net.nodes[0].engine, [block(net, 1, extra) for extra in range(INVALID_MAX + 1)]
    for one in blocks:
        hear(net, one)
        engine.handle(PayloadStatus(net.at, one.block.hash, False, "wrong state root"))
    assert list(engine._invalid) == [one.block.hash for one in blocks[1:]]


def test_a_block_far_in_the_future_does_not_wait(net):
    near, far = block(net, 1 + SLOTS_AHEAD_MAX), block(net, 2 + SLOTS_AHEAD_MAX)
    hear(net, near)
    hear(net, far)
    waiting = net.nodes[0].engine.waiting
    assert (near.block.hash in waiting, far.block.hash in waiting) == (True, False)


def test_the_roots_that_a_node_has_asked_for(net):
    asker = net.nodes[0].engine.exchange
    for number in range(exchange.ASKED_MAX + 1):
        assert asker.ask_for(named(number), PEER)
    assert not asker.ask_for(named(1), PEER)
    assert asker.ask_for(named(0), PEER), "the oldest is forgotten"


def test_the_peers_that_an_engine_knows(net):
    engine = net.nodes[0].engine
    for number in range(2 * exchange.PEERS_MAX):
        hear(net, engine.exchange.status(), named(number))
    assert len(engine.exchange._heads) == len(engine.exchange._answered) == exchange.PEERS_MAX
    assert len(engine.clock._reported) == slot_clock.PEERS_MAX


def test_only_the_newest_headers_are_kept_as_possible_evidence():
    pool, headers = StatementPool(), [SignedHeader(slot, address(0), named(0), b"") for slot in range(HEADERS_MAX + 1)]
    for header in headers:
        pool.add_header(header)
    assert list(pool._headers.values()) == headers[1:]
    assert pool.add_header(replace(headers[1], block_hash=named(1))) is not None


def test_the_size_of_requests():
    for largest in (GetBlocksByRoot((named(0),) * ROOTS_MAX), GetBlocksByRange(1, RANGE_MAX)):
        assert decode(largest.encode()) == largest
    for count in (0, ROOTS_MAX + 1):
        with pytest.raises(MalformedMessage, match="roots"):
            decode(GetBlocksByRoot((named(0),) * count).encode())
