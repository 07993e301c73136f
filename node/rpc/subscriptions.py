"""eth_subscribe: sends new heads, logs and transactions to subscribed clients. websocket.py has the sockets.

    chain feed, pool ─▶ Broadcast ─▶ Session (a connection's subscriptions and its outbox) ─▶ socket

A header or transaction is encoded once for all subscribers. The outbox has a limit: when a client reads too slowly, the
node closes the connection instead of skipping notifications unnoticed.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Callable, Iterable
from enum import StrEnum
from typing import Final

import orjson

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead, News
from evmesh.node.chain.logs import stored_block
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.json_rpc import METHOD_NOT_FOUND
from evmesh.node.rpc import encoding
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.errors import LIMIT_EXCEEDED, RpcError, refused
from evmesh.node.rpc.log_criteria import LogCriteria, log_criteria
from evmesh.node.rpc.log_reader import LogReader
from evmesh.node.rpc.methods import Method, MethodTable
from evmesh.node.rpc.parameters import AnyJson, ParameterError, parse
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Block
from evmesh.node.types.transactions import Transaction

OUTBOX_MESSAGES_MAX: Final = 16_384
"""The logs of a block count as one message for each subscription: they all come before the client can read any."""
OUTBOX_BYTES_MAX: Final = 64 * 1024 * 1024
MESSAGE_OVERHEAD_BYTES: Final = 48
"""What Python needs for a waiting message besides its bytes."""
LOG_MESSAGE_BYTES_MIN: Final = 400
"""No notification of a log is shorter. So the size of the outbox also limits the number of logs."""
_ONE_LOG: Final = re.compile(rb"\{[^}]*\}")


class Topic(StrEnum):
    """The subscription types."""

    HEADS = "newHeads"
    LOGS = "logs"
    PENDING = "newPendingTransactions"
    SYNCING = "syncing"


@frozen
class Subscription:
    """A subscription: logs have ``criteria``; ``full`` selects transactions instead of hashes."""

    topic: Topic
    criteria: LogCriteria | None = None
    full: bool = False


class Outbox:
    """Messages that wait to be sent to a client, limited in number and bytes."""

    def __init__(self) -> None:
        self._groups: asyncio.Queue[list[bytes]] = asyncio.Queue()
        self._leaving: deque[bytes] = deque()
        self._bytes = 0
        self.overflowed = asyncio.Event()

    def put(self, message: bytes) -> None:
        """Add a message. If there is no room, set ``overflowed`` and drop this and all further messages."""
        self.put_together((message,))

    def put_together(self, messages: Iterable[bytes]) -> None:
        """As ``put``, for messages that count as one."""
        group: list[bytes] = []
        for message in messages:
            self._bytes += len(message) + MESSAGE_OVERHEAD_BYTES
            if self._groups.qsize() >= OUTBOX_MESSAGES_MAX or self._bytes > OUTBOX_BYTES_MAX:
                self.overflowed.set()
            if self.overflowed.is_set():
                return
            group.append(message)
        if group:
            self._groups.put_nowait(group)

    async def get(self) -> bytes:
        """Wait for the next message and remove it."""
        if not self._leaving:
            self._leaving.extend(await self._groups.get())
        message = self._leaving.popleft()
        self._bytes -= len(message) + MESSAGE_OVERHEAD_BYTES
        return message


class Session:
    """The subscriptions of a connection, and the methods eth_subscribe and eth_unsubscribe for it."""

    def __init__(self, runtime: Runtime, limits: RpcLimits) -> None:
        self.outbox = Outbox()
        self.subscriptions: dict[str, Subscription] = {}
        self._entropy = runtime.entropy
        self._subscriptions_max = limits.subscriptions_max

    @property
    def methods(self) -> dict[str, Method]:
        """A new table of its methods. Stored here, it would form a cycle that keeps the outbox in memory."""
        return METHODS.given(self)

    def add(self, wanted: Subscription) -> str:
        """Add a subscription and return its id. Raises RpcError if there are too many."""
        if len(self.subscriptions) >= self._subscriptions_max:
            raise RpcError(LIMIT_EXCEEDED, f"too many subscriptions (at most {self._subscriptions_max})")
        key = "0x1" + self._entropy(15).hex()
        self.subscriptions[key] = wanted
        return key

    def notify(self, key: str, result: bytes) -> None:
        """Send a notification to a subscription. ``result`` is JSON."""
        self.notify_all(key, (result,))

    def notify_all(self, key: str, results: Iterable[bytes]) -> None:
        """Send a notification for each result."""
        start = b'{"jsonrpc":"2.0","method":"eth_subscription","params":{"subscription":"%b","result":' % key.encode()
        self.outbox.put_together(start + result + b"}}" for result in results)


METHODS: Final = MethodTable()


@METHODS.method("eth_subscribe")
def subscribe(session: Session, topic: str, options: AnyJson = None) -> str:
    """Subscribe to new heads, logs, pending transactions or the sync status. Returns the subscription's id."""
    if topic not in Topic._value2member_map_:
        raise RpcError(METHOD_NOT_FOUND, f'no "{topic[:40]}" subscription in eth namespace')
    kind = Topic(topic)
    if kind is Topic.LOGS:
        return session.add(Subscription(kind, criteria=parse(log_criteria, {} if options is None else options, 1)))
    return session.add(Subscription(kind, full=parse(_full, options, 1)))


