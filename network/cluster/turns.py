"""Makes commands, threads and the page take turns with a node or an account of one network."""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import math
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from evmesh.network.cluster.process import locked, open_lock
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.start_turn import QUIET_SECONDS
from evmesh.network.failures import TimedOut
from evmesh.network.interrupts import wait_in_steps
from evmesh.network.patience import patient
from evmesh.network.say import say


class _Held(threading.local):
    """The lock files of the nodes that this thread is changing."""

    def __init__(self) -> None:
        self.files: set[Path] = set()


_HELD: Final = _Held()


@contextlib.contextmanager
def _turn(file: Path, activity: str, seconds: float | None) -> Iterator[None]:
    """Wait for a lock and hold it. If the wait is long, tell the user the ``activity`` of the command that has it.

    Raises TimedOut after ``seconds``, but not before QUIET_SECONDS: short waits are normal in a parallel build.
    """
    descriptor = open_lock(file)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            _wait_for_lock(descriptor, f"another command that {activity}", seconds)
        yield
    finally:
        os.close(descriptor)


def _wait_for_lock(descriptor: int, holder: str, seconds: float | None) -> None:
    """Wait until ``holder`` releases the lock. Raises TimedOut.

    flock has no time limit, so a thread calls it. Polling would be simpler, but it can starve a waiting command.
    """
    advice = "if it is suspended, continue or end it"
    waiter = threading.Thread(target=_lock_copy, args=(os.dup(descriptor),), daemon=True)
    waiter.start()

    def gets_lock_within(limit: float) -> bool:
        waiter.join(limit)
        return not waiter.is_alive()

    if gets_lock_within(QUIET_SECONDS):
        return
    say(f"waiting for {holder}; {advice}", sys.stderr)
    if not wait_in_steps(gets_lock_within, math.inf if seconds is None else patient(seconds) - QUIET_SECONDS):
        raise TimedOut(f"{holder} has not finished in time, so this one did nothing", advice)


def _lock_copy(descriptor: int) -> None:
    """Take the lock through a copy of a descriptor, and close the copy. The original keeps the lock while open."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def changing_node(run: RunDirectory, name: str, seconds: float | None = None) -> Iterator[None]:
    """Lock a node, so that no other command starts or restarts it. A thread that has the lock may take it again.

    Raises Failure if the node does not exist, or TimedOut if another command keeps it for ``seconds``.
    """
    file = _lock_of(run, run.node(name).name)
    run.require_node_dir(name)
    if file in _HELD.files:
        yield
        return
    with _turn(file, f"changes {name}", seconds):
        _HELD.files.add(file)
        try:
            yield
        finally:
            _HELD.files.remove(file)


def has_ended(run: RunDirectory, name: str) -> bool:
    """Whether a node does not run, and no command is about to start it again."""

    def runs() -> bool:
        record = run.record(name)
        return record is not None and record.alive

    if runs():
        return False
    try:
        with locked(_lock_of(run, name), wait=False):
            return not runs()  # a restart may have finished since the first look
    except BlockingIOError:
        return False
    except OSError:  # the network was deleted
        return True


def _lock_of(run: RunDirectory, name: str) -> Path:
    return run.node_dir(name) / "lock"


@contextlib.contextmanager
def sending_from(run: RunDirectory, address: bytes, seconds: float | None = None) -> Iterator[None]:
    """Lock an account, so that no other command takes its next nonce. Raises TimedOut after ``seconds``."""
    file = run.path / f".sender-{address.hex()}.lock"
    with contextlib.ExitStack() as held:
        with contextlib.suppress(OSError):  # sending must also work if the network's folder is read-only
            held.enter_context(_turn(file, f"sends from 0x{address.hex()}", seconds))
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
