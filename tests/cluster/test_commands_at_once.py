"""Commands that run at the same time, as in a parallel build, work as if they had run one after the other."""

import json
import select
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from pathlib import Path

import pytest

import evmesh
from evmesh.network.client import guarded
from evmesh.network.cluster import byzantine, companion, fault_hands, lies, ports, process, start_turn, turns
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import restart_node
from evmesh.network.failures import EXIT_TIMEOUT, Failure, TimedOut
from evmesh.network.page.calls import Calls
from evmesh.network.page.explorer import Explorer
from evmesh.network.patience import patient
from tests.platforms import needs_linux

ADD_CONTRACTS = """
import sys
from pathlib import Path
from evmesh.network.cluster.run_directory import RunDirectory
run = RunDirectory(Path(sys.argv[1]))
for index in range(100):
    run.add_artifacts(Path(f"{sys.argv[2]}{index}.json"))
    run.add_contract(f"{sys.argv[2]}{index}", "0x" + "11" * 20, [])
"""


def at_once(cluster, *commands):
    """The JSON documents of commands that run at the same time and must all succeed."""
    started = [cluster.shell.start(*words, "--network", cluster.name, "--json") for words in commands]
    outputs = [one.communicate() for one in started]
    assert [one.returncode for one in started] == [0] * len(started), outputs
    return [json.loads(out) for out, _ in outputs]


@pytest.mark.parametrize("words", [("--resume",), ("--clean", "--port", "0", "--nodes", "2")], ids=["resume", "clean"])
def test_one_of_several_starts_wins_and_the_others_say_so(shell, stopped, words):
    starts = [shell.start("up", "-d", "--name", stopped.name, *words) for _ in range(3)]
    errors = [start.communicate()[1] for start in starts]
    assert sorted(start.returncode for start in starts) == [0, 5, 5], errors
    assert sum(f"network {stopped.name} is running" in error for error in errors) == 2
    nodes = RunDirectory(stopped.run_dir).network().nodes
    assert shell.json("down", stopped.name)["stopped"][0]["nodes"] == ["n0", "n1"]
    assert ports.still_busy("127.0.0.1", [node.http_port for node in nodes]) == []


