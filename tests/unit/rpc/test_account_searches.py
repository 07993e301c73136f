"""Otterscan's searches by account on chains with blocks that cannot be traced: loaded ones, and those of old states."""

import json
from pathlib import Path

import pytest

from tests.unit.rpc.test_dev_ledger import dev, pay

__all__ = ["dev"]

DEPLOYER = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266"
CONTRACT = "0x5fbdb2315678afecb367f032d93f642f64180aa3"
CREATION = "0x600160005360016000f3"


async def load(dev, lowest=0):
    """Load anvil's blocks from ``lowest`` on, and return the hashes of their transactions by block.

    DEPLOYER creates CONTRACT in block 1, and calls it in blocks 2 and 3. Block 4 has a payment of somebody else.
    """
    dump = json.loads(Path(__file__).with_name("anvil_dump.json").read_bytes())
    dump["blocks"] = [block for block in dump["blocks"] if int(block["header"]["number"], 16) >= lowest]
    assert await dev.ask("anvil_loadState", "0x" + json.dumps(dump).encode().hex())
    return {entry["block_number"]: entry["info"]["transaction_hash"] for entry in dump["transactions"]}


async def found(node, direction, account, number=0, size=25):
    page = await node.ask(f"ots_searchTransactions{direction}", account, number, size)
    assert [receipt["transactionHash"] for receipt in page["receipts"]] == [tx["hash"] for tx in page["txs"]]
    return [tx["hash"] for tx in page["txs"]], page["firstPage"], page["lastPage"]


@pytest.mark.parametrize("lowest", [0, 1], ids=["with a genesis block", "as from a fork"])
async def test_loaded_transactions_are_found_beside_new_ones(dev, rpc, lowest):
    loaded = await load(dev, lowest)
    new = await pay(dev, rpc, to=CONTRACT, gas=hex(100_000))
    everything = [new, loaded[3], loaded[2], loaded[1]]
    assert await found(dev, "Before", CONTRACT) == await found(dev, "After", CONTRACT) == (everything, True, True)
    assert await found(dev, "Before", DEPLOYER, 4, 2) == ([loaded[3], loaded[2]], False, False)
    assert await found(dev, "Before", DEPLOYER, 2, 2) == ([loaded[1]], False, True)
    assert await found(dev, "After", DEPLOYER, 1, 1) == ([loaded[2]], False, False)
    for nonce in range(3):
        assert await dev.ask("ots_getTransactionBySenderAndNonce", DEPLOYER, nonce) == loaded[nonce + 1]
    assert await dev.ask("ots_getContractCreator", CONTRACT) == {"hash": loaded[1], "creator": DEPLOYER}


async def test_new_transactions_are_found_by_nonce_and_contract_after_a_load(dev, rpc):
    await load(dev)
    sender, created = "0x" + rpc.SENDER.hex(), await pay(dev, rpc, to=None, data=CREATION, gas=hex(200_000))
    transaction = await dev.ask("eth_getTransactionByHash", created)
    assert await dev.ask("eth_getTransactionBySenderAndNonce", sender, transaction["nonce"]) == transaction
    contract = (await dev.ask("eth_getTransactionReceipt", created))["contractAddress"]
    assert await dev.ask("ots_getContractCreator", contract) == {"hash": created, "creator": sender}


async def test_what_no_loaded_block_has_is_null(dev):
    await load(dev, lowest=2)
    assert await dev.ask("ots_getTransactionBySenderAndNonce", DEPLOYER, 0) is None
    assert await dev.ask("ots_getContractCreator", CONTRACT) is None


async def test_transactions_are_found_after_their_states_are_deleted(devnet, rpc, monkeypatch):
    sender = "0x" + rpc.SENDER.hex()
    created = await devnet.send(devnet.signed(to=None, data=bytes.fromhex(CREATION[2:]), gas_limit=200_000))
    for _ in range(8):
        await devnet.mine()
    await devnet.finalize()
    await devnet.chain.prune(3)
    contract = (await devnet.ask("eth_getTransactionReceipt", created))["contractAddress"]
    assert await devnet.ask("ots_getTransactionBySenderAndNonce", sender, 0) == created
    assert await devnet.ask("ots_getContractCreator", contract) == {"hash": created, "creator": sender}
    assert await found(devnet, "Before", sender) == ([created], True, True)

    monkeypatch.setattr("evmesh.node.rpc.otterscan.BLOCKS_SEARCHED_MAX", 3)
    error = await devnet.error("ots_getTransactionBySenderAndNonce", sender, 0)
    assert error["message"].startswith("the transaction is not in blocks 3 to 5")


async def test_empty_blocks_do_not_end_a_search(dev, rpc, monkeypatch):
    monkeypatch.setattr("evmesh.node.rpc.otterscan.BLOCKS_SEARCHED_MAX", 5)
    monkeypatch.setattr("evmesh.node.rpc.otterscan._SKIPPED_MAX", 4)
    await dev.ask("anvil_mine", 7)
    sent = await pay(dev, rpc, to=CONTRACT)
    await dev.ask("anvil_mine", 7)
    assert await found(dev, "Before", CONTRACT) == await found(dev, "After", CONTRACT) == ([sent], True, True)


async def test_a_search_that_ends_early_without_a_result_does_not_say_that_there_is_none(dev, rpc, monkeypatch):
    monkeypatch.setattr("evmesh.node.rpc.otterscan.BLOCKS_SEARCHED_MAX", 2)
    sent = await pay(dev, rpc, to=CONTRACT)
    for _ in range(3):
        await pay(dev, rpc)
    error = await dev.error("ots_searchTransactionsBefore", CONTRACT, 0, 25)
    assert error["message"] == "the search found nothing and stopped at its limit; continue with block number 3"
    assert await found(dev, "Before", CONTRACT, 3) == ([sent], False, True)
