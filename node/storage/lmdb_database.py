"""The database on disk: one LMDB environment in one directory.

LMDB is a copy-on-write B+ tree in a memory map. A commit writes new pages, syncs them, and then switches one of two
root pages. So if the process dies at any moment, the last commit is complete.

    write(durable=False) --> pending (memory) --with the next durable batch--> one LMDB transaction, synced

Each LMDB transaction is synced. Without the sync the disk could write a root page before the pages that it refers to,
and a power failure would then lose batches that were reported as durable. Batches that are not durable wait in memory,
which is faster than an LMDB transaction without sync, and just as safe.
"""

from __future__ import annotations

import errno
import fcntl
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from threading import Lock
from types import TracebackType
from typing import Any, Final, Self

import lmdb

from evmesh.node.runtime.platform import limits, mapped_files
from evmesh.node.storage import lmdb_pages
from evmesh.node.storage.database import (
    KEY_BYTES_MAX,
    Batch,
    DatabaseCorrupt,
    DatabaseError,
    DatabaseFull,
    DatabaseLocked,
    prefix_end,
)

MAP_BYTES: Final = 1 << 30
"""The initial size of the memory map. It doubles when it is full. The file itself only grows with its content."""
MAP_BYTES_MAX: Final = 1 << 44
PENDING_BYTES_MAX: Final = 8 << 20
"""When the batches in memory are larger than this, they are written."""
PORTION: Final = 256
"""The number of pairs that ``iterate`` reads at once."""
READERS_MAX: Final = 512
ENTRIES_BETWEEN_LOOKS: Final = 64
"""After so many entries or pages were read or written, the database looks whether too much of it is in memory.

In a large database each entry brings some 100 KB of the map into memory.
"""
GROWTH_BYTES_MIN: Final = 4 << 20
"""The database releases pages again only if so many more bytes are mapped than after the last release.

Large libraries such as LLVM keep a process above the limit for mapped files, so it would release pages at each look.
"""

_NO_SPACE: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.ENOMEM)


