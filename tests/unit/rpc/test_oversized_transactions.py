"""Encoded transactions that are too large are refused before they are decoded."""

import tracemalloc

import orjson
import pytest

from evmesh.node.primitives import rlp
from tests.unit.rpc.conftest import Devnet

WORD = "0x" + "00" * 32
ATTRIBUTES = {"timestamp": hex(2**40), "prevRandao": WORD, "suggestedFeeRecipient": WORD[:42]}
LISTS = rlp.encode_list([rlp.EMPTY_LIST * 3_000_000])
"""Each byte of it decodes to a list of 64 bytes."""
EMPTY = [rlp.EMPTY_LIST]
RAW = {
    "legacy": LISTS,
    "typed": b"\x02" + LISTS,
    "fields around blobs": b"\x03" + LISTS,
    "version of blobs": b"\x03" + rlp.encode_list([*EMPTY, LISTS, *EMPTY * 3]),
    "blobs": b"\x03" + rlp.encode_list([*EMPTY, LISTS, *EMPTY * 2]),
    "one blob": b"\x03" + rlp.encode_list([*EMPTY, rlp.encode_list([LISTS]), *EMPTY * 2]),
    "blob hashes": b"\x03" + rlp.encode_list([rlp.encode_list([*EMPTY * 10, LISTS, *EMPTY * 3]), *EMPTY * 3]),
    "field beside blobs": b"\x03" + rlp.encode_list([rlp.encode_list([LISTS, *EMPTY * 13]), *EMPTY * 3]),
}


@pytest.mark.parametrize("name", ["eth_sendRawTransaction", "eth_sendRawTransactionSync", "testing_buildBlockV1"])
@pytest.mark.parametrize("where", RAW)
async def test_a_refusal_needs_little_more_memory_than_the_request(devnet: Devnet, name: str, where: str) -> None:
    params: list[object] = ["0x" + RAW[where].hex()]
    if name == "testing_buildBlockV1":
        params = ["0x" + devnet.chain.head.hash.hex(), ATTRIBUTES, params]
    body = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": name, "params": params})
    tracemalloc.start()
    try:
        error = (await devnet.raw(body))["error"]
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 24 * len(body), "orjson alone reserves twelve times the size"
    assert error["message"].startswith(("oversized data", "rlp"))


async def test_a_block_takes_a_transaction_that_is_too_large_for_the_pool(devnet: Devnet) -> None:
    raw = "0x" + devnet.signed(data=bytes(200_000), gas_limit=15_000_000).encode().hex()
    assert (await devnet.error("eth_sendRawTransaction", raw))["message"].endswith("limit 131072")
    built = await devnet.ask("testing_buildBlockV1", "0x" + devnet.chain.head.hash.hex(), ATTRIBUTES, [raw])
    assert built["executionPayload"]["transactions"] == [raw]
