"""The Engine API without a socket: one chain builds, another one follows, as a consensus client would have them do."""

from __future__ import annotations

import pytest

from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.node.rpc import engine_desk
from evmesh.node.rpc.engine_port import EnginePort
from evmesh.node.rpc.payloads import read_payload

ZERO = "0x" + "00" * 32
ROOT = "0x" + "0b" * 32
RECIPIENT = "0x" + "cc" * 20
BPO = {"target": 6, "max": 9, "baseFeeUpdateFraction": 5007716}

FORKS = {
    # name: (config that differs from the devnet's, versions of newPayload, forkchoiceUpdated and getPayload)
    "paris": ({"shanghaiTime": None, "cancunTime": None, "pragueTime": None, "osakaTime": None}, 1, 1, 1),
    "shanghai": ({"cancunTime": None, "pragueTime": None, "osakaTime": None}, 2, 2, 2),
    "cancun": ({"pragueTime": None, "osakaTime": None}, 3, 3, 3),
    "prague": ({"osakaTime": None}, 4, 3, 4),
    "osaka": ({}, 4, 3, 5),
    "amsterdam": ({"amsterdamTime": 0}, 5, 4, 6),
}


@pytest.fixture(autouse=True)
def _slow_machines_fill_blocks_too(monkeypatch):
    monkeypatch.setattr(engine_desk, "FILLING_MS", 60_000)


class Client:
    """An execution client as a consensus client sees it."""

    def __init__(self, rpc, fork="osaka"):
        config, self.new, self.choice, self.get = FORKS[fork]
        self.fork = fork
        self.net = rpc.make_devnet(**config)
        self.port = EnginePort(self.net.api, "127.0.0.1", 0, bytes(32))
        self.net.dispatcher = self.port.dispatcher

    async def close(self):
        self.port.desk.close()
        self.net.api.close()
        self.net.backend.runtime.workers.close()

    def attributes(self, timestamp=None, **more):
        head = self.net.chain.head
        given = {
            "timestamp": hex(timestamp or head.timestamp + 1),
            "prevRandao": ROOT,
            "suggestedFeeRecipient": RECIPIENT,
        }
        if self.new >= 2:
            given["withdrawals"] = [{"index": "0x0", "validatorIndex": "0x1", "address": RECIPIENT, "amount": "0x5"}]
        if self.new >= 3:
            given["parentBeaconBlockRoot"] = ROOT
        if self.new >= 5:
            given["slotNumber"] = hex(head.number + 7)
        return given | more

    async def choose(self, head, attributes=None, safe=ZERO, finalized=ZERO):
        state = {"headBlockHash": head, "safeBlockHash": safe, "finalizedBlockHash": finalized}
        return await self.net.ask(f"engine_forkchoiceUpdatedV{self.choice}", state, attributes)

    async def build(self, **more):
        told = await self.choose("0x" + self.net.chain.head.hash.hex(), self.attributes(**more))
        assert told["payloadStatus"]["status"] == "VALID"
        built = await self.net.ask(f"engine_getPayloadV{self.get}", told["payloadId"])
        return built if self.get > 1 else {"executionPayload": built}

    def arguments(self, built, **changed):
        payload = built["executionPayload"] | changed
        if self.new < 3:
            return [payload]
        return [payload, [], ROOT, *([built["executionRequests"]] if self.new > 3 else [])]

    async def take(self, built, **changed):
        return await self.net.ask(f"engine_newPayloadV{self.new}", *self.arguments(built, **changed))


@pytest.fixture
async def clients(rpc):
    made = []

    def make(*names):
        made.extend(Client(rpc, name) for name in names)
        return made[-len(names) :]

    yield make
    for one in made:
        await one.close()


@pytest.mark.parametrize("fork", FORKS)
async def test_one_builds_and_another_follows(clients, rpc, fork):
    ours, theirs = clients(fork, fork)
    for height in range(1, 4):
        tx = ours.net.signed(to=rpc.EMITTER)
        await ours.net.send(tx)
        built = await ours.build()
        payload = built["executionPayload"]
        assert payload["transactions"] == ["0x" + tx.encode().hex()]
        if ours.get > 1:
            assert int(built["blockValue"], 16) == int(payload["gasUsed"], 16) * tx.max_priority_fee_per_gas
        for client in (ours, theirs):
            told = await client.take(built)
            assert told == {"status": "VALID", "latestValidHash": payload["blockHash"], "validationError": None}
            told = await client.choose(payload["blockHash"], finalized=payload["parentHash"])
            assert told["payloadStatus"]["status"] == "VALID"
            assert told["payloadId"] is None
        assert theirs.net.chain.head.hash == ours.net.chain.head.hash
        assert theirs.net.chain.head.number == height
        assert theirs.net.chain.finalized.number == height - 1
    assert (ours.net.chain.head.slot_number is not None) == (fork == "amsterdam")


@pytest.mark.parametrize(("fork", "version"), [("prague", 0), ("osaka", 1)])
async def test_blobs_with_the_proofs_of_another_fork_are_left_out_with_one_warning(clients, fork, version):
    (client,) = clients(fork)
    sent = []
    for sidecar in (constant_sidecar(1, version=version), constant_sidecar(2, version=1 - version)):
        sent.append(client.net.signed(type=3, max_fee_per_blob_gas=10, blob_versioned_hashes=hashes_of(sidecar)))
        client.net.pool.add(sent[-1], local=True, sidecar=sidecar)
    for recipient in (RECIPIENT, "0x" + "dd" * 20):
        built = await client.build(suggestedFeeRecipient=recipient)
        assert built["executionPayload"]["transactions"] == ["0x" + sent[0].encode().hex()]
    (warning,) = [line for line in client.net.lines if "blob transaction left out" in line]
    assert sent[1].hash.hex()[:4] in warning
    assert f"needed_version={version}" in warning


