"""A file that only grows. Its content survives the end of the process, but not always a power failure.

LMDB syncs each commit to the disk, which is too slow for data that may be lost in a power failure.
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Protocol


class AppendFile(Protocol):
    """A file with appended records. After a power failure the end may be missing, even in the middle of a record."""

    @property
    def size(self) -> int:
        """The size in bytes."""
        ...

    def read(self) -> bytes:
        """The whole content."""
        ...

    def append(self, record: bytes) -> None:
        """Add a record. If that fails, raises OSError and adds nothing."""
        ...

    def replace(self, content: bytes | Iterable[bytes]) -> None:
        """Replace the whole content in one step. If that fails, raises OSError and keeps the old content.

        Long content can come record by record, so that it is never in memory as a whole.
        """
        ...

    def close(self) -> None:
        """Close the file. Does nothing if it is closed."""
        ...


class DiskFile:
    """A file on disk, created if missing. Only its owner can read it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file = self._open()
        self._size = os.fstat(self._file).st_size

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)

    @property
    def size(self) -> int:
        """The size in bytes."""
        return self._size

    def read(self) -> bytes:
        """The whole content."""
        return self._path.read_bytes()

    def append(self, record: bytes) -> None:
        """Add a record. If that fails, raises OSError and adds nothing."""
        written = os.write(self._file, record)
        if written < len(record):  # a full disk takes a part of the record
            os.ftruncate(self._file, self._size)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self._path))
        self._size += written

    def replace(self, content: bytes | Iterable[bytes]) -> None:
        """Replace the whole content in one step. If that fails, raises OSError and keeps the old content."""
        records = iter([content] if isinstance(content, bytes) else content)
        first = next(filter(None, records), None)
        if first is None:
            os.ftruncate(self._file, 0)
            self._size = 0
            return
        fresh = self._path.with_name(self._path.name + ".new")
        try:
            with fresh.open("wb") as file:
                file.write(first)
                file.writelines(records)
                size = file.tell()
            fresh.chmod(0o600)
            fresh.replace(self._path)
        except OSError:
            with contextlib.suppress(OSError):
                fresh.unlink()
            raise
        self.close()
        self._file = self._open()
        self._size = size

    def close(self) -> None:
        """Close the file. Does nothing if it is closed."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
