"""``evmesh anvil`` sets its chain up before it opens its ports, because many scripts only wait for the port."""

import json
import signal
import socket
import time
from contextlib import closing, contextmanager

import pytest

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.ports import pick_free
from evmesh.network.cluster.run_directory import RunDirectory
from tests.cluster.anvil_command import DEPLOYER, OTHER, anvil, state_with_slots


@contextmanager
def at_first_answer(shell, *words):
    """A client that has waited for the port, not for the banner."""
    port = pick_free("127.0.0.1", 1)[0]
    process = shell.start("anvil", "--port", str(port), *map(str, words))
    try:
        with closing(NodeClient(f"http://127.0.0.1:{port}")) as client:
            while process.poll() is None and not is_open(port):
                time.sleep(0.001)
            yield client
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate()


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("nodes", [1, 4])
def test_the_first_answer_comes_from_the_loaded_state(shell, tmp_path, nodes):
    state = tmp_path / "state.json"
    slot, value = state_with_slots(state, 10_000)
    with at_first_answer(shell, "--nodes", nodes, "--load-state", state) as client:
        assert client.call("eth_getStorageAt", OTHER, slot, "latest") == value
        with pytest.raises(RpcError, match="does not exist"):
            client.call("evmesh_endSetup")


def test_the_first_answer_follows_the_options(shell):
    with at_first_answer(shell, "--no-create2", "--base-fee", 7, "--timestamp", 1000) as client:
        assert client.call("eth_getCode", DEPLOYER, "latest") == "0x"
        client.call("evm_mine")
        block = client.block("latest")
        assert block["baseFeePerGas"] == "0x7"
        assert 1000 < int(block["timestamp"], 16) < 2000


def test_blocks_at_intervals_wait_for_the_state(shell, tmp_path):
    """A block between two parts of a file would write its parent's hash into the loaded history of EIP-2935."""
    state = tmp_path / "state.json"
    slot, value = state_with_slots(state, 30_000)
    with anvil(shell, "--load-state", state, "--block-time", 0.05) as client:
        while client.block_number() < 2:
            time.sleep(0.02)
        assert client.call("eth_getStorageAt", OTHER, slot, "0x1") == value


def test_a_node_that_is_restarted_opens_its_port_at_once(shell):
    with anvil(shell, "--nodes", "2", "--no-create2"):
        run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
        shell.json("restart", "n1", "--network", run.name)
        with closing(NodeClient(run.node("n1").url)) as client:
            assert client.call("eth_getCode", DEPLOYER, "latest") == "0x"


def test_a_state_that_the_node_refuses_leaves_no_network(shell, tmp_path, monkeypatch):
    monkeypatch.setitem(shell.environment, "XDG_STATE_HOME", str(tmp_path))
    state = tmp_path / "state.json"
    state.write_text(json.dumps({"accounts": {OTHER: {"balance": "much"}}}))
    code, _, err = shell.run("anvil", "--port", "0", "--state", str(state))
    assert (code, f"error: {state} cannot be loaded: " in err, "'much'" in err) == (1, True, True), err
    assert list(tmp_path.glob("evmesh/*/network.json")) == []


def test_a_config_file_that_cannot_be_written_leaves_no_network(shell, tmp_path, monkeypatch):
    monkeypatch.setitem(shell.environment, "XDG_STATE_HOME", str(tmp_path))
    code, _, err = shell.run("anvil", "--port", "0", "--no-create2", "--config-out", str(tmp_path / "no" / "such"))
    assert (code, "cannot be written" in err) == (2, True), err
    assert list(tmp_path.glob("evmesh/*/network.json")) == []
