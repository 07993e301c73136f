"""The part of the HTTP server that uses aiohttp: WebSocket at / and /ws, GET /health, GET /metrics, unusual POSTs.

It has aiohttp's low-level server and a dictionary of paths. server.py listens, and loads this module for the first
connection that needs it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, Final

import orjson
from aiohttp import web

from evmesh.node.primitives.json_rpc import INVALID_REQUEST
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dispatch import YIELD_EVERY, Dispatcher, error_answer
from evmesh.node.rpc.errors import RpcError
from evmesh.node.rpc.host_check import AccessPolicy
from evmesh.node.rpc.http_connection import KEEPALIVE_SECONDS, HttpPort
from evmesh.node.rpc.responses import JOINED_BYTES_MAX, Response, joined, portions_of, size_of
from evmesh.node.rpc.websocket import WebSocketConnections
from evmesh.node.telemetry.metrics import Metrics

JSON: Final = "application/json"

_SILENT: Final = logging.Logger("aiohttp", logging.CRITICAL + 1)
"""aiohttp would log a traceback for every malformed request, so that anybody could fill the node's log."""

WEBSOCKET_PATHS: Final = ("/", "/ws")
_ALLOW_HOST: Final = "allow the host name with --vhosts (for an existing network: allowed_hosts in node.toml)\n"
UNKNOWN_HOST: Final = f"invalid host specified; {_ALLOW_HOST}"
"""It begins with geth's words, which users search for."""
REBOUND: Final = f"this looks like DNS rebinding; {_ALLOW_HOST}"
UNKNOWN_ORIGIN: Final = "this origin may not use this node; allow it with --cors (evmesh anvil: --allow-origin)\n"

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


def _wants_websocket(request: web.BaseRequest) -> bool:
    return request.method == "GET" and request.headers.get("Upgrade", "").lower() == "websocket"


def _may_come_from_a_page(request: web.BaseRequest) -> bool:
    """Whether a request with an Origin header may come from a web page.

    Some WebSocket libraries send that header, too. Their User-Agent tells them from a browser, and a page cannot change
    the User-Agent of a WebSocket.
    """
    return not _wants_websocket(request) or request.headers.get("User-Agent", "").startswith("Mozilla/")


async def _send(response: web.StreamResponse, request: web.BaseRequest) -> None:
    """Send the response here, because aiohttp would keep its body in a reference cycle if the client disconnects."""
    try:
        await response.prepare(request)
        await response.write_eof()
    except ConnectionError as error:
        without_frames(error)


class _LongResponse(web.StreamResponse):
    """Sends its body in portions, as fast as the client reads, because aiohttp copies whatever it is given."""

    def __init__(self, body: Response) -> None:
        super().__init__()
        self.content_type, self.content_length = JSON, size_of(body)
        self._unsent = body

    async def write_eof(self, data: bytes = b"") -> None:
        """Send the body. ``_send`` calls this and then aiohttp does, so the second call must send nothing."""
        body, self._unsent = self._unsent, b""
        for portion in portions_of(body):
            await self.write(portion)
        await super().write_eof(data)


