"""The short way of a request over a raw socket: what it answers, and what it leaves to aiohttp."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
from collections.abc import AsyncIterator
from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace
from typing import Any, ClassVar

import orjson
import pytest

from evmesh.node.rpc import server
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import YIELD_EVERY
from evmesh.node.rpc.host_check import AccessPolicy
from evmesh.node.rpc.http_connection import HEADS_KEPT, READ_AHEAD_MAX, HeaderCache
from evmesh.node.rpc.responses import JOINED_BYTES_MAX
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.telemetry.metrics import Metrics

CALL = b'{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}'
ANSWER = {"jsonrpc": "2.0", "id": 1, "result": hex(7331)}


def post(body: bytes = CALL, *headers: bytes, start: bytes = b"POST / HTTP/1.1", host: bytes = b"localhost") -> bytes:
    lines = [start, b"Host: " + host, b"Content-Length: %d" % len(body), *headers]
    return b"\r\n".join(lines) + b"\r\n\r\n" + body


@pytest.fixture
async def port(rpc: Any) -> AsyncIterator[Any]:
    devnet = rpc.make_devnet(replace(RpcLimits(), request_bytes_max=100_000, connections_max=4))
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    Wire.opened.clear()
    yield service
    for wire in Wire.opened:
        wire.close()
        with contextlib.suppress(ConnectionError):
            await wire.writer.wait_closed()
    await service.stop()
    devnet.backend.runtime.workers.close()


class Wire:
    """A client that says exactly what it is told to."""

    opened: ClassVar[list[Wire]] = []

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    @classmethod
    async def to(cls, service: RpcService) -> Wire:
        made = cls(*await asyncio.open_connection(*service.address))
        cls.opened.append(made)
        return made

    async def answer(self) -> tuple[int, dict[bytes, bytes], bytes]:
        head = await self.reader.readuntil(b"\r\n\r\n")
        first, *lines = head.rstrip().split(b"\r\n")
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(b":") for line in lines)}
        return int(first.split()[1]), headers, await self.reader.readexactly(int(headers.get(b"content-length", 0)))

    async def ask(self, raw: bytes) -> tuple[int, dict[bytes, bytes], bytes]:
        self.writer.write(raw)
        return await self.answer()

    async def ended(self) -> bool:
        return await self.reader.read(1) == b""

    def close(self) -> None:
        self.writer.close()


def ours(service: RpcService) -> int:
    """Connections that aiohttp has not got."""
    return len(service._port._connections)


async def test_a_plain_request_and_the_next(port: Any) -> None:
    wire = await Wire.to(port)
    for _ in range(3):
        status, headers, body = await wire.ask(post())
        assert (status, orjson.loads(body)) == (200, ANSWER)
        assert headers[b"content-type"] == b"application/json"
        assert headers[b"date"].endswith(b" GMT")
    assert ours(port) == 1
    assert port._port._requests == 0


async def test_a_long_response_comes_whole_and_before_the_next(port: Any) -> None:
    wire = await Wire.to(port)
    size = 4 * JOINED_BYTES_MAX
    code = {"0x" + "ab" * 20: {"code": f"0x62{size:06x}5ff3"}}  # returns so many zeros
    long = {"jsonrpc": "2.0", "id": 1, "method": "eth_call", "params": [{"to": next(iter(code))}, "latest", code]}
    wire.writer.write(post(orjson.dumps(long)) + post() + post(orjson.dumps(long), b"Connection: close"))
    results = [orjson.loads((await wire.answer())[2])["result"] for _ in range(3)]
    assert results == ["0x" + "00" * size, ANSWER["result"], "0x" + "00" * size]
    assert await wire.ended()


@pytest.mark.parametrize("body", [CALL, b"", post()], ids=["a call", "no body", "a request as the body"])
async def test_requests_with_known_headers_may_be_cut_anywhere(port: Any, body: bytes) -> None:
    wire = await Wire.to(port)
    expected = (await wire.ask(post(body)))[2]
    await wire.ask(post())
    (connection,) = port._port._connections
    for stream, count in ((post(body), 1), (2 * post(body), 2)):
        for cut in range(1, len(stream)):
            before = connection.answered
            connection.data_received(stream[:cut])  # a socket might join the two parts
            assert connection.answered - before == cut // len(post(body))
            connection.data_received(stream[cut:])
            assert connection.answered - before == count
            assert [(await wire.answer())[2] for _ in range(count)] == count * [expected]
    assert port._port._requests == 0


async def test_a_request_with_known_headers_waits_for_the_previous_one(port: Any, rpc: Any) -> None:
    slow = {"jsonrpc": "2.0", "id": 2, "method": "eth_estimateGas", "params": [{"to": "0x" + rpc.OTHER.hex()}]}
    wire = await Wire.to(port)
    await wire.ask(post())
    (connection,) = port._port._connections
    connection.data_received(post(orjson.dumps(slow)))
    connection.data_received(post())
    assert [orjson.loads((await wire.answer())[2])["id"] for _ in range(2)] == [2, 1]


async def test_known_headers_close_a_connection_too(port: Any) -> None:
    for _ in range(2):
        wire = await Wire.to(port)
        await wire.ask(post())
        (connection,) = port._port._connections
        connection.data_received(post(CALL, b"Connection: close"))
        connection.data_received(post())
        assert connection.answered == 2
        assert (await wire.answer())[1][b"connection"] == b"close"
        assert await wire.ended()


@pytest.mark.parametrize("method", ["eth_chainId", "eth_estimateGas"])  # answered at once, and later
async def test_the_last_request_of_a_connection(port: Any, rpc: Any, method: str) -> None:
    """Python's urllib asks to close the connection after each request."""
    params = [] if method == "eth_chainId" else [{"to": "0x" + rpc.OTHER.hex()}]
    call = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    wire = await Wire.to(port)
    assert b"connection" not in (await wire.ask(post(call)))[1]
    status, headers, body = await wire.ask(post(call, b"Connection: Close") + post(call))
    assert (status, headers[b"connection"]) == (200, b"close")
    assert "result" in orjson.loads(body)
    assert await wire.ended()
    assert port._web is None, "aiohttp was not needed"


