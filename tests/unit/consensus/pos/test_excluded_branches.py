"""Blocks on branches that the reported finalized block excludes, while the fork choice has not adopted it yet.

The chain may have deleted their parent's state or the result of their execution.
"""

import pytest

from evmesh.node.consensus.engine import BuildPayload, ExecutePayload, MessageReceived, PayloadStatus, StoreBlock
from evmesh.node.consensus.pos.messages import Body, SignedBlock
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from evmesh.node.trie.nodes import MissingNode
from tests.builders import address, transfer
from tests.driver_mesh import Cluster, virtually
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import block_of, rules, signed

PEER = bytes(32)


def net_before_finality_advances():
    """The block of this slot will finalize one that the fork choice adopts only at the end of the epoch."""
    chain = rules(12, 2)
    net = Net(chain, shared_keys(chain, 4)).start()
    net.run(14)
    return net, net.nodes[0].engine


def child_of(engine, parent, slot):
    tree = engine.tree
    index = tree.transition.duties(tree.state_at(parent, slot), tree.rules.epoch(slot)).proposer(slot)
    body = Body(slot, tree.rules.validators.addresses[index], (), ())
    return signed(SignedBlock(block_of(tree.rules, tree.blocks[parent].header, body, b"side"), body), tree.rules)


def advance_finality(net, engine):
    before = engine.tree.finalized().header.hash
    net.run(0.8)
    assert engine.tree.finalized().header.hash == before != net.nodes[0].finalized


@pytest.mark.parametrize("excluded", [False, True])
def test_a_block_is_not_stored_if_finality_excludes_it_during_its_execution(excluded):
    net, engine = net_before_finality_advances()
    side = child_of(engine, net.nodes[0].finalized, 13)
    assert ExecutePayload(side.block) in engine.handle(MessageReceived(net.at, PEER, side))
    if excluded:
        advance_finality(net, engine)
    effects = engine.handle(PayloadStatus(net.at, side.block.hash, True))
    assert any(isinstance(effect, StoreBlock) for effect in effects) != excluded
    assert (side.block.hash in engine.tree) != excluded


def test_an_excluded_block_is_neither_executed_nor_called_invalid():
    net, engine = net_before_finality_advances()
    side = child_of(engine, net.nodes[0].finalized, 13)
    advance_finality(net, engine)
    assert ExecutePayload(side.block) not in engine.handle(MessageReceived(net.at, PEER, side))
    assert engine.inspect()["refusedBlocks"] == []

    allowed = child_of(engine, net.nodes[0].finalized, 13)
    assert ExecutePayload(allowed.block) in engine.handle(MessageReceived(net.at, PEER, allowed))


async def built_on(chain, parent, *transactions):
    attributes = PayloadAttributes(timestamp=parent.timestamp + 1, prev_randao=parent.hash, coinbase=address(8))
    return (await chain.build_payload(parent.hash, attributes, transactions, 2**62)).block


async def unknown_child(chain, parent):
    block = await built_on(chain, parent)
    chain.drop_payload(block.hash)
    return block


def building_on(parent):
    return BuildPayload(1, parent.hash, parent.number + 1, parent.timestamp + 1, parent.hash, parent.hash, 100)


def test_jobs_on_a_pruned_branch_fail_without_stopping_the_node():
    """They can wait in the driver's queue from before their branch was excluded."""

    async def main():
        cluster = Cluster(1, engine="pos")
        await cluster.start()
        node = cluster.nodes[0]
        chain = node.chain
        await cluster.until(lambda: chain.finalized.number > 0)
        side = chain.finalized
        for nonce in range(2):  # up to the height that becomes final next
            side = (await built_on(chain, side, transfer(0, nonce))).header
            await chain.store_block(side.hash, b"")
        child = await unknown_child(chain, side)
        await cluster.until(lambda: chain.finalized.number == side.number)
        await node.kill()
        await chain.prune(1)
        await node.start()  # with empty caches

        assert not (await node.driver.block_jobs.execute(ExecutePayload(child))).valid
        assert (await node.driver.block_jobs.build(building_on(side))).block is None
        await cluster.stop()

    virtually(main())


def test_missing_state_of_the_head_stops_the_node():
    """That is a damaged database."""

    async def main():
        cluster = Cluster(1, engine="pos")
        await cluster.start()
        await cluster.height(2)
        node = cluster.nodes[0]
        child = await unknown_child(node.chain, head := node.chain.head)
        await node.kill()
        batch = Batch()
        batch.delete(schema.trie_node(head.state_root))
        node.database.write(batch, durable=True)
        await node.start()
        with pytest.raises(MissingNode):
            await node.driver.block_jobs.execute(ExecutePayload(child))
        with pytest.raises(MissingNode):
            await node.driver.block_jobs.build(building_on(head))
        await cluster.stop()

    virtually(main())
