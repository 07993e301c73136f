"""The ledger: orders and blocks are decided alike on every node, and the chain that clients see may return."""

from __future__ import annotations

from dataclasses import replace

import pytest

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.execution.fees import base_fee
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import ETHER, Address
from evmesh.node.state.pinned import PIN
from evmesh.node.state.view import account_key
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, Database, MemoryDatabase
from evmesh.node.types.blocks import Block
from evmesh.node.types.decisions import (
    Adopt,
    Change,
    Keep,
    KeptBlock,
    Mine,
    Order,
    Ordered,
    Reset,
    Return,
    Rollback,
    Start,
    TakeSnapshot,
    Write,
    decode_order,
    read_content,
)
from evmesh.node.types.operations import SetBalance, SetStorage, encode_operations
from evmesh.node.types.transactions import Transaction
from tests.builders import address, genesis_json, hash_of, inline_runtime, make_chain, transfer
from tests.builders import test_log as quiet_log

SOMEBODY = Address(b"\xab" * 20)


class Node:
    def __init__(self, database: Database | None = None, transactions_max: int = 0) -> None:
        document = genesis_json()
        document["config"]["evmesh"] = {"engine": "instant", "dev": True, "mining": "demand"}
        self.database = database or MemoryDatabase()
        self.chain: Chain = make_chain(self.database, genesis_from_json(document))
        self.ledger = Ledger(self.chain, inline_runtime(), transactions_max)

    def balance(self, account: Address = SOMEBODY) -> int:
        found = self.chain.view_at(self.chain.head).account(account)
        return 0 if found is None else found.balance


async def build(node: Node, *waiting: Transaction, deadline_ms: int = 2**62) -> Block:
    ledger = node.ledger
    attributes = PayloadAttributes(
        timestamp=ledger.head.timestamp + 1,
        prev_randao=hash_of(f"randao {ledger.head.number}"),
        coinbase=address(8),
        parent_beacon_block_root=ledger.head.hash,
    )
    return (await ledger.build_payload(ledger.head.hash, attributes, waiting, deadline_ms)).block


async def decide(nodes: list[Node], *waiting: Transaction, deadline_ms: int = 2**62) -> Block:
    """The first node proposes, the others check; all take it."""
    block = await build(nodes[0], *waiting, deadline_ms=deadline_ms)
    for node in nodes:
        status = await node.ledger.new_payload(block)
        assert status.valid, status
        await node.ledger.forkchoice_updated(block.hash, block.hash, block.hash, {block.hash: b"seal"})
    assert len({(node.chain.head.hash, node.ledger.position) for node in nodes}) == 1
    return block


async def order(nodes: list[Node], wanted: Order, deadline_ms: int = 2**62) -> int:
    answer = nodes[0].ledger.queue.answer_to(Ordered(hash_of(repr((wanted, nodes[0].ledger.head.number)))[:16], wanted))
    await decide(nodes, deadline_ms=deadline_ms)
    return answer.result()


async def test_a_write_takes_no_block_and_the_next_block_begins_with_it() -> None:
    nodes = [Node(), Node()]
    assert await order(nodes, Write((SetBalance(SOMEBODY, 7),))) == 1
    assert nodes[1].balance() == 7
    assert nodes[1].chain.head.number == 0
    await decide(nodes, transfer(0, 0, value=ETHER))
    assert nodes[1].chain.head.number == 1
    assert nodes[1].balance() == 7


async def test_a_write_of_an_earlier_version_has_its_old_effect() -> None:
    nodes = [Node(), Node()]
    root, operations = nodes[0].ledger.position.root, (SetStorage(SOMEBODY, 1, 2),)
    await order(nodes, decode_order(rlp.encode([bytes(16), 1, encode_operations(operations)])).order)
    assert nodes[1].ledger.position.root == root
    await order(nodes, Write((SetBalance(SOMEBODY, 0),), keeps_storage=True))
    assert nodes[1].ledger.position.root == root, "an account without anything is removed"
    await order(nodes, Write(operations, keeps_storage=True))
    assert nodes[1].chain.view_at(nodes[1].chain.head).slot(SOMEBODY, 1) == 2


async def test_the_price_of_the_next_block_follows_blocks_settings_and_returns() -> None:
    nodes = [Node()]
    chain = nodes[0].chain

    def price() -> int:
        return nodes[0].ledger.prices_after(chain.head, 0)[0]

    first = price()
    snapshot = await order(nodes, TakeSnapshot())
    await decide(nodes, transfer(0, 0))
    second = price()
    assert second == base_fee(chain.head) != first
    await order(nodes, Change((("base_fee", 77),)))
    assert price() == 77
    await order(nodes, Change((("base_fee", None),)))
    assert price() == second
    await order(nodes, Return(snapshot))
    assert price() == first


