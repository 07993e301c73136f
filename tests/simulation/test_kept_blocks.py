"""Four nodes of a development chain go on after extreme settings, and after the blocks of another chain."""

from __future__ import annotations

import gzip
import json
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from evmesh.network import state_file
from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.node.chain.feed import NewHead
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.scalars import U256_MAX
from evmesh.node.protocols.orders import ORDERS
from evmesh.node.types.blocks import Block, changed
from evmesh.node.types.decisions import (
    ORDER_ID_BYTES,
    Adopt,
    Change,
    Keep,
    KeptBlock,
    Mine,
    Order,
    Ordered,
    Reset,
    Rollback,
)
from evmesh.node.types.receipts import EMPTY_BLOOM, Receipt
from tests.builders import transfer


class Network(Simulation):
    def __init__(self) -> None:
        super().__init__(1, blueprint=make_blueprint(1, dev=True))
        self.start()
        self.run_for(2000)
        self.chain = self.nodes["n0"].chain
        self._sent = 0

    def order(self, *orders: Order) -> None:
        """As a peer, so that the checks of JSON-RPC do not apply."""

        async def send(payload: bytes) -> None:
            self.nodes["n1"].switch.gossip.publish(ORDERS, payload)

        for order in orders:
            self._sent += 1
            self.world.run(send(Ordered(self._sent.to_bytes(ORDER_ID_BYTES), order).encode()), on="n1")
            self.run_for(1000)

    def foreign_block(self, **fields: Any) -> Block:
        return Block(changed(self.chain.head, **{"parent_hash": b"x" * 32, "number": 7} | fields), ())

    @property
    def heights(self) -> set[int]:
        return {node.chain.head.number for node in self.nodes.values()}


@pytest.mark.parametrize(("limit", "after"), [(2**64 - 1, 2**63 - 1), (4000, 5000), (0, 5000)])
def test_the_next_block_has_a_gas_limit_that_the_rules_allow(limit: int, after: int) -> None:
    """`anvil --disable-block-gas-limit` writes 2^64 - 1."""
    with Network() as network:
        block = network.foreign_block(gas_limit=limit)
        network.order(Keep((KeptBlock(block, ()),)), Adopt(block.hash), Mine())
        assert (network.heights, network.chain.head.gas_limit) == ({8}, after)
        network.order(Mine())
        assert network.heights == {9}


def test_a_peer_cannot_order_a_gas_limit_that_only_proposers_accept() -> None:
    with Network() as network:
        network.order(Change((("gas_limit", 1),)), Mine())
        assert (network.heights, network.chain.head.gas_limit) == ({1}, 5000)


@pytest.mark.parametrize("value", [2**64 - 1, 2**256 - 1])
@pytest.mark.parametrize("setting", ["time", "next_time", "time_step"])
def test_a_peer_cannot_order_a_time_after_which_no_block_is_valid(setting: str, value: int) -> None:
    with Network() as network:
        network.order(Change(((setting, value), ("since", 0))), Mine(2, 2**40 - 1), Mine())
        assert network.heights == {3}
        network.order(Reset())
        assert network.heights == {0}


def test_the_base_fee_stops_at_the_largest_that_a_header_can_hold() -> None:
    """Impersonated accounts pay nothing, so they can fill a block at any base fee."""
    sender = "0x" + "11" * 20
    with Network() as network:
        network.rpc("n0", "anvil_setBlockGasLimit", 30_000)
        network.rpc("n0", "anvil_impersonateAccount", sender)
        network.rpc("n0", "anvil_setNextBlockBaseFeePerGas", hex(U256_MAX))
        network.rpc("n0", "eth_sendTransaction", {"from": sender, "to": sender, "gas": 21_000})
        network.order(Mine())
        assert (network.heights, network.chain.head.base_fee_per_gas) == ({2}, U256_MAX)


ACCOUNT = "0xc5ff3f" + "11" * 17
"""Compiled code takes each entry for a valid node. This address reads as a list with an item of 2^62 bytes."""
each_entry = pytest.mark.parametrize("entry", ["address", "storage root", "inner node"])


def hash_of_other_entry(network: Network, entry: str) -> bytes:
    network.rpc("n0", "anvil_setNonce", ACCOUNT, 1)
    network.rpc("n0", "anvil_setStorageAt", ACCOUNT, 1, "0x" + "ab" * 32)
    network.rpc("n0", "evm_mine")
    proof = network.rpc("n0", "eth_getProof", ACCOUNT, [], "latest")
    root = {
        "address": keccak256(bytes.fromhex(ACCOUNT[2:])),
        "storage root": bytes.fromhex(proof["storageHash"][2:]),
        "inner node": keccak256(bytes.fromhex(proof["accountProof"][1][2:])),
    }[entry]
    assert network.chain.store.node(root) is not None
    return root


