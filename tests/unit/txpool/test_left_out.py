"""The pool knows when it can take a transaction that it has refused or evicted."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

from evmesh.node.primitives.scalars import ETHER
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.transactions import Transaction
from tests.unit.execution.world import NOBODY, SENDERS, World, authorization, set_code, transaction
from tests.unit.txpool.pool_world import follow, paying, pool_on


def refuse(pool: TxPool, *txs: Transaction) -> list[bytes]:
    for tx in txs:
        with pytest.raises(PoolRejected):
            pool.add(tx, local=False)
    return [tx.hash for tx in txs]


@pytest.mark.parametrize("seed", range(8))
def test_a_second_check_is_never_in_vain(seed: int) -> None:
    chance = random.Random(seed)
    delegated = GenesisAccount(balance=ETHER, code=b"\xef\x01\x00" + NOBODY)
    world = World({SENDERS[0]: delegated, SENDERS[1]: GenesisAccount(balance=ETHER)})
    pool = pool_on(world, slots_max=8, bytes_max=1500, sender_slots_max=3, sender_gapped_max=1)
    sent: list[Transaction] = []
    taken = 0
    for _ in range(300):
        sender = chance.randrange(5)
        nonce = world.nonce(SENDERS[sender]) + chance.randrange(5)
        value, data = chance.choice([1, 1, ETHER // 3]), bytes(chance.choice([0, 0, 700]))
        sent.append(paying(sender, nonce, chance.randint(1, 3), value=value, data=data, gas_limit=50_000))
        with suppress(PoolRejected):
            pool.add(sent[-1], local=False)
        if chance.random() < 0.15:
            included = list(pool.candidates())[:4]
            world.extend(*included)
            follow(pool, world, included, changed=[])
        for tx in chance.sample(sent[-40:], min(len(sent), 10)):
            if pool.use_second_chance(tx.hash):
                before = pool.transactions()
                pool.add(tx, local=False)
                assert pool.transactions() == [*before, tx]
                taken += 1
    assert taken >= 10


def test_a_senders_next_ones_fit_together_around_those_that_wait() -> None:
    pool = pool_on(World(), sender_gapped_max=1, sender_slots_max=5)
    pool.add(transaction(nonce=2), local=False)
    hashes = refuse(pool, *(transaction(nonce=nonce) for nonce in (1, 3, 4, 5)))
    assert pool.fitting_now(hashes) == []
    pool.add(transaction(nonce=0), local=False)
    assert pool.fitting_now(hashes) == hashes[:3]


def test_a_transaction_with_authorizations_gets_no_second_chance() -> None:
    pool = pool_on(World(), slots_max=2)
    waiting = [paying(0, nonce, 9) for nonce in range(2)]
    for tx in waiting:
        pool.add(tx, local=False)
    plain, with_code = refuse(pool, transaction(1), set_code(2, authorization(3, NOBODY)))
    pool.drop(None)
    assert pool.fitting_now([with_code, plain]) == [plain]


def test_a_senders_account_is_read_again_only_when_it_has_changed() -> None:
    world = World({SENDERS[1]: GenesisAccount(balance=1)})
    pool = pool_on(world)
    hashes = refuse(pool, transaction(1))
    assert pool.fitting_now(hashes) == []
    world.extend(transaction(0, to=SENDERS[1], value=ETHER))
    follow(pool, world, changed=[NOBODY])
    assert pool.fitting_now(hashes) == []
    follow(pool, world, changed=[SENDERS[1]])
    assert pool.fitting_now(hashes) == hashes


def test_one_that_would_have_to_replace_a_queued_one_does_not_fit() -> None:
    pool = pool_on(World({SENDERS[1]: GenesisAccount(balance=ETHER)}))
    for nonce in (1, 0):
        pool.add(transaction(1, nonce=nonce, value=2 * ETHER // 3), local=False)
    assert pool.status() == (1, 1)
    assert pool.fitting_now(refuse(pool, transaction(1, nonce=1))) == []


def test_those_that_fit_share_the_free_bytes() -> None:
    pool = pool_on(World(), bytes_max=1500)
    pool.add(paying(0, 0, 9, data=bytes(1000), gas_limit=50_000), local=False)
    hashes = refuse(pool, *(paying(sender, 0, 1, data=bytes(700), gas_limit=50_000) for sender in (1, 2)))
    assert pool.fitting_now(hashes) == []
    pool.drop(None)
    assert pool.fitting_now(hashes) == hashes[:1]
