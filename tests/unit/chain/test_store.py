"""Blocks that are read from the database again: their senders, and what stays in memory."""

from dataclasses import replace

import pytest

from evmesh.node.chain import store
from evmesh.node.chain.contents import PackedContents
from evmesh.node.chain.store import ChainStore, CorruptDatabase
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, MemoryDatabase
from evmesh.node.types.blocks import Block, Withdrawal
from evmesh.node.types.transactions import Transaction
from tests.builders import address, advance, key, make_chain, transfer


@pytest.fixture
def recovered(monkeypatch):
    """The transactions whose senders are recovered."""
    found, real = [], Transaction._recovered
    monkeypatch.setattr(Transaction, "_recovered", lambda tx: found.append(tx.hash) or real(tx))
    return found


async def stored_block():
    """A database, and the hash of a block with two transactions in it."""
    database = MemoryDatabase()
    # a value that no other test sends: decoding returns equal transactions that are still in memory, with their senders
    transfers = transfer(0, 0, value=7_654_321), transfer(1, 0, value=7_654_321)
    return database, (await advance(make_chain(database), *transfers)).hash


@pytest.fixture(params=[ChainStore.block, ChainStore.contents])
def senders_in(request, monkeypatch):
    monkeypatch.setattr(store, "UNPACKED_TRANSACTIONS_MAX", 0)
    return lambda database, block_hash: [
        tx.sender for tx in request.param(ChainStore(database), block_hash).transactions
    ]


async def test_senders_are_not_recovered_again(recovered, senders_in):
    database, block_hash = await stored_block()
    recovered.clear()
    assert senders_in(database, block_hash) == [address(0), address(1)]
    assert recovered == []


async def test_a_block_that_an_earlier_version_stored_has_its_senders_recovered(recovered, senders_in):
    database, block_hash = await stored_block()
    batch = Batch()
    batch.delete(schema.senders(block_hash))
    database.write(batch, durable=True)
    recovered.clear()
    assert senders_in(database, block_hash) == [address(0), address(1)]
    assert len(recovered) == 2


@pytest.mark.parametrize("withdrawals", [None, (), (Withdrawal(1, 2, address(3), 4),)])
def test_only_an_empty_block_is_read_from_its_header_and_body_alone(monkeypatch, withdrawals):
    chain, database, batch, keys = make_chain(), MemoryDatabase(), Batch(), []
    block, get = Block(chain.head, (), (), withdrawals), database.get
    chain.store.stage_block(batch, block, ())
    database.write(batch, durable=True)
    monkeypatch.setattr(database, "get", lambda key: keys.append(key) or get(key))
    found = ChainStore(database).contents(block.hash)
    assert (found.transactions, found.receipts, found.withdrawals) == ((), (), withdrawals)
    assert found.size == len(block.encode())
    assert (keys == [schema.header(block.hash), schema.body(block.hash)]) is (not withdrawals)


async def test_damaged_senders_are_an_error(senders_in):
    database, block_hash = await stored_block()
    batch = Batch()
    batch.put(schema.senders(block_hash), bytes(39))
    database.write(batch, durable=True)
    with pytest.raises(CorruptDatabase, match="senders"):
        senders_in(database, block_hash)


def test_storing_a_block_that_was_not_executed_recovers_nothing(recovered):
    chain, batch = make_chain(), Batch()
    known = transfer(0, 0)
    assert known.sender == address(0)
    recovered.clear()
    block = Block(chain.head, (known, Transaction(2, 0, 21_000, None, 0, b"", 1, 1, 1)))
    chain.store.stage_block(batch, block, ())
    assert schema.senders(block.hash) not in batch.entries
    assert recovered == []


async def test_a_forgotten_block_leaves_nothing_behind():
    chain, staged, forgotten = make_chain(), Batch(), Batch()
    block = await advance(chain, *[transfer(0, nonce) for nonce in range(16)])
    chain.store.stage_block(staged, block, chain.receipts_of(block.hash))
    chain.store.stage_forgotten(forgotten, block.hash)
    assert schema.offsets(block.hash) in staged.entries
    assert staged.entries.keys() <= forgotten.entries.keys()


async def test_a_very_large_block_is_only_cached_when_it_is_read(monkeypatch):
    monkeypatch.setattr(store, "REMEMBERED_TRANSACTIONS_MAX", 1)
    chain = make_chain()
    small, large = await advance(chain, transfer(0, 0)), await advance(chain, transfer(0, 1), transfer(1, 0))
    assert (chain.store.is_cached(small.hash), chain.store.is_cached(large.hash)) == (True, False)
    assert (chain.block_by_hash(large.hash), len(chain.receipts_of(large.hash))) == (large, 2)
    assert chain.store.is_cached(large.hash)


MANY_LOGS = bytes.fromhex("60ff5b5f5fa0600190038060025700")
"""Init code that emits 255 logs."""


@pytest.mark.parametrize("bulky", [{"data": bytes(30_000)}, {"to": None, "data": MANY_LOGS}], ids=["data", "logs"])
async def test_data_and_logs_count_for_the_size_of_a_block(monkeypatch, bulky):
    monkeypatch.setattr(store, "REMEMBERED_TRANSACTIONS_MAX", 20)
    monkeypatch.setattr(store, "UNPACKED_TRANSACTIONS_MAX", 5)
    chain = make_chain()
    block = await advance(chain, replace(transfer(0, 0, gas_limit=400_000), **bulky).signed_by(key(0)))
    assert not chain.store.is_cached(block.hash)
    assert isinstance(chain.contents_of(block.hash), PackedContents)


@pytest.mark.parametrize("read", [ChainStore.block, ChainStore.contents])
async def test_few_blocks_with_much_data_fill_a_cache(monkeypatch, read):
    monkeypatch.setattr(store, "CACHED_TRANSACTIONS", 100)
    chain = make_chain()
    first, *others = [await advance(chain, transfer(0, n, data=bytes(30_000), gas_limit=400_000)) for n in range(4)]
    before = read(chain.store, first.hash)
    for block in others:
        read(chain.store, block.hash)
    assert read(chain.store, first.hash) is not before
