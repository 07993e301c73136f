"""Finds the process that listens on a port, from /proc or ``lsof``. Without root only among the user's processes."""

from __future__ import annotations

import contextlib
import os
import subprocess
from pathlib import Path
from typing import Final, NamedTuple

from evmesh.node.runtime.platform import processes, system

PORTS_CAN_BE_SHARED: Final = not system.IS_LINUX
"""Whether one program can listen on 127.0.0.1 and another on 0.0.0.0 with the same port, as macOS allows."""
_LSOF_SECONDS: Final = 5


class Listener(NamedTuple):
    """A process that listens on a port. Texts are empty if they are unknown."""

    pid: int
    name: str = ""
    command: str = ""
    errors: str = ""
    """The file of its standard error."""


def listener_at(port: int) -> Listener | None:
    """The process that listens on a TCP port, or None if there is none or the system does not tell."""
    return _from_proc(port) if system.HAS_PROC else _from_lsof(port)


def _from_lsof(port: int) -> Listener | None:
    # -b: no calls that hang on a network file system; -w: no warnings; -n, -P: no lookups of names; -t: only pids
    command = ["lsof", "-b", "-w", "-n", "-P", "-t", f"-iTCP:{port}", "-sTCP:LISTEN"]
    try:
        pids = subprocess.run(command, capture_output=True, timeout=_LSOF_SECONDS, check=True).stdout.split()
        pid = min(map(int, pids))
        return Listener(pid, command=processes.command_of(pid))
    except (OSError, ValueError, subprocess.SubprocessError):
        return None


def _from_proc(port: int) -> Listener | None:
    inodes = {inode for name in ("tcp", "tcp6") for inode in _listening_inodes(Path("/proc/net") / name, port)}
    if not inodes:
        return None
    wanted = {f"socket:[{inode}]" for inode in inodes}
    for entry in sorted(Path("/proc").iterdir(), key=lambda path: path.name):
        if not entry.name.isdigit():
            continue
        with contextlib.suppress(OSError):
            for descriptor in (entry / "fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(descriptor) in wanted:
                        return _described(entry)
    return None


def _listening_inodes(table: Path, port: int) -> list[str]:
    try:
        rows = table.read_text("ascii").splitlines()[1:]
    except OSError:
        return []
    found = []
    for row in rows:
        columns = row.split()
        if columns[3] == "0A" and int(columns[1].rpartition(":")[2], 16) == port:  # 0A: listening
            found.append(columns[9])
    return found


def _described(entry: Path) -> Listener:
    found = Listener(int(entry.name))
    with contextlib.suppress(OSError):
        found = found._replace(name=(entry / "comm").read_text("utf-8", "replace").strip())
        command = (entry / "cmdline").read_bytes().replace(b"\x00", b" ").decode("utf-8", "replace").strip()
        found = found._replace(command=command)
        found = found._replace(errors=os.readlink(entry / "fd" / "2"))
    return found
