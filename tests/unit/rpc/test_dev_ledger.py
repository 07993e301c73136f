"""Blocks on demand over JSON-RPC: one node with its engine, as evmesh up --dev --nodes 1 runs it."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.ledger import Ledger
from evmesh.node.consensus.assembly import instant_driver
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.rpc import dev_shown
from evmesh.node.rpc.api import make_api
from evmesh.node.rpc.debug import replayed
from evmesh.node.rpc.dev_console import CONSOLE, text_of
from evmesh.node.rpc.service import make_dispatcher
from evmesh.node.telemetry.metrics import Metrics
from evmesh.node.types.decisions import Drop
from tests.unit.evm.conftest import native_machine as native_machine
from tests.unit.evm.program import call_operation, operation, program, push

SOMEBODY = "0x" + "ab" * 20
OTHER = "0x" + "cd" * 20
TOKEN = "0x" + "ee" * 20
TOKEN_CODE = "0x60043560005260406000205460005260206000f3"
"""balanceOf(address) of a token that keeps its balances in slot 0."""
EMITS = "0x60006000a000"


@pytest.fixture
async def dev(rpc: Any, chain_config: dict[str, Any], request: pytest.FixtureRequest) -> AsyncIterator[Any]:
    """A test can give the number of the genesis block as an indirect parameter."""
    rules = {"engine": "instant", "dev": True, "mining": "demand"}
    number = hex(getattr(request, "param", 0))
    made = rpc.make_devnet(dev_keys={rpc.SENDER: rpc.KEY}, evmesh=rules, number=number, **chain_config)
    chain, pool, runtime = made.chain, made.pool, made.backend.runtime
    ledger = Ledger(chain, runtime)
    driver = instant_driver(ledger, pool, runtime, made.backend.log)

    def tell() -> None:
        if ledger.wants_block(True):
            driver.pool_has_work()

    pool.on_added.append(lambda tx, local: tell())
    ledger.queue.on_added = lambda order, own: tell()
    ledger.on_dropped = lambda order: pool.drop(order.hash if isinstance(order, Drop) else None)
    backend = replace(made.backend, ledger=ledger, pending_hash=False)
    made.api.close()
    api = make_api(backend)
    made = replace(made, backend=backend, api=api, dispatcher=make_dispatcher(api, Metrics()))
    tasks = [asyncio.create_task(driver.run()), asyncio.create_task(ledger.make_blocks_at_intervals())]
    yield made
    for task in tasks:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
    api.close()
    runtime.workers.close()


async def latest(dev: Any) -> dict[str, Any]:
    return dict(await dev.ask("eth_getBlockByNumber", "latest", False))


async def pay(dev: Any, rpc: Any, **fields: Any) -> str:
    return str(await dev.ask("eth_sendTransaction", {"from": "0x" + rpc.SENDER.hex(), "to": OTHER, **fields}))


async def test_a_transaction_is_answered_with_its_receipt_there_and_a_cheat_takes_no_block(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setBalance", SOMEBODY, str(10**20))
    assert await dev.ask("eth_getBalance", SOMEBODY) == hex(10**20)
    assert (await latest(dev))["number"] == "0x0"
    sent = await pay(dev, rpc, value="0x3")
    assert (await dev.ask("eth_getTransactionReceipt", sent))["blockNumber"] == "0x1"
    assert await dev.ask("eth_getBalance", SOMEBODY) == hex(10**20)


async def test_a_return_brings_back_numbers_receipts_logs_nonces_fees_and_time(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", TOKEN, EMITS)
    await pay(dev, rpc)
    before, snapshot = await latest(dev), await dev.ask("evm_snapshot")
    await dev.ask("evm_increaseTime", "0x5265c00")
    sent = await pay(dev, rpc, to=TOKEN, gas="0x186a0")
    assert len(await dev.ask("eth_getLogs", {"address": TOKEN, "fromBlock": "0x0"})) == 1
    undone = await latest(dev)
    assert int(undone["timestamp"], 16) - int(before["timestamp"], 16) >= 0x5265C00
    assert await dev.ask("evm_revert", snapshot) is True
    assert await latest(dev) == before
    assert await dev.ask("eth_getBlockByHash", undone["hash"], False) is None
    assert await dev.ask("eth_getTransactionReceipt", sent) is None
    assert await dev.ask("eth_getLogs", {"address": TOKEN, "fromBlock": "0x0"}) == []
    assert await dev.ask("eth_getTransactionCount", "0x" + rpc.SENDER.hex()) == "0x1"
    assert await dev.ask("txpool_status") == {"pending": "0x0", "queued": "0x0"}
    assert await dev.ask("evm_revert", snapshot) is False
    await dev.ask("evm_mine")
    assert int((await latest(dev))["timestamp"], 16) - int(before["timestamp"], 16) < 100


async def test_a_snapshot_right_after_a_return_needs_no_decision(dev: Any, rpc: Any) -> None:
    async def decisions() -> int:
        return int((await dev.ask("evmesh_status"))["decided"]["number"], 16)

    first, outer = await dev.ask("evm_snapshot"), await dev.ask("evm_snapshot")
    await pay(dev, rpc)
    assert await dev.ask("evm_revert", outer) is True
    assert await dev.ask("evm_revert", outer) is False
    before = await decisions()
    inner = await dev.ask("evm_snapshot")
    assert await decisions() == before + 1, "a failed return takes no snapshot"
    await pay(dev, rpc)
    assert await dev.ask("evm_revert", inner) is True
    before = await decisions()
    free = await dev.ask("evm_snapshot")
    assert await decisions() == before
    again = await dev.ask("evm_snapshot")
    assert len({first, outer, inner, free, again}) == 5
    await pay(dev, rpc)
    assert await dev.ask("evm_revert", free) is True
    assert (await latest(dev))["number"] == "0x0"

    await dev.ask("anvil_setBalance", SOMEBODY, "0x7")
    changed = await dev.ask("evm_snapshot")
    await dev.ask("anvil_setBalance", SOMEBODY, "0x8")
    assert await dev.ask("evm_revert", changed) is True
    assert await dev.ask("eth_getBalance", SOMEBODY) == "0x7"
    assert [await dev.ask("evm_revert", one) for one in (again, free)] == [False, False]
    assert await dev.ask("evm_revert", first) is True
    assert await dev.ask("eth_getBalance", SOMEBODY) == "0x0"


async def test_what_stands_in_the_next_headers(dev: Any) -> None:
    now = int((await latest(dev))["timestamp"], 16)
    await dev.ask("evm_setNextBlockTimestamp", now + 2**33)
    await dev.ask("anvil_setNextBlockBaseFeePerGas", "0x07")
    await dev.ask("anvil_setCoinbase", SOMEBODY)
    await dev.ask("evm_setBlockGasLimit", 9_000_000)
    await dev.ask("hardhat_setPrevRandao", "0x1234")
    pending = await dev.ask("eth_getBlockByNumber", "pending", False)
    assert (pending["baseFeePerGas"], pending["gasLimit"]) == ("0x7", hex(9_000_000))
    assert pending["hash"] is pending["nonce"] is pending["miner"] is None
    await dev.ask("evm_mine")
    block = await latest(dev)
    assert int(block["timestamp"], 16) == now + 2**33
    assert (block["baseFeePerGas"], block["gasLimit"], block["miner"]) == ("0x7", hex(9_000_000), SOMEBODY)
    assert int(block["mixHash"], 16) == 0x1234
    await dev.ask("anvil_setBlockTimestampInterval", 5)
    await dev.ask("evm_mine", {"blocks": 2})
    assert int((await latest(dev))["timestamp"], 16) == now + 2**33 + 10
    assert await dev.ask("anvil_removeBlockTimestampInterval") is True


async def test_the_clock_moves_on_before_each_of_many_blocks_and_stays_there(dev: Any) -> None:
    before = int((await latest(dev))["timestamp"], 16)
    await dev.ask("evm_setNextBlockTimestamp", before + 10_000)
    await dev.ask("evm_mine")
    await dev.ask("hardhat_mine", "0x46", "0xf")  # 70 blocks are more than one decision takes
    times = [int((await dev.ask("eth_getBlockByNumber", hex(at), False))["timestamp"], 16) for at in range(1, 72)]
    steps = [later - earlier for earlier, later in itertools.pairwise(times)]
    assert steps[0] >= 15
    assert set(steps[1:]) == {15}
    assert dev.backend.ledger.time() >= times[-1]


async def test_a_transaction_that_fails_gets_a_block_as_in_anvil(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", TOKEN, "0x60006000fd")
    await dev.ask("anvil_impersonateAccount", SOMEBODY)
    for sender in ("0x" + rpc.SENDER.hex(), SOMEBODY):
        sent = await dev.ask("eth_sendTransaction", {"from": sender, "to": TOKEN})
        assert (await dev.ask("eth_getTransactionReceipt", sent))["status"] == "0x0"
    assert (await dev.error("eth_estimateGas", {"to": TOKEN}))["code"] == 3


async def test_transactions_sent_at_the_same_time_get_nonces_of_their_own(dev: Any, rpc: Any) -> None:
    sent = await asyncio.gather(*(pay(dev, rpc) for _ in range(6)))
    assert len(set(sent)) == 6
    assert await dev.ask("eth_getTransactionCount", "0x" + rpc.SENDER.hex()) == "0x6"


async def test_slots_as_numbers(dev: Any) -> None:
    await dev.ask("anvil_setCode", SOMEBODY, "0x00")
    await dev.ask("hardhat_setStorageAt", SOMEBODY, 3, "0x" + "00" * 31 + "09")
    assert int(await dev.ask("eth_getStorageAt", SOMEBODY, "0x3"), 16) == 9


async def test_when_blocks_come(dev: Any, rpc: Any) -> None:
    assert await dev.ask("anvil_getAutomine") is True
    await dev.ask("evm_setAutomine", False)
    sent = await pay(dev, rpc)
    assert (await dev.ask("eth_getTransactionByHash", sent))["blockNumber"] is None
    (mined,) = await dev.ask("evm_mine_detailed")
    assert [tx["hash"] for tx in mined["transactions"]] == [sent]
    dropped = await pay(dev, rpc)
    assert await dev.ask("anvil_dropTransaction", dropped) == dropped
    assert await dev.ask("eth_getTransactionByHash", dropped) is None
    assert await dev.ask("hardhat_dropTransaction", dropped) is False
    await dev.ask("evm_setIntervalMining", 1)
    assert await dev.ask("anvil_getIntervalMining") == 1
    came = asyncio.Event()
    dev.chain.feed.subscribe(lambda news: came.set() if isinstance(news, NewHead) and news.added else None)
    async with asyncio.timeout(20):
        await came.wait()
    await dev.ask("evm_setAutomine", True)
    assert await dev.ask("anvil_getIntervalMining") is None


async def test_undoing_blocks(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_mine", 4, 3)
    third = await dev.ask("eth_getBlockByNumber", "0x3", False)
    await dev.ask("anvil_reorg", 2, [[{"from": "0x" + rpc.SENDER.hex(), "to": OTHER}, 1]])
    assert (await dev.ask("eth_getBlockByNumber", "0x3", False))["hash"] != third["hash"]
    assert len((await latest(dev))["transactions"]) == 1
    as_alloy_sends_it = {"method": "anvil_reorg", "params": {"depth": 1, "tx_block_pairs": []}}
    assert (await dev.raw(json.dumps({"jsonrpc": "2.0", "id": 1} | as_alloy_sends_it)))["result"] is None
    assert (await latest(dev))["transactions"] == []
    await dev.ask("anvil_rollback", 3)
    assert (await latest(dev))["number"] == "0x1"
    await dev.ask("anvil_setBalance", SOMEBODY, 1)
    await dev.ask("anvil_reset")
    assert (await latest(dev))["number"] == "0x0"
    assert await dev.ask("eth_getBalance", SOMEBODY) == "0x0"
    assert "another chain" in (await dev.error("hardhat_reset", {"forking": {"jsonRpcUrl": "http://x"}}))["message"]


async def test_tokens_and_a_dump_that_is_read_in_again(dev: Any) -> None:
    await dev.ask("anvil_setCode", TOKEN, TOKEN_CODE)
    await dev.ask("anvil_dealERC20", SOMEBODY, TOKEN, "0x9")
    call = {"to": TOKEN, "data": "0x70a08231" + SOMEBODY[2:].rjust(64, "0")}
    assert int(await dev.ask("eth_call", call), 16) == 9
    assert "is 0x" in (await dev.error("anvil_dealERC20", SOMEBODY, OTHER, "0x9"))["message"]
    dump = await dev.ask("anvil_dumpState")
    await dev.ask("anvil_reset")
    assert await dev.ask("eth_getCode", TOKEN) == "0x"
    assert await dev.ask("anvil_loadState", dump) is True
    assert int(await dev.ask("eth_call", call), 16) == 9
    assert "no dump" in (await dev.error("anvil_loadState", "0x1f8b00"))["message"]


@pytest.mark.parametrize("timestamp", [1_800_000_000_000, 2**48 - 1, 2**62], ids=["Date.now()", "uint48", "maximum"])
async def test_the_chain_goes_on_at_a_distant_time(dev: Any, rpc: Any, timestamp: int) -> None:
    """Suites for anvil pass milliseconds as seconds, or go to the largest time that their contracts can store."""
    await dev.ask("evm_setNextBlockTimestamp", timestamp)
    await pay(dev, rpc)
    assert (await latest(dev))["timestamp"] == hex(timestamp)
    await pay(dev, rpc)
    assert timestamp < int((await latest(dev))["timestamp"], 16) < timestamp + 100


async def test_the_clock_can_jump_by_a_time_in_milliseconds(dev: Any) -> None:
    before = int((await latest(dev))["timestamp"], 16)
    await dev.ask("evm_increaseTime", 1_800_000_000_000)
    await dev.ask("evm_mine")
    assert int((await latest(dev))["timestamp"], 16) >= before + 1_800_000_000_000


async def test_what_cannot_be_is_refused_in_words(dev: Any) -> None:
    await dev.ask("evm_setNextBlockTimestamp", 2**34)
    for name, params, words in (
        ("evm_setNextBlockTimestamp", [1], "not after"),
        ("anvil_setMinGasPrice", ["0x1"], "EIP-1559"),
        ("anvil_rollback", [5], "0 blocks"),
        ("anvil_reorg", [5], "can be replaced"),
        ("anvil_mine", [1, 2**41], "too far ahead: blocks must be less than 2^40 seconds apart"),
        ("evm_setNextBlockTimestamp", [2**62 + 1], f"timestamp {2**62 + 1} is too far ahead: the maximum is 2^62"),
        ("evm_increaseTime", [2**62], "is too far ahead: the maximum is 2^62"),
        ("anvil_setBlockTimestampInterval", [0], "the interval must be 1 to 2^32 - 1 seconds"),
        ("anvil_setBlockTimestampInterval", [2**32], "the interval must be 1 to 2^32 - 1 seconds"),
        ("evm_setIntervalMining", [2**32 + 1], "the interval must be at most 2^32 seconds"),
        ("anvil_setBlockGasLimit", [1], "5000"),
        ("anvil_setNonce", [SOMEBODY, "0xffffffffffffffff"], "below 2^64"),
    ):
        assert words in (await dev.error(name, *params))["message"], name


async def test_explorers(dev: Any, rpc: Any) -> None:
    sent = await pay(dev, rpc, value="0x7b")
    (trace,) = await dev.ask("trace_filter", {"fromBlock": "0x1", "toAddress": [OTHER]})
    assert (trace["action"]["value"], trace["transactionHash"]) == ("0x7b", sent)
    assert (await dev.ask("trace_replayTransaction", sent, ["trace"]))["trace"][0]["type"] == "call"
    assert await dev.ask("ots_getApiLevel") == 8
    assert [tx["hash"] for tx in (await dev.ask("ots_searchTransactionsBefore", OTHER, 0, 5))["txs"]] == [sent]
    assert await dev.ask("ots_getTransactionBySenderAndNonce", "0x" + rpc.SENDER.hex(), 0) == sent
    assert (await dev.ask("ots_getBlockDetails", 1))["block"]["transactionCount"] == 1


async def test_whom_users_act_for_pays_as_anybody_does(dev: Any) -> None:
    await dev.ask("anvil_setBalance", SOMEBODY, str(10**18))
    call = {"from": SOMEBODY, "to": OTHER, "value": "0x1"}
    assert (await dev.error("eth_sendTransaction", call))["message"] == "unknown account"
    await dev.ask("anvil_impersonateAccount", SOMEBODY)
    assert SOMEBODY in await dev.ask("eth_accounts")
    receipt = await dev.ask("eth_getTransactionReceipt", await dev.ask("eth_sendTransaction", call))
    paid = int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16)
    assert paid > 0
    assert int(await dev.ask("eth_getBalance", SOMEBODY), 16) == 10**18 - 1 - paid
    await dev.ask("anvil_setBalance", SOMEBODY, "0x1")
    receipt = await dev.ask("eth_getTransactionReceipt", await dev.ask("eth_sendTransaction", call))
    assert receipt["effectiveGasPrice"] == "0x0", "who has nothing is not kept from acting"
    assert "insufficient funds" in (await dev.error("eth_sendTransaction", {**call, "gas": "0x5208"}))["message"]


async def test_console_log_is_told_once(dev: Any, rpc: Any) -> None:
    said = keccak256(b"log(string,uint256)")[:4]
    data = said + b"".join(number.to_bytes(32, "big") for number in (64, 42, 9)) + b"I have %s".ljust(32, b"\x00")
    # CODECOPY the message behind the code to memory, then STATICCALL the console with it
    head = bytes.fromhex("60a4601f6000396000600060a460006a") + b"console.log" + bytes.fromhex("5afa00")
    code = head.ljust(0x1F, b"\x00") + data
    await dev.ask("anvil_setCode", TOKEN, "0x" + code.hex())
    await pay(dev, rpc, to=TOKEN, gas="0x186a0")
    assert next(line for line in dev.lines if "console.log" in line).endswith('console.log text="I have 42"')
    assert text_of(keccak256(b"log(bool,address)")[:4] + bytes(63) + b"\x01") == "false 0x" + "00" * 19 + "01"
    assert text_of(b"\x01\x02") == "0x0102"


async def test_calls_also_speak_once_and_say_where_they_fail(dev: Any, rpc: Any) -> None:
    said = keccak256(b"log(uint256)")[:4] + (7).to_bytes(32, "big") + bytes(28)
    words = [operation(Opcode.MSTORE, at, int.from_bytes(said[at : at + 32], "big")) for at in (0, 32)]
    speaks = program(*words, call_operation(Opcode.STATICCALL, CONSOLE, data=(0, 36)))
    # if there is call data, jump behind STOP and revert
    code = program(speaks, Opcode.CALLDATASIZE, push(len(speaks) + 5), Opcode.JUMPI, Opcode.STOP, Opcode.JUMPDEST)
    await dev.ask("anvil_setCode", TOKEN, "0x" + (code + operation(Opcode.REVERT, 0, 0)).hex())

    def told() -> list[str]:
        lines = [line for line in dev.lines if "console.log" in line or "call failed" in line]
        dev.lines.clear()
        return lines

    for method in ("eth_call", "eth_estimateGas"):
        await dev.ask(method, {"to": TOKEN}, "latest")
        assert [line.partition(" console.log ")[2] for line in told()] == ["text=7"]
    for method in ("eth_call", "eth_estimateGas"):
        request = {"from": "0x" + rpc.SENDER.hex(), "to": TOKEN, "data": "0x01020304"}
        await dev.error(method, request)
        speech, failure = told()
        assert "text=7" in speech
        assert f"method={method}" in failure
    for gas in ({}, {"gas": "0x186a0"}):
        await pay(dev, rpc, to=TOKEN, data="0x01020304", **gas)
        assert "call failed tx=0x" in told()[1]
    await dev.ask("evm_setAutomine", False)
    await pay(dev, rpc, to=TOKEN, data="0x01020304", gas="0x186a0")
    assert told() == []
    await dev.ask("evm_mine")
    async with asyncio.timeout(10):
        while not any("call failed tx=0x" in line for line in dev.lines):
            await dev.ask("eth_blockNumber")
            await asyncio.sleep(0)
    assert "text=7" in told()[0]
    await dev.ask("hardhat_setLoggingEnabled", False)
    await dev.ask("eth_call", {"to": TOKEN}, "latest")
    assert told() == []


@pytest.mark.parametrize("method", ["eth_call", "eth_estimateGas"])
async def test_a_call_for_another_chain_is_not_executed_for_the_log(dev: Any, method: str) -> None:
    speaks = call_operation(Opcode.STATICCALL, CONSOLE, data=(0, 36))
    await dev.ask("anvil_setCode", TOKEN, "0x" + program(speaks).hex())
    dev.lines.clear()
    await dev.error(method, {"to": TOKEN, "chainId": "0x5"})
    assert [line for line in dev.lines if "console.log" in line] == []
    assert any("call failed" in line and "chainId does not match" in line for line in dev.lines)


@pytest.fixture
def on_native_machine(rpc: Any, native_machine: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the native machine estimates on the event loop."""
    monkeypatch.setattr(rpc, "Interpreter", lambda: native_machine)


