"""The search for logs: by address and topic, over sections of blocks, and after the chain has changed."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from evmesh.node.chain import blooms, excerpts, head, logs
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.chain.logs import LogFilter, logs_in, stored_block
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, MemoryDatabase
from evmesh.node.types.blocks import Block, bloom_of, changed
from evmesh.node.types.transactions import Transaction
from tests.builders import address, advance, build, finalize, genesis_json, key, make_chain, transfer

LOGGER = Address(b"\xaa" * 20)
CODE = bytes.fromhex("600035" + "60006000" + "a1" + "00")
"""LOG1 with the first word of the data as topic."""


@pytest.fixture
def chain() -> Chain:
    document = genesis_json()
    document["alloc"]["0x" + LOGGER.hex()] = {"code": "0x" + CODE.hex(), "balance": "0x0"}
    return make_chain(genesis=genesis_from_json(document))


@pytest.fixture(params=[True, False], ids=["stored sections", "as earlier versions"])
def stores_sections(request, monkeypatch):
    if not request.param:
        monkeypatch.setattr(head, "stage_sections", lambda *given: None)
    return request.param


def _log(nonce: int, topic: int, sender: int = 0) -> Transaction:
    return transfer(sender, nonce, to=LOGGER, value=0, data=topic.to_bytes(32, "big"), gas_limit=60_000)


def _search(chain, first, last, wanted):
    blocks = [block for section in chain.blocks_with_logs(first, last, wanted) for block in section]
    return _logs_of(chain.store.database, blocks, wanted)


def _logs_of(database, blocks, wanted):
    return [found for block in blocks for found in logs_in(stored_block(database, block), wanted, database)]


def _found(chain: Chain, first: int, last: int, wanted: LogFilter) -> list[tuple[int, int, int]]:
    """Height, index of the transaction and of the log."""
    return [(log.block.number, log.transaction_index, log.log_index) for log in _search(chain, first, last, wanted)]


def _topic(number: int) -> LogFilter:
    return LogFilter(topics=((number.to_bytes(32, "big"),),))


async def test_logs_are_found_by_address_and_topic(chain: Chain) -> None:
    block = await advance(chain, _log(0, 1), _log(1, 2))
    await advance(chain, _log(2, 1))
    assert bloom_of(block.header.encode()).to_bytes(256, "big") == block.header.logs_bloom
    assert _found(chain, 0, 2, _topic(1)) == [(1, 0, 0), (2, 0, 0)]
    assert _found(chain, 2, 2, _topic(1)) == [(2, 0, 0)]
    assert len(_found(chain, 0, 2, LogFilter(addresses=(LOGGER, address(0))))) == 3
    assert _found(chain, 0, 2, LogFilter(addresses=(address(0),))) == []
    assert _found(chain, 0, 2, LogFilter(topics=(*_topic(1).topics, ()))) == []
    assert len(_found(chain, 0, 2, LogFilter())) == 3


@pytest.mark.usefixtures("stores_sections")
async def test_a_section_holds_until_a_reorganisation(chain: Chain, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 2)
    base = await advance(chain, _log(0, 1))
    left = await build(chain, base.header, _log(1, 1))
    left_top = await build(chain, left.header, _log(2, 1))
    right = await build(chain, base.header, _log(0, 1, sender=1), _log(1, 2))
    right_top = await build(chain, right.header)
    await chain.forkchoice_updated(left_top.hash, base.hash, base.hash, {})
    for _ in range(2):
        assert _found(chain, 0, 3, _topic(1)) == [(1, 0, 0), (2, 0, 0), (3, 0, 0)]
        assert _found(chain, 0, 3, _topic(2)) == []
    await chain.forkchoice_updated(right_top.hash, base.hash, base.hash, {})
    assert [number for number, *_ in _found(chain, 0, 3, _topic(1))] == [1, 2]
    assert [number for number, *_ in _found(chain, 0, 3, _topic(2))] == [2]


@pytest.mark.usefixtures("stores_sections")
async def test_a_search_during_the_write_of_a_reorganisation_keeps_nothing_wrong(
    chain: Chain, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A worker thread searches when the database has the new branch, but the node has the old head."""
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 2)
    base = await advance(chain, _log(0, 1))
    left = await build(chain, base.header, _log(1, 1))
    left_top = await build(chain, left.header, _log(2, 1))
    right_top = await build(chain, (await build(chain, base.header, transfer(1, 0))).header)
    await chain.forkchoice_updated(left_top.hash, base.hash, base.hash, {})
    note = chain.store.note_canonical
    with monkeypatch.context() as patch:
        patch.setattr(chain.store, "note_canonical", lambda *told: (_found(chain, 0, 3, _topic(1)), note(*told)))
        await chain.forkchoice_updated(right_top.hash, base.hash, base.hash, {})
    await chain.forkchoice_updated(left_top.hash, base.hash, base.hash, {})
    assert _found(chain, 0, 3, _topic(1)) == [(1, 0, 0), (2, 0, 0), (3, 0, 0)]


