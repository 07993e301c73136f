"""Facts about the file system of a folder."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path
from typing import Final

REMOTE: Final = re.compile(
    r"nfs\d?|cifs|smb\w*|afpfs|webdav|9p|drvfs|afs|ceph|glusterfs|lustre|fuse\.(sshfs|s3fs|rclone|glusterfs)"
)
"""Network file systems, on which LMDB's memory map and locks are not reliable."""
_MOUNT: Final = re.compile(r" on (?P<place>/.*?) (?:type (?P<linux>\S+) \(|\((?P<macos>[\w.]+))")


def remote_file_system(folder: Path, mounts: str | None = None) -> str:
    """The type of the network file system of ``folder``. Empty for a local file system, or if it is unknown."""
    if mounts is None:
        try:
            mounts = os.fsdecode(subprocess.run(["mount"], capture_output=True, timeout=5, check=True).stdout)
        except (OSError, subprocess.SubprocessError):
            return ""
    folder = folder.resolve()
    found = [
        (len(place.parts), match["linux"] or match["macos"])
        for match in map(_MOUNT.search, mounts.splitlines())
        if match is not None and folder.is_relative_to(place := Path(match["place"]))
    ]
    # if two are mounted at the same place, the later one counts
    kind = max(reversed(found), key=lambda mount: mount[0])[1] if found else ""
    return kind if REMOTE.fullmatch(kind) else ""


def nearest_existing(path: Path) -> Path:
    """The path if it exists, or else the nearest folder above it that does. Raises OSError."""
    while not path.exists():
        path = path.parent
    return path


def ignores_case(folder: Path) -> bool:
    """Whether names that differ only in case mean the same file, as on most Macs. The folder need not exist yet."""
    try:
        probe = nearest_existing(folder) / f".case-{os.getpid()}"
        probe.touch()
        found = probe.with_name(probe.name.upper()).exists()
        probe.unlink()
    except OSError:
        return False
    return found
