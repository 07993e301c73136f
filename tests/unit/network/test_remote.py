"""Another chain's state, fetched from a small server that can be slow, wrong, busy or half there."""

import asyncio
import json
import subprocess
import sys

import lmdb
import pytest
from aiohttp import web

from evmesh.network.failures import BadInput
from evmesh.network.fork_source import Source, read_header, read_url, without_secrets
from evmesh.network.remote import endpoint as endpoints
from evmesh.network.remote.fetching import HISTORY, Fetching, NotFetched
from evmesh.node.chain.contents import Contents
from evmesh.node.chain.pinned_facts import CALL_BYTES_MIN, PinnedFacts
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.encoding import block as block_json
from evmesh.node.runtime.addresses import place_of
from evmesh.node.state.genesis_state import GenesisAccount, state_from_alloc
from evmesh.node.state.pinned import AS_PINNED
from evmesh.node.state.view import TrieView, account_key, slot_key
from evmesh.node.storage.shared_database import SharedDatabase
from evmesh.node.trie.proofs import proof
from tests.builders import make_genesis

TOKEN, ANN, NOBODY = (Address(bytes((n,)) * 20) for n in (1, 2, 3))
CODE = b"\x60\x00\x54"
ALLOC = {TOKEN: GenesisAccount(nonce=1, code=CODE, storage={1: 7, 2: 300}), ANN: GenesisAccount(balance=5, nonce=3)}
KEY = "sEcReTkEy123"
BLOCK_HASH = "0x" + "ab" * 32


class Remote:
    """JSON-RPC over a state in memory. ``faults``: what goes wrong, each a name."""

    def __init__(self):
        state = state_from_alloc(ALLOC)
        self.root, self.nodes = state.root, state.nodes.get
        self.view = TrieView(state.root, state.nodes.get, state.codes.get)
        self.faults = set()
        self.calls = []
        self.requests = 0
        self.held = None
        """An event for which requests for accounts wait."""

    async def handle(self, request):
        self.requests += 1
        body = await request.json()
        if "busy" in self.faults and self.requests < 3:
            return web.Response(status=429, headers={"Retry-After": "0.01"})
        if "down" in self.faults:
            return web.Response(status=503)
        if "no key" in self.faults:
            return web.Response(status=401, text="invalid project id\n")
        if ("limited" in self.faults and self.requests < 3) or ("small" in self.faults and isinstance(body, list)):
            return web.json_response({"jsonrpc": "2.0", "id": None, "error": {"code": -32005, "message": "too many"}})
        if isinstance(body, list) and "single" in self.faults:
            return web.json_response({"jsonrpc": "2.0", "id": None, "error": {"code": -32600, "message": "no batches"}})
        if isinstance(body, list):
            if self.held is not None and body[-1]["method"] == "eth_getCode":
                await self.held.wait()
            return web.json_response([self.answer(one) for one in body])
        return web.json_response(self.answer(body))

    def answer(self, call):
        method, parameters = call["method"], call["params"]
        self.calls.append(method)
        reply = {"jsonrpc": "2.0", "id": call["id"]}
        if "pruned" in self.faults and method != "eth_chainId" and method != "eth_getBlockByNumber":
            return reply | {"error": {"code": -32000, "message": f"missing trie node, see https://x/{KEY}"}}
        return reply | {"result": getattr(self, method)(*parameters)}

    def eth_chainId(self):
        return "0x7"

    def eth_getBlockByNumber(self, tag, full):
        return {"hash": BLOCK_HASH}

    def eth_getCode(self, address, tag):
        account = self.view.account(bytes.fromhex(address[2:]))
        return "0x" if account is None else to_data(self.view.code(account.code_hash))

    def eth_getBalance(self, address, tag):
        account = self.view.account(bytes.fromhex(address[2:]))
        return hex(0 if account is None else account.balance)

    def eth_getTransactionCount(self, address, tag):
        account = self.view.account(bytes.fromhex(address[2:]))
        return hex(0 if account is None else account.nonce)

    def eth_getStorageAt(self, address, slot, tag):
        return f"0x{self.view.slot(bytes.fromhex(address[2:]), int(slot, 16)):064x}"

    def eth_getProof(self, address, slots, tag):
        raw = bytes.fromhex(address[2:])
        account = self.view.account(raw)
        root = EMPTY_TRIE_ROOT if account is None else account.storage_root
        lie = 1 if "lies" in self.faults else 0

        def nodes(root, key):
            return [] if root == EMPTY_TRIE_ROOT else [to_data(node) for node in proof(root, self.nodes, key)]

        return {
            "accountProof": nodes(self.root, account_key(raw)),
            "balance": hex(0 if account is None else account.balance),
            "nonce": hex(0 if account is None else account.nonce),
            "storageProof": [
                {
                    "key": slot,
                    "value": hex(self.view.slot(raw, int(slot, 16)) + lie),
                    "proof": nodes(root, slot_key(int(slot, 16))),
                }
                for slot in slots
            ],
        }


