"""A node that has checked the proposals of other rounds stores the same bytes as one that only got the decided ones."""

from __future__ import annotations

import random

import pytest

from evmesh.node.types.blocks import Block
from evmesh.node.types.decisions import (
    Adopt,
    Keep,
    KeptBlock,
    Mine,
    Order,
    Ordered,
    Reset,
    Return,
    Rollback,
    TakeSnapshot,
    Write,
    read_content,
)
from evmesh.node.types.operations import SetBalance
from evmesh.node.types.receipts import EMPTY_BLOOM, Receipt
from tests.builders import transfer
from tests.unit.chain.test_known_blocks import SAME_BLOCK
from tests.unit.chain.test_ledger import SOMEBODY, Node, build


def random_order(chance: random.Random, node: Node, seen: list[Block]) -> Order:
    """``seen``: the blocks of all proposals so far."""
    orders: list[Order] = [
        Mine(chance.randint(1, 3)),
        Mine(1),
        SAME_BLOCK,
        Write((SetBalance(SOMEBODY, chance.randrange(3)),)),
        TakeSnapshot(),
        Return(chance.randrange(1 + (node.ledger.position.settings.snapshots or 0))),
        Rollback(chance.randint(1, 2)),
        Reset(),
    ]
    if seen:
        block = chance.choice(seen[-4:])
        receipts = tuple(Receipt(tx.type, 1, 21_000, EMPTY_BLOOM, ()) for tx in block.transactions)
        orders += [Keep((KeptBlock(block, receipts),)), Adopt(block.hash)]
    return chance.choice(orders)


@pytest.mark.parametrize("seed", range(8))
async def test_other_rounds_leave_no_trace(seed: int) -> None:
    chance, seen = random.Random(seed), []
    proposer, voter, latecomer = nodes = [Node(), Node(), Node()]
    for _ in range(40):
        proposals = []
        for _ in range(chance.randint(1, 3)):
            ordered = Ordered(chance.randbytes(16), random_order(chance, proposer, seen))
            proposer.ledger.queue.add(ordered)
            sender = chance.randrange(2)
            nonce = proposer.chain.view_at(proposer.chain.head).account(transfer(sender, 0).sender).nonce
            proposals.append(await build(proposer, transfer(sender, nonce)))
            proposer.ledger.queue.drop(ordered.id)
            seen += read_content(proposals[-1].transactions).blocks
            assert (await voter.ledger.new_payload(proposals[-1])).valid
        decided = chance.choice(proposals)
        assert (await latecomer.ledger.new_payload(decided)).valid
        for node in nodes:
            await node.ledger.forkchoice_updated(decided.hash, decided.hash, decided.hash, {})
        first, *others = (dict(node.database.iterate(b"")) for node in nodes)
        assert others == [first, first]
