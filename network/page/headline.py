"""The headline of the page: the state of the whole network in one line, with the reason."""

from __future__ import annotations

from typing import Any

from evmesh.network.cluster.causes import Cause, causes_of
from evmesh.network.cluster.diagnosis import Answer, why_not_final
from evmesh.network.cluster.reports import Reports, braced, listed
from evmesh.network.page.block_memory import BlockMemory
from evmesh.network.page.next_steps import next_steps
from evmesh.node.types.engines import ENGINES

Fork = tuple[int, list[list[str]]]
"""(last common height, nodes of each branch)."""


def headline(reports: Reports, memory: BlockMemory, verdict: str | None) -> dict[str, Any]:
    """Tone (good, warn, bad), title, details and next steps, for the worst problem."""
    answer = why_not_final(reports)
    fork = _fork(reports, memory) if reports.answering else None
    causes = () if answer.well else answer.causes
    if fork is not None:
        causes = causes or _parted_by(reports, fork[1])  # a split is visible long before finality is delayed
    elif not causes and reports.behind:
        causes = tuple(causes_of(reports, {reports.best.name: reports.behind}, ()))
    worst = _worst(reports, memory, verdict, answer, fork, [f"Cause: {cause}" for cause in causes[:3]])
    return {**worst, "next": next_steps(causes)}


def _worst(
    reports: Reports, memory: BlockMemory, verdict: str | None, answer: Answer, fork: Fork | None, causes: list[str]
) -> dict[str, Any]:
    answering = reports.answering
    if verdict is not None:
        return _headline("bad", "A rule is broken", [verdict])
    if not answering:
        return _headline("bad", "No node answers", causes)
    final = _final_conflict(reports, memory)
    if final is not None:
        return _headline("bad", f"Two final blocks at height {final}", ["Nodes hold different blocks as final."])
    stopped = [answer.headline] if answer.has_stopped else []
    details = [*stopped, *causes]
    if fork is not None:
        number, sides = fork
        text = " and ".join(map(braced, sides))
        tone = "bad" if ENGINES[reports.engine].final_at_once else "warn"
        return _headline(tone, f"{len(sides)} branches above #{number}: {text}", details)
    if reports.dissenters:
        title = f"A block is invalid for {listed(reports.dissenters)}, but not for other nodes"
        return _headline("bad", title, details)
    silent = [report for report in reports.nodes if not report.answers]
    if answer.has_stopped:
        return _headline("warn", "Finality has stopped", details)
    if silent:
        text = ", ".join(f"{report.name} is {report.state}" for report in silent)
        return _headline("warn", f"{len(answering)} of {len(reports.nodes)} nodes agree", [text, *details])
    if behind := reports.behind:
        return _headline("warn", f"{listed(behind)} {'are' if len(behind) > 1 else 'is'} behind", details)
    if len(answering) == 1:
        return _headline("good", "The node is well", [])
    return _headline("good", f"All {len(answering)} nodes agree", [])


def _parted_by(reports: Reports, sides: list[list[str]]) -> tuple[Cause, ...]:
    """The faults that separate the branches."""
    others = [name for names in sides[1:] for name in names]
    return tuple(cause for cause in causes_of(reports, {sides[0][0]: others}, ()) if cause.fault is not None)


def _headline(tone: str, title: str, details: list[str]) -> dict[str, Any]:
    return {"tone": tone, "title": title, "details": details}


def _final_conflict(reports: Reports, memory: BlockMemory) -> int | None:
    """A height at which two nodes have different final blocks."""
    lowest = min(report.number("finalized") for report in reports.answering)
    for number in range(lowest, max(-1, lowest - 8), -1):
        marks = [memory.mark(report.name, number) for report in reports.answering]
        if len({mark.block_hash for mark in marks if mark is not None}) > 1:
            return number
    return None


def _fork(reports: Reports, memory: BlockMemory) -> Fork | None:
    """(last common height, nodes of each branch) if the heads are on different branches, else None."""
    sides: list[tuple[str, list[str]]] = []
    for report in sorted(reports.answering, key=lambda report: -report.number("head")):
        head = memory.head(report.name)
        for tip, names in sides:
            if any(block.block_hash == head for block in memory.ancestry(tip)):
                names.append(report.name)
                break
        else:
            if head:
                sides.append((head, [report.name]))
    if len(sides) < 2:
        return None
    common = [memory.fork_point(sides[0][0], tip) for tip, _ in sides[1:]]
    number = min((block.number for block in common if block is not None), default=0)
    order = [report.name for report in reports.nodes]
    groups = [sorted(names, key=order.index) for _, names in sides]
    return number, sorted(groups, key=lambda names: order.index(names[0]))