class Network:
    """A fetching process without the process."""

    def __init__(self, folder, remotes, **changes):
        self.folder, self.remotes, self.changes = folder, remotes, changes

    async def __aenter__(self):
        self.runners, urls = [], []
        for remote in self.remotes:
            application = web.Application()
            application.router.add_post(f"/{KEY}", remote.handle)
            runner = web.AppRunner(application)
            await runner.setup()
            site = web.TCPSite(runner, "127.0.0.1", 0)
            await site.start()
            self.runners.append(runner)
            urls.append(f"http://127.0.0.1:{runner.addresses[0][1]}/{KEY}")
        root = to_data(state_from_alloc(ALLOC).root)
        settings = {"retries": 2, "chain_id": 7, "number": 10, "block_hash": BLOCK_HASH, "state_root": root}
        self.database = SharedDatabase(self.folder / "facts", writable=True)
        self.fetching = Fetching(Source(tuple(urls), **(settings | self.changes)), self.database)
        self.facts = PinnedFacts(self.database, None)
        return self

    async def __aexit__(self, *error):
        await self.fetching.close()
        self.database.close()
        for runner in self.runners:
            await runner.cleanup()


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr(endpoints, "FIRST_PAUSE_SECONDS", 0.001)


def slot(address, number):
    return address + number.to_bytes(32, "big")


async def read_all(network):
    await network.fetching.get([TOKEN, ANN, NOBODY, slot(TOKEN, 1), slot(TOKEN, 2), slot(TOKEN, 3), slot(ANN, 1)])
    facts = network.facts
    token, ann = facts.account(TOKEN), facts.account(ANN)
    assert (token.nonce, token.storage_root, facts.code(token.code_hash)) == (1, AS_PINNED, CODE)
    assert (ann.nonce, ann.balance, facts.account(NOBODY)) == (3, 5, None)
    assert [facts.slot(TOKEN, number) for number in (1, 2, 3)] == [7, 300, 0]


@pytest.mark.parametrize("fault", ["", "busy", "limited", "single", "small"])
@pytest.mark.parametrize("proven", [True, False])
async def test_values_are_the_remotes(tmp_path, fault, proven):
    remote = Remote()
    remote.faults = {fault}
    async with Network(tmp_path, [remote], proven=proven) as network:
        await read_all(network)
        asked = len(remote.calls)
        await read_all(network)
        assert len(remote.calls) == asked, "each fact is asked for once"


async def test_equal_questions_are_asked_once(tmp_path):
    remote = Remote()
    async with Network(tmp_path, [remote]) as network:
        await asyncio.gather(*(network.fetching.get([TOKEN]) for _ in range(4)))
    assert remote.calls.count("eth_getProof") == 1


@pytest.mark.parametrize(("fault", "requests"), [("limited", 1), ("single", 2)])
async def test_a_rate_limit_does_not_end_batches_but_a_refusal_does(tmp_path, fault, requests):
    remote = Remote()
    remote.faults = {fault}
    async with Network(tmp_path, [remote]) as network:
        await network.fetching.get([TOKEN])
        before = remote.requests
        await network.fetching.get([ANN])  # its proof and its code
    assert remote.requests - before == requests


async def test_a_failure_is_reported_although_another_fact_comes_later(tmp_path):
    remote = Remote()
    remote.faults = {"lies"}  # only about slots
    remote.held = asyncio.Event()
    async with Network(tmp_path, [remote]) as network:
        account = asyncio.create_task(network.fetching.get([ANN]))
        both = asyncio.create_task(network.fetching.get([ANN, slot(TOKEN, 1)]))
        await asyncio.sleep(0)
        with pytest.raises(NotFetched):
            await network.fetching.get([slot(TOKEN, 1)])
        remote.held.set()
        await account
        with pytest.raises(NotFetched, match="another value of slot 0x1"):
            await both


@pytest.mark.parametrize("turns", [1, 2])
async def test_closing_ends_the_wait_for_a_fact(tmp_path, turns):
    remote = Remote()
    remote.held = asyncio.Event()
    async with Network(tmp_path, [remote]) as network:
        waiting = asyncio.create_task(network.fetching.get([ANN]))
        for _ in range(turns):  # after one turn the request has not begun
            await asyncio.sleep(0)
        await network.fetching.close()
        remote.held.set()
        with pytest.raises(NotFetched, match="cancelled"):
            await asyncio.wait_for(waiting, 5)


async def test_a_lie_is_refused_by_name(tmp_path):
    remote = Remote()
    remote.faults = {"lies"}
    async with Network(tmp_path, [remote]) as network:
        with pytest.raises(NotFetched, match=r"127\.0\.0\.1.*eth_getProof.*another value of slot 0x1"):
            await network.fetching.get([slot(TOKEN, 1)])
        assert network.database.get(slot(TOKEN, 1)) is None


