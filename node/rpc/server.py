"""The HTTP server: listens, and gives each connection to the code that can answer it.

A connection starts as an ``HttpConnection``, which answers the usual JSON-RPC requests. At any other request it hands
the connection over to ``WebServer``.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable
from typing import Final, Protocol

from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import Dispatcher
from evmesh.node.rpc.host_check import AccessPolicy
from evmesh.node.rpc.http_connection import HeaderCache, HttpConnection, HttpPort, NoFastPath
from evmesh.node.runtime.transport import open_port
from evmesh.node.telemetry.metrics import Metrics

SHUTDOWN_SECONDS: Final = 2.0
BACKLOG: Final = 512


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


class _Web(Protocol):
    """What this module uses of ``WebServer``, which it does not import at the top."""

    def protocol(self) -> asyncio.Protocol: ...

    def connections(self) -> int: ...

    async def close(self, seconds: float) -> None: ...


def _import_web_server() -> Callable[..., _Web]:
    # not at the top: aiohttp takes a third of the time to import a node, and most nodes never need it
    from evmesh.node.rpc.web_server import WebServer

    return WebServer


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
        self._backend = api.backend
        self._address = (config.host, config.port)
        policy = AccessPolicy(config.allowed_hosts, config.cors_origins)
        bytes_max = limits.request_bytes_max
        # only aiohttp reads the Authorization header, so with a guard it must get all requests
        self._header_cache = HeaderCache(policy, bytes_max) if guard is None else NoFastPath(policy, bytes_max)
        self._port = HttpPort(limits.connections_max, api.backend.runtime.clock.now_ms, self._web_connections)
        self._web_arguments = (api, self._port, policy, bytes_max, dispatcher, restricted, metrics, guard)
        self._web: _Web | None = None
        self._importing = asyncio.Lock()
        self._listener: asyncio.Server | None = None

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
        host, port = self._address
        try:
            self._listener = await open_port(self._connection, host, port, BACKLOG)
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                raise PortBusy(
                    error.errno, f"port {port} on {host} is in use by another program; stop it or choose another port"
                ) from None
            raise OSError(error.errno, f"cannot listen on {host}:{port}: {error.strerror or error}") from None
        self._address = self._listener.sockets[0].getsockname()[:2]
        self._port.watch()

    async def stop(self) -> None:
        """Accept no new connections, wait for requests in progress, then close. May be called twice."""
        listener, self._listener = self._listener, None
        if listener is not None:
            listener.close()
            await asyncio.gather(*(part.close(SHUTDOWN_SECONDS) for part in (self._port, self._web) if part))

    def _connection(self) -> asyncio.Protocol:
        return HttpConnection(self.dispatcher, self._header_cache, self._port, self._web_protocol)

    async def _web_server(self) -> _Web:
        """Made at the first call. A worker imports it, so that the node votes and answers meanwhile."""
        async with self._importing:
            if self._web is None:
                make = await self._backend.runtime.workers.run(_import_web_server)
                self._web = make(*self._web_arguments, self._address[1])
            return self._web

    async def _web_protocol(self) -> asyncio.Protocol | None:
        try:
            return (await self._web_server()).protocol()
        except (ImportError, OSError) as error:  # such as too many open files; the next connection tries again
            self._backend.log.error("cannot load aiohttp", error=f"{type(error).__name__}: {error}")
            return None

    def _web_connections(self) -> int:
        return 0 if self._web is None else self._web.connections()
