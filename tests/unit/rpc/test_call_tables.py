"""Calls on the native tables answer as the plain machine does, and read the state of a block once."""

import asyncio
import random

import pytest

from evmesh.node.evm.native import block_tables
from evmesh.node.evm.native.block_tables import NativeTables
from evmesh.node.rpc import call_blocks
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.view import TrieView
from tests.unit.evm.conftest import native_machine as native_machine
from tests.unit.rpc.test_brief_calls import CODES as SHORT_CODES

RETURN = "5f5260205ff3"
LONG = "".join(f"60{slot:02x}5450" for slot in range(1, 31))
"""Reads 30 slots, which takes too much gas for the event loop."""
CODES = SHORT_CODES | {
    "d1": LONG + "5f5460010180" + "5f55" + RETURN,  # counts its calls
    "d2": "3a480133310142014301" + RETURN,  # adds gas price, base fee, the sender's balance, time and number
    "d3": LONG + "3a480133310142014301" + RETURN,
    "d4": LONG + "6133ff5f526002601e5ff0" + RETURN,  # creates a contract that destroys itself
    "d5": LONG + "646103e85ff35f526005601b5ff0" + RETURN,  # deploys 1,000 bytes
    "d6": LONG + "5f5fa0" + "5f5ffd",
    "d7": LONG + "5f5c60015f5d" + "5f5fa0" + RETURN,  # transient storage and a log
    "d8": "5f5f5f5f3473" + "a1" * 20 + "5af1",  # passes its value on
}
RICH = "0x" + "c1" * 20


def at(key):
    return "0x" + key * 20


@pytest.fixture
async def devnets(rpc, native_machine, monkeypatch):
    """One on the plain machine and one on the native machine."""
    state = {at(key): {"code": "0x" + code, "balance": "0x0"} for key, code in CODES.items()}
    document = rpc.genesis_json()
    document["alloc"] |= state | {RICH: {"balance": hex(10**20)}}
    monkeypatch.setattr(rpc, "genesis_json", lambda **_: document)
    plain = rpc.make_devnet()
    monkeypatch.setattr(rpc, "Interpreter", lambda: native_machine)
    both = plain, rpc.make_devnet()
    for devnet in both:
        devnet.chain.time_of_next = lambda parent: parent.timestamp + 1
    yield both
    for devnet in both:
        devnet.api.close()
        devnet.backend.runtime.workers.close()


@pytest.fixture
def native(devnets):
    return devnets[1]


@pytest.fixture
def slots_read(monkeypatch):
    found, read = [], TrieView.slot
    monkeypatch.setattr(TrieView, "slot", lambda view, *given: found.append(given) or read(view, *given))
    return found


def _random_request(chance):
    target = at(chance.choice([*CODES, "ee", *["d1", "d2", "d3"] * 3]))
    call = {"from": RICH, "to": target, "gas": hex(chance.choice((30_000, 120_000, 400_000)))}
    call |= chance.choice(({}, {}, {"gasPrice": hex(10**10)}, {"maxFeePerGas": hex(10**10)}, {"gasPrice": "0x1"}))
    call |= chance.choice(({}, {"value": "0x5"}))
    overrides = (
        [{target: {"stateDiff": {"0x" + "00" * 32: "0x" + "00" * 31 + "09"}}}],
        [{target: {"code": "0x" + CODES["d3"]}, RICH: {"balance": hex(2**256 - 1), "nonce": hex(2**64 - 2)}}],
        [{"0x" + "00" * 19 + "04": {"movePrecompileToAddress": at("ee")}}],
        [None, {"time": "0xffffffff", "baseFeePerGas": "0x1"}],
    )
    rest = chance.choice(overrides) if chance.random() < 0.25 else []
    return chance.choice(("eth_call", "eth_estimateGas")), call, chance.choice(("latest", "latest", "pending")), *rest


@pytest.mark.parametrize("may_estimate", [False, True])
async def test_concurrent_requests_get_the_answers_of_the_plain_machine(devnets, may_estimate):
    plain, native = devnets
    native.api.brief.may_estimate = may_estimate
    chance, results = random.Random(may_estimate), 0
    for _ in range(30):
        requests = [_random_request(chance) for _ in range(10)]
        expected = [await plain.request(*request) for request in requests]
        assert await asyncio.gather(*(native.request(*request) for request in requests)) == expected
        results += sum("result" in answer for answer in expected)
    assert results > 100


