"""Removes what LMDB's locks leave outside of a database's folder.

On macOS they are two named semaphores. Those of a killed process stay until the machine restarts, and once there are
10,000, no program gets a new one.
"""

from __future__ import annotations

import contextlib
from pathlib import Path


def release_locks(folder: Path) -> None:
    """Call this before deleting a folder with databases that no process has open."""
    import lmdb  # not at the top: each command imports this module, and few delete a database

    with contextlib.suppress(OSError):  # another process may be deleting the folder
        for lock_file in folder.rglob("lock.mdb"):
            with contextlib.suppress(lmdb.Error):  # the last process that closes a database removes its semaphores
                lmdb.open(bytes(lock_file.parent), readonly=True, create=False).close()
