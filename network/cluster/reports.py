"""The consensus information of all nodes at one time, with the state of their processes and their faults."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace
from itertools import pairwise
from typing import Any, Final

from evmesh.network.client import Ask, NodeClient, ask_all
from evmesh.network.cluster.fault_board import ActiveFault, Board, read_board
from evmesh.network.cluster.node_flaws import Flaws, flaws_of
from evmesh.network.cluster.observer import clients_of, states_of
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.network.faults.kinds import Group
from evmesh.network.faults.link_faults import cut_links, spoiled_links
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import ENGINES

PACE_BLOCKS: Final = 12
PACE_BLOCKS_MIN: Final = 5


@frozen
class NodeReport:
    """One node. ``status`` and ``consensus`` are empty if it does not answer."""

    name: str
    state: str
    """running, paused, stopped, or not answering"""
    status: Mapping[str, Any] = field(default_factory=dict)
    """``evmesh_status``"""
    consensus: Mapping[str, Any] = field(default_factory=dict)
    """``evmesh_consensus``"""
    answer_ms: float = 0.0
    """The time that the answer took."""

    @property
    def answers(self) -> bool:
        """Whether the node answered."""
        return bool(self.status)

    def number(self, mark: str) -> int:
        """Number of its head, safe or finalized block, or latest decision; -1 while it does not answer."""
        return int(self.status[mark]["number"], 16) if self.status else -1

    def hash(self, mark: str) -> str:
        """The hash of that block; empty if it does not answer."""
        return str(self.status[mark]["hash"]) if self.status else ""


@frozen
class Dispute:
    """A block that a node finds invalid, although nodes with at least half of the weight have it in their chains."""

    number: int
    why: str
    holders: tuple[str, ...]


@frozen
class Reports:
    """All nodes at one time."""

    engine: str
    block_time_ms: int
    nodes: Sequence[NodeReport]
    board: Board
    names: Mapping[str, str]
    """For each validator address (lower case) the name of its node."""
    taken_ms: int
    """The time on the nodes' clocks."""
    flaws: Mapping[str, Flaws] = field(default_factory=dict)
    """Seeded bugs and wrong clocks, by node."""
    times: Sequence[int] = ()
    """The timestamps of the newest blocks, the oldest first; empty unless requested."""
    running_ms: int | None = None
    """How long the oldest node process has been running, if known."""
    disputes: Mapping[str, Dispute] = field(default_factory=dict)
    """For each pos node that refuses a block of the others, the first such block."""

    @property
    def behind(self) -> list[str]:
        """The nodes that are further behind than the usual delay of a block (or decision) explains."""
        mark = self.progress_mark
        usual = 1 if ENGINES[self.engine].final_at_once else 2
        newest = max((report.number(mark) for report in self.answering), default=0)
        return [report.name for report in self.answering if report.number(mark) < newest - usual]

    @property
    def dissenters(self) -> list[str]:
        """The nodes that cannot follow the chain, because they or their execution clients find a block invalid."""
        return [
            report.name
            for report in self.answering
            if report.name in self.disputes
            or report.consensus.get("refusedDecision")
            or (report.consensus.get("executionClient") or {}).get("refuses")
        ]

    @property
    def best(self) -> NodeReport:
        """A node that is furthest ahead, if possible one whose clock is right."""
        mark = self.progress_mark
        return max(self.answering, key=lambda report: (report.number(mark), report.name not in self.flaws))

    @property
    def progress_mark(self) -> str:
        """The mark by which nodes are compared: the head, or with blocks on demand (heads can go back) the decision."""
        return "decided" if self.on_demand else "head"

    @property
    def on_demand(self) -> bool:
        """Whether blocks are made on demand. Then the nodes' decisions are compared."""
        return any("decided" in report.status for report in self.answering)

    def name_of_height(self, height: int) -> str:
        """What the engine votes on at this height. A decision is named so, because its number is not a block's."""
        return f"decision #{height}" if self.on_demand else f"#{height}"

    @property
    def mining(self) -> str:
        """With blocks on demand: ``demand``, ``interval`` or ``off``, as users have set it last. Else empty."""
        if not self.on_demand:
            return ""
        return str(self.best.status["decided"].get("mining", "demand"))  # nodes of earlier versions do not say it

    @property
    def pace_ms(self) -> int | None:
        """The average time between the last blocks, without the longest gap. None if there are too few blocks.

        Timestamps are whole seconds that increase with each block. So on chains with faster blocks they are ahead of
        the clock, and the result is None.
        """
        if len(self.times) < PACE_BLOCKS_MIN or self.block_time_ms < 1000:
            return None
        waits = sorted(later - earlier for earlier, later in pairwise(self.times))[:-1]
        return 1000 * sum(waits) // len(waits)

    @property
    def answering(self) -> list[NodeReport]:
        """The nodes that answered."""
        return [report for report in self.nodes if report.answers]

    def node(self, name: str) -> NodeReport:
        """The report of a node."""
        return next(report for report in self.nodes if report.name == name)

    def name_of(self, address: object) -> str:
        """The node of a validator, or a short form of its address."""
        text = str(address).lower()
        return self.names.get(text, text[:10])

    def weights(self) -> dict[str, int]:
        """The present voting weight of each node, from the first one that answered."""
        weights: dict[str, int] = {}
        for report in self.answering[:1]:
            slashed = [str(address).lower() for address in report.consensus.get("slashed") or ()]
            for validator in report.status.get("validators", []):
                name = self.name_of(validator["address"])
                weight = 0 if str(validator["address"]).lower() in slashed else int(validator["weight"])
                weights[name] = weights.get(name, 0) + weight
        return weights

    def cuts(self, source: str, target: str) -> ActiveFault | None:
        """The fault that cuts the link from ``source`` to ``target``, or None."""
        nodes = [report.name for report in self.nodes]
        for fault in self.board.of_group(Group.LINK):
            if (source, target) in cut_links(fault.action, nodes):
                return fault
        return None

    def spoils(self, source: str, target: str) -> ActiveFault | None:
        """The fault that delays or loses data from ``source`` to ``target``, or None."""
        nodes = [report.name for report in self.nodes]
        for fault in self.board.of_group(Group.LINK):
            if not cut_links(fault.action, nodes) and (source, target) in spoiled_links(fault.action, nodes):
                return fault
        return None


