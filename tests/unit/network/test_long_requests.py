"""Long requests to servers other than a healthy node. tests/cluster/test_bisect.py sends them to real nodes."""

import asyncio
from contextlib import closing

import pytest
from aiohttp import test_utils, web

from evmesh.network.client import NodeUnreachable
from evmesh.network.long_requests import LongRequestClient
from evmesh.node.primitives.json_rpc import HTTP_BYTES_MAX


async def call_with(route):
    app = web.Application(client_max_size=2 * HTTP_BYTES_MAX)
    app.add_routes([route])
    async with test_utils.TestServer(app) as server:
        with closing(LongRequestClient(str(server.make_url("/")))) as client:
            return await asyncio.to_thread(client.call, "length", "x" * HTTP_BYTES_MAX)


async def test_a_server_without_websocket_gets_the_request_over_http():
    async def length(request):
        return web.json_response({"result": len((await request.json())["params"][0])})

    assert await call_with(web.post("/", length)) == HTTP_BYTES_MAX


async def test_a_websocket_that_closes_without_a_response_is_an_error():
    async def close(request):
        socket = web.WebSocketResponse(max_msg_size=0)
        await socket.prepare(request)
        await socket.receive()
        await socket.close()
        return socket

    with pytest.raises(NodeUnreachable, match="closed the WebSocket"):
        await call_with(web.get("/", close))