@pytest.mark.usefixtures("on_native_machine")
@pytest.mark.parametrize(("hashed", "in_worker"), [(32, 0), (2**20, 1)])
async def test_a_failed_estimate_that_is_long_with_more_gas_runs_again_in_a_worker(
    dev: Any, monkeypatch: pytest.MonkeyPatch, hashed: int, in_worker: int
) -> None:
    """The contract reverts with the gas of an estimate. With the higher gas of a call it hashes ``hashed`` bytes."""
    reverts = operation(Opcode.REVERT, 0, 0)
    has_more = program(push(int((await latest(dev))["gasLimit"], 16)), Opcode.GAS, Opcode.GT)
    start = program(has_more, push(len(has_more) + 3 + len(reverts)), Opcode.JUMPI, reverts, Opcode.JUMPDEST)
    await dev.ask("anvil_setCode", TOKEN, "0x" + (start + operation(Opcode.KECCAK256, 0, hashed)).hex())
    runs: list[int] = []
    monkeypatch.setattr(dev_shown, "replayed", lambda *given: runs.append(1) or replayed(*given))
    await dev.error("eth_estimateGas", {"to": TOKEN})
    assert len(runs) == in_worker


async def test_a_dump_brings_its_blocks_and_transactions(dev: Any, rpc: Any) -> None:
    await dev.ask("anvil_setCode", TOKEN, EMITS)
    sent = await pay(dev, rpc, to=TOKEN, gas="0x186a0")
    await dev.ask("hardhat_impersonateAccount", SOMEBODY)
    await dev.ask("anvil_setBalance", SOMEBODY, hex(10**18))
    await dev.ask("eth_sendTransaction", {"from": SOMEBODY, "to": OTHER, "value": "0x5"})
    receipt, last = await dev.ask("eth_getTransactionReceipt", sent), await latest(dev)
    dump = await dev.ask("anvil_dumpState")

    await dev.ask("anvil_reset")
    own = await dev.ask("evm_snapshot")
    await pay(dev, rpc, value="0x9")
    assert await dev.ask("anvil_loadState", dump)
    assert await latest(dev) == last
    assert await dev.ask("eth_getTransactionReceipt", sent) == receipt
    assert len(await dev.ask("eth_getLogs", {"fromBlock": "0x0", "address": TOKEN})) == 1
    assert await dev.ask("eth_getBalance", OTHER) == "0x5"
    paid = await pay(dev, rpc, value="0x1")
    assert (await dev.ask("eth_getTransactionReceipt", paid))["blockNumber"] == "0x3"
    assert (await latest(dev))["parentHash"] == last["hash"]
    assert await dev.ask("anvil_rollback", 1) is None

    assert await dev.ask("evm_revert", own)
    assert (await latest(dev))["number"] == "0x0"
    assert await dev.ask("eth_getTransactionReceipt", sent) is None
    assert await dev.ask("eth_getBalance", OTHER) == "0x0"


