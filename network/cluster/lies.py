"""The lies of nodes with their short names, and the checks whether a node can tell them. Commands and page use this."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from evmesh.network.cluster import byzantine, fault_hands, fault_words
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure
from evmesh.network.faults.kinds import lie_named, lies_under
from evmesh.node.types.engines import ENGINES

HONEST: Final = "honest"
CONVICTING: Final = ("equivocating-proposer", "double-vote", "surround-vote", "twins")
"""The lies with two contradicting signed messages as evidence."""


def named(run: RunDirectory, node: str, kind: str) -> str:
    """The full name of a lie, or ``honest``. Raises BadInput if this node cannot tell it."""
    entry = run.node(node)
    name = lie_named(kind, HONEST)
    if name == HONEST:  # also for a follower, because evmesh inject can make one lie
        return name
    if entry.validator is None:
        raise BadInput(f"{node} is not a validator, so it signs no messages", "choose another node")
    engine = ENGINES[run.network().engine]
    if name not in lies_under(engine):
        raise BadInput("only engine pos has surround votes", "start one with: evmesh up --consensus pos")
    if engine.alone:
        raise BadInput("a single node cannot lie to others", "start more: evmesh up --nodes 4")
    return name


def check_heeded(node: str, name: str, weights: Mapping[str, int]) -> None:
    """Raises Failure if the lie would have no effect, because the node has no vote any more."""
    if name != HONEST and weights and not weights.get(node):
        raise Failure(f"{node} has lost its vote after a conviction, so its lies have no effect", "choose another node")


def tell(run: RunDirectory, node: str, name: str, share: float = 1.0, twin_peers: Sequence[str] = ()) -> None:
    """Make the node lie from now on, on a share of occasions. ``honest`` ends all lies. Raises Failure."""
    if name == HONEST:
        fault_hands.end_lies(run, node)
        return
    parameters = {} if name in byzantine.BY_PROCESS else {"share": share}
    fault_hands.begin_lie(run, fault_words.action(name, (node,), **parameters), twin_peers)
