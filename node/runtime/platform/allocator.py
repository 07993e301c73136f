"""Makes the C library return free memory to the system. Only for glibc; does nothing with others.

Python uses malloc for values above 512 bytes, such as blobs, block bodies and LMDB's new pages. By default glibc has a
heap for each thread and only returns the end of a heap. A large value gets its own mapping, but each time one is freed,
glibc raises the size from which it does that, up to 32 MB. So after an hour a node holds tens of megabytes of free
memory. Fixed limits and a regular trim prevent that.
"""

from __future__ import annotations

import asyncio
import ctypes
import functools
from typing import Final

from evmesh.node.runtime.platform import system
from evmesh.node.runtime.workers import Workers

MMAP_THRESHOLD: Final = 2 * 1024 * 1024
"""Values of at least so many bytes get their own mapping, which is returned when they are freed.

Full blocks and their receipts are smaller. A node copies them several times, and each new mapping costs page faults.
"""
TRIM_THRESHOLD: Final = 4 * 1024 * 1024
"""So many free bytes can stay at the end of a heap. With fewer, each large answer needs new pages from the system."""
ARENAS_MAX: Final = 2
"""The number of heaps. Few are enough, because Python threads seldom allocate at the same time."""
GIVE_BACK_SECONDS: Final = 1
"""Each full block leaves megabytes free. If they stay for ten seconds, the peak of a node is 4 to 8 MB higher."""
_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_M_ARENA_MAX: Final = -8


@functools.cache
def _glibc() -> ctypes.CDLL | None:
    if not system.IS_LINUX:
        return None
    try:
        library = ctypes.CDLL(None)
        for name in ("gnu_get_libc_version", "mallopt", "malloc_trim"):
            getattr(library, name)
    except (AttributeError, OSError, TypeError):  # not glibc
        return None
    return library


def settle() -> bool:
    """Set the limits for this process and its forks. Returns whether the C library has them."""
    library = _glibc()
    if library is None:
        return False
    # mallopt returns 1 for success and fails only for invalid values
    limits = {_M_MMAP_THRESHOLD: MMAP_THRESHOLD, _M_TRIM_THRESHOLD: TRIM_THRESHOLD, _M_ARENA_MAX: ARENAS_MAX}
    return all(library.mallopt(option, value) for option, value in limits.items())


def give_back() -> bool:
    """Return the free pages in all heaps to the system. Takes about 5 ms for 60 MB. Returns whether there were any."""
    library = _glibc()
    return library is not None and bool(library.malloc_trim(0))


async def keep_giving_back(workers: Workers) -> None:
    """Call ``give_back`` in a worker regularly, until cancelled."""
    while _glibc() is not None:
        await asyncio.sleep(GIVE_BACK_SECONDS)
        await workers.run(give_back)
