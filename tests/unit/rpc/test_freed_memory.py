"""A request or connection that has ended frees its memory at once, without the garbage collector."""

import asyncio
import tracemalloc
from collections.abc import AsyncIterator
from typing import Any

import orjson
import pytest

from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.telemetry.metrics import Metrics
from tests.garbage import no_cycles
from tests.rpc_fuzz_maker import Maker
from tests.unit.rpc.test_dev_ledger import dev as dev

ACCOUNT = "0x" + "11" * 20
REVERTS = "0x5f5ffd"


def request(name: str, *params: Any) -> bytes:
    return orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": name, "params": params})


async def settle(devnet: Any) -> None:
    """Let the workers and the loop drop their last results."""
    for _ in range(4):
        await devnet.api.lane.run(int)


@pytest.mark.parametrize("name", ["eth_call", "eth_estimateGas"])
@pytest.mark.parametrize("data", [REVERTS, "0xfe", REVERTS + "00" * 40_000], ids=["reverts", "halts", "long"])
async def test_a_failed_call_on_a_development_node(dev: Any, rpc: Any, name: str, data: str) -> None:
    with no_cycles():
        answer = await dev.request(name, {"from": "0x" + rpc.SENDER.hex(), "data": data})
        await settle(dev)
    assert "error" in answer


@pytest.mark.parametrize("key", ["0x1", "no key"], ids=["the call fails", "parsing fails"])
@pytest.mark.parametrize("form", [b"%b", b"[%b]"], ids=["alone", "in a batch"])
async def test_a_failed_long_message(devnet: Any, key: str, form: bytes) -> None:
    call = {"gas": "0x5208", "to": ACCOUNT, "accessList": [{"address": ACCOUNT, "storageKeys": [key] * 100}]}
    with no_cycles():
        answer = await devnet.dispatcher.parsing_in(devnet.api.trace_lane).call(form % request("eth_call", call))
        await settle(devnet)
    assert b'"error"' in answer


async def test_random_requests(devnet: Any) -> None:
    await devnet.send(devnet.signed(value=1))
    await devnet.mine()
    maker = Maker(11)
    with no_cycles():
        answers = [await devnet.dispatcher.call(maker.body()[0]) for _ in range(1_000)]
        await settle(devnet)
    assert sum(b'"result"' in answer for answer in answers) > 100


async def test_a_method_that_is_refused_for_other_websites(devnet: Any) -> None:
    """Each raise adds its frames to the traceback of the one error, which lives as long as the node."""
    dispatcher = devnet.dispatcher.refusing(["eth_chainId"], refused("not for you"))
    tracemalloc.start()
    try:
        for _ in range(10):
            assert b"not for you" in await dispatcher.call(request("eth_chainId").ljust(1_000_000))
        assert tracemalloc.get_traced_memory()[0] < 1_000_000
    finally:
        tracemalloc.stop()


@pytest.fixture
async def port(devnet: Any) -> AsyncIterator[int]:
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    yield int(service.url.rpartition(":")[2])
    await service.stop()


LONG_ANSWER = request("eth_call", {"to": ACCOUNT}, "latest", {ACCOUNT: {"code": "0x620f00005ff3"}})
ANSWERS = b"[%b]" % b",".join([LONG_ANSWER] * 8)
"""16 MB, more than the buffers of the sockets take."""
POST = b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
UPGRADE = (
    b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
)
UNREAD = {
    "http": [POST + b"Content-Length: %d\r\n\r\n%b" % (len(ANSWERS), ANSWERS)],
    "chunked": [POST + b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%b\r\n0\r\n\r\n" % (len(ANSWERS), ANSWERS)],
    "websocket": [UPGRADE, b"\x82\xfe" + len(ANSWERS).to_bytes(2) + bytes(4) + ANSWERS],
}


@pytest.mark.parametrize("kind", UNREAD)
async def test_a_connection_that_is_closed_before_the_answer_is_read(devnet: Any, port: int, kind: str) -> None:
    tasks = asyncio.all_tasks()
    with no_cycles():
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        for data in UNREAD[kind]:
            writer.write(data)
            await reader.readuntil(b"\r\n\r\n" if data is UPGRADE else b'"result"')
        writer.transport.abort()
        await settle(devnet)
        while asyncio.all_tasks() - tasks:
            await settle(devnet)
        await settle(devnet)
