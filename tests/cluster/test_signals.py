"""A command that a signal stops leaves no unfinished files, no paused nodes and no faults behind."""

import _thread
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager

import pytest

from evmesh.network.cluster import turns
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.plan_player import play
from evmesh.network.cluster.readiness import wait_height, wait_until
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.faults.vocabulary import FaultAction, Plan

SIGNAL_AT_A_FILE = """
import signal, sys
from evmesh.network.__main__ import main
wanted, file, *words = sys.argv[1:]
def at_event(event, arguments):
    if event == wanted and file in str(arguments):
        signal.raise_signal(signal.SIGTERM)
sys.addaudithook(at_event)
main(words)
"""


def directories(shell):
    return {path.name for path in (shell.state / "evmesh").glob("*") if path.is_dir() and not path.is_symlink()}


def terminated_at(shell, event, file, *words):
    done = subprocess.run([sys.executable, "-c", SIGNAL_AT_A_FILE, event, file, *words], env=shell.environment)
    return done.returncode == -signal.SIGTERM


@pytest.mark.parametrize(("number", "code"), [(signal.SIGTERM, -signal.SIGTERM), (signal.SIGINT, 130)])
@pytest.mark.parametrize("command", ["anvil", "up"])
def test_while_the_other_chain_does_not_answer(shell, command, number, code):
    """Test runners stop a command that takes too long. The directory would keep the URL, which can have a secret."""
    before = directories(shell)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/secret"
        process = shell.start(command, "--nodes", "1", "--port", "0", "--fork-url", url)
        with silent.accept()[0]:
            assert directories(shell) > before
            process.send_signal(number)
            process.communicate()
        silent.setblocking(False)
        with pytest.raises(BlockingIOError):  # the command has not tried again
            silent.accept()
    assert process.returncode == code
    assert directories(shell) == before


def test_anvil_just_before_its_nodes_start(shell):
    before = directories(shell)
    assert terminated_at(shell, "os.symlink", ".latest.", "anvil", "--nodes", "1", "--port", "0")
    assert directories(shell) == before


def test_while_a_snapshot_is_unpacked(shell, tmp_path):
    name, file = shell.up("--nodes", "1").name, str(tmp_path / "saved.tar.gz")
    shell.json("snapshot", "save", file, "--network", name)
    shell.json("down", name)
    before = directories(shell)
    assert terminated_at(shell, "open", "node.toml", "snapshot", "load", file, "--name", "copy")
    assert directories(shell) == before


@pytest.fixture(scope="module")
def pair(shell):
    """Two nodes whose blocks are not final at once."""
    one = shell.up("--nodes", "2", "--consensus", "pos", block_time=1)
    yield one
    one.close()


def faults_of(network):
    return [fault.action.kind for fault in read_board(network.run_dir).faults]


@pytest.mark.parametrize(
    "when", [("os.mkdir", "n0"), ("os.rename", ".partial")], ids=["nodes are paused", "at the end"]
)
def test_while_a_snapshot_is_saved(shell, pair, tmp_path, when):
    assert terminated_at(shell, *when, "snapshot", "save", str(tmp_path / "saved"), "--network", pair.name)
    paused = [name for name, record in RunDirectory(pair.run_dir).running().items() if record.paused]
    pair.json("heal", "--all", "--no-wait")
    assert paused == []
    assert [*tmp_path.iterdir(), *pair.run_dir.glob(".snapshot-*")] == []


def test_while_a_chain_is_exported_or_imported(shell, tmp_path):
    network = shell.up("--nodes", "1")
    wait_height(network.clients[0], 2, 30)
    network.close()
    shell.json("down", network.name)
    export = ("export", str(tmp_path / "chain.rlp"), "--datadir", str(network.run_dir / "n0"))
    assert terminated_at(shell, "os.rename", ".part-", *export)
    assert list(tmp_path.iterdir()) == []
    shell.json(*export)
    words = ("--genesis", str(network.run_dir / "genesis.json"), "--datadir", str(tmp_path / "data"))
    assert terminated_at(shell, "os.rename", ".importing-", "import", export[1], *words)
    assert [path.name for path in tmp_path.iterdir()] == ["chain.rlp"]


def test_a_reorg_heals_its_split(shell, pair):
    for client in pair.clients:
        wait_height(client, 2, 60)
    process = shell.start("reorg", "--network", pair.name)
    assert "split" in process.stderr.readline()
    process.terminate()
    process.communicate()
    left = faults_of(pair)
    pair.json("heal", "--no-wait")
    assert (process.returncode, left) == (-signal.SIGTERM, [])


def plan_in(folder):
    """Two faults now, and a crash in an hour."""
    faults = [
        {"at_ms": 0, "kind": "delay", "targets": ["n0"], "delay_ms": 20},
        {"at_ms": 0, "kind": "partition", "targets": ["n1"]},
        {"at_ms": 3_600_000, "kind": "crash", "targets": ["n1"]},
    ]
    (folder / "plan.json").write_text(json.dumps({"faults": faults}))
    return str(folder / "plan.json")


@pytest.mark.parametrize(
    ("command", "number", "code"),
    [
        ("inject", signal.SIGTERM, -signal.SIGTERM),
        ("load --rate 1 --senders 1 --for 10min --plan", signal.SIGTERM, -signal.SIGTERM),
        ("load --rate 1 --senders 1 --for 10min --plan", signal.SIGINT, 130),
    ],
)
def test_the_faults_of_a_command_end_with_it(shell, pair, tmp_path, command, number, code):
    process = shell.start(*command.split(), plan_in(tmp_path), "--network", pair.name)
    try:
        wait_until(lambda: "partition" in faults_of(pair), 60, "the partition")
        process.send_signal(number)
        wait_until(lambda: process.poll() is not None, 30, "the end of the command")
    finally:
        process.kill()
        _, errors = process.communicate()
    left = faults_of(pair)
    pair.json("heal", "--no-wait")
    assert (process.returncode, left) == (code, [])
    assert "Traceback" not in errors


@contextmanager
def signal_that_interrupts_no_wait():
    """A signal that arrives just before a wait does not interrupt it. interrupt_main has the same effect."""
    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        threading.Timer(0.5, _thread.interrupt_main, (signal.SIGUSR1,)).start()
        with pytest.raises(KeyboardInterrupt):
            yield
    finally:
        signal.signal(signal.SIGUSR1, before)


def test_a_plan_handles_a_signal_that_does_not_interrupt_its_wait(pair):
    plan = Plan((FaultAction(3_600_000, "crash", ("n1",)),))
    with signal_that_interrupts_no_wait():
        play(RunDirectory(pair.run_dir), plan, False, lambda step: None)


def test_a_wait_for_a_lock_handles_such_a_signal_too(tmp_path, monkeypatch):
    monkeypatch.setattr(turns, "QUIET_SECONDS", 0.01)
    run, account = RunDirectory(tmp_path), bytes(20)
    with turns.sending_from(run, account), signal_that_interrupts_no_wait(), turns.sending_from(run, account):
        pytest.fail("two had the lock")


def test_a_plan_ends_all_faults_when_its_terminal_is_closed(shell, pair, tmp_path):
    ours, theirs = os.openpty()
    words = [sys.executable, "-m", "evmesh.network", "inject", plan_in(tmp_path), "--network", pair.name]
    with subprocess.Popen(words, stdout=theirs, stderr=theirs, env=shell.environment) as process:
        os.close(theirs)
        with open(ours, "rb") as terminal:
            assert b"begin partition" in terminal.readline() + terminal.readline()
        process.terminate()
    assert faults_of(pair) == []
