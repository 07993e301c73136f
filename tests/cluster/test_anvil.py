"""``evmesh anvil`` as tools start it: its banner, its files, and a state that goes from one run to the next."""

import http.client
import json
import os
import pty
import random
import resource
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from evmesh.network import state_file
from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.companion import violation_file
from evmesh.network.cluster.ports import pick_free
from evmesh.network.cluster.process import write_json
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.network.interrupts import ECHO_SECONDS
from tests.cluster.anvil_command import DEPLOYER, OTHER, anvil, setup_client, state_with_slots

DUMP = Path(__file__).parents[1] / "unit" / "rpc" / "anvil_dump.json"
"""Of anvil 1.7.1: four blocks."""


def test_a_state_goes_from_one_run_to_the_next(shell, tmp_path):
    state, config = tmp_path / "state.json", tmp_path / "config.json"
    words = ("--load-state", DUMP, "--dump-state", state, "--config-out", config, "--mnemonic-random", "--no-create2")
    with anvil(shell, *words) as client:
        assert client.block_number() == 4
        assert client.call("eth_getCode", DEPLOYER, "latest") == "0x"
        account = json.loads(config.read_text())["available_accounts"][0]
        paid = client.call("eth_sendTransaction", {"from": account, "to": OTHER, "value": "0x7"})
        receipt = client.receipt(paid)
        assert receipt["blockNumber"] == "0x5"
    with anvil(shell, "--state", state, "--number", "3") as client:
        assert client.receipt(paid) == receipt
        assert client.balance(bytes.fromhex(OTHER[2:])) == 7
        client.call("evm_mine")
        assert client.block_number() == 6


def test_a_public_host_name_is_answered_if_vhosts_has_it(shell):
    def ask(client, host):
        """As through a tunnel or a reverse proxy that keeps the Host header."""
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"})
        with closing(http.client.HTTPConnection(client.url.removeprefix("http://"))) as connection:
            connection.request("POST", "/", request, {"Host": host, "Content-Type": "application/json"})
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    with anvil(shell, "--vhosts", "a.example,B.example", "--vhosts", "c.example") as client:
        assert [ask(client, f"{name}.example:443")[0] for name in "abc"] == [200, 200, 200]
        status, text = ask(client, "d.example")
        assert status == 403
        assert text.startswith("invalid host specified")
        assert "--vhosts" in text


def test_a_state_that_is_larger_than_a_request(shell, tmp_path):
    state, chance = tmp_path / "state.json", random.Random(1)
    slot, value = state_with_slots(state, 10_000)
    with anvil(shell, "--state", state) as client:
        call = {"from": client.call("eth_accounts")[0], "to": OTHER, "gas": hex(9_000_000)}
        sent = [
            client.call("eth_sendTransaction", {**call, "data": "0x" + chance.randbytes(100_000).hex()})
            for _ in range(30)
        ]
        receipts, head = list(map(client.receipt, sent)), client.block("latest")
    with anvil(shell, "--load-state", state) as client:
        assert client.block("latest") == head
        assert list(map(client.receipt, sent)) == receipts
        assert client.call("eth_getStorageAt", OTHER, slot, "latest") == value
        assert client.call("eth_getTransactionCount", OTHER, "latest") == "0x3"
        for number in range(1, 30):  # the last block of each part was the head, with the state of another block
            with pytest.raises(RpcError, match="not available"):
                client.call("eth_getBalance", OTHER, hex(number))


def test_a_state_that_is_larger_than_a_response(shell, tmp_path):
    """Random code, because the limit of 64 MiB would apply to the compressed dump."""
    loaded, saved, chance = tmp_path / "loaded.json", tmp_path / "saved.json", random.Random(1)
    accounts = {
        "0x" + chance.randbytes(20).hex(): {
            "nonce": 1,
            "balance": "0x0",
            "code": "0x00" + chance.randbytes(250_000).hex(),
            "storage": {},
        }
        for _ in range(125)
    }
    loaded.write_text(json.dumps({"accounts": accounts}))
    with anvil(shell, "--load-state", loaded, "--dump-state", saved):
        pass
    found = json.loads(saved.read_bytes())["accounts"]
    assert [address for address, account in accounts.items() if found.get(address) != account] == []


