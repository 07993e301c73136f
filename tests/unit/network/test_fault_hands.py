"""Faults of links that overlap: each command changes the links that it names, and no others."""

import pytest

from evmesh.network.cluster import fault_hands
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.faults.vocabulary import FaultAction

EVERYWHERE = FaultAction(0, "delay", (), {"delay_ms": 200})


def spoiled(run):
    faults = read_board(run.path).faults
    return sorted(link for fault in faults for link in fault_hands.spoiled_by(fault, run.node_names()))


@pytest.mark.parametrize("cleared", [[("n0", "n1")], [("n0", "n1"), ("n1", "n0")], [("n2", "n0"), ("n2", "n1")]])
def test_some_links_of_a_fault_can_be_cleared(make_run, cleared):
    run = make_run(nodes=3)
    fault_hands.begin(run, EVERYWHERE)
    before = spoiled(run)
    fault_hands.spoil(run, cleared, [], clear=True)
    assert spoiled(run) == [link for link in before if link not in cleared]
    assert {(fault.kind, fault.action.number("delay_ms")) for fault in read_board(run.path).faults} == {("delay", 200)}


def test_a_new_fault_replaces_only_those_of_its_kind_that_it_covers(make_run):
    run = make_run(nodes=3)
    link = {"others": ("n1",), "one_way": True}
    loss = FaultAction(0, "loss", ("n0",), {"share": 0.1, **link})
    first, second = (FaultAction(0, "delay", ("n0",), {"delay_ms": delay_ms, **link}) for delay_ms in (1, 2))
    fault_hands.begin(run, EVERYWHERE)
    fault_hands.spoil(run, [("n0", "n1")], [loss, first])
    board = fault_hands.spoil(run, [("n0", "n1")], [second])
    assert [fault.action for fault in board.faults] == [EVERYWHERE, loss, second]
