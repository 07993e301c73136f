"""Calls on the event loop: the same answers as in the lane, bounded each and together."""

from __future__ import annotations

from collections.abc import AsyncIterator
from inspect import iscoroutine
from typing import Any

import orjson
import pytest

from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc import brief_calls
from evmesh.node.rpc.brief_calls import CREDIT_MS_MAX, LONG_KEPT, BriefCalls, BriefMachine
from evmesh.node.rpc.call_parameters import call_request
from evmesh.node.rpc.eth_calls import eth_call
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import TrieView
from evmesh.node.trie.nodes import MissingNode
from tests.unit.evm.conftest import native_machine as native_machine

CODES = {
    "a1": "5a5f5260205ff3",  # returns the gas that is left
    "a2": "5f5f5f5f5f60035af150" + "5a5f5260205ff3",  # calls a precompile, then the same
    "a3": "5f5f5f5f73" + "a5" * 20 + "5af4505a5f5260205ff3",  # a child that loops, with all its gas
    "a4": "6400ffffff00" + "5f" + "20" + "5f5260205ff3",  # one instruction that costs very much
    "a5": "5b5f56",
    "a6": "fe",
    "a7": "600360fd5f5f60" + "05" + "5afa5a5f5260205ff3",
    "a8": "5f5f5f5f73" + "a1" * 20 + "5af4505a5f5260205ff3",  # a child, then the gas that is left
    "a9": "5f5f5f5f73" + "a6" * 20 + "611000f4505a5f5260205ff3",  # a child that halts with its 4,096 gas
    "b1": "60205f5f5f73" + "b2" * 20 + "620f0000f4505f5160205260405ff3",  # a child that has less gas than it wants
    "b2": "5f5f5f5f73" + "a1" * 20 + "62030000f4505a5f5260205ff3",
    "b3": "5f5f5f5f600173" + "a1" * 20 + "5af1505a5f5260205ff3",  # cannot pay for what it sends
    "b4": "5f5f5f5f73" + "a6" * 20 + "5af4505a5f5260205ff3",  # a child that halts with nearly all gas
    "b5": "600a600c5f39600a5ff0" + "00" + "5a5f5260205ff3",
    "b6": "60015f5560015f555a5f5260205ff3",  # writes a slot
    "b7": "5f545f5260205ff3",
    "b8": "5f5f5f5f73" + "b6" * 20 + "5af4505f545f5260205ff3",  # writes its own slot with another code, and reads it
    "b9": "695a5f5260205ff35f5f5f52600a60165ff05a5f5260205ff3",  # creates a contract
}
"""By the first byte of their addresses."""


@pytest.fixture(params=["plain", "native"])
async def brief(rpc: Any, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Any]:
    if request.param == "native":
        vm = request.getfixturevalue("native_machine")
        monkeypatch.setattr(rpc, "Interpreter", lambda: vm)
    state = {"0x" + key * 20: {"code": "0x" + code, "balance": "0x0"} for key, code in CODES.items()}
    state["0x" + "c1" * 20] = {"balance": hex(10**18)}
    state["0x" + "c2" * 20] = state["0x" + "b7" * 20] | {"storage": {"0x00": "0x07"}}
    plain = rpc.genesis_json
    rpc.genesis_json = lambda **config: (made := plain(**config)) | {"alloc": made["alloc"] | state}
    devnet = rpc.make_devnet()
    rpc.genesis_json = plain
    yield devnet
    devnet.api.close()
    devnet.backend.runtime.workers.close()


def body(target: str | None, method: str = "eth_call", **fields: Any) -> bytes:
    call = {"to": target, "gas": hex(1_000_000), **fields}
    return orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": [call]})


async def answers(devnet: Any, raw: bytes) -> tuple[bool, Any, Any]:
    """Whether the loop answered, what it said, and what the lane says."""
    begun = devnet.dispatcher.begin(raw)
    at_once = not iscoroutine(begun)
    first = begun if at_once else await begun
    devnet.api.brief._credit_ms = -1_000.0
    second = devnet.dispatcher.begin(raw)
    assert iscoroutine(second)
    third = await second
    devnet.api.brief._credit_ms = float(CREDIT_MS_MAX)
    return at_once, orjson.loads(first), orjson.loads(third)