@pytest.mark.parametrize("method", ["eth_call", "eth_estimateGas"])
@pytest.mark.parametrize("block", ["latest", "pending"])
async def test_a_second_long_call_reads_no_slot(native, slots_read, method, block):
    first = await native.ask(method, {"to": at("d1")}, block)
    assert len(set(slots_read)) == 31
    slots_read.clear()
    assert await native.ask(method, {"to": at("d1")}, block) == first
    assert not slots_read


async def test_calls_see_each_change_of_the_state(native):
    async def counts():
        return [int(await native.ask("eth_call", {"to": at("d1")}, tag), 16) for tag in ("pending", "latest", "0x0")]

    assert await counts() == [1, 1, 1]
    await native.send(native.signed(to=b"\xd1" * 20, gas_limit=200_000))
    assert await counts() == [2, 1, 1]
    await native.mine()
    assert await counts() == [2, 2, 1]


@pytest.mark.parametrize(
    ("limit", "value", "call"),
    [
        ("SLOTS_READ", 30, {"to": at("d1")}),
        ("KEPT_BYTES", 2_500, {"to": at("d5")}),
        ("CODES_READ", 2, {"from": at("d1"), "to": at("d1")}),  # the rollback of a sender also drops its code
    ],
)
async def test_tables_are_freed_when_they_are_large(native, monkeypatch, limit, value, call):
    async def kept_after_each_call():
        return [await native.ask("eth_call", call) and native.api.lane_tables._opened is not None for _ in range(4)]

    assert all(await kept_after_each_call())
    monkeypatch.setattr(block_tables, limit, value)
    assert not all(await kept_after_each_call())


async def test_overrides_count_only_for_their_call(native):
    overrides = [None, {at("d1"): {"code": "0x6009" + RETURN}}, None]
    outputs = [await native.ask("eth_call", {"to": at("d1")}, "latest", state) for state in overrides]
    assert [int(output, 16) for output in outputs] == [1, 9, 1]


async def test_nothing_is_kept_of_overrides(native):
    await native.ask("eth_call", {"to": at("d1")}, "latest", {RICH: {"balance": "0x1"}})
    assert native.api.lane_tables._opened is None
    assert native.api.call_blocks._last.setup.view is native.chain.view_at(native.chain.head)


@pytest.mark.parametrize("machine", [0, 1], ids=["plain", "native"])
async def test_each_call_has_its_own_base_fee_time_and_precompiles(devnets, machine):
    devnet = devnets[machine]
    head, identity, paid = devnet.chain.head, "0x" + "00" * 19 + "04", {"gasPrice": hex(10**10)}
    # returns the base fee, the time, and the size of what the precompile identity returns for one byte
    code = "485f52" + "42602052" + "5f5f60015f60045afa50" + "3d604052" + "60605ff3"
    state, changes = {at("ee"): {"code": "0x" + code}}, {"time": "0xffffffff", "baseFeePerGas": "0x7"}
    moved = state | {identity: {"movePrecompileToAddress": at("ef")}}
    cases = [
        ({}, [state], [0, head.timestamp, 1]),
        (paid, [state], [head.base_fee_per_gas, head.timestamp, 1]),
        ({}, [state, changes], [0, 0xFFFFFFFF, 1]),
        (paid, [state, changes], [7, 0xFFFFFFFF, 1]),
        ({}, [moved], [0, head.timestamp, 0]),
        (paid, [moved], [head.base_fee_per_gas, head.timestamp, 0]),
    ]
    for fees, overrides, expected in cases * 2:
        output = await devnet.ask("eth_call", {"from": RICH, "to": at("ee"), **fees}, "latest", *overrides)
        assert [int(output[start : start + 64], 16) for start in (2, 66, 130)] == expected


async def test_overrides_of_accounts_need_no_new_context(native, monkeypatch):
    await native.ask("eth_call", {"to": at("d1")})
    monkeypatch.delattr(call_blocks, "execution_context")
    monkeypatch.delattr(call_blocks, "without_base_fee")
    assert int(await native.ask("eth_call", {"to": at("d1")}, "latest", {RICH: {"balance": "0x1"}}), 16) == 1


async def test_an_estimate_makes_no_logs_and_stops_at_its_deadline(native, monkeypatch):
    results, run = [], NativeTables.run_transaction

    def run_and_note(*arguments, **options):
        results.append(run(*arguments, **options))
        return results[-1]

    monkeypatch.setattr(NativeTables, "run_transaction", run_and_note)
    monkeypatch.setattr(Deadline, "passed", lambda _: bool(results))
    assert "execution aborted" in (await native.error("eth_estimateGas", {"to": at("d7")}))["message"]
    assert [result.logs for result in results] == [()]
