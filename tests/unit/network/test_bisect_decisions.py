"""bisect on a development network: it compares decisions, because the chain can return to earlier blocks."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

import orjson
import pytest

from evmesh.network.bisect import Finding, Kind, find_difference
from evmesh.network.bisect_decisions import has_only_blocks
from evmesh.network.cli.bisect import result_lines
from evmesh.network.failures import Failure
from evmesh.network.faults.evm_bugs import with_bug
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.chain.ledger import Ledger
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.api import make_api
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.service import make_dispatcher
from evmesh.node.storage.database import MemoryDatabase
from evmesh.node.telemetry.metrics import Metrics
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.types.decisions import Mine, Return, TakeSnapshot, Write
from evmesh.node.types.operations import SetBalance, SetCode
from tests.builders import CHAIN_ID, genesis_json, inline_runtime, make_chain, transfer
from tests.builders import test_log as quiet_log
from tests.unit.chain.test_ledger import SOMEBODY, build, decide, order

WRITER = Address(b"\x77" * 20)
"""Writes 1 to slot 0."""


class Nobody:
    def inspect(self) -> dict[str, Any]:
        return {}


class Node:
    def __init__(self, bug: str = "", number: int = 0) -> None:
        document = genesis_json(number=hex(number))
        document["config"]["evmesh"] = {"engine": "instant", "dev": True, "mining": "demand"}
        document["alloc"]["0x" + WRITER.hex()] = {"code": "0x600160005500", "balance": "0x0"}
        genesis = genesis_from_json(document)
        self.chain = make_chain(MemoryDatabase(), with_bug(genesis, bug) if bug else genesis)
        runtime, pool = inline_runtime(), TxPool(PoolConfig(), CHAIN_ID)
        self.ledger = Ledger(self.chain, runtime)
        backend = Backend(
            self.chain, pool, lambda: (), Nobody(), Interpreter(), runtime, quiet_log(), "n", "0", ledger=self.ledger
        )
        self.dispatcher = make_dispatcher(make_api(backend), Metrics())
        self.loop = asyncio.get_running_loop()

    def ask(self, method: str, *params: Any) -> Any:
        """From another thread."""
        body = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        answer = orjson.loads(asyncio.run_coroutine_threadsafe(self.dispatcher.call(body), self.loop).result(30))
        if "error" in answer:
            raise Failure(answer["error"]["message"])
        return answer["result"]


async def compared(first: Node, second: Node) -> Finding:
    return await asyncio.to_thread(find_difference, first.ask, second.ask)


async def test_a_bug_is_found_after_returns_and_writes() -> None:
    good, bad = Node(), Node("sstore-gas-off-by-one")
    both: Any = [good, bad]
    await order(both, TakeSnapshot())
    await decide(both, transfer(0, 0))
    assert (await compared(good, bad)).kind is Kind.NONE
    await order(both, Return(0))
    await order(both, Write((SetBalance(SOMEBODY, 7),)))

    alone: Any = [good]
    await order(alone, TakeSnapshot())
    await decide(alone, transfer(0, 0, to=WRITER, value=0, gas_limit=100_000))
    await order(alone, Return(1))
    await order(alone, Write((SetBalance(SOMEBODY, 8),)))
    await order(alone, Mine(3))
    assert (await compared(bad, good)).kind is Kind.NONE  # it has no snapshot yet, but would take it
    await bad.ledger.new_payload(taken := good.ledger.block_by_number(5))
    await bad.ledger.forkchoice_updated(taken.hash, taken.hash, taken.hash, {taken.hash: b"seal"})

    found = await compared(bad, good)
    assert (found.kind, found.decision, found.number, found.refused_by) == (Kind.EXECUTION, 6, 1, 0)
    assert found.step is not None
    assert found.step.opcode == "SSTORE"
    assert "instruction  SSTORE" in "\n".join(result_lines(found, ("bad", "good")))
    assert not await asyncio.to_thread(has_only_blocks, good.ask, 6)
    assert await asyncio.to_thread(has_only_blocks, good.ask, 2)


async def test_orders_without_blocks() -> None:
    first, second = Node(), Node()
    alone: Any = [first]
    await order(alone, Write((SetBalance(SOMEBODY, 7),)))
    found = await compared(first, second)
    assert (found.kind, found.decision, found.refused_by) == (Kind.NONE, 1, 1)
    assert "decision 1 yet" in result_lines(found, ("first", "second"))[0]
    other: Any = [second]
    await order(other, Write((SetBalance(SOMEBODY, 8),)))
    found = await compared(first, second)
    assert (found.kind, found.decision) == (Kind.INPUT, 1)
    assert "decision     1" in result_lines(found, ("first", "second"))[0]


async def test_decisions_that_begin_above_0():
    first, second = Node(number=1000), Node(number=1000)
    await order([first, second], TakeSnapshot())
    await order([first], Write((SetBalance(SOMEBODY, 7),)))
    await order([second], Write((SetBalance(SOMEBODY, 8),)))
    assert (await compared(first, second)).decision == 1002
    assert await asyncio.to_thread(has_only_blocks, first.ask, 1001, 1000)


async def test_a_known_decision_with_another_body_is_not_called_valid() -> None:
    node = Node()
    alone: Any = [node]
    decision = await decide(alone, transfer(0, 0))
    assert (await asyncio.to_thread(node.ask, "evmesh_checkDecision", "0x" + decision.encode().hex()))["valid"]
    emptied = replace(decision, transactions=())
    with pytest.raises(Failure, match="body does not belong to its header"):
        await asyncio.to_thread(node.ask, "evmesh_checkDecision", "0x" + emptied.encode().hex())


async def test_a_refused_proposal_is_compared_on_the_state_that_users_have_written():
    good, bad = Node(), Node("sstore-gas-off-by-one")
    await order([good, bad], Write((SetCode(SOMEBODY, bytes.fromhex("600160005500")),)))
    proposal = await build(good, transfer(0, 0, to=SOMEBODY, gas_limit=200_000))
    assert not (await bad.ledger.new_payload(proposal)).valid
    found = await compared(good, bad)
    assert (found.is_proposal, found.refused_by, found.decision) == (True, 1, 1)
    assert found.step.opcode == "SSTORE"
