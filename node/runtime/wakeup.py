"""``Wakeup``: a task waits, and another part of the program wakes it."""

from __future__ import annotations

import asyncio


class Wakeup:
    """For one waiting task. It keeps no state: the task looks for work first, and waits only if there is none.

    This takes a quarter of the time that asyncio.Event needs, and a node waits for each message.
    """

    __slots__ = ("_waiter",)

    def __init__(self) -> None:
        self._waiter: asyncio.Future[None] | None = None

    def ring(self) -> None:
        """Wake the task that waits, if any."""
        waiter = self._waiter
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    def wait(self) -> asyncio.Future[None]:
        """``await wakeup.wait()`` waits for the next ``ring``."""
        # before Python 3.12, get_running_loop makes a system call
        loop = asyncio.get_running_loop() if self._waiter is None else self._waiter.get_loop()
        waiter = self._waiter = loop.create_future()
        return waiter

    async def wait_at_most(self, time_ms: int) -> None:
        """Wait for the next ``ring``, or until the time has passed."""
        waiter = self.wait()
        timer = waiter.get_loop().call_later(time_ms / 1000, self.ring)
        try:
            await waiter
        finally:
            timer.cancel()