async def test_the_addresses_of_changed_accounts_are_written_once_and_again_after_a_pruning() -> None:
    node = Node()
    sender, key = transfer(0, 0).sender, schema.trie_node(account_key(transfer(0, 0).sender))
    written: list[bool] = []
    write = node.database.write

    def noted(batch: Batch, durable: bool) -> None:
        written.append(batch.entries.get(key) == sender)
        write(batch, durable)

    node.database.write = noted  # type: ignore[method-assign]
    lost = await build(node, transfer(0, 0))
    assert (await node.ledger.new_payload(lost)).valid  # executed, but never decided
    for nonce in range(3):
        await decide([node], transfer(0, nonce, value=1 + nonce))
    assert written == [True, False, False]
    assert node.database.get(key) == sender
    await node.chain.prune(1)
    del written[:]
    for nonce in range(3, 5):
        await decide([node], transfer(0, nonce))
    assert written == [True, False]
    assert node.database.get(key) == sender


async def test_a_return_brings_back_blocks_state_and_time_and_a_restart_knows_it() -> None:
    nodes = [Node(), Node()]
    await order(nodes, Write((SetBalance(SOMEBODY, 7),)))
    await decide(nodes, transfer(0, 0))
    before, snapshot = nodes[0].chain.head, await order(nodes, TakeSnapshot())
    assert snapshot == 0
    await order(nodes, Change((("time", 2**33), ("since", 0))))
    sent = transfer(0, 1)
    await decide(nodes, sent)
    await order(nodes, Write((SetBalance(SOMEBODY, 8),)))
    news: list[NewHead] = []
    nodes[1].chain.feed.subscribe(lambda one: news.append(one) if isinstance(one, NewHead) else None)
    assert await order(nodes, Return(snapshot)) == 1
    assert news[0].returned
    assert [block.number for block in news[0].removed] == [2]
    for node in (nodes[1], Node(nodes[1].database)):
        assert node.chain.head == node.chain.finalized == before
        assert node.balance() == 7
        assert node.chain.transaction_location(sent.hash) is None
        assert node.ledger.head == nodes[0].ledger.head
        assert node.chain.next_timestamp(before) < 2**33
    assert await order(nodes, Return(snapshot)) == 0, "it is used up"
    await decide(nodes, sent)
    assert nodes[0].chain.head.number == 2


async def test_many_blocks_in_one_decision_and_back_again() -> None:
    nodes = [Node(), Node()]
    await order(nodes, Change((("base_fee", 7), ("gas_limit", 9_000_000), ("coinbase", 5))))
    await order(nodes, Mine(5, 10))
    first, last = nodes[1].chain.header_by_number(1), nodes[1].chain.head
    assert first is not None
    assert (first.base_fee_per_gas, first.gas_limit, int.from_bytes(first.coinbase, "big")) == (7, 9_000_000, 5)
    assert (last.number, last.gas_limit, last.timestamp) == (5, 9_000_000, first.timestamp + 40)
    assert await order(nodes, Rollback(3)) == 1
    assert nodes[1].chain.head.number == 2


