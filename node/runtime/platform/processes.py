"""Information about processes, and signals that cannot reach the wrong process."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Final, NamedTuple

from evmesh.node.runtime.platform import system

NODES_ARE_FORKS: Final = system.IS_LINUX
"""Whether a node can be a fork of a process that has already loaded its modules.

On macOS a fork can crash or hang in Apple's libraries, because they have threads and locks that it does not inherit.
For that reason Python's multiprocessing does not fork there by default. So on macOS each node is a new program.
"""
_HAS_PIDFD: Final = system.IS_LINUX and hasattr(os, "pidfd_open")
_C_WORDS: Final = {"LC_ALL": "C", "TZ": "UTC"}
"""With these, ps writes the same time in the same way for all users."""
_NAME_BYTES: Final = 15
RECENT_SECONDS: Final = 2.0
"""How long ``living`` may repeat an answer of ps, if the caller allows it."""


class Living(NamedTuple):
    """A process that has not ended."""

    start_mark: str
    """Its start time, only for comparison."""
    paused: bool
    """Whether SIGSTOP has stopped it."""


def living(pids: Collection[int], recent: bool = False) -> dict[int, Living]:
    """The processes with these pids that have not ended. A zombie has ended.

    Ask for all of them at once: without /proc each call starts ``ps``, which takes milliseconds. Loops that run for
    hours pass ``recent``. They may then learn up to RECENT_SECONDS late that a process is paused or a zombie.
    """
    if system.HAS_PROC:
        found = {pid: [fields[0], fields[19]] for pid in pids if (fields := _stat(pid))}
    else:
        found = _RECENT.states(pids) if recent else _ps(pids, "stat", "lstart")
    return {pid: Living(started, state[0] == "T") for pid, (state, started) in found.items() if state[0] not in "ZX"}


class _RecentAnswers:
    """What ``ps`` has printed within RECENT_SECONDS, for the pids that have existed at each question since."""

    def __init__(self) -> None:
        self._rows: dict[int, list[str]] = {}
        self._until = 0.0

    def states(self, pids: Collection[int]) -> dict[int, list[str]]:
        """The state and the start time of each process."""
        rows = {pid: row for pid, row in self._rows.items() if _exists(pid)}
        if time.monotonic() >= self._until:
            rows, self._until = {}, time.monotonic() + RECENT_SECONDS
        self._rows = rows = rows | _ps([pid for pid in pids if pid not in rows], "stat", "lstart")
        return {pid: rows[pid] for pid in pids if pid in rows}


_RECENT: Final = _RecentAnswers()


def start_mark(pid: int) -> str | None:
    """The start time of a process, only for comparison. None if there is no such process, or if it is a zombie."""
    found = living([pid]).get(pid)
    return None if found is None else found.start_mark


def is_paused(pid: int) -> bool:
    """Whether SIGSTOP has stopped the process."""
    return any(found.paused for found in living([pid]).values())


def processor_seconds(pid: int) -> float:
    """The processor time of a process in seconds; 0 if it is unknown."""
    if not system.HAS_PROC:
        return seconds_of(*_ps([pid], "time").get(pid, [""]))
    fields = _stat(pid)
    return 0.0 if fields is None else (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def command_of(pid: int) -> str:
    """The program and the arguments of a process, from ``ps``; empty if there is no such process."""
    return _ps([pid], "command").get(pid, [""])[0]


def seconds_of(text: str) -> float:
    """Convert a time from ps (``1-02:03:04`` or ``3:04.56``) to seconds; 0 for other text."""
    days, _, clock = text.strip().rpartition("-")
    try:
        seconds = 0.0
        for part in clock.split(":"):
            seconds = seconds * 60 + float(part)
        return int(days or 0) * 86_400 + seconds
    except ValueError:
        return 0.0


def _stat(pid: int | str) -> list[str] | None:
    """The fields of /proc/PID/stat, from the process state on."""
    try:
        text = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return None
    return text[text.rindex(b")") + 2 :].decode().split()  # the command can contain spaces and brackets


def _ps(pids: Collection[int], *columns: str) -> dict[int, list[str]]:
    """The columns that ``ps`` prints for each process; only the last may have spaces. Raises OSError without ``ps``."""
    # pids without a process need no ps, and one that is out of range can make ps refuse the whole list
    asked = ",".join(str(pid) for pid in pids if pid > 0 and _exists(pid))
    if not asked:
        return {}
    # one option for each column: ps reads everything after the first = as the title of that column
    # -ww: do not cut lines to the width of the terminal
    command = ["ps", "-ww", *(word for column in ("pid", *columns) for word in ("-o", f"{column}=")), "-p", asked]
    done = subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, **_C_WORDS})
    rows = [line.strip().split(maxsplit=len(columns)) for line in done.stdout.splitlines()]
    return {int(row[0]): row[1:] for row in rows if len(row) > len(columns)}


def _exists(pid: int) -> bool:
    """Whether a process or a zombie has this pid."""
    try:
        os.kill(pid, 0)  # this sends no signal
    except PermissionError:
        pass  # another user's
    except (ProcessLookupError, OverflowError):
        return False
    return True


def send_signal(pid: int, number: signal.Signals, is_right: Callable[[], bool]) -> bool:
    """Send a signal to a process if ``is_right`` confirms that ``pid`` is still the intended one.

    Returns whether the process got the signal.
    """
    if not _HAS_PIDFD:
        if not is_right():
            return False
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
            return True
        return False
    try:
        handle = os.pidfd_open(pid)
    except OSError:
        return False
    try:  # the handle always refers to the same process, even if its pid is reused after the check
        if not is_right():
            return False
        signal.pidfd_send_signal(handle, number)
    except ProcessLookupError:
        return False
    finally:
        os.close(handle)
    return True


def take_name(name: str) -> None:
    """Set the name of this process in ``ps`` and ``top``, if the system allows it."""
    if system.HAS_PROC:
        with contextlib.suppress(OSError):
            Path("/proc/self/comm").write_bytes(name.encode()[:_NAME_BYTES])


def seconds_since_start() -> float:
    """The seconds since this process started. Without /proc it does not include the start of the interpreter."""
    fields = _stat("self") if system.HAS_PROC else None
    if fields is not None:
        with contextlib.suppress(OSError, ValueError):
            uptime = float(Path("/proc/uptime").read_text("ascii").split()[0])
            return max(0.0, uptime - int(fields[19]) / os.sysconf("SC_CLK_TCK"))
    return time.monotonic() - _IMPORTED


_IMPORTED: Final = time.monotonic()
