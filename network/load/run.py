"""Runs a load: prepares accounts and contracts, sends transactions, watches all nodes, and makes the report."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any, Final

from evmesh.network.accounts import Account
from evmesh.network.load.chain_watch import ChainWatch
from evmesh.network.load.generator import Generator, LoadClient, Pace, Refused, Shot, Target, Unreachable, open_session
from evmesh.network.load.report import Report, make_report
from evmesh.network.load.workloads import Draw

LOOK_SECONDS: Final = 0.1
REPEAT_SECONDS: Final = 1.0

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
        failed = None
        try:
            async with _watching(generator, watches):
                await generator.run(lambda count: report("sent", count), on_begin)
                await _settle(generator.shots, watches, settle_seconds, report)
            failed = await _failed(clients, watches, generator.shots)
        finally:
            result = make_report(generator.shots, watches, generator.began, pace.per_second, failed)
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
    best, since = -1, time.monotonic()
    while True:
        # ignore unreachable nodes: what is final on one honest node is final
        count = max((sum(transaction in watch.final for transaction in wanted) for watch in watches), default=0)
        report("final", count)
        if count > best:
            best, since = count, time.monotonic()
        if all(all(transaction in watch.final for transaction in wanted) for watch in watches):
            return
        alive = [watch for watch in watches if watch.finalized == max(other.finalized for other in watches)]
        if count == len(wanted) and time.monotonic() - since > min(seconds, 5.0) and alive:
            return
        if time.monotonic() - since > seconds:
            return
        await asyncio.sleep(LOOK_SECONDS)


async def _failed(clients: Sequence[LoadClient], watches: Sequence[ChainWatch], shots: Sequence[Shot]) -> int:
    """The number of transactions with a failed receipt."""
    names = dict.fromkeys(shot.hash for shot in shots)
    place = max(range(len(watches)), key=lambda index: len(watches[index].included))
    count = 0
    for block in watches[place].blocks.values():
        if any(transaction in names for transaction in block.transactions):
            with contextlib.suppress(Unreachable, Refused):
                receipts: list[dict[str, Any]] = await clients[place].call("eth_getBlockReceipts", hex(block.number))
                count += sum(
                    receipt["transactionHash"] in names and receipt["status"] != "0x1" for receipt in receipts or ()
                )
    return count
