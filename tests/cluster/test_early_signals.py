"""A command that is stopped while it makes a run directory leaves none behind."""

import signal
import socket
import subprocess
import sys

import pytest

SIGNAL_AT_A_FILE = """
import signal, sys
from evmesh.network.__main__ import main
ending, *words = sys.argv[1:]
def at_event(event, arguments):
    if event == "open" and ending in str(arguments[0]) or event == "os.symlink" and ending in str(arguments[1]):
        signal.raise_signal(signal.SIGTERM)
sys.addaudithook(at_event)
main(words)
"""


def directories(shell):
    return {path.name for path in (shell.state / "evmesh").glob("*") if path.is_dir() and not path.is_symlink()}


def terminated_at(shell, file, *words):
    done = subprocess.run([sys.executable, "-c", SIGNAL_AT_A_FILE, file, *words], env=shell.environment)
    return done.returncode == -signal.SIGTERM


@pytest.mark.parametrize("command", ["anvil", "up"])
def test_while_the_other_chain_does_not_answer(shell, command):
    """Test runners stop a command that takes too long. The directory would keep the URL, which can have a secret."""
    before = directories(shell)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/secret"
        process = shell.start(command, "--nodes", "1", "--port", "0", "--fork-url", url)
        with silent.accept()[0]:
            assert directories(shell) > before
            process.terminate()
            process.communicate()
    assert process.returncode == -signal.SIGTERM
    assert directories(shell) == before


def test_anvil_just_before_its_nodes_start(shell):
    before = directories(shell)
    assert terminated_at(shell, ".latest.", "anvil", "--nodes", "1", "--port", "0")
    assert directories(shell) == before


def test_while_a_snapshot_is_unpacked(shell, tmp_path):
    name, file = shell.up("--nodes", "1").name, str(tmp_path / "saved.tar.gz")
    shell.json("snapshot", "save", file, "--network", name)
    shell.json("down", name)
    before = directories(shell)
    assert terminated_at(shell, "node.toml", "snapshot", "load", file, "--name", "copy")
    assert directories(shell) == before
