"""The ``Network`` protocol: connections that carry frames.

A frame is a 4-byte big-endian length and the payload. Connections send and receive whole frames, so that a simulated
network can delay, drop or duplicate the same units as a TCP proxy.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable
from typing import Final, Protocol, cast

from evmesh.node.runtime.addresses import split_address
from evmesh.node.runtime.wakeup import Wakeup

FRAME_BYTES_MAX: Final = 16 * 1024 * 1024
"""The maximum size of a frame. If a peer announces a longer one, the connection is closed before it is read."""

LENGTH_BYTES: Final = 4

WRITE_BUFFER_BYTES: Final = 256 * 1024
READ_BUFFER_BYTES: Final = 128 * 1024
"""If more has arrived than this and the frame that is being read, the node reads no further."""

CLOSE_GRACE_MS: Final = 250
"""How long a close waits for written bytes to leave. This limits the delay by a peer that does not read."""


class ConnectionLost(ConnectionError):
    """The peer has closed the connection or sent an invalid frame. The connection can no longer be used."""


OnFrame = Callable[[bytes], bool]
"""Gets a frame, and returns whether it wants the next one."""


class Connection(Protocol):
    """A reliable connection in both directions, which keeps the order of frames."""

    @property
    def remote(self) -> str:
        """The peer's address as ``host:port``, for logs."""
        ...

    async def send(self, frame: bytes) -> None:
        """Send a frame. Waits while the peer is slow. Raises ConnectionLost."""
        ...

    async def receive(self, bytes_max: int = FRAME_BYTES_MAX) -> bytes:
        """Receive the next frame, of at most ``bytes_max`` bytes. Raises ConnectionLost, also at the end."""
        ...

    async def read(self, on_frame: OnFrame) -> None:
        """Call ``on_frame`` for each frame that arrives, until it returns False.

        Raises what ``on_frame`` raises, and ConnectionLost, also at the end.
        """
        ...

    async def close(self) -> None:
        """Close the connection. Waits up to CLOSE_GRACE_MS for written frames to leave. Can be called again."""
        ...


class Listener(Protocol):
    """Accepts connections at an address."""

    @property
    def address(self) -> str:
        """The address as ``host:port``, with the real port if port 0 was requested."""
        ...

    async def close(self) -> None:
        """Accept no more connections. Open ones stay."""
        ...


OnConnection = Callable[[Connection], Awaitable[None]]


class Network(Protocol):
    """Accepts and opens connections."""

    async def listen(self, address: str, on_connection: OnConnection) -> Listener:
        """Accept connections at ``host:port``. Calls ``on_connection`` for each, in a task of its own."""
        ...

    async def dial(self, address: str, timeout_ms: int) -> Connection:
        """Connect to ``host:port``. Raises ConnectionLost if there is no answer in time."""
        ...


