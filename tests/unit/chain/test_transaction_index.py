"""Transactions of large blocks are found at once, although their entries are written later."""

import random
from dataclasses import replace

import pytest

from evmesh.node.chain import transaction_index
from evmesh.node.chain.store import CorruptDatabase
from evmesh.node.chain.transaction_index import PARTS
from evmesh.node.primitives import rlp
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, DatabaseFull, MemoryDatabase
from evmesh.node.types import transactions
from tests.builders import advance, build, finalize, make_chain, make_genesis, transfer


@pytest.fixture(autouse=True)
def three_are_many(monkeypatch):
    monkeypatch.setattr(transaction_index, "LARGE", 3)


def layout(database):
    return rlp.as_int(rlp.decode(database.get(schema.mark("schema"))), "layout")


def written(database):
    return {key[1:]: (raw[:32], int.from_bytes(raw[32:])) for key, raw in database.iterate(schema.TRANSACTION)}


def locations(blocks):
    return {tx.hash: (block.hash, index) for block in blocks for index, tx in enumerate(block.transactions)}


def transfers(count, first=0):
    return [transfer(0, nonce) for nonce in range(first, first + count)]


async def test_a_block_writes_one_range_of_hashes_and_in_the_end_all_are_written():
    database = MemoryDatabase()
    chain = make_chain(database)
    block = await advance(chain, *transfers(100))
    assert layout(database) == 2
    for _ in range(PARTS - 1):
        before = written(database)
        await advance(chain)
        assert len({key[0] >> 3 for key in written(database).keys() - before.keys()}) <= 1
    assert written(database) == locations([block])
    assert (layout(database), database.get(schema.mark("backlog")), chain.store.transactions.backlog.blocks) == (
        1,
        None,
        {},
    )


@pytest.mark.parametrize("seed", range(6))
async def test_the_canonical_transactions_are_found_through_reorganisations_and_restarts(seed):
    chance, database = random.Random(seed), MemoryDatabase()
    chain = make_chain(database)
    genesis, canonical, sent = chain.head, [], transfers(150)
    for _ in range(70):
        if chance.random() < 0.2:
            del canonical[-chance.randint(1, 6) :]
        for _ in range(chance.choice((0, 1, 1, 1, 3))):
            nonce, parent = len(locations(canonical)), canonical[-1].header if canonical else genesis
            txs = sent[nonce : nonce + chance.choice((0, 0, 0, 1, 2, 3, 9))]
            canonical.append(await build(chain, parent, *txs, extra_data=chance.randbytes(4)))
        await chain.forkchoice_updated((canonical[-1] if canonical else genesis).hash, genesis.hash, genesis.hash, {})
        if chance.random() < 0.1:
            chain = make_chain(database)
        expected = locations(canonical)
        assert [chain.transaction_location(tx.hash) for tx in sent] == [expected.get(tx.hash) for tx in sent]
    for _ in range(PARTS):
        await advance(chain)
    assert (written(database), layout(database)) == (expected, 1)


async def test_restarts_do_not_keep_a_block_in_the_backlog():
    database = MemoryDatabase()
    block = await advance(make_chain(database), *transfers(100))
    for _ in range(PARTS - 1):
        await advance(make_chain(database))
    assert (written(database), layout(database)) == (locations([block]), 1)


async def test_a_node_starts_without_decoding_transactions(monkeypatch):
    chain = make_chain()
    genesis = chain.head.hash
    block = await build(chain, chain.head, *transfers(100))
    await chain.forkchoice_updated(block.hash, genesis, genesis, {})
    monkeypatch.setattr(transactions, "decode", lambda raw: pytest.fail("a transaction was decoded"))
    again = make_chain(chain.store.database)
    assert [stored.hash for stored, _ in again.above_finalized()] == [genesis, block.hash]
    assert {tx.hash: again.transaction_location(tx.hash) for tx in block.transactions} == locations([block])


async def test_a_write_that_fails_loses_no_entry(monkeypatch):
    def full(batch, durable):
        raise DatabaseFull("no room")

    chain = make_chain()
    large = await advance(chain, *transfers(100))
    following = await build(chain, chain.head, *transfers(5, 100))
    with monkeypatch.context() as patch:
        patch.setattr(chain.store.database, "write", full)
        with pytest.raises(DatabaseFull):
            await finalize(chain, following)
    assert {tx.hash: chain.transaction_location(tx.hash) for tx in large.transactions} == locations([large])
    assert following.hash not in chain.store.transactions.backlog.blocks


def test_bytes_across_two_entries_are_no_hash():
    entries = bytes(range(72))
    backlog = transaction_index.Backlog({b"block": {0: entries}})
    assert backlog.find(entries[:32]) == (b"block", int.from_bytes(entries[32:36]))
    assert [backlog.find(asked) for asked in (entries[1:33], entries[:31], b"")] == [None] * 3


async def test_a_development_chain_has_no_backlog():
    database, genesis = MemoryDatabase(), make_genesis()
    chain = make_chain(database, replace(genesis, consensus=replace(genesis.consensus, dev=True)))
    block = await advance(chain, *transfers(20))
    assert (written(database), layout(database)) == (locations([block]), 1)


@pytest.mark.parametrize(
    ("name", "value", "message"), [("backlog", bytes(32), "not indexed yet"), ("schema", b"\x03", "upgrade evmesh")]
)
def test_a_database_that_cannot_be_used_is_refused(name, value, message):
    database, batch = MemoryDatabase(), Batch()
    make_chain(database)
    batch.put(schema.mark(name), value)
    database.write(batch, durable=True)
    with pytest.raises(CorruptDatabase, match=message):
        make_chain(database)
