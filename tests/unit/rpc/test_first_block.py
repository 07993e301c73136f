"""Chains that do not begin at block 0: from ``anvil --number``, a genesis file, or a loaded state."""

import gzip
import json
from pathlib import Path

import pytest

from tests.unit.rpc.test_dev_ledger import EMITS, TOKEN, dev, latest, pay

__all__ = ["dev"]

HIGH = 20_000_000
ZERO = "0x" + "00" * 32


def blockhash(number):
    """Code that returns the hash of a block."""
    return f"0x67{number:016x}4060005260206000f3"


async def load(dev, lowest, highest):
    """Load a dump whose only block has the number ``lowest``, and mine up to ``highest``."""
    dump = json.loads(gzip.decompress(bytes.fromhex((await dev.ask("anvil_dumpState"))[2:])))
    dump["blocks"][0]["header"] |= {"number": hex(lowest), "parentHash": "0x" + "07" * 32}
    dump["best_block_number"] = lowest
    assert await dev.ask("anvil_loadState", "0x" + json.dumps(dump).encode().hex())
    await dev.ask("anvil_mine", highest - lowest)
    assert (await latest(dev))["number"] == hex(highest)


@pytest.mark.parametrize("dev", [100], indirect=True)
async def test_blockhash_is_zero_below_the_genesis_block(dev, rpc):
    first = await latest(dev)
    sent = await pay(dev, rpc, to=None, data=blockhash(5), gas=hex(200_000))
    receipt = await dev.ask("eth_getTransactionReceipt", sent)
    assert await dev.ask("eth_getCode", receipt["contractAddress"]) == ZERO
    assert await dev.ask("eth_call", {"data": blockhash(100)}) == first["hash"]


@pytest.mark.parametrize("dev", [0, 3000], indirect=True)
async def test_a_loaded_chain_begins_at_its_own_first_block(dev):
    genesis, before = await latest(dev), await dev.ask("eth_getBalance", TOKEN)
    await load(dev, 1000, 1003)
    first = await dev.ask("eth_getBlockByNumber", "earliest", False)
    assert first["number"] == (await dev.ask("evmesh_status"))["firstBlock"] == hex(1000)
    assert await dev.ask("anvil_getGenesisTime") == int(first["timestamp"], 16)
    assert await dev.ask("eth_getBalance", TOKEN) == before
    assert (await dev.ask("eth_config"))["current"]
    hashes = [await dev.ask("eth_call", {"data": blockhash(number)}) for number in (1000, 999, 998)]
    assert hashes == [first["hash"], "0x" + "07" * 32, ZERO]
    dump = json.loads(gzip.decompress(bytes.fromhex((await dev.ask("anvil_dumpState"))[2:])))
    assert len(dump["blocks"]) == 4

    await dev.ask("anvil_reset")
    assert await dev.ask("eth_getBlockByNumber", "earliest", False) == genesis


@pytest.mark.parametrize("dev", [HIGH], indirect=True)
async def test_a_search_from_block_0_begins_at_the_first_block(dev, rpc):
    """ethers and Otterscan begin there."""
    await dev.ask("anvil_setCode", TOKEN, EMITS)
    sent = await pay(dev, rpc, to=TOKEN, gas=hex(100_000))
    assert [log["transactionHash"] for log in await dev.ask("eth_getLogs", {"fromBlock": "0x0"})] == [sent]
    assert await dev.ask("eth_getLogs", {"fromBlock": "0x0", "toBlock": hex(HIGH - 1)}) == []
    assert [call["transactionHash"] for call in await dev.ask("trace_filter", {"fromBlock": "0x0"})] == [sent]
    for method in ("ots_searchTransactionsAfter", "ots_searchTransactionsBefore"):
        page = await dev.ask(method, TOKEN, 0, 5)
        assert ([tx["hash"] for tx in page["txs"]], page["firstPage"], page["lastPage"]) == ([sent], True, True)


async def test_blocks_of_anvil_have_no_states_and_later_ones_are_compared(dev, rpc):
    """anvil writes the root of an empty state into its genesis block, which has funded accounts."""
    await dev.ask("anvil_loadState", "0x" + Path(__file__).with_name("anvil_dump.json").read_bytes().hex())
    assert "not available" in (await dev.error("eth_getBalance", "0x" + rpc.SENDER.hex(), "earliest"))["message"]
    sent = await pay(dev, rpc)
    compared = await dev.ask("evmesh_whatIf", "amsterdam", "0x0")
    assert (compared["from"], [tx["hash"] for tx in compared["transactions"]]) == ("0x5", [sent])
