"""Networks begin, end, meet each other, and are left in no half state."""

import fcntl
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import pytest

from evmesh.network.cluster import byzantine, companion
from evmesh.network.cluster import process as cluster_process
from evmesh.network.cluster.links import Wiring
from evmesh.network.cluster.process import ProcessRecord, kill_all
from evmesh.network.cluster.readiness import wait_height
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.provision import begin
from tests.platforms import needs_linux


def wait_line(process, text):
    """Read standard output until a line has ``text``; all lines so far."""
    lines = []
    while line := process.stdout.readline():
        lines.append(line.rstrip("\n"))
        if text in line:
            return lines
    raise AssertionError(f"no line with {text!r}; exit code {process.poll()}; {process.stderr.read()}\n{lines}")


def records(shell, name):
    folder = shell.state / "evmesh" / name
    return [ProcessRecord.read(path) for path in sorted(folder.glob("n*/process.json"))]


def wait_gone(shell, name):
    while any(record.alive for record in records(shell, name)):
        time.sleep(0.05)


FREE = ("--port", "0", "--p2p-port", "0", "--block-time", "0.25")


def test_foreground_and_ctrl_c(shell):
    process = shell.start("up", "--name", "front", "--nodes", "2", *FREE)
    lines = wait_line(process, "ready in")
    headings = [
        "Available Accounts",
        "Private Keys",
        "Wallet",
        "Chain ID",
        "Base Fee",
        "Gas Limit",
        "Genesis Timestamp",
    ]
    assert [line for line in lines if line in headings] == headings
    assert any(re.fullmatch(r"Listening on 127\.0\.0\.1:\d+", line.strip()) for line in lines), "tools look for it"
    page = next(line.split()[-1] for line in lines if line.startswith("Cluster page http://127.0.0.1:"))
    assert b"<!doctype html>" in urllib.request.urlopen(page).read()
    assert any("(0) 0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266 (10000.000" in line for line in lines)
    assert len(records(shell, "front")) == 2
    process.send_signal(signal.SIGINT)
    _, errors = process.communicate()
    assert process.returncode == 130, errors
    wait_gone(shell, "front")
    assert "--resume" in errors
    with pytest.raises(OSError):
        urllib.request.urlopen(page)


def test_ctrl_c_while_a_dataclass_is_made_has_the_usual_exit_code(tmp_path):
    (tmp_path / "interrupted.py").write_text(
        "from evmesh.network import __main__\n"
        "from evmesh.network.cli import program\n"
        "program.run = lambda words: exec('raise KeyboardInterrupt')\n"
        "__main__.main()\n"
    )
    assert subprocess.run([sys.executable, "-m", "interrupted"], cwd=tmp_path).returncode == 130


def test_ctrl_c_twice_is_at_once(shell):
    process = shell.start("up", "--name", "twice", "--nodes", "2", *FREE)
    wait_line(process, "ready in")
    for record in records(shell, "twice"):
        os.kill(record.pid, signal.SIGSTOP)  # they cannot stop in an orderly way now
    process.send_signal(signal.SIGINT)
    time.sleep(0.3)
    process.send_signal(signal.SIGINT)
    process.communicate()
    assert process.returncode == 130
    wait_gone(shell, "twice")


@pytest.mark.campaign
def test_nodes_end_with_a_killed_supervisor(shell):
    process = shell.start("up", "--name", "orphans", "--nodes", "2", *FREE)
    wait_line(process, "ready in")
    process.kill()
    process.communicate()
    wait_gone(shell, "orphans")


def test_paused_restarted_and_lying_nodes_end_with_a_killed_supervisor(shell):
    process = shell.start("up", "--name", "faulty", *FREE)
    wait_line(process, "ready in")
    for command in ("kill n0", "restart n0", "byz n1 silent --wait 0", "byz n2 twins --wait 0", "pause n3"):
        shell.json(*command.split(), "--network", "faulty")
    run = RunDirectory(shell.state / "evmesh" / "faulty")
    running = [*run.running().values(), *byzantine.twins(run)]
    assert len(running) == 5
    process.kill()
    process.communicate()
    assert cluster_process.wait_gone(running, 10) == []


