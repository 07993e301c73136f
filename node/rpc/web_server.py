"""The HTTP server: POST / (JSON-RPC), WebSocket at / and /ws, GET /health, GET /metrics.

Each connection starts as an ``HttpConnection``, which answers the usual JSON-RPC requests. All others are handled here,
with aiohttp's low-level server and a dictionary of paths.
"""

from __future__ import annotations

import asyncio
import errno
import logging
from collections.abc import Awaitable, Callable
from typing import Any, Final

import orjson
from aiohttp import web

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.json_rpc import INVALID_REQUEST
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import Dispatcher, error_answer
from evmesh.node.rpc.errors import RpcError
from evmesh.node.rpc.host_check import AccessPolicy
from evmesh.node.rpc.http_connection import KEEPALIVE_SECONDS, HeaderCache, HttpConnection, HttpPort
from evmesh.node.rpc.websocket import WebSocketConnections
from evmesh.node.telemetry.metrics import Metrics

JSON: Final = "application/json"
SHUTDOWN_SECONDS: Final = 2.0
BACKLOG: Final = 512

_SILENT: Final = logging.Logger("aiohttp", logging.CRITICAL + 1)
"""aiohttp would log a traceback for every malformed request, so that anybody could fill the node's log."""

WEBSOCKET_PATHS: Final = ("/", "/ws")

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


def _wants_websocket(request: web.BaseRequest) -> bool:
    return request.method == "GET" and request.headers.get("Upgrade", "").lower() == "websocket"


class PortBusy(OSError):
    """Another process uses the port."""


@frozen
class ServerConfig:
    """Address (port 0: any free port), allowed clients and limits of the HTTP server."""

    host: str = "127.0.0.1"
    port: int = 8545
    cors_origins: tuple[str, ...] = ()
    """Origins of web pages that may call every method; see host_check.py."""
    allowed_hosts: tuple[str, ...] = ()
    """Names allowed in the Host header, besides private ones; "*" for any."""


class _Listener(web.Server):
    """aiohttp's server, but with connections that start as an HttpConnection."""

    def __init__(
        self, begin: Callable[[Callable[[], asyncio.Protocol]], asyncio.Protocol], *args: Any, **settings: Any
    ) -> None:
        """``begin`` creates a connection's protocol. Its argument is a function that creates aiohttp's protocol."""
        super().__init__(*args, **settings)
        self._begin = begin

    def __call__(self) -> asyncio.Protocol:  # type: ignore[override]
        return self._begin(super().__call__)


