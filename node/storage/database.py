"""The protocol of databases: sorted keys and atomic batches.

``write`` applies all of a batch or nothing. With ``durable=True`` it returns only when the batch would survive a power
failure; a node relies on such a write before it tells others anything. Batches are applied in the order of the writes:
a durable batch never overtakes an earlier one that is not durable.
"""

from __future__ import annotations

import sys
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from typing import Final, Protocol

KEY_BYTES_MAX: Final = 511
"""LMDB's limit. Keys must not be empty."""


class DatabaseError(OSError):
    """The database cannot do the operation. The message says why."""


class DatabaseFull(DatabaseError):
    """The disk or the map is full. Nothing of the batch was written."""


class DatabaseLocked(DatabaseError):
    """The database is already open, in this or another process."""


class DatabaseCorrupt(DatabaseError):
    """The files are not a database, or parts of them are missing. ``filename``: the file with the data."""

    def message_with_advice(self) -> str:
        """The problem and what a user can do about it, for a database that belongs to one node."""
        alternative = "Or delete it if other nodes have the chain: the node then syncs from them"
        return f"{self.strerror}. Restore {self.filename} from a copy. {alternative}"


class Batch:
    """Changes that are applied together. A later entry for a key replaces an earlier one."""

    __slots__ = ("entries",)

    def __init__(self) -> None:
        self.entries: dict[bytes, bytes | None] = {}

    def put(self, key: bytes, value: bytes) -> None:
        """Set a value. Keys must have 1 to 511 bytes; otherwise raises ValueError."""
        if not 0 < len(key) <= KEY_BYTES_MAX:
            raise ValueError(f"a key has 1 to {KEY_BYTES_MAX} bytes, not {len(key)}")
        self.entries[key] = value

    def delete(self, key: bytes) -> None:
        """Delete ``key`` if it exists."""
        if not 0 < len(key) <= KEY_BYTES_MAX:
            raise ValueError(f"a key has 1 to {KEY_BYTES_MAX} bytes, not {len(key)}")
        self.entries[key] = None

    def merge(self, other: Batch) -> None:
        """Add all entries of ``other``, which replace those for the same keys."""
        self.entries.update(other.entries)

    def __len__(self) -> int:
        return len(self.entries)


class Database(Protocol):
    """Maps sorted keys to values. All threads can read, one at a time can write."""

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        ...

    def get_part(self, key: bytes, start: int, stop: int) -> bytes | None:
        """``value[start:stop]``, or None. The rest of the value is not copied."""
        ...

    def get_many(self, keys: Sequence[bytes], enough_bytes: int = sys.maxsize) -> list[bytes | None]:
        """The values in the order of ``keys``, all from the same moment. The list ends once it has ``enough_bytes``."""
        ...

    def iterate(self, prefix: bytes, start: bytes = b"", reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Yield pairs whose key has ``prefix``, from ``prefix + start`` on or, with ``reverse``, down from there.

        It reads some pairs at a time, so it may or may not yield what a write adds or changes meanwhile. All other
        pairs are yielded once and in order.
        """
        ...

    def write(self, batch: Batch, durable: bool) -> None:
        """Apply the batch atomically. With ``durable``, this batch and all earlier ones survive a power failure.

        Raises DatabaseFull. Then nothing of the batch was written.
        """
        ...

    def close(self) -> None:
        """Close the files. Does nothing if they are closed."""
        ...


def prefix_end(prefix: bytes) -> bytes | None:
    """The first key after all keys with ``prefix``, or None if there is none."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes((stripped[-1] + 1,)) if stripped else None


class MemoryDatabase:
    """A database in memory, for tests and simulation."""

    def __init__(self) -> None:
        self._values: dict[bytes, bytes] = {}
        self._tables: dict[int, dict[bytes, None]] = {}
        """The keys by their first byte, which is the prefix in our schema. Sorted when ``iterate`` needs it."""
        self._sorted: dict[int, list[bytes]] = {}

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        return self._values.get(key)

    def get_part(self, key: bytes, start: int, stop: int) -> bytes | None:
        """``value[start:stop]``, or None."""
        value = self._values.get(key)
        return None if value is None else value[start:stop]

    def get_many(self, keys: Sequence[bytes], enough_bytes: int = sys.maxsize) -> list[bytes | None]:
        """The values in the order of ``keys``. The list ends once it has ``enough_bytes``."""
        values = []
        for value in map(self._values.get, keys):
            values.append(value)
            enough_bytes -= len(value or b"")
            if enough_bytes <= 0:
                break
        return values

    def iterate(self, prefix: bytes, start: bytes = b"", reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Yield pairs whose key has ``prefix``, from ``prefix + start``, as they are at the time of the call."""
        bound = prefix + start
        keys: list[bytes] = []
        for first in (prefix[0],) if prefix else sorted(self._tables):
            table = self._sorted_table(first)
            end = prefix_end(prefix)
            low = bisect_left(table, prefix)
            high = len(table) if end is None else bisect_left(table, end)
            if start and reverse:
                high = min(high, bisect_right(table, bound))
            elif start:
                low = max(low, bisect_left(table, bound))
            keys += table[low:high]
        if reverse:
            keys.reverse()
        return iter([(key, self._values[key]) for key in keys])

    def _sorted_table(self, first: int) -> list[bytes]:
        table = self._sorted.get(first)
        if table is None:
            table = self._sorted[first] = sorted(self._tables.get(first, ()))
        return table

    def write(self, batch: Batch, durable: bool) -> None:
        """Apply the batch. ``durable`` has no effect."""
        values = self._values
        for key, value in batch.entries.items():
            if value is not None:
                if key not in values:
                    self._tables.setdefault(key[0], {})[key] = None
                    self._sorted.pop(key[0], None)
                values[key] = value
            elif values.pop(key, None) is not None:
                del self._tables[key[0]][key]
                self._sorted.pop(key[0], None)

    def close(self) -> None:
        """Do nothing."""