async def test_bytes_in_any_pieces(port: Any) -> None:
    wire = await Wire.to(port)
    raw = post()
    for size in (1, 7, 50):
        for at in range(0, len(raw), size):
            wire.writer.write(raw[at : at + size])
            await asyncio.sleep(0)
        assert orjson.loads((await wire.answer())[2]) == ANSWER
    assert ours(port) == 1


async def test_many_at_once_are_answered_in_order(port: Any, rpc: Any) -> None:
    wire = await Wire.to(port)
    bodies = []
    for number in range(60):
        wait = number % 7 == 3  # some have to wait for the lane
        method, params = ("eth_estimateGas", [{"to": "0x" + rpc.OTHER.hex()}]) if wait else ("eth_chainId", [])
        bodies.append(orjson.dumps({"jsonrpc": "2.0", "id": number, "method": method, "params": params}))
    wire.writer.write(b"".join(post(body) for body in bodies))
    told = [orjson.loads((await wire.answer())[2]) for _ in bodies]
    assert [one["id"] for one in told] == list(range(60))
    assert {one["result"] for one in told} == {hex(7331), "0x5208"}
    assert ours(port) == 1


@pytest.mark.parametrize(
    ("raw", "status"),
    [
        (post(start=b"POST / HTTP/1.0"), 200),
        (post(start=b"GET /health HTTP/1.1", body=b""), 200),
        (post(start=b"PUT / HTTP/1.1"), 405),
        (post(start=b"POST /nope HTTP/1.1"), 404),
        (post(start=b"nonsense"), 400),
        (post(host=b"evil.example"), 403),
        (post(CALL, b"Origin: https://evil.example"), 200),
        (post(CALL, b"Connection: close, TE"), 200),
        (post(CALL, b"X-Something: else"), 200),
        (post(CALL, b"Content-Length: 1"), 400),
        (post(CALL, b"Host: localhost"), 400),
        (post(CALL, b"Spaced : name"), 400),
        (post(CALL, b"NoColon"), 400),
        (post(CALL, b"Accept: a\nb"), 400),
        (post(CALL, b"Accept: a\0b"), 400),
        (post(CALL, b"Content-Encoding: gzip"), 400),
        (post(b" " * 100_001), 413),
        (post(CALL, b"Accept: " + b"a" * 9_000), 400),
        (
            b"POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
            + b"%x\r\n%b\r\n0\r\n\r\n" % (len(CALL), CALL),
            200,
        ),
    ],
    ids=range(19),
)
async def test_the_unusual_is_answered_by_aiohttp(port: Any, raw: bytes, status: int, capfd: Any) -> None:
    wire = await Wire.to(port)
    assert orjson.loads((await wire.ask(post()))[2]) == ANSWER  # a connection may begin plain
    told, _, body = await wire.ask(raw)
    assert told == status
    if status == 200 and b"/health" not in raw:
        assert orjson.loads(body) == ANSWER
    assert ours(port) == 0
    assert "Traceback" not in capfd.readouterr().err  # nobody may fill the node's log with his nonsense


