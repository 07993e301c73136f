"""Functions for faults that the commands and the page share: names of nodes, and the quorum after a split."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from evmesh.network.cluster import links
from evmesh.network.cluster.reports import braced, take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure
from evmesh.network.faults.kinds import Value
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.node.types.engines import ENGINES


def node_list(run: RunDirectory, text: str) -> tuple[str, ...]:
    """The nodes in ``n0,n1`` or ``all``, without duplicates. Raises BadInput, which lists the known ones."""
    if text == "all":
        return tuple(run.node_names())
    names = [name.strip() for name in text.split(",") if name.strip()]
    if not names:
        raise BadInput(f"{text!r} is not a node", f"the nodes are {', '.join(run.node_names())}")
    return tuple(dict.fromkeys(run.node(name).name for name in names))


def check_sides(run: RunDirectory, sides: Sequence[Sequence[str]], bridges: Sequence[str] = ()) -> None:
    """Check that each node is in one group, or a bridge between both. Raises BadInput."""
    named = [name for side in sides for name in side] + list(bridges)
    twice = [name for name in dict.fromkeys(named) if named.count(name) > 1]
    if twice:
        raise BadInput(f"{twice[0]} is in two groups", f"a node that hears both sides is a bridge: --bridge {twice[0]}")
    missing = [name for name in run.node_names() if name not in named]
    if missing:
        raise BadInput(
            f"the groups leave out {', '.join(missing)}",
            f"put every node into a group, or use --bridge {','.join(missing)}",
        )


def action(kind: str, targets: Iterable[str] = (), **parameters: Value) -> FaultAction:
    """A fault that starts now. Raises BadPlan."""
    return FaultAction(0, kind, tuple(targets), parameters)


def require_links(run: RunDirectory) -> links.Wiring:
    """The network's links. Raises Failure if its nodes are not connected through the proxy."""
    wiring = links.Wiring.read(run.path)
    if wiring is None:
        nodes = run.node_names()
        if len(nodes) < 2:
            raise Failure(f"network {run.name} has one node, so there are no links", "start more: evmesh up --nodes 4")
        raise Failure(
            f"the nodes of network {run.name} dial each other directly, so its links cannot be changed",
            "start a new network: evmesh up",
        )
    return wiring


def weights_of(run: RunDirectory) -> dict[str, int]:
    """The present voting weight of each node, from a running node. Empty if none answers."""
    weights = take_reports(run, 2.0).weights()
    return {name: weights.get(name, 0) for name in run.node_names()} if weights else {}


def quorum_words(run: RunDirectory, sides: Sequence[Sequence[str]]) -> str:
    """Which side of a split can continue: ``quorum 3 of 4: neither side can finalize``."""
    weights = weights_of(run)
    total = sum(weights.values())
    if not total:
        return ""
    quorum = ENGINES[run.network().engine].quorum(total)
    able = [side for side in sides if sum(weights.get(name, 0) for name in side) >= quorum]
    if able:
        verdict = " and ".join(braced(side) for side in able) + " can go on finalizing"
    else:
        verdict = "neither side can finalize" if len(sides) == 2 else "no side can finalize"
    return f"quorum {quorum} of {total}: {verdict}"
