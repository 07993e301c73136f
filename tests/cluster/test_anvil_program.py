"""The program ``evmesh-anvil``, as tools start it. prool stops it at any error output that is not a "Warning"."""

import json
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.process import kill_all, wait_gone
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.patience import patient
from tests.cluster.anvil_command import OTHER, anvil
from tests.npm import MODULES

PROGRAM = Path(sys.executable).with_name("evmesh-anvil")
REVERTS = "0x5f5ffd"


@contextmanager
def launched(shell, *words, program=PROGRAM):
    """The process, a client, and the output up to the line that tools wait for."""
    command = [program, "--nodes", "1", "--port", "0", *map(str, words)]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, **pipes, text=True, env=shell.environment) as process:
        try:
            start = ""
            while "Listening on " not in start:
                line = process.stdout.readline()
                assert line, process.stderr.read()
                start += line
            with closing(NodeClient(f"http://{start.split()[-1]}")) as client:
                yield process, client, start
        finally:
            process.terminate()


def test_a_link_named_anvil_prints_its_messages_on_standard_output(shell, tmp_path):
    link, state = tmp_path / "anvil", tmp_path / "state.json"
    link.symlink_to(PROGRAM)
    with launched(shell, "--code-size-limit", 10**9, "--state", state, program=link) as (process, client, start):
        assert "note: --code-size-limit is lowered" in start
        client.call("anvil_setCode", OTHER, REVERTS)
        with pytest.raises(RpcError):
            client.call("eth_call", {"to": OTHER})
        client.call("anvil_setNonce", OTHER, 7)
        process.terminate()
        out, err = process.communicate()
    assert (process.returncode, err) == (0, "")
    assert "writing the state" in out
    assert out.endswith("stopped\n")
    assert json.loads(state.read_text())["accounts"][OTHER]["nonce"] == 7


def test_a_failed_call_is_shown_on_standard_output(shell):
    with launched(shell) as (process, client, _):
        client.call("anvil_setCode", OTHER, REVERTS)
        with pytest.raises(RpcError):
            client.call("eth_call", {"to": OTHER})
        assert any(line.startswith("eth_call failed") for line in process.stdout)


def test_each_line_of_a_warning_is_marked_as_anvil_does(shell, tmp_path):
    with launched(shell, "--dump-state", tmp_path / "missing" / "state.json") as (process, _, _):
        process.terminate()
        lines = process.communicate()[1].splitlines()
    starts = ["Warning: there is no folder", "Warning: the state could not", "Warning: the network's files are kept"]
    assert all(line.startswith(start) for line, start in zip(lines, starts, strict=True)), lines


def test_errors_stay_on_standard_error(shell):
    done = subprocess.run([PROGRAM, "--hardfork", "rome"], capture_output=True, text=True, env=shell.environment)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("error: ")


def test_json_is_alone_on_standard_output(shell):
    command = [PROGRAM, "--json", "--code-size-limit", str(10**9), "--hardfork", "rome"]
    done = subprocess.run(command, capture_output=True, text=True, env=shell.environment)
    assert "rome" in json.loads(done.stdout)["error"]["message"]
    assert done.stderr.startswith("note: ")


def killed_network(shell, *words):
    """The directory of a network whose program has ended by SIGKILL, as Brownie and web3-ethereum-defi do it."""
    with launched(shell, *words) as (process, _, _):
        run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
        nodes = list(run.running().values())
        process.kill()
    assert not wait_gone(nodes, patient(20))
    return run


def test_the_next_start_deletes_a_killed_network_but_not_a_running_one(shell):
    with launched(shell) as (_, client, _):
        killed = killed_network(shell)
        assert killed.path.exists()
        with launched(shell):
            assert not killed.path.exists()
            assert [network["state"] for network in shell.json("ls")].count("running") == 2
        assert client.call("evm_mine") == "0x0"


def test_a_killed_network_stays_if_a_user_may_want_its_state(shell, tmp_path):
    unsaved = killed_network(shell, "--dump-state", tmp_path / "state.json")
    resumed = killed_network(shell)
    shell.json("up", "-d", "--resume", "--name", resumed.name)
    shell.json("down", resumed.name)
    saved = killed_network(shell)
    shell.json("snapshot", "save", "copy.tar.gz", "--network", saved.name)
    shell.json("snapshot", "load", "copy.tar.gz", "--name", "copy", "--port", "0", "--p2p-port", "0")
    shell.run("down", "copy")
    with launched(shell) as (process, _, _):
        crashed = RunDirectory((shell.state / "evmesh" / "latest").resolve())
        kill_all(crashed.running().values())
        assert "files are kept" in process.communicate()[1]
    with launched(shell):
        names = {network["name"] for network in shell.json("ls")}
    assert names >= {unsaved.name, resumed.name, "copy", crashed.name}
    assert not saved.path.exists()


PROOL = """
import { Instance } from "prool";
const [binary, forkUrl, to] = process.argv.slice(1);
const instance = Instance.anvil({ binary, forkUrl, port: 0 });
const printed = (text) => new Promise((resolve) => instance.on("stdout", (m) => m.includes(text) && resolve(m)));
instance.on("stderr", (message) => { console.error(message); process.exitCode = 1; });
const [listening, failed] = [printed("Listening on"), printed("eth_call failed")];
await instance.start();
const url = `http://${(await listening).match(/Listening on (\\S+)/)[1]}`;
const ask = async (method, ...params) => {
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
  return (await fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body })).json();
};
await ask("eth_call", { to });
await failed;
console.log((await ask("eth_getCode", to, "latest")).result);
await instance.stop();
"""


@pytest.mark.skipif(
    shutil.which("node") is None or not (MODULES / "prool").is_dir(),
    reason="Node 22 or prool is not there: npm install prool, and name the folder by NODE_MODULES",
)
def test_prool_starts_a_fork_that_outlives_a_failed_call(shell):
    with anvil(shell) as other:
        other.call("anvil_setCode", OTHER, REVERTS)
        other.call("evm_mine")
        command = ["node", "--input-type=module", "--eval", PROOL, PROGRAM, other.url, OTHER]
        done = subprocess.run(command, capture_output=True, text=True, env=shell.environment, cwd=MODULES.parent)
    assert (done.returncode, done.stdout) == (0, REVERTS + "\n"), done.stderr
