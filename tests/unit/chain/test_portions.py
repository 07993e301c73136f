"""A large block is written in portions. In one write, 4,000 new slots took 35 MB that the database never gave back."""

from dataclasses import replace

import pytest

from evmesh.node.chain import store, transaction_index
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, DatabaseFull, MemoryDatabase
from tests.builders import address, advance, build, finalize, make_chain, make_genesis, transfer

PORTION = 4
TRANSFERS = [transfer(0, nonce, to=address(10 + nonce)) for nonce in range(20)]


class Filling(MemoryDatabase):
    """Notes the keys of each write, and is full after ``writes_left`` writes."""

    def __init__(self):
        super().__init__()
        self.writes = []
        self.writes_left = 1_000

    def write(self, batch, durable):
        if not self.writes_left:
            raise DatabaseFull("no space left")
        self.writes_left -= 1
        self.writes.append(list(batch.entries))
        super().write(batch, durable)


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(store, "PORTION_ENTRIES", PORTION)


def chain_on(database, dev):
    genesis = make_genesis()
    return make_chain(database, replace(genesis, consensus=replace(genesis.consensus, dev=dev)))


async def written_whole(dev):
    """A database with a block of TRANSFERS. Its ``writes`` are those for that block."""
    database = Filling()
    chain = chain_on(database, dev)
    database.writes.clear()
    await advance(chain, *TRANSFERS)
    return database


@pytest.mark.parametrize(("dev", "tables"), [(False, (schema.NODE,)), (True, (schema.NODE, schema.TRANSACTION))])
async def test_portions_are_small_and_store_the_same_as_one_write(monkeypatch, dev, tables):
    in_portions = await written_whole(dev)
    assert max(sum(key.startswith(tables) for key in keys) for keys in in_portions.writes) == PORTION
    monkeypatch.setattr(store, "PORTION_ENTRIES", 1_000)
    at_once = await written_whole(dev)
    assert len(at_once.writes) == 1
    assert dict(in_portions.iterate(b"")) == dict(at_once.iterate(b""))


async def test_a_part_of_the_backlog_stays_in_one_write(monkeypatch):
    monkeypatch.setattr(transaction_index, "LARGE", 1)
    monkeypatch.setattr(transaction_index, "PARTS", 1)
    writes = (await written_whole(dev=False)).writes
    assert sum(key.startswith(schema.TRANSACTION) for key in writes[-1]) == len(TRANSFERS)


@pytest.mark.parametrize("dev", [False, True])
async def test_after_a_failure_at_any_portion_the_block_is_unknown_and_can_be_written_again(dev):
    whole = await written_whole(dev)
    assert len(whole.writes) > 3
    for done in range(len(whole.writes)):
        database = Filling()
        chain = chain_on(database, dev)
        block = await build(chain, chain.head, *TRANSFERS)
        database.writes_left = done
        with pytest.raises(DatabaseFull):
            await finalize(chain, block)
        database.writes_left = 1_000
        chain = chain_on(database, dev)
        assert (chain.head.number, chain.header_by_hash(block.hash)) == (0, None)
        assert not any(chain.transaction_location(tx.hash) for tx in TRANSFERS)
        assert (await chain.new_payload(block)).valid
        await finalize(chain, block)
        assert dict(database.iterate(b"")) == dict(whole.iterate(b""))


async def test_an_entry_is_ignored_if_another_block_has_taken_the_height():
    database = Filling()
    chain = chain_on(database, dev=True)
    lost = await build(chain, chain.head, *TRANSFERS)
    await chain.store_block(lost.hash, b"")
    database.writes_left = 2
    with pytest.raises(DatabaseFull):
        await finalize(chain, lost)
    database.writes_left = 1_000
    await advance(chain)
    assert list(database.iterate(schema.TRANSACTION))
    assert not any(chain.transaction_location(tx.hash) for tx in TRANSFERS)


async def test_entries_that_replace_others_wait_for_their_block():
    database = Filling()
    chain = chain_on(database, dev=True)
    first = await advance(chain, *TRANSFERS)
    batch = Batch()
    chain.store.transactions.stage(batch, [replace(first, header=replace(first.header, number=2))])
    chain.store.write(batch)
    assert len(database.writes[-1]) == len(TRANSFERS)
