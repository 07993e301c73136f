"""A cache of limited size, used by all rooms."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, Generic, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class BoundedCache(Generic[K, V]):
    """Keeps the entries that were used last, between half and all of ``entries_max``. Values must not be None.

    If the sizes of entries differ much, ``weigh`` returns for each how many entries it counts as. The newest entry is
    kept, however large. Older ones are dropped if the sum would exceed ``entries_max``.

    The cache has two generations. When the young one is full, the old one is dropped; a hit in the old one moves the
    entry to the young one. Each step is a single dict operation, so threads can share a cache. At worst it drops an
    entry too early.
    """

    __slots__ = ("_half", "_old", "_old_weight", "_weigh", "_weight", "_young")

    def __init__(self, entries_max: int, weigh: Callable[[V], int] | None = None) -> None:
        self._half = max(entries_max // 2, 1)
        self._weigh = weigh
        self._weight = 0
        """The weight of the young generation. Entries that were replaced or dropped still count."""
        self._old_weight = 0
        self._young: dict[K, V] = {}
        self._old: dict[K, V] = {}

    def get(self, key: K) -> V | None:
        """The value, or None if it is not in the cache."""
        value = self._young.get(key)
        if value is None:
            value = self._old.get(key)
            if value is not None:
                self.put(key, value)
        return value

    def peek(self, key: K) -> V | None:
        """As ``get``, but this does not count as a use."""
        value = self._young.get(key)
        return self._old.get(key) if value is None else value

    def unknown(self, keys: Iterable[K]) -> list[K]:
        """Those of the keys that have no entry. This does not count as a use of the others."""
        young, old = self._young, self._old
        return [key for key in keys if key not in young and key not in old]

    @property
    def recent(self) -> dict[K, V]:
        """Some entries, among them those used last, for quick reading. Look up others with ``get``."""
        return self._young

    @property
    def older(self) -> dict[K, V]:
        """The other entries. Reading them here does not count as a use."""
        return self._old

    def put(self, key: K, value: V) -> None:
        """Add or replace a value."""
        young = self._young
        if self._weigh is None:
            if len(young) >= self._half:
                self._old = young
                self._young = young = {}
        else:
            weight = self._weigh(value)
            self.make_room(weight)
            self._weight += weight
            young = self._young
        young[key] = value

    def make_room(self, weight: int = 1) -> None:
        """Evict entries for a value of this weight. Call it before making a large value, to keep the peak low."""
        young = self._young
        if young and (len(young) if self._weigh is None else self._weight) + weight > self._half:
            self._old, self._old_weight, self._young, self._weight = young, self._weight, {}, 0
        if self._old_weight + self._weight + weight > 2 * self._half:
            self._old, self._old_weight = {}, 0

    def put_all(self, values: Mapping[Any, V]) -> None:
        """Add many values; of more than half of ``entries_max`` the last ones. Not for caches with ``weigh``."""
        assert self._weigh is None, "a cache with weights needs put"
        if len(self._young) + len(values) > self._half:
            self._old, self._young = self._young, {}
            if len(values) > self._half:
                values = dict(islice(values.items(), len(values) - self._half, None))
        self._young.update(values)

    def drop(self, key: K) -> None:
        """Remove an entry if it exists."""
        self._young.pop(key, None)
        self._old.pop(key, None)

    def __len__(self) -> int:
        """The number of entries. Entries in both generations count twice."""
        return len(self._young) + len(self._old)
