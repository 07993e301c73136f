"""A client that can send whole blocks: a WebSocket message may be six times as long as the body of an HTTP request."""

from __future__ import annotations

import asyncio

from evmesh.network import interrupts
from evmesh.network.client import RESPONSE_BYTES_MAX, NodeClient
from evmesh.node.primitives.json_rpc import HTTP_BYTES_MAX


class LongRequestClient(NodeClient):
    """Sends long requests over a WebSocket, if the node has one at the same address. Not for use in an event loop."""

    def _send(self, body: bytes) -> bytes:
        if len(body) > HTTP_BYTES_MAX:
            with asyncio.Runner() as runner:
                response = interrupts.run(runner, self._over_websocket(body))
            if response is not None:
                return response
        return super()._send(body)

    async def _over_websocket(self, body: bytes) -> bytes | None:
        """The response, or None if the server has no WebSocket. Raises NodeUnreachable."""
        import aiohttp  # takes a quarter of a second, and most commands never need it

        try:
            async with (
                asyncio.timeout(self._timeout),
                aiohttp.ClientSession() as session,
                session.ws_connect(self.url, max_msg_size=RESPONSE_BYTES_MAX) as socket,
            ):
                await socket.send_str(body.decode())
                message = await socket.receive()
                if message.type is not aiohttp.WSMsgType.TEXT:
                    raise ConnectionError("it has closed the WebSocket")
                return str(message.data).encode()
        except aiohttp.WSServerHandshakeError:
            return None
        except (aiohttp.ClientError, OSError) as error:
            raise self._unreachable(error) from error
