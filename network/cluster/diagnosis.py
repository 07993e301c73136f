"""Finds out why no blocks come or why they do not become final: which votes are missing, and for what reason.

It uses the reports of the nodes (``reports.py``) and the active faults. The result is a short text, and the same as
data.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any, Final

from evmesh.network.cluster.causes import Cause, causes_for_no_block, causes_of, spoiling, with_active_faults
from evmesh.network.cluster.observer import ms_until_free_slot
from evmesh.network.cluster.reports import NodeReport, Reports, braced, listed
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import BFT, INSTANT, POS

PATIENCE_BLOCKS: Final = 3
PATIENCE_MS: Final = 2_000
"""A chain has stopped if there was no decision for three block times and two seconds."""
SLOWER: Final = 1.5
"""Blocks are slow if they take so many times the configured block time."""
RARE: Final = 0.005
"""A gap that is less likely than this is no coincidence."""
POS_LAG_EPOCHS: Final = 3
"""Without problems the finalized checkpoint is two epochs old, and three at the end of an epoch."""
_IDLE: Final = {
    "demand": "Blocks are made on demand, and no transaction waits",
    "interval": "Blocks are made at intervals, and the next one is not due yet",
    "off": "Mining is off, so only evm_mine makes blocks",
}
"""Why a development chain has nothing to decide, by its ``mining``."""


@frozen
class Votes:
    """The votes of a round or epoch, as seen by one or several nodes."""

    seen_by: tuple[str, ...]
    where: str
    """``prevotes for #23 in round 4``"""
    given: tuple[tuple[str, tuple[str, ...]], ...]
    """For each block (short hash) or ``nil`` the nodes that voted for it."""
    missing: tuple[str, ...]

    def __str__(self) -> str:
        given = ", ".join(
            f"{braced(names)} {'against it' if block == 'nil' else f'on {block}'}" for block, names in self.given
        )
        return f"{self.where} = {given or 'none'}"


@frozen
class Answer:
    """The result of a diagnosis. ``well``: there is no problem."""

    well: bool
    headline: str
    votes: tuple[Votes, ...] = ()
    causes: tuple[Cause, ...] = ()
    needed: str = ""
    pace: str = ""
    """``steady``, ``slower`` than configured, or ``stopped``; empty if it was not checked."""

    @property
    def has_stopped(self) -> bool:
        """Whether blocks or finality have stopped. Other problems are slow blocks and nodes that do not take part."""
        return self.pace == "stopped" or bool(self.votes)

    def lines(self) -> list[str]:
        """The text for users."""
        lines = [self.headline]
        for votes in self.votes:
            seen = f"{listed(votes.seen_by)} {'see' if len(votes.seen_by) > 1 else 'sees'}"
            lines += [f"  {seen} {votes}{self.needed}"]
        lines += [f"Cause: {cause}" for cause in self.causes]
        remedies = dict.fromkeys(cause.remedy for cause in self.causes if cause.remedy)
        if remedies:
            lines.append(f"Next: {'; '.join(remedies)}")
        return lines

    def to_json(self) -> dict[str, Any]:
        """The same as data."""
        return {
            "well": self.well,
            "answer": self.headline,
            "pace": self.pace or None,
            "votes": [
                {**asdict(votes), "given": {block: list(names) for block, names in votes.given}} for votes in self.votes
            ],
            "causes": [asdict(cause) for cause in self.causes],
        }


def why(reports: Reports) -> Answer:
    """The most important problem: there are no blocks, or they do not become final."""
    stalled, final = why_stalled(reports), why_not_final(reports)
    return final if stalled.well or (final.has_stopped and stalled.pace != "stopped") else stalled


def why_stalled(reports: Reports) -> Answer:
    """Why there are no new blocks."""
    return _nobody(reports) or _with_held_back(reports, _DIAGNOSES[reports.engine][0](reports))


def why_not_final(reports: Reports) -> Answer:
    """Why blocks do not become final. For engines with immediate finality this is the same as ``why_stalled``."""
    return _nobody(reports) or _with_held_back(reports, _DIAGNOSES[reports.engine][1](reports))


def _with_held_back(reports: Reports, answer: Answer) -> Answer:
    """Add what the nodes hold back to the causes of a stop. If there is no fault, it replaces the missing votes."""
    causes = causes_for_no_block(reports) if answer.has_stopped else []
    if not causes:
        return answer
    if _absent(reports) or reports.board.lasting or reports.flaws:
        return replace(answer, causes=(*answer.causes, *causes))
    headline = "No blocks come, although all nodes run."
    return Answer(False, headline, causes=tuple(causes), pace="stopped")


