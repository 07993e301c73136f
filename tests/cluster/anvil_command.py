"""Starts ``evmesh anvil`` for tests, and makes state files for it."""

import json
import random
import signal
import time
from contextlib import closing, contextmanager

from evmesh.network.client import NodeClient
from evmesh.network.cluster.readiness import read_ready
from evmesh.network.cluster.run_directory import RunDirectory

OTHER = "0x" + "cd" * 20
DEPLOYER = "0x4e59b44847b379578588920ca78fbf26c0b4956c"


@contextmanager
def anvil(shell, *words):
    """A client of a network that ends as after Ctrl-C."""
    process = shell.start("anvil", "--nodes", "1", "--port", "0", *map(str, words))
    try:
        address = next(line.split()[-1] for line in process.stdout if line.startswith("Listening on "))
        with closing(NodeClient(f"http://{address}")) as client:
            yield client
    finally:
        process.send_signal(signal.SIGINT)
        _, err = process.communicate()
    assert err.endswith("stopped\n"), err


def setup_client(shell, process):
    """A client of the temporary port through which the command loads its state."""
    next(line for line in process.stdout if "run dir" in line)
    run = RunDirectory((shell.state / "evmesh" / "latest").resolve())
    while (ready := read_ready(run, "n0")) is None:
        assert process.poll() is None
        time.sleep(0.01)
    return NodeClient(ready.http)


def state_with_slots(path, count):
    """Write a state in which OTHER has so many slots. Returns the last one and its value."""
    chance = random.Random(1)
    storage = {"0x" + chance.randbytes(32).hex(): "0x" + chance.randbytes(32).hex() for _ in range(count)}
    path.write_text(
        json.dumps({"accounts": {OTHER: {"nonce": 3, "balance": "0x7", "code": "0x00", "storage": storage}}})
    )
    return storage.popitem()