async def test_a_line_feed_alone_ends_no_header(port: Any) -> None:
    heads = HeaderCache(AccessPolicy([], []), 100)
    assert heads.read(b"POST / HTTP/1.1\r\nHost: x.example\r\nContent-Length: 2") is None  # not a host that may come
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2") == (2, False)
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 101") is None
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: +2") is None
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length:") is None
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost") is None
    assert heads.read(b"POST / HTTP/1.1\r\nContent-Length: 2") is None
    assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\nContent-Length: 2\r\nContent-Length: 2") is None
    for number in range(2 * HEADS_KEPT):
        assert heads.read(b"POST / HTTP/1.1\r\nHost: localhost\r\nUser-Agent: %d\r\nContent-Length: 2" % number)
    assert len(heads._known) == HEADS_KEPT


async def test_a_body_that_is_too_long_is_refused_before_it_is_sent(port: Any) -> None:
    wire = await Wire.to(port)
    head, _, _ = post(bytes(100_001)).partition(b"\r\n\r\n")
    assert (await wire.ask(head + b"\r\n\r\n"))[0] == 413


async def test_at_most_so_many_at_once(port: Any) -> None:
    for _ in range(4):
        assert port._port.enter()
    wire = await Wire.to(port)
    assert (await wire.ask(post()))[0] == 503
    for _ in range(4):
        port._port.leave()
    assert (await wire.ask(post()))[0] == 200


async def test_at_most_so_many_connections(port: Any) -> None:
    wires = [await Wire.to(port) for _ in range(4)]
    await wires[0].ask(post())
    assert (await wires[1].ask(post(start=b"GET /health HTTP/1.1", body=b"")))[0] == 200  # aiohttp's count too
    with contextlib.suppress(ConnectionError):
        assert await (await Wire.to(port)).ended()
    wires[1].close()
    while port._web_connections():  # noqa: ASYNC110 - nobody tells
        await asyncio.sleep(0.001)
    assert (await (await Wire.to(port)).ask(post()))[0] == 200


async def test_a_client_that_leaves_is_forgotten(port: Any, rpc: Any) -> None:
    wire = await Wire.to(port)
    raw = "0x" + rpc.Devnet.signed(SimpleNamespace(nonces={})).encode().hex()
    waits = {"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransactionSync", "params": [raw, "0x32"]}  # in no block
    wire.writer.write(post(orjson.dumps(waits)))
    shared = port._port
    while not shared._requests:  # noqa: ASYNC110 - nobody tells
        await asyncio.sleep(0.001)
    wire.close()
    await shared._all_closed.wait()
    while shared._requests:  # noqa: ASYNC110 - the answer is made and thrown away
        await asyncio.sleep(0.001)


async def test_a_client_that_does_not_read_gets_no_further_answers(port: Any) -> None:
    wire = await Wire.to(port)
    wire.writer.write(post())
    await wire.answer()
    (connection,) = port._port._connections
    connection.pause_writing()
    wire.writer.write(post() * 3)
    await asyncio.sleep(0.05)
    assert connection.answered == 1
    wire.writer.write(b" " * 100_000)
    while connection._transport.is_reading():  # noqa: ASYNC110 - nobody tells
        await asyncio.sleep(0.001)
    connection.resume_writing()
    assert [orjson.loads((await wire.answer())[2]) for _ in range(3)] == [ANSWER] * 3


