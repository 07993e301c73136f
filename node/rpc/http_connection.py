"""A fast path for the usual requests of JSON-RPC clients: POST / with a Content-Length and common headers.

    bytes ─▶ headers in the cache? ─▶ body complete ─▶ dispatcher ─▶ bytes
             └─▶ parse them strictly ─▶ anything unusual: hand the connection over to aiohttp, with all unread bytes

This takes 10 µs of processor time per request, aiohttp 45 µs, most of it for headers that are the same every time. Both
answer alike: this file handles only requests that it fully understands.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Coroutine
from email.utils import formatdate
from typing import Any, Final, NamedTuple, cast

from evmesh.node.rpc.dispatch import YIELD_EVERY, Dispatcher
from evmesh.node.rpc.host_check import AccessPolicy
from evmesh.node.rpc.responses import JOINED_BYTES_MAX, Response, pieces_of, size_of

KEEPALIVE_SECONDS: Final = 75.0
"""A connection without a complete request for this time is closed, at the latest after twice the time."""
HEAD_BYTES_MAX: Final = 8_192
HEADS_KEPT: Final = 256
"""Size of the header cache. Clients repeat a few different headers."""
READ_AHEAD_MAX: Final = 64 * 1024
"""Bytes that are read while a request is being answered. Beyond that the client has to wait."""

_RESPONSE: Final = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nDate: %b\r\nContent-Length: %d\r\n%b\r\n"
_START: Final = b"POST / HTTP/1.1\r\n"
_END: Final = b"\r\n\r\n"
_NAME: Final = frozenset(b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_")
_PLAIN: Final = frozenset(
    (
        b"accept",
        b"accept-encoding",
        b"accept-language",
        b"cache-control",
        b"content-type",
        b"pragma",
        b"sec-fetch-mode",
        b"user-agent",
    )
)
"""Headers that do not affect the response."""


class Head(NamedTuple):
    """What the header section of a request says."""

    body_bytes: int
    is_last: bool
    """Whether the client wants the connection closed after the response."""


class HeaderCache:
    """Parses the header section of requests and caches the result."""

    def __init__(self, policy: AccessPolicy, body_bytes_max: int) -> None:
        self._policy = policy
        self._body_bytes_max = body_bytes_max
        self._known: OrderedDict[bytes, Head] = OrderedDict()
        self.known = self._known.get
        """Returns the result for a header section that ``read`` has accepted before, else None."""

    def read(self, head: bytes) -> Head | None:
        """Parse ``head``, which is all before the empty line. None: aiohttp must handle the request."""
        known = self.known(head)
        if known is not None:
            return known
        parsed = self._parse(head)
        if parsed is not None:
            self._known[head] = parsed
            if len(self._known) > HEADS_KEPT:
                self._known.popitem(last=False)
        return parsed

    def _parse(self, head: bytes) -> Head | None:
        if b"\0" in head or head.count(b"\n") != head.count(b"\r\n") or head.count(b"\r") != head.count(b"\r\n"):
            return None
        length: int | None = None
        host: bytes | None = None
        is_last = False
        for line in head.split(b"\r\n")[1:]:
            name, colon, value = line.partition(b":")
            if not colon or not name or not _NAME.issuperset(name):
                return None
            name, value = name.lower(), value.strip(b" \t")
            if name == b"content-length":
                if length is not None or not value.isdigit() or len(value) > 10:
                    return None
                length = int(value)
            elif name == b"host":
                if host is not None:
                    return None
                host = value
            elif name == b"connection":
                if value.lower() not in (b"keep-alive", b"close"):
                    return None
                is_last |= value.lower() == b"close"
            elif name not in _PLAIN:
                return None
        if length is None or length > self._body_bytes_max or not host or not host.isascii():
            return None
        return Head(length, is_last) if self._policy.host_allowed(host.decode()) else None


class NoFastPath(HeaderCache):
    """Accepts no header section, so that aiohttp handles all requests."""

    def read(self, head: bytes) -> None:
        """Always None."""


class HttpPort:
    """Counts and closes connections. ``now_ms``: wall time, Unix milliseconds.

    ``at_once_max``: the limit for connections and for concurrent requests. ``others``: returns how many more
    connections aiohttp handles.
    """

    def __init__(self, at_once_max: int, now_ms: Callable[[], int], others: Callable[[], int]) -> None:
        self._at_once_max = at_once_max
        self._others = others
        self._requests = 0
        self._now_ms = now_ms
        self._date = b""
        self._connections: dict[HttpConnection, int] = {}
        """Connections, each with the number of requests that it had answered at the last check for idle ones."""
        self._idle_check: asyncio.TimerHandle | None = None
        self._all_closed = asyncio.Event()

    def enter(self) -> bool:
        """Count a request that starts. False if there are too many; otherwise call ``leave`` after it."""
        if self._requests >= self._at_once_max:
            return False
        self._requests += 1
        return True

    def leave(self) -> None:
        """Count a request that has ended."""
        self._requests -= 1

    def date(self) -> bytes:
        """The current time for the Date header (RFC 9110, 5.6.7), formatted once per second."""
        if not self._date:
            now_ms = self._now_ms()
            self._date = formatdate(now_ms // 1000, usegmt=True).encode()
            asyncio.get_running_loop().call_later((1000 - now_ms % 1000) / 1000, self._second_ended)
        return self._date

    def _second_ended(self) -> None:
        self._date = b""

    def joined(self, connection: HttpConnection) -> bool:
        """Count a new connection. False if there are too many."""
        if len(self._connections) + self._others() >= self._at_once_max:
            return False
        self._connections[connection] = -1
        self._all_closed.clear()
        return True

    def left(self, connection: HttpConnection) -> None:
        """Stop counting a connection that was closed or handed over to aiohttp."""
        self._connections.pop(connection, None)
        if not self._connections:
            self._all_closed.set()

    def watch(self) -> None:
        """Start closing idle connections."""
        self._idle_check = asyncio.get_running_loop().call_later(KEEPALIVE_SECONDS, self._close_idle)

    def _close_idle(self) -> None:
        for connection, answered in list(self._connections.items()):
            if connection.answered == answered and not connection.busy:
                connection.abort()  # close would wait for a client that never reads its last response
            else:
                self._connections[connection] = connection.answered
        self.watch()

    async def close(self, seconds: float) -> None:
        """Close all connections. Requests in progress have this time to end."""
        if self._idle_check is not None:
            self._idle_check.cancel()
        for connection in list(self._connections):
            connection.close()
        if not self._connections:
            return
        try:
            async with asyncio.timeout(seconds):
                await self._all_closed.wait()
        except TimeoutError:
            for connection in list(self._connections):
                connection.abort()


class HttpConnection(asyncio.Protocol):
    """An HTTP connection. Answers requests one after another."""

    __slots__ = (
        "_again",
        "_aiohttp_protocol",
        "_closing",
        "_dispatcher",
        "_headers",
        "_port",
        "_received",
        "_task",
        "_transport",
        "_writable",
        "answered",
    )

    def __init__(
        self,
        dispatcher: Dispatcher,
        headers: HeaderCache,
        port: HttpPort,
        aiohttp_protocol: Callable[[], Awaitable[asyncio.Protocol | None]],
    ) -> None:
        """``aiohttp_protocol`` creates the protocol that takes over a connection with an unusual request, if it can."""
        self._dispatcher = dispatcher
        self._headers = headers
        self._port = port
        self._aiohttp_protocol = aiohttp_protocol
        self._transport: asyncio.Transport | None = None
        self._received = bytearray()
        self._task: asyncio.Task[None] | None = None
        self._writable = True
        self._closing = False
        self._again = False
        """Whether requests in the buffer wait for the next turn of the event loop."""
        self.answered = 0
        """Number of requests. HttpPort closes the connection if it does not grow."""

    @property
    def busy(self) -> bool:
        """Whether a request is being answered."""
        return self._task is not None

    def close(self) -> None:
        """Close the connection after the current response."""
        self._closing = True
        if self._task is None and self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Close the connection at once."""
        if self._transport is not None:
            self._transport.abort()

    # --- callbacks of asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection; abort it if there are too many."""
        self._transport = cast("asyncio.Transport", transport)
        if not self._port.joined(self):
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """The client or this node has closed the connection."""
        self._transport = None
        self._port.left(self)

    def pause_writing(self) -> None:
        """The client does not read its responses: answer no further request until it does."""
        self._writable = False

    def resume_writing(self) -> None:
        """The client reads again."""
        self._writable = True
        self._answer_requests()

    def data_received(self, data: bytes) -> None:
        """Answer the requests that are complete now."""
        is_ready = self._task is None and self._writable and not self._again
        if is_ready and not self._received and not self._closing:
            # most reads are exactly one request with known headers, and that needs no buffer
            section, empty_line, body = data.partition(_END)
            head = self._headers.known(section) if empty_line else None
            if head is not None and head.body_bytes == len(body) and self._port.enter():
                self._closing = head.is_last
                self._answer(body)
                return
        self._received += data
        if is_ready:
            self._answer_requests()
        elif len(self._received) > READ_AHEAD_MAX and self._transport is not None:
            self._transport.pause_reading()

    # --- requests ---

    def _answer_requests(self) -> None:
        """Answer all complete requests in the buffer, up to the first one that has to wait."""
        for _ in range(YIELD_EVERY):
            transport = self._transport
            if transport is None or self._closing or self._task is not None or not self._writable or self._again:
                return
            body = self._next_body(transport)
            if body is None:
                if self._task is None:
                    transport.resume_reading()
                return
            self._answer(body)
            if not self.busy and not self._received:
                transport.resume_reading()
                return
        if self._received:
            self._again = True
            asyncio.get_running_loop().call_soon(self._next_turn)

    def _next_turn(self) -> None:
        self._again = False
        self._answer_requests()

    def _answer(self, body: bytes) -> None:
        """Send the response at once, or from a task if the method has to wait."""
        response = self._dispatcher.begin(body)
        if isinstance(response, bytes):
            self._send(response)
        else:
            self._task = asyncio.create_task(self._send_later(response), name="rpc/http")

    def _next_body(self, transport: asyncio.Transport) -> bytes | None:
        """Take the next complete body out of the buffer. None if it is incomplete, or if aiohttp takes over."""
        received = self._received
        end = received.find(_END, 0, HEAD_BYTES_MAX)
        if end < 0:
            if len(received) >= HEAD_BYTES_MAX or not _may_begin(received):
                self._hand_over(transport)
            return None
        head = self._headers.read(bytes(received[:end])) if received.startswith(_START) else None
        if head is None:
            self._hand_over(transport)
            return None
        begin, stop = end + len(_END), end + len(_END) + head.body_bytes
        if len(received) < stop:
            return None
        if not self._port.enter():
            self._hand_over(transport)
            return None
        body = bytes(received[begin:stop])
        del received[:stop]
        self._closing = head.is_last
        return body

    def _hand_over(self, transport: asyncio.Transport) -> None:
        """Hand the connection over to aiohttp, with all bytes that are not answered yet."""
        transport.pause_reading()
        self._task = asyncio.create_task(self._hand_over_later(transport), name="rpc/http")

    async def _hand_over_later(self, transport: asyncio.Transport) -> None:
        protocol = await self._aiohttp_protocol()
        self._task = None
        if protocol is None or self._closing or transport.is_closing():
            transport.close()
            return
        received = bytes(self._received)
        self._received.clear()
        self._transport = None
        self._port.left(self)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        transport.resume_reading()
        if received:
            protocol.data_received(received)

    async def _send_later(self, response: Coroutine[Any, Any, Response]) -> None:
        try:
            body = await response
        except BaseException:  # only cancellation: the dispatcher turns all other exceptions into responses
            self._port.leave()
            raise
        finally:
            self._task = None
        self._send(body)
        self._answer_requests()

    def _send(self, body: Response) -> None:
        self._port.leave()
        self.answered += 1
        transport = self._transport
        if transport is None:
            return
        head = _RESPONSE % (self._port.date(), size_of(body), b"Connection: close\r\n" if self._closing else b"")
        if isinstance(body, bytes) and len(body) <= JOINED_BYTES_MAX:
            transport.write(head + body)
        elif not transport.is_closing():  # asyncio's writelines would leave a closed socket in the event loop
            *pieces, last = pieces_of(body)
            transport.writelines([head, *pieces])
            transport.write(last)  # in early releases of Python 3.12, writelines does not call pause_writing
        if self._closing:
            transport.close()


def _may_begin(received: bytearray) -> bool:
    """Whether these first bytes may be the start of "POST / HTTP/1.1"."""
    return received.startswith(_START) or _START.startswith(received)