def take_reports(
    run: RunDirectory, timeout_seconds: float = 3.0, kept: Sequence[NodeClient] | None = None, times: bool = False
) -> Reports:
    """Ask all running nodes at the same time. ``kept``: clients for all nodes, which the caller closes.

    ``times``: also ask one of them for the timestamps of the newest blocks.
    """
    network = run.network()
    board, states = read_board(run.path), states_of(run)
    everyone = clients_of(network, timeout_seconds) if kept is None else kept
    clients = [client for client in everyone if states[client.name] == "running"]
    validators = {(node.validator or "").lower(): node.name for node in network.nodes}
    now_ms = time.time_ns() // 1_000_000
    taken_ms = now_ms + (network.clock_ahead_ms if run.is_forked else 0)
    records = filter(None, (run.record(client.name) for client in clients))
    running_ms = max((now_ms - record.started_ms for record in records), default=None)
    flaws = flaws_of(run)
    start = Reports(network.engine, network.block_time_ms, (), board, validators, taken_ms, flaws, (), running_ms)
    reports = heard(start, states, clients, times)
    for client in clients if kept is None else ():
        client.close()
    return reports


def heard(
    start: Reports, states: Mapping[str, str], clients: Sequence[NodeClient], times: bool, ask: Ask = ask_all
) -> Reports:
    """A copy of ``start`` with the answers of the nodes. ``states``: running, paused or stopped, by node."""
    answers = dict(zip((client.name for client in clients), ask(clients, _ask), strict=True))
    reports, names = [], dict(start.names)
    for name, state in states.items():
        answer = answers.get(name)
        if isinstance(answer, tuple):
            status, consensus, answer_ms = answer
            reports.append(NodeReport(name, "running", status, consensus, answer_ms))
            names |= {str(key).lower(): name for key in consensus.get("keys") or (consensus.get("validator"),) if key}
        else:
            reports.append(NodeReport(name, "not answering" if state == "running" else state))
    answered = replace(start, nodes=reports, names=names)
    answered = replace(answered, disputes=_disputes(answered, clients, ask))
    if times and answered.answering:
        best = next(client for client in clients if client.name == answered.best.name)
        answered = replace(answered, times=_newest_times(best, answered.best.number("head")))
    return answered


def _disputes(reports: Reports, clients: Sequence[NodeClient], ask: Ask) -> dict[str, Dispute]:
    """Ask all nodes whether their chains have the refused blocks. A liar's block is no dispute: most refuse it."""
    refused = [(node.name, block) for node in reports.answering for block in node.consensus.get("refusedBlocks", ())]
    if not refused:
        return {}
    calls = [("evmesh_stateRoots", [hex(number)] * 2) for number in sorted({block["number"] for _, block in refused})]
    clients = [client for client in clients if reports.node(client.name).answers]
    holders: dict[str, list[str]] = {}
    for client, outcomes in zip(clients, ask(clients, lambda one: one.batch_outcomes(calls)), strict=True):
        for marks in outcomes if isinstance(outcomes, list) else ():
            for mark in marks if isinstance(marks, list) else ():  # an error, if the node's chain is shorter
                holders.setdefault(mark["hash"], []).append(client.name)
    weights = reports.weights()
    disputes: dict[str, Dispute] = {}
    for name, block in refused:
        names = tuple(holders.get(block["hash"], ()))
        if names and 2 * sum(weights.get(holder, 0) for holder in names) >= sum(weights.values()):
            disputes.setdefault(name, Dispute(block["number"], block["why"], names))
    return disputes


def _newest_times(client: NodeClient, head: int) -> tuple[int, ...]:
    # the timestamp of block 0 comes from the genesis file and can be very old
    try:
        marks = client.call("evmesh_stateRoots", hex(max(1, head - PACE_BLOCKS)), hex(head)) if head else []
    except Failure:
        return ()
    return tuple(int(mark["timestamp"], 16) for mark in marks)


def _ask(client: NodeClient) -> tuple[dict[str, Any], dict[str, Any], float]:
    began = time.monotonic_ns()
    status, consensus = client.batch([("evmesh_status", []), ("evmesh_consensus", [])])
    return status, consensus, (time.monotonic_ns() - began) / 1_000_000


def braced(names: Iterable[str]) -> str:
    """``{n0,n1}``."""
    return "{" + ",".join(names) + "}"


def listed(names: Iterable[str]) -> str:
    """Such as ``n0, n1 and n2``."""
    known = list(names)
    return known[0] if len(known) == 1 else ", ".join(known[:-1]) + f" and {known[-1]}" if known else "nobody"
