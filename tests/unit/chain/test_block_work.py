"""A flood of transactions waits for the work on a block, but not for long."""

from __future__ import annotations

import asyncio

import pytest

from evmesh.node.chain import block_work
from evmesh.node.chain.block_work import PASSING, BlockWork


async def test_a_few_transactions_pass_and_the_others_wait_for_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(block_work, "WAIT_SECONDS_MAX", 3600)
    work = BlockWork()
    assert not work.holds_back(1000)
    async with work:
        assert not work.holds_back(PASSING)
        assert work.holds_back(1)
        waiting = asyncio.create_task(work.wait())
        await asyncio.sleep(0)
        assert not waiting.done()
    async with work:  # work without a pause does not starve them
        await waiting


async def test_a_long_block_lets_all_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(block_work, "WAIT_SECONDS_MAX", 0)
    work = BlockWork()
    for _ in range(2):
        async with work:
            assert work.holds_back(1000)
            await work.wait()
            assert not work.holds_back(1000)