def test_a_start_that_hangs_does_not_block_the_others_for_long(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(start_turn, "QUIET_SECONDS", 0)
    monkeypatch.setattr(start_turn, "WAIT_SECONDS", 0.05)
    said = []
    with start_turn.turn_to_start(said.append):
        assert said == []
        with start_turn.turn_to_start(said.append):
            assert said == ["waiting for another network to start"]


def test_one_of_several_restarts_starts_the_node(stopped):
    run = RunDirectory(stopped.run_dir)
    with ThreadPoolExecutor(3) as commands:
        results = list(commands.map(guarded(lambda _: restart_node(run, "n0")), range(3)))
    assert [result for result in results if not isinstance(result, Failure)] == [run.running()["n0"]]
    assert sum("n0 is already running" in str(result) for result in results) == 2


def test_commands_at_the_same_time_start_one_judge(stopped):
    run = RunDirectory(stopped.run_dir)
    with ThreadPoolExecutor(4) as commands:
        judges = set(commands.map(lambda _: companion.start(run, companion.COMPANION_JUDGE), range(4)))
    process.kill_all(judges)
    process.reap()
    assert len(judges) == 1


def test_no_deployed_contract_is_forgotten(tmp_path):
    command = [sys.executable, "-c", ADD_CONTRACTS, str(tmp_path)]
    deployers = [subprocess.Popen([*command, name]) for name in "abc"]
    assert [deployer.wait() for deployer in deployers] == [0, 0, 0]
    run = RunDirectory(tmp_path)
    assert (len(run.contracts()), len(run.artifact_places())) == (300, 300)


@pytest.mark.parametrize("nodes", [["n0"] * 4, ["n0", "n1", "n2", "n3"]], ids=["one node", "four nodes"])
def test_equal_deployments_give_different_contracts(cluster, nodes):
    deployed = at_once(cluster, *[("deploy", "Counter", "--node", node) for node in nodes])
    assert len({one["address"] for one in deployed}) == 4


def test_commands_the_page_and_programs_wait_for_each_others_gossip(shell, monkeypatch):
    def command(node):
        return shell.json("send", "--to", "1", "--node", node, "--wait", "none", "--network", net.run.name)["hash"]

    monkeypatch.setenv("XDG_STATE_HOME", str(shell.state))
    with evmesh.start() as net, closing(Explorer(net.run)) as explorer:
        net.fault("delay", delay_ms=1200)
        form = {"address": net.accounts[1].checksummed}
        hashes = [command("n1"), Calls(net.run, explorer).send(form)["hash"], command("n2"), net.send(node=3)]
        assert net[3].client.nonce(net.accounts[0].address) == 4
        net.heal()
        assert len({net.wait_included(sent)["transactionHash"] for sent in hashes}) == 4


def test_the_setup_of_a_load_waits_for_gossip(own_cluster):
    own_cluster.json("link", "n3", "all", "--delay", "2s")
    sent = own_cluster.json("send", "--to", "1", "--node", "n3", "--wait", "none")["hash"]
    own_cluster.json("load", "--rate", "2", "--for", "1s", "--senders", "1", "--nodes", "n0")
    assert own_cluster.clients[0].receipt(sent) is not None


@pytest.mark.parametrize("words", [("send", "--to", "1"), ("restart", "n3")], ids=["send", "restart"])
def test_the_timeout_also_ends_the_wait_for_a_turn(cluster, words):
    run, sender = RunDirectory(cluster.run_dir), cluster.accounts[0].address
    before = cluster.clients[0].nonce(sender), run.running()
    with turns.sending_from(run, sender), turns.changing_node(run, "n3"):
        code, _, errors = cluster.run(*words, "--timeout", "0")
    assert code == EXIT_TIMEOUT
    assert "has not finished in time" in errors
    assert (cluster.clients[0].nonce(sender), run.running()) == before


def test_a_wait_that_was_given_up_does_not_keep_the_lock(tmp_path, monkeypatch):
    monkeypatch.setattr(turns, "QUIET_SECONDS", 0.01)
    run, account = RunDirectory(tmp_path), bytes(20)
    threads = set(threading.enumerate())
    with turns.sending_from(run, account):
        with pytest.raises(TimedOut), turns.sending_from(run, account, 0):
            pytest.fail("two had the lock")
        (waiter,) = set(threading.enumerate()) - threads
    waiter.join()  # it has had the lock now
    with turns.sending_from(run, account, 0):  # raises TimedOut if the waiter has kept it
        pass


def test_a_command_says_whom_it_waits_for(cluster):
    run = RunDirectory(cluster.run_dir)
    with turns.sending_from(run, cluster.accounts[0].address):
        send = cluster.shell.start("send", "--from", "0", "--to", "1", "--value", "1wei", "--network", cluster.name)
        said, _, _ = select.select([send.stderr], [], [], patient(20))
        assert send.poll() is None
    errors = send.communicate()[1]
    assert said
    assert send.returncode == 0
    assert errors.startswith(f"waiting for another command that sends from 0x{cluster.accounts[0].address.hex()}")


def test_forms_of_the_page_that_are_sent_at_once_are_different_transactions(cluster):
    run = RunDirectory(cluster.run_dir)
    form = {"address": "0x" + "22" * 20, "value": "1wei", "from": 3}
    with closing(Explorer(run)) as explorer, ThreadPoolExecutor(8) as tabs:
        sent = list(tabs.map(Calls(run, explorer).send, [form] * 16))
    assert len({one["hash"] for one in sent}) == 16


def test_sending_needs_no_writable_folder(tmp_path):
    run = RunDirectory(tmp_path / "missing")
    with turns.sending_from(run, bytes(20)), turns.load_number(run) as number:
        assert (number, run.path.exists()) == (0, False)


def test_threads_that_send_from_one_account_get_different_nonces():
    with evmesh.start(nodes=1) as net, ThreadPoolExecutor(8) as threads:
        hashes = list(threads.map(lambda _: net.send(0, 1, value=1), range(24)))
        assert len({net.wait_included(sent)["transactionHash"] for sent in hashes}) == 24


def test_two_loads_have_their_own_senders(cluster):
    load = ("load", "--rate", "20", "--for", "1s", "--senders", "12")
    assert [report["final"] for report in at_once(cluster, load, load)] == [20, 20]


def test_a_node_that_is_being_restarted_can_be_made_to_lie(stopped, monkeypatch):
    run, command_of, commands, lying = RunDirectory(stopped.run_dir), byzantine.command_of, [], []

    def after_reading_the_board(*arguments):
        commands.append(command_of(*arguments))
        if not lying:
            lying.append(other_command.submit(lies.tell, run, "n0", "silent-voter"))
            wait(lying, 0.5)  # time to get in between, if nothing stops it
        return commands[-1]

    monkeypatch.setattr(byzantine, "command_of", after_reading_the_board)
    with ThreadPoolExecutor(1) as other_command:
        fault_hands.restart(run, "n0")
        lying[0].result()
    assert [byzantine.LIAR in " ".join(command) for command in commands] == [False, True]
    assert list(run.running()) == ["n0"]


def test_restarts_of_a_running_node_all_succeed(own_cluster):
    restarted = at_once(own_cluster, *[("restart", "n3", "--no-wait")] * 3)
    assert len({one["pid"] for one in restarted}) == 3


@needs_linux
def test_a_restarted_node_has_its_name_in_top(own_cluster):
    (restarted,) = at_once(own_cluster, ("restart", "n3"))
    assert Path(f"/proc/{restarted['pid']}/comm").read_text() == "evmesh n3\n"
