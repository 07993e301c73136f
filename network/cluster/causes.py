"""Finds the fault because of which a node's vote or block is missing, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from evmesh.network.cluster.fault_board import ActiveFault
from evmesh.network.cluster.held_back import reason_for_no_block
from evmesh.network.cluster.node_flaws import Flaws
from evmesh.network.cluster.reports import NodeReport, Reports, listed
from evmesh.network.faults.kinds import Group
from evmesh.node.primitives.frozen import frozen

SEEDED_BUG: Final = "seeded-bug"
_CLIENT: Final = "look at that client's log; the node goes on by itself once it answers as it should"
SILENT_EPOCHS: Final = 4


@frozen
class Cause:
    """Why votes of some nodes are missing."""

    nodes: tuple[str, ...]
    why: str
    fault: str | None = None
    """The kind of the fault, or None if no fault explains it."""
    since: str | None = None
    remedy: str = ""

    def __str__(self) -> str:
        return f"{listed(self.nodes)}: {self.why}" + (f" since {self.since}" if self.since else "")


def causes_of(reports: Reports, missing: Mapping[str, Iterable[str]], absent: Iterable[str]) -> list[Cause]:
    """A cause for each missing node. Nodes with the same cause are combined."""
    found: dict[tuple[str, str | None, str | None], tuple[list[str], dict[str, None]]] = {}
    lacking: dict[str, list[str]] = {name: [] for name in absent}
    for viewer, names in missing.items():
        for name in names:
            lacking.setdefault(name, []).append(viewer)
    for name, viewers in lacking.items():
        cause = _cause(reports, name, viewers)
        alike, remedies = found.setdefault((cause.why, cause.fault, cause.since), ([], {}))
        alike.append(name)
        if cause.remedy:
            remedies[cause.remedy] = None
    return [Cause(tuple(sorted(alike)), *rest, "; ".join(remedies)) for rest, (alike, remedies) in found.items()]


def spoiling(reports: Reports) -> list[Cause]:
    """All active faults, for problems that no single node explains, such as slow blocks."""
    everybody = tuple(report.name for report in reports.nodes)
    return [
        Cause(fault.action.targets or everybody, str(fault), fault.kind, fault.clock) for fault in reports.board.lasting
    ]


def causes_for_no_block(reports: Reports) -> list[Cause]:
    """What the nodes hold back, if that can stop the chain. Nodes with the same reason are combined."""
    found: dict[str, list[str]] = {}
    for report in reports.answering:
        if reason := reason_for_no_block(report.status):
            found.setdefault(reason, []).append(report.name)
    return [Cause(tuple(names), reason) for reason, names in found.items()]


def with_active_faults(reports: Reports, causes: list[Cause]) -> list[Cause]:
    """Put the active faults and refused proposals before ``causes``, unless these already name a fault.

    A node that lies or has a bug can stop the chain although its own votes arrive.
    """
    if any(cause.fault for cause in causes):
        return causes
    return [*spoiling(reports), *_refused_proposals(reports), *causes]


def _refused_proposals(reports: Reports) -> Iterator[Cause]:
    """Which nodes refuse whose proposals (bft). Both sides are listed: no quorum says which is right."""
    for report in reports.answering:
        refused = report.consensus.get("refusedProposals")
        if refused and report.name not in reports.dissenters:
            proposers = sorted({reports.name_of(one["proposer"]) for one in refused})
            height = reports.name_of_height(report.consensus["height"])
            why = f"refused what {listed(proposers)} proposed for {height} ({refused[-1]['why']})"
            others = [other.name for other in reports.answering if other.name in proposers and other is not report]
            remedy = f"evmesh bisect {report.name} {others[0]}" if others else f"evmesh logs {report.name}"
            yield Cause((report.name,), why, remedy=remedy)


def _cause(reports: Reports, name: str, viewers: Sequence[str]) -> Cause:
    board = reports.board

    def cause(why: str, fault: ActiveFault | None = None, remedy: str = "") -> Cause:
        kind, since = (None, None) if fault is None else (fault.kind, fault.clock)
        return Cause((name,), why, kind, since, remedy)

    report = next((node for node in reports.nodes if node.name == name), None)
    if report is None:
        return cause("is a validator that no node of this network has the key of")
    if report.state == "stopped":
        if full := board.on_node(name, "full-disk"):
            remedy = f"evmesh disk {name} --clear, then evmesh restart {name}"
            return cause("its disk is full and it has stopped", full, remedy)
        if crash := board.kill_of(name):
            return cause("killed", crash, f"evmesh restart {name}")
        return cause("ended by itself", remedy=f"evmesh logs {name} says why; evmesh restart {name}")
    if report.state == "paused":
        pause = board.on_node(name, "pause")
        return Cause((name,), "paused", "pause", pause.clock if pause else None, f"evmesh resume {name}")
    for viewer in viewers:
        if cut := reports.cuts(name, viewer):
            deaf = listed(v for v in viewers if reports.cuts(name, v))
            return cause(f"cannot be heard by {deaf}: {cut}", cut, "evmesh heal")
    flaws = reports.flaws.get(name, Flaws())
    if flaws.bug:
        why = f"runs with a seeded bug in its EVM ({flaws.bug})"
        return Cause((name,), why, SEEDED_BUG, None, f"evmesh restart {name}")
    if flaws.clock:
        clocks = [fault for fault in board.of_group(Group.CLOCK) if fault.touches(name)]
        kind, since = (clocks[-1].kind, clocks[-1].clock) if clocks else ("clock-offset", None)
        return Cause((name,), f"its clock is wrong ({flaws.clock})", kind, since, f"evmesh clock {name} --clear")
    for fault in reversed(board.faults):
        if fault.touches(name) and fault.action.what.is_byzantine:
            return cause(f"told to lie ({fault.kind})", fault, f"evmesh byz {name} honest")
    if slow := board.on_node(name, "slow-node"):
        return cause(f"slow ({slow})", slow, f"evmesh slow {name} --clear")
    if report.state == "not answering":
        return cause("it runs, but does not answer", remedy=f"evmesh logs {name}")
    client = report.consensus.get("executionClient") or {}
    others = [node.name for node in reports.answering if node.name != name]
    other = next((one for one in others if one not in reports.dissenters), others[0] if others else "n0")
    if client.get("problem"):
        remedy = f"evmesh bisect {other} {name}; with a client that is right, evmesh restart {name}"
        why = f"its execution client at {client['url']} {client['problem']}"
        return cause(why, remedy=remedy if client.get("refuses") else _CLIENT)
    if report.consensus.get("refusedDecision"):
        what = "decision" if reports.on_demand else "block"
        why = f"cannot go on: it finds {what} #{report.consensus['height']} invalid, but a quorum has voted for it"
        return cause(why, remedy=f"evmesh bisect {other} {name}")
    if dispute := reports.disputes.get(name):
        have = "have it in their chains" if len(dispute.holders) > 1 else "has it in its chain"
        why = f"refused block #{dispute.number} as invalid ({dispute.why}), but {listed(dispute.holders)} {have}"
        return cause(why, remedy=f"evmesh bisect {dispute.holders[0]} {name}")
    lost = board.on_node(name, "lost-disk")
    if report.consensus.get("watchOnly") or (lost is not None and _is_silent(reports, report, lost)):
        why = report.consensus.get("watchOnly") or "its disk was lost, and with it the log of its signatures"
        return cause(f"not voting: {why}", lost)
    if report.consensus.get("syncing"):
        return cause("catching up")
    for viewer in viewers:
        if spoiled := reports.spoils(name, viewer):
            return cause(f"hard to hear: {spoiled}", spoiled, "evmesh heal")
    for kind in ("clock-offset", "clock-jump", "clock-drift"):
        if clock := board.on_node(name, kind):
            return cause(f"its clock is wrong ({clock})", clock, f"evmesh clock {name} --clear")
    if name in reports.behind:
        behind, ahead = f"behind, at #{report.number('head')}", reports.best.name
        if cut := reports.cuts(ahead, name):
            return cause(f"{behind}: cannot hear {ahead}: {cut}", cut, "evmesh heal")
        if spoiled := reports.spoils(ahead, name):
            return cause(f"{behind}: has a bad link from {ahead}: {spoiled}", spoiled, "evmesh heal")
        return cause(behind)
    # Checked last: every log is new when a network starts, and then a bad link is the better explanation.
    if report.consensus.get("voting") is False and report.consensus.get("validator"):
        why = "not voting: its consensus log is new, so it does not know what it has signed"
    else:
        why = "no known fault: its vote may arrive later, or it voted in another round"
    return cause(why, remedy=f"evmesh logs {name}")


def _is_silent(reports: Reports, report: NodeReport, lost: ActiveFault) -> bool:
    """Whether a node that lost its disk does not vote yet, in order not to contradict its earlier votes.

    bft reports this. Under pos it is so in the epoch of the node's start and the next one, and as long as other nodes
    may have an older justified checkpoint.
    """
    facts = report.consensus
    if "voting" in facts:
        return facts["voting"] is False
    epoch_ms = int(facts.get("slotMs", reports.block_time_ms)) * int(facts.get("slotsPerEpoch", 1))
    return reports.taken_ms - lost.since_ms < SILENT_EPOCHS * epoch_ms
