"""Answers to why a chain stands still, from reports written by hand: the missing votes and the fault behind them."""

from dataclasses import replace

import pytest

from evmesh.network.client import NodeClient
from evmesh.network.cluster.branches import bft_tip, draw, unfinalized
from evmesh.network.cluster.diagnosis import why, why_not_final, why_stalled
from evmesh.network.cluster.fault_board import Board
from evmesh.network.cluster.node_flaws import Flaws
from evmesh.network.cluster.pending import why_waits
from evmesh.network.cluster.reorg import check_depth
from evmesh.network.cluster.reports import NodeReport, Reports, listed
from evmesh.network.failures import BadInput
from evmesh.network.faults.vocabulary import FaultAction

NAMES = ("n0", "n1", "n2", "n3")
ADDRESSES = {f"0x{index:040x}": name for index, name in enumerate(NAMES)}
ADDRESS = {name: address for address, name in ADDRESSES.items()}
NOW_MS = 10_000_000


def mark(number, salt="a"):
    return {"number": hex(number), "hash": f"0x{salt}{number:063d}"}


def bft_node(name, head, quiet_ms, prevotes=(), block="0xb10c", **facts):
    votes = [{"validator": ADDRESS[one], "block": block} for one in prevotes]
    status = {
        "head": mark(head),
        "safe": mark(head),
        "finalized": mark(head),
        "validators": [{"address": address, "weight": 1} for address in ADDRESSES],
    }
    consensus = {
        "engine": "bft",
        "lastDecidedMs": NOW_MS - quiet_ms,
        "height": head + 1,
        "round": 4,
        "proposer": ADDRESS["n0"],
        "proposal": block,
        "prevotes": votes,
        "precommits": [],
        **facts,
    }
    return NodeReport(name, "running", status, consensus)


def reports(nodes, board=None, engine="bft"):
    return Reports(engine, 1000, nodes, board or Board(), ADDRESSES, NOW_MS)


def on(kind, *targets, **parameters):
    return Board().with_fault(FaultAction(0, kind, targets, parameters))


def test_all_is_well():
    answer = why_stalled(reports([bft_node(name, 9, 900) for name in NAMES]))
    assert (answer.well, answer.causes) == (True, ())
    assert "#9 0.9 s ago" in answer.headline


@pytest.mark.parametrize("head", [0, 9], ids=["new", "resumed"])
def test_nodes_that_have_just_started_have_time_for_their_first_block(head):
    started = replace(reports([bft_node(name, head, NOW_MS) for name in NAMES]), running_ms=800)
    answer = why_stalled(started)
    assert (answer.well, answer.lines()) == (
        True,
        [f"The nodes started 0.8 s ago and are about to decide #{head + 1}."],
    )
    assert not why_stalled(replace(started, running_ms=5_000)).well
    assert not why_stalled(replace(started, board=on("partition", "n0", "n1"))).well


def test_a_partition_is_named_with_both_views():
    board = on("partition", "n0", "n1", others=("n2", "n3"))
    nodes = [
        bft_node(name, 22, 60_000, ("n0", "n1") if name in ("n0", "n1") else ("n2", "n3"), f"0x{name[1] in '01'}")
        for name in NAMES
    ]
    answer = why_stalled(reports(nodes, board))
    text = "\n".join(answer.lines())
    assert "No block since #22, 60.0 s ago: #23 lacks votes." in text
    assert "n0 and n1 see prevotes for #23 in round 4 = {n0,n1} on 0xTrue…; more than two thirds of 4 needed: 3" in text
    assert "n2 and n3 see prevotes" in text
    assert f"partition 0 on n0,n1 <-> n2,n3 since {board.faults[0].clock}" in text.replace(
        "partition on", "partition 0 on"
    )
    assert {cause.nodes for cause in answer.causes} == {("n0", "n1"), ("n2", "n3")}
    assert answer.lines()[-1] == "Next: evmesh heal"