@each_entry
def test_no_block_is_replayed_on_another_entry_of_the_database(entry: str) -> None:
    with Network() as network:
        root = "0x" + hash_of_other_entry(network, entry).hex()
        network.rpc("n0", "eth_sendTransaction", {"from": network.rpc("n0", "eth_accounts")[0], "to": ACCOUNT})
        raw = network.rpc("n0", "debug_getRawBlock", "latest")
        before = network.rpc("n0", "eth_getBlockByNumber", "0x1", False)["stateRoot"]
        for question in (
            ("evmesh_replayBlock", raw),
            ("evmesh_computeAccessList", raw),
            ("evmesh_traceInBlock", raw, "0x0", {}),
        ):
            assert network.rpc("n0", *question, None, before) == network.rpc("n0", *question)
            with pytest.raises(Exception, match=f"this node has no state with the root {root}"):
                network.rpc("n0", *question, None, root)


@each_entry
def test_a_kept_block_has_no_state_if_its_root_is_another_entry_of_the_database(entry: str) -> None:
    with Network() as network:
        older = network.foreign_block(state_root=hash_of_other_entry(network, entry))
        newer = network.foreign_block(parent_hash=older.hash, number=8)
        network.order(Keep((KeptBlock(older, ()), KeptBlock(newer, ()))), Adopt(newer.hash))
        assert not network.chain.has_state(older.header)
        with pytest.raises(Exception, match="the state of block 7 is not available"):
            network.rpc("n0", "eth_getBalance", ACCOUNT, "0x7")
        zero = "0x" + "00" * 32
        attributes = {"timestamp": hex(2**32), "prevRandao": zero, "suggestedFeeRecipient": ACCOUNT, "withdrawals": []}
        attributes["parentBeaconBlockRoot"] = zero
        with pytest.raises(Exception, match="the state of block 7 is not available"):
            network.rpc("n0", "testing_buildBlockV1", "0x" + older.hash.hex(), attributes, [])
        network.order(Rollback(1), Mine())
        assert network.heights == {9}
        assert network.rpc("n0", "eth_getTransactionCount", ACCOUNT, "0x8") == "0x1"


@pytest.mark.parametrize("fault", ["gas used", "signature", "receipts", "height"])
def test_blocks_that_the_chain_cannot_continue_from_are_left_out(fault: str) -> None:
    receipt = Receipt(2, 1, 21_000, EMPTY_BLOOM, ())
    with Network() as network:
        block = network.foreign_block()
        kept = {
            "gas used": KeptBlock(network.foreign_block(gas_limit=1, gas_used=5), ()),
            "signature": KeptBlock(replace(block, transactions=(replace(transfer(0, 0), r=0),)), (receipt,)),
            "receipts": KeptBlock(replace(block, transactions=(transfer(0, 0),)), ()),
            "height": KeptBlock(network.foreign_block(parent_hash=network.chain.head.hash), ()),
        }[fault]
        network.order(Keep((kept,)), Adopt(kept.block.hash), Mine())
        assert network.heights == {1}
        network.order(Reset())
        assert network.heights == {0}


@pytest.fixture
def saved() -> dict[str, Any]:
    """A dump with 20 blocks."""
    with Network() as network:
        network.rpc("n0", "anvil_setNonce", ACCOUNT, 7)
        network.rpc("n0", "anvil_mine", 20)
        return dict(json.loads(gzip.decompress(bytes.fromhex(network.rpc("n0", "anvil_dumpState")[2:]))))


def assert_loaded(network: Network, saved: dict[str, Any]) -> None:
    """All nodes have the blocks of the dump, and only the last one has a state."""
    network.run_for(1000)
    assert network.heights == {20}
    for node in network.nodes.values():
        headers = [node.chain.header_by_number(number) for number in range(1, 21)]
        assert [header.state_root.hex() for header in headers] == [
            block["header"]["stateRoot"][2:] for block in saved["blocks"][1:]
        ]
        assert [header.number for header in headers[:-1] if node.chain.has_state(header)] == []
    assert network.rpc("n3", "eth_getTransactionCount", ACCOUNT, "latest") == "0x7"


@pytest.mark.parametrize("mines", [False, True], ids=["idle", "a block between two parts"])
def test_no_decision_adds_more_blocks_of_a_file_than_one_part_has(
    saved: dict[str, Any], monkeypatch: pytest.MonkeyPatch, mines: bool
) -> None:
    """With all 120,000 blocks of a file in one decision, four nodes were too busy to agree on it."""
    monkeypatch.setattr(state_file, "PART_BYTES", 4 * len(json.dumps(saved["blocks"][-1])))
    with Network() as network:

        def call(*request: Any) -> None:
            if mines:
                network.rpc("n0", "anvil_mine", 1, 1000)
            network.rpc("n0", *request)

        added: list[int] = []
        network.chain.feed.subscribe(lambda news: added.append(len(news.added)), NewHead)
        state_file.load(SimpleNamespace(call=call), saved, pytest.fail)
        assert max(added) <= 4
        assert_loaded(network, saved)


def test_blocks_with_more_parts_wait_for_the_last_part(saved: dict[str, Any]) -> None:
    older = {**saved, "blocks": saved["blocks"][:10], "more_parts": True}
    newer = {"accounts": {}, "blocks": saved["blocks"][10:]}
    with Network() as network:
        network.rpc("n0", "anvil_loadState", "0x" + json.dumps(older).encode().hex())
        assert network.heights == {0}
        network.rpc("n0", "anvil_loadState", "0x" + json.dumps(newer).encode().hex())
        assert_loaded(network, saved)
