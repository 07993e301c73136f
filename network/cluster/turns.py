"""Makes commands, threads and the page take turns with a node or an account of one network."""

from __future__ import annotations

import contextlib
import itertools
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from evmesh.network.cluster.process import locked
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.start_turn import QUIET_SECONDS
from evmesh.network.say import say


class _Held(threading.local):
    """The lock files of the nodes that this thread is changing."""

    def __init__(self) -> None:
        self.files: set[Path] = set()


_HELD: Final = _Held()


@contextlib.contextmanager
def _turn(file: Path, activity: str) -> Iterator[None]:
    """Wait for a lock and hold it. If the wait is long, tell the user the ``activity`` of the command that has it."""
    with contextlib.ExitStack() as held:
        try:
            held.enter_context(locked(file, wait=False))
        except BlockingIOError:
            text = f"waiting for another command that {activity}; if it is suspended, continue or end it"
            notice = threading.Timer(QUIET_SECONDS, say, (text, sys.stderr))
            notice.start()
            try:
                held.enter_context(locked(file))
            finally:
                notice.cancel()
        yield


@contextlib.contextmanager
def changing_node(run: RunDirectory, name: str) -> Iterator[None]:
    """Lock a node, so that no other command starts or restarts it. A thread that has the lock may take it again.

    Raises BadInput if the node does not exist.
    """
    file = run.node_dir(run.node(name).name) / "lock"
    if file in _HELD.files:
        yield
        return
    with _turn(file, f"changes {name}"):
        _HELD.files.add(file)
        try:
            yield
        finally:
            _HELD.files.remove(file)


@contextlib.contextmanager
def sending_from(run: RunDirectory, address: bytes) -> Iterator[None]:
    """Lock an account, so that no other command takes its next nonce."""
    with contextlib.ExitStack() as held:
        with contextlib.suppress(OSError):  # sending must also work if the network's folder is read-only
            held.enter_context(_turn(run.path / f".sender-{address.hex()}.lock", f"sends from 0x{address.hex()}"))
        yield


@contextlib.contextmanager
def load_number(run: RunDirectory) -> Iterator[int]:
    """Reserve the lowest number that no other running load on this network has."""
    with contextlib.ExitStack() as held:
        for number in itertools.count():
            try:
                held.enter_context(locked(run.path / f".load-{number}.lock", wait=False))
            except BlockingIOError:
                continue
            except OSError:  # the folder is read-only
                pass
            break
        yield number