@pytest.mark.parametrize(
    ("state", "board", "why", "next_step"),
    [
        ("stopped", on("crash", "n3"), "killed", "evmesh restart n3"),
        ("stopped", on("kill-between-effects", "n3"), "killed", "evmesh restart n3"),
        ("stopped", on("full-disk", "n3"), "its disk is full", "evmesh disk n3 --clear"),
        ("stopped", Board(), "ended by itself", "evmesh logs n3"),
        ("paused", on("pause", "n3"), "paused", "evmesh resume n3"),
        ("not answering", Board(), "does not answer", "evmesh logs n3"),
    ],
)
def test_a_node_that_is_not_there(state, board, why, next_step):
    nodes = [bft_node(name, 5, 30_000, ("n0", "n1")) for name in ("n0", "n1")]
    nodes += [bft_node("n2", 5, 30_000, ("n0", "n1")), NodeReport("n3", state)]
    (two, three) = why_stalled(reports(nodes, board)).causes if len(nodes) == 4 else ()
    causes = {cause.nodes: cause for cause in (two, three)}
    assert why in causes[("n3",)].why
    assert next_step in causes[("n3",)].remedy
    assert "no known fault" in causes[("n2",)].why


@pytest.mark.parametrize(
    ("board", "facts", "why"),
    [
        (on("silent-voter", "n3"), {}, "told to lie (silent-voter)"),
        (on("slow-node", "n3"), {}, "slow ("),
        (on("loss", "n3", share=0.5), {}, "hard to hear: loss 50% on n3 <-> all"),
        (on("clock-offset", "n3", offset_ms=9), {}, "its clock is wrong"),
        (Board(), {"watchOnly": "the log is damaged"}, "not voting: the log is damaged"),
        (on("lost-disk", "n3"), {"voting": False, "height": 6, "refusedDecision": "0xb10c"}, "block #6 invalid"),
        (Board(), {"voting": False, "validator": ADDRESS["n3"]}, "not voting: its consensus log is new"),
        (Board(), {"syncing": {"from": 1, "to": 5}}, "catching up"),
    ],
)
def test_a_node_that_is_there_and_whose_vote_is_not(board, facts, why):
    nodes = [bft_node(name, 5, 30_000, ("n0", "n1", "n2")) for name in ("n0", "n1", "n2")]
    nodes.append(bft_node("n3", 5, 30_000, ("n0", "n1", "n2"), **facts))
    (cause,) = why_stalled(reports(nodes, board)).causes
    assert cause.nodes == ("n3",)
    assert why in cause.why


def known(nodes, engine="bft", **more):
    return replace(reports(nodes, engine=engine), **more)


