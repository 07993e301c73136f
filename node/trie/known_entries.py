"""Remembers decoded entries of tries by root, so that blocks need not look up again what the last ones have read."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

ENTRIES_MAX: Final = 25_000
"""For all roots together, each of which also counts as one. With more, everything is forgotten."""
ENTRIES_AT_ROOT_MAX: Final = 10_000
ENTRIES_MOVED_MAX: Final = 1_024
"""Copying more to the next root takes longer than looking up the few that the next block needs."""


class KnownEntries:
    """Entries never become wrong, because a root stands for its content. Threads can share this."""

    __slots__ = ("_by_root", "_count")

    def __init__(self) -> None:
        self._by_root: dict[bytes, dict[Any, Any]] = {}
        self._count = 0

    def at(self, root: bytes) -> dict[Any, Any]:
        """The known entries of the trie with this root, for reading. ``add`` adds to them."""
        entries = self._by_root.get(root)
        if entries is None:
            entries = {}
            self._keep(root, entries)
        return entries

    def add(self, entries: dict[Any, Any], key: object, value: object) -> None:
        """Add an entry that was looked up to the result of ``at``."""
        if len(entries) >= ENTRIES_AT_ROOT_MAX:
            entries.clear()
        entries[key] = value
        self._count += 1

    def move(self, before: bytes, after: bytes, changes: Mapping[Any, Any]) -> None:
        """Know at the root ``after`` what is known at ``before``, with these changes: all that differ between both."""
        entries = self._by_root.get(before)
        if entries is None or len(entries) > ENTRIES_MOVED_MAX:
            entries = {}
        if len(changes) <= ENTRIES_AT_ROOT_MAX:
            self._keep(after, {**entries, **changes})

    def _keep(self, root: bytes, entries: dict[Any, Any]) -> None:
        if self._count > ENTRIES_MAX:
            self._by_root = {}
            self._count = 0
        self._by_root[root] = entries
        self._count += 1 + len(entries)
