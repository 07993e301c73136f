"""A database that one process writes while others read it: an LMDB environment without evmesh's lock.

Each write is synced before it returns, so readers never see data that a power failure can remove. Values never change.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

import lmdb

from evmesh.node.runtime.platform.cache_folder import locked
from evmesh.node.storage import lmdb_pages
from evmesh.node.storage.database import DatabaseError

MAP_BYTES: Final = 1 << 34
"""The size of the address space. It is fixed, because all processes need the same value.

The file only grows with its content.
"""
READERS_MAX: Final = 512
TURN_FILE: Final = "turn"
_OPEN: Final[WeakValueDictionary[Path, Any]] = WeakValueDictionary()
"""The open environments of this process by folder, because LMDB must not open one twice."""


class SharedDatabase:
    """The database in a folder. Raises DatabaseError if it cannot be opened."""

    def __init__(self, path: Path, writable: bool = False, check: bool = True) -> None:
        """``writable``: create the database if it does not exist. ``check``: refuse a truncated file."""
        self._path = path.resolve()
        self._environment: Any = _OPEN.get(self._path)
        if self._environment is not None:
            return
        try:
            if writable:
                path.mkdir(mode=0o700, parents=True, exist_ok=True)
            environment = lmdb.open(
                bytes(path), map_size=MAP_BYTES, readonly=not writable, create=writable, max_readers=READERS_MAX
            )
            if check:
                lmdb_pages.check_opened(environment, path)
        except (lmdb.Error, OSError) as error:
            raise DatabaseError(f"{path} cannot be opened: {getattr(error, 'strerror', None) or error}") from None
        self._environment = _OPEN[self._path] = environment

    def _begin(self, write: bool = False) -> Any:
        """A transaction of LMDB."""
        if self._environment is None:
            raise DatabaseError(f"{self._path} is closed")
        return self._environment.begin(write=write)

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        try:
            with self._begin() as transaction:
                value: bytes | None = transaction.get(key)
                return value
        except lmdb.Error as error:
            raise DatabaseError(f"{self._path} cannot be read: {error}") from None

    def items(self) -> dict[bytes, bytes]:
        """All values by their keys."""
        try:
            with self._begin() as transaction:
                return dict(transaction.cursor())
        except lmdb.Error as error:
            raise DatabaseError(f"{self._path} cannot be read: {error}") from None

    def add(self, values: Mapping[bytes, bytes]) -> None:
        """Write the values durably, all or none. Existing keys keep their values."""
        try:
            with self._begin(write=True) as transaction:
                for key, value in values.items():
                    transaction.put(key, value, overwrite=False)
        except lmdb.Error as error:
            raise DatabaseError(f"{self._path} cannot be written: {error}") from None

    def copy(self, folder: Path) -> None:
        """Copy the current content of the database to an empty folder."""
        folder.mkdir(mode=0o700, parents=True)
        try:
            self._environment.copy(bytes(folder), compact=True)
        except (lmdb.Error, OSError) as error:
            raise DatabaseError(f"{self._path} cannot be copied: {error}") from None

    def close(self) -> None:
        """Release the files, unless other objects of this process use them."""
        self._environment = None


@contextmanager
def taking_turns(path: Path, check: bool = False) -> Iterator[SharedDatabase]:
    """Open a database that several processes write, one process at a time. Raises DatabaseError.

    On macOS a killed writer keeps LMDB's lock until all processes have closed the database. So none keeps it open.
    ``check``: refuse a truncated file. The check may read the whole file, so ask for it only at a network's start.
    """
    with locked(path / TURN_FILE), closing(SharedDatabase(path, writable=True, check=check)) as database:
        yield database
