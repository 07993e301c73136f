"""What a range sync asks for, how long a peer can keep a node from its duties, and how nodes meet after a split."""

from dataclasses import replace

import pytest

from evmesh.node.consensus.engine import MessageReceived
from evmesh.node.consensus.pos import core, exchange, range_sync
from evmesh.node.consensus.pos.messages import RANGE_MAX, GetBlocksByRange, Status
from evmesh.node.consensus.pos.range_sync import PAUSED_SLOTS, STALLED_SLOTS, RangeSync
from evmesh.node.consensus.pos.seals import decode_seal
from tests.unit.consensus.pos.net import Net, Node, shared_keys
from tests.unit.consensus.pos.scenes import rules


def _status_ahead(engine: core.PosEngine) -> Status:
    return replace(engine.exchange.status(), head=b"\x07" * 32, head_number=90)


def test_after_a_short_answer_the_node_goes_on_but_pauses_its_duties_no_longer() -> None:
    engine = Net(rules(4, 8), shared_keys(rules(4, 8), 4)).start().nodes[0].engine
    tree, ahead = engine.tree, _status_ahead(engine)
    sync = RangeSync(tree)

    def asked(slot: int) -> list[object]:
        tree.store.slot = slot
        return [effect.message for effect in sync.on_peer_ahead(b"peer", ahead, lambda number: None)]

    assert asked(100) == [GetBlocksByRange(1, RANGE_MAX)]
    assert not sync.catching_up, "a claim is not enough"
    assert sync.on_imported(3, at_slot=3, encode=bytes) == []
    assert asked(100 + PAUSED_SLOTS - 1) == []
    assert asked(100 + PAUSED_SLOTS) == [GetBlocksByRange(4, 3)]
    assert asked(100 + STALLED_SLOTS - 1) == []
    assert sync.catching_up
    tree.store.slot = 100 + STALLED_SLOTS
    assert not sync.catching_up


@pytest.mark.parametrize(
    ("size", "counts"),
    [(1000, [2, 4, 8, 16, 32, 64, 64]), (40_000, [2, 4, 8, 8, 8, 8, 8]), (900_000, [2, 2, 2, 2, 2, 2, 2])],
)
def test_after_large_blocks_the_requests_grow_while_the_answers_are_small(size: int, counts: list[int]) -> None:
    engine = Net(rules(4, 8), shared_keys(rules(4, 8), 4)).start().nodes[0].engine
    sync, ahead = RangeSync(engine.tree), replace(_status_ahead(engine), head_number=900)
    engine.tree.store.slot = 1000
    sync.on_peer_ahead(b"peer", ahead, lambda number: None)
    for number in (1, 2):
        sync.on_imported(number, at_slot=number, encode=lambda: bytes(900_000))
    engine.tree.store.slot += PAUSED_SLOTS
    (sent,) = sync.on_peer_ahead(b"peer", ahead, lambda number: None)
    for count in counts:
        assert sent.message.count == count
        numbers = range(sent.message.first, sent.message.first + count)
        (sent,) = [effect for number in numbers for effect in sync.on_imported(number, number, lambda: bytes(size))]


def test_a_sync_goes_on_where_it_has_stopped() -> None:
    engine = Net(rules(4, 8), shared_keys(rules(4, 8), 4)).start().nodes[0].engine
    sync, ahead = RangeSync(engine.tree), _status_ahead(engine)

    def firsts(slot: int) -> list[int]:
        engine.tree.store.slot = slot
        return [effect.message.first for effect in sync.on_peer_ahead(b"peer", ahead, lambda number: None)]

    assert firsts(100) == [1]
    assert len(sync.on_imported(RANGE_MAX, at_slot=RANGE_MAX, encode=bytes)) == 1
    assert sync.on_imported(ahead.head_number, at_slot=100, encode=bytes) == []
    assert sync.catching_up, "that was a new block of the node's own branch"
    assert firsts(100 + PAUSED_SLOTS) == [RANGE_MAX + 1], "no answer has come"
    assert firsts(100 + STALLED_SLOTS - 1) == []
    assert firsts(100 + STALLED_SLOTS) == [RANGE_MAX + 1], "a new attempt, wherever the head is"