class WebServer:
    """Answers the requests of connections that ``RpcServer`` has accepted on ``port_number`` and hands over."""

    def __init__(
        self,
        api: Api,
        port: HttpPort,
        policy: AccessPolicy,
        request_bytes_max: int,
        dispatcher: Dispatcher,
        restricted: Dispatcher,
        metrics: Metrics,
        guard: Callable[[str | None], str] | None,
        port_number: int,
    ) -> None:
        self._dispatcher = dispatcher
        self._restricted = restricted
        self._backend = api.backend
        self._port = port
        self._port_number = port_number
        self._policy = policy
        self._request_bytes_max = request_bytes_max
        self._metrics = metrics
        self._guard = guard
        self._websocket = WebSocketConnections(api)
        self._routes: dict[tuple[str, str], Handler] = {
            ("POST", "/"): self._post,
            ("GET", "/"): self._greet,
            ("GET", "/ws"): self._greet,
            ("GET", "/health"): self._get_health,
            ("HEAD", "/health"): self._get_health,
            ("GET", "/metrics"): self._get_metrics,
        }
        self._stopping = False
        self._requests = 0
        self._aiohttp = web.Server(
            self._handle,
            request_factory=self._request,
            access_log=None,
            logger=_SILENT,
            keepalive_timeout=KEEPALIVE_SECONDS,
        )

    def protocol(self) -> asyncio.Protocol:
        """The protocol for one more connection."""
        return self._aiohttp()

    def connections(self) -> int:
        """The number of open connections."""
        return len(self._aiohttp.connections)

    async def close(self, seconds: float) -> None:
        """Close all connections. Requests in progress have this time to end."""
        self._stopping = True
        await self._websocket.close()
        await asyncio.sleep(0)  # so that aiohttp starts the requests that it has just received
        self._aiohttp.pre_shutdown()
        await self._aiohttp.shutdown(seconds)

    def _request(self, message: Any, payload: Any, protocol: Any, writer: Any, task: Any) -> web.BaseRequest:
        return web.BaseRequest(
            message,
            payload,
            protocol,
            writer,
            task,
            asyncio.get_running_loop(),
            client_max_size=self._request_bytes_max,
        )

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        self._requests += 1
        if self._requests % YIELD_EVERY == 0:
            await asyncio.sleep(0)  # from Python 3.12 on, aiohttp does not pause between the requests that it has read
        if len(request.headers.getall("Host", ())) > 1:  # older versions of aiohttp accept this
            return web.Response(status=400, text="more than one Host header\n")
        origin, host = request.headers.get("Origin"), request.headers.get("Host")
        if not self._policy.host_allowed(host):
            return web.Response(status=403, text=UNKNOWN_HOST)
        if self._policy.is_rebound(origin, host, self._port_number) and _may_come_from_a_page(request):
            return web.Response(status=403, text=REBOUND)
        problem = "" if self._guard is None else self._guard(request.headers.get("Authorization"))
        if problem:
            return web.Response(status=401, text=f"{problem}\n")
        if not self._port.enter():
            return web.Response(status=503, text="too many requests at once\n", headers={"Retry-After": "1"})
        try:
            response = await self._routed(request)
        except (web.HTTPException, ConnectionError):
            raise
        except Exception as error:  # a bug in a handler must not look like an error of the client
            self._backend.log.error("http request failed", path=request.path, error=f"{type(error).__name__}: {error}")
            return web.Response(status=500, text="internal error\n")
        finally:
            self._port.leave()
        if not response.prepared:
            await _send(response, request)
        return response

    async def _routed(self, request: web.BaseRequest) -> web.StreamResponse:
        origin = request.headers.get("Origin")
        allowed = self._policy.allowed_origin(origin)
        if request.method == "OPTIONS":
            return self._preflight(allowed)
        handler = self._routes.get((request.method, request.path))
        if handler is None:
            known = any(path == request.path for _, path in self._routes)
            return web.Response(status=405 if known else 404, text="not here; JSON-RPC is POST /\n")
        if not self._policy.may_post(origin, request.headers.get("Host")):
            return web.Response(status=403, text=UNKNOWN_ORIGIN)
        if request.path in WEBSOCKET_PATHS and _wants_websocket(request):
            return await self._websocket.handle(request, self._dispatcher_for(request), self._is_trusted(request))
        response = await handler(request)
        if allowed is not None and not response.prepared:
            response.headers["Access-Control-Allow-Origin"] = allowed
            if allowed != "*":
                response.headers["Vary"] = "Origin"
        return response

    def _dispatcher_for(self, request: web.BaseRequest) -> Dispatcher:
        return self._dispatcher if self._is_trusted(request) else self._restricted

    def _is_trusted(self, request: web.BaseRequest) -> bool:
        return self._policy.may_develop(request.headers.get("Origin"), request.headers.get("Host"))

    @staticmethod
    def _preflight(allowed: str | None) -> web.Response:
        if allowed is None:
            return web.Response(status=403, text=UNKNOWN_ORIGIN)
        return web.Response(
            status=204,
            headers={
                "Access-Control-Allow-Origin": allowed,
                "Access-Control-Allow-Methods": "POST, GET, OPTIONS",
                "Access-Control-Allow-Headers": "Content-Type",
                "Access-Control-Max-Age": "600",
            },
        )

    async def _post(self, request: web.BaseRequest) -> web.StreamResponse:
        length = request.content_length
        if length is not None and length > self._request_bytes_max:
            return self._too_large()
        try:
            body = await request.read()
        except web.HTTPRequestEntityTooLarge:
            return self._too_large()
        except web.RequestPayloadError:
            return web.Response(status=400, text="the body is not what its headers say\n")
        answer = await self._dispatcher_for(request).respond(body)
        if size_of(answer) > JOINED_BYTES_MAX:
            return _LongResponse(answer)
        return web.Response(body=joined(answer), content_type=JSON)

    def _too_large(self) -> web.Response:
        """Refuse a request without reading it. Only this JSON-RPC error has another status than 200."""
        error = RpcError(INVALID_REQUEST, f"request is larger than {self._request_bytes_max} bytes")
        response = web.Response(status=413, body=error_answer(error), content_type=JSON)
        response.force_close()
        return response

    async def _greet(self, request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(text="evmesh node: JSON-RPC is POST /; see also /health and /metrics\n")

    async def _get_health(self, request: web.BaseRequest) -> web.StreamResponse:
        backend = self._backend
        reason = "stopping" if self._stopping else backend.health()
        answer = {
            "status": "ok" if reason is None else "unhealthy",
            "name": backend.name,
            "head": backend.chain.head.number,
            "finalized": backend.chain.finalized.number,
            "peers": len(backend.peers()),
        }
        if reason is not None:
            answer["reason"] = reason
        return web.Response(status=200 if reason is None else 503, body=orjson.dumps(answer), content_type=JSON)

    async def _get_metrics(self, request: web.BaseRequest) -> web.StreamResponse:
        headers = {"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
        return web.Response(body=self._metrics.render(), headers=headers)