def _nobody(reports: Reports) -> Answer | None:
    if reports.answering:
        return None
    causes = causes_of(reports, {}, [report.name for report in reports.nodes])
    return Answer(False, "No node answers.", causes=tuple(causes))


def _absent(reports: Reports) -> list[str]:
    """The nodes that do not answer, or cannot follow the chain."""
    return [report.name for report in reports.nodes if not report.answers] + reports.dissenters


# ---- bft


def _bft_stalled(reports: Reports) -> Answer:
    best = reports.best
    mark = reports.progress_mark
    head = best.number(mark)
    came_ms = _came_ms(reports, mark, head)
    quiet_ms = reports.taken_ms - came_ms if came_ms else PATIENCE_MS + 1
    height = head + 1
    # a node that cannot follow the chain still holds transactions that the others have put into blocks
    following = [report for report in reports.answering if report.name not in reports.dissenters]
    if reports.on_demand and not any(report.status["decided"]["waiting"] for report in following):
        headline = f"{_IDLE[reports.mining]}: #{best.number('head')} is the newest (engine {reports.engine})."
        return _going_on(reports, best, headline, "")
    slower = _slower(reports)
    if came_ms and quiet_ms < _patience_ms(reports):
        ago = _seconds(quiet_ms)
        newest = f"#{best.number('head')} is the newest, and decision #{head} came" if reports.on_demand else f"#{head}"
        headline = f"Blocks are decided{slower}: {newest} {ago} ago, final at once (engine {reports.engine})."
        return _going_on(reports, best, headline, slower)
    if started := _just_started(reports, _patience_ms(reports)):
        step = "make decision" if reports.on_demand else "decide"
        return _going_on(reports, best, f"{started} and are about to {step} #{height}.", "")
    weights = reports.weights()
    voters = [name for name, weight in weights.items() if weight]
    views = [_bft_view(reports, report, height, voters) for report in reports.answering if report.number(mark) == head]
    votes = _merged(views)
    ages = f", {_seconds(quiet_ms)} ago" if came_ms else ""
    total = sum(weights.values())
    needed = f"; more than two thirds of {total} needed: {BFT.quorum(total)}" if total else ""
    missing = {view.seen_by[0]: view.missing for view in views}
    absent = [*_absent(reports), *reports.behind, *reports.flaws]
    causes = with_active_faults(reports, causes_of(reports, missing, absent))
    what = "decision" if reports.on_demand else "block"
    headline = f"No {what} since #{head}{ages}: {reports.name_of_height(height)} lacks votes."
    if reports.on_demand:
        headline += f" The newest block is #{best.number('head')}."
    return Answer(False, headline, tuple(votes), tuple(causes), needed, "stopped")


def _patience_ms(reports: Reports) -> int:
    return PATIENCE_BLOCKS * max(reports.block_time_ms, reports.pace_ms or 0) + PATIENCE_MS


def _just_started(reports: Reports, within_ms: int) -> str:
    """A text if the nodes have started within this time and there is no fault, else empty."""
    if reports.running_ms is None or reports.running_ms >= within_ms or reports.board.lasting:
        return ""
    return f"The nodes started {_seconds(reports.running_ms)} ago"


def _came_ms(reports: Reports, mark: str, head: int) -> int:
    """The time of the newest block: its timestamp, or earlier, when the first node decided it. 0 if unknown.

    Nodes that have fetched the block report a later time. With several blocks per second, the timestamps are ahead of
    the clock.
    """
    holders = [report for report in reports.answering if report.number(mark) == head]
    known = [int(report.consensus.get("lastDecidedMs") or 0) for report in holders if report.name not in reports.flaws]
    known += [1000 * int(report.status[mark].get("timestamp", "0x0"), 16) for report in holders if head]
    return min((time for time in known if time), default=0)


def _slower(reports: Reports) -> str:
    """A text if blocks are slower than configured, else empty."""
    pace = reports.pace_ms
    if pace is None or reports.on_demand or pace < SLOWER * reports.block_time_ms:
        return ""
    return f" more slowly than asked for, one in {_seconds(pace)} instead of {_seconds(reports.block_time_ms)}"


