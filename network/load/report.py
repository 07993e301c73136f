"""The results of a load: latencies from the planned time of each transaction, throughput, and values for each node.

All values are in milliseconds or per second. A transaction counts as included when the node that got it has it in a
block (or another node if that one is gone), and as final when the block is final on that node.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, field
from typing import Any, Final

from evmesh.network.load.chain_watch import ChainWatch
from evmesh.network.load.generator import Shot
from evmesh.network.load.workloads import FEES
from evmesh.node.primitives.frozen import frozen

QUANTILES: Final = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99}
LATE_MS: Final = 50.0
"""If more than one in a hundred transactions starts later than this, the machine was too slow for the load."""


@frozen
class Latency:
    """In milliseconds; all None without measurements."""

    count: int = 0
    mean: float | None = None
    p50: float | None = None
    p90: float | None = None
    p95: float | None = None
    p99: float | None = None
    max: float | None = None

    @classmethod
    def of(cls, seconds: Sequence[float]) -> Latency:
        """The latencies of these measurements."""
        if not seconds:
            return cls()
        ordered = sorted(seconds)
        quantiles = {name: round(1000 * quantile(ordered, share), 1) for name, share in QUANTILES.items()}
        return cls(
            len(ordered), round(1000 * sum(ordered) / len(ordered), 1), max=round(1000 * ordered[-1], 1), **quantiles
        )


def quantile(ordered: Sequence[float], share: float) -> float:
    """The smallest measurement that is not exceeded by this share of all (nearest rank)."""
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


@frozen
class NodeShare:
    """The values of one node."""

    name: str
    submitted: int
    accepted: int
    included: int
    final: int
    submit_ms: Latency
    blocks: int
    undone: int
    head_transactions_per_s: float
    """The throughput of all transactions, in the blocks of this node."""
    gas_per_s: float
    unanswered: int


@frozen
class Second:
    """One second of the load, for the transactions that were due in it."""

    second: int
    due: int
    included: int
    """The number that appeared in a block during this second."""
    final: int
    included_p50_ms: float | None
    included_p95_ms: float | None
    final_p50_ms: float | None


@frozen
class Report:
    """The complete report."""

    kinds: tuple[str, ...]
    offered_per_s: float
    seconds: float
    sent: int
    accepted: int
    included: int
    final: int
    failed: int | None
    """The number that are in a block but failed. None if the load ended early."""
    lost: int | None
    """The number that were accepted but are in no block at the end. None if the load ended early."""
    resent: int
    """How often transactions were sent again. One transaction can count several times."""
    refusals: dict[str, int]
    included_per_s: float
    gas_per_s: float
    submit_ms: Latency
    included_ms: Latency
    final_ms: Latency
    start_late_ms: Latency
    nodes: tuple[NodeShare, ...]
    timeline: tuple[Second, ...] = field(repr=False)
    expensive_blocks: int = 0
    """The number of blocks whose base fee was higher than the load pays."""
    unchecked: int = 0
    """The number of transactions in blocks for which no node returned a receipt. ``failed`` does not count them."""

    @property
    def refused(self) -> int:
        """The number that the nodes rejected."""
        return self.sent - self.accepted

    @property
    def complete(self) -> bool:
        """Whether the load ran to its end."""
        return self.failed is not None

    @property
    def clean(self) -> bool:
        """Whether all transactions were accepted, succeeded and are final."""
        return self.final == self.sent and self.failed == 0

    @property
    def was_late(self) -> bool:
        """Whether the sender was too slow for the planned rate."""
        return (self.start_late_ms.p99 or 0.0) > LATE_MS

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        verdicts = {"complete": self.complete, "clean": self.clean, "sender_was_late": self.was_late}
        return asdict(self) | {"refused": self.refused} | verdicts


@frozen
class _Fate:
    shot: Shot
    included: float | None
    final: float | None


def make_report(
    shots: Sequence[Shot],
    watches: Sequence[ChainWatch],
    began: float,
    per_second: float,
    failed: int | None,
    unchecked: int = 0,
) -> Report:
    """Make the report from the sent transactions and the chains of the nodes.

    ``failed``: the number of receipts without success, or None if the load ended before it read them.
    """
    if failed is None:  # a transaction that still waits for its answer was not refused
        shots = [shot for shot in shots if shot.acknowledged is not None or shot.refusal]
    fates = [_Fate(shot, _seen(shot, watches, "included"), _seen(shot, watches, "final")) for shot in shots]
    accepted = [fate for fate in fates if fate.shot.acknowledged is not None]
    included = [fate for fate in accepted if fate.included is not None]
    final = [fate for fate in accepted if fate.final is not None]
    last = max((fate.included for fate in included if fate.included is not None), default=began)
    length = max(last - began, 0.001)
    # blocks after the last inclusion held nothing back, unless a transaction still waits
    waited_until = last if len(included) == len(accepted) else math.inf
    names = dict.fromkeys(shot.hash for shot in shots)
    # the kinds in the order of their first transaction
    kinds = tuple(dict.fromkeys(shot.kind for shot in shots))
    return Report(
        kinds=kinds,
        offered_per_s=per_second,
        seconds=round(length, 3),
        sent=len(shots),
        accepted=len(accepted),
        included=len(included),
        final=len(final),
        failed=failed,
        lost=None if failed is None else len(accepted) - len(included),
        resent=sum(shot.resent for shot in shots),
        refusals=dict(Counter(shot.refusal for shot in shots if shot.refusal).most_common()),
        included_per_s=round(len(included) / length, 1),
        gas_per_s=round(max((_gas(watch, names, began, last) for watch in watches), default=0) / length),
        submit_ms=Latency.of([fate.shot.acknowledged - fate.shot.due for fate in accepted if fate.shot.acknowledged]),
        included_ms=Latency.of([fate.included - fate.shot.due for fate in included if fate.included]),
        final_ms=Latency.of([fate.final - fate.shot.due for fate in final if fate.final]),
        start_late_ms=Latency.of([max(0.0, shot.started - shot.due) for shot in shots if shot.started]),
        nodes=tuple(_share(index, watch, fates, names, began, last, length) for index, watch in enumerate(watches)),
        timeline=tuple(_timeline(fates, began)),
        expensive_blocks=max((_count_expensive(watch, began, waited_until) for watch in watches), default=0),
        unchecked=unchecked,
    )


def _seen(shot: Shot, watches: Sequence[ChainWatch], what: str) -> float | None:
    times = [getattr(watch, what).get(shot.hash) for watch in watches]
    own: float | None = times[shot.node]
    return own if own is not None else min((time for time in times if time is not None), default=None)


def _gas(watch: ChainWatch, names: dict[str, None], began: float, last: float) -> int:
    """The gas of all blocks that have a transaction of the load."""
    return sum(
        block.gas_used
        for block in watch.blocks.values()
        if began <= block.seen <= last + 1 and any(transaction in names for transaction in block.transactions)
    )


def _count_expensive(watch: ChainWatch, began: float, until: float) -> int:
    return sum(
        began <= block.seen <= until and block.base_fee > FEES.max_fee_per_gas for block in watch.blocks.values()
    )


def _share(
    index: int,
    watch: ChainWatch,
    fates: Sequence[_Fate],
    names: dict[str, None],
    began: float,
    last: float,
    length: float,
) -> NodeShare:
    own = [fate for fate in fates if fate.shot.node == index]
    accepted = [fate for fate in own if fate.shot.acknowledged is not None]
    return NodeShare(
        name=watch.name,
        submitted=len(own),
        accepted=len(accepted),
        included=sum(name in watch.included for name in names),
        final=sum(name in watch.final for name in names),
        submit_ms=Latency.of([fate.shot.acknowledged - fate.shot.due for fate in accepted if fate.shot.acknowledged]),
        blocks=sum(block.seen >= began for block in watch.blocks.values()),
        undone=watch.undone,
        head_transactions_per_s=round(sum(name in watch.included for name in names) / length, 1),
        gas_per_s=round(_gas(watch, names, began, last) / length),
        unanswered=watch.failures,
    )


def _timeline(fates: Sequence[_Fate], began: float) -> list[Second]:
    moments = [time for fate in fates for time in (fate.shot.due, fate.included, fate.final) if time is not None]
    seconds = int(max(moments, default=began) - began) + 1
    due: list[list[_Fate]] = [[] for _ in range(seconds)]
    included, final = [0] * seconds, [0] * seconds
    for fate in fates:
        due[int(fate.shot.due - began)].append(fate)
        if fate.included is not None:
            included[max(0, int(fate.included - began))] += 1
        if fate.final is not None:
            final[max(0, int(fate.final - began))] += 1
    rows = []
    for second, own in enumerate(due):
        to_block = Latency.of([fate.included - fate.shot.due for fate in own if fate.included is not None])
        to_final = Latency.of([fate.final - fate.shot.due for fate in own if fate.final is not None])
        rows.append(Second(second, len(own), included[second], final[second], to_block.p50, to_block.p95, to_final.p50))
    return rows
