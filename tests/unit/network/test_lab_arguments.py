"""The Python API takes values as programs have them, and says what is wrong with the others."""

import asyncio
import json
import traceback
from decimal import Decimal
from pathlib import Path

import pytest

from evmesh import Network
from evmesh.network import contracts
from evmesh.network.failures import BadInput, Failure
from evmesh.node.primitives.scalars import ETHER

COUNTER_FILE = Path(contracts.__file__).with_name("Counter.json")


@pytest.fixture(scope="module")
def net():
    with Network(on="simulator", seed=5) as one:
        yield one


def test_an_address_can_be_text_or_an_object_that_has_one(net):
    one = net.accounts[1]
    before = net[0].balance(1)
    spellings = [one, one.address, one.checksummed, one.checksummed.lower(), net[0].w3.eth.contract(one.checksummed)]
    for spelling in spellings:
        net.wait_included(net.send(0, spelling, 1))
        assert net.account(spelling) is one
    assert [net[0].balance(spelling) for spelling in spellings] == [before + 5] * 5
    net.wait_included(net.send(net.accounts[2].checksummed, 3))
    assert net[0].nonce(net.accounts[2].checksummed) == 1


def test_accounts_and_contracts_are_addresses_in_a_call(net):
    token = net.deploy("DemoToken", 1000)
    net.wait_included(token.send("transfer", net.accounts[1], 5))
    net.wait_included(token.send("transfer", token, 7))
    assert [token.read("balanceOf", holder) for holder in (net.accounts[1], token)] == [5, 7]


@pytest.mark.parametrize("value", [1.5e18, "1.5eth", Decimal("1.5e18")])
def test_an_amount_can_be_written_as_for_the_command(net, value):
    before = net[0].balance(4)
    net.wait_included(net.send(0, 4, value))
    assert net[0].balance(4) == before + 3 * ETHER // 2


def test_call_data_can_be_text_and_gas_a_whole_float(net):
    sent = net[0].rpc("eth_getTransactionByHash", net.send(0, 1, data="0x12ab", gas=1e5))
    assert (sent["input"], int(sent["gas"], 16)) == ("0x12ab", 100_000)


def test_the_hash_that_web3_returns_can_be_waited_for(net):
    sent = net[1].w3.eth.send_transaction({"to": net.accounts[4].checksummed, "value": 7})
    number = int(net.wait_included(sent)["blockNumber"], 16)
    assert net.wait_finalized(sent) == net.wait_finalized(bytes(sent).hex()) == number


def test_bytes_in_a_request_become_hex(net):
    counter = net.deploy("Counter")
    assert net[0].rpc("eth_getCode", counter.address, "latest") == "0x" + counter.artifact.runtime_code.hex()


@pytest.mark.parametrize("artifact", [COUNTER_FILE, json.loads(COUNTER_FILE.read_text())], ids=["path", "content"])
def test_an_artifact_can_be_a_path_or_its_content(net, artifact):
    assert net.deploy(artifact).read("number") == 0


def test_a_block_reaches_the_node_as_it_was_given(net):
    assert net[0].balance(1, {"blockHash": net[0].block(0)["hash"]}) == 10_000 * ETHER
    with pytest.raises(Failure, match="n0 does not have block 1000000"):
        net[0].block(10**6)


def test_one_node_is_a_group(net):
    for alone in (3, "n3", net[3]):
        assert net.split(alone) == ((net[3],), net.nodes[:3])
        net.heal()
        assert net.wait_blocks(1, alone) <= net[3].block_number()


def test_a_loop_goes_over_the_nodes(net):
    async def names():
        async with Network(on="simulator", nodes=2) as awaited:
            return [node.name for node in awaited]

    assert tuple(net) == net.nodes
    assert asyncio.run(names()) == ["n0", "n1"]


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (lambda net: net.send(0, "alice"), "'alice' is not an address"),
        (lambda net: net.send(0, b"ab"), "b'ab' is not an address"),
        (lambda net: net[0].balance(None), "None is not an address"),
        (lambda net: net.send(bytes(20)), f"0x{'0' * 40} is not one of the 10 funded accounts"),
        (lambda net: net.send(value=-1), "'-1' is not an amount"),
        (lambda net: net.send(value=0.5), "not a whole number of wei"),
        (lambda net: net.send(data="hello"), "data: 'hello' is neither bytes nor hex"),
        (lambda net: net.send(nonce=-1), "nonce: -1 is not a whole number"),
        (lambda net: net.send(gas="much"), "gas: 'much' is not a whole number"),
        (lambda net: net.wait_included(None), "'None' is not a hash"),
        (lambda net: net.wait_finalized({"status": "0x1"}), "is not a hash"),
        (lambda net: net.wait_blocks(1, []), "the list of nodes is empty"),
        (lambda net: net.split("n0,n1"), "there is no node 'n0,n1'"),
        (lambda net: net.deploy({"abi": []}), "has no bytecode"),
        (lambda net: net.deploy(None), "None is not an artifact"),
        (lambda net: net[0].block(-1), "-1 is not a block"),
        (lambda net: net[0].balance(0, "finalised"), "'finalised' is not a block"),
        (lambda net: net[0].nonce(0, "finalised"), "'finalised' is not a block"),
        (lambda net: net.same_state(tag="finalised"), "'finalised' is not a block"),
        (lambda net: net[0].rpc("eth_getBalance", {1}), "JSON-RPC cannot carry a set"),
    ],
)
def test_a_mistake_is_named(net, mistake, message):
    with pytest.raises(BadInput, match=message):
        mistake(net)


def test_a_contract_cannot_be_read_if_no_node_runs():
    with Network(on="simulator", nodes=1) as net:
        counter = net.deploy("Counter")
        net.kill(0)
        with pytest.raises(Failure, match="no node runs"):
            counter.read("number")


def test_a_traceback_says_what_to_do(net):
    with pytest.raises(BadInput) as caught:
        net.kill("n9")
    assert str(caught.value) == "there is no node 'n9'"
    assert traceback.format_exception_only(caught.value)[-1] == "the nodes are n0, n1, n2, n3\n"
