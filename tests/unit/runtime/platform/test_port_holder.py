"""Finds the process that listens on a port."""

import shutil
import socket
import subprocess
import sys

import pytest

from evmesh.node.runtime.platform import system
from evmesh.node.runtime.platform.port_holder import listener_at
from tests.platforms import needs_fast_code, needs_linux

SERVER = """
import socket, sys
from evmesh.node.runtime.platform.processes import take_name
take_name("\\u00e4" * 8)
with socket.create_server(("127.0.0.1", 0)) as server:
    print(server.getsockname()[1], flush=True)
    sys.stdin.read()
"""


@needs_linux
@needs_fast_code
def test_a_name_that_linux_cuts_inside_a_character_is_still_shown():
    with subprocess.Popen([sys.executable, "-c", SERVER], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        found = listener_at(int(server.stdout.readline()))
    assert (found.pid, found.name) == (server.pid, "ä" * 7 + "\ufffd")


@pytest.mark.skipif(not shutil.which("lsof"), reason="needs lsof")
def test_without_proc_lsof_finds_the_listener_and_not_its_client(monkeypatch):
    monkeypatch.setattr(system, "HAS_PROC", False)
    monkeypatch.setenv("COLUMNS", "20")
    command = [sys.executable, "-c", SERVER]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        port = int(server.stdout.readline())
        with socket.create_connection(("127.0.0.1", port)):
            found = listener_at(port)
    assert found.pid == server.pid
    assert " -c " in found.command
    assert listener_at(port) is None


def test_without_proc_and_lsof_the_listener_is_unknown(monkeypatch, tmp_path):
    monkeypatch.setattr(system, "HAS_PROC", False)
    monkeypatch.setenv("PATH", str(tmp_path))
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert listener_at(server.getsockname()[1]) is None
