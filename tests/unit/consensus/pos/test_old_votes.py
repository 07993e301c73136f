"""The last vote of a validator that is gone. Nodes only agree on the head if all of them count it, or none."""

from dataclasses import replace

from evmesh.node.consensus.engine import MessageReceived, SendStored
from evmesh.node.consensus.pos.fork_choice import LatestVote
from evmesh.node.consensus.pos.messages import Attestation, Body, SignedBlock
from evmesh.node.consensus.pos.seals import decode_seal
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import block_of, rules, signed

PEER = bytes(32)
SPLIT_BEFORE_A_PROPOSAL = 28
"""After a split in this second, node 0 is the proposer two slots after its last vote."""


def net_after_a_death_in_a_split(split_at=11):
    """Four validators in two halves. Only node 2 has the last vote of node 0, and no block has it."""
    chain = rules(4, 2)
    net = Net(chain, shared_keys(chain, 4)).start()
    net.run(split_at)
    net.cut = lambda one, other: one.name % 2 != other.name % 2
    net.run(1)
    net.nodes[0].stop()
    net.run(8)
    return net


def last_vote(net):
    return [one for one in net.nodes[0].log if isinstance(one, Attestation)][-1]


def counted_vote(net, node):
    return node.engine.tree.store.latest_votes.get(net.rules.index_of(last_vote(net).validator))


def give_node_2_a_side_block_with_the_last_vote(net):
    """Node 0's key has signed the block, which arrives too late to be built on."""
    vote, tree = last_vote(net), net.nodes[2].engine.tree
    body = Body(vote.at_slot + 2, vote.validator, (vote,), ())
    block = block_of(net.rules, tree.blocks[vote.head].header, body)
    net.nodes[2].feed(MessageReceived(net.at, PEER, signed(SignedBlock(block, body), net.rules)))
    net.run(2)
    assert block.hash in tree
    assert not tree.store.is_ancestor(block.hash, net.nodes[2].head)
    return block.hash


def finalizes_after_healing(net):
    before = {node.finalized for node in net.nodes}
    net.cut = lambda one, other: False
    net.run(30)
    return not before & {node.finalized for node in net.nodes[1:]}


def test_three_of_four_finalize_after_the_fourth_has_died_in_a_split():
    assert finalizes_after_healing(net_after_a_death_in_a_split())


def test_three_of_four_finalize_if_only_a_side_block_has_the_last_vote_of_the_fourth():
    net = net_after_a_death_in_a_split(SPLIT_BEFORE_A_PROPOSAL)
    give_node_2_a_side_block_with_the_last_vote(net)
    assert finalizes_after_healing(net)


def test_an_old_vote_gives_way_to_the_latest_one_in_a_block():
    net = net_after_a_death_in_a_split()
    node, last = net.nodes[2], last_vote(net)
    bodies = [block.signed.body for block in node.engine.tree.blocks.values() if block.signed]
    included = [vote for body in bodies for vote in body.attestations if vote.validator == last.validator][-1]
    assert included.target.epoch < last.target.epoch
    assert counted_vote(net, node) == LatestVote(included.target.epoch, included.head)


def test_a_liar_cannot_save_up_votes():
    net = net_after_a_death_in_a_split()
    assert not net.nodes[1].engine.triage(last_vote(net)).wanted


def test_only_a_peer_on_another_branch_gets_the_side_block():
    net = net_after_a_death_in_a_split(SPLIT_BEFORE_A_PROPOSAL)
    side_block = give_node_2_a_side_block_with_the_last_vote(net)
    holder, other = net.nodes[2], net.nodes[1]
    for block, seal in other.canonical()[1:]:
        holder.feed(MessageReceived(net.at, PEER, decode_seal(block, seal)[0]))
    net.run(0.5)

    def blocks_sent_for(head):
        status = replace(other.engine.exchange.status(), head=head)
        effects = holder.engine.handle(MessageReceived(net.at, PEER, status))
        return [root for effect in effects if isinstance(effect, SendStored) for root in effect.hashes]

    assert blocks_sent_for(other.engine.tree.head().header.parent_hash) == [side_block]
    assert not blocks_sent_for(holder.head)
    assert not blocks_sent_for(holder.engine.tree.head().header.parent_hash)


def test_a_peer_also_needs_the_head_of_an_old_vote():
    net = net_after_a_death_in_a_split(SPLIT_BEFORE_A_PROPOSAL)
    side_block = give_node_2_a_side_block_with_the_last_vote(net)
    assert {side_block, last_vote(net).head} <= net.nodes[2].engine.tree.blocks_of_old_votes()


def test_a_vote_goes_with_its_block_when_finality_prunes_the_tree():
    net = net_after_a_death_in_a_split()

    def has_a_vote_of_node_0():
        return any(vote.validator in net.nodes[0].keys for vote, _ in net.nodes[2].engine.tree._included)

    assert has_a_vote_of_node_0()
    assert finalizes_after_healing(net)
    assert not has_a_vote_of_node_0()
