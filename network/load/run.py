"""Runs a load: prepares accounts and contracts, sends transactions, watches all nodes, and makes the report."""

from __future__ import annotations

import asyncio
import contextlib
import time
from bisect import bisect_right
from collections.abc import AsyncIterator, Callable, Sequence
from itertools import accumulate
from typing import Any, Final

from evmesh.network.accounts import Account
from evmesh.network.load.chain_watch import ChainWatch, SeenBlock
from evmesh.network.load.generator import (
    BATCH_CALLS,
    Generator,
    LoadClient,
    Pace,
    Refused,
    Shot,
    Target,
    Unreachable,
    open_session,
)
from evmesh.network.load.report import Report, make_report
from evmesh.network.load.workloads import Draw

LOOK_SECONDS: Final = 0.1
REPEAT_SECONDS: Final = 1.0
OTHER_NODES_SECONDS: Final = 5.0
"""How long to wait for the other nodes when all transactions are final on one."""
BATCH_RECEIPTS: Final = 1_000
"""A request asks for at most so many receipts, unless one block has more."""

ShowCount = Callable[[str, int], None]
"""Called with the progress: ``sent`` or ``final``, and the number so far."""


async def carry_out(
    targets: Sequence[Target],
    senders: Sequence[Account],
    draws: Sequence[tuple[str, Draw]],
    chain_id: int,
    pace: Pace,
    settle_seconds: float,
    report: ShowCount = lambda what, count: None,
    on_begin: Callable[[], None] = lambda: None,
    on_end: Callable[[Report], None] = lambda result: None,
) -> Report:
    """Send the load and wait until all is final, or until nothing has become final for ``settle_seconds``.

    ``on_end`` gets the report, also if the load is cancelled or fails.
    """
    async with open_session() as session:
        clients = [LoadClient(session, target) for target in targets]
        watches = [ChainWatch(client) for client in clients]
        generator = Generator(clients, senders, draws, chain_id, pace)
        failed, unchecked = None, 0
        try:
            async with _watching(generator, watches):
                await generator.run(lambda count: report("sent", count), on_begin)
                await _settle(generator.shots, watches, settle_seconds, report)
            failed, unchecked = await _check_receipts(clients, watches, generator.shots)
        finally:
            result = make_report(generator.shots, watches, generator.began, pace.per_second, failed, unchecked)
            on_end(result)
        return result


@contextlib.asynccontextmanager
async def _watching(generator: Generator, watches: Sequence[ChainWatch]) -> AsyncIterator[None]:
    """Follow the chains, and send lost transactions again, during the block."""
    tasks = [asyncio.create_task(watch.run()) for watch in watches]
    tasks.append(asyncio.create_task(_repeat_lost(generator, watches)))
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        for task in tasks:
            with contextlib.suppress(asyncio.CancelledError):
                await task


async def _repeat_lost(generator: Generator, watches: Sequence[ChainWatch]) -> None:
    while True:
        await asyncio.sleep(REPEAT_SECONDS)
        await generator.repeat_lost(lambda transaction: any(transaction in watch.included for watch in watches))


async def _settle(shots: Sequence[Shot], watches: Sequence[ChainWatch], seconds: float, report: ShowCount) -> None:
    wanted = [shot.hash for shot in shots if shot.acknowledged is not None]
    not_final = dict.fromkeys(watches, wanted)
    best, since = -1, time.monotonic()
    while True:
        not_final = {watch: [tx for tx in hashes if tx not in watch.final] for watch, hashes in not_final.items()}
        # ignore unreachable nodes: what is final on one honest node is final
        count = len(wanted) - min(map(len, not_final.values()))
        report("final", count)
        if count > best:
            best, since = count, time.monotonic()
        patience = min(seconds, OTHER_NODES_SECONDS) if count == len(wanted) else seconds
        if not any(not_final.values()) or time.monotonic() - since > patience:
            return
        await asyncio.sleep(LOOK_SECONDS)


async def _check_receipts(
    clients: Sequence[LoadClient], watches: Sequence[ChainWatch], shots: Sequence[Shot]
) -> tuple[int, int]:
    """Count the transactions in blocks that have failed, and those for which no node returns a receipt."""
    unread = {shot.hash for shot in shots if any(shot.hash in watch.included for watch in watches)}
    failed = 0
    for client, watch in sorted(zip(clients, watches, strict=True), key=lambda pair: -len(pair[1].included)):
        blocks = [block for block in watch.blocks.values() if not unread.isdisjoint(block.transactions)]
        async for receipt in _receipts(client, blocks):
            if receipt["transactionHash"] in unread:
                unread.remove(receipt["transactionHash"])
                failed += receipt["status"] != "0x1"
    return failed, len(unread)


async def _receipts(client: LoadClient, blocks: Sequence[SeenBlock]) -> AsyncIterator[dict[str, Any]]:
    """The receipts of the blocks, as far as the node returns them."""
    done = 0
    while batch := _batch_of(blocks[done : done + BATCH_CALLS]):
        try:
            answers = await client.call_each("eth_getBlockReceipts", [[hex(block.number)] for block in batch])
        except Unreachable:
            return
        except Refused:
            answers = [None]
        for answer in answers:
            for receipt in answer or ():
                yield receipt
        done += len(answers)


def _batch_of(blocks: Sequence[SeenBlock]) -> Sequence[SeenBlock]:
    """The first blocks that have at most BATCH_RECEIPTS transactions together, or a single larger one."""
    totals = list(accumulate(len(block.transactions) for block in blocks))
    return blocks[: max(1, bisect_right(totals, BATCH_RECEIPTS))]