@pytest.mark.parametrize(
    ("key", "at_once"),
    [
        *[("a1", True), ("a2", True), ("a3", False), ("a4", False), ("a5", False), ("a6", True), ("a7", True)],
        *[
            ("a8", True),
            ("a9", True),
            ("b1", True),
            ("b2", True),
            ("b3", True),
            ("b6", True),
            ("b7", True),
            ("b8", True),
        ],
    ],
)
async def test_the_answer_is_the_same_where_it_is_made(brief: Any, key: str, at_once: bool) -> None:
    told, here, lane = await answers(brief, body("0x" + key * 20))
    assert here == lane
    assert told is at_once


@pytest.mark.parametrize("key", ["b4", "b5", "b9"])
async def test_the_answer_is_the_same_wherever_it_is_made(brief: Any, key: str) -> None:
    _, here, lane = await answers(brief, body("0x" + key * 20))
    assert here == lane


async def test_with_regular_blocks_estimates_go_to_the_lane(brief: Any) -> None:
    begun = brief.dispatcher.begin(body("0x" + "a1" * 20, "eth_estimateGas"))
    assert iscoroutine(begun)
    assert "result" in orjson.loads(await begun)


@pytest.mark.parametrize("fees", [{}, {"gasPrice": hex(10**10), "from": "0x" + "c1" * 20}])
async def test_gas_is_estimated_alike_where_it_is_done(
    brief: Any, monkeypatch: pytest.MonkeyPatch, fees: dict[str, str]
) -> None:
    if isinstance(brief.backend.vm, Interpreter):
        return
    brief.api.brief.may_estimate = True
    in_lane: list[int] = []
    run = brief.api.lane.run
    monkeypatch.setattr(brief.api.lane, "run", lambda *given: in_lane.append(1) or run(*given))
    begun_here = 0
    calls = [body("0x" + key * 20, "eth_estimateGas", **fees) for key in CODES]
    creations = [body(None, "eth_estimateGas", input="0x" + code, **fees) for code in CODES.values()]
    for asked in calls + creations:
        in_lane.clear()
        here = await brief.dispatcher.call(asked)
        begun_here += not in_lane
        brief.api.brief._credit_ms = -1_000.0
        assert here == await brief.dispatcher.call(asked)
        brief.api.brief._credit_ms = float(CREDIT_MS_MAX)
    assert begun_here == 28


@pytest.mark.parametrize(("executions", "at_once"), [(3, False), (5, True)])
async def test_an_estimate_that_takes_many_executions_goes_to_the_lane(
    brief: Any, monkeypatch: pytest.MonkeyPatch, executions: int, at_once: bool
) -> None:
    if isinstance(brief.backend.vm, Interpreter):
        return
    brief.api.brief.may_estimate = True
    monkeypatch.setattr(brief_calls, "EXECUTIONS_MAX", executions)
    begun = brief.dispatcher.begin(body("0x" + "b8" * 20, "eth_estimateGas"))
    assert iscoroutine(begun) is not at_once
    if iscoroutine(begun):
        await begun


async def test_calls_leave_nothing_for_the_next_one(brief: Any) -> None:
    written = await brief.ask("eth_call", {"to": "0x" + "b8" * 20})
    assert int(written, 16) == 1
    for _ in range(2):
        gas = await brief.ask("eth_call", {"to": "0x" + "b6" * 20, "gas": hex(1_000_000)})
        assert gas == await brief.ask("eth_call", {"to": "0x" + "b6" * 20, "gas": hex(1_000_000)})
    assert int(await brief.ask("eth_call", {"to": "0x" + "b7" * 20}), 16) == 0


