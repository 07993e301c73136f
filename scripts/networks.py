"""For the other scripts: runs commands of evmesh, and networks for the time of a block."""

import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType

ROOT = Path(__file__).resolve().parent.parent
programs = Path(sys.executable).parent
"""The folder with the command evmesh."""
ENDING_SIGNALS = (signal.SIGTERM, signal.SIGHUP)


def clean_up_at_signals() -> None:
    """Let SIGTERM and SIGHUP end the script as Ctrl-C does, so that it stops its networks."""

    def end(number: int, frame: FrameType | None) -> None:
        for each in ENDING_SIGNALS:  # a second one must not interrupt the clean-up
            signal.signal(each, lambda number, frame: None)
        raise SystemExit(128 + number)

    for each in ENDING_SIGNALS:
        signal.signal(each, end)


def output(command: Sequence[str | Path], folder: Path | None = None) -> str:
    """What a command prints. If the script is interrupted, the command can clean up: subprocess.run would kill it."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=folder) as process:
        try:
            printed = process.communicate()[0]
        except BaseException:
            process.terminate()
            process.communicate()
            raise
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command, printed)
    return printed


def evmesh(*words: str) -> dict:
    """The JSON document of a command."""
    return json.loads(output([programs / "evmesh", *words, "--json"], programs))


@contextmanager
def network(*options: str, name: str = "") -> Iterator[dict]:
    """A network on free ports, as ``evmesh up`` describes it, until the block ends."""
    name = name or f"script-{secrets.token_hex(4)}"  # known before the start, which a signal may interrupt
    try:
        yield evmesh("up", "-d", "--name", name, "--port", "0", "--p2p-port", "0", *options)
    finally:
        with suppress(subprocess.CalledProcessError):  # it has printed why; a failed start may have left no network
            evmesh("down", name, "--remove")


@contextmanager
def own_state() -> Iterator[None]:
    """Networks have their files in a temporary folder during the block."""
    clean_up_at_signals()
    with tempfile.TemporaryDirectory(prefix="evmesh-") as state:
        os.environ["XDG_STATE_HOME"] = state
        yield


def browser(playwright):
    """A headless Chromium: the one that EVMESH_CHROMIUM names, else that in PATH."""
    chromium = os.environ.get("EVMESH_CHROMIUM") or shutil.which("chromium")
    arguments = ["--disable-gpu", "--no-first-run", "--disable-background-networking"]
    return playwright.chromium.launch(executable_path=chromium, args=arguments)
