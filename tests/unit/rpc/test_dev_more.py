"""The forms in which anvil takes numbers, and its less frequent methods."""

from __future__ import annotations

import asyncio
import gzip
from dataclasses import replace
from typing import Any

import pytest

from evmesh.node.rpc import dev_dump
from evmesh.node.rpc.dev_ledger import MINED_MAX
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from tests.unit.rpc.test_dev_ledger import EMITS, OTHER, SOMEBODY, dev, pay

__all__ = ["dev"]
NOBODY = "0x" + "00" * 20


@pytest.mark.parametrize("value", ["0x5", "0x05", "5", 5])
async def test_numbers_of_a_transaction_in_all_forms(dev: Any, rpc: Any, value: object) -> None:
    sent = await pay(dev, rpc, to=OTHER, value=value, type=2)
    assert (await dev.ask("eth_getTransactionByHash", sent))["value"] == "0x5"
    assert (await dev.ask("eth_getTransactionByBlockNumberAndIndex", "latest", 0))["hash"] == sent
    assert await dev.ask("eth_getStorageAt", OTHER, 0) == "0x" + "00" * 32


@pytest.mark.parametrize("one", ["1", 1])
async def test_numbers_of_blocks_and_overrides_in_all_forms(dev: Any, rpc: Any, one: object) -> None:
    await dev.ask("anvil_setCode", OTHER, EMITS)
    await pay(dev, rpc, to=OTHER)
    assert (await dev.ask("eth_getBlockByNumber", one, False))["number"] == "0x1"
    assert "leading zero" in (await dev.error("eth_getBlockByNumber", "0x01"))["message"]
    assert len(await dev.ask("eth_getLogs", {"fromBlock": one, "toBlock": one})) == 1
    assert await dev.ask("eth_getTransactionCount", "0x" + rpc.SENDER.hex(), {"blockNumber": one}) == "0x1"
    state = {SOMEBODY: {"balance": "0x01", "code": "0x4742015f5260205ff3"}}  # its balance plus the time
    assert int(await dev.ask("eth_call", {"to": SOMEBODY}, one, state, {"time": one}), 16) == 2
    config = {"stateOverrides": state, "blockOverrides": {"time": one}}
    assert int((await dev.ask("debug_traceCall", {"to": SOMEBODY}, one, config))["returnValue"], 16) == 2