async def test_a_dump_of_anvil_brings_its_blocks_and_transactions(dev: Any, rpc: Any) -> None:
    """Written by anvil 1.7.1: a deployment, two calls that emit logs, and a payment of an impersonated account."""
    text = Path(__file__).with_name("anvil_dump.json").read_bytes()
    contract, paid = "0x5fbdb2315678afecb367f032d93f642f64180aa3", "0x70997970c51812dc3a010c7d01b50e0d17dc79c8"
    await pay(dev, rpc)
    assert await dev.ask("anvil_loadState", "0x" + text.hex())
    known = json.loads(text)
    head = await latest(dev)
    assert (head["number"], head["hash"]) == ("0x4", known["transactions"][1]["block_hash"])
    for entry in known["transactions"]:
        if entry["info"]["from"] != SOMEBODY:  # anvil makes up the hashes of others
            receipt = await dev.ask("eth_getTransactionReceipt", entry["info"]["transaction_hash"])
            assert (receipt["blockHash"], receipt["status"]) == (entry["block_hash"], "0x1")
            assert receipt["contractAddress"] == entry["info"]["contract_address"]
    assert [log["blockNumber"] for log in await dev.ask("eth_getLogs", {"fromBlock": "0x0"})] == ["0x2", "0x3"]
    assert (await dev.ask("eth_getBlockReceipts", "0x4"))[0]["from"] == SOMEBODY
    assert await dev.ask("eth_getCode", contract) == "0x600760006003a1006000"
    assert "not available" in (await dev.error("eth_getBalance", paid, "0x3"))["message"]
    assert "not available" in (await dev.error("anvil_rollback", 1))["message"]
    assert "not available" in (await dev.error("anvil_reorg", 1))["message"]
    assert "not available" in (await dev.error("debug_traceBlockByNumber", "0x3"))["message"]
    await dev.ask("evm_mine")
    assert (await latest(dev))["parentHash"] == head["hash"]

    del known["blocks"][0]["header"]["number"]  # of a version with another form
    await dev.ask("anvil_loadState", "0x" + json.dumps(known).encode().hex())
    assert (await latest(dev))["number"] == "0x5"
    assert any("left out" in line for line in dev.lines)


