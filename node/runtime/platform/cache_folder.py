"""The folders of caches. evmesh runs compiled code from them, so only the user or root may write there."""

from __future__ import annotations

import contextlib
import importlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from evmesh.node.runtime.platform import system

VARIABLE: Final = "EVMESH_CACHE_DIR"


def home_folder() -> Path:
    """The user's home. For a user without one it is ``/``, as in Docker."""
    try:
        return Path.home()
    except RuntimeError:
        return Path("/")


def base_folder(variable: str, in_home: str) -> Path:
    """The folder that an XDG variable names, or else ``in_home``. The specification says to ignore relative paths."""
    chosen = Path(os.environ.get(variable, ""))
    return chosen if chosen.is_absolute() else home_folder() / in_home


def cache_folder(part: str) -> Path:
    """The folder ``part`` in EVMESH_CACHE_DIR, or else in the user's cache."""
    chosen = os.environ.get(VARIABLE)
    if chosen:
        return Path(chosen) / part
    return base_folder("XDG_CACHE_HOME", ".cache") / "evmesh" / part


def is_ours_alone(path: Path) -> bool:
    """Whether only this user and root can write to the folder. Raises OSError.

    In a container image the cache belongs to root.
    """
    if system.IS_WINDOWS:
        return True
    found = path.lstat()
    return not stat.S_ISLNK(found.st_mode) and found.st_uid in (0, os.getuid()) and not found.st_mode & 0o022


@contextlib.contextmanager
def locked(file: Path) -> Iterator[None]:
    """Wait until no other process has locked this file, and lock it. If that is not possible, go on without a lock."""
    try:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        flags = os.O_RDWR | os.O_CREAT | getattr(os, "O_CLOEXEC", 0) | getattr(os, "O_NOFOLLOW", 0)
        lock = os.open(file, flags, 0o600)
    except OSError:
        yield
        return
    try:
        with contextlib.suppress(ImportError):  # not on Windows
            locks = importlib.import_module("fcntl")
            locks.flock(lock, locks.LOCK_EX)
        yield
    finally:
        os.close(lock)
