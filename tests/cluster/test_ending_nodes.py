"""Nodes end while a command waits for them: the command says so, and no state or log is lost."""

import json
import os
import re
import signal
import time
from contextlib import ExitStack, closing, contextmanager
from functools import cache

import pytest

from evmesh.network.cli import lifecycle
from evmesh.network.client import NodeClient
from evmesh.network.cluster import leftovers
from evmesh.network.cluster.observer import paused_nodes
from evmesh.network.cluster.plan_player import play
from evmesh.network.cluster.process import send_signal, wait_gone
from evmesh.network.cluster.readiness import wait_height, wait_until
from evmesh.network.cluster.reorg import bring_about
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.turns import changing_node
from evmesh.network.failures import Failure
from evmesh.network.faults.vocabulary import FaultAction, Plan
from evmesh.node.rpc.dump_parts import PART_BYTES


@contextmanager
def anvil(shell, *words, nodes=1):
    """``evmesh anvil`` with three blocks: its process and its run directory."""
    with shell.start("anvil", "--nodes", str(nodes), "--port", "0", *map(str, words)) as process:
        next(line for line in process.stdout if line.startswith("ready in"))
        run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
        try:
            with closing(NodeClient(run.node("n0").url)) as client:
                client.call("anvil_mine", 3)
            yield process, run
        finally:
            process.kill()
            shell.run("down", run.name, "--remove")


def saved_height(state):
    return json.loads(state.read_text())["best_block_number"]


@pytest.mark.parametrize("options", [(), ("--remove",)])
def test_down_lets_anvil_save_its_state(shell, tmp_path, options):
    with anvil(shell, "--state", tmp_path / "state.json") as (process, run):
        assert shell.json("down", run.name, *options)["stopped"][0]["nodes"] == ["n0"]
        assert saved_height(tmp_path / "state.json") == 3
        assert not run.path.exists()
        assert process.wait() == 0


