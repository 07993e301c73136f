"""A disk that loses what was not made durable, and that can fill up or corrupt data.

``SimulatedDisk`` outlives its node; each start of the node opens a ``SimulatedDatabase`` on it. A process crash
loses nothing that was written (the kernel has it). A power cut keeps everything up to the last durable write, and a
random number of the batches after it: batches are atomic and ordered, as in LMDB.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence

from evmesh.node.storage.database import Batch, DatabaseFull, MemoryDatabase


class SimulatedFile:
    """A file that grows at its end (``evmesh.node.storage.append_file``)."""

    def __init__(self) -> None:
        self._content = b""
        self._safe = 0
        """So many bytes certainly survive a power cut."""

    @property
    def size(self) -> int:
        """Size in bytes."""
        return len(self._content)

    def read(self) -> bytes:
        """The whole content."""
        return self._content

    def append(self, record: bytes) -> None:
        """Add a record."""
        self._content += record

    def replace(self, content: bytes | Iterable[bytes]) -> None:
        """Replace the whole content."""
        self._content = content if isinstance(content, bytes) else b"".join(content)
        self._safe = len(self._content)

    def close(self) -> None:
        """Nothing to release."""

    def cut_power(self, share: float) -> None:
        """Keep only this share of what was appended, even if that is half a record."""
        self._safe += int(share * (len(self._content) - self._safe))
        self._content = self._content[: self._safe]


class SimulatedDisk:
    """The stored pairs, and how to undo the writes that are not durable yet."""

    def __init__(self, capacity_bytes: int | None = None) -> None:
        self.capacity_bytes = capacity_bytes
        self.used_bytes = 0
        self.writes = 0
        self.has_refused = False
        """Whether a write ever failed because the disk was full."""
        self.pool_file = SimulatedFile()
        """Files other than the database."""
        self._stored = MemoryDatabase()
        self._undo: list[dict[bytes, bytes | None]] = []
        self._opened: SimulatedDatabase | None = None
        self.on_write: Callable[[Batch], None] = lambda batch: None
        """Called with each batch after it was written."""

    def open(self) -> SimulatedDatabase:
        """The database of one run of the node. Raises RuntimeError while another run holds it."""
        if self._opened is not None:
            raise RuntimeError("the database is open already: two processes on one directory")
        self._opened = SimulatedDatabase(self)
        return self._opened

    def release(self, database: SimulatedDatabase) -> None:
        """The run ended, by closing or by a crash; its database can no longer be used."""
        if self._opened is database:
            self._opened = None

    def crash(self) -> None:
        """The process dies; what it wrote remains."""
        if self._opened is not None:
            self._opened.sever()
        self._opened = None

    def cut_power(self, chance: random.Random) -> int:
        """The machine dies. Returns how many of the newest batches, none of them durable, were lost."""
        self.crash()
        share = chance.random()
        self.pool_file.cut_power(1 - share)
        lost = int(share * (len(self._undo) + 1))
        for _ in range(lost):
            self._apply(self._undo.pop())
        self._undo.clear()  # what is left is durable now
        return lost

    def write(self, batch: Batch, durable: bool) -> None:
        """Apply a batch. Raises DatabaseFull, with nothing written, when it would not fit."""
        before: dict[bytes, bytes | None] = {}
        growth = 0
        for key, value in batch.entries.items():
            old = self._stored.get(key)
            before[key] = old
            growth += 0 if value is None else len(key) + len(value)
            growth -= 0 if old is None else len(key) + len(old)
        if self.capacity_bytes is not None and growth > 0 and self.used_bytes + growth > self.capacity_bytes:
            self.has_refused = True
            raise DatabaseFull(f"disk full: {self.used_bytes} of {self.capacity_bytes} bytes used, {growth} more asked")
        self._stored.write(batch, durable)
        self.used_bytes += growth
        self.writes += 1
        self.on_write(batch)
        if durable:
            self._undo.clear()
        else:
            self._undo.append(before)

    def _apply(self, entries: dict[bytes, bytes | None]) -> None:
        batch = Batch()
        for key, value in entries.items():
            now = self._stored.get(key)
            self.used_bytes -= 0 if now is None else len(key) + len(now)
            self.used_bytes += 0 if value is None else len(key) + len(value)
            batch.entries[key] = value
        self._stored.write(batch, durable=True)

    @property
    def stored(self) -> MemoryDatabase:
        """The pairs as the running node reads them."""
        return self._stored


class SimulatedDatabase:
    """The database of one run of a node (see ``evmesh.node.storage.database.Database``)."""

    def __init__(self, disk: SimulatedDisk) -> None:
        self._disk = disk
        self._open = True

    def _reach(self) -> SimulatedDisk:
        if not self._open:
            raise RuntimeError("the database is closed")
        return self._disk

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        return self._reach().stored.get(key)

    def get_part(self, key: bytes, start: int, stop: int) -> bytes | None:
        """``value[start:stop]``, or None."""
        return self._reach().stored.get_part(key, start, stop)

    def get_many(self, keys: Sequence[bytes], enough_bytes: int = sys.maxsize) -> list[bytes | None]:
        """The values in the order of ``keys``. The list ends once it has ``enough_bytes``."""
        return self._reach().stored.get_many(keys, enough_bytes)

    def iterate(self, prefix: bytes, start: bytes = b"", reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Pairs whose key has ``prefix``, from ``prefix + start`` on; a snapshot."""
        return self._reach().stored.iterate(prefix, start, reverse)

    def write(self, batch: Batch, durable: bool) -> None:
        """Apply the batch atomically. Raises DatabaseFull."""
        self._reach().write(batch, durable)

    def close(self) -> None:
        """Sync and release; idempotent."""
        if self._open:
            self._disk.write(Batch(), durable=True)
            self._open = False
            self._disk.release(self)

    def sever(self) -> None:
        """The process died: no sync, and this handle can no longer be used."""
        self._open = False
