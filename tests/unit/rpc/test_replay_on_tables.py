"""The transactions before a traced one run on the native machine's tables, with the results of the plain machine."""

from dataclasses import replace

import pytest

from evmesh.node.evm.native.block_tables import NativeTables
from evmesh.node.rpc.api import make_api
from evmesh.node.rpc.service import make_dispatcher
from evmesh.node.telemetry.metrics import Metrics
from tests.unit.evm.conftest import native_machine  # noqa: F401
from tests.unit.rpc.test_balance_changes import INIT, TAKER


@pytest.fixture
async def plain_and_native(devnet, rpc, native_machine):  # noqa: F811
    """Two views of one chain, whose last block has calls, a failure, a creation and ether from a contract."""
    created = await devnet.send(devnet.signed(to=None, data=INIT, gas_limit=300_000))
    await devnet.mine()
    forwarder = bytes.fromhex((await devnet.ask("eth_getTransactionReceipt", created))["contractAddress"][2:])
    for fields in (
        {"to": rpc.EMITTER, "data": (7).to_bytes(32, "big")},
        {"to": forwarder, "data": TAKER.rjust(32, b"\0"), "value": 5},
        {"to": rpc.REVERTER, "value": 3},
        {"to": None, "data": INIT},
        {"to": rpc.EMITTER, "data": (9).to_bytes(32, "big")},
        {"to": TAKER, "value": 1},
        {"to": rpc.EMITTER, "data": bytes(32)},
    ):
        await devnet.send(devnet.signed(gas_limit=300_000, **fields))
    await devnet.mine()
    api = make_api(replace(devnet.backend, vm=native_machine))
    yield devnet, replace(devnet, backend=api.backend, api=api, dispatcher=make_dispatcher(api, Metrics()))
    api.close()


def after_each_on_tables(monkeypatch, then):
    run = NativeTables.run_transaction
    monkeypatch.setattr(NativeTables, "run_transaction", lambda *arguments: (run(*arguments), then())[0])


async def test_both_machines_answer_alike(plain_and_native, rpc, monkeypatch):
    plain, native = plain_and_native
    on_tables = []
    after_each_on_tables(monkeypatch, lambda: on_tables.append(1))
    block = await plain.ask("eth_getBlockByNumber", "latest", False)
    assert len(block["transactions"]) == 7
    questions = [("evmesh_balanceChanges", "latest")]
    for index, name in enumerate(block["transactions"]):
        questions += [
            ("debug_traceTransaction", name, {}),
            ("debug_traceTransaction", name, {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}}),
            ("debug_traceTransaction", name, {"tracer": "callTracer", "tracerConfig": {"withLog": True}}),
            ("debug_storageRangeAt", block["hash"], index, "0x" + rpc.EMITTER.hex(), "0x", 10),
        ]
    for question in questions:
        assert await native.ask(*question) == await plain.ask(*question), question
    assert len(on_tables) == 7 + 4 * sum(range(7))


async def test_the_time_limit_holds_on_tables(plain_and_native, monkeypatch):
    _, native = plain_and_native
    on_tables = []

    def time_is_up():
        on_tables.append(1)
        native.clock.offset_ms += native.backend.limits.trace_time_ms

    after_each_on_tables(monkeypatch, time_is_up)
    last = (await native.ask("eth_getBlockByNumber", "latest", False))["transactions"][-1]
    assert "timeout" in (await native.error("debug_traceTransaction", last))["message"]
    assert len(on_tables) == 1
