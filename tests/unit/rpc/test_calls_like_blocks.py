"""On random programs, calls, estimates, simulations, pending blocks and mined blocks agree with each other."""

import random

import pytest

from evmesh.node.rpc import encoding
from tests.differential import worlds
from tests.differential.node_answers import signed
from tests.unit.rpc.test_dev_ledger import dev

__all__ = ["dev"]
SEEDS = range(40)
FEES = ("gasPrice", "maxFeePerGas", "maxPriorityFeePerGas")
CALLS = {"tracer": "callTracer"}
pytestmark = pytest.mark.parametrize(
    ("fork", "chain_config"), [("Osaka", {}), ("Amsterdam", {"amsterdamTime": 0})], ids=["osaka", "amsterdam"]
)


async def requests(dev, fork):
    """For each seed, set up its accounts and yield a random call. Afterwards revert the chain."""
    await dev.ask("evm_setAutomine", False)
    await dev.ask("anvil_autoImpersonateAccount", True)
    for seed in SEEDS:
        chance = random.Random(seed)
        alloc = worlds.allocation(chance, fork)
        told = worlds.transaction(chance, fork, alloc, 0, 0)
        snapshot = await dev.ask("evm_snapshot")
        for address, account in alloc.items():
            await dev.ask("anvil_setBalance", address, account["balance"])
            await dev.ask("anvil_setCode", address, account["code"])
            for slot, value in account["storage"].items():
                await dev.ask("anvil_setStorageAt", address, slot, value)
        await dev.ask("anvil_setCoinbase", "0x" + worlds.COINBASE.hex())
        await dev.ask("anvil_setNextBlockBaseFeePerGas", 7)
        await dev.ask("evm_mine")
        await dev.ask("anvil_setPrevRandao", 5)
        request = {name: told[name] for name in ("to", "value", "input", "accessList", *FEES) if name in told}
        request |= {"from": "0x" + worlds.SENDERS[0].hex(), "gas": hex(max(int(told["gas"], 16), 500_000))}
        if "authorizationList" in told:
            request["authorizationList"] = [encoding.authorization(one) for one in signed(told).authorization_list]
        yield seed, request
        await dev.ask("evm_revert", snapshot)


def result_of(receipt):
    return receipt["status"], receipt["gasUsed"], [(log["address"], log["topics"]) for log in receipt["logs"]]


async def test_the_pending_block_and_a_simulation_have_the_result_of_the_block(dev, fork):
    async for seed, request in requests(dev, fork):
        sent = await dev.ask("eth_sendTransaction", request)
        pending = await dev.ask("eth_getBlockByNumber", "pending")
        overrides = {"time": pending["timestamp"], "prevRandao": pending["mixHash"]}
        wanted = {"validation": True, "blockStateCalls": [{"blockOverrides": overrides, "calls": [request]}]}
        (simulated,) = await dev.ask("eth_simulateV1", wanted)
        await dev.ask("evm_mine")
        block = await dev.ask("eth_getBlockByNumber", "latest")
        receipt = await dev.ask("eth_getTransactionReceipt", sent)
        assert result_of(simulated["calls"][0]) == result_of(receipt), seed
        assert pending["gasUsed"] == simulated["gasUsed"] == block["gasUsed"], seed


async def test_an_estimate_is_enough_or_fails_as_the_call_does(dev, fork):
    async for seed, request in requests(dev, fork):
        estimate = await dev.request("eth_estimateGas", request, "latest")
        called = await dev.request("eth_call", request | {"gas": estimate.get("result", request["gas"])}, "latest")
        if "exceeds allowance" in str(estimate.get("error")):
            assert "out of gas" in called["error"]["message"], seed
        else:
            assert called.get("error") == estimate.get("error"), seed


async def test_a_call_with_the_created_access_list_uses_the_reported_gas(dev, fork):
    async for seed, request in requests(dev, fork):
        found = await dev.ask("eth_createAccessList", request)
        traced = await dev.ask("debug_traceCall", request | {"accessList": found["accessList"]}, "latest", CALLS)
        assert (traced["gasUsed"], traced.get("error")) == (found["gasUsed"], found.get("error")), seed
