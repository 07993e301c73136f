"""WorkLane: a queue for long calls, which run in worker threads so that they do not block the event loop.

Block execution needs the same threads, so a lane uses one of them at a time. Further calls wait in the queue, which
has a limit. After its timeout a call returns an error at once, but the thread stays busy until the work ends (the gas
limit bounds it). The lane counts it until then, so that calls cannot pile up.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, ParamSpec, TypeVar

from evmesh.node.rpc.errors import LIMIT_EXCEEDED, RpcError, refused
from evmesh.node.runtime.clock import Clock
from evmesh.node.runtime.workers import Workers

P = ParamSpec("P")
T = TypeVar("T")


class Deadline:
    """The time limit of a call. The work itself checks it, also in another thread."""

    __slots__ = ("_clock", "_ends_ms", "_time_ms")

    def __init__(self, clock: Clock, time_ms: int) -> None:
        self._clock = clock
        self._time_ms = time_ms
        self._ends_ms = clock.monotonic_ms() + time_ms

    @property
    def left_ms(self) -> int:
        """The remaining milliseconds, at least 0."""
        return max(0, self._ends_ms - self._clock.monotonic_ms())

    def passed(self) -> bool:
        """Whether the time limit is exceeded."""
        return self._clock.monotonic_ms() >= self._ends_ms

    def check(self) -> None:
        """Raise RpcError if the time limit is exceeded."""
        if self.passed():
            raise self.error()

    def error(self) -> RpcError:
        """The error for the client, with geth's message."""
        return refused(f"execution aborted (timeout = {self._time_ms / 1000:g}s)")


async def _acquire(lock: asyncio.Lock, deadline: Deadline) -> None:
    try:
        async with asyncio.timeout(deadline.left_ms / 1000):
            await lock.acquire()
    except TimeoutError:
        raise deadline.error() from None


class WorkLane:
    """Runs functions in worker threads, with a time limit for each call."""

    def __init__(self, workers: Workers, clock: Clock, time_ms: int, queued_max: int) -> None:
        self._workers = workers
        self._clock = clock
        self._time_ms = time_ms
        self._queued_max = queued_max
        self._free = asyncio.Lock()
        self._queued = 0
        self._running: asyncio.Future[Any] | None = None
        """Keeps the running call alive: the event loop has only weak references to tasks."""

    def deadline(self) -> Deadline:
        """The time limit of a call that starts now."""
        return Deadline(self._clock, self._time_ms)

    @asynccontextmanager
    async def holding(self, lock: asyncio.Lock) -> AsyncIterator[None]:
        """Hold the lock of requests that share one call. Raises RpcError if the wait exceeds the time limit."""
        await _acquire(lock, self.deadline())
        try:
            yield
        finally:
            lock.release()

    async def run(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function and return its result. Raises RpcError if the queue is full or the time limit exceeded."""
        if self._queued >= self._queued_max:
            raise RpcError(LIMIT_EXCEEDED, "too many calls are waiting; try again later")
        deadline = self.deadline()
        await self._take_turn(deadline)
        try:
            self._running = self._workers.start(partial(function, *args, **kwargs))
        except BaseException:
            self._free.release()
            raise
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[T] = loop.create_future()
        self._running.add_done_callback(partial(self._ended, answer))
        timer = loop.call_later(deadline.left_ms / 1000, _time_out, answer, deadline)
        try:
            return await answer
        finally:
            timer.cancel()
            del answer, timer  # the exception refers to this frame: the cycle would keep the arguments in memory

    async def _take_turn(self, deadline: Deadline) -> None:
        if not self._queued and not self._free.locked():
            await self._free.acquire()  # at once, so it needs no timer
            return
        self._queued += 1
        try:
            await _acquire(self._free, deadline)
        finally:
            self._queued -= 1

    def _ended(self, answer: asyncio.Future[T], work: asyncio.Future[T]) -> None:
        self._running = None
        self._free.release()
        if work.cancelled():
            answer.cancel()
            return
        error = work.exception()  # also of a timed-out call: asyncio would log an exception that nobody has read
        if answer.done():
            return
        if error is None:
            answer.set_result(work.result())
        else:
            answer.set_exception(error)


def _time_out(answer: asyncio.Future[Any], deadline: Deadline) -> None:
    if not answer.done():
        answer.set_exception(deadline.error())
