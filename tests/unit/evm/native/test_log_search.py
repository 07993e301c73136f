"""The compiled search for logs writes the same bytes as the one in Python."""

from __future__ import annotations

import json
import random
import sys

import pytest

from evmesh.node.chain.blooms import BlockSummary
from evmesh.node.chain.logs import LogFilter, stored_block
from evmesh.node.evm.native import object_file, object_functions
from evmesh.node.primitives import rlp
from evmesh.node.rpc.encoding import LOG_TEMPLATES
from evmesh.node.rpc.log_reader import LogReader
from evmesh.node.storage.database import MemoryDatabase
from evmesh.node.types import compiled_logs
from evmesh.node.types.receipts import EMPTY_BLOOM, Log, Receipt, encode_receipts
from tests.unit.evm.native.compiling import needs_llvm

pytestmark = [needs_llvm, pytest.mark.skipif(not object_functions.layout_is_known(), reason="another kind of Python")]

WORDS = [bytes(32), bytes(31) + b"\x01", b"\x01" + bytes(31), bytes(range(32)), b"\xa0" * 32, b"\xff" * 32]
ADDRESSES = [word[:10] + word[-10:] for word in WORDS]
BLOCK = BlockSummary(1, bytes(32), 2)
EVERYTHING = compiled_logs.pack_filter((), ())


@pytest.fixture(scope="module")
def search():
    return object_functions.functions(object_file.load()).search_logs


def drawn_log(chance):
    topics = tuple(chance.choices(WORDS, k=chance.randrange(5)))
    return Log(chance.choice(ADDRESSES), topics, chance.randbytes(chance.choice((0, 1, 1, 32, 55, 56, 300))))


def drawn_block(chance, count):
    """Receipts and a body as the database has them. The search does not read the fields of transactions."""
    receipts, transactions = [], []
    for _ in range(count):
        kind, fields = chance.choice((0, 2, 4)), [chance.randbytes(chance.randrange(300))]
        logs = tuple(drawn_log(chance) for _ in range(chance.randrange(4)))
        receipts.append(Receipt(kind, chance.choice((0, 1, WORDS[3])), chance.getrandbits(30), EMPTY_BLOOM, logs))
        transactions.append(bytes([kind]) + rlp.encode(fields) if kind else fields)
    return encode_receipts(receipts), rlp.encode([transactions, [], []])


def drawn_group(chance, entries):
    others = [chance.randbytes(len(entries[0])) for _ in range(chance.choice((0, 0, 0, 40)))]
    return (*chance.choices(entries, k=chance.choice((0, 0, 1, 3, 8))), *others)


@pytest.mark.parametrize("seed", range(3))
def test_both_find_and_write_the_same(search, seed):
    chance, total = random.Random(seed), 0
    for _ in range(200):
        number, timestamp = (chance.getrandbits(chance.choice((0, 4, 5, 32, 60, 64))) for _ in range(2))
        block = BlockSummary(number, chance.randbytes(32), timestamp)
        values = drawn_block(chance, chance.choice((0, 1, 3, 40)))
        topics = tuple(drawn_group(chance, WORDS) for _ in range(chance.randrange(5)))
        wanted = LogFilter(drawn_group(chance, ADDRESSES), topics)
        read, removed = LogReader(MemoryDatabase(), wanted).read_in_python, chance.random() < 0.5
        count, size, _ = read((block, *values), 0, 0)
        packed = compiled_logs.pack_filter(wanted.addresses, topics)
        for limits in ((count, size), (max(count - 1, 0), size), (count, max(size - 1, 0))):
            expected = read((block, *values), *limits, removed)
            assert search(LOG_TEMPLATES[removed], packed, *values, *block, *limits) == expected
        total += count
    assert total > 200


@pytest.mark.parametrize("seed", range(2))
def test_a_damaged_block_is_refused_or_gives_valid_json(search, seed):
    chance, refused = random.Random(seed), 0
    for _ in range(2_000):
        values = list(map(bytearray, drawn_block(chance, 2)))
        damaged = chance.choice(values)
        for _ in range(5):
            damaged[chance.randrange(len(damaged))] = chance.randrange(256)
        found = search(LOG_TEMPLATES[False], EVERYTHING, *map(bytes, values), *BLOCK, 100, 10**6)
        refused += found is None
        assert found is None or len(json.loads(b"[%b]" % found[2])) == found[0]
    assert refused > 100


@pytest.mark.parametrize("log", [Log(b"short", (), b""), Log(ADDRESSES[0], (WORDS[0], b"short"), b"")])
def test_an_address_or_topic_of_another_size_is_not_read(search, log):
    receipts = encode_receipts([Receipt(0, 1, 1, EMPTY_BLOOM, (log,))])
    assert search(LOG_TEMPLATES[False], EVERYTHING, receipts, rlp.encode([[[]]]), *BLOCK, 100, 100) is None


def test_it_keeps_no_objects(search):
    arguments = (LOG_TEMPLATES[False], EVERYTHING, *drawn_block(random.Random(0), 200), *BLOCK, 10**6, 10**6)
    before = sys.getallocatedblocks()
    for _ in range(300):
        assert search(*arguments)[0] > 256, "smaller numbers are no new objects"
    assert sys.getallocatedblocks() - before < 200


def test_a_reader_uses_it_and_finds_nothing_in_a_deleted_block(search, monkeypatch):
    monkeypatch.setattr(compiled_logs, "functions", [search])
    reader, stored = LogReader(MemoryDatabase(), LogFilter()), (BLOCK, *drawn_block(random.Random(0), 9))
    assert reader.read(stored_block(MemoryDatabase(), BLOCK)) == (0, 0, b"")
    expected = reader.read_in_python(stored, 100, 10**6, removed=True)
    monkeypatch.delattr(LogReader, "read_in_python")
    assert reader.read(stored, removed=True) == expected
