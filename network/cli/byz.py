"""``byz``: makes a node lie, and shows whether the others detect it."""

from __future__ import annotations

import time

import click

from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import Number, Seconds
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output
from evmesh.network.cluster import fault_words, lies
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.observer import running_clients
from evmesh.network.cluster.reports import listed, take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.faults.kinds import BYZANTINE


@click.command(
    epilog="""\b
Examples:
  evmesh byz n2 equivocate   two different blocks for one turn, each sent to some nodes
  evmesh byz n2 silent       it does not vote
  evmesh byz n2 twins        a second node with the same key
  evmesh byz n2 honest       end all lies
Kinds: equivocate, double-vote, surround-vote (pos), wrong-root, invalid-tx, withhold, silent, stale-replay,
amnesia, twins, honest; the long names of the fault vocabulary work, too.
""",
)
@click.argument("node", shell_complete=node_names)
@click.argument("kind")
@click.option(
    "--share",
    type=Number(0, 1),
    default=1.0,
    show_default=True,
    help="The share of occasions on which it lies.",
)
@click.option("--wait", type=Seconds(min=0), default=10.0, show_default=True, help="Seconds to wait for evidence.")
@click.option("--peers", metavar="NODES", help="With twins: the twin's peers, despite partitions (default: half).")
@on_network()
def byz(run: RunDirectory, out: Output, node: str, kind: str, share: float, wait: float, peers: str | None) -> None:
    """Replace a node by a lying program with the same database and key. Other nodes may convict it."""
    name = lies.named(run, node, kind)
    if peers is not None and name != "twins":
        raise BadInput("--peers goes with twins only", f"for example: evmesh byz {node} twins --peers n0")
    dialled = [peer for peer in fault_words.node_list(run, peers) if peer != node] if peers else []
    weights = fault_words.weights_of(run)
    lies.check_heeded(node, name, weights)
    known = _evidence(run, node)
    began = time.monotonic()
    lies.tell(run, node, name, share, dialled)
    lying = [name for name in run.node_names() if any(read_board(run.path).on_node(name, lie) for lie in BYZANTINE)]
    danger = _danger(weights, lying)
    seen = _wait_evidence(run, node, known, began + wait) if name in lies.CONVICTING else []
    words = f"{node} is honest again" if name == lies.HONEST else f"{node} lies: {name}"
    if name in lies.CONVICTING:
        words += f"; evidence seen by {listed(seen)}" if seen else f"; no evidence yet after {wait:g} s"
    out.line(words)
    if danger:
        out.line(danger)
    out.document({"node": node, "kind": name, "lying": lying, "evidence_seen_by": seen, "warning": danger or None})


def _danger(weights: dict[str, int], lying: list[str]) -> str:
    total, held = sum(weights.values()), sum(weights.get(name, 0) for name in lying)
    if not total or 3 * held < total:
        return ""
    hold = "holds" if len(lying) == 1 else "hold"
    return f"{listed(lying)} {hold} {held} of {total} votes, a third or more: consensus guarantees nothing"


def _evidence(run: RunDirectory, node: str) -> dict[str, int]:
    """The number of pieces of evidence against a node that each other node has."""
    reports = take_reports(run)
    return {
        report.name: sum(
            reports.name_of(evidence["validator"]) == node for evidence in report.consensus.get("evidence") or ()
        )
        for report in reports.answering
        if report.name != node
    }


def _wait_evidence(run: RunDirectory, node: str, known: dict[str, int], deadline: float) -> list[str]:
    """The nodes with new evidence against the node. Waits until all have it, or until the deadline."""
    while True:
        seen = [name for name, count in _evidence(run, node).items() if count > known.get(name, 0)]
        if all(client.name in (node, *seen) for client in running_clients(run)) or time.monotonic() > deadline:
            return seen
        time.sleep(0.2)