class LmdbDatabase:
    """A database in the directory ``path``, which only one process can use at a time.

    Raises DatabaseLocked if the database is already open, DatabaseCorrupt if the files are damaged.
    """

    def __init__(self, path: Path, map_size: int = MAP_BYTES, synced: bool = True) -> None:
        """``synced``: False: durable batches survive the end of the process, but not a power failure."""
        self._synced = synced
        self._path = path
        self._data_file = (path / lmdb_pages.DATA_FILE).resolve()  # the operating system lists the map by this name
        self._map = mapped_files.MappedFile(self._data_file)
        self._write_lock = Lock()
        self._map_lock = Lock()
        """Held during reads and while the map is replaced: LMDB must not remap the file during a read."""
        self._pending: dict[bytes, bytes | None] = {}
        self._pending_bytes = 0
        self._last_page = -1
        self._entries_used = 0
        """Since the last look at how much of the map is in memory."""
        self._mapped_after_release = 0
        path.mkdir(parents=True, exist_ok=True)
        self._lock_file = _lock_directory(path)
        try:
            self._environment: Any = _open(path, map_size, synced)
        except BaseException:
            os.close(self._lock_file)
            raise
        self._page_size: int = self._environment.stat()["psize"]
        self._closed = False

    # --- reading ---

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        pending = self._pending
        if key in pending:
            return pending[key]
        with self._map_lock:
            self._check_open()
            try:
                with self._environment.begin() as transaction:
                    return self._read(transaction, key)
            except lmdb.Error as error:
                raise _database_error(error, self._path) from error

    def get_part(self, key: bytes, start: int, stop: int) -> bytes | None:
        """``value[start:stop]``, or None. The rest of the value is not copied."""
        with self._map_lock:
            self._check_open()
            pending = self._pending
            try:
                with self._environment.begin(buffers=True) as transaction:
                    value = pending[key] if key in pending else self._read(transaction, key)
                    return None if value is None else bytes(value[start:stop])
            except lmdb.Error as error:
                raise _database_error(error, self._path) from error

    def get_many(self, keys: Sequence[bytes], enough_bytes: int = sys.maxsize) -> list[bytes | None]:
        """The values in the order of ``keys``, all from the same moment. The list ends once it has ``enough_bytes``."""
        values: list[bytes | None] = []
        with self._map_lock:
            self._check_open()
            pending = self._pending
            try:
                with self._environment.begin() as transaction:
                    for key in keys:
                        value = pending[key] if key in pending else self._read(transaction, key)
                        values.append(value)
                        enough_bytes -= len(value or b"")
                        if enough_bytes <= 0:
                            break
            except lmdb.Error as error:
                raise _database_error(error, self._path) from error
        return values

    def _read(self, transaction: Any, key: bytes) -> bytes | None:
        value: bytes | None = transaction.get(key) if 0 < len(key) <= KEY_BYTES_MAX else None
        self._count_read(value)
        return value

    def _count_read(self, value: bytes | None) -> None:
        """Count a read, and release pages after many: clients, peers and pruning read faster than blocks come."""
        self._entries_used += 1 + len(value or b"") // self._page_size
        if self._entries_used >= ENTRIES_BETWEEN_LOOKS:
            self._let_go(mapped_files.RESIDENT_MAX)

    def iterate(self, prefix: bytes, start: bytes = b"", reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Yield pairs whose key has ``prefix``, from ``prefix + start`` on or, with ``reverse``, down from there."""
        position: bytes | None = prefix + start
        if reverse and not start:
            position = None  # start at the last key with this prefix
        while True:
            try:
                pairs, position = self._portion(prefix, position, reverse)
            except lmdb.Error as error:
                raise _database_error(error, self._path) from error
            yield from pairs
            if position is None:
                return

    def _portion(
        self, prefix: bytes, first: bytes | None, reverse: bool
    ) -> tuple[list[tuple[bytes, bytes]], bytes | None]:
        """Some pairs from ``first`` on, and the key to continue from, or None at the end.

        ``first`` is None for the last key with this prefix, with ``reverse``.
        """
        with self._map_lock:
            self._check_open()
            pairs: dict[bytes, bytes] = {}
            next_key: bytes | None = None
            with self._environment.begin() as transaction, transaction.cursor() as cursor:
                if reverse:
                    found, step = _seek_down(cursor, prefix, first), cursor.prev
                else:
                    found, step = cursor.set_range(first) if first else cursor.first(), cursor.next
                while found and (key := cursor.key()).startswith(prefix):
                    if len(pairs) == PORTION:
                        next_key = key
                        break
                    pairs[key] = value = cursor.value()
                    self._count_read(value)
                    found = step()

            def fits(key: bytes) -> bool:
                low, high = (next_key, first) if reverse else (first, next_key)
                if not key.startswith(prefix) or key == next_key:
                    return False
                return (low is None or key >= low) and (high is None or key <= high)

            self._add_pending(pairs, fits)
        return sorted(pairs.items(), reverse=reverse), next_key

    def _add_pending(self, pairs: dict[bytes, bytes], fits: Callable[[bytes], bool]) -> None:
        for key, value in self._pending.items():
            if fits(key):
                if value is None:
                    pairs.pop(key, None)
                else:
                    pairs[key] = value

    # --- writing ---

    def write(self, batch: Batch, durable: bool) -> None:
        """Apply the batch atomically. With ``durable``, this and all earlier batches are synced to disk on return."""
        with self._write_lock:
            self._check_open()
            entries = batch.entries
            if durable:
                pending = self._pending
                if pending:
                    if not pending.keys().isdisjoint(entries):
                        # Readers prefer a pending entry to a committed one, so it must never be the older one.
                        self._flush(pending)
                    entries = {**self._pending, **entries}
                self._flush(entries)
                return
            with self._map_lock:
                self._pending.update(entries)
            self._pending_bytes += sum(len(key) + len(value or b"") for key, value in entries.items())
            if self._pending_bytes > PENDING_BYTES_MAX:
                self._flush(self._pending)

    def _flush(self, entries: dict[bytes, bytes | None]) -> None:
        """Write all pending entries in one LMDB transaction."""
        if not entries:
            return
        ordered = sorted(entries.items())  # so that neighbouring keys use the same pages
        while True:
            try:
                with self._environment.begin(write=True) as transaction:
                    for start in range(0, len(ordered), ENTRIES_BETWEEN_LOOKS):
                        if start:  # the keys are sorted, so this write does not need the earlier pages again
                            self._let_go(resident_max=0)
                        _apply(transaction, ordered[start : start + ENTRIES_BETWEEN_LOOKS])
                break
            except lmdb.MapFullError:
                self._grow(sum(len(key) + len(value or b"") for key, value in ordered))
            except lmdb.Error as error:
                wanted = sum(len(key) + len(value or b"") for key, value in ordered)
                raise _database_error(error, self._path, wanted) from error
        last_page = self._environment.info()["last_pgno"]
        if last_page != self._last_page:
            # LMDB never writes pages that it allocates and frees in one transaction, so the file may be too short.
            lmdb_pages.extend_to_last_page(self._data_file, last_page, self._page_size)
            self._last_page = last_page
        self._pending, self._pending_bytes = {}, 0
        self._entries_used += len(ordered)
        if self._entries_used >= ENTRIES_BETWEEN_LOOKS:  # a look takes longer than a small write
            self._let_go(mapped_files.RESIDENT_MAX)

    def _let_go(self, resident_max: int) -> None:
        """Release the map's pages if this process has more than ``resident_max`` bytes of mapped files in memory.

        The caller holds a lock, so that LMDB does not move the map meanwhile.
        """
        self._entries_used = 0
        has_grown = mapped_files.mapped_bytes() >= self._mapped_after_release + GROWTH_BYTES_MIN
        if has_grown and self._map.let_go(resident_max):
            self._mapped_after_release = mapped_files.mapped_bytes()

    def _grow(self, batch_bytes: int) -> None:
        size = self._environment.info()["map_size"]
        wanted = max(2 * size, size + 4 * batch_bytes)
        if wanted > MAP_BYTES_MAX:
            raise DatabaseFull(errno.ENOSPC, f"the database would exceed {MAP_BYTES_MAX} bytes", str(self._path))
        with self._map_lock:
            self._map.forget_address()
            try:
                self._environment.set_mapsize(-(-wanted // lmdb_pages.GRANULE) * lmdb_pages.GRANULE)
            except (lmdb.Error, OSError) as error:
                raise DatabaseFull(errno.ENOMEM, f"cannot map {wanted} bytes: {error}", str(self._path)) from error

    # --- closing ---

    def close(self) -> None:
        """Write the pending entries and close the files. Does nothing if they are closed."""
        with self._write_lock:
            if self._closed:
                return
            try:
                if self._pending:
                    self._flush(self._pending)
            finally:
                with self._map_lock:
                    self._closed = True
                    self._map.forget_address()
                    if not self._synced:
                        self._environment.sync(True)
                    self._environment.close()
                    os.close(self._lock_file)

    def _check_open(self) -> None:
        if self._closed:
            raise DatabaseError(errno.EBADF, "the database is closed", str(self._path))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def _apply(transaction: Any, entries: list[tuple[bytes, bytes | None]]) -> None:
    """Store the entries in a write transaction. The value None deletes its key."""
    values = [entry for entry in entries if entry[1] is not None]
    if len(values) < len(entries):
        for key, value in entries:
            if value is None:
                transaction.delete(key)
    transaction.cursor().putmulti(values)


def _seek_down(cursor: Any, prefix: bytes, first: bytes | None) -> bool:
    """Move to ``first``, or to the next lower key; without ``first`` to the last key with this prefix."""
    above = prefix_end(prefix) if first is None else first
    if above is None or not cursor.set_range(above):
        return bool(cursor.last())
    return cursor.key() == first or bool(cursor.prev())


def _lock_directory(path: Path) -> int:
    """Lock the directory for this process. The operating system releases the lock when the process ends."""
    descriptor = os.open(path / "LOCK", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        holder = os.pread(descriptor, 32, 0).decode("ascii", "replace").strip() or "unknown"
        os.close(descriptor)
        if error.errno not in (errno.EWOULDBLOCK, errno.EACCES):
            raise
        raise DatabaseLocked(
            error.errno, f"the database is in use by another process (pid {holder})", str(path)
        ) from error
    os.ftruncate(descriptor, 0)
    os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
    return descriptor


def _open(path: Path, map_size: int, synced: bool) -> Any:
    try:
        lmdb_pages.check_file(path)
        environment = lmdb.open(
            bytes(path),  # lmdb refuses a str if the name is not in the locale's encoding
            map_size=-(-map_size // lmdb_pages.GRANULE) * lmdb_pages.GRANULE,
            max_readers=READERS_MAX,
            max_spare_txns=1,
            readahead=False,
            mode=0o700,
            sync=synced,
        )
    except lmdb.Error as error:
        raise _database_error(error, path) from error
    return environment


def _free_bytes(path: Path) -> int:
    """The number of bytes by which the data file can still grow, with the free disk space and the process's limit."""
    disk = os.statvfs(path)
    room = disk.f_bavail * disk.f_frsize
    limit = limits.file_bytes()
    if limit is not None:
        room = min(room, limit - (path / lmdb_pages.DATA_FILE).stat().st_size)
    return room


def _database_error(error: lmdb.Error, path: Path, wanted: int = 0) -> DatabaseError:
    """The DatabaseError for an error of LMDB. ``wanted``: the number of bytes to write."""
    code = getattr(error, "code", 0)
    no_space = isinstance(error, lmdb.DiskError) or code in _NO_SPACE or "No space left" in str(error)
    # LMDB reports a partial write to a full disk as an I/O error, so check the free space.
    if no_space or (wanted and _free_bytes(path) < 2 * wanted):
        return DatabaseFull(code or errno.ENOSPC, f"no room on the disk: {error}", str(path))
    corrupt = (lmdb.CorruptedError, lmdb.InvalidError, lmdb.PageNotFoundError, lmdb.PanicError)
    if isinstance(error, (*corrupt, lmdb.VersionMismatchError)):
        return DatabaseCorrupt(errno.EILSEQ, f"the database is damaged: {error}", str(path / lmdb_pages.DATA_FILE))
    return DatabaseError(code or errno.EIO, str(error), str(path))
