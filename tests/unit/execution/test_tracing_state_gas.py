"""Traces of transactions that pay for new state (EIP-8037) before their first instruction."""

from __future__ import annotations

import io

import orjson

from evmesh.node.evm.tracers.eip3155 import StructLines
from evmesh.node.forks import amsterdam
from tests.unit.execution.test_block_access_list import ALLOC
from tests.unit.execution.test_tracing import replay, to, traced
from tests.unit.execution.world import World

REVERTS = bytes.fromhex("5f5ffd")


def test_a_reverted_creation_only_uses_the_gas_of_its_instructions() -> None:
    world, creation = World(ALLOC, spec=amsterdam.SPEC), to(None, data=REVERTS)
    assert traced(world, "callTracer", creation, likeOpenEthereum=True)["gasUsed"] == "0x4"
    out = io.StringIO()
    run, _ = replay(world, world.build([creation]).block).start()
    run.apply(creation, StructLines(out))
    assert orjson.loads(out.getvalue().splitlines()[-1])["gasUsed"] == "0x4"
