"""anvil's dumps have all blocks that it has stored, in any order. Only the chain of the head is loaded."""

import gzip
import json

import pytest

from evmesh.node.rpc.dumped_chain import _header
from tests.unit.rpc.test_dev_ledger import OTHER, latest, pay
from tests.unit.rpc.test_dev_ledger import dev as dev


async def dump_after(dev, rpc, *values):
    """Make a block for each payment. Returns the dump and the head."""
    for value in values:
        await pay(dev, rpc, value=hex(value))
    text = gzip.decompress(bytes.fromhex((await dev.ask("anvil_dumpState"))[2:]))
    return json.loads(text), await latest(dev)


async def load(dev, dump, *others, others_first=False):
    """Load a dump on the genesis block, with the blocks and receipts of ``others`` among its own."""
    await dev.ask("anvil_reset")
    order = (*others, dump) if others_first else (dump, *others)
    joined = {name: [entry for one in order for entry in one[name]] for name in ("blocks", "transactions")}
    await dev.ask("anvil_loadState", "0x" + json.dumps(dump | joined).encode().hex())


async def is_loaded(dev, head):
    receipt = await dev.ask("eth_getTransactionReceipt", head["transactions"][0])
    return await latest(dev) == head and receipt["blockHash"] == head["hash"]


@pytest.mark.parametrize("others_first", [False, True])
@pytest.mark.parametrize("number", ["0x0", "0x64"])
async def test_each_run_of_anvil_adds_its_genesis_block(dev, rpc, others_first, number):
    first = await latest(dev)
    dump, head = await dump_after(dev, rpc, 1, 2)
    genesis = dump["blocks"][0]
    later = genesis | {"header": genesis["header"] | {"timestamp": hex(2**40), "number": number}}
    await load(dev, dump, {"blocks": [later], "transactions": []}, others_first=others_first)
    assert await is_loaded(dev, head)
    assert await dev.ask("eth_getBlockByNumber", "0x0", False) == first
    assert not any("left out" in line for line in dev.lines)


async def test_blocks_above_the_head_stay_out(dev, rpc):
    dump, head = await dump_after(dev, rpc, 1)
    longer, _ = await dump_after(dev, rpc, 2, 3)
    await load(dev, dump, longer)
    assert await is_loaded(dev, head)
    assert await dev.ask("eth_getBalance", OTHER) == "0x1"


@pytest.mark.parametrize("others_first", [False, True])
async def test_of_two_blocks_with_the_best_number_the_head_has_the_time_of_the_dump(dev, rpc, others_first):
    dump, head = await dump_after(dev, rpc, 1)
    await dev.ask("anvil_reset")
    await dev.ask("evm_increaseTime", 100)
    other, _ = await dump_after(dev, rpc, 2)
    await load(dev, dump, other, others_first=others_first)
    assert await is_loaded(dev, head)


@pytest.mark.parametrize("others_first", [False, True])
async def test_of_two_such_blocks_of_the_same_second_the_head_has_no_child(dev, rpc, others_first):
    made = []
    for values in ((1,), (2, 3)):
        await dev.ask("anvil_reset")
        await dev.ask("evm_setNextBlockTimestamp", 2**40)
        made.append(await dump_after(dev, rpc, *values))
    (dump, head), (other, _) = made
    await load(dev, dump, other, others_first=others_first)
    assert await is_loaded(dev, head)


async def test_the_blocks_before_a_missing_one_are_left_out_with_a_warning(dev, rpc):
    dump, head = await dump_after(dev, rpc, 1, 2, 3)
    del dump["blocks"][2]
    await load(dev, dump)
    assert await is_loaded(dev, head)
    assert any("the parent of block 3 is missing" in line for line in dev.lines)


@pytest.mark.parametrize("children", [0, 1])
async def test_a_genesis_block_with_fields_of_no_fork_stays_out(dev, rpc, children):
    """Before Cancun, anvil's genesis header has the blob fields, but not the beacon root."""
    dump, _ = await dump_after(dev, rpc)
    genesis = dump["blocks"][0]["header"]
    child = {"header": genesis | {"number": "0x1"}}
    genesis["parentBeaconBlockRoot"] = genesis["requestsHash"] = None
    child["header"]["parentHash"] = "0x" + _header(dump["blocks"][0]).hash.hex()
    await load(dev, dump | {"best_block_number": children}, {"blocks": [child] * children, "transactions": []})
    assert (await latest(dev))["number"] == hex(children)
    assert not any("left out" in line for line in dev.lines)


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("Legacy", {"gasPrice": hex(10**10)}),
        ("EIP2930", {"gasPrice": hex(10**10), "accessList": [{"address": OTHER, "storageKeys": []}]}),
        ("EIP1559", {}),
    ],
)
async def test_anvil_up_to_1_5_puts_a_transaction_under_the_name_of_its_type(dev, rpc, name, fields):
    sent = await dev.ask("eth_getTransactionByHash", await pay(dev, rpc, **fields))
    dump, head = await dump_after(dev, rpc)
    [entry] = dump["blocks"][1]["transactions"]
    given = entry["transaction"]
    assert int(given.pop("type"), 16) == ("Legacy", "EIP2930", "EIP1559").index(name)
    parity = given.get("yParity") or hex((int(given["v"], 16) + 1) % 2)
    entry["transaction"] = {name: given | {"v": parity, "yParity": parity}}
    await load(dev, dump)
    assert await is_loaded(dev, head)
    assert await dev.ask("eth_getTransactionByHash", sent["hash"]) == sent


async def test_a_genesis_block_of_another_run_is_no_loss(dev, rpc):
    """anvil adds one to a file that begins with block 1."""
    dump, head = await dump_after(dev, rpc, 1)
    dump["blocks"][0]["header"]["timestamp"] = hex(2**40)
    await load(dev, dump)
    assert await is_loaded(dev, head)
    assert not any("left out" in line for line in dev.lines)


@pytest.mark.parametrize(
    ("place", "content"),
    [
        ("entry", {"block_hash": []}),
        ("info", {"transaction_index": {}}),
        ("receipt", {"type": "0x100"}),
        ("transaction", {"type": "0x100"}),
        ("transaction", {"type": "0x7e"}),
    ],
)
async def test_a_malformed_transaction_is_no_internal_error(dev, rpc, place, content):
    dump, _ = await dump_after(dev, rpc, 1)
    [entry], [listed] = dump["transactions"], dump["blocks"][1]["transactions"]
    (entry | listed | {"entry": entry})[place].update(content)
    await load(dev, dump)
    assert (await latest(dev))["number"] == "0x0"
    assert any("left out" in line for line in dev.lines)
