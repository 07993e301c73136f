"""A temporary JSON-RPC port, through which ``evmesh anvil`` loads a state before clients can connect.

Many scripts only wait until the port of a node is open. They must not see a part of the state, and their transactions
must not be replaced by the rest of it.
"""

from __future__ import annotations

import asyncio

from evmesh.node.rpc.api import Api
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Method
from evmesh.node.rpc.server import RpcServer, ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.telemetry.metrics import Metrics


class SetupPort(RpcServer):
    """A free port on loopback with all methods of ``service``, and with evmesh_endSetup, which starts ``service``."""

    def __init__(self, service: RpcService) -> None:
        self._service = service
        self._ended = asyncio.Event()
        dispatcher = service.dispatcher.adding(Method("evmesh_endSetup", self._end, ()))
        api = service.api
        super().__init__(api, ServerConfig(port=0), api.backend.limits, dispatcher, service.restricted, Metrics())

    async def _end(self, api: Api) -> None:
        try:
            await self._service.start()
        except OSError as error:
            raise refused(error.strerror or str(error)) from None
        api.backend.log.info("setup ended", http=self._service.url)
        self._ended.set()

    async def serve_until_ended(self) -> None:
        """Wait until the real port is open. Then close this one."""
        await self._ended.wait()
        await self.stop()
