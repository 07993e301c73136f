"""One connected peer: sends the messages in its outbox, reads its messages, and detects when it is silent."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from evmesh.node.p2p.identity import NodeId, short
from evmesh.node.p2p.outbox import Outbox, OutboxOverflow
from evmesh.node.p2p.pings import Pings
from evmesh.node.p2p.rate_limit import Rate, TokenBucket
from evmesh.node.p2p.session import Session, SessionBroken
from evmesh.node.p2p.wire import (
    Goodbye,
    HelloValue,
    MalformedMessage,
    Message,
    Ping,
    Pong,
    decode_frame,
    encode,
    frame_of,
)
from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.clock import Clock
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.transport import ConnectionLost

GOODBYE_MS: Final = 250
"""The time limit for sending a goodbye."""
THROTTLE_MS_MAX: Final = 1000

RATES: Final[dict[str, Rate]] = {
    "bytes": Rate(32 * 1024 * 1024, 64 * 1024 * 1024),  # above this rate, the node reads more slowly
    "control": Rate(50, 200),  # pings, pongs, neighbour lists; above this and the following rates: dropped, costs score
    "message": Rate(4000, 8000),  # pushed and direct messages
    "announce": Rate(10_000, 40_000),  # announced ids
    "fetch": Rate(2000, 8000),  # fetched ids
    "fetch_bytes": Rate(16 * 1024 * 1024, 64 * 1024 * 1024),  # bytes that this node sends for fetches
    "request": Rate(200, 400),
}


@frozen
class LinkTiming:
    """The times after which a silent connection is closed, in milliseconds."""

    ping_interval_ms: int = 2000
    silence_ms_max: int = 6000
    send_stall_ms: int = 15_000


@frozen
class PeerInfo:
    """A connected peer, as operators see it."""

    node_id: NodeId
    name: str
    remote_address: str
    listen_address: str
    outbound: bool
    static: bool
    connected_ms: int
    rtt_ms: int | None
    score: int
    bytes_in: int
    bytes_out: int
    frames_in: int
    frames_out: int
    dropped: int
    """Topic messages that the outbox dropped because it was full."""
    hello: dict[str, HelloValue]

    @property
    def address(self) -> str:
        """The address for dialling the peer if it is known, else the address of its connection."""
        return self.listen_address or self.remote_address


OnMessage = Callable[["Peer", Message], None]


class Peer:
    """A session with its outbox and three tasks: send, read, heartbeat."""

    def __init__(
        self,
        session: Session,
        hello: dict[str, HelloValue],
        listen_address: str,
        static: bool,
        clock: Clock,
        timing: LinkTiming,
        on_message: OnMessage,
    ) -> None:
        self.node_id = session.remote
        self.session = session
        self.hello = hello
        self.listen_address = listen_address
        self.static = static
        self.outbox = Outbox()
        self.neighbours: dict[NodeId, str] = {}
        self._clock = clock
        self._timing = timing
        self._on_message = on_message
        self.connected_at_ms = clock.monotonic_ms()
        self.read_at_ms = self.connected_at_ms
        """When the latest frame arrived."""
        self.limits = {kind: TokenBucket(rate, self.connected_at_ms) for kind, rate in RATES.items()}
        self._pings = Pings(self.connected_at_ms)
        self._heard = True
        self._sending = False
        self._pause_ms = 0  # how long to read nothing, because the peer sends too much
        self._silent_ticks = 0
        self.ending = False
        """Whether ``disconnect`` was called."""
        self._ended = asyncio.Event()
        self._reason = ""
        self.closed = asyncio.Event()
        self.hung_up = False
        """Whether the peer has closed the session, so that a goodbye would not reach it."""
        self.malformed = False
        """Whether the session ended because of an invalid message."""

    @property
    def name(self) -> str:
        """The name that the peer gives itself, or the start of its id."""
        name = self.hello.get("name")
        return name if isinstance(name, str) and name else short(self.node_id)

    def send_control(self, message: Message) -> None:
        """Send a small message before all others. Ends the session if the outbox is full."""
        try:
            self.outbox.put_control(encode(message))
        except OutboxOverflow as overflow:
            self.disconnect(str(overflow))

    def send_answer(self, message: Message) -> None:
        """Send the answer to a request. Ends the session if the outbox is full."""
        try:
            self.outbox.put_answer(encode(message))
        except OutboxOverflow as overflow:
            self.disconnect(str(overflow))

    def disconnect(self, reason: str) -> None:
        """End the session and send the peer the reason. Later calls do not change the reason."""
        if not self.ending:
            self.ending = True
            self._reason = reason
            self._ended.set()

    async def run(self) -> str:
        """Run until the session ends, and return the reason. Call ``part`` afterwards."""
        try:
            async with TaskScope(f"peer {short(self.node_id)}") as scope:
                scope.spawn(self._send_loop(), "send")
                scope.spawn(self._read_loop(), "read")
                scope.spawn(self._heartbeat(), "heartbeat")
                await self._ended.wait()
        except ConnectionLost as error:
            self.hung_up = True
            self.disconnect(str(error))
        except SessionBroken as error:
            self.disconnect(str(error))
        except MalformedMessage as error:
            self.malformed = True
            self.disconnect(f"malformed message: {error.reason}")
        return self._reason

    async def part(self) -> None:
        """Send the reason if the peer is still connected, and close the connection."""
        try:
            if not self.hung_up:
                await self.session.part(frame_of([encode(Goodbye(self._reason or "node stops"))]), GOODBYE_MS)
        finally:
            await self.session.close()
            self.closed.set()

    async def _send_loop(self) -> None:
        while True:
            batch = self.outbox.take()
            if batch:
                self._sending = True
                sending = self.session.send(frame_of(batch))
                # before the wait, which is part of the delay that the ping measures
                if self._pings.is_due(self.session.bytes_out, self._clock.monotonic_ms()):
                    self._ping(is_heartbeat=False)
                await sending
                self._sending = False
            else:
                await self.outbox.filled.wait()

    async def _read_loop(self) -> None:
        while not self.ending:
            await self.session.read(self._on_frame)
            while self._pause_ms > 0:
                pause_ms = min(self._pause_ms, THROTTLE_MS_MAX)
                await asyncio.sleep(pause_ms / 1000)
                self._heard = True  # this node paused reading, so the peer was not silent
                self._pause_ms -= pause_ms

    def _on_frame(self, frame: bytes) -> bool:
        """Pass the messages on. Returns whether to read more at once."""
        self._heard = True
        self.read_at_ms = self._clock.monotonic_ms()
        for message in decode_frame(frame):
            self._on_message(self, message)
            if self.ending:
                return False
        self._pause_ms = self.limits["bytes"].wait_ms(self.read_at_ms, len(frame))
        return not self._pause_ms

    async def _heartbeat(self) -> None:
        """Send pings, and end the session if the peer is silent or takes no data.

        Counts ticks instead of reading a clock. So a process that was stopped, or a laptop that slept, sees one late
        tick and not hours of silence, and keeps its connections.
        """
        tick_ms = max(1, self._timing.ping_interval_ms // 2)
        ticks_max = -(-self._timing.silence_ms_max // tick_ms)
        stalled_max = -(-self._timing.send_stall_ms // tick_ms)
        tick = stalled = frames_out = 0
        while True:
            await asyncio.sleep(tick_ms / 1000)
            stalled = stalled + 1 if self._sending and frames_out == self.session.frames_out else 0
            frames_out = self.session.frames_out
            if stalled >= stalled_max:
                self.disconnect(f"takes no data for {self._timing.send_stall_ms} ms")
                return
            self._silent_ticks = 0 if self._heard else self._silent_ticks + 1
            self._heard = False
            if self._silent_ticks >= ticks_max:
                self.disconnect(f"silent for {self._silent_ticks * tick_ms} ms")
                return
            tick += 1
            if tick % 2 == 1:
                self._ping(is_heartbeat=True)

    def _ping(self, is_heartbeat: bool) -> None:
        self.send_control(Ping(self._pings.add(self.session.bytes_out, self._clock.monotonic_ms(), is_heartbeat)))

    def on_pong(self, pong: Pong) -> None:
        """Record the answer to a ping."""
        self._pings.on_pong(pong.number, self._clock.monotonic_ms())

    @property
    def is_congested(self) -> bool:
        """Whether much data waits on the way to the peer, so that it may ask for something that is coming already."""
        return self._pings.is_congested(self.session.bytes_out, self._clock.monotonic_ms())

    @property
    def position(self) -> int:
        """The bytes that this node has sent in this session, with those that wait in the outbox."""
        return self.session.bytes_out + self.outbox.size

    def is_on_the_way(self, position: int) -> bool:
        """Whether much of the data up to an earlier ``position`` has not arrived yet."""
        return self._pings.is_much_unread(min(position, self.position))  # the outbox may have dropped some of it

    def info(self, score: int) -> PeerInfo:
        """Information for operators."""
        session = self.session
        return PeerInfo(
            node_id=self.node_id,
            name=self.name,
            remote_address=session.remote_address,
            listen_address=self.listen_address,
            outbound=session.outbound,
            static=self.static,
            connected_ms=self._clock.monotonic_ms() - self.connected_at_ms,
            rtt_ms=self._pings.rtt_ms,
            score=score,
            bytes_in=session.bytes_in,
            bytes_out=session.bytes_out,
            frames_in=session.frames_in,
            frames_out=session.frames_out,
            dropped=self.outbox.dropped,
            hello=dict(self.hello),
        )