def test_down_from_another_shell_ends_the_foreground(shell):
    process = shell.start("up", "--name", "ended", "--nodes", "2", *FREE)
    wait_line(process, "ready in")
    assert shell.json("down", "ended")["stopped"][0]["nodes"] == ["n0", "n1"]
    _, errors = process.communicate()
    assert process.returncode == 0
    assert "all nodes have stopped" in errors
    assert "starts it again" not in errors, "who stops a network needs no advice"


def test_resume_goes_on_where_it_stopped(shell):
    first = shell.up("--name", "again")
    sent = first.json("send", "--from", "0", "--to", "1", "--value", "5eth", "--wait", "finalized")
    block = first.clients[0].block(int(sent["receipt"]["blockNumber"], 16))
    first.close()
    assert shell.json("down", "again")["stopped"][0]["killed"] == []
    code, _, err = shell.run("up", "-d", "--name", "again")
    assert (code, "--resume" in err) == (5, True)
    code, _, err = shell.run("up", "-d", "--resume", "--name", "again", "--nodes", "7")
    assert (code, "--nodes" in err) == (2, True)
    started = shell.json("up", "-d", "--resume", "--name", "again")
    assert [node["url"] for node in started["nodes"]] == [node["url"] for node in first.nodes]
    assert started["page"] == first.started["page"]
    kill_all([companion.record_of(RunDirectory(first.run_dir), companion.COMPANION_PAGE)])
    assert shell.json("page", "--network", "again")["url"] == first.started["page"]
    assert b"<!doctype html>" in urllib.request.urlopen(first.started["page"]).read()
    for client in first.clients:
        assert client.block(int(sent["receipt"]["blockNumber"], 16))["hash"] == block["hash"]
    wait_height(first.clients[0], int(sent["receipt"]["blockNumber"], 16) + 2, 20)
    code, _, err = shell.run("up", "-d", "--resume", "--name", "again")
    assert (code, "is running" in err) == (5, True)
    first.close()
    shell.json("down", "again", "--remove")


def test_a_killed_network_goes_on_at_once(shell):
    first = shell.up("--name", "killed")
    kill_all(records(shell, "killed"))
    shell.json("up", "-d", "--resume", "--name", "killed")
    wait_height(first.clients[0], first.clients[0].block_number() + 2, 20)
    kill_all(records(shell, "killed"))
    assert shell.json("down")["stopped"][0]["name"] == "killed"
    first.close()
    shell.json("down", "killed", "--remove")


@needs_linux
def test_a_busy_port_is_named_with_its_holder(shell):
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.listen()
        port = holder.getsockname()[1]
        code, out, _ = shell.run("up", "-d", "--port", str(port), "--p2p-port", "0", "--json")
    error = json.loads(out)["error"]
    assert (code, error["port"]) == (5, port)
    assert str(os.getpid()) in error["message"]
    assert "--port" in error["hint"]


@pytest.mark.parametrize("whose", ["http", "p2p", "link"])
def test_a_network_takes_other_ports_if_a_program_is_faster(start_network, monkeypatch, whose):
    holders = []

    def begin_and_lose_a_port(*arguments, **settings):
        run = begin(*arguments, **settings)
        if not holders:
            node, wiring = run.node("n1"), Wiring.read(run.path)
            port = {"http": node.http_port, "p2p": node.p2p_port, "link": wiring.ports["n0", "n1"]}[whose]
            holders.append(socket.create_server(("127.0.0.1", port)))
        return run

    monkeypatch.setattr("evmesh.network.lab.processes.begin", begin_and_lose_a_port)
    try:
        assert len(start_network(nodes=2).running) == 2
    finally:
        holders[0].close()


