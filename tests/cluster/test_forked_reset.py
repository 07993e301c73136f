"""``anvil_reset`` to another block of another chain: all nodes start again from its state."""

import tarfile

import pytest

from evmesh.network import snapshot
from evmesh.network.client import RpcError
from evmesh.network.lab.net import Contract
from evmesh.network.load.contracts import load_artifact
from evmesh.network.page.account_index import AccountIndex

CHAIN_ID = 4712


def forking(url=None, number=None):
    named = {"jsonRpcUrl": url, "blockNumber": number}
    return {"forking": {key: value for key, value in named.items() if value is not None}}


@pytest.mark.timeout(300)
def test_all_nodes_start_again_from_another_block(start_network, tmp_path, request):
    origin = start_network(nodes=1, consensus="instant", chain_id=CHAIN_ID)
    token = origin.deploy("DemoToken", 1000)
    one, two = (account.address for account in origin.accounts[1:3])
    blocks = []
    for amount in (100, 30, 7):
        origin.wait_included(token.send("transfer", one, amount))
        blocks.append(origin[0].block_number())

    net = start_network(fork_url=origin[0].url, fork_block_number=blocks[1], fork_cache=str(tmp_path), dev=True)
    copy = Contract(net, token.address, load_artifact("DemoToken"))

    def check(block, tokens):
        there, sender = origin[0].client, "0x" + origin.accounts[0].address.hex()
        told = there.call("eth_getBlockByNumber", hex(block), False)

        def first_on(node):
            return node.rpc("eth_getBlockByNumber", hex(block + 1), False) or {}

        # the others follow the node that answered
        net.wait_until(lambda: all(first_on(node).get("parentHash") == told["hash"] for node in net.nodes))
        for node in net.nodes:
            assert int(first_on(node)["timestamp"], 16) == int(told["timestamp"], 16) + 1
            assert block < node.block_number() < block + 100
            assert copy.read("balanceOf", one, node=node) == tokens
            assert node.rpc("eth_getBlockByNumber", hex(block), False) == told
            nonce = there.call("eth_getTransactionCount", sender, hex(block))
            assert node.rpc("eth_getTransactionCount", sender, "latest") == nonce

    check(blocks[1], 130)
    index = AccountIndex(tmp_path / "accounts.db", blocks[1] + 1)
    request.addfinalizer(index.close)
    for step, (block, tokens) in enumerate(((blocks[2], 137), (blocks[0], 100), (blocks[1], 130))):
        sent = net.wait_included(copy.send("transfer", two, 5, sender=1))
        places, _ = index.places(net[0].client, one, None, 10, 10.0)
        assert [place.block_hash for place in places] == [sent["blockHash"]]
        net[step].rpc("anvil_reset", forking(number=block))
        check(block, tokens)
    net[0].rpc("hardhat_reset", forking(number=blocks[0]))
    net.wait_included(copy.send("transfer", two, 5, sender=1))
    assert net.same_state()
    snapshot.save(net.run, tmp_path / "saved")
    with tarfile.open(tmp_path / "saved") as archive:
        assert sum(name.startswith("remote/") and name.endswith("/data.mdb") for name in archive.getnames()) == 3
    net.restart(2)
    assert copy.read("balanceOf", one, node=2) == 95
    assert net[2].rpc("eth_getTransactionReceipt", "0x" + "77" * 32) is None

    other = start_network(nodes=1, consensus="instant", chain_id=CHAIN_ID)
    assert other.deploy("DemoToken", 50).address == token.address
    other.wait_blocks(1)
    net[1].rpc("anvil_reset", forking(other[0].url))
    assert copy.read("balanceOf", origin.accounts[0].address, node=3) == 50
    foreign = start_network(nodes=1, consensus="instant", chain_id=CHAIN_ID + 1)
    with pytest.raises(RpcError, match=f"serves chain {CHAIN_ID + 1}, but this network has chain id {CHAIN_ID}"):
        net[1].rpc("anvil_reset", forking(foreign[0].url))
    with pytest.raises(RpcError, match="it has no block 999"):
        net[1].rpc("anvil_reset", forking(number=999))
    for wrong, words in (
        ("0x1", "options: expected an object"),
        ({"forking": "0x1"}, "forking: expected an object"),
        ({"forking": {"blockNumber": "latest"}}, "forking.blockNumber: "),
        ({"forking": {"blockNumber": -1}}, "forking.blockNumber: "),
        ({"forking": {"jsonRpcUrl": "localhost"}}, "forking.jsonRpcUrl is not"),
    ):
        with pytest.raises(RpcError, match=f"invalid argument 0: {words}"):
            net[1].rpc("anvil_reset", wrong)
    net[1].rpc("anvil_reset")
    check(blocks[1], 130)
    block_hash = origin[0].rpc("eth_getBlockByNumber", hex(blocks[1]), False)["hash"]
    pinned = {"chainId": CHAIN_ID, "forkBlockNumber": blocks[1], "forkBlockHash": block_hash}
    assert net[0].rpc("hardhat_metadata")["forkedNetwork"] == pinned


@pytest.mark.timeout(300)
def test_a_block_from_before_a_reset_is_replayed_on_its_own_pinned_block(start_network):
    origin = start_network(nodes=1, consensus="instant", chain_id=CHAIN_ID)
    origin.wait_included(origin.send(value=1))
    without_token = origin[0].block_number()
    token = origin.deploy("DemoToken", 1000)
    net = start_network(nodes=1, fork_url=origin[0].url, fork_cache=False, dev=True)
    copy = Contract(net, token.address, load_artifact("DemoToken"))
    receipt = net.wait_included(copy.send("transfer", origin.accounts[1].address, 5))
    raw = net[0].rpc("debug_getRawBlock", receipt["blockNumber"])
    before = net[0].rpc("evmesh_replayBlock", raw)
    net[0].rpc("anvil_reset", forking(number=without_token))
    assert net[0].rpc("evmesh_replayBlock", raw, "0xc0", before["parentStateRoot"]) == before


@pytest.mark.timeout(300)
def test_storage_is_listed_only_if_all_of_it_is_here(start_network):
    origin = start_network(nodes=1, consensus="instant", chain_id=CHAIN_ID)
    theirs = origin.deploy("DemoToken", 1000)
    net = start_network(nodes=1, fork_url=origin[0].url, dev=True)
    ours = net.deploy("DemoToken", 1000)
    copy = Contract(net, theirs.address, load_artifact("DemoToken"))

    def listed(contract):
        block = net.wait_included(ours.send("transfer", net.accounts[1].address, 0))["blockHash"]
        return net[0].rpc("debug_storageRangeAt", block, 0, "0x" + contract.address.hex(), "0x", 100)["storage"]

    assert f"0x{1000:064x}" in [slot["value"] for slot in listed(ours).values()]
    for _ in ("unchanged", "changed"):
        with pytest.raises(RpcError, match=r"its storage is partly on the forked chain.*eth_getStorageAt"):
            listed(copy)
        net.wait_included(copy.send("transfer", net.accounts[1].address, 5))
