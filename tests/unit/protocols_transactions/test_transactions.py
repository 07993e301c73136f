"""Pools that become alike: pushing, announcing, fetching, judging."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.simulator.traffic import FEES
from evmesh.network.wallet import build
from evmesh.node.chain.feed import NewHead
from evmesh.node.p2p.verdict import VerdictKind
from evmesh.node.protocols import transactions
from evmesh.node.protocols.seen_transactions import SEEN_MS
from evmesh.node.protocols.transaction_messages import BATCH, HASHES, WANTED
from evmesh.node.types.transactions import Transaction
from tests.garbage import no_cycles
from tests.peak_memory import peak_bytes
from tests.unit.execution.world import transaction
from tests.unit.protocols_transactions.pools import Pools
from tests.unit.txpool.pool_world import follow


def transfers(sender: int, count: int, start: int = 0) -> list[Transaction]:
    return [transaction(sender, nonce=nonce) for nonce in range(start, start + count)]


def batch(*txs: Transaction) -> bytes:
    return bytes(msgpack.packb([tx.encode() for tx in txs]))


def test_what_is_handed_in_reaches_all_crossing_each_link_once(pools: Pools) -> None:
    pools.mesh("a", "b", "c", "d")
    txs = transfers(0, 40)
    pools.hand_in("a", *txs)
    pools.world.until(lambda: pools.all_have(*txs), 200)
    pools.world.wait(3000)
    assert pools.batches() == [("a", "b", 40), ("a", "c", 40), ("a", "d", 40)], "one batch a peer, nobody sends it on"
    assert all(topic != WANTED for _, _, topic, _ in pools.sent), "late announcements find nothing missing"


def test_all_nodes_hand_in_at_once(pools: Pools) -> None:
    pools.mesh("a", "b", "c", "d")
    txs = [transfers(number, 150) for number in range(4)]
    for name, mine in zip("abcd", txs, strict=True):
        pools.hand_in(name, *mine)
    pools.world.until(lambda: pools.all_have(*(tx for mine in txs for tx in mine)), 1000)
    assert sum(count for _, _, count in pools.batches()) == 3 * 600


def test_the_rest_of_a_batch_is_not_fetched_during_a_pause(pools: Pools) -> None:
    pools.mesh("a", "b", "c")
    exchange, txs = pools.exchanges["a"], transfers(0, transactions.ADDED_AT_ONCE_MAX + 8)
    b, c = (pools.world.members[name].switch.node_id for name in "bc")
    batch = exchange._on_batch(b, msgpack.packb([tx.encode() for tx in txs]))
    batch.send(None)  # runs until the first pause
    assert len(pools.pools["a"]) == transactions.ADDED_AT_ONCE_MAX
    for rest in (exchange._on_hashes(c, txs[-1].hash), batch):
        with pytest.raises(StopIteration):
            rest.send(None)
        assert not exchange._missing
    assert len(pools.pools["a"]) == len(txs)


def test_a_steady_flow_travels_in_few_batches(pools: Pools) -> None:
    pools.mesh("a", "b")
    txs = transfers(0, 100)
    for tx in txs:
        pools.hand_in("a", tx)
        pools.world.wait(10)
    pools.world.until(lambda: pools.all_have(*txs), 200)
    assert 10 <= len(pools.batches("b")) <= 15, "not one every 25 ms"


@pytest.mark.parametrize("engine", ["bft", "pos"])
def test_a_block_has_all_but_the_newest_of_a_steady_flow(engine: str) -> None:
    with Simulation(2, blueprint=make_blueprint(2, engine=engine, block_time_ms=1030)) as network:
        network.start()
        assert network.run_until_height(3)
        sender, receiver = network.blueprint.accounts[:2]
        pool, left = network.nodes["n0"].pool, []
        network.nodes["n0"].chain.feed.subscribe(lambda news: left.append(len(pool)), NewHead)
        for nonce in range(800):
            tx = build(sender, network.blueprint.genesis.chain_id, nonce, FEES, 21_000, receiver.address, 1)
            network.submit("n0", tx)
            network.run_for(11)
        assert len(left) >= 8
        assert max(left) <= 7, "those of one window, of the way to the proposer and of the decision"


def test_transactions_travel_along_a_line(pools: Pools) -> None:
    pools.line("a", "b", "c", "d")
    txs = transfers(0, 5)
    pools.hand_in("a", *txs)
    pools.world.until(lambda: pools.all_have(*txs), 500)
    pools.world.wait(2000)
    assert [count for _, _, count in pools.batches("d")] == [5]


def test_who_comes_later_gets_what_waits(pools: Pools) -> None:
    pools.add("a")
    txs = [tx for sender in range(4) for tx in transfers(sender, 300)]
    pools.hand_in("a", *txs)
    pools.add("b", "a")
    pools.world.until(lambda: pools.all_have(*txs), 3000)
    assert sum(count for _, _, count in pools.batches()) == len(txs)


def test_both_sides_of_a_partition_share_after_it(pools: Pools) -> None:
    pools.mesh("a", "b", "c", "d")
    pools.world.policy.partition("ab", "cd")
    left, right = transfers(0, 7), transfers(1, 7)
    pools.hand_in("a", *left)
    pools.hand_in("d", *right)
    pools.world.wait(20_000)
    assert pools.hashes("b") == {tx.hash for tx in left}
    assert pools.hashes("c") == {tx.hash for tx in right}
    pools.world.policy.heal()
    pools.world.until(lambda: pools.all_have(*left, *right), 10_000)


def test_a_cut_link_is_gone_round_before_it_is_noticed(pools: Pools) -> None:
    pools.mesh("a", "b", "c")
    pools.world.policy.cut("a", "b")
    txs = transfers(0, 3)
    pools.hand_in("a", *txs)
    pools.world.until(lambda: pools.all_have(*txs), 2000)
    assert pools.world.members["a"].peer_names == ["b", "c"]


def test_what_its_announcer_does_not_deliver_is_fetched_from_the_next(pools: Pools) -> None:
    pools.mesh("a", "b", "c")
    (tx,) = transfers(0, 1)
    pools.pools["c"].on_added.clear()  # c has it, but tells nobody
    pools.hand_in("c", tx)
    b = pools.world.members["b"].switch.node_id
    for liar_or_not in ("a", "c"):
        assert pools.judge("b", liar_or_not, HASHES, tx.hash) is VerdictKind.IGNORE
    pools.world.until(lambda: tx.hash in pools.hashes("b"), 3000)
    assert [(source, to) for source, to, topic, _ in pools.sent if topic == WANTED] == [("b", "a"), ("b", "c")]
    assert all(peer.score >= 0 for peer in pools.world.members["b"].switch.peers()), "it may have left for a block"
    assert b in pools.exchanges["a"]._peers


def altered(tx: Transaction, **fields: Any) -> Transaction:
    return replace(tx, **fields)


def test_each_transaction_of_a_batch_is_judged_by_itself(pools: Pools) -> None:
    pools.mesh("a", "b")
    good = transfers(0, 2)
    forged = altered(transaction(1), s=0)
    payload = bytes(msgpack.packb([good[0].encode(), b"\x02rubbish", forged.encode(), good[1].encode()]))
    assert pools.judge("a", "b", BATCH, payload) is VerdictKind.REJECT
    assert pools.hashes("a") == {tx.hash for tx in good}


@pytest.mark.parametrize(
    "bad",
    [
        lambda: altered(transaction(1), s=0),
        lambda: altered(transaction(1), r=2**256 - 1),
        lambda: transaction(1, chain_id=5),
        lambda: transaction(1, gas_limit=20_000),
        lambda: transaction(1, max_priority_fee_per_gas=200 * 10**9),
    ],
    ids=["no signature", "r out of range", "another chain", "too little gas", "tip above cap"],
)
@pytest.mark.parametrize("company", [0, 40], ids=["alone", "read by a worker"])
def test_what_can_never_be_valid_is_a_lie(pools: Pools, bad: Callable[[], Transaction], company: int) -> None:
    pools.mesh("a", "b")
    before = pools.world.members["a"].switch.peers()[0].score
    pools.world.members["b"].switch.send(
        pools.world.members["a"].switch.node_id, BATCH, batch(*transfers(0, company), bad())
    )
    pools.world.wait(100)
    assert pools.world.members["a"].switch.peers()[0].score <= before - 19
    assert len(pools.pools["a"]) == company


@pytest.mark.parametrize(
    "late",
    [
        lambda: transaction(1, value=10**30),
        lambda: transaction(1, gas_limit=16_000_000, max_fee_per_gas=10**15),
    ],
    ids=["cannot pay", "cannot pay its gas"],
)
def test_what_depends_on_the_head_is_no_lie(pools: Pools, late: Callable[[], Transaction]) -> None:
    pools.mesh("a", "b")
    assert pools.judge("a", "b", BATCH, batch(late())) is VerdictKind.IGNORE
    assert len(pools.pools["a"]) == 0
    assert pools.judge("a", "b", HASHES, late().hash) is VerdictKind.IGNORE
    assert all(topic != WANTED for _, _, topic, _ in pools.sent), "and it is not fetched again"


def test_a_nonce_that_is_past_is_no_lie(pools: Pools) -> None:
    pools.mesh("a", "b")
    old = transaction(0)
    pools.chain.extend(old)
    follow(pools.pools["a"], pools.chain)
    assert pools.judge("a", "b", BATCH, batch(old)) is VerdictKind.IGNORE
    assert pools.judge("a", "b", BATCH, batch(*transfers(0, 1, start=1))) is VerdictKind.ACCEPT


def test_included_transactions_are_not_fetched_again(pools: Pools) -> None:
    """A late announcement that arrives after the block."""
    pools.mesh("a", "b")
    (tx,) = transfers(0, 1)
    pools.hand_in("a", tx)
    pools.world.until(lambda: pools.all_have(tx), 200)
    pools.pools["b"]._drop(pools.pools["b"]._by_hash[tx.hash])
    pools.sent.clear()
    pools.world.wait(3000)
    assert any(topic == HASHES for _, _, topic, _ in pools.sent)
    assert all(topic != WANTED for _, _, topic, _ in pools.sent)


def test_a_dropped_transaction_is_repeated_and_comes_back(pools: Pools) -> None:
    pools.mesh("a", "b")
    (tx,) = transfers(0, 1)
    pools.hand_in("a", tx)
    pools.world.until(lambda: pools.all_have(tx), 200)
    pools.pools["b"]._drop(pools.pools["b"]._by_hash[tx.hash])
    pools.world.wait(SEEN_MS + 2 * transactions.REPEAT_MS)
    assert pools.all_have(tx)


def test_with_blocks_on_demand_what_was_refused_or_dropped_comes_again_at_once(pools: Pools) -> None:
    pools.decided = {"a": 7, "b": 7}
    pools.mesh("a", "b")
    (tx,) = transfers(0, 1)
    knows, pools.pools["b"]._spec = pools.pools["b"]._spec, None  # it refuses all, as if its state were behind
    pools.hand_in("a", tx)
    pools.world.wait(1000)
    assert not pools.all_have(tx)
    pools.pools["b"]._spec = knows
    pools.world.wait(1000)
    assert pools.all_have(tx)
    for name in "ab":
        pools.pools[name].drop(tx.hash)
        pools.exchanges[name].forget()
    pools.hand_in("b", tx)
    pools.world.wait(50)
    assert pools.all_have(tx)


@pytest.mark.parametrize(("slots", "wait_ms"), [(5, 600), (3, SEEN_MS)])
def test_with_blocks_on_demand_a_full_pool_waits_before_it_fetches_again(pools: Pools, slots, wait_ms) -> None:
    pools.decided = {"a": 0, "b": 0}
    pools.mesh("a", "b")
    pool, tx = pools.pools["b"], transaction(0)
    pool._config = replace(pool._config, slots_max=2)
    pools.hand_in("b", *transfers(1, 2))
    pools.hand_in("a", tx)
    pools.world.wait(3000)
    assert len([one for one in pools.sent if one[:3] == ("a", "b", BATCH)]) == 1
    pool._config = replace(pool._config, slots_max=slots)
    pools.world.until(lambda: pools.all_have(tx), wait_ms)


@pytest.mark.parametrize("restarted", [False, True])
def test_what_users_undid_does_not_come_back_from_a_node_that_is_behind(pools: Pools, restarted: bool) -> None:
    pools.decided = {"a": 7, "b": 8 if restarted else 7}
    pools.mesh("a", "b")
    if not restarted:
        pools.decided["b"] = 8
        pools.exchanges["b"].forget()
    old, new = transfers(0, 1) + transfers(1, 1)
    pools.hand_in("a", old)
    pools.world.wait(1000)
    assert not pools.hashes("b")
    pools.pools["a"].drop(old.hash)
    pools.decided["a"] = 8
    pools.hand_in("a", new)
    pools.world.wait(50)
    assert pools.hashes("b") == {new.hash}


@given(st.sampled_from([BATCH, HASHES, WANTED]), st.binary(max_size=200))
def test_random_payloads_raise_nothing(topic: str, payload: bytes) -> None:
    pools = Pools()
    try:
        pools.add("a")
        pools.world.names[pools.world.identity("b").node_id] = "b"
        assert pools.judge("a", "b", topic, payload) in (VerdictKind.REJECT, VerdictKind.IGNORE)
    finally:
        pools.world.close()


@pytest.mark.parametrize(
    ("topic", "payload"),
    [
        (BATCH, b""),
        (BATCH, b"\x90"),
        (BATCH, b"\x91\xa1x"),
        (BATCH, b"\x91\x91\x91"),
        (BATCH, bytes(msgpack.packb([b""]))),
        (BATCH, bytes(msgpack.packb([1]))),
        (BATCH, bytes(msgpack.packb([b"x"] * 4097))),
        (BATCH, bytes(msgpack.packb([bytes(300_000)]))),
        (HASHES, b""),
        (HASHES, bytes(33)),
        (HASHES, bytes(32 * 1025)),
        (WANTED, bytes(31)),
        (WANTED, bytes(32 * 257)),
    ],
)
def test_malformed_payloads_are_lies(pools: Pools, topic: str, payload: bytes) -> None:
    pools.mesh("a", "b")
    assert pools.judge("a", "b", topic, payload) is VerdictKind.REJECT


def test_a_batch_above_the_size_limit_is_not_read(pools: Pools) -> None:
    pools.mesh("a", "b")
    large = [transaction(0, nonce=nonce, data=bytes(100_000), gas_limit=5_000_000) for nonce in range(3)]
    assert pools.judge("a", "b", BATCH, batch(*large)) is VerdictKind.REJECT
    assert pools.judge("a", "b", BATCH, batch(*large[:2])) is VerdictKind.ACCEPT


def test_a_batch_with_an_invalid_transaction_is_freed_at_once(pools: Pools) -> None:
    pools.mesh("a", "b")
    batch = bytes(msgpack.packb([transaction(0).encode(), b"\x02\xc1\x80"]))
    with no_cycles():
        assert pools.judge("a", "b", BATCH, batch) is VerdictKind.REJECT


def test_announcements_without_end_fill_no_more_than_their_share(pools: Pools) -> None:
    pools.mesh("a", "b")
    bounds = transactions.FETCHES
    for start in range(0, 40_000, 1000):
        hashes = b"".join(number.to_bytes(32, "big") for number in range(start, start + 1000))
        pools.judge("a", "b", HASHES, hashes)
    assert len(pools.exchanges["a"]._missing) <= bounds.keys_per_peer_max
    asked = sum(len(payload) // 32 for _, _, topic, payload in pools.sent if topic == WANTED)
    assert asked <= bounds.asked_per_peer_max
    state = pools.exchanges["a"]._peers[pools.world.members["b"].switch.node_id]
    assert len(state.known) <= transactions.KNOWN_PER_PEER_MAX


def test_fetching_without_end_meets_a_limit(pools: Pools) -> None:
    pools.mesh("a", "b")
    big = transaction(0, data=bytes(100_000), gas_limit=5_000_000)
    pools.hand_in("a", big)
    pools.world.wait(1000)
    pools.sent.clear()
    for _ in range(30):
        pools.judge("a", "b", WANTED, big.hash * 250)
    assert sum(len(payload) for *_, payload in pools.sent) <= transactions.SERVED_BYTES.burst + 200_000


def test_nothing_is_packed_in_vain_for_a_peer_that_has_had_its_share(pools: Pools) -> None:
    pools.mesh("a", "b")
    big = transaction(0, data=bytes(100_000), gas_limit=5_000_000)
    pools.hand_in("a", big)
    pools.judge("a", "b", WANTED, big.hash * 250)
    assert peak_bytes(pools.judge, "a", "b", WANTED, big.hash * 250) < 2_000_000, "it names 25 MB"


def test_large_batches_are_split(pools: Pools) -> None:
    pools.mesh("a", "b")
    txs = [transaction(sender, nonce=n, data=bytes(20_000), gas_limit=2_000_000) for sender in (0, 1) for n in range(6)]
    pools.hand_in("a", *txs)
    pools.world.until(lambda: pools.all_have(*txs), 500)
    assert max(len(payload) for _, _, topic, payload in pools.sent if topic == BATCH) <= 64 * 1024


def test_a_node_looks_for_late_answers_only_while_it_waits_for_some(
    pools: Pools, monkeypatch: pytest.MonkeyPatch
) -> None:
    pools.mesh("a", "b")
    missing = pools.exchanges["a"]._missing
    looks, overdue = [], missing.overdue
    monkeypatch.setattr(missing, "overdue", lambda now_ms: looks.append(now_ms) or overdue(now_ms))
    pools.world.wait(5000)
    assert not looks
    pools.judge("a", "b", HASHES, bytes(32))  # b does not have it, and never answers
    assert len(missing) == 1
    pools.world.until(lambda: not missing, 3000)
    looks.clear()
    pools.world.wait(5000)
    assert not looks
