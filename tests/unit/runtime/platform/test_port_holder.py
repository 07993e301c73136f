"""Finds the process that listens on a port."""

import subprocess
import sys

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
