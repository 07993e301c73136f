"""Gossip: a message that one node publishes reaches all nodes. Each node checks it before it forwards it.

    publish ──push──▶ every peer ──▶ inbox ──▶ handler: ACCEPT ──▶ peers that the sender does not reach: push
                                                               │    (or announce, if it is large)
                                                               └──▶ the others: announce, a little later, many at once

The neighbour lists that peers exchange tell whom a sender reaches. So if all nodes are connected, no message is pushed
twice, and the late announcements (20 bytes for each message) replace what a bad connection has lost. A node fetches a
missing message from a peer that announced it, and from the next one if that does not send it.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from evmesh.node.p2p import scoring
from evmesh.node.p2p.fetch_table import FetchBounds, FetchTable
from evmesh.node.p2p.identity import NodeId, short
from evmesh.node.p2p.inbox import Letter, TopicInbox
from evmesh.node.p2p.peer import Peer
from evmesh.node.p2p.verdict import Handler, QuickHandler, Verdict, VerdictKind
from evmesh.node.p2p.wire import (
    IDS_MAX,
    PAYLOAD_BYTES_MAX,
    Announce,
    Direct,
    Fetch,
    MessageId,
    Push,
    encode,
    message_id,
)
from evmesh.node.runtime.clock import Clock
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.turn import Turn
from evmesh.node.runtime.wakeup import Wakeup
from evmesh.node.telemetry.logs import Log

PUSH_BYTES_MAX: Final = 2048
"""Smaller payloads are pushed when they are forwarded, larger ones announced."""
ENTRIES_MAX: Final = 16_384
"""The maximum number of known messages."""
STORED_BYTES_MAX: Final = 32 * 1024 * 1024
STORED_MS: Final = 8_000
"""How long, and up to which total size, accepted messages are kept for peers that fetch them."""
IGNORED_MAX: Final = 4096
FETCHES: Final = FetchBounds(keys_max=4096, keys_per_peer_max=1024, asked_per_peer_max=256, answer_ms=1000)
TICK_MS: Final = 200
"""The time between late announcements, and between checks for overdue fetches."""


class _State(Enum):
    PENDING = 0
    ACCEPTED = 1
    REJECTED = 2


@dataclass(slots=True)
class _Entry:
    topic: str
    state: _State
    known_by: dict[NodeId, None] = field(default_factory=dict)
    payload: bytes | None = None
    at_ms: int = 0


class Gossip:
    """The topics of one node."""

    def __init__(self, clock: Clock, log: Log, score: Callable[[NodeId, int, str], None]) -> None:
        self._clock = clock
        self._log = log
        self._score = score
        self._peers: dict[NodeId, Peer] = {}
        self._handlers: dict[str, Handler] = {}
        self._quick: dict[str, QuickHandler] = {}
        self._inboxes: dict[str, TopicInbox] = {}
        self._entries: OrderedDict[MessageId, _Entry] = OrderedDict()
        self._stored: deque[MessageId] = deque()
        self._stored_bytes = 0
        self._ignored: OrderedDict[MessageId, None] = OrderedDict()
        self._missing = FetchTable(FETCHES)
        self._recent: deque[MessageId] = deque(maxlen=ENTRIES_MAX)  # accepted since the last late announcements
        self._tick_ms = 0
        """When the first of the recent messages was accepted."""
        self._work = Wakeup()
        self._scope: TaskScope | None = None

    # --- what the node above calls ---

    def subscribe(self, topic: str, handler: Handler, quick: QuickHandler | None = None) -> None:
        """Call ``await handler(peer, payload)`` for each gossip or direct message of the topic, one at a time.

        ``quick(peer, payload)`` is called first, as soon as the message is read. What it leaves waits for the handler.
        """
        assert topic not in self._handlers, f"topic {topic} has a handler"
        self._handlers[topic] = handler
        if quick is not None:
            self._quick[topic] = quick
        self._inboxes[topic] = TopicInbox()
        if self._scope is not None:
            self._scope.spawn(self._judge(topic), f"topic {topic}")

    def publish(self, topic: str, payload: bytes, others: Collection[NodeId] = ()) -> MessageId:
        """Push a message to all peers except ``others``, which get it in parts. Publishing again pushes it again."""
        assert len(payload) <= PAYLOAD_BYTES_MAX, "payload too big"
        name = message_id(topic, payload)
        encoded = b""
        entry = self._accept(name, topic, payload)
        for node_id, peer in self._peers.items():
            if node_id in others:
                entry.known_by[node_id] = None
            else:
                encoded = encoded or encode(Push(topic, payload))
                peer.outbox.put_topic(topic, encoded)
        return name

    def send(self, node_id: NodeId, topic: str, payload: bytes) -> bool:
        """Send a message to the topic's handler at one peer, which does not forward it. False if not connected."""
        assert len(payload) <= PAYLOAD_BYTES_MAX, "payload too big"
        peer = self._peers.get(node_id)
        if peer is None:
            return False
        peer.outbox.put_topic(topic, encode(Direct(topic, payload)))
        return True

    def expect(self, node_id: NodeId, name: MessageId) -> None:
        """Do not fetch a message for now, because a peer sends it in parts."""
        self._missing.expect(name, node_id, self._clock.monotonic_ms())
        self._work.ring()

    def fetch(self, node_id: NodeId, topic: str, name: MessageId) -> None:
        """Fetch a whole message, because the node could not complete the parts that a peer sent.

        That peer may have lied about the id. So the node first asks other peers that have announced it.
        """
        self._missing.give_up(name, node_id)
        peer = self._peers.get(node_id)
        if peer is not None:
            self.on_announce(peer, Announce(topic, (name,)))
        self._ask_all()

    def complete(self, node_id: NodeId, topic: str, payload: bytes) -> bool:
        """Forward a valid message that a peer has sent in parts. False if it has also come whole."""
        name = message_id(topic, payload)
        self._missing.got(name)
        if name in self._entries:
            return False
        self._forward(topic, node_id, payload, name)
        return True

    # --- what the switch calls ---

    def start(self, scope: TaskScope) -> None:
        """Run the handlers and repeated announcements as tasks of ``scope``."""
        self._scope = scope
        scope.spawn(self._repair(), "gossip repair")
        for topic in self._handlers:
            scope.spawn(self._judge(topic), f"topic {topic}")

    def add_peer(self, peer: Peer) -> None:
        """Called when a session has begun."""
        self._peers[peer.node_id] = peer

    def remove_peer(self, node_id: NodeId) -> None:
        """Called when a session has ended. Other peers are asked for what this one has not sent."""
        self._peers.pop(node_id, None)
        self._missing.drop_peer(node_id)

    def on_push(self, peer: Peer, push: Push) -> None:
        """Called for a pushed message."""
        if push.topic not in self._handlers:
            return
        name = message_id(push.topic, push.payload)
        self._missing.got(name)
        entry = self._entries.get(name)
        if entry is not None:
            entry.known_by[peer.node_id] = None
            if entry.state is _State.REJECTED:
                self._score(peer.node_id, scoring.REJECTED, f"{push.topic}: passed on a message found false before")
            return
        self._receive(push.topic, peer.node_id, push.payload, name)

    def on_direct(self, peer: Peer, direct: Direct) -> None:
        """Called for a direct message."""
        if direct.topic in self._handlers:
            self._receive(direct.topic, peer.node_id, direct.payload, None)

    def on_announce(self, peer: Peer, announce: Announce) -> None:
        """Called when a peer announces messages."""
        if announce.topic not in self._handlers:
            return
        for name in announce.ids:
            entry = self._entries.get(name)
            if entry is not None:
                entry.known_by[peer.node_id] = None
            elif name not in self._ignored:
                self._missing.add(name, peer.node_id)
                self._work.ring()
        self._ask(peer)

    def _ask(self, peer: Peer) -> None:
        names = self._missing.ask(peer.node_id, self._clock.monotonic_ms(), IDS_MAX)
        if names:
            peer.send_control(Fetch(tuple(MessageId(name) for name in names)))

    def _ask_all(self) -> None:
        for node_id in self._missing.waiting():
            peer = self._peers.get(node_id)
            if peer is not None:
                self._ask(peer)

    def on_fetch(self, peer: Peer, fetch: Fetch) -> None:
        """Called when a peer requests messages. Pushes those that are still stored, within the peer's rate limit."""
        now_ms = self._clock.monotonic_ms()
        for name in fetch.ids:
            entry = self._entries.get(name)
            if entry is None or entry.payload is None:
                continue
            if not peer.limits["fetch_bytes"].take(now_ms, len(entry.payload)):
                self._score(peer.node_id, scoring.FLOODED, "fetches too much")
                return
            entry.known_by[peer.node_id] = None
            peer.outbox.put_topic(entry.topic, encode(Push(entry.topic, entry.payload)))

    # --- judging and forwarding ---

    def _receive(self, topic: str, sender: NodeId, payload: bytes, name: MessageId | None) -> None:
        """``name`` is None for a direct message, which is never forwarded."""
        quick = self._quick.get(topic)
        verdict = quick(sender, payload) if quick is not None else None
        if verdict is not None:
            self._settle(topic, sender, payload, name, verdict)
            return
        if name is not None:
            self._remember(name, topic, _State.PENDING).known_by[sender] = None
        for displaced in self._inboxes[topic].put(Letter(sender, payload, name)):
            if displaced.id is not None:
                self._entries.pop(displaced.id, None)  # not checked yet, so it may come again

    async def _judge(self, topic: str) -> None:
        inbox, handler = self._inboxes[topic], self._handlers[topic]
        turn = Turn(self._clock)
        while True:
            letter = await inbox.take()
            turn.begin_item()
            verdict = await handler(letter.peer, letter.payload)
            self._settle(topic, letter.peer, letter.payload, letter.id, verdict)
            if turn.is_over():
                await asyncio.sleep(0)

    def _settle(self, topic: str, sender: NodeId, payload: bytes, name: MessageId | None, verdict: Verdict) -> None:
        match verdict.kind:
            case VerdictKind.REJECT:
                if name is not None:
                    self._remember(name, topic, _State.REJECTED)
                self._score(sender, scoring.REJECTED, f"{topic}: {verdict.why}")
            case VerdictKind.IGNORE:
                if name is not None:
                    self._entries.pop(name, None)
                    self._ignored[name] = None
                    if len(self._ignored) > IGNORED_MAX:
                        self._ignored.popitem(last=False)
                if verdict.why:
                    self._log.debug("message ignored", topic=topic, peer=short(sender), why=verdict.why)
            case VerdictKind.ACCEPT:
                self._score(sender, scoring.ACCEPTED, "")
                if name is not None:
                    self._forward(topic, sender, payload, name)

    def _forward(self, topic: str, sender: NodeId, payload: bytes, name: MessageId) -> None:
        known_by = self._accept(name, topic, payload).known_by
        known_by[sender] = None
        source = self._peers.get(sender)
        reached = source.neighbours if source is not None else {}
        encoded = b""
        for node_id, peer in self._peers.items():
            if node_id not in known_by and node_id not in reached:
                if not encoded:
                    small = len(payload) < PUSH_BYTES_MAX
                    encoded = encode(Push(topic, payload) if small else Announce(topic, (name,)))
                peer.outbox.put_topic(topic, encoded)

    # --- memory ---

    def _remember(self, name: MessageId, topic: str, state: _State) -> _Entry:
        entry = self._entries.get(name)
        if entry is None:
            entry = self._entries[name] = _Entry(topic, state)
            if len(self._entries) > ENTRIES_MAX:
                self._unstore(self._entries.popitem(last=False)[1])
        entry.state = state
        self._ignored.pop(name, None)
        return entry

    def _accept(self, name: MessageId, topic: str, payload: bytes) -> _Entry:
        """Keep the message for peers that fetch it, and announce it with the next late announcements."""
        entry = self._remember(name, topic, _State.ACCEPTED)
        if not self._recent:
            self._tick_ms = self._clock.monotonic_ms()
            self._work.ring()
        self._recent.append(name)
        entry.at_ms = self._tick_ms
        if entry.payload is None:
            entry.payload = payload
            self._stored.append(name)
            self._stored_bytes += len(payload)
        while self._stored_bytes > STORED_BYTES_MAX:
            self._drop_oldest_stored()
        return entry

    def _drop_oldest_stored(self) -> None:
        entry = self._entries.get(self._stored.popleft())
        if entry is not None:
            self._unstore(entry)

    def _unstore(self, entry: _Entry) -> None:
        if entry.payload is not None:
            self._stored_bytes -= len(entry.payload)
            entry.payload = None
        entry.known_by.clear()

    # --- announcing late, fetching again ---

    async def _repair(self) -> None:
        while True:
            if self._recent or self._missing:
                await asyncio.sleep(TICK_MS / 1000)
                self._announce_recent()
                for failed in self._missing.overdue(self._clock.monotonic_ms()):
                    self._score(failed, scoring.UNDELIVERED, "announced but not delivered")
                self._ask_all()
            elif self._stored:
                # wake almost a tick late, to drop several messages at once
                await self._work.wait_at_most(self._oldest_expires_in_ms() + TICK_MS - 1)
            else:
                await self._work.wait()
            self._drop_expired()

    def _drop_expired(self) -> None:
        while self._stored and not self._oldest_expires_in_ms():
            self._drop_oldest_stored()

    def _oldest_expires_in_ms(self) -> int:
        """How much longer peers can fetch the oldest stored message. 0 if it is too old or gone."""
        oldest = self._entries.get(self._stored[0])
        if oldest is None or oldest.payload is None:
            return 0
        return max(0, oldest.at_ms + STORED_MS - self._clock.monotonic_ms())

    def _announce_recent(self) -> None:
        """Announce the latest messages to the peers that have not sent or announced them."""
        unknown: dict[tuple[NodeId, str], list[MessageId]] = {}
        for name in self._recent:
            entry = self._entries.get(name)
            if entry is not None and entry.payload is not None:
                for node_id in self._peers:
                    if node_id not in entry.known_by:
                        unknown.setdefault((node_id, entry.topic), []).append(name)
        self._recent.clear()
        for (node_id, topic), names in unknown.items():
            for start in range(0, len(names), IDS_MAX):
                announce = Announce(topic, tuple(names[start : start + IDS_MAX]))
                self._peers[node_id].outbox.put_topic(topic, encode(announce))
