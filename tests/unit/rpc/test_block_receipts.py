"""The memory that a node needs for all receipts of a block with many logs."""

from __future__ import annotations

import json
import tracemalloc
from dataclasses import replace
from typing import Any

from evmesh.node.rpc.backend import RpcLimits

EMIT_200_LOGS = bytes.fromhex("60c8 5b 33 5f 5f a1 6001 90 03 80 6002 57")
"""Creation code."""
TRANSACTIONS = 20
JSON_BYTES = 1_700_000
"""Of their receipts, roughly."""


async def response_and_peak(devnet: Any, name: str) -> tuple[Any, int]:
    for _ in range(TRANSACTIONS):
        await devnet.send(devnet.signed(to=None, data=EMIT_200_LOGS, gas_limit=300_000))
    await devnet.mine()
    await devnet.ask("eth_getBlockByNumber", "0x1", False)  # fills the cache of blocks
    request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": name, "params": ["0x1"]}).encode()
    tracemalloc.start()
    try:
        response = await devnet.dispatcher.call(request)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    return json.loads(response), peak


async def test_receipts_take_little_more_memory_than_their_text_and_the_response(devnet: Any) -> None:
    response, peak = await response_and_peak(devnet, "eth_getBlockReceipts")
    logs = [log for receipt in response["result"] for log in receipt["logs"]]
    assert logs == await devnet.ask("eth_getLogs", {})
    assert len(logs) == 200 * TRANSACTIONS
    assert peak < 3 * JSON_BYTES


async def test_receipts_are_refused_as_soon_as_they_exceed_the_limit(rpc: Any) -> None:
    devnet = rpc.make_devnet(replace(RpcLimits(), response_bytes_max=JSON_BYTES // 10))
    response, peak = await response_and_peak(devnet, "eth_getBlockReceipts")
    assert response["error"] == {"code": -32003, "message": "response too large"}
    assert peak < JSON_BYTES


async def test_the_fees_of_a_block_need_one_receipt_at_a_time(devnet: Any) -> None:
    response, peak = await response_and_peak(devnet, "ots_getBlockDetails")
    assert int(response["result"]["totalFees"], 16) > 0
    assert peak < JSON_BYTES


async def test_the_details_of_a_block_are_found_by_tag_and_by_number(devnet):
    await devnet.mine()
    for block, number in (("earliest", "0x0"), ("latest", "0x1"), (0, "0x0"), ("0x1", "0x1"), (None, "0x1")):
        assert (await devnet.ask("ots_getBlockDetails", block))["block"]["number"] == number
