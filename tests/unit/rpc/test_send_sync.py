"""eth_sendRawTransactionSync: the receipt with the answer, or the hash with the error; eth_capabilities."""

import asyncio

import pytest

from evmesh.node.chain import block_work
from tests.unit.rpc.conftest import Devnet


async def test_the_receipt_comes_with_the_block(devnet: Devnet) -> None:
    tx = devnet.signed()
    taken = asyncio.Event()
    devnet.pool.on_added.append(lambda added, local: taken.set())
    waiting = asyncio.ensure_future(devnet.ask("eth_sendRawTransactionSync", "0x" + tx.encode().hex()))
    await taken.wait()
    assert not waiting.done()
    await devnet.mine()
    receipt = await waiting
    assert receipt["transactionHash"] == "0x" + tx.hash.hex()
    assert receipt["status"] == "0x1"
    assert receipt == await devnet.ask("eth_getTransactionReceipt", "0x" + tx.hash.hex())


async def test_a_timeout_names_the_hash_and_leaves_the_transaction(devnet: Devnet) -> None:
    tx = devnet.signed()
    error = await devnet.error("eth_sendRawTransactionSync", "0x" + tx.encode().hex(), "0x1")
    assert error["code"] == 4
    assert error["data"] == "0x" + tx.hash.hex()
    assert tx.hash in devnet.pool


@pytest.mark.parametrize("method", ["eth_sendRawTransaction", "eth_sendRawTransactionSync"])
async def test_a_flood_waits_for_the_work_on_a_block(
    devnet: Devnet, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    monkeypatch.setattr(block_work, "WAIT_SECONDS_MAX", 3600)
    monkeypatch.setattr(block_work, "PASSING", 0)
    tx, taken = devnet.signed(), asyncio.Event()
    devnet.pool.on_added.append(lambda added, local: taken.set())
    async with devnet.chain.work:
        waiting = asyncio.ensure_future(devnet.ask(method, "0x" + tx.encode().hex()))
        for _ in range(10):
            await asyncio.sleep(0)
        assert await devnet.ask("txpool_status") == {"pending": "0x0", "queued": "0x0"}
    await taken.wait()
    assert tx.hash in devnet.pool
    await devnet.mine()
    answer = await waiting
    assert (answer["transactionHash"] if method.endswith("Sync") else answer) == "0x" + tx.hash.hex()


@pytest.mark.parametrize("raw", ["0x", "0x02", "0xzz"])
async def test_what_cannot_be_sent_is_refused_at_once(devnet: Devnet, raw: str) -> None:
    error = await devnet.error("eth_sendRawTransactionSync", raw)
    assert error["code"] in (-32000, -32602)


async def test_capabilities_tell_the_head(devnet: Devnet) -> None:
    await devnet.mine()
    told = await devnet.ask("eth_capabilities")
    assert told["head"]["number"] == "0x1"
    assert told["state"] == {"disabled": False, "oldestBlock": "0x0"}
