"""After any mix of transactions, replacements, blocks and reorganisations, a restart restores the pool."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

from evmesh.network.simulator.disk import SimulatedFile
from evmesh.node import pool_journal
from evmesh.node.chain.feed import NewHead
from evmesh.node.pool_follows import follow_head
from evmesh.node.pool_journal import PoolJournal
from evmesh.node.primitives.scalars import GWEI
from evmesh.node.runtime.workers import InlineWorkers
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.txpool.rejection import PoolRejected
from tests import builders
from tests.builders import CHAIN_ID, address, build, make_chain, transfer

CONFIG = PoolConfig(sender_gapped_max=2)


async def started(chain, file):
    pool = TxPool(CONFIG, CHAIN_ID)
    follow_head(pool, chain, NewHead(chain.head, (), ()))
    await PoolJournal(file, pool, chain, InlineWorkers(), builders.test_log()).restore()
    return pool


@pytest.mark.parametrize("seed", range(20))
async def test_a_restart_restores_the_pool(seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr(pool_journal, "GROWTH_BYTES", chance.choice((0, 100_000)))
    chain, file = make_chain(), SimulatedFile()
    pool = await started(chain, file)
    chain.feed.subscribe(lambda news: follow_head(pool, chain, news), NewHead)
    heads, final = [chain.head], chain.head.hash

    async def add_block(*transactions):
        block = await build(chain, heads[-1], *transactions)
        await chain.forkchoice_updated(block.hash, final, final, {})
        heads.append(block.header)

    for step in range(120):
        roll = chance.random()
        if roll < 0.75:
            sender, fee = chance.randrange(2), chance.randint(1, 6) * GWEI
            next_nonce = pool.pending_nonce(address(sender))
            nonce = chance.choice((next_nonce, next_nonce, chance.randint(0, next_nonce + 3)))
            with suppress(PoolRejected):
                pool.add(transfer(sender, nonce, max_fee_per_gas=10 * fee, max_priority_fee_per_gas=fee), local=True)
        elif roll < 0.85:
            await add_block(*list(pool.candidates())[: chance.randint(0, 5)])
        elif roll < 0.9:
            del heads[max(1, len(heads) - chance.randint(1, 3)) :]
            await add_block()
        else:
            before = pool.content()
            pool = await started(chain, file)
            assert pool.content() == before, f"step {step}"
