"""The chain's lock, which also holds back a flood of new transactions while a block is built, executed or stored.

The worker with the block shares the interpreter with the event loop. If clients send as fast as they can, the worker
gets half of the time, and each of its results waits for a long turn of the loop. Then blocks are small and late, while
the pool fills up.
"""

from __future__ import annotations

import asyncio
from typing import Final

PASSING: Final = 16
"""So many transactions pass during each piece of work, so that nobody waits under a light load."""
WAIT_SECONDS_MAX: Final = 0.5
"""After this time all transactions pass, because a block can take minutes."""


class BlockWork:
    """``async with`` it for each change of the chain. Who adds transactions asks ``holds_back``, and then waits."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._passing = 0
        self._open = asyncio.Event()
        self._open.set()
        self._timer: asyncio.TimerHandle | None = None

    async def __aenter__(self) -> None:
        await self._lock.acquire()
        self._passing = PASSING
        self._open.clear()

    async def __aexit__(self, *_: object) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._open.set()
        self._lock.release()

    def holds_back(self, transactions: int) -> bool:
        """Count new transactions. Returns whether they should ``wait``."""
        if self._open.is_set():
            return False
        self._passing -= transactions
        return self._passing < 0

    async def wait(self) -> None:
        """Wait until the present piece of work has ended, or has held transactions back for too long."""
        if self._timer is None and not self._open.is_set():
            self._timer = asyncio.get_running_loop().call_later(WAIT_SECONDS_MAX, self._open.set)
        await self._open.wait()
