"""Remembers the transactions that a node has seen, so that it does not fetch or check them again too soon."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.clock import Clock
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolCode, PoolRejected
from evmesh.node.types.transactions import Transaction

SEEN_MAX: Final = 16_384
SEEN_MS: Final = 30_000
"""A hash counts as seen for this time, even if a block has removed the transaction from the pool."""
_NO_ROOM: Final = (PoolCode.POOL_FULL, PoolCode.UNDERPRICED)


class SeenTransactions:
    """Hashes count as seen for ``kept_ms``. Those that found no room count for SEEN_MS while the pool is half full."""

    def __init__(self, pool: TxPool, clock: Clock, kept_ms: int) -> None:
        self.kept_ms = kept_ms
        self._pool = pool
        self._clock = clock
        # hash -> when. Twice the size, because a cache may drop half of its entries at once.
        self._seen: BoundedCache[Hash32, int] = BoundedCache(2 * SEEN_MAX)
        self._no_room: BoundedCache[Hash32, int] = BoundedCache(SEEN_MAX)  # hash -> when it was refused or evicted
        pool.on_evicted.append(self._on_no_room)

    def add(self, tx_hash: Hash32) -> None:
        """Note that the node has seen a transaction now."""
        self._seen.put(tx_hash, self._clock.monotonic_ms())

    def add_all(self, hashes: Iterable[Hash32]) -> None:
        """As ``add``, for many."""
        self._seen.put_all(dict.fromkeys(hashes, self._clock.monotonic_ms()))

    def unknown(self, hashes: Iterable[Hash32]) -> list[Hash32]:
        """Those that are not in the pool, and were not seen lately."""
        now_ms = self._clock.monotonic_ms()
        unknown = _not_since(self._seen, now_ms - self.kept_ms, self._pool.unknown(hashes))
        if self._no_room and self._pool.is_half_full:
            # peers announce refused transactions often; fetching them each time would leave no time for blocks
            return _not_since(self._no_room, now_ms - SEEN_MS, unknown)
        return unknown

    def on_refused(self, tx: Transaction, refusal: PoolRejected) -> None:
        """The pool has refused a peer's transaction."""
        if refusal.code in _NO_ROOM:
            self._on_no_room(tx)

    def _on_no_room(self, tx: Transaction) -> None:
        self._no_room.put(tx.hash, self._clock.monotonic_ms())


def _not_since(times: BoundedCache[Hash32, int], since_ms: int, hashes: Iterable[Hash32]) -> list[Hash32]:
    """The hashes that ``times`` has not recorded after ``since_ms``."""
    time_of = times.get
    return [tx_hash for tx_hash in hashes if (time_ms := time_of(tx_hash)) is None or time_ms <= since_ms]
