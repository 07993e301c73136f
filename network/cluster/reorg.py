"""Causes a real reorganisation: splits the network, lets both sides make blocks, and heals it.

The nodes are not changed for this. The fork choice makes one side replace its blocks.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from evmesh.network.client import NodeClient
from evmesh.network.cluster import companion, fault_hands
from evmesh.network.cluster.aftermath import POLL_SECONDS, Aftermath, Loss, settled
from evmesh.network.cluster.branch_watch import BranchWatch, fork_of, watch
from evmesh.network.cluster.fault_board import change_board
from evmesh.network.cluster.observer import clients_of, finality_seconds
from evmesh.network.cluster.reports import Reports, braced, listed
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure, TimedOut
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.patience import patient
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import ENGINES

SLOTS_PER_BLOCK: Final = 12
"""A side with half of the proposers needs two slots per block on average, and more with bad luck."""
SETTLE_SECONDS: Final = 90.0


@frozen
class Reorg:
    """The result of the split."""

    losers: tuple[str, ...]
    """The nodes of the side that has replaced its blocks."""
    loss: Loss
    """These blocks."""
    after: Aftermath

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        after = self.after.to_json()
        return {
            "fork_number": self.loss.fork_number,
            "depth": self.loss.depth,
            "losers": self.losers,
            "dropped": self.loss.dropped,
            **{name: after[name] for name in ("finalized", "seconds", "gone", "changed")},
        }


def check_depth(reports: Reports, depth: int) -> None:
    """Check that a reorganisation of this depth is possible. Raises BadInput with the reason."""
    if ENGINES[reports.engine].final_at_once:
        raise BadInput(
            f"with engine {reports.engine} every block is final at once, so no block can be replaced",
            "engine pos has branches: evmesh up --consensus pos",
        )
    if not all(report.answers for report in reports.nodes):
        silent = listed(report.name for report in reports.nodes if not report.answers)
        raise Failure(f"{silent} cannot be reached, but both sides must build blocks", "evmesh why says what is wrong")
    if len(reports.nodes) < 2:
        raise BadInput("a single node cannot have branches", "start more: evmesh up --nodes 4")
    head = min(report.number("head") for report in reports.answering)
    final = max(report.number("finalized") for report in reports.answering)
    behind = [report.name for report in reports.answering if report.number("head") < final]
    if behind:
        raise Failure(
            f"{listed(behind)} must catch up first: #{final} is final, and the lowest head is #{head}",
            "evmesh why says what keeps it back",
        )
    if depth > head - final:
        blocks = "block" if head - final == 1 else f"{head - final} blocks"
        raise BadInput(
            f"#{final} is final, so only the {blocks} above it can be replaced, {depth} were asked for",
            f"try evmesh reorg --depth {head - final}" if head > final else "wait for the next block",
        )


def sides_of(reports: Reports) -> tuple[list[str], list[str]]:
    """Two groups of nodes with nearly the same weight, so that neither can finalize alone, if that is possible."""
    weights = reports.weights()
    ordered = sorted((report.name for report in reports.nodes), key=lambda name: -weights.get(name, 0))
    left: list[str] = []
    right: list[str] = []
    for name in ordered:
        lighter = left if sum(weights.get(n, 0) for n in left) <= sum(weights.get(n, 0) for n in right) else right
        lighter.append(name)
    return sorted(left), sorted(right)


def bring_about(
    run: RunDirectory, sides: tuple[Sequence[str], Sequence[str]], depth: int, say: Callable[[str], None]
) -> Reorg:
    """Split, wait until both sides have ``depth`` blocks, heal, and wait for a final block. Raises TimedOut."""
    network = run.network()
    clients = {client.name: client for client in clients_of(network, 5.0)}
    cut = FaultAction(0, "partition", tuple(sides[0]), {"others": tuple(sides[1])})
    split = " | ".join(map(braced, sides))
    try:
        try:
            _, board = change_board(run.path, lambda board: board.with_fault(cut, f"partition {split} (reorg)"))
            companion.apply(run, board)
            say(f"split: {split}")
            deadline = time.monotonic() + patient(depth * SLOTS_PER_BLOCK * network.block_time_ms / 1000 + 30)
            branches = _build(run, clients, sides, depth, deadline)
        finally:  # heal the network even after an error
            _, board = change_board(run.path, lambda board: board.without(lambda fault: fault.action == cut))
            fault_hands.carry_out(run, board)
        built = (f"{braced(side)} has built {branches.length(side[0])}" for side in sides)
        say(f"blocks on #{branches.fork}: {', '.join(built)}; healed")
        after = settled(branches, patient(finality_seconds(branches.clients[0], SETTLE_SECONDS)))
        deepest = max(after.losses, key=lambda loss: loss.depth, default=Loss((), branches.fork, ()))
        losers = next((tuple(side) for side in sides if side[0] in deepest.nodes), ())
        return Reorg(losers, deepest, after)
    finally:
        for client in clients.values():
            client.close()


def _build(
    run: RunDirectory,
    clients: dict[str, NodeClient],
    sides: tuple[Sequence[str], Sequence[str]],
    depth: int,
    deadline: float,
) -> BranchWatch:
    """Wait until both sides have made so many blocks. Returns all nodes with their branches."""
    first = [clients[side[0]] for side in sides]
    while True:
        companion.require_not_stopped(run)
        fork = fork_of(first)
        if fork is not None and all(client.block_number() - fork >= depth for client in first):
            branches = watch(list(clients.values()))
            if branches is not None:
                return branches
        if time.monotonic() > deadline:
            raise TimedOut(f"the two sides did not build {depth} blocks each in time", "evmesh tree shows their blocks")
        time.sleep(POLL_SECONDS)
