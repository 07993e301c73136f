"""``Turn``: a task that works through a queue lets other tasks run from time to time."""

from __future__ import annotations

from typing import Final

from evmesh.node.runtime.clock import Clock

TURN_MS: Final = 5
"""A task that has worked for this time pauses before its next item."""


class Turn:
    """Adds up the time that a task works. A task does not pause by itself while its queue has items."""

    __slots__ = ("_began_ms", "_clock", "_worked_ms")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._began_ms = 0
        self._worked_ms = 0

    def begin_item(self) -> None:
        """Call this before the work on an item."""
        self._began_ms = self._clock.monotonic_ms()

    def is_over(self) -> bool:
        """Call this after the work on an item. If it is True, pause with ``await asyncio.sleep(0)``."""
        self._worked_ms += self._clock.monotonic_ms() - self._began_ms
        if self._worked_ms < TURN_MS:
            return False
        self._worked_ms = 0
        return True
