"""bisect with a client that lacks the methods of evmesh: a node that hides them, behind its Engine API."""

import asyncio
from dataclasses import replace
from functools import partial

import orjson
import pytest

from evmesh.network.bisect import find_difference
from evmesh.network.client import RpcError
from evmesh.network.failures import Failure
from evmesh.network.faults.evm_bugs import with_bug
from evmesh.network.findings import Kind
from evmesh.node.evm.tracers.transaction_tracer import Budget
from evmesh.node.primitives.json_rpc import METHOD_NOT_FOUND
from evmesh.node.rpc import debug
from evmesh.node.rpc.engine_port import EnginePort
from tests.unit.network import test_bisect
from tests.unit.network.test_bisect import PROGRAM, _chain_with_the_program, _follower, genesis, loop, run

__all__ = ["loop"]
AT = 5


class Client:
    """What the port of a client of others answers. ``lacks``: the beginnings of the names of missing methods."""

    def __init__(self, node, lacks):
        self.lacks = ("evmesh_", *lacks)
        self.loop = node.loop
        self.port = EnginePort(node.api, "127.0.0.1", 0, bytes(32))

    def ask(self, method, *params):
        if method.startswith(self.lacks):
            raise RpcError(method, METHOD_NOT_FOUND, "Method not found")
        body = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        answer = orjson.loads(asyncio.run_coroutine_threadsafe(self.port.dispatcher.call(body), self.loop).result(30))
        if "error" in answer:
            raise RpcError(method, answer["error"]["code"], answer["error"]["message"])
        return answer["result"]


def parted(loop, bug, wrong_client, lacks=()):
    """A node of evmesh and a client; one of them has the bug and stays before block AT."""

    async def make():
        right, blocks = await _chain_with_the_program(AT, AT + 2)
        wrong = await _follower(with_bug(genesis(), bug), blocks)
        assert wrong.chain.head.number == AT - 1
        ours, theirs = (right, wrong) if wrong_client else (wrong, right)
        return ours, Client(theirs, lacks), blocks[AT - 1]

    return run(loop, make())


@pytest.mark.parametrize("bug", ["sdiv-rounds-down", "sstore-gas-off-by-one"])
def test_a_client_that_refuses_a_block_is_asked_about_its_first_transactions(bug, loop):
    ours, client, block = parted(loop, bug, wrong_client=True, lacks=("debug_",))
    found = find_difference(ours.ask, client.ask)
    assert (found.kind, found.number, found.refused_by, found.transaction) == (Kind.EXECUTION, AT, 1, 1)
    assert found.transaction_hash == "0x" + block.transactions[1].hash.hex()
    assert found.refusal.startswith("INVALID_")
    assert "0x" + PROGRAM.hex() in found.unseen[0]


def test_a_client_that_traces_refused_blocks_shows_instruction_and_slot(loop):
    ours, client, _ = parted(loop, "sdiv-rounds-down", wrong_client=True)
    found = find_difference(client.ask, ours.ask)
    assert (found.transaction, found.refused_by, found.step.opcode) == (1, 0, "SDIV")
    (slot,) = [change for change in found.changes if change.what.startswith("slot")]
    assert [int(value, 16) - 2**256 for value in slot.values] == [-4, -3]  # -7 / 2


@pytest.mark.parametrize(("bug", "opcode"), [("sdiv-rounds-down", "SDIV"), ("sstore-gas-off-by-one", "SSTORE")])
def test_a_client_that_has_the_block_shows_receipts_and_state(bug, opcode, loop):
    ours, client, _ = parted(loop, bug, wrong_client=False)
    found = find_difference(ours.ask, client.ask)
    assert (found.number, found.transaction, found.refused_by, found.step.opcode) == (AT, 1, 0, opcode)
    assert found.changes
    assert ("gasUsed" in found.results) is (opcode == "SSTORE")


@pytest.mark.parametrize("wrong_client", [False, True])
@pytest.mark.parametrize(("limits", "with_changes"), [({"bytes_max": 30_000}, True), ({"steps_max": 3}, False)])
def test_traces_above_the_limits_still_leave_the_transaction(wrong_client, limits, with_changes, loop, monkeypatch):
    monkeypatch.setattr(test_bisect, "CODE", b"\x5b" * 700 + test_bisect.CODE)  # JUMPDEST
    ours, client, _ = parted(loop, "sstore-gas-off-by-one", wrong_client)
    monkeypatch.setattr(debug, "Budget", partial(Budget, **limits))
    found = find_difference(ours.ask, client.ask)
    assert (found.number, found.transaction, found.step, bool(found.changes)) == (AT, 1, None, with_changes)
    assert any(what.startswith("the instruction: trace stopped") for what in found.unseen)


def test_a_client_that_only_lags_and_two_clients_of_others(loop):
    async def make():
        right, blocks = await _chain_with_the_program(AT, AT + 2)
        return right, Client(await _follower(genesis(), blocks[:3]), ("debug_",))

    ours, client = run(loop, make())
    found = find_difference(ours.ask, client.ask)
    assert (found.kind, found.number, found.refused_by) == (Kind.NONE, 4, 1)
    with pytest.raises(Failure, match="neither of the two is a node of evmesh"):
        find_difference(Client(ours, ()).ask, client.ask)


def test_blocks_for_a_client_are_those_of_the_chain_or_shorter_ones(loop):
    ours, blocks = run(loop, _chain_with_the_program(3, 3))
    raw = ours.ask("debug_getRawBlock", "0x3")
    method, payload, hashes, _, requests = ours.ask("evmesh_newPayloadCall", raw)
    assert (method, hashes, requests) == ("engine_newPayloadV4", [], [])
    assert payload["blockHash"] == "0x" + blocks[2].hash.hex()
    _, shorter, *_ = ours.ask("evmesh_newPayloadCall", raw, "0x1")
    assert shorter["transactions"] == payload["transactions"][:1]
    genesis_block = ours.ask("debug_getRawBlock", "0x0")
    with pytest.raises(Failure, match="parent 0x0000"):
        ours.ask("evmesh_newPayloadCall", genesis_block)
    first, third = blocks[0], blocks[2]
    repeated = replace(third, transactions=first.transactions)
    with pytest.raises(Failure, match="nonce too low"):
        ours.ask("evmesh_newPayloadCall", "0x" + repeated.encode().hex())
