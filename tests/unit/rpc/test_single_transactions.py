"""One transaction or receipt of a block that is not in memory: the node does not read the rest of the block."""

import pytest

from evmesh.node.chain import store
from evmesh.node.storage.database import Batch

BY_HASH = (
    "eth_getTransactionByHash",
    "eth_getTransactionReceipt",
    "eth_getRawTransactionByHash",
    "debug_getRawTransaction",
)
BY_INDEX = ("eth_getTransactionByBlockHashAndIndex", "eth_getRawTransactionByBlockHashAndIndex")
LOGS_TWICE = bytes.fromhex("5f5fa0" * 2)


@pytest.fixture
async def block(devnet):
    """It has transactions of several types and sizes; some log, some fail."""
    kinds = (
        {"to": None, "data": LOGS_TWICE},
        {"data": bytes(300)},
        {"type": 0, "max_priority_fee_per_gas": 10**10},
        {"to": None, "data": b"\xfe", "gas_limit": 500_000},
    )
    for index in range(41):
        await devnet.send(devnet.signed(**kinds[index % len(kinds)]))
    found = devnet.chain.block_by_hash(await devnet.mine())
    assert len(found.transactions) == 41
    return found


async def answers(devnet, block):
    """The answer of each method for each transaction."""
    hashes, name = ["0x" + tx.hash.hex() for tx in block.transactions], "0x" + block.hash.hex()
    found = [await devnet.ask(method, one) for method in BY_HASH for one in hashes]
    found += [await devnet.ask(method, name, hex(index)) for method in BY_INDEX for index in range(len(hashes))]
    assert None not in found
    return found


async def test_answers_are_those_of_the_whole_block_which_is_not_read(devnet, block, monkeypatch):
    monkeypatch.setattr(store, "EXCERPTS_IN_A_ROW_MAX", 1000)
    expected = await answers(devnet, block)
    devnet.chain.store.forget(block.hash)
    assert await answers(devnet, block) == expected
    assert not devnet.chain.store.is_cached(block.hash)


@pytest.mark.parametrize("method", BY_HASH[:2])
async def test_a_block_is_cached_for_a_client_that_stays_with_it(devnet, block, method):
    other = await devnet.send(devnet.signed())
    other_block = await devnet.mine()
    devnet.chain.store.forget(block.hash)
    hashes = ["0x" + tx.hash.hex() for tx in block.transactions]
    for one in hashes:
        devnet.chain.store.forget(other_block)
        assert await devnet.ask(method, one)
        assert await devnet.ask(method, other)
    assert not devnet.chain.store.is_cached(block.hash)
    for one in hashes:
        assert await devnet.ask(method, one)
    assert devnet.chain.store.is_cached(block.hash)


@pytest.mark.parametrize("tables", [b"p", b"f", b"pf"], ids=["offsets", "senders", "both"])
async def test_earlier_versions_and_fast_sync_store_less(devnet, block, tables):
    expected, batch = await answers(devnet, block), Batch()
    for table in tables:
        assert devnet.chain.store.database.get(bytes([table]) + block.hash)
        batch.delete(bytes([table]) + block.hash)
    devnet.chain.store.database.write(batch, durable=True)
    devnet.chain.store.forget(block.hash)
    receipt = await devnet.ask("eth_getTransactionReceipt", "0x" + block.transactions[4].hash.hex())
    assert receipt in expected
    assert await answers(devnet, block) == expected


@pytest.mark.parametrize("method", BY_INDEX)
@pytest.mark.parametrize("index", [41, 42, 2**63])
async def test_there_is_no_transaction_after_the_last(devnet, block, method, index):
    devnet.chain.store.forget(block.hash)
    assert await devnet.ask(method, "0x" + block.hash.hex(), hex(index)) is None
