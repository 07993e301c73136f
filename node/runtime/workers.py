"""Runs functions outside of the event loop, so that votes and HTTP requests are not delayed while a block executes."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import weakref
from collections import deque
from collections.abc import Callable
from functools import partial
from queue import SimpleQueue
from threading import Thread
from typing import Any, Final, ParamSpec, Protocol, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


THREADS: Final = 3
"""RPC uses at most two of them, one for calls and one for traces. So one is always free for blocks."""


class Workers(Protocol):
    """Runs functions outside of the event loop."""

    async def run(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function and return its result. Its exceptions are raised here."""
        ...

    def start(self, function: Callable[[], T]) -> asyncio.Future[T]:
        """As ``run``, for a caller that does not wait. Cancelling the future does not stop a function that runs."""
        ...

    def close(self) -> None:
        """Accept no more functions. Running ones end first."""
        ...


class _Jobs:
    """A queue that wakes one thread for each job: the one that has worked last.

    If all threads shared one SimpleQueue, each job would wake two of them before Python 3.13, and they would compete
    for the GIL. A lock could cause a deadlock here, because the garbage collector can call ``put`` in any thread.
    """

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None] | None] = deque()
        self._idle: list[SimpleQueue[None]] = []
        """For each idle thread, the queue that wakes it."""

    def put(self, job: Callable[[], None] | None) -> None:
        """Add a job. None tells all threads to end once they have run the earlier jobs."""
        self._waiting.append(job)
        self._wake_one()

    def work(self) -> None:
        """Run jobs in this thread."""
        alarm: SimpleQueue[None] = SimpleQueue()
        while (job := self._next(alarm)) is not None:
            job()
            del job  # or an idle thread would keep its last arguments and result
        self.put(None)  # ends the next thread

    def _next(self, alarm: SimpleQueue[None]) -> Callable[[], None] | None:
        while True:
            try:
                return self._waiting.popleft()
            except IndexError:
                self._idle.append(alarm)
            if self._waiting:  # a job came just before this thread was listed as idle
                self._wake_one()
            alarm.get()

    def _wake_one(self) -> None:
        try:
            alarm = self._idle.pop()
        except IndexError:  # a busy thread takes the job later
            return
        alarm.put(None)


class ThreadWorkers:
    """A few threads. They keep the event loop responsive, but share the GIL, so Python code gets no faster.

    Not a ThreadPoolExecutor, because its locks and second future take longer than most of the functions.
    """

    def __init__(self, threads: int = THREADS) -> None:
        self._threads_max = threads
        self._threads: list[Thread] = []
        self._jobs = _Jobs()
        self._unfinished = 0
        weakref.finalize(self, self._jobs.put, None)
        self._closed = False
        _ALL.add(self)

    async def run(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function in a thread and return its result."""
        return await self.start(partial(function, *args, **kwargs))

    def start(self, function: Callable[[], T]) -> asyncio.Future[T]:
        """Give a function to a thread. Raises RuntimeError after ``close``."""
        if self._closed:
            raise RuntimeError("the workers are closed")
        if len(self._threads) <= self._unfinished and len(self._threads) < self._threads_max:
            thread = Thread(target=self._jobs.work, name=f"worker_{len(self._threads)}", daemon=True)
            thread.start()
            self._threads.append(thread)
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._unfinished += 1
        self._jobs.put(partial(self._call, function, future))
        return future

    def _call(self, function: Callable[[], T], future: asyncio.Future[T]) -> None:
        """In a worker thread: call the function, and pass its result or exception to the event loop."""
        try:
            if self._closed or future.cancelled():
                self._report(future, future.cancel, None)
            else:
                self._report(future, future.set_result, function())
        except StopIteration:  # a future refuses it, and its caller would wait forever
            self._report(future, future.set_exception, RuntimeError("a worker's function raised StopIteration"))
        except BaseException as error:
            self._report(future, future.set_exception, error)
            del future  # the exception refers to this frame: the cycle would keep the arguments in memory

    def _report(self, future: asyncio.Future[Any], settle: Callable[[Any], object], value: object) -> None:
        with contextlib.suppress(RuntimeError):  # the event loop is closed
            future.get_loop().call_soon_threadsafe(self._finished, future, settle, value)

    def _finished(self, future: asyncio.Future[Any], settle: Callable[[Any], object], value: object) -> None:
        self._unfinished -= 1
        if not future.cancelled():
            settle(value)

    def close(self) -> None:
        """Wait for running functions, cancel waiting ones and accept no more."""
        self._closed = True
        self._jobs.put(None)
        for thread in self._threads:
            thread.join()


_ALL: Final[weakref.WeakSet[ThreadWorkers]] = weakref.WeakSet()


@atexit.register
def _close_all() -> None:
    """Python must not free the native machine or a database while a thread uses it."""
    for workers in list(_ALL):
        workers.close()


class InlineWorkers:
    """Runs functions directly. In the simulator each call takes ``cost_ms`` of virtual time."""

    def __init__(self, cost_ms: int = 0) -> None:
        self.cost_ms = cost_ms

    async def run(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function after its virtual time, and return its result."""
        await asyncio.sleep(self.cost_ms / 1000)
        return function(*args, **kwargs)

    def start(self, function: Callable[[], T]) -> asyncio.Future[T]:
        """Run a function in a task of its own."""
        return asyncio.create_task(self.run(function), name="worker")

    def close(self) -> None:
        """Do nothing."""
