"""The HTTP client, against a server of the test."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from evmesh.node.runtime import http_client
from evmesh.node.runtime.http_client import HttpClient, NoAnswer

LIMIT = 3_000_000


@pytest.fixture
async def client(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[HttpClient]:
    """Its server sends as many bytes as the request says."""

    async def zeros(request: web.BaseRequest) -> web.Response:
        return web.Response(body=bytes(int(await request.read())))

    monkeypatch.setattr(http_client, "RESPONSE_BYTES_MAX", LIMIT)
    async with RawTestServer(zeros) as server:
        made = HttpClient(str(server.make_url("/")))
        yield made
        await made.close()


@pytest.mark.parametrize("size", [0, 1, LIMIT])
async def test_a_response_comes_whole(client: HttpClient, size: int) -> None:
    assert await client.post(b"%d" % size, {}, 60) == bytes(size)


@pytest.mark.parametrize("size", [LIMIT + 1, 4 * LIMIT])
async def test_a_response_above_the_limit_is_refused_and_not_cut(client: HttpClient, size: int) -> None:
    with pytest.raises(NoAnswer, match=f"longer than {LIMIT} bytes"):
        await client.post(b"%d" % size, {}, 60)
    assert await client.post(b"1", {}, 60) == bytes(1)
