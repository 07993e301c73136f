"""While finality stalls the tree grows, but the work for one slot must not."""

import sys
from collections.abc import Callable
from dataclasses import replace

from evmesh.node.consensus.pos.messages import Slashing
from evmesh.node.primitives.scalars import Hash32
from tests.unit.consensus.pos.net import Net, shared_keys
from tests.unit.consensus.pos.scenes import rules
from tests.unit.consensus.pos.test_fork_choice import Tree, root


def _lines_run(work: Callable[[], object]) -> int:
    """How many lines of the engine run for ``work``. Unlike time, that is the same on every machine."""
    lines = 0

    def count(frame, event, argument):
        nonlocal lines
        lines += event == "line"
        return count if frame.f_globals.get("__name__", "").startswith("evmesh.node.consensus") else None

    before = sys.gettrace()
    sys.settrace(count)
    try:
        work()
    finally:
        sys.settrace(before)
    return lines


def _stalled() -> Net:
    """Two of four nodes, whose tree has a fork from a short split."""
    net = Net(rules(4, 2), shared_keys(rules(4, 2), 4)).start()
    net.run(10.5)
    net.nodes[2].stop()
    net.nodes[3].stop()
    net.cut = lambda one, other: True
    net.run(10)
    net.cut = lambda one, other: False
    net.run(20)
    tree = net.nodes[0].engine.tree
    assert len(tree.blocks) > len(list(tree.chain(net.nodes[0].head)))
    return net


def test_a_slot_costs_as_much_after_a_long_stall_as_after_a_short_one() -> None:
    net = _stalled()
    engine = net.nodes[0].engine

    def cost_of_a_block() -> float:
        height = engine.height
        return _lines_run(lambda: net.run(40)) / (engine.height - height)

    early = cost_of_a_block()
    net.run(600)
    assert len(engine.tree.blocks) > 300
    assert cost_of_a_block() < 2 * early


def test_old_orphans_cost_less_than_a_walk_over_the_tree() -> None:
    tree = Tree()
    for slot in range(1, 1001):
        tree.store.tick(slot)
        for name in (f"main{slot}", f"orphan{slot}"):
            tree.add(name, f"main{slot - 1}" if slot > 1 else "g", slot)
    tree.store.count_votes(range(3), root("main1000"), 250)
    tree.store.count_votes(range(3, 5), root("orphan999"), 249)
    tree.store.count_votes(range(5, 10), root("main1"), 0)
    assert tree.head() == "main1000"
    assert _lines_run(tree.head) < len(tree.store.nodes)


def test_a_summary_costs_as_much_after_a_long_stall_as_after_a_short_one() -> None:
    net = _stalled()
    engine = net.nodes[0].engine
    early = _lines_run(engine.summary)
    net.run(600)
    assert _lines_run(engine.summary) < 2 * early
    whole = engine.inspect()
    assert len(whole.pop("tree")) == len(engine.tree.blocks) > 300
    assert engine.summary() == whole


def test_the_triage_of_a_convicted_proposers_claim_costs_as_much_after_a_long_stall() -> None:
    """Triage comes before the signature, so any peer can cause this work."""
    net = _stalled()
    engine = net.nodes[0].engine
    header = engine.tree.head().signed.header
    twin = replace(header, block_hash=Hash32(b"\1" * 32))
    assert engine.pool.add_evidence(Slashing(header, twin))
    early = _lines_run(lambda: engine.triage(twin))
    net.run(600)
    assert len(engine.tree.blocks) > 200
    assert engine.triage(twin).wanted
    assert _lines_run(lambda: engine.triage(twin)) < 2 * early
