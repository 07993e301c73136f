"""Which time a node's slots follow: the wall clock, unless it jumps away from everybody else's."""

from __future__ import annotations

from dataclasses import replace

from evmesh.node.consensus.engine import MessageReceived, Moment, Note, PeerDown, SetTimer
from evmesh.node.consensus.pos.slot_clock import FRESH_SLOTS, NEAR_SLOTS, SlotClock
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import rules

RULES = rules(4, 2)
SLOT_MS = RULES.slot_ms
HOUR_MS = 3_600_000


def moment(monotonic_ms: int, wrong_ms: int = 0) -> Moment:
    return Moment(monotonic_ms, RULES.genesis_time_ms + monotonic_ms + wrong_ms)


def clock_among(peers: int, at_ms: int, wrong_ms: int = 0) -> SlotClock:
    """Started with a right clock; then so many peers say a time that is wrong by ``wrong_ms``."""
    clock = SlotClock(RULES, alone=False)
    at = clock.read(moment(at_ms))
    for number in range(peers):
        clock.hear(bytes([number]), RULES.slot_at(moment(at_ms, wrong_ms).wall_ms), at)
    return clock


def test_a_jump_that_nobody_shares_is_not_followed() -> None:
    clock = clock_among(3, 10_000)
    for by_ms in (HOUR_MS, -HOUR_MS, (NEAR_SLOTS + 1) * SLOT_MS):
        assert clock.read(moment(10_500, by_ms)) == moment(10_500)
        assert clock.off_ms == by_ms
        assert clock.own_slot(moment(10_500)) == RULES.slot_at(moment(10_500, by_ms).wall_ms), "peers are told"
    assert clock.read(moment(11_000)) == moment(11_000)
    assert clock.off_ms == 0


def test_a_jump_of_everybody_is() -> None:
    clock = clock_among(3, 10_000, HOUR_MS)
    assert clock.read(moment(10_500, HOUR_MS)) == moment(10_500, HOUR_MS)


def test_small_steps_are_followed_until_most_are_far_away() -> None:
    clock = clock_among(3, 10_000)
    for step in range(100):
        wrong_ms = step * SLOT_MS // 10
        believed = clock.read(moment(10_000 + step, wrong_ms))
        assert believed.wall_ms - moment(10_000 + step).wall_ms <= (NEAR_SLOTS + 1) * SLOT_MS
    assert clock.off_ms > 0


def test_without_a_word_from_others_a_jump_waits_unless_there_are_none() -> None:
    clock = clock_among(3, 10_000)
    later_ms = 10_000 + (FRESH_SLOTS + 2) * SLOT_MS
    assert clock.read(moment(later_ms, HOUR_MS)) == moment(later_ms)
    alone = SlotClock(RULES, alone=True)
    alone.read(moment(10_000))
    assert alone.read(moment(10_001, HOUR_MS)) == moment(10_001, HOUR_MS)


def test_who_was_started_with_a_wrong_clock_is_contradicted() -> None:
    clock = clock_among(3, 10_000, -HOUR_MS)
    assert clock.is_contradicted(moment(10_000))
    for number in range(2):
        clock.forget(bytes([number]))
    assert not clock.is_contradicted(moment(10_000)), "one word against another"


def test_strangers_who_claim_another_time_silence_nobody_who_hears_votes() -> None:
    net = Net(RULES, shared_keys(RULES, 4)).start()
    net.run(10)
    node = net.nodes[0]
    signed = len(node.log)
    for _ in range(12):
        lie = replace(node.engine.exchange.status(), at_slot=10**6)
        for number in range(20):
            node.engine.handle(MessageReceived(net.at, bytes([100 + number]) * 32, lie))
        assert node.engine.clock.is_contradicted(net.at)
        net.run(1)
    assert len(node.log) >= signed + 6, "a vote an epoch"


def test_a_message_that_has_waited_for_slots_does_not_set_the_clock_back() -> None:
    """Under overload, timers overtake the messages in the driver's inbox."""
    net = Net(RULES, shared_keys(RULES, 4)).start()
    net.run(5)
    node, peer = net.nodes[:2]
    waiting = MessageReceived(net.at, peer.peer, peer.engine.exchange.status())
    net.run(4)
    slot, exchange = node.engine.tree.store.slot, node.engine.exchange
    for _ in range(2):
        assert not [effect for effect in node.engine.handle(waiting) if isinstance(effect, Note | SetTimer)]
    assert node.engine.tree.store.slot == slot
    assert node.engine.exchange is exchange, "it knows the requests that are under way"


def test_slots_return_with_a_clock_that_is_set_back() -> None:
    net = Net(RULES, [RULES.validators.addresses]).start()
    net.run(9)
    engine = net.nodes[0].engine
    effects = engine.handle(PeerDown(moment(net.now, -4 * SLOT_MS), bytes(32)))
    assert Note("clock set back", {"slots": 4}, "warning") in effects
    assert engine.tree.store.slot == RULES.slot_at(net.at.wall_ms) - 4