async def test_payloads_that_come_before_their_parents(clients):
    ours, theirs = clients("osaka", "osaka")
    chain = []
    for _ in range(3):
        chain.append(await ours.build())
        await ours.take(chain[-1])
        await ours.choose(chain[-1]["executionPayload"]["blockHash"])
    first, second, third = chain
    assert (await theirs.take(third))["status"] == "SYNCING"
    head = third["executionPayload"]["blockHash"]
    assert await theirs.choose(head, theirs.attributes()) == {
        "payloadStatus": {"status": "SYNCING", "latestValidHash": None, "validationError": None},
        "payloadId": None,
    }
    assert (await theirs.take(second))["status"] == "SYNCING"
    assert (await theirs.take(first))["status"] == "VALID"
    assert (await theirs.choose(head))["payloadStatus"]["status"] == "VALID"
    assert theirs.net.chain.head.number == 3


async def test_an_invalid_block_and_what_builds_on_it(clients, rpc):
    ours, theirs = clients("osaka", "osaka")
    good = await ours.build()
    await ours.take(good)
    valid = good["executionPayload"]["blockHash"]
    await ours.choose(valid)
    assert (await theirs.take(good))["status"] == "VALID"
    built = await ours.build()
    told = await theirs.take(built, stateRoot=ROOT)
    assert (told["status"], told["latestValidHash"]) == ("INVALID", None)
    assert "blockhash mismatch" in told["validationError"]
    refused = _hash(built, stateRoot=ROOT)
    for _ in range(2):
        told = await theirs.take(built, stateRoot=ROOT, blockHash=refused)
        assert (told["status"], told["latestValidHash"]) == ("INVALID", valid)
        assert "INVALID_STATE_ROOT" in told["validationError"]
    told = await theirs.take(built, parentHash=refused, blockHash=_hash(built, parentHash=refused))
    assert (told["status"], told["latestValidHash"]) == ("INVALID", valid)
    told = await theirs.choose(refused)
    assert (told["payloadStatus"]["status"], told["payloadStatus"]["latestValidHash"]) == ("INVALID", valid)


def _hash(built, **changed):
    return "0x" + read_payload(built["executionPayload"] | changed, bytes.fromhex(ROOT[2:]), [])[0].hash.hex()


async def test_wrong_requests_are_errors_with_their_codes(clients):
    (ours,) = clients("osaka")
    net, genesis = ours.net, "0x" + ours.net.chain.head.hash.hex()
    built = await ours.build()
    arguments = ours.arguments(built)
    state = {"headBlockHash": genesis, "safeBlockHash": ZERO, "finalizedBlockHash": ZERO}

    async def code(name, *params):
        return (await net.error(name, *params))["code"]

    assert await code("engine_newPayloadV3", *arguments[:3]) == -38005
    assert await code("engine_newPayloadV4", *arguments[:3]) == -32602
    assert await code("engine_newPayloadV5", *arguments) == -32602
    assert await code("engine_newPayloadV4", *arguments[:3], ["0x01"]) == -32602
    assert await code("engine_newPayloadV4", *arguments[:3], ["0x0201", "0x0101"]) == -32602
    assert await code("engine_newPayloadV2", built["executionPayload"]) == -38005
    assert await code("engine_getPayloadV5", "0x" + "77" * 8) == -38001
    assert await code("engine_forkchoiceUpdatedV3", {**state, "finalizedBlockHash": ROOT}) == -38002
    assert await code("engine_forkchoiceUpdatedV3", state, ours.attributes(timestamp=1)) == -38003
    assert await code("engine_forkchoiceUpdatedV3", state, {"timestamp": "0x9"}) == -38003
    assert await code("engine_forkchoiceUpdatedV4", state, ours.attributes(slotNumber="0x1")) == -38005
    assert await code("engine_getPayloadBodiesByHashV1", [ZERO] * 1025) == -38004
    told = (await ours.choose(genesis, ours.attributes()))["payloadId"]
    assert await code("engine_getPayloadV4", told) == -38005
    assert (await net.ask("engine_newPayloadV4", arguments[0], [ROOT], *arguments[2:]))["status"] == "INVALID"


async def test_bodies_and_capabilities(clients):
    (ours,) = clients("osaka")
    built = await ours.build()
    await ours.take(built)
    payload = built["executionPayload"]
    await ours.choose(payload["blockHash"])
    body = {"transactions": [], "withdrawals": payload["withdrawals"]}
    assert await ours.net.ask("engine_getPayloadBodiesByHashV1", [ROOT, payload["blockHash"]]) == [None, body]
    assert await ours.net.ask("engine_getPayloadBodiesByRangeV1", "0x1", "0x20") == [body]
    assert await ours.net.ask("engine_getPayloadBodiesByRangeV2", "0x1", "0x1") == [{**body, "blockAccessList": None}]
    known = await ours.net.ask("engine_exchangeCapabilities", [])
    assert "engine_newPayloadV5" in known
    assert "engine_exchangeCapabilities" not in known
    assert (await ours.net.ask("engine_getClientVersionV1", {}))[0]["name"] == "evmesh"
    assert await ours.net.ask("engine_getBlobsV2", [ROOT]) is None
    assert await ours.net.ask("engine_getBlobsV3", [ROOT]) == [None]
