"""The authenticated port of the Engine API: JSON-RPC with the methods of engine.py.

Each request and each WebSocket handshake needs a token that is made with a shared secret (engine_token.py).
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from evmesh.node.rpc import engine
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dispatch import Dispatcher
from evmesh.node.rpc.engine_desk import EngineDesk
from evmesh.node.rpc.engine_token import token_problem
from evmesh.node.rpc.server import RpcServer, ServerConfig
from evmesh.node.rpc.service import ALL_METHODS
from evmesh.node.telemetry.metrics import Metrics

REQUEST_BYTES_MAX: Final = 64 * 1024 * 1024
"""Enough for twice the largest block as hex, with its other parameters."""
CONNECTIONS_MAX: Final = 64


class EnginePort(RpcServer):
    """Serves a consensus client. ``start`` opens the port."""

    def __init__(self, api: Api, host: str, port: int, secret: bytes, allowed_hosts: tuple[str, ...] = ()) -> None:
        backend = api.backend
        clock = backend.runtime.clock
        self.desk = EngineDesk(backend)
        methods = {**ALL_METHODS, **engine.METHODS.given(self.desk)}
        dispatcher = Dispatcher(api, methods, clock=clock, log=backend.log, prepare=api.pending.prepare)
        super().__init__(
            api,
            ServerConfig(host, port, allowed_hosts=allowed_hosts),
            replace(backend.limits, request_bytes_max=REQUEST_BYTES_MAX, connections_max=CONNECTIONS_MAX),
            dispatcher,
            dispatcher,
            Metrics(),
            guard=lambda header: token_problem(header, secret, clock.now_ms() // 1000),
        )

    async def stop(self) -> None:
        """Close the port and end all builds. A second call has no effect."""
        await super().stop()
        self.desk.close()