def _going_on(reports: Reports, best: NodeReport, headline: str, slower: str) -> Answer:
    """The result while there are new blocks. Mentions slow blocks, and nodes that do not take part."""
    absent = [*_absent(reports), *reports.behind, *reports.flaws]
    causes = causes_of(reports, {best.name: absent}, ())
    if slower:
        named = {(cause.fault, cause.since) for cause in causes}
        causes += [cause for cause in spoiling(reports) if (cause.fault, cause.since) not in named]
    return Answer(not (absent or slower), headline, causes=tuple(causes), pace="slower" if slower else "steady")


def _bft_view(reports: Reports, report: NodeReport, height: int, voters: Sequence[str]) -> Votes:
    facts = report.consensus
    precommits = facts.get("precommits") or []
    kind, votes = ("precommits", precommits) if precommits else ("prevotes", facts.get("prevotes") or [])
    given: dict[str, list[str]] = {}
    for vote in votes:
        block = _short(vote["block"]) if vote.get("block") else "nil"
        given.setdefault(block, []).append(reports.name_of(vote["validator"]))
    seen = [name for names in given.values() for name in names]
    return Votes(
        (report.name,),
        f"{kind} for {reports.name_of_height(height)} in round {facts.get('round', 0)}",
        tuple((block, tuple(sorted(names))) for block, names in given.items()),
        tuple(name for name in voters if name not in seen),
    )


# ---- pos


