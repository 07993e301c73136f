"""The processor time that a network of four needs to start, by ``evmesh up -d`` and by the pytest fixture.

It is that of all processes until the network is ready: the command or pytest's share, the fork server, the nodes, the
links, the judge and the page. Needs Linux, and works with all versions of evmesh.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

FIXTURE_TEST = """
import json, os, time
from start import running_cpu_seconds

def test_start(request):
    began, spent = time.perf_counter(), time.process_time()
    request.getfixturevalue("evmesh")
    ready, spent = time.perf_counter() - began, time.process_time() - spent
    spent += running_cpu_seconds(os.environ["XDG_STATE_HOME"])
    with open("result.json", "w") as file:
        json.dump({"ready_s": round(ready, 2), "cpu_ms": round(1000 * spent)}, file)
"""


def running_cpu_seconds(state: str) -> float:
    """Of all other processes that were started with this XDG_STATE_HOME and still run."""
    mark, nanoseconds = f"XDG_STATE_HOME={state}\0".encode(), 0
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int(process.name) != os.getpid() and mark in (process / "environ").read_bytes():
                nanoseconds += sum(int(one.read_text().split()[0]) for one in process.glob("task/*/schedstat"))
    return nanoseconds / 1e9


def ended_cpu_seconds() -> float:
    """Of the processes that this one has waited for, and that they have."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def by_command(programs: Path, *options: str) -> dict[str, Any]:
    """One ``evmesh up -d``. ``programs``: the folder ``bin`` of a virtual environment."""
    with tempfile.TemporaryDirectory() as state:
        environment = {**os.environ, "XDG_STATE_HOME": state}
        up = [programs / "evmesh", "up", "-d", "--port", "0", "--p2p-port", "0", *options]
        began, spent = time.perf_counter(), ended_cpu_seconds()
        try:
            subprocess.run(up, env=environment, cwd=state, stdout=subprocess.DEVNULL, check=True)
            ready, spent = time.perf_counter() - began, ended_cpu_seconds() - spent + running_cpu_seconds(state)
        finally:
            subprocess.run([up[0], "down"], env=environment, cwd=state, stdout=subprocess.DEVNULL, check=False)
    return {"ready_s": round(ready, 2), "cpu_ms": round(1000 * spent)}


def by_fixture(programs: Path) -> dict[str, Any]:
    """The first network of a run of pytest, with the imports."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "test_start.py").write_text(FIXTURE_TEST)
        Path(folder, "start.py").write_bytes(Path(__file__).read_bytes())
        environment = {**os.environ, "XDG_STATE_HOME": folder}
        subprocess.run([programs / "pytest"], env=environment, cwd=folder, stdout=subprocess.DEVNULL, check=True)
        return dict(json.loads(Path(folder, "result.json").read_text()))