async def test_data_without_a_prefix_and_zero_without_digits(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", OTHER, "6001")
    assert await dev.ask("eth_getCode", OTHER) == "0x6001"
    sent = await dev.ask("eth_getTransactionByHash", await pay(dev, rpc, to=OTHER, value="0x", data="ff"))
    assert (sent["value"], sent["input"]) == ("0x0", "0xff")


async def test_a_time_in_milliseconds_and_a_gas_limit_of_64_bits(dev: Any) -> None:
    await dev.ask("evm_setTime", 4_000_000_000_000)
    await dev.ask("evm_setBlockGasLimit", 2**64 - 1)
    await dev.ask("evm_mine")
    block = await dev.ask("eth_getBlockByNumber", "latest")
    assert (int(block["timestamp"], 16) // 1000, int(block["gasLimit"], 16)) == (4_000_000, 2**63 - 1)


async def test_the_slots_of_a_contract_can_be_written_before_its_code(dev: Any) -> None:
    await dev.ask("anvil_setStorageAt", OTHER, 3, f"0x{9:064x}")
    await dev.ask("anvil_setStorageAt", OTHER, 4, f"0x{0:064x}")
    await dev.ask("evm_mine")
    await dev.ask("anvil_setCode", OTHER, "0x00")
    assert int(await dev.ask("eth_getStorageAt", OTHER, 3), 16) == 9
    await dev.ask("anvil_setCode", OTHER, "0x")
    assert int(await dev.ask("eth_getStorageAt", OTHER, 3), 16) == 0, "else no contract could be created here again"


@pytest.mark.parametrize(("method", "zero"), [("setBalance", "0x0"), ("setNonce", "0x0"), ("setCode", "0x")])
async def test_slots_that_wait_for_their_code_stay_if_a_field_is_set_to_zero(dev: Any, method: str, zero: str) -> None:
    await dev.ask("anvil_setStorageAt", OTHER, 3, f"0x{9:064x}")
    await dev.ask(f"anvil_{method}", OTHER, zero)
    await dev.ask("anvil_setCode", OTHER, "0x00")
    assert int(await dev.ask("eth_getStorageAt", OTHER, 3), 16) == 9


async def test_more_time_does_not_change_the_timestamp_that_was_set(dev: Any) -> None:
    await dev.ask("evm_setNextBlockTimestamp", 4_000_000_000)
    await dev.ask("evm_increaseTime", 100)
    await dev.ask("evm_mine")
    assert int((await dev.ask("eth_getBlockByNumber", "latest"))["timestamp"], 16) == 4_000_000_000


async def test_an_account_with_code_can_still_send(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", "0x" + rpc.SENDER.hex(), "0x00")
    assert (await dev.ask("eth_getTransactionReceipt", await pay(dev, rpc)))["status"] == "0x1"


async def test_other_networks_take_them_only_as_geth_does(rpc: Any) -> None:
    strict = rpc.make_devnet()
    call = {"to": OTHER, "value": "0x05"}
    assert "leading zero" in (await strict.error("eth_call", call))["message"]


async def test_what_a_sender_has_sent(dev: Any, rpc: Any) -> None:
    sender = "0x" + rpc.SENDER.hex()
    sent = await pay(dev, rpc, to=OTHER)
    assert (await dev.ask("eth_getTransactionBySenderAndNonce", sender, 0))["hash"] == sent
    assert await dev.ask("eth_getTransactionBySenderAndNonce", sender, "0x1") is None
    receipt = await dev.ask("eth_sendTransactionSync", {"from": sender, "to": OTHER})
    assert receipt["blockNumber"] == "0x2"
    await dev.ask("evm_setAutomine", False)
    await pay(dev, rpc, to=OTHER)
    await pay(dev, rpc, to=OTHER)
    await dev.ask("anvil_removePoolTransactions", SOMEBODY)
    assert (await dev.ask("txpool_status"))["pending"] == "0x2"
    await dev.ask("anvil_removePoolTransactions", sender)
    assert (await dev.ask("txpool_status"))["pending"] == "0x0"


async def test_a_transaction_without_a_sender_is_from_the_first_account(dev: Any, rpc: Any) -> None:
    sent = await dev.ask("eth_sendTransaction", {"to": OTHER})
    assert (await dev.ask("eth_getTransactionByHash", sent))["from"] == "0x" + rpc.SENDER.hex()


async def test_logs_of_blocks_to_come_are_none(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", SOMEBODY, EMITS)
    await pay(dev, rpc, to=SOMEBODY, gas="0x186a0")
    assert len(await dev.ask("eth_getLogs", {"fromBlock": "0x1", "toBlock": "0x9"})) == 1
    for above in ({"fromBlock": "0x2"}, {"fromBlock": "0x2", "toBlock": "0x9"}, {"fromBlock": "0x5", "toBlock": "0x3"}):
        assert await dev.ask("eth_getLogs", above) == []


async def test_facts_of_the_chain(dev: Any) -> None:
    first = await dev.ask("erigon_getHeaderByNumber", "0x0")
    assert await dev.ask("anvil_getGenesisTime") == int(first["timestamp"], 16)
    await dev.ask("anvil_setCode", SOMEBODY, "0x6001")
    proof = await dev.ask("eth_getProof", SOMEBODY, [], "latest")
    assert await dev.ask("debug_codeByHash", proof["codeHash"]) == "0x6001"
    modules = await dev.ask("rpc_modules")
    assert {"anvil", "debug", "eth", "evm", "hardhat", "rpc", "trace"} <= set(modules)
    assert set(modules.values()) == {"1.0"}


@pytest.mark.parametrize(
    ("method", "arguments", "instead"),
    [
        ("anvil_setChainId", [5], "--chain-id"),
        ("anvil_setRpcUrl", ["http://127.0.0.1:1"], "anvil_reset"),
        ("anvil_impersonateSignature", ["0x", SOMEBODY], "sign with a development account"),
    ],
)
async def test_what_a_cluster_cannot_do_says_what_to_use(
    dev: Any, method: str, arguments: list[object], instead: str
) -> None:
    assert instead in (await dev.error(method, *arguments))["message"]


async def test_additions_at_the_same_time_all_count(dev: Any) -> None:
    await asyncio.gather(*(dev.ask("anvil_addBalance", SOMEBODY, 1) for _ in range(5)))
    assert await dev.ask("eth_getBalance", SOMEBODY) == "0x5"
    ahead = await asyncio.gather(*(dev.ask("evm_increaseTime", 1_000) for _ in range(5)))
    assert sorted(round(seconds, -3) for seconds in ahead) == [1_000, 2_000, 3_000, 4_000, 5_000]


async def test_a_dump_has_a_base_fee_that_is_too_large_for_anvils_field(dev: Any) -> None:
    await dev.ask("anvil_setNextBlockBaseFeePerGas", hex(2**70))
    await dev.ask("evm_mine")
    dump = await dev.ask("anvil_dumpState")
    await dev.ask("anvil_reset")
    await dev.ask("anvil_loadState", dump)
    assert (await dev.ask("eth_getBlockByNumber", "0x1", False))["baseFeePerGas"] == hex(2**70)


@pytest.mark.parametrize("costs", [{"value": hex(10**24)}, {"gasPrice": hex(10**12)}, {"maxFeePerGas": hex(10**12)}])
async def test_an_estimate_without_a_sender_can_pay_for_anything(dev: Any, costs: dict[str, str]) -> None:
    request = {"to": OTHER} | costs
    assert await dev.ask("eth_estimateGas", request) == hex(21_000)
    assert await dev.ask("eth_estimateGas", request, "latest", {NOBODY: {"nonce": "0x1"}}) == hex(21_000)
    assert (await dev.error("eth_estimateGas", request | {"from": SOMEBODY}))["code"] == -32000
    assert (await dev.error("eth_estimateGas", request, "latest", {NOBODY: {"balance": "0x0"}}))["code"] == -32000
    assert (await dev.error("eth_estimateGas", request, "latest", {OTHER: {"code": "0x5f5ffd"}}))["code"] == 3
    assert await dev.ask("eth_getBalance", NOBODY) == "0x0"


async def test_too_many_blocks_at_once_are_refused(dev: Any) -> None:
    assert f"at most {MINED_MAX} blocks" in (await dev.error("anvil_mine", MINED_MAX + 1))["message"]


async def test_a_balance_cannot_overflow(dev: Any) -> None:
    await dev.ask("anvil_setBalance", SOMEBODY, hex(2**256 - 2))
    await dev.ask("anvil_addBalance", SOMEBODY, 1)
    assert "above 2^256 - 1" in (await dev.error("anvil_addBalance", SOMEBODY, 1))["message"]


async def test_the_limit_of_a_dump_is_for_its_unpacked_size(dev: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dev_dump, "DUMP_BYTES_MAX", 1000)
    fits, too_long = ("0x" + gzip.compress(b'{"accounts": {}}'.ljust(size)).hex() for size in (1000, 1001))
    assert await dev.ask("anvil_loadState", fits)
    assert "larger than 1000 bytes" in (await dev.error("anvil_loadState", too_long))["message"]


@pytest.mark.parametrize("waiting", [False, True], ids=["empty", "with a transaction"])
async def test_the_pending_block_has_the_coinbase_and_randao_that_were_set(dev: Any, rpc: Any, waiting: bool) -> None:
    """Gas is estimated on it."""
    await dev.ask("anvil_setCode", OTHER, "0x415f524460205260405ff3")  # returns COINBASE and PREVRANDAO
    await dev.ask("evm_setAutomine", False)
    if waiting:
        await dev.ask("eth_sendTransaction", {"from": "0x" + rpc.SENDER.hex(), "to": SOMEBODY})
        assert len((await dev.ask("eth_getBlockByNumber", "pending"))["transactions"]) == 1
    await dev.ask("anvil_setCoinbase", SOMEBODY)
    await dev.ask("hardhat_setPrevRandao", 5)
    assert await dev.ask("eth_call", {"to": OTHER}, "pending") == f"0x{SOMEBODY[2:]:0>64}{5:064x}"


async def test_eth_coinbase_is_the_one_that_was_set(dev: Any) -> None:
    await dev.ask("anvil_setCoinbase", SOMEBODY)
    assert await dev.ask("eth_coinbase") == SOMEBODY


async def test_a_transaction_that_runs_out_of_all_gas_gets_a_block_as_in_anvil(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", OTHER, "0x5f5f1952")  # MSTORE at the highest offset
    await dev.ask("anvil_impersonateAccount", SOMEBODY)
    for sender in ("0x" + rpc.SENDER.hex(), SOMEBODY):
        sent = await pay(dev, rpc, **{"from": sender})
        assert (await dev.ask("eth_getTransactionReceipt", sent))["status"] == "0x0"
    assert "exceeds allowance" in (await dev.error("eth_estimateGas", {"to": OTHER}))["message"]


@pytest.mark.parametrize("flags", [b"", b'"continues":true,'], ids=["whole", "after a part with accounts"])
async def test_a_dump_does_not_change_the_state_of_the_old_head(dev: Any, rpc: Any, flags: bytes) -> None:
    first, _ = await pay(dev, rpc), await pay(dev, rpc)
    trace, dump = await dev.ask("debug_traceTransaction", first), await dev.ask("anvil_dumpState")
    await dev.ask("anvil_reset")
    await dev.ask("anvil_loadState", "0x" + (b"{" + flags + gzip.decompress(bytes.fromhex(dump[2:]))[1:]).hex())
    nonces = [await dev.ask("eth_getTransactionCount", "0x" + rpc.SENDER.hex(), block) for block in ("0x0", "0x2")]
    assert nonces == ["0x0", "0x2"]
    assert await dev.ask("debug_traceTransaction", first) == trace


async def test_node_info_has_the_base_fee_gas_limit_and_order_of_the_next_block(dev: Any) -> None:
    await dev.ask("anvil_setNextBlockBaseFeePerGas", 99)
    await dev.ask("evm_setBlockGasLimit", 10**7)
    dev.pool._config = replace(dev.pool._config, by_arrival=True)
    info = await dev.ask("anvil_nodeInfo")
    assert (info["environment"]["baseFee"], info["environment"]["gasLimit"]) == (hex(99), hex(10**7))
    assert info["transactionOrder"] == "fifo"


@pytest.mark.parametrize("method", ["evm_revert", "anvil_reset"])
async def test_a_snapshot_is_deleted_only_once(dev: Any, method: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise each return takes longer than the one before, all through a test suite."""
    deleted, delete = [], Batch.delete
    monkeypatch.setattr(Batch, "delete", lambda batch, key: deleted.append(key) or delete(batch, key))
    marks = [await dev.ask("evm_snapshot") for _ in range(5)]
    for mark in reversed(marks):
        await dev.ask(method, *([mark] if method == "evm_revert" else []))
    snapshots = [key for key in deleted if key.startswith(schema.SNAPSHOT)]
    assert len(snapshots) == len(set(snapshots)) >= len(marks)
    assert [await dev.ask("evm_revert", mark) for mark in marks] == [False] * len(marks)
