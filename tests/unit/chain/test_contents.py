"""Contents that stay packed are those of the decoded block, and decode only what is read."""

import gc
import weakref

import pytest

from evmesh.node.chain import excerpts, logs, store
from evmesh.node.chain.contents import Contents, PackedContents
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.chain.logs import LogFilter
from evmesh.node.chain.store import ChainStore
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.receipts import encode_receipts
from tests.builders import address, advance, genesis_json, make_chain, transfer
from tests.peak_memory import peak_bytes

LOGGER = Address(b"\xaa" * 20)
CODE = bytes.fromhex("365f5f37" + "5f35365fa1" + "5f5fa0" + "00")
"""Two logs: the call's data with its first word as topic, then an empty one."""


def word(number):
    return number.to_bytes(32, "big")


def logging(nonce, data, **changes):
    return transfer(0, nonce, to=LOGGER, value=0, data=data, gas_limit=60_000, **changes)


@pytest.fixture(params=[1, 100], ids=["with offsets", "without"])
async def both(monkeypatch, request):
    """The store that has written a block, one that has only the database, and the block."""
    monkeypatch.setattr(excerpts, "TRANSACTIONS_MIN", request.param)
    monkeypatch.setattr(store, "UNPACKED_TRANSACTIONS_MAX", 5)
    document = genesis_json()
    document["alloc"]["0x" + LOGGER.hex()] = {"code": "0x" + CODE.hex(), "balance": "0x0"}
    chain = make_chain(genesis=genesis_from_json(document))
    legacy = {"type": 0, "max_fee_per_gas": 10**10, "max_priority_fee_per_gas": 10**10}
    block = await advance(
        chain,
        logging(0, word(1)),
        transfer(0, 1),
        logging(2, word(2) + word(1), **legacy),
        transfer(0, 3, to=LOGGER, gas_limit=21_001),
        logging(4, word(3)),
        transfer(1, 0),
    )
    assert len(block.transactions) == 6
    return chain.store, ChainStore(chain.store.database), block


async def test_packed_contents_equal_decoded_ones(both):
    writer, reader, block = both
    decoded, packed = writer.contents(block.hash), reader.contents(block.hash)
    assert (type(decoded), type(packed)) == (Contents, PackedContents)
    assert [receipt.succeeded for receipt in decoded.receipts] == [True, True, True, False, True, True]
    assert (tuple(packed.transactions), tuple(packed.receipts)) == (block.transactions, decoded.receipts)
    assert (packed.receipts[-1], packed.receipts[1:3]) == (decoded.receipts[-1], list(decoded.receipts[1:3]))
    assert packed.transactions[-1].sender == address(1)
    for one in (packed, decoded, packed.unpacked()):
        assert (one.size, one.ommers, one.withdrawals) == (len(block.encode()), (), block.withdrawals)
        assert one.transaction_hashes == [tx.hash for tx in block.transactions]
        assert one.logs_before[:6] == [0, 2, 2, 4, 4, 6]
        assert (one.gas_used(1), one.gas_used(3)) == (21_000, 21_001)
        assert sum(map(one.gas_used, range(6))) == block.header.gas_used


def logs_of_block(reader, header, wanted):
    return logs.logs_in(logs.stored_block(reader.database, header), wanted, reader.database)


@pytest.mark.parametrize(
    ("wanted", "positions", "decoded"),
    [
        (LogFilter(topics=((word(3),),)), [(4, 4)], 1),
        (LogFilter(topics=((word(3), word(2)),)), [(2, 2), (4, 4)], None),
        (LogFilter((LOGGER,), ((word(1),),)), [(0, 0)], None),  # the third transaction has this word as data
        (LogFilter((LOGGER,)), [(0, 0), (0, 1), (2, 2), (2, 3), (4, 4), (4, 5)], 3),
        (LogFilter(topics=(tuple(map(word, range(3, 30))),)), [(4, 4)], 6),
        (LogFilter(topics=((),)), [(0, 0), (2, 2), (4, 4)], 6),
    ],
)
async def test_a_search_decodes_only_receipts_that_may_match(both, monkeypatch, wanted, positions, decoded):
    _, reader, block = both
    read, real = [], logs.decode_own_logs
    monkeypatch.setattr(logs, "decode_own_logs", lambda data: read.append(data) or real(data))
    found = logs_of_block(reader, block.header, wanted)
    assert [(log.transaction_index, log.log_index) for log in found] == positions
    assert decoded in (None, len(read))


@pytest.mark.parametrize("both", [1], indirect=True)
async def test_a_search_does_not_count_the_logs_of_other_receipts(both, monkeypatch):
    _, reader, block = both
    monkeypatch.delattr(logs, "gas_and_log_count")
    assert [log.log_index for log in logs_of_block(reader, block.header, LogFilter(topics=((word(3),),)))] == [4]


async def test_reading_a_block_makes_few_copies_of_its_body():
    block = await advance(make_chain(), *(transfer(0, n, data=bytes(30_000), gas_limit=400_000) for n in range(8)))
    body = block.encode_body()
    peak = peak_bytes(PackedContents, block.header, body, None, encode_receipts(()))
    assert peak < 2.5 * len(body)  # the list of transactions, and each of them


async def test_contents_that_leave_the_cache_are_freed_at_once(both):
    _, reader, block = both
    packed = reader.contents(block.hash)
    assert packed.gas_used(0)
    alive = weakref.ref(packed)
    gc.disable()
    try:
        del packed
        reader.forget(block.hash)
        assert alive() is None
    finally:
        gc.enable()