def _pos_stalled(reports: Reports) -> Answer:
    if early := _clocks_behind_head(reports):
        return early
    best = reports.best
    facts = best.consensus
    slot, head = int(facts.get("slot", 0)), facts.get("head") or {}
    gap = slot - int(head.get("slot", slot))
    came_ms = 1000 * int(best.status["head"].get("timestamp", "0x0"), 16)
    ago = f", {_seconds(reports.taken_ms - came_ms)} ago" if came_ms and best.number("head") else ""
    where = f"#{best.number('head')} of slot {head.get('slot', 0)}{ago}, now is slot {slot}"
    unheard = [report.name for report in reports.nodes if not report.answers or reports.cuts(report.name, best.name)]
    if gap <= max(2, 2 * (reports.pace_ms or 0) // reports.block_time_ms, _usual_gap(reports, unheard)):
        slower = _slower(reports) or (f" slowly, {listed(unheard)} propose none" if gap > 2 else "")
        but = " But they do not become final: see evmesh why not-finalized." if _pos_not_final(reports).votes else ""
        return _going_on(reports, best, f"Blocks come{slower}: {where}.{but}", slower)
    if started := _just_started(reports, _patience_ms(reports)):
        return _going_on(reports, best, f"{started} and are about to propose #{best.number('head') + 1}.", "")
    absent = [*_absent(reports), *reports.behind]
    proposer = reports.name_of(facts.get("proposer"))
    headline = f"No block for {gap} slots: the newest is {where}; the next proposer is {proposer}."
    return Answer(
        False,
        headline,
        causes=tuple(causes_of(reports, {best.name: (proposer, *absent)}, reports.flaws)),
        pace="stopped",
    )


def _clocks_behind_head(reports: Reports) -> Answer | None:
    """The answer if all nodes must wait for their clocks, because a block needs a later slot than its parent."""
    wait_ms = min(ms_until_free_slot(report.consensus, reports.block_time_ms) for report in reports.answering)
    if wait_ms <= _patience_ms(reports):
        return None
    best, names = reports.best, tuple(report.name for report in reports.answering)
    if wrong := [name for name in names if name in reports.flaws and reports.flaws[name].clock_ms < 0]:
        causes = causes_of(reports, {}, wrong)
    elif (best.consensus.get("head") or {}).get("slot"):
        remedy = f"wait, or for each node: evmesh clock NODE --offset {wait_ms // 1000}s"
        causes = [Cause(names, "the clock was ahead when that block was made", remedy=remedy)]
    else:
        remedy = "wait, or start a network with an earlier timestamp, in seconds"
        causes = [Cause(names, "the genesis timestamp is in the future", remedy=remedy)]
    ahead = f"the timestamp of #{best.number('head')} is ahead of the nodes' clocks"
    return Answer(False, f"No block can come for {_seconds(wait_ms)}: {ahead}.", causes=tuple(causes), pace="stopped")


def _usual_gap(reports: Reports, unheard: Iterable[str]) -> int:
    """How many slots in a row can be empty because of unreachable proposers, without the chain having stopped."""
    weights = reports.weights()
    share = sum(weights.get(name, 0) for name in unheard) / (sum(weights.values()) or 1)
    return int(math.log(RARE) / math.log(share)) if 0 < share < 1 else 0


def _pos_not_final(reports: Reports) -> Answer:
    if early := _clocks_behind_head(reports):
        return early
    right = [report for report in reports.answering if report.name not in reports.flaws] or reports.answering
    best = max(right, key=lambda report: report.number("finalized"))
    epoch = max(int(report.consensus.get("epoch", 0)) for report in right)
    final_epoch = epoch_of_final(best)
    lag = epoch - final_epoch
    number = best.number("finalized")
    absent = _absent(reports)
    if lag <= POS_LAG_EPOCHS:
        headline = f"Finality follows: #{number} (epoch {final_epoch}) is final, now is epoch {epoch}."
        return Answer(not absent, headline, causes=tuple(causes_of(reports, {best.name: absent}, ())))
    # the epochs in which the network was down count as lag, and so do those since an old genesis timestamp
    epochs, epoch_ms = POS_LAG_EPOCHS + 1, int(best.consensus.get("slotsPerEpoch", 2)) * reports.block_time_ms
    if not absent and (started := _just_started(reports, epochs * epoch_ms + PATIENCE_MS)):
        return Answer(True, f"{started}; finality needs up to {epochs} epochs.")
    views = [_pos_view(reports, report) for report in reports.answering]
    weights = reports.weights()
    total = sum(weights.values())
    needed = f"; two thirds of {total} needed: {POS.quorum(total)}" if total else ""
    most = max((sum(weights.get(name, 0) for name in names) for view in views for _, names in view.given), default=0)
    headline = f"Finality stopped at #{number} (epoch {final_epoch}), {lag} epochs ago: "
    if total and most >= POS.quorum(total):
        headline += "this epoch has enough votes, so finality should continue within two epochs."
    else:
        headline += "too few votes for one target."
    # a node with a wrong clock or EVM has no votes of the others
    apart = {*reports.flaws, *reports.dissenters}
    missing = {view.seen_by[0]: view.missing for view in views if view.seen_by[0] not in apart}
    causes = with_active_faults(reports, causes_of(reports, missing, [*absent, *reports.flaws]))
    return Answer(False, headline, tuple(_merged(views)), tuple(causes), needed)


def epoch_of_final(report: NodeReport) -> int:
    """The epoch (pos) of the chain's finalized block. The store's checkpoint follows at the end of the epoch."""
    facts = report.consensus
    slots = max(1, int(facts.get("slotsPerEpoch", 1)))
    for block in facts.get("tree") or ():
        if block["hash"] == report.hash("finalized"):
            return int(block["slot"]) // slots
    return int((facts.get("finalized") or {}).get("epoch", 0))


def _pos_view(reports: Reports, report: NodeReport) -> Votes:
    facts = report.consensus
    given: dict[str, dict[str, None]] = {}
    for vote in facts.get("votes") or ():
        given.setdefault(_short(vote["target"]["root"]), {})[reports.name_of(vote["validator"])] = None
    missing = dict.fromkeys(reports.name_of(address) for address in facts.get("missing") or ())
    # a node that cannot hear another one now will probably not do so in this epoch
    for other in reports.nodes:
        if other.name != report.name and (not other.answers or reports.cuts(other.name, report.name)):
            missing[other.name] = None
    voted = {name: None for names in given.values() for name in names}
    return Votes(
        (report.name,),
        f"votes for epoch {facts.get('epoch', 0)}",
        tuple((block, tuple(sorted(names))) for block, names in given.items()),
        tuple(name for name in missing if name not in voted),
    )


_DIAGNOSES: Final[Mapping[str, tuple[Callable[[Reports], Answer], Callable[[Reports], Answer]]]] = {
    INSTANT.name: (_bft_stalled, _bft_stalled),
    BFT.name: (_bft_stalled, _bft_stalled),
    POS.name: (_pos_stalled, _pos_not_final),
}
"""By engine: the functions for missing blocks and for missing finality."""


# ---- texts


def _merged(views: Iterable[Votes]) -> list[Votes]:
    """Combine equal views of several nodes."""
    merged: dict[tuple[Any, ...], list[str]] = {}
    for view in views:
        merged.setdefault((view.where, view.given, view.missing), []).extend(view.seen_by)
    return [Votes(tuple(seen_by), *rest) for rest, seen_by in merged.items()]


def _short(block_hash: object) -> str:
    return f"{str(block_hash)[:8]}…"


def _seconds(milliseconds: int) -> str:
    return f"{max(0, milliseconds) / 1000:.1f} s"
