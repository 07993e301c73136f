"""JSON-RPC over WebSocket: all methods, and subscriptions."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from dataclasses import replace
from typing import Any, Final

from aiohttp import WSCloseCode, WSMsgType, web

from evmesh.node.primitives.json_rpc import INVALID_REQUEST
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import YIELD_EVERY, Dispatcher, error_answer
from evmesh.node.rpc.errors import RpcError
from evmesh.node.rpc.eth_blocks import syncing
from evmesh.node.rpc.responses import Response, joined
from evmesh.node.rpc.subscriptions import Broadcast, Session
from evmesh.node.runtime.task_scope import TaskScope

CALLS_AT_ONCE: Final = 16
"""Concurrent calls of one connection. Further requests are not read until one of these ends."""
HEARTBEAT_SECONDS: Final = 30.0
CONNECTIONS_MAX: Final = 512


def _too_large(message: bytes, limits: RpcLimits) -> str:
    """Why a message must not be parsed; empty if it may be.

    Parsing needs time and memory for each JSON value: 32 MiB of ``[],`` would take more than a gigabyte. So a message
    may be longer than an HTTP body, but may not have more values than such a body can hold, at two bytes each.
    """
    if len(message) > limits.message_bytes_max:  # the socket reads up to twice that, so that the client gets this error
        return f"message is larger than {limits.message_bytes_max} bytes"
    values_max = limits.request_bytes_max // 2
    # an upper bound: each value and key follows one of these characters, but strings can contain them, too
    if len(message) > limits.request_bytes_max and sum(map(message.count, b"[{,:")) > values_max:
        return f"message has more than {values_max} JSON values; send it in parts"
    return ""


class WebSocketConnections:
    """Accepts WebSocket connections and answers their requests."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._broadcast = Broadcast(api.backend.chain, api.backend.pool, lambda: syncing(api))
        self._open: dict[web.WebSocketResponse, None] = {}
        self._free_long_calls = asyncio.Semaphore(1)
        """Long messages of all connections take turns, because parsing one can take hundreds of megabytes."""

    async def handle(self, request: web.BaseRequest, dispatcher: Dispatcher, trusted: bool) -> web.StreamResponse:
        """Serve a connection until it is closed. If not ``trusted``, a client has the size limit of HTTP bodies."""
        if len(self._open) >= CONNECTIONS_MAX:
            return web.Response(status=503, text="too many connections\n")
        limits = self._api.backend.limits
        if not trusted:
            limits = replace(limits, message_bytes_max=limits.request_bytes_max)
        # ``_read`` answers pings, because aiohttp would answer a flood of them without a pause
        socket = web.WebSocketResponse(
            heartbeat=HEARTBEAT_SECONDS, max_msg_size=2 * limits.message_bytes_max, compress=False, autoping=False
        )
        if not socket.can_prepare(request):
            return web.Response(status=400, text="not a WebSocket handshake\n")
        await socket.prepare(request)
        session = Session(self._api.backend.runtime, limits)
        leave = self._broadcast.join(session)
        self._open[socket] = None
        try:
            async with TaskScope("rpc/websocket") as scope:
                scope.spawn(self._write(socket, session), "write")
                scope.spawn(self._close_if_slow(socket, session), "cut off")
                await self._read(socket, dispatcher, session, scope, limits)
        except ConnectionError as error:  # the client disconnected in the middle of a message
            without_frames(error)
        finally:
            # aiohttp keeps both errors in reference cycles. Their frames would keep the unsent messages.
            if (kept := socket.exception()) is not None:
                without_frames(kept)
            leave()
            self._open.pop(socket, None)
        return socket

    async def _read(
        self,
        socket: web.WebSocketResponse,
        dispatcher: Dispatcher,
        session: Session,
        scope: TaskScope,
        limits: RpcLimits,
    ) -> None:
        methods = session.methods
        free_calls = asyncio.Semaphore(CALLS_AT_ONCE)

        async def answer(response: Coroutine[Any, Any, Response]) -> None:
            if body := joined(await response):
                session.outbox.put(body)

        def start(response: Coroutine[Any, Any, Response], free: asyncio.Semaphore) -> None:
            # A callback cleans up, because ``answer`` never runs if the client disconnects at once.
            def end(_: object) -> None:
                response.close()
                free.release()

            scope.spawn(answer(response), "call").add_done_callback(end)

        messages = 0
        async for message in socket:
            messages += 1
            if messages % YIELD_EVERY == 0:
                await asyncio.sleep(0)  # reading does not wait while messages are in the buffer
            if message.type is WSMsgType.PING:
                await socket.pong(message.data)
            if message.type in (WSMsgType.PING, WSMsgType.PONG):
                continue
            if message.type not in (WSMsgType.TEXT, WSMsgType.BINARY):
                break
            body = message.data.encode("utf-8", "surrogatepass") if message.type is WSMsgType.TEXT else message.data
            if problem := _too_large(body, limits):
                session.outbox.put(error_answer(RpcError(INVALID_REQUEST, problem)))
                continue
            if len(body) > limits.request_bytes_max:
                await self._free_long_calls.acquire()
                start(dispatcher.parsing_in(self._api.trace_lane).call(body, methods), self._free_long_calls)
                continue
            response = dispatcher.begin(body, methods)
            if isinstance(response, bytes):
                if response:
                    session.outbox.put(response)
                continue
            await free_calls.acquire()
            start(response, free_calls)

    @staticmethod
    async def _write(socket: web.WebSocketResponse, session: Session) -> None:
        while True:
            await socket.send_str((await session.outbox.get()).decode())

    @staticmethod
    async def _close_if_slow(socket: web.WebSocketResponse, session: Session) -> None:
        await session.outbox.overflowed.wait()
        await socket.close(code=WSCloseCode.TRY_AGAIN_LATER, message=b"reading too slowly")

    async def close(self) -> None:
        """Close all connections and unsubscribe from the chain."""
        self._broadcast.close()
        for socket in list(self._open):
            await socket.close(code=WSCloseCode.GOING_AWAY, message=b"node is stopping")
