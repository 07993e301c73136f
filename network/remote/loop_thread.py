"""An event loop in a thread of its own, for callers that may be inside another event loop."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

Result = TypeVar("Result")


class LoopThread:
    """Runs coroutines for one caller, one after the other."""

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1)
        self._runner = asyncio.Runner()
        self._loop = self._thread.submit(self._runner.get_loop).result()

    def run(self, work: Coroutine[object, object, Result]) -> Result:
        """Wait for the result. Ctrl-C cancels the work, so that ``close`` does not wait for a silent server."""
        task = self._loop.create_task(work, context=contextvars.Context())
        try:
            return self._thread.submit(self._loop.run_until_complete, task).result()
        finally:
            if not task.done():
                self._loop.call_soon_threadsafe(task.cancel)

    def close(self) -> None:
        """Wait for cancelled work to end, and end the thread."""
        self._thread.submit(self._runner.close).result()
        self._thread.shutdown()
