"""Long responses arrive whole, and a node holds their text only once."""

from __future__ import annotations

import asyncio
import random
import tracemalloc
import zlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import orjson
import pytest
import uvloop

from evmesh.node.rpc import responses
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.responses import in_brackets, joined, portions_of, size_of
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.telemetry.metrics import Metrics
from tests.unit.rpc.test_block_receipts import EMIT_200_LOGS
from tests.unit.rpc.test_freed_memory import ANSWERS, request
from tests.unit.rpc.test_http_connection import ANSWER, Wire, post

BLOCKS = 60
ALL_LOGS = request("eth_getLogs", {"fromBlock": "0x1"})
WAYS = {"plain": (), "aiohttp": (b"Cookie: a=b",)}
LOOPS = {"asyncio": asyncio.run, "uvloop": uvloop.run}


@pytest.mark.parametrize("seed", range(20))
def test_pieces_and_portions_have_the_text_of_the_list(seed: int, monkeypatch: Any) -> None:
    monkeypatch.setattr(responses, "JOINED_BYTES_MAX", 50)
    chance = random.Random(seed)
    values = [["x" * chance.randrange(120) for _ in range(chance.randrange(4))] for _ in range(seed % 5)]
    response = in_brackets([in_brackets([orjson.dumps(text) for text in texts]) for texts in values], b'{"a":', b"}")
    text = orjson.dumps({"a": values})
    assert (joined(response), size_of(response), b"".join(portions_of(response))) == (text, len(text), text)
    assert isinstance(response, bytes) == (len(text) <= 50)
    assert all(0 < len(portion) < 100 for portion in portions_of(response))


async def make_logs(devnet: Any, blocks: int, transactions: int = 1) -> None:
    for _ in range(blocks):
        for _ in range(transactions):
            await devnet.send(devnet.signed(to=None, data=EMIT_200_LOGS, gas_limit=300_000))
        await devnet.mine()


@asynccontextmanager
async def serving(rpc: Any) -> AsyncIterator[tuple[Any, RpcService, Wire]]:
    devnet = rpc.make_devnet()
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    wire = await Wire.to(service)
    try:
        async with asyncio.timeout(60):  # a client would wait forever for a missing piece
            yield devnet, service, wire
    finally:
        wire.close()
        await service.stop()
        devnet.api.close()
        devnet.backend.runtime.workers.close()


async def checksum_of_answer(wire: Wire, size: int) -> int:
    """Read a response without keeping it."""
    head = await wire.reader.readuntil(b"\r\n\r\n")
    assert b"Content-Length: %d\r\n" % size in head
    assert b"Content-Type: application/json\r\n" in head
    checksum = 0
    for start in range(0, size, 2**16):
        checksum = zlib.crc32(await wire.reader.readexactly(min(2**16, size - start)), checksum)
    return checksum


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("body", "blocks"),
    [
        (ALL_LOGS, BLOCKS),
        (request("eth_getBlockReceipts", "0x1"), 1),
        (b"[%b]" % b",".join([request("eth_getBlockReceipts", hex(number + 1)) for number in range(BLOCKS)]), BLOCKS),
    ],
    ids=["logs", "receipts", "batch"],
)
def test_a_long_response_is_held_once(rpc: Any, body: bytes, blocks: int, way: str) -> None:
    async def main() -> None:
        async with serving(rpc) as (devnet, _, wire):
            await make_logs(devnet, blocks, BLOCKS // blocks)
            expected = await devnet.dispatcher.call(body)
            assert expected.count(b'"logIndex"') == 200 * BLOCKS
            await wire.ask(post(body, *WAYS[way]))  # fills the caches
            tracemalloc.start()
            try:
                wire.writer.write(post(body, *WAYS[way]))
                checksum = await checksum_of_answer(wire, len(expected))
                peak = tracemalloc.get_traced_memory()[1]
            finally:
                tracemalloc.stop()
            assert checksum == zlib.crc32(expected)
            assert peak < 1.7 * len(expected)

    uvloop.run(main())  # as in a node; asyncio's own transports copy what they cannot send at once


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("loop", LOOPS)
def test_pieces_come_before_the_next_response_and_the_end(rpc: Any, loop: str, way: str) -> None:
    async def main() -> None:
        async with serving(rpc) as (devnet, _, wire):
            expected = await devnet.dispatcher.call(ANSWERS)
            wire.writer.write(post(ANSWERS, *WAYS[way]) + post() + post(ANSWERS, b"Connection: close"))
            answers = [(await wire.answer())[2] for _ in range(3)]
            assert answers == [expected, orjson.dumps(ANSWER), expected]
            assert await wire.ended()

    LOOPS[loop](main())


@pytest.mark.parametrize("loop", LOOPS)
def test_a_client_that_does_not_read_the_pieces_gets_no_further_answer(rpc: Any, loop: str) -> None:
    async def main() -> None:
        async with serving(rpc) as (_, service, wire):
            wire.writer.write(post(ANSWERS) + post())
            await wire.reader.readuntil(b"\r\n\r\n")
            (connection,) = service._port._connections
            assert connection.answered == 1

    LOOPS[loop](main())


async def test_pieces_for_a_lost_connection_leave_no_socket_in_the_event_loop(rpc: Any) -> None:
    async with serving(rpc) as (_, service, wire):
        await wire.ask(post())
        (connection,) = service._port._connections
        descriptor = connection._transport.get_extra_info("socket").fileno()
        assert service._port.enter()
        connection.abort()
        connection._send([b"[", b"]"])  # before asyncio calls connection_lost
        assert not asyncio.get_running_loop().remove_writer(descriptor)


async def test_the_limit_of_a_response_counts_all_pieces(devnet: Any) -> None:
    await make_logs(devnet, 4)
    pieces = await devnet.dispatcher.respond(ALL_LOGS)
    assert isinstance(pieces, list)
    for limit, field in ((size_of(pieces), "result"), (size_of(pieces) - 1, "error")):
        devnet.dispatcher._limits = replace(RpcLimits(), response_bytes_max=limit)
        assert field in orjson.loads(await devnet.dispatcher.call(ALL_LOGS))
    devnet.dispatcher._limits = replace(RpcLimits(), batch_response_bytes_max=size_of(pieces) - 1)
    first, second = orjson.loads(await devnet.dispatcher.call(b"[%b,%b]" % (ALL_LOGS, ALL_LOGS)))
    assert (len(first["result"]), second["error"]["message"]) == (800, "response too large")
