"""Transactions that the proposer could not take at first get into blocks, although their node has no vote."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import msgpack
import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.primitives.scalars import GWEI
from evmesh.node.protocols import transactions
from evmesh.node.protocols.seen_transactions import SEEN_MS
from evmesh.node.protocols.transaction_messages import BATCH, HASHES
from evmesh.node.types.transactions import Transaction
from tests.unit.execution.world import SENDERS, transaction
from tests.unit.protocols_transactions.pools import Pools
from tests.unit.txpool.pool_world import follow

VALIDATOR, FOLLOWER = "n0", "n1"


@pytest.fixture(params=["bft", "pos"])
def network(request: pytest.FixtureRequest) -> Iterator[Simulation]:
    with Simulation(3, blueprint=make_blueprint(3, nodes=2, weights=[1, 0], engine=request.param)) as made:
        made.start()
        assert made.run_until_height(2)
        yield made


def limit(pool, **limits: int) -> None:
    pool._config = replace(pool._config, **limits)


def send(network: Simulation, node: str, sender: int, nonces: range, tip: int = 1) -> list[Transaction]:
    account, chain_id = network.blueprint.accounts[sender], network.blueprint.genesis.chain_id
    txs = [build(account, chain_id, nonce, Fees(100 * GWEI, tip * GWEI), 21_000, bytes(20), 1) for nonce in nonces]
    for tx in txs:
        network.submit(node, tx)
        network.run_for(1)  # else they arrive in a random order
    network.run_for(200)
    return txs


def tries_of(pool, monkeypatch) -> list[Transaction]:
    """The transactions that the pool checks from now on."""
    add, tries = pool.add, []
    monkeypatch.setattr(pool, "add", lambda tx, *more: tries.append(tx) or add(tx, *more))
    return tries


def included_soon(network: Simulation, txs: list[Transaction]) -> bool:
    return network.run_until(lambda: all(network.is_included(tx.hash) for tx in txs), 5000)


def new_head(pools: Pools, name: str, share: float = 0) -> list[bytes]:
    """Tell a node of a block that is full to this share. Returns what the node announces."""
    head = replace(pools.chain.head, gas_used=int(share * pools.chain.head.gas_limit))

    async def tell() -> list[bytes]:
        pools.sent.clear()
        pools.exchanges[name].on_new_head(head)
        return [payload for _, _, topic, payload in pools.sent if topic == HASHES]

    return pools.world.do(name, tell())


def test_those_for_which_the_pool_had_no_room(network: Simulation) -> None:
    limit(network.nodes[VALIDATOR].pool, slots_max=10)
    first = send(network, VALIDATOR, 0, range(10))
    assert included_soon(network, first + send(network, FOLLOWER, 1, range(20)))


def test_those_that_better_ones_have_evicted(network: Simulation) -> None:
    limit(network.nodes[VALIDATOR].pool, slots_max=10)
    evicted = send(network, FOLLOWER, 0, range(10))
    better = send(network, VALIDATOR, 1, range(10), tip=2)
    assert not network.nodes[VALIDATOR].pool.known(tx.hash for tx in evicted)
    assert included_soon(network, better + evicted)


def test_those_behind_a_gap_that_was_filled_later(network: Simulation) -> None:
    limit(network.nodes[VALIDATOR].pool, sender_gapped_max=4)
    later = send(network, FOLLOWER, 0, range(1, 20))
    network.run_for(3000)
    assert included_soon(network, later + send(network, FOLLOWER, 0, range(1)))


def test_a_pool_that_stays_full_does_not_fetch_them_again_for_each_block(network: Simulation, monkeypatch) -> None:
    pool = network.nodes[VALIDATOR].pool
    limit(pool, slots_max=10)
    send(network, VALIDATOR, 0, range(1, 11))  # they never leave, and local ones are not evicted
    tries = tries_of(pool, monkeypatch)
    refused = send(network, FOLLOWER, 1, range(1))
    network.run_for(SEEN_MS - 1000)
    assert tries == refused


def test_a_tip_below_the_minimum_is_not_fetched_again_for_each_block(network: Simulation, monkeypatch) -> None:
    pool = network.nodes[VALIDATOR].pool
    limit(pool, tip_min=2 * GWEI)
    tries = tries_of(pool, monkeypatch)
    refused = send(network, FOLLOWER, 1, range(1))
    network.run_for(SEEN_MS - 1000)
    assert tries == refused


def test_one_that_arrives_before_the_block_that_funds_its_sender(pools: Pools) -> None:
    pools.mesh("a", "b")
    funds = pools.chain.view().account(SENDERS[1]).balance
    tx = transaction(1, value=funds + 1)
    pools.chain.extend(transaction(0, to=SENDERS[1], value=funds // 2))
    follow(pools.pools["a"], pools.chain)
    pools.hand_in("a", tx)
    pools.world.wait(100)
    assert not pools.all_have(tx)
    follow(pools.pools["b"], pools.chain)
    new_head(pools, "b")
    pools.world.until(lambda: pools.all_have(tx), 1000)


def test_a_refused_transaction_is_not_checked_again_after_a_block(pools: Pools, monkeypatch) -> None:
    pools.mesh("a", "b")
    tries, unpaid = tries_of(pools.pools["a"], monkeypatch), transaction(1, value=10**30)
    for _ in range(3):
        pools.judge("a", "b", BATCH, msgpack.packb([unpaid.encode()]))
        pools.chain.extend()
        follow(pools.pools["a"], pools.chain)
        new_head(pools, "a")
    assert tries == [unpaid]


def test_a_refused_transaction_is_not_checked_again_if_its_batch_takes_the_room(pools: Pools, monkeypatch) -> None:
    pools.mesh("a", "b")
    pool, refused, other = pools.pools["a"], transaction(1), transaction(2)
    limit(pool, slots_max=0)
    pools.judge("a", "b", BATCH, msgpack.packb([refused.encode()]))
    limit(pool, slots_max=1)
    tries = tries_of(pool, monkeypatch)
    pools.judge("a", "b", BATCH, msgpack.packb([other.encode(), refused.encode()]))
    assert tries == [other]


def test_those_that_fit_into_a_pool_that_stays_half_full(network: Simulation) -> None:
    limit(network.nodes[VALIDATOR].pool, slots_max=20)
    send(network, VALIDATOR, 0, range(1, 13))  # they never leave, and local ones are not evicted
    assert included_soon(network, send(network, FOLLOWER, 1, range(14)))


@pytest.mark.parametrize(("share", "announced"), [(0.4, True), (0.6, False)])
def test_only_a_block_with_room_shows_that_a_transaction_is_overdue(pools: Pools, share, announced) -> None:
    pools.mesh("a", "b")
    old, queued, new = transaction(0), transaction(1, nonce=5), transaction(2)
    pools.hand_in("a", old, queued)
    assert new_head(pools, "a", share) == []
    assert new_head(pools, "a", share) == [], "blocks in quick succession count as one"
    pools.world.wait(1000)
    pools.hand_in("a", new)
    assert new_head(pools, "a", share) == ([old.hash] if announced else [])


@pytest.mark.parametrize("blocks", [True, False])
def test_a_peer_that_once_had_it_hears_of_it_again(pools: Pools, blocks: bool) -> None:
    pools.mesh("a", "b")
    tx = transaction(0)
    pools.hand_in("b", tx)
    pools.world.until(lambda: pools.all_have(tx), 200)
    pools.pools["b"].drop(tx.hash)
    if blocks:
        new_head(pools, "a")
        pools.world.wait(1000)
        assert new_head(pools, "a") == [tx.hash]
    else:
        pools.world.until(lambda: pools.all_have(tx), SEEN_MS + 2 * transactions.REPEAT_MS)


def test_old_transactions_behind_gaps_do_not_crowd_out_the_repeated_announcement(pools: Pools, monkeypatch) -> None:
    """Without blocks, as on a development chain whose leader lacks the only executable transaction."""
    monkeypatch.setattr(transactions, "REPEAT_MAX", 4)
    pools.decided = {"a": 0, "b": 0}
    pools.mesh("a", "b")
    tx = transaction(1)
    pools.hand_in("a", *(transaction(0, nonce=nonce) for nonce in range(1, 5)), tx)
    pools.world.wait(1000)
    assert pools.all_have(tx)
    pools.pools["b"].drop(tx.hash)
    pools.world.until(lambda: pools.all_have(tx), 1000)
