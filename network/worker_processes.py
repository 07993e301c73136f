"""Processes for parallel work. They ignore Ctrl-C; their parent process handles it and ends them.

They also end if their parent process is killed.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
from collections.abc import Callable
from concurrent.futures import Future, ProcessPoolExecutor
from typing import ParamSpec, Self, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class WorkerProcesses:
    """A number of processes that exist during the block. An exception in the block ends them at once."""

    def __init__(self, count: int, method: str | None = None) -> None:
        """``method``: how to start the processes, if not in the default way of the system."""
        self._pool = ProcessPoolExecutor(count, multiprocessing.get_context(method), _end_with_parent)

    def submit(self, function: Callable[P, T], *words: P.args, **named: P.kwargs) -> Future[T]:
        """Call a function of a module in one of the processes."""
        # a new process inherits the blocked signals, so Ctrl-C is blocked from its start
        before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
        try:
            return self._pool.submit(function, *words, **named)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        if kind is not None:
            for process in multiprocessing.active_children():
                process.kill()
        self._pool.shutdown(cancel_futures=kind is not None)


def _end_with_parent() -> None:
    """End this worker when its parent ends. It would otherwise wait for more work for ever."""

    def wait() -> None:
        parent = multiprocessing.parent_process()
        assert parent is not None, "only workers call this"
        parent.join()
        os._exit(1)

    threading.Thread(target=wait, name="parent", daemon=True).start()
