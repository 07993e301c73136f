"""Releases pages of a mapped file if a process holds many. Linux only.

LMDB maps its file. Each page that was read counts as memory of the process until the system needs it, which may be
never. So the memory of a node seems to grow with its database. The map is shared and read-only, so releasing a page
loses nothing: the next read finds it in the system's cache (1 to 2 µs for 16 pages).
"""

from __future__ import annotations

import ctypes
import functools
import mmap
import os
from pathlib import Path
from typing import Final

from evmesh.node.runtime.platform import system

RESIDENT_MAX: Final = 24 * 2**20
"""The limit for mapped files in bytes. Python and its libraries use about 14 MB of it."""
_MADV_DONTNEED: Final = 4


@functools.cache
def _libc() -> ctypes.CDLL | None:
    if not system.HAS_PROC:
        return None
    library = ctypes.CDLL(None, use_errno=True)
    library.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    return library


def mapped_bytes() -> int:
    """The bytes of mapped files that are in memory and count for this process; 0 if the system does not tell."""
    if not system.HAS_PROC:
        return 0
    return int(os.pread(_statm(os.getpid()), 256, 0).split()[2]) * mmap.PAGESIZE


@functools.cache
def _statm(pid: int) -> int:
    """The file stays open, because opening it takes much longer than reading it. A fork needs its own."""
    return os.open("/proc/self/statm", os.O_RDONLY)


def let_go(data_file: Path, resident_max: int) -> int:
    """Unmap the pages of ``data_file`` if this process holds more than ``resident_max`` bytes of mapped files.

    Returns the length of the map in bytes, or 0 if it did nothing. The map must not be moved meanwhile.
    """
    libc = _libc()
    if libc is None or mapped_bytes() <= resident_max:
        return 0
    name = os.fsencode(data_file)
    freed = 0
    with open("/proc/self/maps", "rb") as file:
        for line in file:
            fields = line.rstrip(b"\n").split(None, 5)
            # shared and not writable, so the pages have no changes of this process
            if len(fields) == 6 and fields[5] == name and fields[1] in (b"r--s", b"r-xs"):
                start, end = (int(bound, 16) for bound in fields[0].split(b"-"))
                if libc.madvise(start, end - start, _MADV_DONTNEED) == 0:
                    freed += end - start
    return freed