class RpcServer:
    """The HTTP server of a node. ``dispatcher`` answers requests without a socket."""

    def __init__(
        self,
        api: Api,
        config: ServerConfig,
        limits: RpcLimits,
        dispatcher: Dispatcher,
        restricted: Dispatcher,
        metrics: Metrics,
        guard: Callable[[str | None], str] | None = None,
    ) -> None:
        """``restricted`` answers web pages of other sites.

        ``guard``: returns why an Authorization header does not let a request in, or an empty text.
        """
        self.dispatcher = dispatcher
        self._restricted = restricted
        self._backend = api.backend
        self._config = config
        self._request_bytes_max = limits.request_bytes_max
        self._metrics = metrics
        self._guard = guard
        self._websocket = WebSocketConnections(api)
        self._policy = AccessPolicy(config.allowed_hosts, config.cors_origins)
        self._routes: dict[tuple[str, str], Handler] = {
            ("POST", "/"): self._post,
            ("GET", "/"): self._greet,
            ("GET", "/ws"): self._greet,
            ("GET", "/health"): self._get_health,
            ("HEAD", "/health"): self._get_health,
            ("GET", "/metrics"): self._get_metrics,
        }
        self._runner: web.ServerRunner | None = None
        self._address = (config.host, config.port)
        self._stopping = False
        self._header_cache = HeaderCache(self._policy, limits.request_bytes_max)
        self._aiohttp: web.Server | None = None
        self._port = HttpPort(limits.connections_max, api.backend.runtime.clock.now_ms, self._aiohttp_connections)

    @property
    def address(self) -> tuple[str, int]:
        """Host and port. After ``start`` this is the actual port."""
        return self._address

    @property
    def url(self) -> str:
        """http://host:port."""
        host, port = self._address
        return f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}"

    async def start(self) -> None:
        """Open the port. Raises PortBusy, or OSError if this machine does not have the address."""
        server = _Listener(
            self._connection,
            self._handle,
            request_factory=self._request,
            access_log=None,
            logger=_SILENT,
            keepalive_timeout=KEEPALIVE_SECONDS,
        )
        self._aiohttp = server
        runner = web.ServerRunner(server, handle_signals=False, shutdown_timeout=SHUTDOWN_SECONDS)
        await runner.setup()
        host, port = self._config.host, self._config.port
        site = web.TCPSite(runner, host, port, backlog=BACKLOG)
        try:
            await site.start()
        except OSError as error:
            await runner.cleanup()
            if error.errno == errno.EADDRINUSE:
                raise PortBusy(
                    error.errno, f"port {port} on {host} is in use by another program; stop it or choose another port"
                ) from None
            raise OSError(error.errno, f"cannot listen on {host}:{port}: {error.strerror or error}") from None
        self._runner = runner
        self._address = runner.addresses[0][:2]
        self._port.watch()

    async def stop(self) -> None:
        """Accept no new connections, wait for requests in progress, then close. May be called twice."""
        self._stopping = True
        runner, self._runner = self._runner, None
        if runner is not None:
            for site in list(runner.sites):
                await site.stop()
            await self._websocket.close()
            await self._port.close(SHUTDOWN_SECONDS)
            await runner.cleanup()

    # --- requests ---

    def _aiohttp_connections(self) -> int:
        return 0 if self._aiohttp is None else len(self._aiohttp.connections)

    def _connection(self, aiohttp_protocol: Callable[[], asyncio.Protocol]) -> asyncio.Protocol:
        if self._guard is not None:
            return aiohttp_protocol()  # the short way reads no Authorization header
        return HttpConnection(self.dispatcher, self._header_cache, self._port, aiohttp_protocol)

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
        if not self._policy.host_allowed(request.headers.get("Host")):
            return web.Response(status=403, text="invalid host specified\n")
        problem = "" if self._guard is None else self._guard(request.headers.get("Authorization"))
        if problem:
            return web.Response(status=401, text=f"{problem}\n")
        if not self._port.enter():
            return web.Response(status=503, text="too many requests at once\n", headers={"Retry-After": "1"})
        try:
            return await self._routed(request)
        except (web.HTTPException, ConnectionError):
            raise
        except Exception as error:  # a bug in a handler must not look like an error of the client
            self._backend.log.error("http request failed", path=request.path, error=f"{type(error).__name__}: {error}")
            return web.Response(status=500, text="internal error\n")
        finally:
            self._port.leave()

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
            return web.Response(status=403, text="this origin may not use this node\n")
        if request.path in WEBSOCKET_PATHS and _wants_websocket(request):
            return await self._websocket.handle(request, self._dispatcher_for(request))
        response = await handler(request)
        if allowed is not None and not response.prepared:
            response.headers["Access-Control-Allow-Origin"] = allowed
            if allowed != "*":
                response.headers["Vary"] = "Origin"
        return response

    def _dispatcher_for(self, request: web.BaseRequest) -> Dispatcher:
        trusted = self._policy.may_develop(request.headers.get("Origin"), request.headers.get("Host"))
        return self.dispatcher if trusted else self._restricted

    @staticmethod
    def _preflight(allowed: str | None) -> web.Response:
        if allowed is None:
            return web.Response(status=403, text="this origin may not use this node\n")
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
        return web.Response(body=await self._dispatcher_for(request).call(body), content_type=JSON)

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
