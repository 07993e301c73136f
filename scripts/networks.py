"""For the other scripts: runs commands of evmesh, and networks for the time of a block."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
programs = Path(sys.executable).parent
"""The folder with the command evmesh."""


def evmesh(*words: str) -> dict:
    """The JSON document of a command."""
    command = [programs / "evmesh", *words, "--json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, cwd=programs).stdout)


@contextmanager
def network(*options: str) -> Iterator[dict]:
    """A network on free ports, as ``evmesh up`` describes it, until the block ends."""
    started = evmesh("up", "-d", "--port", "0", "--p2p-port", "0", *options)
    try:
        yield started
    finally:
        evmesh("down", started["name"], "--remove")


@contextmanager
def own_state() -> Iterator[None]:
    """Networks have their files in a temporary folder during the block."""
    with tempfile.TemporaryDirectory(prefix="evmesh-") as state:
        os.environ["XDG_STATE_HOME"] = state
        yield


def browser(playwright):
    """A headless Chromium: the one that EVMESH_CHROMIUM names, else that in PATH."""
    chromium = os.environ.get("EVMESH_CHROMIUM") or shutil.which("chromium")
    arguments = ["--disable-gpu", "--no-first-run", "--disable-background-networking"]
    return playwright.chromium.launch(executable_path=chromium, args=arguments)