async def test_headers_are_read_once_and_only_without_a_stored_section(chain, monkeypatch, stores_sections):
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 2)
    for nonce in range(4):
        await advance(chain, _log(nonce, nonce))
    read: list[int] = []
    canonical_hashes = chain.store.canonical_hashes
    monkeypatch.setattr(
        chain.store, "canonical_hashes", lambda first, last: read.append(first) or canonical_hashes(first, last)
    )
    assert _found(chain, 0, 4, _topic(3)) == _found(chain, 0, 4, _topic(3)) == [(4, 0, 0)]
    assert read == ([4, 4] if stores_sections else [0, 2, 4, 4]), "the last section has one block, so it can still grow"


def _stored_sections(chain):
    return {key[1:]: rows for key, rows in chain.store.database.iterate(schema.BLOOMS)}


async def test_the_database_has_the_sections_of_the_canonical_chain(chain, monkeypatch):
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 3)
    base = await advance(chain, _log(0, 1))
    left, right = [base], [base, await build(chain, base.header, _log(0, 2, sender=1))]
    for nonce in range(1, 5):
        left.append(await build(chain, left[-1].header, _log(nonce, 1)))
    for _ in range(3):
        right.append(await build(chain, right[-1].header))
    for branch in (left, right, left, right):
        await chain.forkchoice_updated(branch[-1].hash, base.hash, base.hash, {})
        assert _stored_sections(chain).keys() == {branch[1].hash, branch[4].hash}
    assert _stored_sections(chain)[right[4].hash] == b"", "blocks without logs take no room"
    reopened = make_chain(chain.store.database, chain.genesis)
    monkeypatch.delattr(type(reopened.store), "canonical_hashes")
    assert _found(reopened, 0, 5, LogFilter()) == [(1, 0, 0), (2, 0, 0)]


async def test_a_section_of_a_branch_that_an_earlier_version_has_left_is_not_used(chain, monkeypatch):
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 2)
    genesis = chain.head
    left, right = await build(chain, genesis, _log(0, 1)), await build(chain, genesis, _log(0, 2))
    await chain.forkchoice_updated(left.hash, genesis.hash, genesis.hash, {})
    monkeypatch.setattr(head, "stage_sections", lambda *given: None)
    await finalize(chain, right)
    assert _stored_sections(chain).keys() == {left.hash}
    assert (_found(chain, 0, 1, _topic(1)), _found(chain, 0, 1, _topic(2))) == ([], [(1, 0, 0)])


@pytest.mark.parametrize("old_blocks", [0, 2])
async def test_a_chain_that_starts_within_a_section_does_not_store_it(chain, monkeypatch, old_blocks):
    """As after anvil_loadState. The replaced chain may have the missing numbers."""
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 4)
    removed = [await advance(chain, _log(nonce, 1)) for nonce in range(old_blocks)]
    first, batch = Block(changed(chain.head, parent_hash=b"x" * 32, number=3 if removed else 7), ()), Batch()
    blooms.stage_sections(batch, chain.store, [first], removed)
    assert not batch.entries


async def test_a_section_that_grows_is_read_on_from_its_end(chain: Chain, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blooms, "READ_AGAIN_MAX", 2)
    read: list[int] = []
    canonical_hashes = chain.store.canonical_hashes
    monkeypatch.setattr(
        chain.store, "canonical_hashes", lambda first, last: read.append(first) or canonical_hashes(first, last)
    )
    base = await advance(chain, _log(0, 1))
    left = await build(chain, base.header, _log(1, 2))
    left_top = await build(chain, left.header, _log(2, 1))
    right = await build(chain, base.header, _log(0, 1, sender=1))
    right_top = await build(chain, right.header, _log(1, 1, sender=1))
    await chain.forkchoice_updated(left.hash, base.hash, base.hash, {})
    assert _found(chain, 0, 2, _topic(1)) == _found(chain, 0, 1, _topic(1)) == [(1, 0, 0)]
    await chain.forkchoice_updated(left_top.hash, base.hash, base.hash, {})
    assert _found(chain, 0, 3, _topic(1)) == [(1, 0, 0), (3, 0, 0)]
    assert read == [0, 3]
    await chain.forkchoice_updated(right_top.hash, base.hash, base.hash, {})
    assert _found(chain, 0, 3, _topic(1)) == [(1, 0, 0), (2, 0, 0), (3, 0, 0)]
    assert _found(chain, 0, 3, _topic(2)) == []
    assert read == [0, 3, 0], "the block that was read last is not canonical any more"


WORDS = [bytes(32), bytes(31) + b"\x01", bytes(12) + LOGGER, b"\x07" * 9 + bytes(23), bytes(range(32)), b"\xff" * 32]


