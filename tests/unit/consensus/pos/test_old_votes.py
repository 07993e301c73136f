"""The last vote of a validator that is gone: it still counts, so nodes that disagree about the head exchange it."""

from dataclasses import replace

from evmesh.node.consensus.engine import MessageReceived, SendTo
from evmesh.node.consensus.pos.messages import Attestation
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import rules, signed

PEER = bytes(32)


def net_after_a_death_in_a_split():
    """Four validators in two halves. Only node 2 has the last vote of node 0, and no block has it."""
    chain = rules(4, 2)
    net = Net(chain, shared_keys(chain, 4)).start()
    net.run(11)
    net.cut = lambda one, other: one.name % 2 != other.name % 2
    net.run(1)
    net.nodes[0].stop()
    net.run(8)
    return net


def last_vote(node):
    return next(one for one in reversed(node.log) if isinstance(one, Attestation))


def heal_without_old_votes(net):
    """Until all nodes have both branches."""
    send, vote = net.send, last_vote(net.nodes[0])
    net.send = lambda sender, peer, message: message == vote or send(sender, peer, message)
    net.cut = lambda one, other: False
    net.run(4)


def later_vote(net, node, slot):
    """What the dead validator could have signed in the epoch of this slot, for the head that this node had then."""
    tree, validator = node.engine.tree, net.nodes[0].keys[0]
    duties = tree.duties(node.head, net.rules.epoch(slot))
    slot = next(one for one in (slot, slot + 1) if net.rules.index_of(validator) in duties.committee(one))
    return signed(replace(tree.vote(tree.store.ancestor(node.head, slot), slot), validator=validator), net.rules)


def test_three_of_four_finalize_after_the_fourth_has_died_in_a_split():
    net = net_after_a_death_in_a_split()
    before = {node.finalized for node in net.nodes}
    net.cut = lambda one, other: False
    net.run(30)
    assert not before & {node.finalized for node in net.nodes[1:]}


def test_only_a_peer_on_another_branch_gets_old_votes():
    net = net_after_a_death_in_a_split()
    heal_without_old_votes(net)
    holder, other = net.nodes[2].engine, net.nodes[1].engine

    def sends_it_for(head):
        status = replace(other.exchange.status(), head=head)
        return SendTo(PEER, last_vote(net.nodes[0])) in holder.handle(MessageReceived(net.at, PEER, status))

    assert sends_it_for(net.nodes[1].head)
    assert not sends_it_for(net.nodes[2].head)
    assert not sends_it_for(holder.tree.head().header.parent_hash)


def test_a_liar_gets_one_old_vote_per_epoch():
    net = net_after_a_death_in_a_split()
    node = net.nodes[2]
    first, second = later_vote(net, node, 14), later_vote(net, node, 16)
    assert node.engine.triage(second).wanted
    node.engine.handle(MessageReceived(net.at, PEER, first))
    assert not node.engine.triage(second).wanted
    node.engine.handle(MessageReceived(net.at, PEER, second))
    assert first in node.engine.tree.old_votes()

    net.run(2)
    assert node.engine.triage(second).wanted
    assert not node.engine.triage(first).wanted
    assert not node.engine.triage(last_vote(net.nodes[0])).wanted


def test_an_old_vote_that_contradicts_the_latest_one_convicts():
    net = net_after_a_death_in_a_split()
    node, vote = net.nodes[2], last_vote(net.nodes[0])
    other = signed(replace(vote, head=vote.source.root), net.rules)
    node.feed(MessageReceived(net.at, PEER, other))
    assert node.convicted == [(vote.validator, "double vote")]
