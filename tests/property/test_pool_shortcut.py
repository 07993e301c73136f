"""The pool's shortcut for usual transactions gives the same pool, and the same refusals, as its full checks."""

from __future__ import annotations

import random

import pytest

from evmesh.node.primitives.scalars import ETHER, GWEI
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.transactions import Transaction
from tests.unit.execution.world import NOBODY, SENDERS, World, authorization, set_code, transaction
from tests.unit.txpool.pool_world import follow, pool_on


def drawn(chance: random.Random, pool: TxPool) -> Transaction:
    sender = chance.randrange(3)
    fields = {
        "nonce": max(0, pool.pending_nonce(SENDERS[sender]) + chance.choice((0, 0, 0, 0, 0, 1, 2, -1))),
        "value": chance.choice((0, 0, 0, 4 * ETHER)),
        "max_priority_fee_per_gas": chance.randrange(9) * GWEI,
        "max_fee_per_gas": chance.choice((10, 100)) * GWEI,
    }
    if chance.random() < 0.05:
        return set_code(sender, authorization(chance.randrange(3), NOBODY, nonce=99), **fields)
    return transaction(sender, gas_limit=40_000, data=bytes(chance.choice((0, 0, 400))), **fields)


def after_adding(pool: TxPool, tx: Transaction, local: bool) -> object:
    try:
        pool.add(tx, local)
    except PoolRejected as refusal:
        return refusal.message
    return pool.content(), list(pool.candidates()), [pool.is_local(sender) for sender in SENDERS]


@pytest.mark.parametrize("seed", range(24))
def test_a_pool_without_the_shortcut_does_the_same(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    chance = random.Random(seed)
    world = World({SENDERS[2]: GenesisAccount(balance=ETHER, code=b"\xef\x01\x00" + NOBODY)} if seed % 3 == 0 else {})
    limits = {"slots_max": chance.choice((5, 99)), "bytes_max": chance.choice((1500, 10**6))}
    usual, thorough = (pool_on(world, sender_slots_max=4, sender_gapped_max=2, **limits) for _ in range(2))
    monkeypatch.setattr(thorough, "_append", lambda entry, queue: False)
    for step in range(1, 61):
        tx, local = drawn(chance, usual), chance.random() < 0.2
        assert after_adding(usual, tx, local) == after_adding(thorough, tx, local)
        if step % 20 == 0:
            included = world.extend(*usual.candidates()).block.transactions
            for pool in (usual, thorough):
                follow(pool, world, included=included)
