"""Saving and loading a state on top of another chain's state: ``evmesh anvil --fork-url URL --state FILE``."""

import json
import signal

import pytest

from evmesh.network.client import RpcError
from evmesh.node.state.pinned import PIN
from tests.cluster.anvil_command import OTHER, anvil
from tests.cluster.other_chain import Relay

STORE, EMPTIED = "0x" + "77" * 20, "0x" + "88" * 20
CODE = "0x6020355f35555f5fa0"
"""Writes the second word of its input to the slot of the first, and makes a log."""


def word(number):
    return f"0x{number:064x}"


@pytest.fixture
def origin(start_network):
    """The other chain: two contracts with 7, 8 and 9 in their first slots."""
    node = start_network(nodes=1, dev=True, mining=False)[0]
    for address in (STORE, EMPTIED):
        node.rpc("anvil_setNonce", address, 1)
        node.rpc("anvil_setCode", address, CODE)
        for slot in range(3):
            node.rpc("anvil_setStorageAt", address, slot, word(7 + slot))
    node.rpc("anvil_mine", 3)
    return node


def forked(shell, url, *words):
    return anvil(shell, "--fork-url", url, "--no-storage-caching", *words)


def store(client, slot, value):
    sender = client.call("eth_accounts")[0]
    return client.call("eth_sendTransaction", {"from": sender, "to": STORE, "data": word(slot) + word(value)[2:]})


def slots(client, block="latest"):
    return [int(client.call("eth_getStorageAt", STORE, hex(slot), block), 16) for slot in range(3)]


def warnings_of(shell, *words):
    process = shell.start("anvil", "--nodes", "1", "--port", "0", *map(str, words))
    next(line for line in process.stdout if line.startswith("Listening on "))
    process.send_signal(signal.SIGINT)
    return "\n".join(line for line in process.communicate()[1].splitlines() if line.startswith("warning"))


def test_a_loaded_state_has_the_saved_changes_and_no_others(shell, origin, tmp_path):
    state = tmp_path / "state.json"
    with forked(shell, origin.url, "--state", state) as client:
        store(client, 1, 0)
        client.call("anvil_setCode", EMPTIED, "0x")
    with forked(shell, origin.url, "--state", state) as client:
        assert slots(client) == [7, 0, 9]
        assert client.call("eth_getCode", EMPTIED, "latest") == "0x"


@pytest.mark.parametrize("nodes", [1, 4])
def test_on_the_same_block_the_chain_continues_with_its_blocks_and_receipts(shell, origin, tmp_path, nodes):
    words = ("--state", tmp_path / "state.json", "--nodes", nodes)
    with forked(shell, origin.url, *words) as client:
        first = client.block_number()
        sent = store(client, 1, 5)
        client.call("anvil_mine", 200)  # so that the file has several parts
        head, receipt = client.block("latest"), client.receipt(sent)
    assert not warnings_of(shell, "--fork-url", origin.url, "--no-storage-caching", "--load-state", words[1])
    with forked(shell, origin.url, *words) as client:
        assert (client.block("latest"), client.receipt(sent)) == (head, receipt)
        assert client.block(first)["parentHash"] == client.block(first - 1)["hash"]
        with pytest.raises(RpcError, match=f"the state of block {first + 1} is not available"):
            slots(client, hex(first + 1))
        blockhash = {"data": f"0x60{first - 1:02x}405f5260205ff3"}
        assert client.call("eth_call", blockhash, "latest") == origin.client.block(first - 1)["hash"]
        snapshot = client.call("evm_snapshot")
        assert client.receipt(store(client, 2, 6))["blockNumber"] == hex(first + 202)
        assert (slots(client), slots(client, hex(first - 1))) == ([7, 5, 6], [7, 8, 9])
        assert len(client.call("eth_getLogs", {"fromBlock": "0x0"})) == 2
        client.call("evm_revert", snapshot)
        assert slots(client) == [7, 5, 9]
        client.call("anvil_reset")
        assert (client.block_number(), slots(client)) == (first, [7, 8, 9])


def test_on_a_later_block_only_the_accounts_are_loaded_and_the_user_is_told(shell, origin, tmp_path):
    state = tmp_path / "state.json"
    with forked(shell, origin.url, "--dump-state", state) as client:
        store(client, 1, 5)
    origin.rpc("anvil_mine", 5)
    with forked(shell, origin.url, "--load-state", state) as client:
        assert slots(client) == [7, 5, 9]
        assert client.call("anvil_metadata")["forkedNetwork"]["forkBlockNumber"] == 8
        assert client.block(6) == origin.client.block(6)
    told = warnings_of(shell, "--fork-url", origin.url, "--no-storage-caching", "--load-state", state)
    assert "only its accounts are loaded" in told
    assert "--fork-block-number 3" in told


def test_a_file_of_an_earlier_version_is_repaired(shell, origin, tmp_path):
    """Such a file has the account PIN, and 1 in slot 0 of the other chain's contracts that were changed."""
    accounts = {
        "0x" + PIN.hex(): {
            "nonce": 1,
            "balance": "0x0",
            "code": "0x",
            "storage": {word(1): word(1), word(2): word(99)},
        },
        STORE: {"nonce": 1, "balance": "0x0", "code": CODE, "storage": {word(0): word(1), word(1): word(5)}},
        OTHER: {"nonce": 1, "balance": "0x0", "code": CODE, "storage": {word(0): word(1)}},
    }
    state = tmp_path / "state.json"
    state.write_text(json.dumps({"accounts": accounts}))
    with forked(shell, origin.url, "--load-state", state) as client:
        assert client.call("anvil_metadata")["forkedNetwork"]["forkBlockNumber"] == 3
        assert slots(client) == [7, 5, 9]
        assert client.call("eth_getStorageAt", OTHER, "0x0", "latest") == word(1), "the user has made this contract"
    told = warnings_of(shell, "--fork-url", origin.url, "--no-storage-caching", "--load-state", state)
    assert "slot 0" in told
    assert STORE in told
    assert OTHER not in told


def test_the_old_values_of_many_slots_are_fetched_together(shell, origin, tmp_path):
    storage = {word(slot): word(1 + slot) for slot in range(600)}
    state = tmp_path / "state.json"
    state.write_text(json.dumps({"accounts": {STORE: {"nonce": 1, "code": CODE, "storage": storage}}}))
    with Relay(origin.url) as relay, forked(shell, relay.url, "--load-state", state) as client:
        assert client.call("eth_getStorageAt", STORE, hex(599), "latest") == word(600)
        assert len(relay.headers) < 60
