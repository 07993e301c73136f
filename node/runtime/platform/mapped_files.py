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


class MappedFile:
    """A file that this process has mapped. Call ``forget_address`` before the map is moved or closed."""

    def __init__(self, path: Path) -> None:
        self._name = os.fsencode(path)
        self._regions: list[range] = []
        """Kept, because reading the list of all maps takes a millisecond."""

    def let_go(self, resident_max: int) -> int:
        """Unmap the file's pages if this process holds more than ``resident_max`` bytes of mapped files.

        Returns the length of the map in bytes, or 0 if it did nothing. The map must not be moved meanwhile.
        """
        libc = _libc()
        if libc is None or mapped_bytes() <= resident_max:
            return 0
        # if there were several maps, look again: other code made one of them, and may have closed it since
        if len(self._regions) != 1:
            self._regions = _regions_of(self._name)
        return sum(len(each) for each in self._regions if libc.madvise(each.start, len(each), _MADV_DONTNEED) == 0)

    def forget_address(self) -> None:
        """Look for the map again next time. Releasing pages at an old address would erase whatever is there now."""
        self._regions = []


def _regions_of(name: bytes) -> list[range]:
    """The addresses of a file's maps that are shared and not writable. Their pages have no changes of this process."""
    regions = []
    with open("/proc/self/maps", "rb") as file:
        for line in file:
            fields = line.rstrip(b"\n").split(None, 5)
            if len(fields) == 6 and fields[5] == name and fields[1] in (b"r--s", b"r-xs"):
                start, end = fields[0].split(b"-")
                regions.append(range(int(start, 16), int(end, 16)))
    return regions
