"""Blocks that a node knows from other rounds or reverted branches must not change the result of a decision.

A block's hash says nothing about the body that came with it, nor about users' writes since its parent.
"""

from __future__ import annotations

from dataclasses import replace

from evmesh.node.chain.carry_out import after_blocks
from evmesh.node.chain.ledger import _attributes
from evmesh.node.types.blocks import Block
from evmesh.node.types.decisions import (
    BLOCKS_MAX,
    Adopt,
    Change,
    Content,
    Keep,
    KeptBlock,
    Mine,
    Ordered,
    Return,
    Rollback,
    TakeSnapshot,
    Write,
    read_content,
)
from evmesh.node.types.operations import SetBalance
from tests.builders import transfer
from tests.unit.chain.test_ledger import SOMEBODY, Node, build, decide, order

SAME_BLOCK = Change((("prev_randao", 1), ("next_time", 2**33)))
"""With these settings, the next block has the same hash each time."""


def first_block(decision: Block) -> Block:
    return read_content(decision.transactions).blocks[0]


def proposing(liar: Node, block: Block) -> Block:
    """A decision with this block, which the liar has not executed."""
    ledger = liar.ledger
    content = Content(0, (), (block,))
    transactions = (content.transaction(liar.chain.chain_id, ledger.head.number + 1),)
    return ledger._decision(_attributes(ledger.head), transactions, after_blocks(ledger.position, content).position)


async def test_the_block_of_an_earlier_round_is_valid_again_but_not_with_another_body() -> None:
    liar, voter, latecomer = Node(), Node(), Node()
    undecided = await build(liar, transfer(0, 0))
    assert (await voter.ledger.new_payload(undecided)).valid
    block = first_block(undecided)
    lie = proposing(liar, replace(block, transactions=(transfer(1, 0),)))
    for node in (latecomer, voter):
        assert (await node.ledger.new_payload(lie)).reason == "INVALID_TRANSACTIONS_ROOT"
        assert (await node.ledger.new_payload(proposing(liar, block))).valid


async def test_an_undone_block_cannot_wipe_out_a_later_write() -> None:
    liar, voter = nodes = [Node(), Node()]
    snapshot = await order(nodes, TakeSnapshot())
    undone = first_block(await decide(nodes, transfer(0, 0)))
    await order(nodes, Return(snapshot))
    await order(nodes, Write((SetBalance(SOMEBODY, 7),)))
    assert (await voter.ledger.new_payload(proposing(liar, undone))).reason == "INVALID_STATE_ROOT"


async def test_a_block_of_a_dump_is_executed_before_it_gives_the_state() -> None:
    liar, voter = nodes = [Node(), Node()]
    elsewhere = Node()
    await order([elsewhere], Write((SetBalance(SOMEBODY, 7),)))
    block = first_block(await decide([elsewhere], transfer(0, 0)))
    await order(nodes, Keep((KeptBlock(block, elsewhere.chain.receipts_of(block.hash)),)))
    assert voter.chain.header_by_hash(block.hash) == block.header
    assert (await voter.ledger.new_payload(proposing(liar, block))).reason == "INVALID_STATE_ROOT"


async def test_an_undone_write_does_not_come_back_with_the_block_that_it_followed() -> None:
    nodes = [Node(), Node()]
    snapshot = await order(nodes, TakeSnapshot())
    await order(nodes, SAME_BLOCK)
    await order(nodes, Mine(1))
    first = nodes[1].chain.head
    await order(nodes, Write((SetBalance(SOMEBODY, 7),)))
    await order(nodes, Return(snapshot))
    await order(nodes, SAME_BLOCK)
    await order(nodes, Mine(2))
    assert nodes[1].chain.header_by_number(1) == first
    assert nodes[1].balance() == 0
    await order(nodes, Rollback(1))
    assert nodes[1].balance() == 0


async def test_no_order_finds_the_block_of_another_round() -> None:
    liar, voter, latecomer = Node(), Node(), Node()
    undecided = await build(liar, transfer(0, 0))
    assert (await voter.ledger.new_payload(undecided)).valid
    assert await order([voter, latecomer], Adopt(first_block(undecided).hash)) == 0


async def test_the_first_of_several_long_decisions_can_still_be_decided() -> None:
    proposer, voter = nodes = [Node(), Node()]
    proposer.ledger.queue.add(Ordered(bytes(16), Mine(BLOCKS_MAX)))
    first, *later = [await build(proposer, transfer(sender, 0)) for sender in range(3)]
    for decision in (first, *later):
        assert (await voter.ledger.new_payload(decision)).valid
    for node in nodes:
        await node.ledger.forkchoice_updated(first.hash, first.hash, first.hash, {})
        assert node.chain.head.number == BLOCKS_MAX
        assert node.chain.transaction_location(transfer(0, 0).hash) is not None


async def test_a_write_stays_if_the_engine_api_brings_the_head_again() -> None:
    node = Node()
    head = first_block(await decide([node], transfer(0, 0)))
    await order([node], Write((SetBalance(SOMEBODY, 7),)))
    assert (await node.chain.new_payload(head)).valid
    assert node.balance() == 7


async def test_a_proposal_can_be_decided_after_a_later_one_was_refused() -> None:
    proposer, voter = Node(), Node()
    honest = await build(proposer, transfer(0, 0))
    lie = proposing(proposer, replace(first_block(honest), transactions=()))
    assert (await voter.ledger.new_payload(honest)).valid
    assert not (await voter.ledger.new_payload(lie)).valid
    await voter.ledger.forkchoice_updated(honest.hash, honest.hash, honest.hash, {})
    assert voter.chain.head == first_block(honest).header
