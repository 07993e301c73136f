"""A chain with an execution client that is slow, silent, behind, wrong, or simply right. Both run in this process."""

import asyncio
import json

import orjson
import pytest

from evmesh.network import genesis
from evmesh.network.manifest import Manifest
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.consensus.proposal_fields import prev_randao
from evmesh.node.datadir import ChainServer, DataDir
from evmesh.node.driven_chain import DrivenChain
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.execution_client import ExecutionClient
from evmesh.node.pool_follows import follow, follow_head
from evmesh.node.primitives.scalars import ZERO_ADDRESS, ZERO_HASH
from evmesh.node.rpc.engine_port import EnginePort
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.runtime.http_client import NoAnswer
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.storage.database import MemoryDatabase
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.types.invalid import InvalidBlock
from tests.builders import address, transfer


class Http:
    """What a socket would carry, and what may befall it."""

    def __init__(self, dispatcher):
        self.dispatcher = dispatcher
        self.silent = False
        self.changes = {}
        self.asked = []

    async def post(self, body, headers, timeout_seconds):
        request = orjson.loads(body)
        self.asked.append(request["method"])
        if self.silent:
            raise NoAnswer("cannot connect")
        answer = await self.dispatcher.call(body)
        change = self.changes.get(request["method"])
        return answer if change is None else orjson.dumps(change(orjson.loads(answer)))

    async def close(self):
        pass


class Pair:
    def __init__(self, folder):
        document = genesis.build_genesis(Manifest(hardfork="osaka"), (), (), 1000)
        del document["config"]["evmesh"]
        document["alloc"]["0x" + address(0).hex()] = {"balance": hex(10**20)}
        folder.mkdir()
        (folder / "genesis.json").write_text(json.dumps(document))
        self.runtime = system_runtime()
        self.lines = []
        log = Log(self.runtime.clock, "n", write=self.lines.append)
        self.chain = Chain(MemoryDatabase(), genesis_from_json(document), Interpreter(), self.runtime, log)
        self.pool = TxPool(PoolConfig(), self.chain.chain_id)
        follow_head(self.pool, self.chain, NewHead(self.chain.head, (), ()))
        self.chain.feed.subscribe(lambda news: follow(self.pool, self.chain, news))
        directory = DataDir.begun(folder / "data", folder / "genesis.json", system_runtime(), log)
        self.server = ChainServer(directory, "0", ServerConfig(port=0))
        self.other = directory.chain
        self.port = EnginePort(self.server.rpc.api, "127.0.0.1", 0, bytes(32))
        self.http = Http(self.port.dispatcher)
        client = ExecutionClient(self.http, bytes(32), self.runtime.clock)
        self.driven = DrivenChain(self.chain, client, "http://other", self.pool, self.runtime, log)

    @property
    def problem(self):
        return self.driven.inspect()["problem"]

    def attributes(self, timestamp=None):
        head = self.chain.head
        return PayloadAttributes(
            timestamp=timestamp or head.timestamp + 1,
            prev_randao=prev_randao(head.hash),
            coinbase=ZERO_ADDRESS,
            parent_beacon_block_root=ZERO_HASH,
        )

    async def own(self, timestamp=None):
        """A block that this node builds, as another one would."""
        deadline = self.runtime.clock.monotonic_ms() + 1000
        return (await self.chain.build_payload(self.chain.head.hash, self.attributes(timestamp), [], deadline)).block

    async def problem_with(self, block):
        """The first problem while the client does not execute this block."""
        waiting = asyncio.ensure_future(self.driven.new_payload(block))
        while not (self.problem or waiting.done()):  # noqa: ASYNC110 (the chain has no event for it)
            await asyncio.sleep(0.01)
        waiting.cancel()
        return self.problem

    async def choose(self, block):
        await self.driven.forkchoice_updated(block.hash, block.hash, self.chain.genesis_hash, {block.hash: b""})

    async def close(self):
        self.port.desk.close()
        await self.server.stop()
        self.runtime.workers.close()


@pytest.fixture
async def pair(tmp_path):
    made = Pair(tmp_path / "other")
    yield made
    await made.close()


async def test_it_builds_what_this_node_proposes(pair):
    for height in (1, 2):
        built = await pair.driven.build_payload(pair.chain.head.hash, pair.attributes(), [], 0)
        assert built.block.number == height
        assert pair.other.header_by_hash(built.block.hash) is not None
        await pair.choose(built.block)
    assert pair.problem == ""


async def test_a_client_that_is_behind_gets_what_it_lacks(pair):
    for _ in range(3):
        block = await pair.own()
        await pair.choose(block)  # the other one hears nothing of these
    newest = await pair.own()
    assert (await pair.driven.new_payload(newest)).valid
    assert pair.other.header_by_hash(newest.hash) is not None
    assert pair.problem == ""
    assert sum("is catching up" in line for line in pair.lines) == 1


async def test_a_client_that_lacks_blocks_from_before_fast_sync_is_named(pair, monkeypatch):
    for _ in range(3):
        await pair.choose(await pair.own())
    first, block_by_hash = pair.chain.header_by_number(1).hash, pair.chain.block_by_hash
    monkeypatch.setattr(pair.chain, "_blocks_from", 2)
    monkeypatch.setattr(pair.chain, "block_by_hash", lambda wanted: None if wanted == first else block_by_hash(wanted))
    assert "it lacks block 1, and so does this node after fast sync" in await pair.problem_with(await pair.own())