def test_a_state_that_is_too_large_to_load_does_not_replace_the_file(shell, tmp_path, monkeypatch):
    state = tmp_path / "state.json"
    state_with_slots(state, 10_000)
    before = state.read_bytes()
    monkeypatch.setattr(state_file, "FILE_BYTES_MAX", len(before) // 2)
    with anvil(shell, "--load-state", state) as client, pytest.raises(Failure, match="could not load it again"):
        state_file.save(client, state)
    assert state.read_bytes() == before


def test_ctrl_c_during_the_load_loses_nothing(shell, tmp_path):
    state = tmp_path / "state.json"
    state_with_slots(state, 100_000)
    process = shell.start("anvil", "--nodes", "1", "--port", "0", "--state", str(state))
    with closing(setup_client(shell, process)) as client:
        while not client.balance(bytes.fromhex(OTHER[2:])):
            time.sleep(0.02)
    process.send_signal(signal.SIGINT)
    process.communicate()
    assert len(json.loads(state.read_bytes())["accounts"][OTHER]["storage"]) == 100_000


SIGNAL_IN_AN_IMPORT = """
import signal, sys
from evmesh.network.__main__ import main
number, place, module, *words = sys.argv[1:]
signal.signal(signal.SIGINT, signal.default_int_handler)
def send(*arguments):
    signal.raise_signal(int(number))
def at_import(event, arguments):
    if event == "import" and arguments[0] == module:
        Field = type("Field", (), {place: send})
        class Owner:
            field = Field()
        del Owner.field
sys.addaudithook(at_import)
main(words)
"""


@pytest.mark.parametrize("place", ["__set_name__", "__del__"])
@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 0)])
def test_a_signal_that_python_wraps_or_drops_still_saves_the_state(shell, tmp_path, number, code, place):
    """Tools stop the command as soon as it listens, while it still imports modules."""
    program = [sys.executable, "-c", SIGNAL_IN_AN_IMPORT, str(number.value), place, "evmesh.network.call_stack"]
    words = ["anvil", "--nodes", "1", "--port", "0", "--state", tmp_path]
    done = subprocess.run([*program, *words], capture_output=True, text=True, env=shell.environment)
    assert (done.returncode, done.stderr.splitlines()[-1]) == (code, "stopped"), done.stderr
    assert json.loads((tmp_path / "state.json").read_bytes())["accounts"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_second_signal_ends_the_saving_and_keeps_the_network(shell, tmp_path, number):
    process = shell.start("anvil", "--nodes", "1", "--port", "0", "--state", str(tmp_path))
    next(line for line in process.stdout if line.startswith("ready in"))
    node = shell.json("status")["nodes"][0]
    client = NodeClient(node["url"])
    client.call("anvil_setBalance", OTHER, "0x7")
    client.close()
    os.kill(node["pid"], signal.SIGSTOP)  # so the saving does not end
    process.send_signal(number)
    next(line for line in process.stderr if line.startswith("writing the state to "))
    time.sleep(2 * ECHO_SECONDS)
    process.send_signal(number)
    assert next(line for line in process.stderr if "could not be written" in line).endswith(": interrupted\n")
    os.kill(node["pid"], signal.SIGCONT)
    assert "evmesh up --resume" in process.stderr.read()
    process.communicate()
    client = NodeClient(shell.json("up", "--resume", "-d")["nodes"][0]["url"])
    assert client.balance(bytes.fromhex(OTHER[2:])) == 7
    client.close()


def test_a_closed_terminal_saves_the_state(shell, tmp_path):
    window, terminal = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-m", "evmesh.network", "anvil", "--nodes", "1", "--port", "0", "--state", tmp_path],
        stdout=terminal,
        stderr=terminal,
        env=shell.environment,
        preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # the tests may run under nohup
    )
    os.close(terminal)
    with open(window, encoding="utf-8") as lines:
        next(line for line in lines if line.startswith("ready in"))
    process.send_signal(signal.SIGHUP)
    assert process.wait() == 0
    assert json.loads((tmp_path / "state.json").read_bytes())["accounts"]


def test_a_state_that_cannot_be_written_is_not_lost(shell, tmp_path):
    with anvil(shell, "--dump-state", tmp_path / "no such folder" / "state.json") as client:
        client.call("anvil_setBalance", OTHER, "0x7")
    resumed = shell.json("up", "--resume", "-d")
    client = NodeClient(resumed["nodes"][0]["url"])
    assert client.balance(bytes.fromhex(OTHER[2:])) == 7
    client.close()


