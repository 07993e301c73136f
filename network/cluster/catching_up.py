"""Tells which node is further ahead, and waits until a restarted node has caught up, which can take minutes."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from evmesh.network.client import NodeClient, ask_all
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.failures import TimedOut
from evmesh.network.patience import patient
from evmesh.node.primitives.frozen import frozen

STALL_SECONDS: Final = 60.0
"""Without a limit from the caller, the wait ends if the node has not come closer to the others in this time."""


@frozen
class Measure:
    """A number that tells which of two nodes is further ahead."""

    unit: str
    of: Callable[[NodeClient], int]


BLOCKS: Final = Measure("block", lambda client: client.block_number())
DECISIONS: Final = Measure("decision", lambda client: int(client.call("evmesh_status")["decided"]["number"], 16))
"""For networks with blocks on demand. There users can change the state without a block, and the head can go back."""


def measure_for(node: NodeClient) -> Measure:
    """The measure for the network of this node. Raises Failure."""
    return DECISIONS if "decided" in node.call("evmesh_status") else BLOCKS


def highest_head(clients: Sequence[NodeClient], measure: Measure = BLOCKS) -> int | None:
    """The number of the newest block or decision on these nodes. None if none of them answers."""
    return max((answer for answer in ask_all(clients, measure.of) if isinstance(answer, int)), default=None)


def wait_caught_up(
    node: NodeClient,
    others: Sequence[NodeClient],
    first: int,
    head: int,
    seconds: float | None,
    report: Callable[[int], None],
    watch: Callable[[], None] = lambda: None,
    measure: Measure = BLOCKS,
) -> int:
    """Wait until ``node`` has synced from block or decision ``first`` to ``head``. Raises TimedOut.

    Without ``seconds`` it waits as long as the node gains on the ``others``. A rising head would not be enough, because
    a ``pos`` node that is cut off makes blocks of its own. ``watch`` runs before each poll and may raise; ``report``
    gets the number that the node has reached.

    The others make more blocks meanwhile. It also waits for those, again and again while they become fewer. Returns the
    last number that the node has reached in this way.
    """
    number, began = first, time.monotonic()

    def arrived(goal: int) -> bool:
        nonlocal number
        watch()
        number = measure.of(node)
        report(number)
        return number >= goal

    def wait_for(goal: int, limit: float) -> None:
        behind = goal - number
        while True:
            try:
                return wait_until(lambda: arrived(goal), limit, "")
            except TimedOut:
                where = f"{node.name} runs, but is at {measure.unit} #{number} of #{goal}"
                if seconds is not None:
                    hint = "evmesh status shows its head; without --timeout, restart waits as long as it catches up"
                    raise TimedOut(f"{where} after {patient(limit):g} s", hint) from None
                before, behind = behind, (highest_head(others, measure) or goal) - number
                if behind >= before:
                    hint = f"evmesh status shows the faults and its peers, evmesh logs {node.name} what it does"
                    raise TimedOut(f"{where} and has not come closer for {patient(limit):g} s", hint) from None

    wait_for(head, STALL_SECONDS if seconds is None else seconds)
    with suppress(TimedOut):  # the node has reached the number that the caller asked for
        while True:
            newest = highest_head(others, measure) or head
            if not 0 < newest - head < head - first:
                break
            wait_for(newest, STALL_SECONDS if seconds is None else began + seconds - time.monotonic())
            first, head = head, newest
    return head