def test_a_lost_disk_keeps_votes_back_and_the_age_is_that_of_the_block():
    nodes = [bft_node(name, 5, 90_000, ("n0", "n1", "n2")) for name in ("n0", "n1", "n2")]
    nodes.append(bft_node("n3", 5, 2_000, ("n0", "n1", "n2"), voting=False))  # it fetched the block a moment ago
    answer = why_stalled(reports(nodes, on("lost-disk", "n3")))
    assert "No block since #5, 90.0 s ago" in answer.headline
    assert answer.pace == "stopped"
    ((cause),) = answer.causes
    assert (cause.nodes, cause.fault) == (("n3",), "lost-disk")
    later = [bft_node(name, 5, 1_000) for name in NAMES]  # all were started again
    for node in later:
        node.status["head"]["timestamp"] = hex(NOW_MS // 1000 - 300)
    assert "300.0 s ago" in why_stalled(reports(later)).headline


@pytest.mark.parametrize("engine", ["bft", "pos"])
def test_slower_is_not_stopped(engine):
    if engine == "bft":
        nodes = [bft_node(name, 9, 6_000) for name in NAMES]
    else:
        nodes = [pos_node(name, 9, 7, {}) for name in NAMES]
    board = on("delay", "n0", delay_ms=900)
    answer = why_stalled(known(nodes, engine, times=range(0, 40, 4), board=board))
    assert "more slowly than asked for, one in 4.0 s instead of 1.0 s" in answer.headline
    assert (answer.well, answer.pace, answer.causes[0].fault) == (False, "slower", "delay")
    assert answer.to_json()["pace"] == "slower"
    # one long wait long ago is no pace
    steady = known([bft_node(name, 9, 900) for name in NAMES], times=[0, 60, 61, 62, 63, 64, 65])
    assert (why_stalled(steady).well, why_stalled(steady).pace) == (True, "steady")


def test_a_dead_node_does_not_hide_another_reason_for_slow_blocks():
    board = on("crash", "n2").with_fault(FaultAction(0, "loss", ("n3",), {"share": 0.9}))
    nodes = [NodeReport(name, "stopped") if name == "n2" else pos_node(name, 9, 7, {}) for name in NAMES]
    answer = why_stalled(known(nodes, "pos", times=range(0, 40, 4), board=board))
    assert [cause.fault for cause in answer.causes] == ["crash", "loss"]


def test_blocks_that_come_do_not_hide_that_finality_has_stopped():
    nodes = [pos_node(name, 20, 11, {"n0": "0xc3", "n1": "0xc3"}, ("n2", "n3")) for name in NAMES[:3]]
    board = on("silent-voter", "n2").with_fault(FaultAction(0, "crash", ("n3",)))
    stopped = reports([*nodes, NodeReport("n3", "stopped")], board, "pos")
    assert why_stalled(stopped).headline.endswith("But they do not become final: see evmesh why not-finalized.")
    assert {cause.fault for cause in why(stopped).causes} == {"silent-voter", "crash"}
    assert "final" not in why_stalled(reports([pos_node(name, 13, 11, {}) for name in NAMES], engine="pos")).headline


def test_empty_slots_of_dead_proposers_are_no_standstill():
    board = Board().with_fault(FaultAction(0, "crash", ("n2", "n3")))
    nodes = [
        pos_node("n0", 9, 7, {}),
        pos_node("n1", 9, 7, {}),
        NodeReport("n2", "stopped"),
        NodeReport("n3", "stopped"),
    ]
    for gap, pace in ((1, "steady"), (6, "slower"), (9, "stopped")):
        for node in nodes[:2]:
            node.consensus["slot"] = 18 + gap
        answer = why_stalled(reports(nodes, board, "pos"))
        assert answer.pace == pace
        assert [cause.fault for cause in answer.causes][-1] == "crash"


@pytest.mark.parametrize(
    ("flaws", "fault", "why"),
    [
        (Flaws(bug="slt-unsigned"), "seeded-bug", "seeded bug in its EVM (slt-unsigned)"),
        (Flaws(clock_ms=-3_600_000), "clock-jump", "its clock is wrong (3600.0 s behind)"),
    ],
)
def test_what_no_answer_shows(flaws, fault, why):
    board = on("clock-jump", "n2", by_ms=-3_600_000)
    nodes = [pos_node(name, 1800 if name == "n2" and flaws.clock else 13, 11, {}) for name in NAMES]
    nodes[2].status["head"] = nodes[0].status["head"]
    told = known(nodes, "pos", flaws={"n2": flaws}, board=board)
    assert why_not_final(told).headline.startswith("Finality follows: #11 (epoch 11) is final, now is epoch 13")
    answer = why_stalled(told)
    assert [(cause.nodes, cause.fault) for cause in answer.causes] == [(("n2",), fault)]
    assert why in answer.causes[0].why


def test_a_block_that_waits_for_another_chain_is_named_with_and_without_other_faults():
    nodes = [bft_node(name, 9, 20_000) for name in NAMES]
    for node in nodes[:2]:
        node.status["missingState"] = [{"transaction": None, "problem": "HTTP 503"}]
    nodes[2].status["missingState"] = [{"transaction": "0x01", "problem": "HTTP 503"}]
    cause = "Cause: n0 and n1: waiting for the other chain: HTTP 503"
    assert why(reports(nodes)).lines() == ["No blocks come, although all nodes run.", cause]
    with_fault = why(reports(nodes, on("partition", "n0", "n1"))).lines()
    assert "lacks votes" in with_fault[0]
    assert cause in with_fault


def test_nobody_answers():
    answer = why_not_final(reports([NodeReport(name, "stopped") for name in NAMES]))
    assert answer.headline == "No node answers."
    assert answer.causes[0].nodes == NAMES


def pos_node(name, epoch, final_epoch, votes, missing=(), tree=(), head="0xh"):
    status = {
        "head": {"number": hex(epoch), "hash": head},
        "safe": {"number": hex(final_epoch), "hash": "0xf"},
        "finalized": {"number": hex(final_epoch), "hash": "0xf"},
        "validators": [{"address": address, "weight": 1} for address in ADDRESSES],
    }
    consensus = {
        "engine": "pos",
        "epoch": epoch,
        "slot": 2 * epoch,
        "head": {"slot": 2 * epoch},
        "justified": {"epoch": final_epoch + 1, "root": "0xj"},
        "finalized": {"epoch": final_epoch, "root": "0xf"},
        "proposer": ADDRESS["n0"],
        "votes": [
            {"validator": ADDRESS[one], "slot": 2 * epoch, "head": head, "target": {"root": root}}
            for one, root in votes.items()
        ],
        "missing": [ADDRESS[one] for one in missing],
        "tree": tree,
    }
    return NodeReport(name, "running", status, consensus)


def test_slots_in_which_the_network_was_down_are_no_standstill():
    nodes = [pos_node(name, 9, 7, {}) for name in NAMES]
    nodes = [replace(node, consensus={**node.consensus, "slot": 50}) for node in nodes]
    resumed = replace(reports(nodes, engine="pos"), running_ms=800)
    answer = why_stalled(resumed)
    assert (answer.well, answer.lines()) == (True, ["The nodes started 0.8 s ago and are about to propose #10."])
    assert "No block for 32 slots" in why_stalled(replace(resumed, running_ms=5_000)).headline
    assert not why_stalled(replace(resumed, board=on("partition", "n0", "n1"))).well


def test_finality_has_time_to_follow_after_a_start():
    resumed = replace(reports([pos_node(name, 20, 7, {}) for name in NAMES], engine="pos"), running_ms=3_000)
    answer = why_not_final(resumed)
    assert (answer.well, answer.lines()) == (True, ["The nodes started 3.0 s ago; finality needs up to 4 epochs."])
    assert "not become final" not in why_stalled(resumed).headline
    for later in (replace(resumed, running_ms=60_000), replace(resumed, board=on("partition", "n0", "n1"))):
        assert "Finality stopped" in why_not_final(later).headline
    assert (
        "Finality stopped"
        in why_not_final(replace(resumed, nodes=[*resumed.nodes[:3], NodeReport("n3", "stopped")])).headline
    )


def with_clock_in_slot(node, slot):
    return replace(node, consensus={**node.consensus, "slot": slot, "epoch": slot // 2, "nextSlotInMs": 400})


@pytest.mark.parametrize("question", [why_stalled, why_not_final])
def test_clocks_that_are_behind_the_newest_block_stop_the_chain(question):
    nodes = [pos_node(name, 1800, 1798, {}) for name in NAMES]
    behind = reports([with_clock_in_slot(node, 30) for node in nodes], engine="pos")
    answer = question(behind)
    assert answer.headline == "No block can come for 3570.4 s: the timestamp of #1800 is ahead of the nodes' clocks."
    assert (answer.well, answer.pace) == (False, "stopped")
    assert "evmesh clock NODE --offset 3570s" in answer.lines()[-1]
    wrong = replace(behind, flaws=dict.fromkeys(NAMES, Flaws(clock_ms=-3_600_000)))
    assert "evmesh clock n0 --clear" in question(wrong).lines()[-1]
    assert question(reports([with_clock_in_slot(nodes[0], 30), *nodes[1:]], engine="pos")).pace != "stopped"


@pytest.mark.parametrize(("final", "hint"), [(7, "try evmesh reorg --depth 2"), (9, "wait for the next block")])
def test_a_refused_reorg_suggests_only_a_possible_depth(final, hint):
    with pytest.raises(BadInput) as refused:
        check_depth(reports([pos_node(name, 9, final, {}) for name in NAMES], engine="pos"), 3)
    assert refused.value.hint == hint


def test_pos_without_finality():
    board = on("partition", "n0", "n1", others=("n2", "n3"))
    nodes = [
        pos_node(name, 20, 11, dict.fromkeys(("n0", "n1") if name in ("n0", "n1") else ("n2", "n3"), "0xc3"))
        for name in NAMES
    ]
    answer = why_not_final(reports(nodes, board, "pos"))
    text = "\n".join(answer.lines())
    assert "Finality stopped at #11 (epoch 11), 9 epochs ago" in text
    assert "n0 and n1 see votes for epoch 20 = {n0,n1} on 0xc3…; two thirds of 4 needed: 3" in text
    assert {cause.nodes for cause in answer.causes} == {("n0", "n1"), ("n2", "n3")}
    assert why_stalled(reports(nodes, board, "pos")).well
    again = [pos_node(name, 20, 11, dict.fromkeys(("n0", "n1", "n2"), "0xc3"), ("n3",)) for name in NAMES]
    assert "enough votes" in why_not_final(reports(again, engine="pos")).headline
    quick = [pos_node(name, 13, 11, {}) for name in NAMES]
    assert why_not_final(reports(quick, engine="pos")).well


def test_a_block_that_only_a_cut_off_node_has_is_not_final():
    """n0 has the transaction in block 10. The others have finalized another block 10."""
    nodes = [bft_node("n0", 10, 900), bft_node("n1", 12, 900)]
    nodes[0].status["finalized"] = mark(4)
    receipts = [{"transaction": {}, "receipt": {"blockNumber": "0xa"}}, {"transaction": None, "receipt": None}]
    clients = [NodeClient("http://unused", name) for name in ("n0", "n1")]
    answer = why_waits(reports(nodes), clients, "0x12", lambda clients, question: receipts)
    assert answer.headline.startswith("Block #10 holds it, which is not final yet on n0 (#4 is).")


def test_two_branches_are_drawn():
    def block(block_hash, parent, number, weight, proposer="n1"):
        return {
            "hash": block_hash,
            "parent": parent,
            "number": number,
            "slot": number,
            "proposer": ADDRESS[proposer],
            "weight": weight,
        }

    left = [block("0xf", "0xe", 5, 4), block("0xj", "0xf", 6, 4), block("0xl", "0xj", 7, 2, "n0")]
    right = [*left[:2], block("0xr", "0xj", 7, 2, "n2"), block("0xs", "0xr", 8, 2, "n3")]
    nodes = [
        pos_node("n0", 8, 5, {"n0": "0xj", "n1": "0xj"}, tree=left, head="0xl"),
        pos_node("n1", 8, 5, {"n0": "0xj", "n1": "0xj"}, tree=left, head="0xl"),
        pos_node("n2", 8, 5, {"n2": "0xj"}, tree=right, head="0xs"),
        NodeReport("n3", "paused"),
    ]
    assert draw(unfinalized(reports(nodes, engine="pos"))) == [
        "#5 0xf…  slot 5  by n1  weight 4  finalized",
        "#6 0xj…  slot 6  by n1  weight 4  justified",
        "├─ #7 0xl…  slot 7  by n0  weight 2  votes n0,n1  ◀ head of n0 and n1",
        "└─ #7 0xr…  slot 7  by n2  weight 2",
        "   #8 0xs…  slot 8  by n3  weight 2  votes n2  ◀ head of n2",
    ]


def test_a_head_that_is_newer_than_its_own_tree_stands_in_another_nodes():
    def block(block_hash, parent, number):
        return {"hash": block_hash, "parent": parent, "number": number, "slot": number, "proposer": None, "weight": 1}

    old = [block("0xf", "0xe", 5)]
    nodes = [
        pos_node("n0", 6, 5, {}, tree=old, head="0xnew"),
        pos_node("n1", 6, 5, {}, tree=[*old, block("0xnew", "0xf", 6)], head="0xnew"),
    ]
    lines = draw(unfinalized(reports(nodes, engine="pos")))
    assert lines[-1] == "#6 0xnew…  slot 6  weight 1  ◀ head of n0 and n1"
    assert len(lines) == 2


def test_the_block_being_decided_is_drawn_as_each_sees_it():
    nodes = [bft_node("n0", 5, 0, ("n0", "n1")), bft_node("n1", 5, 0, ("n0", "n1"))]
    nodes += [bft_node("n2", 5, 0, ("n2",), None), NodeReport("n3", "stopped")]
    told = reports(nodes)
    assert draw(unfinalized(told)) == ["#5 0xa00000…  finalized  ◀ head of n0, n1 and n2"]
    assert bft_tip(told) == [
        "└─ #6 round 4  0xb10c… by n0  prevotes n0,n1  precommits none  (as n0 and n1 see it)",
        "└─ #6 round 4  nothing proposed yet by n0  prevotes n2 for nil  precommits none  (as n2 sees it)",
    ]


def test_lists():
    assert [listed([]), listed(["n0"]), listed(["n0", "n1"]), listed(NAMES)] == [
        "nobody",
        "n0",
        "n0 and n1",
        "n0, n1, n2 and n3",
    ]


def dev_node(name, head, decided, waiting=False, **facts):
    report = bft_node(name, head, 30_000, **facts)
    return replace(report, status={**report.status, "decided": {**mark(decided), "waiting": waiting}})


def test_a_node_that_has_missed_an_evm_revert_is_behind_although_its_chain_is_longer():
    nodes = [*(dev_node(name, 2, 14) for name in NAMES[:3]), dev_node("n3", 10, 11)]
    answer = why_stalled(reports(nodes, on("partition", "n3")))
    assert "#2 is the newest" in answer.headline
    assert [(cause.nodes, cause.remedy) for cause in answer.causes] == [(("n3",), "evmesh heal")]


def test_a_node_that_is_behind_because_it_cannot_hear_the_others():
    nodes = [*(bft_node(name, 9, 900) for name in NAMES[:3]), bft_node("n3", 1, 9_000)]
    (cause,) = why_stalled(reports(nodes, on("one-way-partition", "n0", "n1", "n2", others=("n3",)))).causes
    assert cause.why.startswith("behind, at #1: cannot hear n0: one-way-partition")
    assert (cause.nodes, cause.fault, cause.remedy) == (("n3",), "one-way-partition", "evmesh heal")


def test_a_fault_is_named_even_if_the_missing_votes_are_those_of_other_nodes():
    nodes = [bft_node(name, 5, 30_000, ("n0", "n3")) for name in NAMES]
    causes = why_stalled(reports(nodes, on("wrong-state-root", "n3"))).causes
    assert [(cause.nodes, cause.fault) for cause in causes] == [(("n3",), "wrong-state-root"), (("n1", "n2"), None)]


def test_the_pool_of_a_node_that_cannot_go_on_does_not_make_a_development_network_stalled():
    stuck = dev_node("n3", 1, 1, waiting=True, refusedDecision="0x1")
    answer = why_stalled(reports([*(dev_node(name, 4, 4) for name in NAMES[:3]), stuck]))
    assert "#4 is the newest" in answer.headline
    assert [cause.nodes for cause in answer.causes] == [("n3",)]


def test_the_number_of_a_decision_is_not_shown_like_that_of_a_block():
    def told(ago_ms):
        nodes = [dev_node(name, 1, 8, waiting=True, height=9, lastDecidedMs=NOW_MS - ago_ms) for name in NAMES]
        return reports(nodes)

    stalled = why_stalled(told(30_000))
    assert stalled.headline == "No decision since #8, 30.0 s ago: decision #9 lacks votes. The newest block is #1."
    assert "prevotes for decision #9" in "\n".join(stalled.lines())
    assert why_stalled(told(300)).headline.startswith(
        "Blocks are decided: #1 is the newest, and decision #8 came 0.3 s"
    )
    assert bft_tip(told(300))[0].startswith("└─ decision #9 round 4")


def test_a_development_network_that_has_just_started_is_about_to_make_a_decision():
    nodes = [dev_node(name, 1, 8, waiting=True, height=9) for name in NAMES]
    answer = why_stalled(replace(reports(nodes), running_ms=800))
    assert answer.headline == "The nodes started 0.8 s ago and are about to make decision #9."


def test_a_refused_proposal_on_a_development_network_names_its_decision():
    refused = [{"proposer": ADDRESS["n0"], "hash": "0xb10c", "why": "INVALID_GAS_USED"}]
    nodes = [
        dev_node(name, 1, 8, waiting=True, height=9, refusedProposals=refused if name == "n3" else []) for name in NAMES
    ]
    assert (
        "Cause: n3: refused what n0 proposed for decision #9 (INVALID_GAS_USED)" in why_stalled(reports(nodes)).lines()
    )
