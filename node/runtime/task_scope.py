"""Structured tasks that are cancelled in a fixed order, the newest first.

asyncio.TaskGroup cancels its tasks in the order of a set, which depends on memory addresses. So in the simulator two
runs with the same seed would differ.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from types import TracebackType
from typing import Any, Self


class TaskScope:
    """``async with TaskScope("name") as scope``: the end of the block cancels the remaining tasks and waits for them.

    The first task that fails cancels all others and the block, which then raises the task's exception. A cancellation
    from outside is raised by the block, too. If a task has failed at the same time, the block raises the task's
    exception and the cancellation stays requested (``Task.cancelling()``), as in asyncio's own groups.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self._parent: asyncio.Task[Any] | None = None
        self._parent_cancelled = False
        self._error: BaseException | None = None
        self._closing = False

    def spawn(self, coroutine: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        """Start a task that ends with the scope."""
        if self._closing:
            coroutine.close()
            raise RuntimeError(f"scope {self.name} is closing; cannot start {name}")
        task = asyncio.get_running_loop().create_task(coroutine, name=f"{self.name}/{name}")
        self._tasks[task] = None
        task.add_done_callback(self._on_done)
        return task

    @property
    def closing(self) -> bool:
        """Whether the scope accepts no more tasks."""
        return self._closing

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        if task not in self._tasks:  # ``close`` has seen it before its callback ran
            return
        del self._tasks[task]
        if task.cancelled():
            return
        error = task.exception()
        if error is not None and self._error is None:
            self._error = error
            if not self._closing and self._parent is not None:
                self._parent_cancelled = True
                self._parent.cancel()

    async def __aenter__(self) -> Self:
        self._parent = asyncio.current_task()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        cancelled = False
        try:
            await self.close()
        except asyncio.CancelledError:
            cancelled = True
        if self._parent_cancelled and self._parent is not None:
            # leaving the block answers the scope's own request to cancel; one from outside stays
            self._parent.uncancel()
        # The parent's exception refers to this scope. A cycle would keep all that the tasks held in memory.
        self._parent = None
        if self._error is not None:
            try:
                raise self._error
            finally:
                self._error = None
        if cancelled:
            raise asyncio.CancelledError

    async def close(self) -> None:
        """Cancel all tasks and wait for each, the newest first. A cancellation meanwhile does not stop this."""
        self._closing = True
        cancelled = False
        while self._tasks:
            task = next(reversed(self._tasks))
            task.cancel()
            while not task.done():
                try:
                    await _settled(task)
                except asyncio.CancelledError:
                    cancelled = True
            self._on_done(task)
        if cancelled:
            raise asyncio.CancelledError


async def _settled(task: asyncio.Task[Any]) -> None:
    """Wait for the end of the task. ``_on_done`` records its result."""
    done = asyncio.get_running_loop().create_future()

    def settle(_: asyncio.Task[Any]) -> None:
        if not done.done():
            done.set_result(None)

    task.add_done_callback(settle)
    try:
        await done
    finally:
        task.remove_done_callback(settle)
