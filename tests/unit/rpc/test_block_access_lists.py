"""Block access lists (EIP-7928): stored with the block, served, and used instead of running what came before."""

from __future__ import annotations

from typing import Any

import pytest

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution import tracing
from evmesh.node.types.access_lists import decode_access_list

EMPTY_TRACER = {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}}
CALLS = {"tracer": "callTracer", "tracerConfig": {"withLog": True}}


def hexed(data: bytes) -> str:
    return "0x" + data.hex()


@pytest.fixture
async def busy(rpc: Any) -> Any:
    """A block with a new account, a new slot written twice, a creation and a call of what was created."""
    made = rpc.make_devnet(amsterdamTime=0)
    code = bytes.fromhex("6001600c60003960016000f300")
    await made.send(made.signed(to=rpc.EMITTER, data=(7).to_bytes(32, "big"), gas_limit=300_000))
    await made.send(made.signed(to=b"\x77" * 20, value=5, gas_limit=300_000))
    await made.send(made.signed(to=None, data=code, gas_limit=500_000))
    await made.send(made.signed(to=rpc.EMITTER, data=(9).to_bytes(32, "big"), gas_limit=300_000))
    await made.send(made.signed(to=b"\x77" * 20, value=6, gas_limit=300_000))
    await made.mine()
    yield made
    made.api.close()
    made.backend.runtime.workers.close()


async def test_what_is_served_is_what_the_header_names(busy: Any, rpc: Any) -> None:
    raw = bytes.fromhex((await busy.ask("debug_getRawBlockAccessList", "latest"))[2:])
    block = await busy.ask("eth_getBlockByNumber", "latest", False)
    assert hexed(keccak256(raw)) == block["blockAccessListHash"]
    assert decode_access_list(raw).encode() == raw
    listed = {one["address"]: one for one in await busy.ask("eth_getBlockAccessList", "latest")}
    assert list(listed) == sorted(listed)
    word = "0x" + "00" * 31
    changes = [{"index": "0x1", "value": word + "07"}, {"index": "0x4", "value": word + "09"}]
    assert listed[hexed(rpc.EMITTER)]["storageChanges"] == [{"key": word + "00", "changes": changes}]
    assert listed["0x" + "77" * 20] == {
        "address": "0x" + "77" * 20,
        "storageChanges": [],
        "storageReads": [],
        "balanceChanges": [{"index": "0x2", "value": "0x5"}, {"index": "0x5", "value": "0xb"}],
        "nonceChanges": [],
        "codeChanges": [],
    }
    assert [one["codeChanges"] for one in listed.values() if one["codeChanges"]] == [[{"index": "0x3", "code": "0x00"}]]
    assert await busy.ask("eth_getBlockAccessList", "0x0") == []
    assert await busy.ask("debug_getRawBlockAccessList", "0x0") == "0xc0"
    assert await busy.ask("eth_getBlockAccessList", "0x63") is None


async def test_a_trace_from_the_list_is_the_one_after_running_what_came_before(
    busy: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    hashes = (await busy.ask("eth_getBlockByNumber", "latest", False))["transactions"]
    configs = ({}, EMPTY_TRACER, CALLS)
    from_list = [await busy.ask("debug_traceTransaction", one, config) for one in hashes for config in configs]
    ranges = [await busy.ask("debug_storageRangeAt", "latest", at, "0x" + "e1" * 20, "0x", 9) for at in range(5)]

    ran: list[int] = []
    start = tracing.Replay.start
    monkeypatch.setattr(tracing.Replay, "start", lambda *given: ran.append(1) or start(*given))  # type: ignore[func-returns-value]
    await busy.ask("debug_traceTransaction", hashes[4])
    assert not ran
    monkeypatch.setattr(type(busy.chain), "access_list_of", lambda chain, block_hash: None)
    by_running = [await busy.ask("debug_traceTransaction", one, config) for one in hashes for config in configs]
    assert ran
    assert from_list == by_running
    assert ranges == [
        await busy.ask("debug_storageRangeAt", "latest", at, "0x" + "e1" * 20, "0x", 9) for at in range(5)
    ]
