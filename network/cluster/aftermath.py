"""The effects of healing a split: replaced blocks, and what happened to their transactions."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Any, Final

from evmesh.network.client import NodeClient, ask_all
from evmesh.network.cluster.branch_watch import BATCH, BranchWatch, Result, result_of
from evmesh.network.cluster.reports import listed
from evmesh.network.failures import TimedOut
from evmesh.node.primitives.frozen import frozen

POLL_SECONDS: Final = 0.2
AGAIN_POLL_SECONDS: Final = 1.0
AGAIN_SECONDS: Final = 20.0
"""How long to wait until a transaction that returned to the pools is in a block again, to show its new result."""
PENDING: Final = "pending again"
LINES_MAX: Final = 10
"""The report names at most so many transactions of each kind, because a split under load replaces thousands."""


@frozen
class Loss:
    """Blocks that some nodes have replaced, the same on each."""

    nodes: tuple[str, ...]
    fork_number: int
    dropped: tuple[str, ...]
    """The hashes, the lowest block first."""

    @property
    def depth(self) -> int:
        """The number of replaced blocks."""
        return len(self.dropped)


@frozen
class Changed:
    """A transaction with one result in a replaced block, and another one in its present block."""

    hash: str
    before: Result
    after: Result

    def __str__(self) -> str:
        before, after = self.before, self.after
        differences = []
        if before.succeeded != after.succeeded:
            differences.append("succeeded, now fails" if before.succeeded else "failed, now succeeds")
        elif before.logs != after.logs:
            differences.append("other logs")
        if before.contract != after.contract:
            differences.append(f"contract at {after.contract}, was {before.contract}")
        if before.gas_used != after.gas_used:
            differences.append(f"gas {before.gas_used}, now {after.gas_used}")
        return f"#{before.block} to #{after.block}: {', '.join(differences)}"


@frozen
class Aftermath:
    """All effects. ``gone``: transactions that are no longer in the chain, with the reason."""

    losses: tuple[Loss, ...]
    gone: tuple[tuple[str, str], ...]
    changed: tuple[Changed, ...]
    finalized: int
    """The highest final block, which is the same on all nodes that answered."""
    seconds: float
    """The time from healing to that block."""

    @property
    def waits(self) -> bool:
        """Whether a transaction will be in a block again soon."""
        return any(why == PENDING for _, why in self.gone)

    def lines(self) -> list[str]:
        """The description for users."""
        losses = [
            f"reorg on {listed(loss.nodes)}: depth {loss.depth}, from #{loss.fork_number + 1} on"
            for loss in self.losses
        ]
        return losses + self.transaction_lines()

    def transaction_lines(self) -> list[str]:
        """The lines about transactions."""
        lines = []
        for why in dict.fromkeys(why for _, why in self.gone):
            dropped = [f"{transaction} ({why})" for transaction, reason in self.gone if reason == why]
            lines += _first_lines("dropped", dropped, f"({why})")
        return lines + _first_lines("another result", [f"{one.hash} ({one})" for one in self.changed], "transactions")

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        content = asdict(self)
        for loss, dropped in zip(content["losses"], self.losses, strict=True):
            loss["depth"] = dropped.depth
        content["gone"] = [{"hash": transaction, "why": why} for transaction, why in self.gone]
        for entry, changed in zip(content["changed"], self.changed, strict=True):
            entry["what"] = str(changed)
        return content


def _first_lines(label: str, items: list[str], kind: str) -> list[str]:
    rest = [f"{len(items) - LINES_MAX:,} more {kind}; --json lists all"] if len(items) > LINES_MAX else []
    return [f"{label}: {item}" for item in items[:LINES_MAX] + rest]


def settled(branches: BranchWatch, timeout: float) -> Aftermath:
    """Wait until all nodes have a final block above the fork, and transactions of replaced blocks are in blocks again.

    Raises TimedOut with what is known by then.
    """
    began = time.monotonic()
    while True:
        branches.look()
        answers = ask_all(branches.clients, lambda client: client.block_number("finalized"))
        finalized = min(answer if isinstance(answer, int) else -1 for answer in answers)
        passed = time.monotonic() - began
        # heights are not enough: on a development network, the two sides can have different final blocks
        if finalized > branches.fork and branches.on_one_branch():
            break
        if passed > timeout:
            so_far = outcome(branches, finalized, passed)
            raise TimedOut(
                "the nodes did not finalize a common block in time",
                "evmesh why not-finalized",
                so_far.lines(),
                after=so_far.to_json(),
            )
        time.sleep(POLL_SECONDS)
    after = outcome(branches, finalized, passed)
    while after.waits and time.monotonic() - began < min(timeout, passed + AGAIN_SECONDS):
        time.sleep(AGAIN_POLL_SECONDS)
        branches.look()
        after = outcome(branches, finalized, passed)
    return after


def outcome(branches: BranchWatch, finalized: int, seconds: float) -> Aftermath:
    """Compare the previous and the present chain of each node."""
    losses: dict[tuple[int, tuple[str, ...]], list[str]] = {}
    for client in branches.clients:
        left = branches.left(client.name)
        if left:
            losses.setdefault((min(left) - 1, tuple(left.values())), []).append(client.name)
    results = {
        result.hash: result for _, dropped in losses for block in dropped for result in branches.results.get(block, ())
    }
    gone, changed = _compared(branches, list(results.values()))
    return Aftermath(
        tuple(Loss(tuple(names), fork, dropped) for (fork, dropped), names in losses.items()),
        tuple(gone),
        tuple(changed),
        finalized,
        seconds,
    )


def _effects(result: Result) -> tuple[object, ...]:
    return result.succeeded, result.gas_used, result.contract, result.logs


def _compared(branches: BranchWatch, results: Sequence[Result]) -> tuple[list[tuple[str, str]], list[Changed]]:
    """Transactions that are in no block, with the reason, and those whose result has changed."""
    client = branches.clients[0]
    present = branches.present(client.name)  # asking for all receipts would make the node decode blocks again and again
    unknown = [result for result in results if result.hash not in present]
    receipts = _answers(client, "eth_getTransactionReceipt", [[result.hash] for result in unknown])
    for result, receipt in zip(unknown, receipts, strict=True):
        if receipt is not None:
            transaction = {"hash": result.hash, "from": result.sender, "nonce": hex(result.nonce)}
            present[result.hash] = result_of(transaction, receipt)
    gone, changed = [], []
    for before in results:
        after = present.get(before.hash)
        if after is None:
            gone.append(before)
        elif _effects(after) != _effects(before):
            changed.append(Changed(before.hash, before, after))
    return _why_gone(client, gone), changed


def _why_gone(client: NodeClient, gone: Sequence[Result]) -> list[tuple[str, str]]:
    senders = list(dict.fromkeys(result.sender for result in gone))
    counts = _answers(client, "eth_getTransactionCount", [[sender, "latest"] for sender in senders])
    nonces = {sender: int(count, 16) for sender, count in zip(senders, counts, strict=True)}
    found = _answers(client, "eth_getTransactionByHash", [[result.hash] for result in gone])
    reasons = []
    for result, tx in zip(gone, found, strict=True):
        if tx is not None:  # it is in the pool, or has just got into a block; ``settled`` then looks again
            reasons.append((result.hash, PENDING))
        else:
            reasons.append((result.hash, "nonce reused" if nonces[result.sender] > result.nonce else "in no pool"))
    return reasons


def _answers(client: NodeClient, method: str, calls: Sequence[list[str]]) -> Iterator[Any]:
    """Yield the result of the method for each list of parameters."""
    for start in range(0, len(calls), BATCH):
        yield from client.batch([(method, parameters) for parameters in calls[start : start + BATCH]])
