"""The kind stateDiff of trace_replayTransaction, trace_replayBlockTransactions and trace_call."""

from __future__ import annotations

from typing import Any

from evmesh.node.rpc.state_diffs import state_diff
from tests.unit.rpc.test_trace_flat import deployed


def word(value: int) -> str:
    return f"0x{value:064x}"


def changed(old: str, new: str) -> dict[str, Any]:
    return {"*": {"from": old, "to": new}}


async def replayed(devnet: Any, **fields: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    sent = await devnet.send(devnet.signed(gas_limit=300_000, **fields))
    await devnet.mine()
    answer = await devnet.ask("trace_replayTransaction", sent, ["stateDiff"])
    assert (answer["trace"], answer["vmTrace"]) == ([], None)
    (in_block,) = await devnet.ask("trace_replayBlockTransactions", "latest", ["trace", "stateDiff"])
    assert (in_block["stateDiff"], len(in_block["trace"])) == (answer["stateDiff"], 1)
    return answer["stateDiff"], await devnet.ask("eth_getTransactionReceipt", sent)


async def test_a_new_contract_and_its_sender(devnet: Any) -> None:
    diff, receipt = await replayed(devnet, to=None, value=7, data=bytes.fromhex("6005600155" + "60015ff3"))
    assert diff[receipt["contractAddress"]] == {
        "balance": {"+": "0x7"},
        "code": {"+": "0x00"},
        "nonce": {"+": "0x1"},
        "storage": {word(1): {"+": word(5)}},
    }
    balances = [await devnet.ask("eth_getBalance", receipt["from"], block) for block in ("0x0", "0x1")]
    sender = {"balance": changed(*balances), "code": "=", "nonce": changed("0x0", "0x1"), "storage": {}}
    assert diff[receipt["from"]] == sender


async def test_slots_that_are_set_changed_kept_and_cleared(devnet: Any) -> None:
    contract = await deployed(devnet, "5f35600155")
    address = "0x" + contract.hex()
    for old, new in ((0, 5), (5, 6), (6, 6), (6, 0)):
        call = await devnet.ask("trace_call", {"to": address, "data": word(new)}, ["stateDiff"])
        diff, _ = await replayed(devnet, to=contract, value=0, data=new.to_bytes(32, "big"))
        account = {"balance": "=", "code": "=", "nonce": "=", "storage": {word(1): changed(word(old), word(new))}}
        assert diff.get(address) == call["stateDiff"].get(address) == (None if old == new else account)


def test_a_deleted_account_and_a_cleared_delegation() -> None:
    old = {"balance": "0x5", "nonce": 1, "code": "0xef", "codeHash": word(9)}
    pre = {"gone": old | {"storage": {word(1): word(2), word(3): word(0)}}, "cleared": old}
    assert state_diff({"pre": pre, "post": {"cleared": {"nonce": 2, "codeHash": word(0)}}}) == {
        "cleared": {"balance": "=", "code": changed("0xef", "0x"), "nonce": changed("0x1", "0x2"), "storage": {}},
        "gone": {
            "balance": {"-": "0x5"},
            "code": {"-": "0xef"},
            "nonce": {"-": "0x1"},
            "storage": {word(1): {"-": word(2)}},
        },
    }


async def test_other_kinds_are_refused(devnet: Any) -> None:
    error = await devnet.error("trace_call", {}, ["vmTrace"])
    assert 'only "trace" and "stateDiff"' in error["message"]