@pytest.fixture
def default_ports():
    """No other run of these tests on this machine has them meanwhile."""
    with (Path(tempfile.gettempdir()) / f"evmesh-default-ports-{os.getuid()}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@pytest.fixture
def free_default_ports(default_ports):
    """Nor has any other program."""
    for port in (8545, 8546, 30303, 30304):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                pytest.skip(f"port {port} of this machine is in use")


@pytest.mark.campaign
@pytest.mark.usefixtures("free_default_ports")
def test_two_demos_start_at_the_same_time(shell):
    demos = [shell.start("demo", "--once", "--nodes", "2", "--block-time", "0.25") for _ in range(2)]
    errors = [demo.communicate()[1] for demo in demos]
    assert [demo.returncode for demo in demos] == [0, 0], errors


@pytest.mark.campaign
@pytest.mark.usefixtures("free_default_ports")
def test_two_networks_on_default_ports(shell):
    one = shell.json("up", "-d", "--nodes", "2")
    two = shell.json("up", "-d", "--nodes", "2")
    assert one["nodes"][0]["url"] == "http://127.0.0.1:8545"
    assert two["nodes"][0]["url"] != one["nodes"][0]["url"]
    code, _, err = shell.run("down")
    assert (code, "several networks" in err) == (2, True)
    for network in (one, two):
        shell.json("down", network["name"], "--remove")


@pytest.mark.usefixtures("default_ports")
def test_networks_with_port_0_start_at_the_same_time(shell):
    names = ["first", "second", "third"]
    starts = [shell.start("up", "-d", "--port", "0", "--nodes", "2", "--no-page", "--name", name) for name in names]
    errors = [start.communicate()[1] for start in starts]
    for name in names:
        shell.run("down", name, "--remove")
    assert [start.returncode for start in starts] == [0, 0, 0], errors


def test_one_node_alone(shell):
    alone = shell.up("--nodes", "1", "--consensus", "instant", "--name", "alone", "--no-page")
    assert alone.started["page"] is None
    sent = alone.json("send", "--from", "0", "--to", "1", "--value", "1eth", "--wait", "finalized")
    assert sent["receipt"]["status"] == "0x1"
    alone.close()
    shell.json("down", "alone", "--remove")


@pytest.mark.campaign
def test_a_follower_executes_without_a_vote(shell, tmp_path):
    manifest = tmp_path / "evmesh.toml"
    manifest.write_text("[network]\nnodes = 4\n[node.n3]\nvalidator = false\n")
    one = shell.up("--config", str(manifest))
    assert one.nodes[3]["role"] == "follower"
    sent = one.json("send", "--from", "0", "--to", "1", "--value", "1eth", "--node", "n3", "--wait", "finalized")
    assert sent["receipt"]["status"] == "0x1"
    one.close()
    shell.json("down", one.name, "--remove")


@pytest.mark.campaign
def test_a_geth_genesis_file(shell, tmp_path):
    genesis = tmp_path / "genesis.json"
    genesis.write_text(
        json.dumps(
            {
                "config": {
                    "chainId": 777,
                    "terminalTotalDifficulty": 0,
                    "shanghaiTime": 0,
                    "cancunTime": 0,
                    "blobSchedule": {"cancun": {"target": 3, "max": 6, "baseFeeUpdateFraction": 3338477}},
                },
                "gasLimit": "0x1c9c380",
                "difficulty": "0x0",
                "timestamp": "0x1",
                "alloc": {"f39Fd6e51aad88F6F4ce6aB8827279cffFb92266": {"balance": "0xde0b6b3a7640000"}},
            }
        )
    )
    one = shell.up("--genesis", str(genesis), "--nodes", "2", block_time=1)
    assert one.chain_id == 777
    assert int(one.clients[0].call("eth_chainId"), 16) == 777
    assert one.clients[1].balance(one.accounts[0].address) == 10**18
    sent = one.json("send", "--from", "0", "--to", "1", "--value", "0.5eth", "--wait", "finalized")
    assert sent["receipt"]["status"] == "0x1"
    one.close()
    shell.json("down", one.name, "--remove")


def test_commands_prefer_a_running_network_to_a_later_one_that_a_user_has_stopped(shell):
    for name in ("mine", "later"):
        shell.up("--nodes", "1", "--name", name).close()
    shell.json("kill", "n0")
    assert shell.json("status")["name"] == "later", "it has no running node, but nobody has stopped the network"
    shell.json("restart", "n0")
    shell.json("down", "later")
    assert shell.json("status")["name"] == "mine"
    assert shell.json("up", "-d", "--resume")["name"] == "later"
