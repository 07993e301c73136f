"""``evmesh anvil`` loads the files that anvil really writes, and says what it leaves out."""

import json
import random
import signal
import time

import pytest

from evmesh.network.cluster.ports import pick_free
from tests.cluster import other_chain
from tests.cluster.anvil_command import OTHER, anvil
from tests.cluster.test_anvil_setup import is_open


def pay(client):
    """The receipt of a payment."""
    sent = client.call("eth_sendTransaction", {"from": client.call("eth_accounts")[0], "to": OTHER, "value": "0x1"})
    while (receipt := client.receipt(sent)) is None:
        time.sleep(0.01)
    return receipt


def places(receipts):
    return [(receipt["blockNumber"], receipt["blockHash"]) for receipt in receipts]


def warnings_of(shell, *words):
    """What a network prints to standard error between its start and its end."""
    port = pick_free("127.0.0.1", 1)[0]
    process = shell.start("anvil", "--nodes", "1", "--port", str(port), *map(str, words))
    while process.poll() is None and not is_open(port):
        time.sleep(0.01)
    process.send_signal(signal.SIGINT)
    return "".join(line for line in process.communicate()[1].splitlines(True) if line.startswith("warning"))


@pytest.fixture
def saved(shell, tmp_path):
    """The path and the content of a file with a payment and 1,500 more blocks. They are loaded in several parts."""
    state = tmp_path / "state.json"
    with anvil(shell, "--dump-state", state) as client:
        pay(client)
        client.call("anvil_mine", 1500)
    return state, json.loads(state.read_text())


def test_a_file_that_anvil_has_used_for_several_runs_keeps_its_blocks(shell, tmp_path):
    state, receipts = tmp_path / "state.json", []
    for run in range(3):
        with other_chain.anvil("--state", str(state), "--timestamp", str(1000 + 100 * run)) as client:
            receipts.append(pay(client))
    assert [block["header"]["number"] for block in json.loads(state.read_text())["blocks"]].count("0x0") == 3
    with anvil(shell, "--state", state) as client:
        assert places(client.receipt(receipt["transactionHash"]) for receipt in receipts) == places(receipts)
        assert pay(client)["blockNumber"] == "0x4"


@pytest.mark.parametrize("fork", ["paris", "shanghai", "cancun"])
def test_a_file_of_anvil_from_an_older_fork_keeps_its_blocks(shell, tmp_path, fork):
    state = tmp_path / "state.json"
    with other_chain.anvil("--state", str(state), "--hardfork", fork) as client:
        receipt = pay(client)
    for number in ("0x2", "0x3"):
        with anvil(shell, "--state", state, "--hardfork", fork) as client:
            assert places([client.receipt(receipt["transactionHash"])]) == places([receipt])
            assert pay(client)["blockNumber"] == number


def test_a_network_under_paris_impersonates_and_saves(shell, tmp_path):
    state = tmp_path / "state.json"
    with anvil(shell, "--state", state, "--hardfork", "paris") as client:
        client.call("anvil_setBalance", OTHER, hex(10**18))
        client.call("anvil_impersonateAccount", OTHER)
        client.call("eth_sendTransaction", {"from": OTHER, "to": OTHER})
    assert json.loads(state.read_text())["accounts"][OTHER]["nonce"] == 1


def test_anvil_finds_the_saved_transactions_of_an_impersonated_account(shell, tmp_path):
    state = tmp_path / "state.json"
    with anvil(shell, "--dump-state", state, "--auto-impersonate") as client:
        client.call("anvil_setBalance", OTHER, hex(10**18))
        sent = client.call("eth_sendTransaction", {"from": OTHER, "to": OTHER})
    with other_chain.anvil("--load-state", str(state)) as client:
        [listed] = client.block(1)["transactions"]
        assert client.receipt(listed)["from"] == client.receipt(sent)["from"] == OTHER
        assert client.call("eth_getBlockByNumber", "0x1", True)["transactions"][0]["hash"] == listed


def test_blocks_that_are_not_on_the_chain_of_the_head_stay_out_of_all_parts(shell, saved):
    state, dump = saved
    headers = [dump["blocks"][number]["header"] | {"extraData": "0x01"} for number in (0, 700, 1400)]
    dump["blocks"] += [{"header": header, "transactions": []} for header in headers]
    state.write_text(json.dumps(dump | {"best_block_number": 1450}))
    with anvil(shell, "--load-state", state) as client:
        assert client.block("latest")["hash"] == dump["blocks"][1451]["header"]["parentHash"]
        assert client.receipt(dump["transactions"][0]["info"]["transaction_hash"])["blockNumber"] == "0x1"
    assert not warnings_of(shell, "--load-state", state)


@pytest.mark.parametrize("place", ["traces", "blobs", "blobs of anvil 1.5"])
def test_traces_and_blobs_do_not_make_a_block_too_large_for_a_request(shell, saved, place):
    """With --steps-tracing, anvil saves each instruction of each transaction."""
    state, dump = saved
    large = ["0x" + random.Random(1).randbytes(3 * 2**20).hex()]
    [entry], [listed] = dump["transactions"], dump["blocks"][1]["transactions"]
    if place == "traces":
        entry["info"]["traces"] = large
    else:
        given = listed["transaction"] | {"blobs": large}
        listed["transaction"] = given if place == "blobs" else {"EIP1559": given}
    state.write_text(json.dumps(dump))
    with anvil(shell, "--load-state", state) as client:
        assert client.receipt(entry["info"]["transaction_hash"])["blockNumber"] == "0x1"


def test_a_user_learns_of_blocks_that_the_node_refuses(shell, saved):
    state, dump = saved
    state.write_text(json.dumps(dump | {"transactions": []}))
    told = warnings_of(shell, "--quiet", "--state", state)
    assert "some or all of the state's blocks are left out: block 1 has transactions without receipts" in told
    assert "copy it now" in told


def test_a_user_learns_of_a_missing_block(shell, saved):
    state, dump = saved
    del dump["blocks"][5]
    state.write_text(json.dumps(dump))
    assert "the parent of block 6 is missing" in warnings_of(shell, "--load-state", state)


@pytest.mark.parametrize(
    ("older_states", "words", "warnings"),
    [
        (1, "--quiet --state", ["states of older blocks", "copy it now"]),
        (1, "--load-state", ["states of older blocks"]),
        (1, "--quiet --load-state", []),
        (0, "--preserve-historical-states --state", ["--preserve-historical-states has no effect"]),
        (0, "--preserve-historical-states --load-state", []),
        (0, "--state", []),
    ],
)
def test_a_user_learns_that_older_states_are_left_out(shell, tmp_path, older_states, words, warnings):
    state = tmp_path / "state.json"
    older = [["0x" + "11" * 32, {"accounts": {}, "storage": {}, "block_hashes": {}}]] * older_states
    state.write_text(json.dumps({"accounts": {}, "historical_states": older}))
    told = warnings_of(shell, *words.split(), state).splitlines()
    assert len(told) == len(warnings), told
    assert all(part in line for part, line in zip(warnings, told, strict=True)), told