def test_a_link_to_the_state_file_stays_a_link(shell, tmp_path):
    state, link = tmp_path / "state.json", tmp_path / "link.json"
    state.write_bytes(DUMP.read_bytes())
    link.symlink_to(state)
    with anvil(shell, "--state", link) as client:
        client.call("anvil_setBalance", OTHER, "0x7")
    assert link.is_symlink()
    assert json.loads(state.read_bytes())["accounts"][OTHER]["balance"] == "0x7"


def test_the_state_is_saved_at_intervals(shell, tmp_path):
    folder = tmp_path / "states"
    folder.mkdir()
    state = folder / "state.json"
    state_with_slots(state, 10_000)
    with anvil(shell, "--state", state, "--state-interval", 0) as client:
        client.call("anvil_setBalance", OTHER, "0x8")
        while json.loads(state.read_bytes())["accounts"][OTHER]["balance"] != "0x8":
            time.sleep(0.02)
        client.call("anvil_setBalance", OTHER, "0x9")
    assert json.loads(state.read_bytes())["accounts"][OTHER]["balance"] == "0x9"
    assert list(folder.iterdir()) == [state]


def test_a_missing_folder_for_the_state_is_reported_at_the_start(shell, tmp_path):
    process = shell.start("anvil", "--nodes", "1", "--port", "0", "--dump-state", str(tmp_path / "out" / "state.json"))
    next(line for line in process.stdout if line.startswith("ready in"))
    (tmp_path / "out").mkdir()
    process.send_signal(signal.SIGINT)
    assert f"warning: there is no folder {tmp_path / 'out'}" in process.communicate()[1]
    assert (tmp_path / "out" / "state.json").exists()


def test_a_busy_port_is_refused_before_the_banner(shell, monkeypatch):
    monkeypatch.setitem(shell.environment, "EVMESH_PATIENCE", "0.1")  # the holder will not let go
    with socket.create_server(("127.0.0.1", 0)) as holder:
        port = holder.getsockname()[1]
        code, out, err = shell.run("anvil", "--port", str(port))
    assert (code, out) == (5, "")
    assert err.startswith(f"error: port {port} on 127.0.0.1 is in use")
    assert "--port 0" in err


TAKE_THE_PORT_LATE = """
import runpy, socket, sys
from evmesh.network.cli import anvil_steps
stay = anvil_steps.stay
def overtaken(*arguments, **options):
    with socket.create_server(("127.0.0.1", int(sys.argv[-1]))):
        stay(*arguments, **options)
anvil_steps.stay = overtaken
runpy.run_module("evmesh.network", run_name="__main__")
"""


@pytest.mark.parametrize("setup", [[], ["--no-create2"]])
def test_a_lost_race_for_the_port_leaves_no_network(shell, tmp_path, setup):
    port = pick_free("127.0.0.1", 1)[0]
    done = subprocess.run(
        [sys.executable, "-c", TAKE_THE_PORT_LATE, "anvil", "--nodes", "1", *setup, "--port", str(port)],
        capture_output=True,
        text=True,
        env={**shell.environment, "XDG_STATE_HOME": str(tmp_path)},
    )
    assert done.returncode == 5
    assert f"port {port} on 127.0.0.1 is in use" in done.stderr
    assert list(tmp_path.glob("evmesh/*/network.json")) == []
    assert str(tmp_path) not in done.stderr


def test_a_start_waits_for_the_last_one_to_save_its_state(shell, tmp_path):
    """Suites stop one network and start the next on the same port, without waiting."""
    words = ("--port", str(pick_free("127.0.0.1", 1)[0]), "--state", str(tmp_path))
    last = shell.start("anvil", "--nodes", "1", *words)
    next(line for line in last.stdout if line.startswith("ready in"))
    client = NodeClient(f"http://127.0.0.1:{words[1]}")
    client.call("anvil_setBalance", OTHER, "0x7")
    client.close()
    stop = threading.Timer(1.5, last.send_signal, [signal.SIGTERM])
    stop.start()
    try:
        with anvil(shell, *words) as client:
            assert client.balance(bytes.fromhex(OTHER[2:])) == 7
    finally:
        stop.join()
        last.communicate()


