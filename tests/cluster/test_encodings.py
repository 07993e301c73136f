"""Commands work where the terminal or a folder's name does not use UTF-8."""

import os

import pytest

from tests.cluster.conftest import Shell
from tests.platforms import needs_linux

ASCII_LOCALE = {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}


def test_a_network_runs_on_a_terminal_that_only_shows_ascii(shell):
    shell.environment.update(ASCII_LOCALE)
    code, out, err = shell.run("up", "-d", "--nodes", "1", "--consensus", "bft", "--port", "0", "--p2p-port", "0")
    assert code == 0, err
    assert "nodes - run dir" in out
    for words in (["status"], ["tree"], ["why", "--help"], ["doctor"], ["deploy", "Counter"]):
        _, out, err = shell.run(*words)
        assert out, (words, err)
        assert "Traceback" not in err, words
        assert "\\u" not in out + err, words


@pytest.fixture
def latin_shell(tmp_path):
    folder = tmp_path / os.fsdecode("jörg".encode("latin-1"))
    folder.mkdir()
    shell = Shell(folder)
    yield shell
    shell.run("down", "--all")


@needs_linux  # the file system of a Mac refuses such names
def test_a_network_runs_in_a_folder_whose_name_is_not_utf_8(latin_shell):
    latin_shell.json("up", "-d", "--nodes", "1", "--port", "0", "--p2p-port", "0")
    latin_shell.json("send", "--from", "0", "--to", "1", "--value", "1eth")
    latin_shell.json("snapshot", "save", str(latin_shell.state / "saved.tar.gz"))
    latin_shell.json("restart", "n0")
    assert latin_shell.json("status")["nodes"][0]["head"] >= 1
