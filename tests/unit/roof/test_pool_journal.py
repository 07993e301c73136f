"""Waiting transactions outlast the node, through the same checks as the first time."""

from __future__ import annotations

import tracemalloc
from pathlib import Path

import pytest

from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.network.simulator.disk import SimulatedFile
from evmesh.node import pool_journal
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.pool_follows import follow_head
from evmesh.node.pool_journal import PoolJournal
from evmesh.node.primitives.scalars import GWEI
from evmesh.node.runtime.workers import InlineWorkers
from evmesh.node.storage.append_file import DiskFile
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.types.transactions import BLOB
from tests import builders
from tests.builders import CHAIN_ID, address, advance, build, finalize, make_chain, transfer


async def pool_after_start(chain: Chain, file: SimulatedFile) -> TxPool:
    pool = TxPool(PoolConfig(), CHAIN_ID)
    follow_head(pool, chain, NewHead(chain.head, (), ()))
    await PoolJournal(file, pool, chain, InlineWorkers(), builders.test_log()).restore()
    return pool


async def test_what_was_handed_in_here_waits_again() -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    sidecar = constant_sidecar(2)
    blobs = transfer(2, 0, type=BLOB, blob_versioned_hashes=hashes_of(sidecar), max_fee_per_blob_gas=10)
    first, gapped = transfer(0, 0), transfer(0, 5)
    pool.add(first, local=True)
    pool.add(gapped, local=True)
    pool.add(transfer(1, 0), local=False)  # the node that took it keeps it
    pool.add(blobs, local=True, sidecar=sidecar)
    for _ in range(2):  # the second start reads what the first has written anew
        again = await pool_after_start(chain, file)
        assert again.transactions() == [first, gapped, blobs]
        assert again.status() == (2, 1)
        assert again.sidecar(blobs.hash) == sidecar
        assert [again.is_local(address(index)) for index in range(3)] == [True, False, True]


async def test_what_a_block_holds_or_the_rules_refuse_does_not() -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    included, rival, waiting = transfer(0, 0), transfer(1, 0), transfer(2, 0)
    for tx in (included, rival, waiting):
        pool.add(tx, local=True)
    await advance(chain, included, transfer(1, 0, value=7))
    again = await pool_after_start(chain, file)
    assert again.transactions() == [waiting]


@pytest.mark.parametrize("torn", [1, 60, -1])
async def test_a_torn_end_is_dropped(torn: int) -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    pool.add(transfer(0, 0), local=True)
    whole = file.read()
    pool.add(transfer(0, 1), local=True)
    file.replace(whole + file.read()[len(whole) :][:torn])
    again = await pool_after_start(chain, file)
    assert again.transactions() == [transfer(0, 0)]
    again.add(transfer(0, 1), local=True)
    assert len(await pool_after_start(chain, file)) == 2


async def test_a_new_file_is_written_without_a_copy_of_the_pool(tmp_path: Path) -> None:
    chain, file = make_chain(), DiskFile(tmp_path / "journal")
    pool = TxPool(PoolConfig(), CHAIN_ID)
    follow_head(pool, chain, NewHead(chain.head, (), ()))
    for nonce in range(40):
        pool.add(transfer(0, nonce, data=bytes(100_000), gas_limit=1_100_000), local=True)
    tracemalloc.start()
    try:
        await PoolJournal(file, pool, chain, InlineWorkers(), builders.test_log()).restore()
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
        file.close()
    assert file.size == len(file.read()) > 4_000_000
    assert peak < 1_000_000


async def test_the_file_is_bounded_by_what_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pool_journal, "GROWTH_BYTES", 2_000)
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    for turn in range(60):  # each takes the place of the last
        fee = int(10 * GWEI * 1.12**turn)
        pool.add(transfer(0, 0, max_fee_per_gas=fee, max_priority_fee_per_gas=fee), local=True)
        assert file.size < 3_000
    assert (await pool_after_start(chain, file)).transactions() == pool.transactions()


async def test_a_disk_that_takes_no_more_stops_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)

    def full(record: bytes) -> None:
        raise OSError("disk full")

    with monkeypatch.context() as while_full:
        while_full.setattr(file, "append", full)
        pool.add(transfer(0, 0), local=True)
    pool.add(transfer(1, 0), local=True)
    assert len(pool) == 2
    assert (await pool_after_start(chain, file)).transactions() == [transfer(1, 0)]


async def test_a_long_queue_is_restored_after_its_first_transactions_were_replaced() -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    count = PoolConfig().sender_gapped_max + 20
    for nonce in range(count):
        pool.add(transfer(0, nonce), local=True)
    for nonce in (count - 5, 1, 0):
        pool.add(transfer(0, nonce, max_fee_per_gas=20 * GWEI, max_priority_fee_per_gas=2 * GWEI), local=True)
    for _ in range(3):
        again = await pool_after_start(chain, file)
        assert again.status() == (count, 0)
        assert again.content() == pool.content()


async def test_what_a_reorganisation_returned_is_restored_until_it_is_in_a_block() -> None:
    chain, file = make_chain(), SimulatedFile()
    pool = await pool_after_start(chain, file)
    chain.feed.subscribe(lambda news: follow_head(pool, chain, news), NewHead)
    genesis, returned = chain.head, [transfer(0, 0), transfer(0, 1)]
    losing, winning = await build(chain, genesis, *returned), await build(chain, genesis, transfer(1, 0))
    await chain.forkchoice_updated(losing.hash, genesis.hash, genesis.hash, {})
    await finalize(chain, winning)
    assert pool.transactions() == returned
    for _ in range(2):
        again = await pool_after_start(chain, file)
        assert again.transactions() == returned
        assert not again.is_local(address(0))
    await advance(chain, *returned)
    assert len(await pool_after_start(chain, file)) == file.size == 0