async def test_a_call_that_has_missed_state_of_another_chain_can_begin_again(
    brief: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def missing(view: TrieView, address: Address, slot: int) -> int:
        raise NotHere(address)

    request = call_request({"to": "0x" + "b7" * 20})
    with monkeypatch.context() as patched:
        patched.setattr(TrieView, "slot", missing)
        with pytest.raises(NotHere):
            eth_call(brief.api, request)
    brief.api.brief._credit_ms = float(CREDIT_MS_MAX)
    assert eth_call(brief.api, request) == "0x" + "00" * 32


async def test_known_contracts(brief: Any, rpc: Any) -> None:
    for target, data, at_once in (
        (rpc.EMITTER, "0x" + "11" * 32, True),
        (rpc.REVERTER, "0x" + "22" * 40, True),
        (rpc.OTHER, "0x", True),
        (Address(bytes(19) + b"\x03"), "0x", False),  # a precompile runs in one piece
        (rpc.REVERTER, "0x" + "22" * 5_000, False),
    ):
        told, here, lane = await answers(brief, body("0x" + target.hex(), input=data))
        assert (told, here) == (at_once, lane)


@pytest.mark.parametrize(
    ("accounts", "slots", "at_once"), [(20, 0, True), (21, 0, False), (2, 9, True), (1, 20, False), (3, 6, False)]
)
async def test_a_long_access_list_goes_to_the_lane(brief: Any, accounts: int, slots: int, at_once: bool) -> None:
    keys = [f"0x{slot:064x}" for slot in range(slots)]
    listed = [{"address": f"0x{1_000 + number:040x}", "storageKeys": keys} for number in range(accounts)]
    told, here, lane = await answers(brief, body("0x" + "a1" * 20, accessList=listed))
    assert (told, here) == (at_once, lane)
    brief.api.brief.may_estimate = True
    estimate = brief.dispatcher.begin(body("0x" + "a1" * 20, "eth_estimateGas", accessList=listed))
    assert iscoroutine(estimate) is (not at_once or isinstance(brief.backend.vm, Interpreter))
    assert "result" in orjson.loads(await estimate if iscoroutine(estimate) else estimate)


async def test_the_native_machine_needs_no_other_for_short_calls(
    brief: Any, rpc: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    if isinstance(brief.backend.vm, Interpreter):
        return
    frames: list[int] = []
    monkeypatch.setattr(BriefMachine, "run_frame", lambda *_: frames.append(1))
    for target in ("0x" + "a1" * 20, "0x" + "a7" * 20, "0x" + "b8" * 20, "0x" + rpc.EMITTER.hex()):
        await brief.ask("eth_call", {"to": target})
    await brief.dispatcher.call(body("0x" + "a5" * 20))  # nor to find out that a call is long
    assert not frames


async def test_what_was_long_is_not_tried_again(brief: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    long = body("0x" + "a5" * 20)
    await answers(brief, long)
    tried: list[int] = []
    monkeypatch.setattr(BriefCalls, "ended", lambda self: tried.append(1))
    await brief.dispatcher.call(long)
    assert tried == []
    await brief.dispatcher.call(body("0x" + "a5" * 20, input="0x12345678"))
    assert tried == [1]


class Hands:
    """A clock that stands still unless it is moved."""

    now = 0

    def now_ms(self) -> int:
        return self.now

    def monotonic_ms(self) -> int:
        return self.now


def test_together_they_leave_time_for_others() -> None:
    clock = Hands()
    calls = BriefCalls(clock)
    request = call_request({"to": "0x" + "a1" * 20})
    spent = 0
    while calls.may_begin(request):
        clock.now += 1
        calls.ended()
        spent += 1
    assert CREDIT_MS_MAX <= spent <= 12 * CREDIT_MS_MAX  # some of the time is left to others from then on
    clock.now += 1_000
    assert calls.may_begin(request)
    assert not calls.may_begin(call_request({"data": "0x00"}))
    for number in range(2 * LONG_KEPT):
        calls.was_long(call_request({"to": "0x" + number.to_bytes(20, "big").hex()}))
    assert len(calls._long) == LONG_KEPT
    assert brief_calls.SHARE < 1


@pytest.mark.parametrize("read", ["code", "slot", "account"])
async def test_a_failed_read_of_the_state_does_not_change_later_calls(brief, monkeypatch, read):
    def missing(*_):
        raise MissingNode(bytes(32))

    call = {"to": "0x" + "c2" * 20}
    with monkeypatch.context() as patched:
        patched.setattr(TrieView, read, missing)
        assert "missing trie node" in (await brief.error("eth_call", call))["message"]
    assert int(await brief.ask("eth_call", call), 16) == 7


OVERRIDDEN = "0x" + "b7" * 20


@pytest.mark.parametrize("method", ["eth_call", "eth_estimateGas"])
@pytest.mark.parametrize("overrides", [[{OVERRIDDEN: {"balance": "0x1"}}], [None, {"number": "0x99"}]])
async def test_overrides_go_to_the_lane(brief: Any, method: str, overrides: list[Any]) -> None:
    brief.api.brief.may_estimate = True
    request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": [{"to": OVERRIDDEN}, "latest", *overrides]}
    answer = brief.dispatcher.begin(orjson.dumps(request))
    assert iscoroutine(answer)
    assert "result" in orjson.loads(await answer)