@pytest.mark.parametrize(
    ("wanted", "chosen", "reason"),
    [(None, 2**64 - 1, "TIME_TOO_FAR_AHEAD"), (2**33, 2**33 + 1, "NOT_THE_TIME_THAT_WAS_SET")],
)
async def test_voters_refuse_a_block_with_the_last_timestamp_or_another_than_users_set(
    wanted: int | None, chosen: int, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    liar, voter = Node(), Node()
    await order([liar, voter], Change((("next_time", wanted),)))
    with monkeypatch.context() as lying:
        lying.setattr("evmesh.node.chain.ledger.next_timestamp", lambda *_: chosen)
        decision = await build(liar, transfer(0, 0))
    status = await voter.ledger.new_payload(decision)
    assert (status.valid, status.reason) == (False, reason)


async def test_a_limit_of_transactions_in_a_block() -> None:
    nodes, waiting = [Node(transactions_max=2), Node()], [transfer(0, nonce) for nonce in range(3)]
    await decide(nodes, *waiting)
    await decide(nodes, *waiting[2:])
    blocks = [nodes[1].chain.block_by_number(number) for number in (1, 2)]
    assert [len(block.transactions) for block in blocks if block] == [2, 1]


async def test_a_proposer_whose_time_is_up_makes_fewer_blocks_and_says_how_many() -> None:
    nodes = [Node(), Node()]
    assert await order(nodes, Mine(5), deadline_ms=0) == 1
    assert nodes[1].chain.head.number == 1


async def test_a_block_that_a_user_orders_gets_more_than_the_proposers_time() -> None:
    node = Node()
    node.ledger.queue.add(Ordered(b"\x01" * 16, Mine()))
    await decide([node], transfer(0, 0), transfer(1, 0), deadline_ms=0)
    assert len(node.chain.block_by_number(1).transactions) == 2


async def test_an_order_for_a_block_brings_what_replaced_a_waiting_transaction() -> None:
    nodes, old, new = [Node(), Node()], transfer(0, 0), transfer(0, 0, value=7)
    answer = nodes[0].ledger.queue.answer_to(Ordered(b"\x01" * 16, Mine(1, 0, (new,))))
    await decide(nodes, old, transfer(1, 0))
    assert answer.result() == 1
    block = nodes[1].chain.block_by_number(1)
    assert block is not None
    assert [tx.hash for tx in block.transactions] == [new.hash, transfer(1, 0).hash]


async def test_a_lie_or_an_order_for_the_second_time_is_refused() -> None:
    node, other = Node(), Node()
    ordered = Ordered(b"\x01" * 16, Write((SetBalance(SOMEBODY, 7),)))
    node.ledger.queue.add(ordered)
    block = await build(node)
    lie = replace(block, header=replace(block.header, state_root=hash_of("lie")))
    assert (await other.ledger.new_payload(lie)).reason == "INVALID_STATE_ROOT"
    node.ledger.queue.note_done((), {})
    await decide([node, other])
    assert other.ledger.queue.is_done(ordered.id)
    assert not node.ledger.queue.add(ordered)
    again = Node(node.database)
    assert again.ledger.queue.is_done(ordered.id)
    fresh = Node()
    fresh.ledger.queue.add(ordered)
    assert read_content((await build(fresh)).transactions).orders == (ordered,)


class Nothing:
    """The facts of another chain without accounts."""

    def get(self, key: bytes) -> bytes:
        return b""

    async def fetch(self, facts: tuple[bytes, ...]) -> None:
        raise AssertionError("all is here")


def forked_node(database: Database) -> Node:
    """A node on the state of block 41 of another chain."""
    document = genesis_json(number="0x2a", parentHash="0x" + "02" * 32)
    document["config"]["evmesh"] = {"engine": "instant", "dev": True, "mining": "demand"}
    slots = {"0x0": "0x" + "01" * 32, "0x1": "0x" + "02" * 32, "0x2": "0x29"}
    document["alloc"]["0x" + PIN.hex()] = {"balance": "0x0", "nonce": 1, "storage": slots}
    node, pinned = Node.__new__(Node), PinnedFacts(Nothing(), Nothing())
    node.database = database
    node.chain = Chain(database, genesis_from_json(document), Interpreter(), inline_runtime(), quiet_log(), pinned)
    node.ledger = Ledger(node.chain, inline_runtime())
    return node


async def test_a_chain_starts_again_from_another_block_and_a_restart_knows_it() -> None:
    nodes = [forked_node(MemoryDatabase()) for _ in range(2)]
    first = nodes[0].chain.head
    await order(nodes, Mine(3))
    start = Start(hash_of("state"), hash_of("block"), 7, 1_000, 9, ((address(0), 5),))
    assert decode_order(Ordered(bytes(16), Reset(start)).encode()).order == Reset(start)
    await order(nodes, Reset(start))
    await order(nodes, Mine(1))
    for node in (*nodes, forked_node(nodes[1].database)):
        chain = node.chain
        assert (chain.first_number, chain.head.number, chain.head.hash) == (8, 9, nodes[0].chain.head.hash)
        block = chain.header_by_number(8)
        assert block is not None
        assert (block.parent_hash, block.timestamp, chain.header_by_number(42)) == (start.block_hash, 1_001, None)
        sender = chain.view_at(block).account(address(0))
        assert sender is not None
        assert sender.nonce == 5
    await order(nodes, Reset())
    assert {node.chain.head.hash for node in nodes} == {first.hash}


@pytest.mark.parametrize("other", [{"parent_hash": hash_of("foreign")}, {"number": 43}])
async def test_kept_blocks_on_another_chains_state_must_follow_the_pinned_block(other: dict) -> None:
    nodes = [forked_node(MemoryDatabase())]
    first = Block(replace(nodes[0].chain.head, state_root=hash_of("no state"), **other), ())
    second = Block(replace(first.header, parent_hash=first.hash, number=first.number + 1), ())
    await order(nodes, Keep((KeptBlock(first, ()), KeptBlock(second, ()))))
    assert [await order(nodes, Adopt(block.hash)) for block in (first, second)] == [0, 0]


@pytest.mark.parametrize("entry", ["none", "address", "storage root"])
async def test_kept_blocks_on_another_chains_state_have_no_state_but_the_head(entry: str) -> None:
    nodes = [forked_node(MemoryDatabase()) for _ in range(2)]
    chain, list_like = nodes[0].chain, Address(bytes.fromhex("c5ff3f" + "11" * 17))
    await order(nodes, Write((SetBalance(list_like, 7),)))
    storage_root = chain.view_at(chain.head).account(PIN).storage_root
    root = {"none": hash_of("no state"), "address": account_key(list_like), "storage root": storage_root}[entry]
    first = Block(replace(chain.head, state_root=root), ())
    second = Block(replace(first.header, parent_hash=first.hash, number=43), ())
    await order(nodes, Keep((KeptBlock(first, ()), KeptBlock(second, ()))))
    assert await order(nodes, Adopt(second.hash)) == 1
    assert not chain.has_state(first.header)
    assert await order(nodes, Rollback(1)) == 0
    nodes[1] = forked_node(nodes[1].database)
    await order(nodes, Mine(1))
    for node in nodes:
        assert (node.chain.first_number, node.chain.head.number) == (42, 44)
        assert node.chain.view_at(second.header).account(list_like).balance == 7
