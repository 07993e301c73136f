"""What a range sync asks for, and how long a peer can keep a node from its duties."""

from evmesh.node.consensus.pos.messages import RANGE_MAX, GetBlocksByRange
from evmesh.node.consensus.pos.range_sync import PAUSED_SLOTS, STALLED_SLOTS, RangeSync
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import rules


def test_after_a_short_answer_the_node_goes_on_but_pauses_its_duties_no_longer() -> None:
    tree = Net(rules(4, 8), shared_keys(rules(4, 8), 4)).start().nodes[0].engine.tree
    sync = RangeSync(tree)

    def asked(slot: int) -> list[object]:
        tree.store.slot = slot
        return [effect.message for effect in sync.on_peer_ahead(b"peer", 90, lambda number: False)]

    assert asked(100) == [GetBlocksByRange(1, RANGE_MAX)]
    assert not sync.catching_up, "a claim is not enough"
    assert sync.on_imported(3, at_slot=3) == []
    assert asked(100 + PAUSED_SLOTS - 1) == []
    assert asked(100 + PAUSED_SLOTS) == [GetBlocksByRange(4, 3)]
    assert asked(100 + STALLED_SLOTS - 1) == []
    assert sync.catching_up
    tree.store.slot = 100 + STALLED_SLOTS
    assert not sync.catching_up
