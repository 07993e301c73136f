"""Commands that run at the same time, as in a parallel build, leave no process that ``down`` does not know."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from evmesh.network.client import guarded
from evmesh.network.cluster import companion, ports, process, start_turn
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import restart_node
from evmesh.network.failures import Failure

ADD_CONTRACTS = """
import sys
from pathlib import Path
from evmesh.network.cluster.run_directory import RunDirectory
for index in range(100):
    RunDirectory(Path(sys.argv[1])).add_contract(f"{sys.argv[2]}{index}", "0x" + "11" * 20, [])
"""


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
            assert said == ["waiting for another evmesh up"]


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
    assert len(RunDirectory(tmp_path).contracts()) == 300
