"""A task that waits is woken once; a ring that nobody hears is not kept."""

from __future__ import annotations

import asyncio

import pytest

from evmesh.node.runtime.wakeup import Wakeup


async def test_a_ring_wakes_the_task_that_waits_and_no_later_one() -> None:
    wakeup = Wakeup()
    wakeup.ring()
    waiting = asyncio.create_task(asyncio.wait_for(wakeup.wait(), None))
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert not waiting.done(), "the ring came before"
    wakeup.ring()
    wakeup.ring()
    await waiting


async def test_a_cancelled_task_does_not_disturb_the_ring() -> None:
    wakeup = Wakeup()

    async def wait() -> None:
        await wakeup.wait()

    waiting = asyncio.create_task(wait())
    await asyncio.sleep(0)
    waiting.cancel()
    await asyncio.sleep(0)
    wakeup.ring()
    with pytest.raises(asyncio.CancelledError):
        await waiting


async def test_a_limited_wait_ends_with_a_ring_or_by_itself() -> None:
    wakeup = Wakeup()
    await wakeup.wait_at_most(1)
    asyncio.get_running_loop().call_soon(wakeup.ring)
    await wakeup.wait_at_most(1_000_000)


async def test_the_limit_of_an_earlier_wait_does_not_end_a_later_one() -> None:
    wakeup = Wakeup()
    asyncio.get_running_loop().call_soon(wakeup.ring)
    await wakeup.wait_at_most(5)
    later = wakeup.wait()
    await asyncio.sleep(0.02)
    assert not later.done()
