"""Which event loop runs, and how much of a socket it reads at once."""

import os
import subprocess
import sys

import pytest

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
