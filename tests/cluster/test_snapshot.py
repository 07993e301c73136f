"""A running network saved, loaded beside itself, and continued: both go on from the same block."""

import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace

import lmdb
import pytest

from evmesh.network import snapshot
from evmesh.network.cluster import companion, node_disk
from evmesh.network.cluster.observer import clients_of
from evmesh.network.cluster.readiness import wait_height, wait_until
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import Supervisor
from evmesh.network.failures import Failure

pytestmark = pytest.mark.campaign


@pytest.mark.parametrize("engine", ["bft", "pos"])
def test_a_network_goes_on_from_a_snapshot(shell, engine):
    words = ("--consensus", engine) + (() if engine == "bft" else ("--block-time", "1"))
    first = shell.up(*words)
    first.json("deploy", "Counter")
    first.json("call", "Counter.increment", "--wait", "finalized")
    waiting = first.json("send", "--from", "1", "--to", "2", "--value", "1", "--nonce", "9", "--wait", "none")["hash"]
    file = shell.state / f"{engine}.evmesh"
    saved = first.json("snapshot", "save", str(file))
    heads = {head["number"] for head in saved["heads"].values()}
    second = shell.json("snapshot", "load", str(file), "--port", "0", "--p2p-port", "0")
    name = second["name"]
    assert shell.run("up", "-d", "--resume", "--name", name)[0] == 0
    shell.json("call", "Counter.increment", "--network", name, "--wait", "finalized")
    told = shell.json("watch", "Counter.number", "--once", "--network", name)
    assert {node["values"][0] for node in told["nodes"]} == {2}
    told = shell.json("watch", "Counter.number", "--once", "--network", first.name)
    assert {node["values"][0] for node in told["nodes"]} == {1}
    copies = clients_of(RunDirectory(shell.state / "evmesh" / name).network())
    one, other = first.clients[0], copies[1]
    assert one.block(min(heads))["hash"] == other.block(min(heads))["hash"]
    assert one.call("eth_getTransactionByHash", waiting) == other.call("eth_getTransactionByHash", waiting) is not None
    # nobody has contradicted what it had signed before
    for copy in copies:
        assert not copy.call("evmesh_consensus").get("evidence")
    wait_height(one, max(heads) + 2, 30)
    wait_until(lambda: other.block_number("finalized") > max(heads), 30, "the copy finalizes")
    first.close()
    for copy in copies:
        copy.close()
    for run in (first.name, name):
        Supervisor(RunDirectory(shell.state / "evmesh" / run)).stop()


def test_a_slow_node_stays_paused_during_a_snapshot(own_cluster):
    own_cluster.json("slow", "n1", "--by", "20ms")
    run = RunDirectory(own_cluster.run_dir)
    record = run.record("n1")
    with snapshot._standing_still(run):
        for _ in range(100):
            assert record.paused
            time.sleep(0.005)
    own_cluster.json("slow", "n1", "--clear")
    slow = own_cluster.clients[1]
    wait_height(slow, slow.block_number() + 2, 30)


KILLED_IN_THE_COPY = """
import os, signal, sys
from pathlib import Path
from evmesh.network import snapshot
from evmesh.network.cluster import node_disk, run_directory
node_disk.copy_database = lambda *words, **options: os.kill(os.getpid(), signal.SIGKILL)
snapshot.save(run_directory.RunDirectory(Path(sys.argv[1])), Path(sys.argv[2]))
"""


def test_the_network_goes_on_if_a_snapshot_is_killed(own_cluster, tmp_path):
    own_cluster.json("slow", "n1", "--by", "20ms")
    own_cluster.json("pause", "n3")
    run = RunDirectory(own_cluster.run_dir)
    saving = subprocess.run([sys.executable, "-c", KILLED_IN_THE_COPY, run.path, tmp_path / "lost.evmesh"], check=False)
    assert saving.returncode == -signal.SIGKILL
    paused = [run.record("n0"), run.record("n2"), companion.record_of(run, companion.COMPANION_LINKS)]
    wait_until(lambda: not any(record.paused for record in paused), 10, "all have continued")
    wait_height(own_cluster.clients[0], own_cluster.clients[0].block_number() + 2, 30)
    assert run.record("n3").paused
    assert list(run.path.glob(".snapshot-*"))
    own_cluster.json("snapshot", "save", str(tmp_path / "next.evmesh"))
    assert not list(run.path.glob(".snapshot-*"))


def test_snapshots_at_the_same_time_wait_for_each_other(own_cluster, monkeypatch, tmp_path):
    """Else the first would continue the nodes while the second copies."""
    run = RunDirectory(own_cluster.run_dir)
    really_copy, folders = node_disk.copy_database, []

    def copy(*words, **options):
        folders.append(len(list(run.path.glob(".snapshot-*"))))
        really_copy(*words, **options)

    monkeypatch.setattr(node_disk, "copy_database", copy)
    with ThreadPoolExecutor(3) as commands:
        saves = [commands.submit(snapshot.save, run, tmp_path / name) for name in "aab"]
    assert [str(save.exception()) for save in saves if save.exception()] == [f"{tmp_path / 'a'} exists already"]
    assert folders == [1] * 8


def test_a_snapshot_is_refused_if_a_node_writes_during_the_copy(own_cluster, monkeypatch, tmp_path):
    run = RunDirectory(own_cluster.run_dir)
    really_open = lmdb.open

    @contextmanager
    def open_and_resume(*words, **options):
        with really_open(*words, **options) as environment:

            def copy(*words, **options):
                environment.copy(*words, **options)
                for name in run.node_names():
                    own_cluster.json("resume", name)
                wait_height(own_cluster.clients[0], own_cluster.clients[0].block_number() + 1, 30)

            yield SimpleNamespace(copy=copy, info=environment.info, begin=environment.begin)

    monkeypatch.setattr(lmdb, "open", open_and_resume)
    with pytest.raises(Failure, match="n0 wrote to its database"):
        snapshot.save(run, tmp_path / "torn.evmesh")
    assert list(tmp_path.iterdir()) == []