def test_the_log_of_a_node_that_did_not_start_stays(shell):
    done = subprocess.run(
        [sys.executable, "-m", "evmesh.network", "anvil", "--nodes", "1", "--port", "0"],
        capture_output=True,
        text=True,
        env={**shell.environment, "PYTHONDONTWRITEBYTECODE": "1"},
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (20_000, 20_000)),  # no room for a database
    )
    assert done.returncode == 1
    assert Path(done.stderr.partition("its whole log: ")[2].strip()).is_file(), done.stderr


def test_the_logs_of_nodes_that_disagree_stay(shell):
    process = shell.start("anvil", "--nodes", "1", "--port", "0")
    next(line for line in process.stdout if line.startswith("ready in"))
    run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
    write_json(violation_file(run), {"sentence": "two blocks are final"})  # as the judge does
    _, err = process.communicate()
    assert (process.returncode, "logs are in " in err) == (3, True), err
    assert run.log_file("n0").is_file()


def test_a_node_impersonates_all_accounts_again_after_a_restart(shell):
    with anvil(shell, "--nodes", "2", "--auto-impersonate") as first:
        first.call("anvil_setBalance", OTHER, hex(10**18))
        run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
        shell.json("restart", "n1", "--network", run.name)
        with closing(NodeClient(run.node("n1").url)) as client:
            paid = client.call("eth_sendTransaction", {"from": OTHER, "to": DEPLOYER, "gas": hex(100_000)})
            assert client.receipt(paid)["from"] == OTHER
            client.call("anvil_autoImpersonateAccount", False)
            with pytest.raises(RpcError, match="unknown account"):
                client.call("eth_sendTransaction", {"from": OTHER, "to": OTHER})


def test_the_first_block_has_the_base_fee_that_was_asked_for(shell):
    with anvil(shell, "--base-fee", "7") as client:
        assert client.block("pending")["hash"], "up --dev has null there, as geth"
        client.call("evm_mine")
        assert client.block("latest")["baseFeePerGas"] == "0x7"


def test_the_names_and_values_that_scripts_give_to_anvil(shell):
    words = "-j 2 --chain sepolia --order FIFO --hardfork latest --timestamp 0 --code-size-limit 9999999999"
    with anvil(shell, *words.split(), "--block-gas-limit", 2**64 - 1) as client:
        first = client.block("latest")
        assert (first["timestamp"], int(first["gasLimit"], 16)) == ("0x0", 2**63 - 1)
        assert int(client.call("eth_chainId"), 16) == 11155111


def test_only_the_block_limits_the_gas_of_transactions_and_calls(shell):
    with anvil(shell, "--disable-block-gas-limit") as client:
        call = {"from": client.call("eth_accounts")[0], "to": OTHER}
        assert client.receipt(client.call("eth_sendTransaction", {**call, "gas": hex(10**12)}))["status"] == "0x1"
        client.call("anvil_setCode", OTHER, "0x5f6280000052")  # MSTORE at 8 MiB
        assert int(client.call("eth_estimateGas", call), 16) > 130_000_000
        assert client.receipt(client.call("eth_sendTransaction", call))["status"] == "0x1"
        client.call("anvil_setCode", OTHER, "0xfe")
        assert int(client.receipt(client.call("eth_sendTransaction", call))["gasUsed"], 16) == 10**9
    with anvil(shell, "--enable-tx-gas-limit") as client, pytest.raises(RpcError, match="cap: 16777216"):
        client.call("eth_sendTransaction", {**call, "gas": hex(30_000_000)})


def test_a_folder_stands_for_its_state_file(shell, tmp_path):
    for expected in (0, 1):
        with anvil(shell, "--state", tmp_path) as client:
            assert client.block_number() == expected
            client.call("evm_mine")
    assert (tmp_path / "state.json").exists()


@pytest.mark.timeout(300)
def test_the_ways_to_name_a_block_of_another_chain(shell):
    with anvil(shell) as origin:
        origin.call("anvil_mine", 9)
        for words, number in (
            ((f"{origin.url}@latest", "-f", origin.url, "--no-fork-cache"), 9),
            ((origin.url.removeprefix("http://") + "@0", "--no-storage-caching"), 0),
            ((origin.url, "--fork-block-number", -2), 7),
        ):
            with anvil(shell, "--fork-url", *words) as client:
                assert client.call("anvil_metadata")["forkedNetwork"]["forkBlockNumber"] == number
        origin.call("evm_mine")
        with anvil(shell, "--fork-url", origin.url, "--fork-block-number", -2) as client:
            assert client.call("anvil_metadata")["forkedNetwork"]["forkBlockNumber"] == 8