async def test_a_flood_of_requests_leaves_time_for_others_and_waits_in_the_socket(port: Any) -> None:
    wire = await Wire.to(port)
    await wire.ask(post())
    (connection,) = port._port._connections
    count = 20_000  # many reads of the socket
    wire.writer.write(post() * count + post(CALL, b"Connection: close"))
    responses = asyncio.create_task(wire.reader.read())
    answered, buffered = [connection.answered], 0
    while not responses.done():
        await asyncio.sleep(0)
        answered.append(connection.answered)
        buffered = max(buffered, len(connection._received))
    assert responses.result().count(b"200 OK") == count + 1
    assert max(later - earlier for earlier, later in pairwise(answered)) < 2 * YIELD_EVERY  # old and new bytes
    assert buffered <= READ_AHEAD_MAX + 2 * 256 * 1024  # two reads of asyncio


async def test_a_flood_of_unusual_requests_leaves_time_for_others(port: Any) -> None:
    """From Python 3.12 on, aiohttp answers all requests that it has read without a pause."""
    wire = await Wire.to(port)
    count = 500
    wire.writer.write(post(CALL, b"X-Unusual: 1") * count)
    answered = [0]
    while answered[-1] < count:
        await asyncio.sleep(0)
        answered.append(port._web._dispatcher._requests if port._web else 0)
    assert max(later - earlier for earlier, later in pairwise(answered)) <= YIELD_EVERY


async def test_idle_connections_are_closed(port: Any) -> None:
    silent, talking = await Wire.to(port), await Wire.to(port)
    silent.writer.write(post()[:-5])
    await talking.ask(post())
    port._port._close_idle()
    port._port._idle_check.cancel()
    await talking.ask(post())
    port._port._close_idle()
    assert await silent.ended()
    assert orjson.loads((await talking.ask(post()))[2]) == ANSWER


async def test_an_idle_connection_ends_although_its_client_never_reads_the_response(port: Any) -> None:
    wire = await Wire.to(port)
    await wire.ask(post())
    (connection,) = port._port._connections
    wire.writer.transport.pause_reading()
    connection._transport.write(bytes(32 * 2**20))  # more than the sockets hold
    for _ in range(3):
        port._port._idle_check.cancel()
        port._port._close_idle()
        await asyncio.sleep(0)
    assert not port._port._connections


async def test_a_websocket_on_a_connection_that_posted_before(port: Any) -> None:
    wire = await Wire.to(port)
    await wire.ask(post())
    wire.writer.write(
        b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    )
    assert (await wire.reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 101 ")


HEALTH = post(start=b"GET /health HTTP/1.1", body=b"")


@pytest.fixture
def slow_import(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Two events: the import of aiohttp has begun, and it may end."""
    begun, may_end, real = threading.Event(), threading.Event(), server._import_web_server

    def waiting() -> Any:
        begun.set()
        may_end.wait(60)
        return real()

    monkeypatch.setattr(server, "_import_web_server", waiting)
    yield begun, may_end
    may_end.set()


async def test_usual_requests_are_answered_while_aiohttp_is_imported(port: Any, slow_import: Any) -> None:
    begun, may_end = slow_import
    first, second, usual = [await Wire.to(port) for _ in range(3)]
    first.writer.write(HEALTH)
    await asyncio.to_thread(begun.wait)
    first.writer.write(post())
    second.writer.write(HEALTH)
    assert orjson.loads((await usual.ask(post()))[2]) == ANSWER
    may_end.set()
    assert [(await wire.answer())[0] for wire in (first, second)] == [200, 200]
    assert orjson.loads((await first.answer())[2]) == ANSWER
    assert port._web_connections() == 2


async def test_a_connection_that_waits_for_aiohttp_is_closed_with_the_port(port: Any, slow_import: Any) -> None:
    begun, may_end = slow_import
    wire = await Wire.to(port)
    wire.writer.write(HEALTH)
    await asyncio.to_thread(begun.wait)
    asyncio.get_running_loop().call_later(0.01, may_end.set)
    await port.stop()
    assert await wire.reader.read() == b""


async def test_if_aiohttp_cannot_be_imported_the_next_connection_tries_again(
    port: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        patched.setitem(sys.modules, "evmesh.node.rpc.web_server", None)
        wire = await Wire.to(port)
        wire.writer.write(HEALTH)
        assert await wire.reader.read() == b""
    assert (await (await Wire.to(port)).ask(HEALTH))[0] == 200
