"""The port: paths, headers, limits, start and stop."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from threading import current_thread, main_thread
from typing import Any

import aiohttp
import orjson
import pytest

from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import Dispatcher
from evmesh.node.rpc.host_check import AccessPolicy, host_name
from evmesh.node.rpc.methods import Method
from evmesh.node.rpc.server import PortBusy, ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.telemetry.metrics import Metrics

CALL = b'{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}'


@pytest.fixture
async def served(rpc: Any) -> AsyncIterator[tuple[RpcService, aiohttp.ClientSession, Any]]:
    devnet = rpc.make_devnet(replace(RpcLimits(), request_bytes_max=100_000))
    reason: list[str] = []
    backend = replace(devnet.backend, health=lambda: reason[0] if reason else None)
    service = RpcService(
        backend,
        ServerConfig(port=0, cors_origins=("https://app.example",), allowed_hosts=("node.example",)),
        Metrics(),
    )
    await service.start()
    devnet.reason = reason
    async with aiohttp.ClientSession() as session:
        yield service, session, devnet
    await service.stop()
    devnet.backend.runtime.workers.close()


async def post(served: Any, body: bytes = CALL, **headers: str) -> tuple[int, bytes, Any]:
    service, session, _ = served
    async with session.post(service.url, data=body, headers={"Content-Type": "application/json", **headers}) as answer:
        return answer.status, await answer.read(), answer.headers


async def test_json_rpc_over_http(served: Any) -> None:
    status, body, headers = await post(served)
    assert (status, orjson.loads(body)["result"]) == (200, hex(7331))
    assert headers["Content-Type"] == "application/json"
    assert "Access-Control-Allow-Origin" not in headers
    status, body, _ = await post(served, b"{nonsense")
    assert (status, orjson.loads(body)["error"]["code"]) == (200, -32700)
    status, body, _ = await post(served, b'{"jsonrpc":"2.0","method":"eth_chainId"}')
    assert (status, body) == (200, b"")


async def test_size_limit_with_and_without_a_length(served: Any) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        for _ in range(200):
            yield b" " * 1_000

    status, body, _ = await post(served, b" " * 100_001)
    assert (status, orjson.loads(body)["error"]["code"]) == (413, -32600)
    service, session, _ = served
    async with session.post(service.url, data=chunks()) as answer:
        assert answer.status == 413
        assert orjson.loads(await answer.read())["error"]["code"] == -32600
    assert (await post(served))[0] == 200


async def test_host_header_against_rebinding(served: Any) -> None:
    for host in (
        "localhost",
        "localhost:8545",
        "127.0.0.1:1",
        "[::1]:8545",
        "192.168.1.5",
        "node.example:8545",
        "x.localhost",
    ):
        assert (await post(served, Host=host))[0] == 200, host
    for host in ("host.docker.internal:8545", "n0:8545", "evmesh-0.evmesh:8545", "evmesh.default.svc"):
        assert (await post(served, Host=host))[0] == 200, host
    for host in ("evil.example", "127.0.0.1.evil.example:8545", "localhost.evil.example"):
        assert (await post(served, Host=host))[0] == 403, host


BROWSER = {"User-Agent": "Mozilla/5.0"}


def page_at(host: str) -> dict[str, str]:
    return {"Host": host, "Origin": f"http://{host}"}


async def handshake(served: Any, **headers: str) -> int:
    service, session, _ = served
    try:
        async with session.ws_connect(service.url, headers=headers):
            return 101
    except aiohttp.WSServerHandshakeError as error:
        return error.status


@pytest.mark.parametrize("name", ["evil.local", "EVIL.test", "evil"])
async def test_a_page_cannot_rebind_a_private_name(served: Any, name: str) -> None:
    page = page_at(f"{name}:{served[0].url.rpartition(':')[2]}")
    status, body, _ = await post(served, **page)  # in Firefox a page can choose the User-Agent of a POST
    assert (status, b"--vhosts" in body) == (403, True)
    assert await handshake(served, **page, **BROWSER) == 403
    assert await handshake(served, **page) == 101  # Python's websocket-client sends such an Origin


async def test_pages_under_safe_names_and_behind_a_proxy_are_answered(served: Any) -> None:
    port = served[0].url.rpartition(":")[2]
    safe = [f"{name}:{port}" for name in ("localhost", "x.localhost", "192.168.1.5", "[::1]", "node.example")]
    for host in (*safe, "dapp.test", "mac.local:5173"):
        assert (await post(served, **page_at(host), **BROWSER))[0] == 200, host
        assert await handshake(served, **page_at(host), **BROWSER) == 101, host
    assert (await post(served, Host=f"mac.local:{port}", Origin="https://app.example", **BROWSER))[0] == 200


async def test_cross_origin(served: Any) -> None:
    service, session, _ = served
    status, _, headers = await post(served, Origin="https://app.example")
    assert (status, headers["Access-Control-Allow-Origin"], headers["Vary"]) == (200, "https://app.example", "Origin")
    status, body, _ = await post(served, Origin="https://evil.example")
    assert (status, b"--cors" in body) == (403, True)
    same = service.url
    assert (await post(served, Origin=same))[0] == 200
    async with session.options(service.url, headers={"Origin": "https://app.example"}) as answer:
        assert answer.status == 204
        assert "Content-Type" in answer.headers["Access-Control-Allow-Headers"]
    async with session.options(service.url, headers={"Origin": "https://evil.example"}) as answer:
        assert answer.status == 403


def test_doorkeeper() -> None:
    assert [host_name(text) for text in ("A.b:1", "[::1]:5", "::1", "x")] == ["a.b", "::1", "::1", "x"]
    anyone = AccessPolicy(["*"], ["*"])
    assert anyone.host_allowed("evil.example")
    assert anyone.allowed_origin("https://x") == "*"
    default = AccessPolicy([], [])
    assert default.host_allowed(None)
    assert not default.host_allowed("node.example")
    assert default.allowed_origin("https://x.example") == "*"
    assert default.may_post("https://x.example", "localhost")


@pytest.mark.parametrize(
    ("origin", "default", "named"),
    [
        (None, True, True),
        ("http://localhost:3000", True, True),
        ("http://127.0.0.1:5173", True, True),
        ("http://[::1]:80", True, True),
        ("http://app.localhost", True, True),
        ("https://app.example", False, True),
        ("https://evil.example", False, False),
        ("https://localhost.evil.example", False, False),
        ("http://192.168.1.9", False, False),
        ("null", False, False),
        ("NULL", False, False),
        ("", False, False),
        ("file://", False, False),
        ("chrome-extension://abc", False, False),
        ("Titanoboa", True, True),
    ],
)
def test_who_may_move_accounts_of_a_network_for_development(origin: str | None, default: bool, named: bool) -> None:
    assert AccessPolicy([], []).may_develop(origin, "localhost:8545") is default
    assert AccessPolicy([], ["https://app.example"]).may_develop(origin, "localhost:8545") is named
    assert AccessPolicy([], ["*"]).may_develop(origin, "localhost:8545")


async def test_pages_of_other_sites_read_and_do_not_cheat(rpc: Any) -> None:
    devnet = rpc.make_devnet(RpcLimits())
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    cheat = b'{"jsonrpc":"2.0","id":1,"method":"anvil_impersonateAccount","params":["0x%s"]}' % (b"11" * 20)
    stranger, own = {"Origin": "https://evil.example"}, {"Origin": "http://localhost:3000"}
    try:
        async with aiohttp.ClientSession() as session:

            async def ask(body: bytes, headers: dict[str, str]) -> Any:
                async with session.post(service.url, data=body, headers=headers) as answer:
                    assert answer.headers["Access-Control-Allow-Origin"] == "*"
                    return orjson.loads(await answer.read())

            assert (await ask(CALL, stranger))["result"] == hex(7331)
            assert "may not move accounts" in (await ask(cheat, stranger))["error"]["message"]
            assert "may not move accounts" not in str(await ask(cheat, own))
            async with session.ws_connect(service.url, headers=stranger) as socket:
                await socket.send_bytes(cheat)
                assert "may not move accounts" in (await socket.receive()).data
    finally:
        await service.stop()
        devnet.backend.runtime.workers.close()


async def test_a_large_message_is_answered_with_an_error(rpc: Any) -> None:
    devnet = rpc.make_devnet(replace(RpcLimits(), message_bytes_max=100_000))
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    try:
        async with aiohttp.ClientSession() as session, session.ws_connect(service.url) as socket:
            await socket.send_bytes(b" " * 150_000)
            assert "larger than 100000 bytes" in (await socket.receive()).data
            await socket.send_bytes(CALL)
            assert orjson.loads((await socket.receive()).data)["result"] == hex(7331)
    finally:
        await service.stop()
        devnet.backend.runtime.workers.close()


@pytest.mark.parametrize(
    "item",
    [b"0,", b"{},", b"[[[[[[[[]]]]]]]],", b'{"a":{"a":{"a":{"a":0}}}},'],
    ids=["numbers", "objects", "nested lists", "nested objects"],
)
async def test_a_message_has_no_more_values_than_an_http_body_can_hold(served: Any, item: bytes) -> None:
    service, session, devnet = served
    limits = devnet.backend.limits

    def request(params: bytes) -> bytes:
        return b'{"jsonrpc":"2.0","id":1,"method":"web3_sha3","params":[%b]}' % params

    async with session.ws_connect(service.url) as socket:
        await socket.send_bytes(request(item * (2 * limits.request_bytes_max // len(item)) + b"0"))
        assert "more than 50000 JSON values" in (await socket.receive_json())["error"]["message"]
        await socket.send_bytes(request(b'"0x"').ljust(limits.message_bytes_max))
        assert (await socket.receive_json())["result"].startswith("0xc5d24601")


@pytest.mark.parametrize("as_batch", [False, True])
async def test_a_worker_parses_the_arguments_of_a_long_message(served: Any, monkeypatch: Any, as_batch: bool) -> None:
    service, session, devnet = served
    on_loop, bind = [], Method.bind
    monkeypatch.setattr(
        Method, "bind", lambda *given: on_loop.append(current_thread() is main_thread()) or bind(*given)
    )
    await devnet.send(devnet.signed(to=b"\x77" * 20, value=5))
    requests = [
        {"jsonrpc": "2.0", "id": 1, "method": "eth_getBalance", "params": [account, "pending"]}
        for account in ("0x" + "77" * 20, "no address")
    ]
    answers = {}
    async with session.ws_connect(service.url) as socket:
        for more_bytes in (0, 1):
            on_loop.clear()
            answers[more_bytes] = []
            for message in [requests] if as_batch else requests:
                await socket.send_bytes(orjson.dumps(message).ljust(100_000 + more_bytes))
                answer = await socket.receive_json()
                answers[more_bytes] += answer if as_batch else [answer]
            assert on_loop == [not more_bytes] * 2
    assert answers[1] == answers[0]
    assert (answers[1][0]["result"], answers[1][1]["error"]["code"]) == ("0x5", -32602)


async def test_a_connection_has_one_long_message_in_progress(served: Any, monkeypatch: Any) -> None:
    service, session, _ = served
    events, begin, answer = [], Dispatcher.begin, Dispatcher._answer
    monkeypatch.setattr(Dispatcher, "begin", lambda *given: events.append("parsed") or begin(*given))
    monkeypatch.setattr(Dispatcher, "_answer", lambda *given: events.append("answered") or answer(*given))
    async with session.ws_connect(service.url) as socket:
        for message in (b"[%b]" % CALL, b"no JSON", CALL, b"[%b]" % CALL):
            await socket.send_bytes(message.ljust(100_001))
        assert ["error" in await socket.receive_json() for _ in range(4)] == [False, True, False, False]
    assert events == ["parsed", "answered", "parsed", "parsed", "answered", "parsed", "answered"]


async def test_long_messages_of_all_connections_take_turns(served: Any, monkeypatch: Any) -> None:
    service, session, _ = served
    events, call = [], Dispatcher.call

    async def slowly(*given: Any) -> Any:
        events.append("begun")
        await asyncio.sleep(0.05)
        events.append("ended")
        return await call(*given)

    async def ask() -> str:
        async with session.ws_connect(service.url) as socket:
            await socket.send_bytes(CALL.ljust(100_001))
            return (await socket.receive_json())["result"]

    monkeypatch.setattr(Dispatcher, "call", slowly)
    assert await asyncio.gather(ask(), ask(), ask()) == [hex(7331)] * 3
    assert events == ["begun", "ended"] * 3


async def test_a_client_that_leaves_gives_up_the_turn_of_its_long_message(served: Any) -> None:
    service, session, _ = served
    for _ in range(20):
        async with session.ws_connect(service.url) as socket:
            await socket.send_bytes(CALL.ljust(100_001))
    async with session.ws_connect(service.url) as socket:
        await socket.send_bytes(CALL.ljust(100_001))
        assert (await socket.receive_json())["result"] == hex(7331)


async def test_what_fits_into_an_http_body_is_never_refused_for_its_values(served: Any) -> None:
    service, session, devnet = served
    call = orjson.dumps(orjson.loads(CALL) | {"comment": "," * (devnet.backend.limits.request_bytes_max - 100)})
    async with session.ws_connect(service.url) as socket:
        await socket.send_bytes(call)
        assert (await socket.receive_json())["result"] == hex(7331)


@pytest.mark.parametrize(
    ("origin", "words"),
    [("https://other.example", "larger than 100000 bytes"), ("http://localhost:3000", '"result"')],
)
async def test_other_websites_send_no_longer_messages_than_http_bodies(rpc: Any, origin: str, words: str) -> None:
    devnet = rpc.make_devnet(replace(RpcLimits(), request_bytes_max=100_000))
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    try:
        async with aiohttp.ClientSession() as session, session.ws_connect(service.url, origin=origin) as socket:
            await socket.send_bytes(CALL.ljust(100_001))
            assert words in (await socket.receive()).data
    finally:
        await service.stop()
        devnet.backend.runtime.workers.close()


async def test_health_metrics_and_other_paths(served: Any) -> None:
    service, session, devnet = served
    async with session.get(service.url + "/health") as answer:
        told = orjson.loads(await answer.read())
        assert (answer.status, told["status"], told["name"], told["head"]) == (200, "ok", "n0", 0)
    async with session.head(service.url + "/health") as answer:
        assert (answer.status, await answer.read()) == (200, b"")
    devnet.reason.append("no block for 60 s")
    async with session.get(service.url + "/health") as answer:
        told = orjson.loads(await answer.read())
        assert (answer.status, told["status"], told["reason"]) == (503, "unhealthy", "no block for 60 s")
    await post(served)
    async with session.get(service.url + "/metrics") as answer:
        text = await answer.text()
        assert answer.headers["Content-Type"].startswith("text/plain; version=0.0.4")
    for line in (
        "process_cpu_seconds_total",
        "evmesh_head_block_number 0.0",
        "evmesh_peers 1.0",
        'evmesh_rpc_requests_total{method="eth_chainId"',
    ):
        assert line in text
    for method, path, status in (("GET", "/", 200), ("GET", "/nope", 404), ("PUT", "/", 405), ("POST", "/health", 405)):
        async with session.request(method, service.url + path) as answer:
            assert answer.status == status


async def test_a_busy_port_is_named(served: Any) -> None:
    service, _, devnet = served
    host, port = service.address
    second = RpcService(devnet.backend, ServerConfig(host=host, port=port), Metrics())
    with pytest.raises(PortBusy, match=f"port {port} on 127.0.0.1 is in use"):
        await second.start()
    await second.stop()
    wrong = RpcService(devnet.backend, ServerConfig(host="203.0.113.7", port=0), Metrics())
    with pytest.raises(OSError, match=r"cannot listen on 203\.0\.113\.7:0"):
        await wrong.start()
    await wrong.stop()


async def test_stopping_lets_answers_out_and_frees_the_port(rpc: Any) -> None:
    devnet = rpc.make_devnet()
    service = RpcService(devnet.backend, ServerConfig(port=0), Metrics())
    await service.start()
    url, (_, port) = service.url, service.address
    async with aiohttp.ClientSession() as session:
        slow = {
            "jsonrpc": "2.0",
            "id": 1,
            "method": "eth_call",
            "params": [{"to": "0x" + rpc.LOOPER.hex(), "gas": "0x493e0"}],
        }
        asked = asyncio.create_task(session.post(url, json=slow))
        while not service._port._requests and not asked.done():  # noqa: ASYNC110 - nobody tells
            await asyncio.sleep(0.001)
        await service.stop()
        answer = await asked
        assert "error" in orjson.loads(await answer.read())
        with pytest.raises(aiohttp.ClientConnectionError):
            await session.post(url, json=slow)
    await service.stop()
    again = RpcService(devnet.backend, ServerConfig(port=port), Metrics())
    await again.start()
    await again.stop()
    devnet.backend.runtime.workers.close()
