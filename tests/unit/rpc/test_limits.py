"""Limits of single methods: the largest allowed input works, and the next larger one is refused with the limit."""

from __future__ import annotations

from collections.abc import Callable
from threading import current_thread, main_thread
from typing import Any

import orjson
import pytest

from evmesh.node.rpc import (
    block_lookup,
    call_parameters,
    consensus,
    encoding,
    eth_simulate,
    eth_transactions,
    log_criteria,
    parameters,
    testing,
    trace,
    txpool,
)
from evmesh.node.rpc.dispatch import ID_CHARACTERS_MAX
from tests.unit.rpc.conftest import Devnet

ACCOUNT = "0x" + "ab" * 20
WORD = "0x" + "00" * 32
CALL = {"to": ACCOUNT}


def overridden(**fields: Any) -> tuple[Any, ...]:
    return "eth_call", CALL, "latest", {ACCOUNT: fields}


REQUESTS: dict[str, tuple[int, Callable[[int], tuple[Any, ...]], str]] = {
    "call data": (
        call_parameters.CALL_DATA_MAX,
        lambda size: ("eth_call", {**CALL, "data": "0x" + "00" * size}),
        "bytes, at most {}",
    ),
    "overridden accounts": (
        call_parameters.ACCOUNTS_MAX,
        lambda count: ("eth_call", CALL, "latest", {f"0xff{number:038x}": {"nonce": "0x1"} for number in range(count)}),
        "accounts, at most {}",
    ),
    "overridden code": (
        call_parameters.CODE_BYTES_MAX,
        lambda size: overridden(code="0x" + "00" * size),
        "bytes, at most {}",
    ),
    "overridden slots": (
        parameters.LIST_ITEMS_MAX,
        lambda count: overridden(stateDiff={f"0x{slot:064x}": WORD for slot in range(count)}),
        "slots, at most {}",
    ),
    "topics": (
        log_criteria.TOPIC_ALTERNATIVES_MAX,
        lambda count: ("eth_getLogs", {"topics": [[WORD] * count]}),
        "exceed max topics",
    ),
    "simulated blocks": (
        eth_simulate.BLOCKS_MAX,
        lambda count: ("eth_simulateV1", {"blockStateCalls": [{}] * count}),
        "too many blocks",
    ),
}


@pytest.mark.parametrize("what", REQUESTS)
async def test_the_size_of_an_argument(devnet: Devnet, what: str) -> None:
    limit, request, message = REQUESTS[what]
    await devnet.ask(*request(limit))
    assert message.format(limit) in (await devnet.error(*request(limit + 1)))["message"]


async def test_the_extra_data_of_a_block_to_build(devnet: Devnet) -> None:
    attributes = {"timestamp": hex(2**40), "prevRandao": WORD, "suggestedFeeRecipient": ACCOUNT}
    request = "testing_buildBlockV1", "0x" + devnet.chain.head.hash.hex(), attributes, []
    extra = "0x" + "11" * testing.EXTRA_DATA_MAX
    assert (await devnet.ask(*request, extra))["executionPayload"]["extraData"] == extra
    assert f"at most {testing.EXTRA_DATA_MAX}" in (await devnet.error(*request, extra + "11"))["message"]


async def test_the_length_of_an_id(devnet: Devnet) -> None:
    async def answer(request_id: str) -> Any:
        return await devnet.raw(orjson.dumps({"jsonrpc": "2.0", "id": request_id, "method": "eth_chainId"}))

    longest = "i" * ID_CHARACTERS_MAX
    assert (await answer(longest))["id"] == longest
    refused = await answer(longest + "i")
    assert (refused["id"], refused["error"]["message"]) == (None, "invalid request")


async def test_ranges_of_blocks(devnet: Devnet, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(consensus, "STATE_ROOTS_MAX", 3)
    monkeypatch.setattr(trace, "BLOCKS_MAX", 3)
    for _ in range(3):
        await devnet.mine()
    assert len(await devnet.ask("evmesh_stateRoots", "0x1")) == 3
    assert "at most 3 blocks" in (await devnet.error("evmesh_stateRoots", "0x0"))["message"]
    assert await devnet.ask("trace_filter", {"fromBlock": "0x1"}) == []
    assert "at most 3" in (await devnet.error("trace_filter", {"fromBlock": "0x0"}))["message"]


async def test_a_transaction_above_the_size_of_the_pool_is_not_decoded(devnet: Devnet, monkeypatch: Any) -> None:
    raw = devnet.signed(data=bytes(200_000), gas_limit=15_000_000).encode()
    monkeypatch.setattr(eth_transactions.transactions, "decode", lambda raw: pytest.fail("decoded"))
    assert "oversized data" in (await devnet.error("eth_sendRawTransaction", "0x" + raw.hex()))["message"]


async def test_an_idle_filter_expires_although_no_new_one_is_made(devnet: Devnet) -> None:
    key = await devnet.ask("eth_newBlockFilter")
    devnet.clock.offset_ms += devnet.backend.limits.filter_idle_ms + 1
    assert (await devnet.error("eth_getFilterChanges", key))["message"] == "filter not found"


def note_threads(monkeypatch: pytest.MonkeyPatch, module: Any, name: str) -> list[bool]:
    """For each later call of the function, the list says whether it ran on the event loop."""
    on_loop, real = [], getattr(module, name)
    monkeypatch.setattr(module, name, lambda *given: on_loop.append(current_thread() is main_thread()) or real(*given))
    return on_loop


@pytest.mark.parametrize(
    ("name", "more", "module", "function"),
    [("eth_getBlockByNumber", [True], encoding, "block"), ("evmesh_blockSummary", [], consensus, "_summary")],
)
async def test_a_block_of_many_transactions_is_encoded_in_a_worker(
    devnet: Devnet, monkeypatch: pytest.MonkeyPatch, name: str, more: list[Any], module: Any, function: str
) -> None:
    on_loop = note_threads(monkeypatch, module, function)
    for count in (block_lookup.INLINE_TRANSACTIONS_MAX, block_lookup.INLINE_TRANSACTIONS_MAX + 1):
        for _ in range(count):
            await devnet.send(devnet.signed())
        await devnet.mine()
        assert len((await devnet.ask(name, "latest", *more))["transactions"]) == count
    assert on_loop == [True, False]


async def test_many_empty_blocks_are_not_small(devnet: Devnet) -> None:
    headers = [devnet.chain.head] * block_lookup.INLINE_BLOCKS_MAX
    assert block_lookup.are_small(*headers)
    assert not block_lookup.are_small(*headers, devnet.chain.head)


@pytest.mark.parametrize("name", ["txpool_content", "txpool_inspect"])
async def test_the_whole_pool_is_encoded_in_a_worker(devnet: Devnet, monkeypatch: Any, name: str) -> None:
    on_loop = note_threads(monkeypatch, txpool, "_by_nonce")
    await devnet.send(devnet.signed())
    assert len((await devnet.ask(name))["pending"]) == 1
    assert on_loop == [False]
