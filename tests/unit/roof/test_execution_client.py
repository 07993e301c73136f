"""``--datadir`` with the Engine API: over real sockets, only for who knows the secret."""

import asyncio
import contextlib
import json
import re
import sys
from base64 import urlsafe_b64encode

import aiohttp
import pytest

from evmesh.node import __main__ as program
from evmesh.node.datadir import ChainServer, DataDir, EngineAddress
from evmesh.node.rpc.engine_port import CONNECTIONS_MAX
from evmesh.node.rpc.engine_token import make_token, token_problem
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.telemetry.logs import Log

SECRET = bytes(range(32))
NOW = 1_700_000_000
GENESIS = {
    "config": {"chainId": 7, "terminalTotalDifficulty": 0, "shanghaiTime": 0},
    "gasLimit": "0x1c9c380",
    "timestamp": "0x1",
    "alloc": {},
}
HEAD = '{"jsonrpc":"2.0","id":1,"method":"engine_exchangeCapabilities","params":[[]]}'


def _encoded(part):
    return urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode()


@pytest.fixture
async def server(tmp_path):
    runtime = system_runtime()
    genesis = tmp_path / "genesis.json"
    genesis.write_text(json.dumps(GENESIS))
    directory = DataDir.begun(tmp_path / "data", genesis, runtime, Log(runtime.clock, "n", write=lambda line: None))
    made = ChainServer(directory, "0.1.0", ServerConfig(port=0), EngineAddress("127.0.0.1", 0, SECRET))
    await made.start()
    yield made
    await made.stop()


async def test_the_port_is_for_who_knows_the_secret(server):
    clock = server._directory.runtime.clock
    now = clock.now_ms() // 1000
    good = {"Authorization": f"Bearer {make_token(SECRET, now)}"}
    async with aiohttp.ClientSession() as session:
        for headers in (
            {},
            {"Authorization": f"Bearer {make_token(bytes(32), now)}"},
            {"Authorization": f"Bearer {make_token(SECRET, now - 100)}"},
        ):
            async with session.post(server.engine.url, data=HEAD, headers=headers) as response:
                assert response.status == 401
        async with session.post(server.engine.url, data=HEAD, headers=good) as response:
            assert "engine_newPayloadV4" in (await response.json())["result"]
        async with session.ws_connect(server.engine.url, headers=good) as socket:
            await socket.send_str(HEAD)
            assert "engine_newPayloadV4" in (await socket.receive_json())["result"]
        async with session.post(server.rpc.url, data=HEAD) as response:  # the other port does not have the methods
            assert (await response.json())["error"]["code"] == -32601


async def test_the_port_has_a_limit_for_connections(server):
    connections = [await asyncio.open_connection(*server.engine.address) for _ in range(CONNECTIONS_MAX + 1)]
    with contextlib.suppress(ConnectionResetError):
        assert await asyncio.wait_for(connections[-1][0].read(), 5) == b""
    reader, writer = connections[-2]
    writer.write(f"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(HEAD)}\r\n\r\n{HEAD}".encode())
    assert await reader.readline() == b"HTTP/1.1 401 Unauthorized\r\n"
    for _, writer in connections:
        writer.close()


async def test_vhosts_allows_public_names_on_both_ports(tmp_path):
    (tmp_path / "genesis.json").write_text(json.dumps(GENESIS))
    files = ("--datadir", tmp_path / "data", "--genesis", tmp_path / "genesis.json")
    options = ("--http-port", "0", "--authrpc-port", "0", "--vhosts", "a.example, b.example", "--vhosts", "c.example")
    node = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "evmesh.node", *files, *options, stdout=asyncio.subprocess.PIPE
    )
    try:
        http, engine = re.findall(r"http://\S+", (await node.stdout.readline()).decode())
        async with aiohttp.ClientSession() as session:

            async def status(url, name):
                async with session.post(url, data=HEAD, headers={"Host": f"{name}.example"}) as response:
                    return response.status

            assert [await status(http, name) for name in "abcd"] == [200, 200, 200, 403]
            assert [await status(engine, name) for name in "abcd"] == [401, 401, 401, 403]  # it still wants a token
    finally:
        if node.returncode is None:
            node.terminate()
        await node.communicate()


def test_tokens():
    token = make_token(SECRET, NOW)
    assert token_problem(f"Bearer {token}", SECRET, NOW + 60) == ""
    assert token_problem(f"Bearer {token}", SECRET, NOW + 61) == "stale token"
    assert token_problem(None, SECRET, NOW) == "missing token"
    assert token_problem(f"Basic {token}", SECRET, NOW) == "missing token"
    assert token_problem("Bearer ä.b.c", SECRET, NOW) == "malformed token"
    assert token_problem(f"Bearer {token}{' ' * 4096}", SECRET, NOW) == "malformed token"
    assert token_problem("Bearer a.b", SECRET, NOW) == "malformed token"
    claims = _encoded({"iat": NOW})
    assert "HS256" in token_problem(f"Bearer {_encoded({'alg': 'none'})}.{claims}.", SECRET, NOW)
    head = token.split(".")[0]
    assert "signature" in token_problem(
        f"Bearer {head}.{_encoded({'iat': NOW + 1})}.{token.split('.')[2]}", SECRET, NOW
    )


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["--config", "node.toml", "--authrpc-port", "1"], "go with --datadir"),
        (["--datadir", "x", "--jwt-secret", "y"], "add --authrpc-port"),
        (["--datadir", "x", "--authrpc-port", "70000"], "is no port"),
        (["--datadir", "x", "--vhosts", "a.example,https://b.example"], "'https://b.example' is no host name"),
    ],
)
def test_flags_that_do_not_fit(arguments, told, capsys):
    assert program.main(arguments) == program.UNUSABLE
    assert told in capsys.readouterr().err