async def test_a_client_with_the_final_blocks_of_an_earlier_network_is_named(pair):
    earlier = await pair.own(timestamp=2000)
    assert (await pair.driven.new_payload(earlier)).valid
    await pair.other.forkchoice_updated(earlier.hash, earlier.hash, earlier.hash, {earlier.hash: b""})
    assert "it has finalized another chain up to block 1" in await pair.problem_with(await pair.own())


async def test_a_silent_client_is_asked_again(pair, monkeypatch):
    monkeypatch.setattr("evmesh.node.driven_chain.RETRY_SECONDS", 0.01)
    block = await pair.own()
    pair.http.silent = True
    waiting = asyncio.ensure_future(pair.driven.new_payload(block))
    await asyncio.sleep(0.1)
    assert not waiting.done()
    assert pair.problem == "does not answer: cannot connect"
    with pytest.raises(InvalidBlock):
        await pair.driven.build_payload(pair.chain.head.hash, pair.attributes(), [], 0)
    pair.http.silent = False
    assert (await waiting).valid
    assert pair.problem == ""


async def test_a_block_that_it_refuses_gets_no_vote(pair, monkeypatch):
    monkeypatch.setattr("evmesh.node.driven_chain.RETRY_SECONDS", 0.01)
    monkeypatch.setattr("evmesh.node.driven_chain.LOOK_SECONDS", 0.05)
    refusal = {"status": "INVALID", "latestValidHash": None, "validationError": "wrong gas"}
    pair.http.changes["engine_newPayloadV4"] = lambda answer: answer | {"result": refusal}
    told = await pair.driven.new_payload(await pair.own())
    assert (told.valid, told.facts) == (False, {"why": "wrong gas"})
    assert "invalid, which is valid here: wrong gas" in pair.problem
    following = asyncio.ensure_future(pair.driven.follow())
    pair.http.silent = True
    await asyncio.sleep(0.2)
    assert "does not answer" in pair.problem
    pair.http.silent = False
    await asyncio.sleep(0.5)
    assert "wrong gas" in pair.problem  # the node still stands before that block
    following.cancel()


async def test_a_block_that_it_refuses_only_once_is_valid(pair, monkeypatch):
    """EthereumJS says INVALID where it does not find the parent, which it has just executed."""
    monkeypatch.setattr("evmesh.node.driven_chain.RETRY_SECONDS", 0.01)
    refusals = [{"status": "INVALID", "latestValidHash": None, "validationError": "not found in DB"}]
    pair.http.changes["engine_newPayloadV4"] = lambda told: told | {"result": refusals.pop()} if refusals else told
    assert (await pair.driven.new_payload(await pair.own())).valid
    assert (refusals, pair.problem) == ([], "")


async def test_a_client_that_executes_only_its_head_gets_the_block_as_head(pair, monkeypatch):
    """EthereumJS does so with blocks of more than 200 transactions."""
    monkeypatch.setattr("evmesh.node.driven_chain.RETRY_SECONDS", 0.01)
    waiting = {"status": "SYNCING", "latestValidHash": None, "validationError": None}

    def answer(told):
        return told if "engine_forkchoiceUpdatedV3" in pair.http.asked else told | {"result": waiting}

    pair.http.changes["engine_newPayloadV4"] = answer
    assert (await pair.driven.new_payload(await pair.own())).valid
    assert pair.problem == ""


async def test_a_slow_client_is_named(pair):
    post = pair.http.post

    async def slow(body, headers, timeout_seconds):
        await asyncio.sleep(0.6)
        return await post(body, headers, timeout_seconds)

    pair.http.post = slow
    assert (await pair.driven.new_payload(await pair.own())).valid
    assert pair.problem == "is too slow for a block every 1 s"  # the block is from 1970, and took more than half a slot
    pair.http.post = post
    block = await pair.own(timestamp=pair.runtime.clock.now_ms() // 1000)
    assert (await pair.driven.new_payload(block)).valid
    assert pair.problem == ""


async def test_nonsense_is_no_block(pair):
    def other_gas(answer):
        answer["result"]["executionPayload"]["gasUsed"] = "0x5"
        return answer

    pair.http.changes["engine_getPayloadV5"] = other_gas
    with pytest.raises(InvalidBlock, match="hash is not that of its fields"):
        await pair.driven.build_payload(pair.chain.head.hash, pair.attributes(), [], 0)
    assert "builds no block" in pair.problem


async def test_blocks_go_before_transactions(pair):
    """Else a client that checks blobs slowly never catches up."""
    held = asyncio.Event()
    post = pair.http.post

    async def slow(body, headers, timeout_seconds):
        if b"newPayload" in body:
            await held.wait()
        return await post(body, headers, timeout_seconds)

    pair.http.post = slow
    following = asyncio.ensure_future(pair.driven.follow())
    waiting = asyncio.ensure_future(pair.driven.new_payload(await pair.own()))
    await asyncio.sleep(0.05)
    pair.pool.add(transfer(0, 0, chain_id=pair.chain.chain_id), local=True)
    await asyncio.sleep(0.2)
    assert "eth_sendRawTransaction" not in pair.http.asked
    held.set()
    await waiting
    await asyncio.sleep(0.2)
    assert "eth_sendRawTransaction" in pair.http.asked
    following.cancel()
