"""Filters that clients poll. All filters share two event logs, one of blocks and one of transactions.

A filter is only a position in one of these logs, so it needs little memory, however much happens between two polls. It
is deleted if its client has not polled for five minutes, or if events that it has not read are no longer in the log.
Events that all filters have read are dropped. The log holds transactions as bytes, and only if a filter wants more than
their hashes, because Transaction objects would need tens of megabytes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Generic, TypeVar

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead, News
from evmesh.node.chain.logs import stored_block
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.block_lookup import INLINE_TRANSACTIONS_MAX, are_small
from evmesh.node.rpc.errors import LIMIT_EXCEEDED, RpcError, refused
from evmesh.node.rpc.log_criteria import LogCriteria
from evmesh.node.rpc.log_reader import LogReader
from evmesh.node.rpc.log_search import INLINE_POLL_BLOCKS_MAX
from evmesh.node.rpc.responses import EncodedList
from evmesh.node.rpc.work_lane import Deadline, WorkLane
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Header
from evmesh.node.types.transactions import Transaction, decode

BLOCKS_KEPT: Final = 4_096
TRANSACTIONS_KEPT: Final = 16_384
TRANSACTION_BYTES: Final = 4_096
"""A transaction takes one more place for each 4 KiB of its size, so that the log holds at most 64 MiB."""
TRIM_BLOCKS: Final = 16
TRIM_TRANSACTIONS: Final = 1_024
"""After so many new events, those that all filters have read are dropped."""

T = TypeVar("T")


class EventLog(Generic[T]):
    """The latest events, up to a weight of ``capacity``. Positions count all events since the node started."""

    def __init__(self, capacity: int, weigh: Callable[[T], int] = lambda item: 1) -> None:
        self._items: deque[T] = deque()
        self._room = capacity
        self._weigh = weigh
        self._end = 0

    @property
    def end(self) -> int:
        """The position of the next event."""
        return self._end

    def add(self, item: T) -> None:
        """Append an event; drop the oldest if there are too many."""
        self._items.append(item)
        self._end += 1
        self._room -= self._weigh(item)
        while self._room < 0:
            self._drop_oldest()

    def drop_before(self, position: int) -> None:
        """Drop the events before ``position``."""
        while self._items and self._end - len(self._items) < position:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self._room += self._weigh(self._items.popleft())

    def __len__(self) -> int:
        return len(self._items)

    def since(self, position: int) -> list[T] | None:
        """The events from ``position`` on, or None if some of them have been dropped."""
        missed = self._end - position
        if missed > len(self._items):
            return None
        return list(self._items)[len(self._items) - missed :]


@frozen
class BlockEvent:
    """A block that became canonical, or with ``removed`` was reverted by a reorganisation."""

    header: Header
    removed: bool


@frozen
class PendingEvent:
    """A transaction that entered the pool. ``raw`` and ``sender`` are None if no filter wants full transactions."""

    hash: Hash32
    raw: bytes | None
    sender: Address | None

    def weight(self) -> int:
        """A large transaction counts as several."""
        return 1 + len(self.raw or b"") // TRANSACTION_BYTES

    def transaction(self) -> Transaction | None:
        """The full transaction, if it was kept."""
        return None if self.raw is None or self.sender is None else decode(self.raw).sent_by(self.sender, self.raw)


@dataclass(slots=True)
class Filter:
    """A filter for logs (``criteria``), transactions (``pending``; ``full`` or hashes) or, without these, blocks."""

    position: int
    polled_ms: int
    criteria: LogCriteria | None = None
    pending: bool = False
    full: bool = False

    def advance(self, position: int, count: int) -> bool:
        """Pass the events that a poll has read from ``position`` on. False if another poll has got them meanwhile."""
        if self.position != position:
            return False
        self.position += count
        return True


class Filters:
    """All filters of the node by id."""

    def __init__(self, chain: Chain, pool: TxPool, runtime: Runtime, lane: WorkLane, limits: RpcLimits) -> None:
        self._chain = chain
        self._pool = pool
        self._clock = runtime.clock
        self._entropy = runtime.entropy
        self._lane = lane
        self._limits = limits
        self._blocks: EventLog[BlockEvent] = EventLog(BLOCKS_KEPT)
        self._transactions: EventLog[PendingEvent] = EventLog(TRANSACTIONS_KEPT, PendingEvent.weight)
        self._filters: dict[str, Filter] = {}
        self._pending_filters = 0
        self._full_filters = 0
        self._unsubscribe: Callable[[], None] = chain.feed.subscribe(self._on_news, NewHead)
        pool.on_added.append(self._on_added)

    def close(self) -> None:
        """Unsubscribe from the chain and the pool, and delete all filters."""
        self._unsubscribe()
        if self._on_added in self._pool.on_added:
            self._pool.on_added.remove(self._on_added)
        self._filters.clear()

    # --- events ---

    def _on_news(self, news: News) -> None:
        if isinstance(news, NewHead):
            for block in news.removed:
                self._blocks.add(BlockEvent(block.header, True))
            for block in news.added:
                self._blocks.add(BlockEvent(block.header, False))
            if self._blocks.end % TRIM_BLOCKS == 0:
                self._trim()

    def _on_added(self, tx: Transaction, local: bool) -> None:
        if not self._pending_filters:
            return
        full = self._full_filters > 0
        self._transactions.add(PendingEvent(tx.hash, tx.encode() if full else None, tx.sender if full else None))
        if self._transactions.end % TRIM_TRANSACTIONS == 0:
            self._trim()

    def _trim(self) -> None:
        """Delete idle filters and drop the events that all others have read."""
        self._delete_idle()
        blocks, transactions = self._blocks.end, self._transactions.end
        for each in self._filters.values():
            if each.pending:
                transactions = min(transactions, each.position)
            else:
                blocks = min(blocks, each.position)
        self._blocks.drop_before(blocks)
        self._transactions.drop_before(transactions)

    # --- creating and deleting ---

    def add(self, criteria: LogCriteria | None = None, *, pending: bool = False, full: bool = False) -> str:
        """Create a filter (see ``Filter``) and return its id. Raises RpcError if there are too many."""
        self._delete_idle()
        if len(self._filters) >= self._limits.filters_max:
            raise RpcError(LIMIT_EXCEEDED, f"too many filters (at most {self._limits.filters_max}); uninstall some")
        position = self._transactions.end if pending else self._blocks.end
        key = "0x1" + self._entropy(15).hex()
        self._filters[key] = Filter(position, self._clock.monotonic_ms(), criteria, pending, full)
        self._pending_filters += pending
        self._full_filters += full
        return key

    def _delete_idle(self) -> None:
        now_ms = self._clock.monotonic_ms()
        for key, each in list(self._filters.items()):
            if now_ms - each.polled_ms > self._limits.filter_idle_ms:
                self.remove(key)

    def remove(self, key: str) -> bool:
        """Delete a filter. False if there is none with this id."""
        deleted = self._filters.pop(key, None)
        if deleted is not None:
            self._pending_filters -= deleted.pending
            self._full_filters -= deleted.full
        return deleted is not None

    def __len__(self) -> int:
        return len(self._filters)

    def _find(self, key: str) -> Filter:
        found = self._filters.get(key)
        now_ms = self._clock.monotonic_ms()
        if found is None or now_ms - found.polled_ms > self._limits.filter_idle_ms:
            self.remove(key)
            raise refused("filter not found")
        found.polled_ms = now_ms
        return found

    def criteria(self, key: str) -> LogCriteria:
        """The criteria of a log filter. Raises RpcError for any other filter."""
        found = self._find(key)
        if found.criteria is None:
            raise refused("filter not found")
        return found.criteria

    # --- polling ---

    async def changes(self, key: str) -> list[Any]:
        """The filter's results since the last poll. Raises RpcError "filter not found"."""
        found = self._find(key)
        if found.pending:
            return await self._new_transactions(key, found)
        if found.criteria is not None:
            return await self._new_logs(key, found, found.criteria)
        blocks = self._unread(self._blocks, key, found)
        found.position += len(blocks)
        return [to_data(item.header.hash) for item in blocks if not item.removed]

    def _unread(self, log: EventLog[T], key: str, found: Filter) -> list[T]:
        """The events since the last poll. If some of them have been dropped, deletes the filter and raises RpcError."""
        events = log.since(found.position)
        if events is None:
            self.remove(key)
            raise refused("filter not found")
        return events

    async def _new_transactions(self, key: str, found: Filter) -> list[Any]:
        """The transactions since the last poll. As with logs, a failed poll loses nothing."""
        position, entered = found.position, self._unread(self._transactions, key, found)
        if not found.full:
            answer: list[Any] = [to_data(item.hash) for item in entered]
        elif len(entered) <= INLINE_TRANSACTIONS_MAX:
            answer = self._full_transactions(entered)
        else:
            answer = await self._lane.run(self._full_transactions, entered)
        return answer if found.advance(position, len(entered)) else []

    @staticmethod
    def _full_transactions(entered: list[PendingEvent]) -> list[Any]:
        transactions = (item.transaction() for item in entered)
        return [encoding.pending_transaction(tx) for tx in transactions if tx is not None]

    async def _new_logs(self, key: str, found: Filter, criteria: LogCriteria) -> list[Any]:
        """The logs since the last poll. The filter advances only after the search, so a failed poll loses nothing."""
        position, blocks = found.position, self._unread(self._blocks, key, found)
        enough = Deadline(self._clock, self._limits.call_time_ms // 2)
        if len(blocks) <= INLINE_POLL_BLOCKS_MAX and are_small(*(item.header for item in blocks)):
            answer, searched = self._logs(blocks, criteria, enough)
        else:
            answer, searched = await self._lane.run(self._logs, blocks, criteria, enough)
        return answer if found.advance(position, searched) else []

    def _logs(self, blocks: list[BlockEvent], criteria: LogCriteria, enough: Deadline) -> tuple[list[Any], int]:
        """Matching logs of new blocks, and those of reverted blocks again, with ``removed`` set.

        Also returns the number of blocks that it has searched. It stops early at half of the limit for logs, bytes or
        time, because the last block can add many more.
        """
        answer = EncodedList()
        database = self._chain.store.database
        reader, count, size = LogReader(database, criteria.wanted), 0, 0
        for searched, item in enumerate(blocks, 1):
            if criteria.may_match(item.header):
                logs, data_bytes, text = reader.read(stored_block(database, item.header), removed=item.removed)
                count, size = count + logs, size + data_bytes
                if logs:
                    answer.append(text)
            if 2 * count >= self._limits.logs_max or 2 * size >= self._limits.log_bytes_max or enough.passed():
                return answer, searched
        return answer, len(blocks)