@pytest.mark.parametrize(
    ("place", "content"),
    [
        ("header", {"miner": "0x12"}),
        ("header", {"gasLimit": "0x1", "gasUsed": "0x5"}),
        ("header", {"timestamp": hex(2**64 - 1)}),
        ("header", {"number": hex(2**64 - 1)}),
        ("header", {"excessBlobGas": hex(2**31)}),
        ("transaction", {"r": "0x0"}),
        ("transaction", {"nonce": "0x1" + "0" * 16}),
        ("transaction", {"type": "0x0", "v": "0x1"}),
    ],
)
async def test_blocks_of_a_dump_that_cannot_be_stored_are_left_out(
    dev: Any, place: str, content: dict[str, str]
) -> None:
    known = json.loads(Path(__file__).with_name("anvil_dump.json").read_bytes())
    last = known["blocks"][-1]
    known["blocks"] = [last]
    if place == "header":
        last["header"].update(content)
        last["transactions"] = []
    else:
        last["transactions"][0]["transaction"].update(content)
        last["transactions"][0]["impersonated_sender"] = None
    await dev.ask("anvil_loadState", "0x" + json.dumps(known).encode().hex())
    assert (await latest(dev))["number"] == "0x0"
    assert any("left out" in line for line in dev.lines)


async def test_the_chain_goes_on_after_a_dump_with_the_largest_base_fee(dev: Any) -> None:
    known = json.loads(Path(__file__).with_name("anvil_dump.json").read_bytes())
    last = known["blocks"][-1]
    last["header"].update(baseFeePerGas=hex(2**256 - 1), gasUsed=last["header"]["gasLimit"])
    known["blocks"] = [last | {"transactions": []}]
    await dev.ask("anvil_loadState", "0x" + json.dumps(known).encode().hex())
    await dev.ask("evm_mine")
    block = await latest(dev)
    assert (block["number"], block["baseFeePerGas"]) == ("0x5", hex(2**256 - 1))


async def test_blocks_of_a_dump_with_a_gap_in_their_numbers_are_left_out(dev: Any) -> None:
    known = json.loads(Path(__file__).with_name("anvil_dump.json").read_bytes())
    last = max(known["blocks"], key=lambda block: int(block["header"]["number"], 16))
    last["header"]["number"], last["transactions"] = "0x9", []
    await dev.ask("anvil_loadState", "0x" + json.dumps(known).encode().hex())
    assert (await latest(dev))["number"] == "0x0"
    assert any("block 9 does not follow" in line for line in dev.lines)
