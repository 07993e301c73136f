"""What development networks answer as anvil does, while other networks refuse it as geth does."""

import pytest

from tests.unit.rpc.test_dev_ledger import OTHER, dev, pay

__all__ = ["dev"]

TOPIC = "0x" + "00" * 31 + "07"
EMITS_TOPIC = "0x60075f5fa1"


async def test_hashes_and_addresses_need_no_0x(dev, rpc):
    """In Python, ``.hex()`` of a hash has none."""
    await dev.ask("anvil_setCode", OTHER[2:], EMITS_TOPIC)
    sent = await pay(dev, rpc, to=OTHER[2:], gas=hex(100_000))
    receipt = await dev.ask("eth_getTransactionReceipt", sent[2:])
    assert (receipt["transactionHash"], receipt["to"]) == (sent, OTHER)
    assert await dev.ask("trace_transaction", sent[2:]) == await dev.ask("trace_transaction", sent)
    block = receipt["blockHash"][2:]
    assert (await dev.ask("eth_getBlockByHash", block, False))["transactions"] == [sent]
    assert len(await dev.ask("debug_traceBlockByHash", block)) == 1
    for criteria in (
        {"address": OTHER[2:], "topics": [TOPIC[2:]], "blockHash": block},
        {"address": [OTHER[2:]], "topics": [[TOPIC[2:]]], "fromBlock": 0},
    ):
        assert await dev.ask("eth_getLogs", criteria) == receipt["logs"] != []


@pytest.mark.parametrize(
    ("text", "words"), [("ab" * 31, "length 62, want 64"), ("zz" * 32, "invalid hex"), (7, "number")]
)
async def test_a_wrong_hash_is_still_refused(dev, text, words):
    assert words in (await dev.error("eth_getTransactionReceipt", text))["message"]


async def test_other_networks_want_0x(devnet):
    assert "without 0x prefix" in (await devnet.error("eth_getTransactionReceipt", TOPIC[2:]))["message"]


async def test_the_genesis_block_has_no_traces(dev):
    """Ponder asks for them, and repeats the request for ever if it fails."""
    assert await dev.ask("debug_traceBlockByNumber", "0x0", {"tracer": "callTracer"}) == []
    assert "tracer not found" in (await dev.error("debug_traceBlockByNumber", "0x0", {"tracer": "nope"}))["message"]