def _full(options: object) -> bool:
    """Parse whether to send transactions instead of hashes. Some clients send an object, which is ignored."""
    if options is None or isinstance(options, dict):
        return False
    if not isinstance(options, bool):
        raise ParameterError("expected a boolean")
    return options


@METHODS.method("eth_unsubscribe")
def unsubscribe(session: Session, key: str) -> bool:
    """End a subscription of this connection."""
    if session.subscriptions.pop(key, None) is None:
        raise refused("subscription not found")
    return True


class Broadcast:
    """Sends events of the chain and the pool to the subscriptions of all sessions."""

    def __init__(self, chain: Chain, pool: TxPool, syncing: Callable[[], object]) -> None:
        """``syncing`` returns the result of eth_syncing."""
        self._chain = chain
        self._pool = pool
        self._syncing = syncing
        self._was_syncing = False
        self._sessions: dict[int, Session] = {}
        self._next = 0
        self._unsubscribe: Callable[[], None] = chain.feed.subscribe(self._on_news, NewHead)
        pool.on_added.append(self._on_added)

    def close(self) -> None:
        """Unsubscribe from the chain and the pool."""
        self._unsubscribe()
        if self._on_added in self._pool.on_added:
            self._pool.on_added.remove(self._on_added)
        self._sessions.clear()

    def join(self, session: Session) -> Callable[[], None]:
        """Start sending events to ``session``. Returns a function that ends this."""
        key = self._next
        self._next += 1
        self._sessions[key] = session

        def leave() -> None:
            self._sessions.pop(key, None)

        return leave

    def _subscribers(self, topic: Topic) -> list[tuple[Session, str, Subscription]]:
        return [
            (session, key, wanted)
            for session in self._sessions.values()
            for key, wanted in session.subscriptions.items()
            if wanted.topic is topic
        ]

    def _on_news(self, news: News) -> None:
        if not isinstance(news, NewHead) or not self._sessions:
            return
        logs = self._subscribers(Topic.LOGS)
        for block in news.removed:
            self._notify_logs(logs, block, removed=True)
        heads = self._subscribers(Topic.HEADS)
        for block in news.added:
            if heads:
                answer = orjson.dumps(encoding.header(block.header))
                for session, key, _ in heads:
                    session.notify(key, answer)
            self._notify_logs(logs, block, removed=False)
        self._notify_syncing()

    def _notify_syncing(self) -> None:
        """Notify subscribers when the sync starts or ends. It is enough to check this at every new block."""
        subscribers = self._subscribers(Topic.SYNCING)
        if not subscribers:
            return
        facts = self._syncing()
        if bool(facts) == self._was_syncing:
            return
        self._was_syncing = bool(facts)
        answer = orjson.dumps({"syncing": True, "status": facts} if facts else False)
        for session, key, _ in subscribers:
            session.notify(key, answer)

    def _notify_logs(self, subscribers: list[tuple[Session, str, Subscription]], block: Block, removed: bool) -> None:
        database, stored = self._chain.store.database, None
        for session, key, subscription in subscribers:
            criteria = subscription.criteria
            assert criteria is not None, "log subscriptions have criteria"
            if session.outbox.overflowed.is_set() or not criteria.may_match(block.header):
                continue
            stored = stored or stored_block(database, block.header)
            count, _, text = LogReader(database, criteria.wanted).read(
                stored, OUTBOX_BYTES_MAX // LOG_MESSAGE_BYTES_MIN, OUTBOX_BYTES_MAX // 2, removed
            )
            if count and not text:  # they would not fit even into an empty outbox
                session.outbox.overflowed.set()
            session.notify_all(key, (log[0] for log in _ONE_LOG.finditer(text)))

    def _on_added(self, tx: Transaction, local: bool) -> None:
        subscribers = self._subscribers(Topic.PENDING) if self._sessions else None
        if not subscribers:
            return
        tx_hash = orjson.dumps(to_data(tx.hash))
        full = orjson.dumps(encoding.pending_transaction(tx)) if any(s.full for _, _, s in subscribers) else tx_hash
        for session, key, subscription in subscribers:
            session.notify(key, full if subscription.full else tx_hash)