class _TcpConnection(asyncio.Protocol):
    """Keeps the bytes that have arrived until the node takes the next frame. A full buffer stops the reading."""

    def __init__(self, on_connection: OnConnection | None = None) -> None:
        self._on_connection = on_connection
        self._accepting: asyncio.Task[None] | None = None
        self._transport = asyncio.Transport()
        self._remote = "?"
        self._buffer = bytearray()
        self._needed = LENGTH_BYTES  # so many bytes must be in the buffer before anybody looks again
        self._arrived = Wakeup()
        self._on_frame: OnFrame = _no_frames
        self._reader: asyncio.Future[None] | None = None  # is done when ``_on_frame`` gets no more frames
        self._paused = False
        self._ended = False
        self._room = asyncio.Event()  # the write buffer has room
        self._gone = asyncio.Event()

    # --- what the event loop calls ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's is of no class of asyncio
        self._transport.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)
        peer = transport.get_extra_info("peername")
        if peer:
            self._remote = f"{peer[0]}:{peer[1]}"
        self._room.set()
        if self._on_connection is not None:
            self._accepting = asyncio.get_running_loop().create_task(_accept(self._on_connection, self))

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        if len(self._buffer) >= self._needed:
            self._pass_on()
            if not self._paused and len(self._buffer) > max(self._needed, READ_BUFFER_BYTES):
                self._paused = True
                self._transport.pause_reading()

    def eof_received(self) -> bool:
        self._ended = True
        self._pass_on()
        return True  # the other side may still read

    def connection_lost(self, exc: Exception | None) -> None:
        self._ended = True
        self._pass_on()
        self._room.set()
        self._gone.set()

    def pause_writing(self) -> None:
        self._room.clear()

    def resume_writing(self) -> None:
        self._room.set()

    def _pass_on(self) -> None:
        """Call ``_on_frame`` for the frames in the buffer, or wake the task that waits in ``receive``."""
        if self._reader is None or self._reader.done():
            self._arrived.ring()
            return
        try:
            while (frame := self._next(FRAME_BYTES_MAX)) is not None:
                if not self._on_frame(frame):
                    self._reader.set_result(None)
                    return
        except Exception as error:
            self._reader.set_exception(error)

    def _next(self, bytes_max: int) -> bytes | None:
        """Take the next frame from the buffer; None if it is not complete. Raises ConnectionLost."""
        buffer = self._buffer
        self._needed = LENGTH_BYTES
        if len(buffer) >= LENGTH_BYTES:
            length = int.from_bytes(buffer[:LENGTH_BYTES], "big")
            if length > bytes_max:
                raise ConnectionLost(f"peer announced a frame of {length} bytes")
            end = self._needed = LENGTH_BYTES + length
            if len(buffer) >= end:
                frame = bytes(memoryview(buffer)[LENGTH_BYTES:end])
                del buffer[:end]
                self._needed = LENGTH_BYTES
                return frame
        if self._ended:
            raise ConnectionLost("connection closed by the other side")
        if self._paused:
            self._paused = False
            self._transport.resume_reading()
        return None

    # --- what the node calls ---

    @property
    def remote(self) -> str:
        return self._remote

    async def send(self, frame: bytes) -> None:
        if len(frame) > FRAME_BYTES_MAX:
            raise ValueError(f"frame of {len(frame)} bytes exceeds {FRAME_BYTES_MAX}")
        if self._transport.is_closing():
            raise ConnectionLost("connection is closed")
        self._transport.write(len(frame).to_bytes(LENGTH_BYTES, "big") + frame)
        if not self._room.is_set():
            await self._room.wait()
            if self._gone.is_set():
                raise ConnectionLost("connection closed while sending")

    async def receive(self, bytes_max: int = FRAME_BYTES_MAX) -> bytes:
        while (frame := self._next(bytes_max)) is None:
            await self._arrived.wait()
        return frame

    async def read(self, on_frame: OnFrame) -> None:
        self._on_frame = on_frame
        self._reader = asyncio.get_running_loop().create_future()
        self._pass_on()
        try:
            await self._reader
        finally:  # both refer to the caller, which refers to this connection: that cycle would keep the buffers
            self._on_frame, self._reader = _no_frames, None

    async def close(self) -> None:
        self._transport.close()
        try:
            async with asyncio.timeout(CLOSE_GRACE_MS / 1000):
                await self._gone.wait()
        except TimeoutError:
            pass  # the peer does not read, so there is no reason to wait
        finally:
            if not self._gone.is_set():  # asyncio's abort fails after a close that has sent buffered data
                self._transport.abort()


def _no_frames(frame: bytes) -> bool:
    return False


async def _accept(on_connection: OnConnection, connection: Connection) -> None:
    await on_connection(connection)


async def open_port(
    protocol: Callable[[], asyncio.Protocol], host: str, port: int, backlog: int = 100
) -> asyncio.Server:
    """Accept TCP connections. Raises OSError, also if another program takes the port at the same moment."""
    server = await asyncio.get_running_loop().create_server(protocol, host, port, backlog=backlog)
    # Two programs can bind a port, but only one can listen. If listen fails, uvloop closes the socket without an error.
    if not all(server.sockets):
        server.close()
        raise OSError(errno.EADDRINUSE, f"cannot listen on {host}:{port}: {os.strerror(errno.EADDRINUSE)}")
    return server


class _TcpListener:
    def __init__(self, server: asyncio.Server) -> None:
        self._server = server
        host, port = server.sockets[0].getsockname()[:2]
        self._address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    @property
    def address(self) -> str:
        return self._address

    async def close(self) -> None:
        self._server.close()


class TcpNetwork:
    """TCP."""

    async def listen(self, address: str, on_connection: OnConnection) -> Listener:
        """Accept connections at ``host:port``. Raises OSError if the port is in use."""
        host, port = split_address(address)
        return _TcpListener(await open_port(lambda: _TcpConnection(on_connection), host, port))

    async def dial(self, address: str, timeout_ms: int) -> Connection:
        """Connect to ``host:port``. Raises ConnectionLost if there is no answer in time."""
        host, port = split_address(address)
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                _, connection = await asyncio.get_running_loop().create_connection(_TcpConnection, host, port)
        except (OSError, TimeoutError) as error:
            raise ConnectionLost(f"cannot reach {address}: {str(error) or 'timed out'}") from error
        return connection
