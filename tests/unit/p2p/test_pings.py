"""Pings tell a congested link from one that is quick, idle or only long."""

from evmesh.node.p2p.peer import RATES
from evmesh.node.p2p.pings import LATE_MS, PING_AFTER_BYTES, USUAL_OF, Pings

MUCH = PING_AFTER_BYTES


def with_round_trips(*round_trips_ms):
    pings = Pings(0)
    for round_trip_ms in round_trips_ms:
        pings.on_pong(pings.add(0, 0, is_heartbeat=True), round_trip_ms)
    return pings


def test_a_link_is_congested_from_a_late_pong_until_the_data_is_read():
    pings = with_round_trips(10)
    first, second = pings.add(MUCH, 1000, False), pings.add(2 * MUCH, 1000, False)
    assert not pings.is_congested(2 * MUCH, 1010 + LATE_MS)
    assert pings.is_congested(2 * MUCH, 1011 + LATE_MS)
    pings.on_pong(first, 2000)
    assert pings.is_congested(2 * MUCH, 2000)
    pings.on_pong(second, 3000)
    assert not pings.is_congested(2 * MUCH, 3000)
    assert pings.rtt_ms == 2000


def test_a_late_pong_after_little_data_is_no_congestion():
    pings = with_round_trips(10)
    pings.add(MUCH - 1, 1000, True)
    assert not pings.is_congested(MUCH - 1, 5000)


def test_a_link_that_has_become_long_is_congested_for_a_few_heartbeats_only():
    for heartbeats, congested in ((USUAL_OF - 1, True), (USUAL_OF, False)):
        pings = with_round_trips(10, *[800] * heartbeats)
        pings.add(MUCH, 1000, False)
        assert pings.is_congested(MUCH, 1790) == congested


def test_a_later_pong_stands_for_a_lost_one():
    pings = with_round_trips(10)
    pings.add(MUCH, 1000, False)
    pings.on_pong(pings.add(MUCH, 3000, True), 3010)
    pings.add(2 * MUCH, 4000, False)
    assert not pings.is_congested(2 * MUCH, 4005)
    assert pings.rtt_ms == 10


def test_much_data_brings_pings_but_no_flood():
    pings = Pings(0)
    assert not pings.is_due(MUCH - 1, 0)
    sent = 0
    for now_ms in range(1, 10_001):
        if pings.is_due(now_ms * MUCH, now_ms):
            pings.add(now_ms * MUCH, now_ms, False)
            sent += 1
    assert 100 <= sent <= 10 * RATES["control"].per_second // 4, "the peer counts this node's pongs, too"
