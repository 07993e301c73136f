"""Which event loop runs, how much of a socket it reads at once, and how it refuses a port."""

import asyncio
import errno
import os
import socket
import subprocess
import sys

import pytest

from evmesh.node.runtime.transport import TcpNetwork

PROGRAM = """
import asyncio, socket
from evmesh.node.runtime import event_loop

class Sizes(asyncio.Protocol):
    def __init__(self):
        self.sizes = []
        self.ended = asyncio.Event()
    def data_received(self, data):
        self.sizes.append(len(data))
    def connection_lost(self, error):
        self.ended.set()

async def main():
    ours, theirs = socket.socketpair()
    ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2**20)
    ours.sendall(bytes(100_000))
    ours.close()
    _, sizes = await asyncio.get_running_loop().create_connection(Sizes, sock=theirs)
    await sizes.ended.wait()
    assert sum(sizes.sizes) == 100_000
    print(type(asyncio.get_running_loop()).__module__, max(sizes.sizes))

event_loop.run(main)
"""


def lines_of(**environment):
    # a program of its own, because the settings are for the whole process
    words = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(words, env={**os.environ, **environment}, stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.split()


def test_uvloop_runs():
    pytest.importorskip("uvloop")
    assert lines_of(EVMESH_PLAIN_PLATFORM="0")[0] == "uvloop"


def test_without_it_a_read_takes_at_most_64_kb():
    assert lines_of(EVMESH_PLAIN_PLATFORM="1") == ["asyncio.unix_events", "65536"]


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_a_port_that_is_taken_between_bind_and_listen_is_in_use(library):
    loop_class = asyncio.SelectorEventLoop if library == "asyncio" else pytest.importorskip(library).Loop
    with socket.socket() as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        other.bind(("127.0.0.1", 0))

        class Overtaken(loop_class):
            async def create_server(self, *arguments, **options):
                server = await super().create_server(*arguments, **options, start_serving=False)
                other.listen()
                try:
                    await server.start_serving()
                except OSError:
                    server.close()
                    raise
                return server

        with asyncio.Runner(loop_factory=Overtaken) as runner, pytest.raises(OSError, match="in use") as refusal:
            runner.run(TcpNetwork().listen(f"127.0.0.1:{other.getsockname()[1]}", None))
    assert refusal.value.errno == errno.EADDRINUSE
