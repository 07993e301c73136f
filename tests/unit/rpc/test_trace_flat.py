"""trace_transaction and trace_block: the tree of calls, laid flat."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from evmesh.node.evm.addresses import create_address
from evmesh.node.evm.tracers.transaction_tracer import Budget, TraceAborted
from evmesh.node.rpc import trace
from evmesh.node.rpc.parameters import ParameterError
from evmesh.node.rpc.trace import flat_calls

# calls the address in its data with a gas of 50,000, then destroys itself in favour of the caller
CALLER = "5f5f5f5f5f5f3561c350f1" + "33ff"


async def test_calls_creations_and_destructions_have_their_places(devnet: Any, rpc: Any) -> None:
    init = bytes.fromhex("600d5f8160095f39f3" + CALLER)
    created = await devnet.send(devnet.signed(to=None, data=init))
    await devnet.mine()
    (deployment,) = await devnet.ask("trace_transaction", created)
    assert deployment["type"] == "create"
    assert deployment["action"]["creationMethod"] == "create"
    contract = deployment["result"]["address"]
    assert deployment["result"]["code"] == "0x" + CALLER
    target = rpc.REVERTER.rjust(32, b"\x00")
    sent = await devnet.send(devnet.signed(to=bytes.fromhex(contract[2:]), data=target))
    await devnet.mine()
    outer, inner, destruction = await devnet.ask("trace_transaction", sent)
    assert (outer["subtraces"], outer["traceAddress"], outer["type"]) == (2, [], "call")
    assert (inner["subtraces"], inner["traceAddress"], inner["error"]) == (0, [0], "Reverted")
    assert inner["action"]["callType"] == "call"
    assert inner["action"]["to"] == "0x" + rpc.REVERTER.hex()
    assert inner["result"]["output"].startswith("0x")
    assert (destruction["type"], destruction["traceAddress"]) == ("suicide", [1])
    assert destruction["action"]["address"] == contract
    for told in (outer, inner, destruction):
        assert told["transactionHash"] == sent
        assert (told["blockNumber"], told["transactionPosition"]) == (2, 0)
    assert await devnet.ask("trace_block", "0x2") == [outer, inner, destruction]


async def test_what_is_not_there(devnet: Any) -> None:
    assert await devnet.ask("trace_transaction", "0x" + "11" * 32) is None
    assert await devnet.ask("trace_block", "0x99") is None
    assert await devnet.ask("trace_block", "0x0") == []


async def deployed(devnet: Any, code: str) -> bytes:
    init = bytes.fromhex(f"60{len(code) // 2:02x}5f8160095f39f3" + code)
    created = await devnet.send(devnet.signed(to=None, data=init))
    await devnet.mine()
    return bytes.fromhex((await devnet.ask("eth_getTransactionReceipt", created))["contractAddress"][2:])


async def test_deeply_nested_calls_are_listed(devnet: Any) -> None:
    contract = await deployed(devnet, "5f5f5f5f5f305af1")  # calls itself for as long as there is gas
    sent = await devnet.send(devnet.signed(to=contract, gas_limit=1_000_000))
    await devnet.mine()
    calls = await devnet.ask("trace_transaction", sent)
    assert len(calls) > 200
    assert [call["traceAddress"] for call in calls] == [[0] * depth for depth in range(len(calls))]
    assert await devnet.ask("trace_block", "latest") == calls
    assert await devnet.ask("trace_filter", {"fromBlock": "latest"}) == calls
    replayed = await devnet.ask("trace_replayTransaction", sent, ["trace"])
    assert [call["action"] for call in replayed["trace"]] == [call["action"] for call in calls]
    (in_block,) = await devnet.ask("trace_replayBlockTransactions", "latest", ["trace"])
    assert in_block == replayed | {"transactionHash": sent}
    request = {"from": calls[0]["action"]["from"], "to": "0x" + contract.hex(), "gas": hex(1_000_000)}
    assert await devnet.ask("trace_call", request, ["trace"]) == replayed
    assert [call["depth"] for call in await devnet.ask("ots_traceTransaction", sent)] == list(range(len(calls)))
    assert await devnet.ask("ots_getInternalOperations", sent) == []
    found = await devnet.ask("ots_searchTransactionsBefore", request["to"], 0, 1)
    assert [tx["hash"] for tx in found["txs"]] == [sent]


@pytest.mark.parametrize("init", ["fe", "00"], ids=["fails", "succeeds"])
async def test_otterscan_gets_the_address_of_each_creation(devnet: Any, init: str) -> None:
    """Otterscan shows nothing if one address is null."""
    factory = await deployed(devnet, f"60{init}5f5360015f5ff0")
    sent = await devnet.send(devnet.signed(to=factory, gas_limit=200_000))
    await devnet.mine()
    address = "0x" + create_address(factory, 1).hex()
    assert await devnet.ask("ots_getInternalOperations", sent) == [
        {"type": 2, "from": "0x" + factory.hex(), "to": address, "value": "0x0"}
    ]
    assert (await devnet.ask("ots_traceTransaction", sent))[1]["to"] == address


async def test_a_filter_asks_for_sender_or_receiver_or_for_both(devnet: Any, rpc: Any) -> None:
    one, other = b"\x71" * 20, b"\x72" * 20
    sent = [await devnet.send(devnet.signed(to=receiver)) for receiver in (one, other)]
    await devnet.mine()
    sender, receiver = {"fromAddress": ["0x" + rpc.SENDER.hex()]}, {"toAddress": ["0x" + other.hex()]}

    async def found(wanted: dict[str, Any]) -> list[str]:
        return [call["transactionHash"] for call in await devnet.ask("trace_filter", wanted)]

    assert await found(sender | receiver) == await found(sender | receiver | {"mode": "union"}) == sent
    assert await found(sender | receiver | {"mode": "intersection"}) == sent[1:]
    assert await found(receiver | {"mode": "intersection"}) == sent[1:]
    with pytest.raises(ParameterError, match='expected "union" or "intersection"'):
        trace.trace_filter_object({"mode": "both"})


def nested(depth: int, innermost: int = 1) -> dict[str, Any]:
    call = {"type": "CALL", "from": "0x1", "to": "0x2", "gas": "0x0", "gasUsed": "0x0", "input": "0x"}
    tree = call | {"calls": [call] * innermost}
    for _ in range(depth - 1):
        tree = call | {"calls": [tree]}
    return tree


def test_the_deepest_stack_needs_no_recursion() -> None:
    assert flat_calls(nested(1_024), Budget())[-1]["traceAddress"] == [0] * 1_024


def test_the_paths_of_many_deep_calls_count_for_the_size_of_a_trace() -> None:
    assert len(flat_calls(nested(1, 500), Budget(bytes_max=100_000))) == 501
    with pytest.raises(TraceAborted, match="larger than 100000 bytes"):
        flat_calls(nested(100, 500), Budget(bytes_max=100_000))


async def test_a_search_pages_across_blocks_and_limits_the_size_of_all_results(devnet: Any, monkeypatch: Any) -> None:
    for _ in range(3):
        for _ in range(2):
            await devnet.send(devnet.signed(data=bytes(1_000)))
        await devnet.mine()
    everything = await devnet.ask("trace_filter", {})
    assert len(everything) == 6
    for after, count in ((0, 0), (0, 3), (1, 4), (3, 2), (5, 9), (7, 1)):
        assert await devnet.ask("trace_filter", {"after": after, "count": count}) == everything[after : after + count]
    monkeypatch.setattr(trace, "Budget", partial(Budget, bytes_max=10_000))
    assert await devnet.ask("trace_filter", {"after": 3}) == everything[3:]
    assert "use fewer blocks or a lower count" in (await devnet.error("trace_filter", {}))["message"]


async def test_the_outermost_call_has_no_intrinsic_gas_and_no_refund(devnet: Any) -> None:
    contract = await deployed(devnet, "60015f55" + "5f5f55")  # sets a slot and clears it again
    sent = await devnet.send(devnet.signed(to=contract, gas_limit=100_000))
    await devnet.mine()
    (call,) = await devnet.ask("trace_transaction", sent)
    assert int(call["action"]["gas"], 16) == 100_000 - 21_000
    assert int(call["result"]["gasUsed"], 16) == 3 + 2 + 22_100 + 2 + 2 + 100
    tree = await devnet.ask("debug_traceTransaction", sent, {"tracer": "callTracer"})
    receipt = await devnet.ask("eth_getTransactionReceipt", sent)
    assert (tree["gas"], tree["gasUsed"]) == (hex(100_000), receipt["gasUsed"])


REVERTS_WITH_AA = "60aa5f5360015ffd"


async def test_a_reverted_call_has_its_data_and_one_that_halts_has_no_result(devnet: Any) -> None:
    reverting, halting = await deployed(devnet, REVERTS_WITH_AA), await deployed(devnet, "fe")
    receivers = (reverting, halting, bytes(19) + b"\x09")
    sent = [await devnet.send(devnet.signed(to=to, gas_limit=100_000)) for to in receivers]
    await devnet.mine()
    calls = [(await devnet.ask("trace_transaction", one))[0] for one in sent]
    assert [(call["error"], call.get("result")) for call in calls] == [
        ("Reverted", {"gasUsed": "0x10", "output": "0xaa"}),
        ("Bad instruction", None),
        ("Built-in failed", None),
    ]


async def test_a_reverted_creation_has_its_data_and_address_but_no_creator(devnet: Any) -> None:
    # CREATE2 with the call's data as init code, which reverts unless it gets ether
    factory = await deployed(devnet, "365f5f37" + "5f365f34f5")
    init = bytes.fromhex("34600c57" + REVERTS_WITH_AA + "5b60015ff3")
    sent = [await devnet.send(devnet.signed(to=factory, data=init, value=wei, gas_limit=200_000)) for wei in (0, 1)]
    await devnet.mine()
    reverted, created = [(await devnet.ask("trace_transaction", one))[1] for one in sent]
    contract = created["result"]["address"]
    assert (reverted["error"], reverted["result"]["code"]) == ("Reverted", "0xaa")
    assert reverted["result"]["address"] == contract
    assert (await devnet.ask("ots_getContractCreator", contract))["hash"] == sent[1]


async def test_the_error_of_a_precompile_says_more_than_its_name(devnet: Any) -> None:
    error = await devnet.error("eth_call", {"to": "0x" + "09".rjust(40, "0")})
    assert error["message"] == "precompile failure: BLAKE2F"