@pytest.mark.parametrize("fault", ["lies", "pruned", "down"])
async def test_the_next_url_is_asked(tmp_path, fault):
    bad, good = Remote(), Remote()
    bad.faults = {fault}
    async with Network(tmp_path, [bad, good]) as network:
        await read_all(network)


@pytest.mark.parametrize(
    ("fault", "cause"), [("down", "HTTP 503, 3 times"), ("no key", "HTTP 401"), ("pruned", "missing trie node")]
)
async def test_what_cannot_be_had_is_named_without_the_key(tmp_path, fault, cause):
    remote = Remote()
    remote.faults = {fault}
    async with Network(tmp_path, [remote]) as network:
        with pytest.raises(NotFetched) as refused:
            await network.fetching.get([ANN])
        assert cause in str(refused.value)
        assert KEY not in str(refused.value)


async def test_a_request_that_cannot_be_sent_is_not_blamed_on_the_answer(tmp_path):
    async with Network(tmp_path, [Remote()], headers=(("X-Key", f"{KEY}\rx"),)) as network:
        with pytest.raises(NotFetched, match="check the URL and the headers") as refused:
            await network.fetching.get([ANN])
    assert KEY not in str(refused.value)


@pytest.mark.parametrize("other", [{"proven": False}, {"state_root": "0x" + "11" * 32}])
async def test_another_chain_is_refused(tmp_path, other):
    async with Network(tmp_path, [Remote()], chain_id=8, **other) as network:
        with pytest.raises(NotFetched, match="it serves chain 0x7, not 8"):
            await network.fetching.get([ANN])


@pytest.mark.parametrize("lies", [False, True])
async def test_older_blocks_are_ancestors_of_the_pinned_one(tmp_path, monkeypatch, lies):
    """The pinned state has the hashes of the last blocks (EIP-2935)."""
    older = make_genesis(number="0x9").block()
    told = block_json(Contents(make_genesis(number="0x9", extraData="0x01").block() if lies else older), False)
    history = {HISTORY: GenesisAccount(nonce=1, code=CODE, storage={9: int.from_bytes(older.hash, "big")})}
    monkeypatch.setitem(globals(), "ALLOC", ALLOC | history)
    remote, number = Remote(), (9).to_bytes(8, "big")
    remote.eth_getBlockByNumber = lambda tag, full: {"hash": BLOCK_HASH} if tag == "0xa" else told
    call = json.dumps(["eth_getBlockByNumber", ["0x9", False]]).encode().ljust(CALL_BYTES_MIN)
    async with Network(tmp_path, [remote]) as network:
        for fact in (number, call):
            if lies:
                with pytest.raises(NotFetched, match="its block 9 is no ancestor of the pinned block"):
                    await network.fetching.get([fact])
            else:
                await network.fetching.get([fact])
        if not lies:
            assert network.facts.block_hash(9) == older.hash


async def test_a_cache_is_enough(tmp_path):
    cache = str(tmp_path / "cache")
    async with Network(tmp_path / "one", [Remote()], cache=cache) as network:
        await read_all(network)
    async with Network(tmp_path / "two", [], cache=cache) as network:
        await read_all(network)
        with pytest.raises(NotFetched, match="--fork-url"):
            await network.fetching.get([slot(TOKEN, 99)])


async def test_a_network_that_is_killed_while_it_writes_the_cache_stops_no_other(tmp_path):
    cache = str(tmp_path / "cache")
    killed = f"import lmdb, os; writing = lmdb.open({cache!r}).begin(write=True); os.kill(os.getpid(), 9)"
    async with Network(tmp_path / "one", [Remote()], cache=cache) as network:
        await network.fetching.get([ANN])
        lmdb.open(cache).close()  # refused if this process has it open; then macOS would keep the writer's lock
        assert (await asyncio.to_thread(subprocess.run, [sys.executable, "-c", killed])).returncode == -9
        await read_all(network)


def test_secrets_stay_where_they_are(tmp_path):
    source = Source((f"https://user:{KEY}@host:1/{KEY}",), (("X-Key", KEY),))
    assert KEY not in repr(source)
    assert place_of(source.urls[0]) == "https://host:1"
    assert without_secrets(f"no route /v1/{KEY}?a", f"https://host/v1/{KEY}") == "no route /v1/…?a"
    source.write(tmp_path)
    assert (tmp_path / "source.json").stat().st_mode & 0o777 == 0o600
    assert Source.read(tmp_path) == source


def test_a_url_may_be_in_a_variable(monkeypatch):
    monkeypatch.setenv("OTHER_CHAIN", "https://host/key")
    assert read_url("$OTHER_CHAIN") == "https://host/key"
    assert read_header("Authorization: Bearer x") == ("Authorization", "Bearer x")
    for text in ("$NOT_SET_AT_ALL", "host/key", "ftp://host/key", "http://[::1/key", "http://host:99999/key"):
        with pytest.raises(BadInput) as refused:
            read_url(text)
        assert "key" not in refused.value.message
    with pytest.raises(BadInput):
        read_header("Bearer x")
