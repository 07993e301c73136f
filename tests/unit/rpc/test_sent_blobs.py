"""Blobs in the transaction object of eth_sendTransaction, eth_signTransaction and eth_fillTransaction."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.types.blobs import Sidecar, decode_wrapped
from tests.unit.rpc.conftest import KEY, OTHER, SENDER, Devnet, make_devnet

OLD, NEW = constant_sidecar(1, 2, version=0), constant_sidecar(1, 2)
HASHES = [to_data(item) for item in hashes_of(NEW)]


@pytest.fixture
async def dev() -> AsyncIterator[Devnet]:
    made = make_devnet(dev_keys={SENDER: KEY}, evmesh={"engine": "instant", "dev": True})
    yield made
    made.api.close()
    made.backend.runtime.workers.close()


def request(sidecar: Sidecar, proofs_name: str = "proofs", **changes: Any) -> dict[str, Any]:
    lists = {"blobs": sidecar.blobs, "commitments": sidecar.commitments, proofs_name: sidecar.proofs}
    hexed = {name: [to_data(item) for item in items] for name, items in lists.items()}
    return {"from": to_data(SENDER), "to": to_data(OTHER), **hexed, **changes}


@pytest.mark.parametrize("hashes", [HASHES, None], ids=["with hashes", "without"])
@pytest.mark.parametrize(
    ("sidecar", "proofs_name"),
    [(OLD, "proofs"), (NEW, "cellProofs"), (NEW, "proofs")],
    ids=["EIP-4844", "anvil", "geth"],
)
async def test_the_blobs_are_sent(dev: Devnet, sidecar: Sidecar, proofs_name: str, hashes: Any) -> None:
    sent = await dev.ask("eth_sendTransaction", request(sidecar, proofs_name, blobVersionedHashes=hashes))
    assert dev.pool.sidecar(from_data(sent)) == sidecar
    await dev.mine()
    assert (await dev.ask("eth_getTransactionByHash", sent))["blobVersionedHashes"] == HASHES
    assert (await dev.ask("eth_getTransactionReceipt", sent))["blobGasUsed"] == hex(2 * 131_072)


async def test_a_signed_transaction_can_be_sent_as_it_is(dev: Devnet) -> None:
    signed = await dev.ask("eth_signTransaction", request(NEW))
    assert await dev.ask("eth_sendRawTransaction", signed["raw"]) == signed["tx"]["hash"]
    assert dev.pool.sidecar(from_data(signed["tx"]["hash"])) == NEW


async def test_a_filled_transaction_keeps_its_blobs(dev: Devnet) -> None:
    filled = await dev.ask("eth_fillTransaction", request(OLD))
    assert filled["tx"]["blobVersionedHashes"] == HASHES
    assert decode_wrapped(from_data(filled["raw"]))[1] == OLD


async def test_hashes_are_enough_to_fill_a_transaction(dev: Devnet) -> None:
    asked = request(OLD, commitments=None, proofs=None, blobVersionedHashes=HASHES)
    assert (await dev.ask("eth_fillTransaction", asked))["tx"]["type"] == "0x3"


async def test_empty_lists_are_no_blobs(dev: Devnet) -> None:
    sent = await dev.ask("eth_sendTransaction", request(constant_sidecar()))
    assert (await dev.ask("eth_getTransactionByHash", sent))["type"] == "0x2"


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"commitments": None, "proofs": None}, "send their commitments and proofs, too"),
        ({"proofs": None}, "invalid number of 0 blob proofs expected 2"),
        ({"blobs": None}, "invalid number of 0 blobs"),
        ({"blobs": ["0x00", "0x00"]}, "blobs: "),
        ({"blobs": request(OLD)["blobs"][::-1]}, "proofs do not hold"),
        ({"blobVersionedHashes": HASHES[::-1]}, "mismatches"),
        ({"to": None, "data": "0x00"}, "blob transaction"),
    ],
)
async def test_nothing_is_sent_without_its_blobs(dev: Devnet, changes: dict[str, Any], words: str) -> None:
    assert words in (await dev.error("eth_sendTransaction", request(OLD, **changes)))["message"]
    assert dev.pool.status() == (0, 0)


async def test_an_unsigned_transaction_cannot_have_blobs(dev: Devnet) -> None:
    assert "cannot send blobs" in (await dev.error("eth_sendUnsignedTransaction", request(OLD)))["message"]