@pytest.mark.parametrize(("parts_read", "code"), [(2, 0), (0, -signal.SIGKILL)], ids=["slow", "stuck"])
def test_down_waits_while_anvil_saves_parts_of_its_state(shell, tmp_path, monkeypatch, parts_read, code):
    """The state goes into a pipe. Each wait of down ends when the test has read so many parts from it."""
    os.mkfifo(state := tmp_path / "state.json")
    with anvil(shell, "--dump-state", state) as (process, run), ExitStack() as stack:
        with closing(NodeClient(run.node("n0").url)) as client:
            for number in range(12):
                client.call("anvil_setCode", f"0x{0xAA00 + number:040x}", "0x" + "00" * (PART_BYTES // 4))
        pipe = cache(lambda: stack.enter_context(state.open("rb")))  # opening waits until anvil saves

        def wait(records, seconds):
            if seconds != lifecycle.ANVIL_SECONDS:
                return wait_gone(records, seconds)
            time.sleep(0.02)  # the times of files are coarse
            wanted = parts_read * PART_BYTES
            return records if len(pipe().read(wanted)) == wanted else wait_gone(records, seconds)

        monkeypatch.setattr(lifecycle.process, "wait_gone", wait)
        assert lifecycle._stop_anvil(run) == bool(code)
        assert process.wait() == code


def mine_without_n0(run):
    with closing(NodeClient(run.node("n1").url)) as client:
        client.call("anvil_mine", 2)


@pytest.mark.parametrize("fault", [("partition", "n0", "/", "n1,n2,n3"), ("kill", "n0"), ("pause", "n0")])
def test_anvil_saves_the_state_of_the_others_if_n0_is_behind(shell, tmp_path, fault):
    with anvil(shell, "--state", tmp_path / "state.json", nodes=4) as (_, run):
        shell.json(*fault, "--network", run.name)
        mine_without_n0(run)
        shell.json("down", run.name)
        assert saved_height(tmp_path / "state.json") == 5
        assert not run.path.exists()


def test_the_newest_state_can_have_fewer_blocks(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json", "--state-interval", 0.1, nodes=4) as (_, run):
        wait_until(lambda: (tmp_path / "state.json").exists(), 30, "the first saving")
        shell.json("partition", "n0", "/", "n1,n2,n3", "--network", run.name)
        with closing(NodeClient(run.node("n1").url)) as client:
            client.call("anvil_rollback", 2)
        wait_until(lambda: saved_height(tmp_path / "state.json") == 1, 30, "the saving at intervals")
        shell.json("down", run.name)
        assert saved_height(tmp_path / "state.json") == 1


def test_anvil_saves_the_state_of_its_only_node_although_that_is_paused(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json") as (_, run):
        shell.json("pause", "n0", "--network", run.name)
        shell.json("down", run.name)
        assert saved_height(tmp_path / "state.json") == 3


def test_the_files_stay_if_killed_nodes_may_have_a_newer_state(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json", nodes=4) as (process, run):
        shell.json("partition", "n0", "/", "n1,n2,n3", "--network", run.name)
        mine_without_n0(run)
        for node in ("n1", "n2", "n3"):
            shell.json("kill", node, "--network", run.name)
        process.send_signal(signal.SIGINT)
        _, err = process.communicate()
        assert "n1, n2, n3 did not answer and may have a newer one" in err
        assert saved_height(tmp_path / "state.json") == 3
        shell.json(*re.search(r"evmesh (up --resume .*)", err)[1].split(), "-d")
        with closing(NodeClient(run.node("n0").url)) as client:
            wait_height(client, 5, 30)


@pytest.mark.parametrize("options", [(), ("--remove",)])
def test_down_fails_and_deletes_nothing_if_anvil_could_not_save(shell, tmp_path, options):
    with anvil(shell, "--dump-state", tmp_path / "no such folder" / "state.json") as (_, run):
        code, _, err = shell.run("down", run.name, *options)
        assert (code, "did not save its newest state" in err) == (1, True)
        assert run.database_dir("n0").exists()
        shell.json(*re.search(r"evmesh (down .* --remove)", err)[1].split())
        assert not run.path.exists()


def test_the_foreground_outlasts_a_restart_of_its_only_node(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json") as (process, run):
        shell.json("restart", "n0", "--network", run.name)
        assert any("n0 is running again" in line for line in process.stderr)
        process.send_signal(signal.SIGINT)
        assert process.wait() == 130
        assert saved_height(tmp_path / "state.json") == 3
        assert not run.path.exists()


def test_a_crash_of_the_last_node_is_an_error_and_the_chain_stays(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json") as (process, run):
        send_signal(run.record("n0"), signal.SIGKILL)
        _, err = process.communicate()
        assert process.returncode == 1
        assert "error: n0 has ended by itself" in err
        assert "the state was not written" in err
        shell.json(*re.search(r"evmesh (up --resume .*)", err)[1].split(), "-d")
        with closing(NodeClient(run.node("n0").url)) as client:
            assert client.block_number() == 3


def test_a_deleted_network_leaves_a_warning_about_the_state(shell, tmp_path):
    with anvil(shell, "--state", tmp_path / "state.json") as (process, run):
        record = run.record("n0")
        run.path.rename(tmp_path / "trash")
        send_signal(record, signal.SIGKILL)
        _, err = process.communicate()
        assert "the state was not written" in err
        assert "files are kept" not in err


@pytest.mark.parametrize("options", [(), ("--term",)])
def test_a_user_who_kills_the_last_node_can_start_it_again(shell, options):
    with anvil(shell) as (process, run):
        shell.json("kill", "n0", *options, "--network", run.name)
        _, err = process.communicate()
        assert process.returncode == 0
        shell.json(*re.search(r"evmesh (restart n0)", err)[1].split(), "--network", run.name)
        with closing(NodeClient(run.node("n0").url)) as client:
            assert client.block_number() == 3


def test_restart_says_that_the_node_has_ended_while_it_was_catching_up(shell):
    with closing(shell.up("--consensus", "bft")) as network:
        run = RunDirectory(network.run_dir)
        network.json("partition", "n0,n1,n2", "/", "n3")
        wait_height(network.clients[0], network.clients[3].block_number() + 3, 30)
        old = run.record("n3")
        with shell.start("restart", "n3", "--network", network.name) as restart:
            wait_until(lambda: run.record("n3") != old, 30, "n3 starts")
            with changing_node(run, "n3"):  # restart keeps the lock until the node has answered
                send_signal(run.record("n3"), signal.SIGKILL)
            _, err = restart.communicate()
        assert restart.returncode == 1
        assert "n3 stopped while it was catching up" in err
        assert " INFO " in err
        assert "stopping" not in err, "that line is from the node's previous run"
        shell.json("down", network.name, "--remove")


@pytest.mark.parametrize("options", [(), ("--remove",)])
def test_a_plan_starts_no_node_of_a_network_that_was_stopped(shell, options):
    with closing(shell.up("--nodes", "2")) as network:
        run = RunDirectory(network.run_dir)
        plan = Plan((FaultAction(0, "crash", ("n1",), until_ms=1), FaultAction(600_000, "pause", ("n0",))))

        def stop_after_the_crash(step):
            if step.begins:
                shell.json("down", run.name, *options)

        (failed,) = play(run, plan, False, stop_after_the_crash)
        assert failed.problem == f"network {run.name} was stopped"
        assert run.running() == {}


@pytest.mark.parametrize("command", ["inject", "load --rate 1 --senders 1 --for 1s --plan"])
def test_a_stopped_network_ends_the_wait_for_the_next_step(shell, tmp_path, command):
    faults = [FaultAction(3000, "pause", ("n1",)), FaultAction(3_600_000, "crash", ("n0",))]
    (tmp_path / "plan.json").write_text(json.dumps({"faults": [fault.to_json() for fault in faults]}))
    with closing(shell.up("--nodes", "2")) as network:
        run = RunDirectory(network.run_dir)
        with shell.start(*command.split(), str(tmp_path / "plan.json"), "--network", run.name) as process:
            try:
                wait_until(lambda: paused_nodes(run), 60, "the first step")
                shell.json("down", run.name, "--remove")
                wait_until(lambda: process.poll() is not None, 30, "the end of the command")
            finally:
                process.kill()
            out, err = process.communicate()
        assert (process.returncode, f"network {run.name} was stopped" in err) == (1, True), err
        assert "end   crash" not in out + err, "that fault never began"


def test_a_plan_may_kill_all_nodes_of_a_foreground_network(shell):
    with anvil(shell) as (process, run):
        plan = Plan((FaultAction(0, "crash", ("n0",), until_ms=1),))
        assert play(run, plan, False, lambda step: process.wait()) == []
        assert list(run.running()) == ["n0"]


@pytest.mark.parametrize(("options", "error"), [((), "was stopped"), (("--remove",), "was deleted")])
def test_reorg_ends_with_its_network(shell, options, error):
    with closing(shell.up("--nodes", "2", "--consensus", "pos", block_time=1)) as network:
        run = RunDirectory(network.run_dir)
        with pytest.raises(Failure, match=error):
            bring_about(run, (["n0"], ["n1"]), 2, lambda split: shell.json("down", run.name, *options))
        assert leftovers.left_by(run) == {}


def test_a_load_ends_with_its_network(shell):
    with closing(shell.up("--nodes", "1")) as network:
        with shell.start("load", "transfers", "--senders", "1", "--for", "60s", "--network", network.name) as load:
            wait_until(lambda: len(network.clients[0].block("latest")["transactions"]) > 1, 30, "the load has begun")
            shell.json("down", network.name, "--remove")
            out, err = load.communicate()
        assert (load.returncode, f"error: network {network.name} was stopped" in err) == (1, True), err
        assert "the load ended early" in out