def _random_logs(chance, nonce):
    """A creation with up to three logs. Their data can look like a topic."""
    code = b""
    for _ in range(chance.randrange(4)):
        topics = chance.choices(WORDS, k=chance.randrange(5))
        code += b"\x7f" + chance.choice(WORDS) + b"\x5f\x52"
        code += b"".join(b"\x7f" + topic for topic in topics) + b"\x60\x20\x5f" + bytes([0xA0 + len(topics)])
    fees = {"type": chance.choice((0, 2)), "max_fee_per_gas": 10**10, "max_priority_fee_per_gas": 10**10}
    return replace(transfer(0, nonce, data=code, gas_limit=200_000, **fees), to=None).signed_by(key(0))


@pytest.mark.usefixtures("stores_sections")
async def test_a_search_finds_the_same_as_a_look_at_each_log(chain, monkeypatch):
    monkeypatch.setattr(blooms, "SECTION_BLOCKS", 4)
    monkeypatch.setattr(excerpts, "TRANSACTIONS_MIN", 4)
    chance, nonces, all_logs = random.Random(1), iter(range(100)), []
    for count in (1, 6, 0, 3, 1, 1, 8, 2, 5):
        block = await advance(chain, *(_random_logs(chance, next(nonces)) for _ in range(count)))
        in_block = [(log, at) for at, receipt in enumerate(chain.store.receipts(block.hash)) for log in receipt.logs]
        all_logs += [
            (log, block.number, block.hash, block.header.timestamp, at, block.transactions[at].hash, log_index)
            for log_index, (log, at) in enumerate(in_block)
        ]
    total = 0
    for _ in range(300):
        addresses = tuple(row[0].address for row in chance.sample(all_logs, chance.choice((0, 0, 1, 5, 12))))
        topics = tuple(tuple(chance.sample(WORDS, chance.randrange(4))) for _ in range(chance.randrange(4)))
        first, last = sorted(chance.choices(range(10), k=2))
        expected = [
            (log, number, *rest)
            for log, number, *rest in all_logs
            if first <= number <= last
            and log.address in (addresses or [log.address])
            and len(log.topics) >= len(topics)
            if all(topic in (wanted or WORDS) for topic, wanted in zip(log.topics, topics, strict=False))
        ]
        wanted, headers = LogFilter(addresses, topics), map(chain.header_by_number, range(first, last + 1))
        found = _search(chain, first, last, wanted)
        assert list(map(_row, _logs_of(chain.store.database, filter(wanted.may_be_in, headers), wanted))) == expected
        assert list(map(_row, found)) == expected
        total += len(found)
    assert total > 500


def _row(found):
    block = found.block.number, found.block.hash, found.block.timestamp
    return found.log, *block, found.transaction_index, found.transaction_hash, found.log_index


async def test_bloom_filters_exclude_blocks(chain):
    for nonce in range(5):
        await advance(chain, _log(nonce, nonce))
    index, topics = blooms.BloomIndex(chain.store), [number.to_bytes(32) for number in (1, 3, 9)]
    assert [block.number for block in next(index.find(0, 5, [topics, [LOGGER]]))] == [2, 4]
    assert next(index.find(0, 5, [topics, [address(0)]])) == []


@pytest.mark.parametrize("entry", [schema.receipts, schema.body])
async def test_a_block_that_is_deleted_during_a_search_has_no_logs(chain, entry):
    gone = await advance(chain, _log(0, 1))
    await advance(chain, _log(1, 1))
    batch = Batch()
    batch.delete(entry(gone.hash))
    chain.store.database.write(batch, durable=False)
    assert _found(chain, 0, 2, _topic(1)) == [(2, 0, 0)]


@pytest.mark.parametrize("seed", range(3))
def test_blocks_that_are_read_together_keep_their_own_receipts_and_bodies(seed, monkeypatch):
    chance, database, batch, expected = random.Random(seed), MemoryDatabase(), Batch(), []
    for number in range(500):
        block = blooms.BlockSummary(number, chance.randbytes(32), 0)
        sizes = chance.choices((10, 200_000), (20, 1 if number < 250 else 0), k=2)
        values = list(map(chance.randbytes, sizes))
        keys = chance.sample([schema.receipts(block.hash), schema.body(block.hash)], chance.choice((1, 2, 2, 2)))
        batch.entries.update(zip(sorted(keys, reverse=True), values, strict=False))
        expected.append((block, *values) if len(keys) == 2 else (block, rlp.EMPTY_LIST, b""))
    database.write(batch, durable=True)
    reads, get_many = [], database.get_many
    monkeypatch.setattr(database, "get_many", lambda *given: reads.append(get_many(*given)) or reads[-1])
    assert list(logs.stored_blocks(database, [block for block, _, _ in expected])) == expected
    assert len(reads) < 60
    assert max(map(len, reads)) == logs.BLOCKS_READ_TOGETHER
    assert max(sum(map(len, filter(None, values[:-1]))) for values in reads) < logs.BYTES_READ_TOGETHER
