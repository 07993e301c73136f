"""The memory of seen transactions."""

from __future__ import annotations

from types import SimpleNamespace

from evmesh.node.protocols.seen_transactions import SEEN_MAX, SEEN_MS, SeenTransactions
from tests.unit.execution.world import World
from tests.unit.txpool.pool_world import pool_on


def test_the_last_hashes_always_count_as_seen() -> None:
    seen = SeenTransactions(pool_on(World()), SimpleNamespace(monotonic_ms=lambda: 1), SEEN_MS)
    hashes = [number.to_bytes(32) for number in range(3 * SEEN_MAX + 1000)]
    for start in range(0, len(hashes), 1000):
        seen.add_all(hashes[start : start + 1000])
    assert seen.unknown(hashes[:1]) == hashes[:1]
    assert not seen.unknown(hashes[-SEEN_MAX:])