@pytest.fixture
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """An eighth of the real limits, so that a split of two minutes reaches them."""
    for name in ("WAITING_MAX", "ANCESTORS_MAX", "ANSWERED_MAX"):
        monkeypatch.setattr(exchange, name, getattr(exchange, name) // 8)
    monkeypatch.setattr(range_sync, "RANGE_MAX", RANGE_MAX // 8)


def _net() -> Net:
    net = Net(rules(4, 2), shared_keys(rules(4, 2), 4)).start()
    net.run(10.5)
    return net


def _even_out(net: Net, nodes: list[Node]) -> None:
    """Stop the nodes of the longer branch until the other is as long."""
    highest = max(node.engine.height for node in nodes)
    ahead = [node for node in nodes if node.engine.height == highest]
    for node in ahead:
        node.stop()
    while min(node.engine.height for node in nodes) < highest:
        net.run(1)
    for node in ahead:
        node.start()


def _split(net: Net, side: set[int], seconds: int) -> None:
    net.cut = lambda one, other: (one.name in side) != (other.name in side)
    net.run(seconds)


def _heal(net: Net, seconds: int) -> set[bytes]:
    """End the split, run for some seconds, and return the heads of the running nodes."""
    net.cut = lambda one, other: False
    net.run(seconds)
    return {node.head for node in net.nodes if node.up}


def test_a_fast_node_gets_blocks_in_each_slot_although_its_peer_has_a_limit() -> None:
    net = _net()
    late = net.nodes[3]
    late.stop()
    net.run(700)
    net.execute_ms = 1
    late.start()
    net.run(3)
    assert late.head == net.nodes[0].head


def test_a_node_on_another_branch_does_not_wait_until_its_first_request_stalls() -> None:
    net = _net()
    _split(net, {0}, 30)
    assert len(_heal(net, STALLED_SLOTS - 1)) == 1


@pytest.mark.usefixtures("small_limits")
def test_halves_with_long_branches_of_the_same_length_meet_again() -> None:
    net = _net()
    _split(net, {0, 1}, 160)
    _even_out(net, net.nodes)
    assert len(_heal(net, 15)) == 1


@pytest.mark.usefixtures("small_limits")
def test_nodes_meet_again_if_they_parted_long_after_the_finalized_block() -> None:
    net = _net()
    for node in net.nodes[2:]:
        node.stop()
    net.run(100)
    _split(net, {0}, 200)
    _even_out(net, net.nodes[:2])
    assert len(_heal(net, 30)) == 1


def test_waiting_blocks_of_a_third_branch_do_not_mislead_the_bisection() -> None:
    net = _net()
    _split(net, {0, 1}, 60)
    engine, third = net.nodes[0].engine, net.nodes[2]
    for block, seal in third.canonical()[engine.height // 2 :]:
        engine.waiting.add(decode_seal(block, seal)[0], third.peer)
    ahead = replace(_status_ahead(engine), previous_voters=15, current_voters=15)

    def next_attempt() -> int:
        engine.tree.store.slot += STALLED_SLOTS
        (request,) = engine.exchange.on_status(b"peer", ahead, engine.waiting)
        return request.message.first

    engine.exchange.ranges.on_unknown_parent(b"peer", next_attempt())
    assert next_attempt() == engine.tree.finalized().header.number + 1
    middle = next_attempt()
    assert next_attempt() > middle, "the peer has sent no block without a parent"
    assert not engine.waiting.wants(third.canonical()[middle - 1][0].hash), "else the answer would be ignored"


def test_a_node_whose_own_branch_fills_its_tree_comes_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "TREE_MAX", 16)
    net = _net()
    _split(net, {0}, 80)
    assert len(net.nodes[0].engine.tree.blocks) > 16
    assert len(_heal(net, 10)) == 1


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize(("sides", "seconds"), [("0011", 140), ("0011", 148), ("0123", 156)])
def test_the_branch_that_a_node_has_left_does_not_fill_its_tree(
    sides: str, seconds: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(core, "TREE_MAX", 32)
    net = _net()
    net.cut = lambda one, other: sides[one.name] != sides[other.name]
    net.run(seconds)
    assert len(_heal(net, 60)) == 1
    assert not any(node.engine.tree._abandoned_blocks for node in net.nodes), "finality has dropped these branches"


def test_a_branch_counts_once_when_the_head_returns_to_it() -> None:
    net = _net()
    _split(net, {0, 1}, 60)
    net.nodes[1].stop()
    net.nodes[3].stop()
    heads = {node.head for node in net.nodes if node.up}
    _heal(net, 15)
    loser = next(node for node in net.nodes if node.reorgs)
    tree = loser.engine.tree
    (left,) = heads - {block.header.hash for block in tree.chain(loser.head)}
    assert tree.store.is_ancestor(tree._abandoned_root, left)
    short, _ = tree.store.ancestry.parting(loser.head, left)
    tree.on_head_moved(short, left)
    assert (tree._abandoned_root, tree._abandoned_blocks) == (short, 1)


def test_other_branches_cannot_fill_the_tree(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "TREE_MAX", 4)
    net = _net()
    _split(net, {0, 1}, 60)
    net.nodes[1].stop()  # two of four finalize nothing, so no branch is dropped
    net.nodes[3].stop()
    left = [net.nodes[0], net.nodes[2]]
    assert len(_heal(net, 15)) == 1
    winner = next(node for node in left if not node.reorgs)
    tree = winner.engine.tree
    assert len(tree.blocks) - len(list(tree.chain(winner.head))) == 4

    loser = next(node for node in left if node.reorgs)
    blocks = loser.engine.tree.blocks.items()
    no_room = next(block.signed for root, block in blocks if root not in tree and block.header.parent_hash in tree)
    for _ in range(3):
        winner.feed(MessageReceived(net.at, loser.peer, no_room))
    assert winner.full_slots.count(tree.store.slot) == 1


def test_a_peer_on_another_branch_is_asked_once_more_within_the_first_attempt() -> None:
    engine = _net().nodes[0].engine
    sync, ahead = RangeSync(engine.tree), _status_ahead(engine)
    after_finalized = engine.tree.finalized().header.number + 1

    def firsts(peer: bytes) -> list[int]:
        asked = [effect.message.first for effect in sync.on_peer_ahead(peer, ahead, lambda number: None)]
        for number in asked:
            sync.on_unknown_parent(peer, number)
        return asked

    assert firsts(b"peer") == [engine.height]
    assert firsts(b"other") == []
    assert firsts(b"peer") == [after_finalized]
    assert firsts(b"peer") == []
    engine.tree.store.slot += STALLED_SLOTS
    assert firsts(b"other") == [after_finalized], "a congested peer may have left that request unanswered"
