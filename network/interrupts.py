"""Ctrl-C: a command always ends with a message and exit code 130, and never with a traceback.

Normally Ctrl-C raises KeyboardInterrupt, so that the code can clean up. While modules are imported, and while Python
ends, an exception would be printed as a traceback. So then the process ends at once. A command that runs a network,
or that has something to undo, also cleans up after SIGTERM and SIGHUP.
"""

from __future__ import annotations

# only modules that Python has already loaded: until they are imported, Ctrl-C is not handled
import _thread
import os
import signal
import sys
import time
from collections.abc import Callable, Coroutine
from types import FrameType

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import Runner
    from typing import TypeVar

    Result = TypeVar("Result")

EXIT_CODE = 130
ECHO_SECONDS = 0.2
"""A signal can arrive twice within this time: npm and timeout forward signals that their child also gets itself."""
WAKE_SECONDS = 0.5


class Terminated(KeyboardInterrupt):
    """The process has received SIGTERM or SIGHUP. It is a KeyboardInterrupt, because asyncio swallows other errors."""


def end_at_once(first: Callable[[], object] = lambda: None) -> None:
    """From now on, Ctrl-C calls ``first`` and ends the process, unless the parent process ignores Ctrl-C."""

    def end(number: int, frame: FrameType | None) -> None:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        try:
            os.write(2, b"interrupted\n")
            first()
        finally:
            os._exit(EXIT_CODE)

    if signal.getsignal(signal.SIGINT) != signal.SIG_IGN:
        signal.signal(signal.SIGINT, end)


def raise_exceptions() -> None:
    """From now on, Ctrl-C raises KeyboardInterrupt, unless it is ignored. A repeat within ECHO_SECONDS is dropped."""
    sys.unraisablehook = _not_lost
    if signal.getsignal(signal.SIGINT) != signal.SIG_IGN:
        signal.signal(signal.SIGINT, _EchoFilter(_interrupt))


def _interrupt(number: int, frame: FrameType | None) -> None:
    raise KeyboardInterrupt if number == signal.SIGINT else Terminated


class Loading:
    """A block for imports. In it Ctrl-C calls ``first`` and ends the process."""

    def __init__(self, first: Callable[[], object] = lambda: None) -> None:
        self._first = first
        self._restore: Callable[[], object] = lambda: None

    def __enter__(self) -> None:
        before = signal.getsignal(signal.SIGINT)
        try:
            end_at_once(self._first)
        except ValueError:  # only the main thread gets signals
            return
        self._restore = lambda: signal.signal(signal.SIGINT, before)

    def __exit__(self, *problem: object) -> None:
        self._restore()


class BeforeTermination:
    """A block in which SIGTERM and SIGHUP call ``first`` before they end the process.

    The handler raises no exception, so the process ends at once. If the program already handles or ignores one of these
    signals, that stays so.
    """

    def __init__(self, first: Callable[[], object]) -> None:
        self._first = first

    def __enter__(self) -> None:
        self._taken = _unhandled_terminations()
        _handle(self._taken, self._end)

    def __exit__(self, *problem: object) -> None:
        _handle(self._taken, signal.SIG_DFL)

    def _end(self, number: int, frame: FrameType | None) -> None:
        _handle(self._taken, signal.SIG_IGN)
        try:
            self._first()
        finally:
            _end_by(number)


class CleanTermination:
    """A block in which SIGTERM and SIGHUP act like Ctrl-C. When the block has cleaned up, the signal ends the process.

    If the program already handles or ignores one of these signals, that stays so.
    """

    def __enter__(self) -> None:
        ctrl_c = signal.getsignal(signal.SIGINT)  # SIG_IGN in a shell's background job
        self._filter = ctrl_c if isinstance(ctrl_c, _EchoFilter) else _EchoFilter(_interrupt)
        self._taken = _unhandled_terminations()
        _handle(self._taken, self._filter)

    def __exit__(self, *problem: object) -> None:
        _handle(self._taken, signal.SIG_DFL)
        if self._filter.received in self._taken:
            _end_by(self._filter.received)


def _unhandled_terminations() -> list[int]:
    """SIGTERM and SIGHUP, except those that the program handles or ignores. Empty outside the main thread."""
    numbers: list[int] = [n for n in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(n) == signal.SIG_DFL]
    try:
        _handle(numbers, signal.SIG_DFL)
    except ValueError:  # only the main thread gets signals
        return []
    return numbers


def _handle(numbers: list[int], handler: Callable[[int, FrameType | None], None] | signal.Handlers) -> None:
    for number in numbers:
        signal.signal(number, handler)


def _end_by(number: int) -> None:
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)
    os._exit(128 + number)  # Linux ignores that signal for PID 1, as in a container


class _EchoFilter:
    """A signal handler that calls another one, but drops further signals within ECHO_SECONDS."""

    def __init__(self, handler: Callable[[int, FrameType | None], object]) -> None:
        self.handler = handler
        self.thread = _thread.get_ident()
        self.received = 0
        """The last signal that was not dropped."""
        self._quiet_until = 0.0

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if time.monotonic() >= self._quiet_until:
            self._quiet_until = time.monotonic() + ECHO_SECONDS
            self.received = number
            self.handler(number, frame)


def wait_in_steps(finished: Callable[[float], object], seconds: float = float("inf")) -> bool:
    """Repeat a short wait until it succeeds. Returns False if ``seconds`` pass first.

    ``finished(limit)`` waits for at most ``limit`` seconds, and returns whether it has succeeded. One long wait would
    be simpler. But if a signal arrives just before a wait, Python runs the handler only after that wait.
    """
    deadline = time.monotonic() + seconds
    while not finished(max(0.0, min(WAKE_SECONDS, deadline - time.monotonic()))):
        if time.monotonic() >= deadline:
            return False
    return True


def run(runner: Runner, work: Coroutine[object, object, Result]) -> Result:
    """Run ``work`` to its end. Ctrl-C cancels it, and raises when it has ended. A later Ctrl-C raises at once.

    A handler that raises inside an event loop can make the loop wait for ever. ``Runner.run`` cancels instead, but only
    while Python's default handler is installed, and commands replace that one.
    """
    filtered = signal.getsignal(signal.SIGINT)
    if filtered == signal.SIG_IGN:  # CleanTermination may still handle SIGTERM
        filtered = signal.getsignal(signal.SIGTERM)
    if not isinstance(filtered, _EchoFilter) or filtered.thread != _thread.get_ident():
        return runner.run(work)
    loop = runner.get_loop()
    task = loop.create_task(work)
    raising, received = filtered.handler, 0

    def cancel(number: int, frame: FrameType | None) -> None:
        nonlocal received
        filtered.handler, received = raising, number
        loop.call_soon_threadsafe(task.cancel)

    filtered.handler = cancel
    try:
        return loop.run_until_complete(task)
    finally:
        filtered.handler = raising
        if received:
            raising(received, None)


class RunningNodes:
    """A block in which Ctrl-C raises KeyboardInterrupt, and SIGTERM and SIGHUP raise Terminated.

    Further signals within ECHO_SECONDS are dropped, so that they do not interrupt the clean-up. Ctrl-C and SIGHUP stay
    ignored if they were ignored before, as under nohup.
    """

    def __enter__(self) -> None:
        self._handler = _EchoFilter(_interrupt)
        heard = [number for number in (signal.SIGINT, signal.SIGHUP) if signal.getsignal(number) != signal.SIG_IGN]
        self._before = {number: signal.signal(number, self._handler) for number in (*heard, signal.SIGTERM)}

    def __exit__(self, *problem: object) -> None:
        for number, handler in self._before.items():
            if signal.getsignal(number) is self._handler:
                signal.signal(number, handler)


class Unwrapped:
    """A block that raises KeyboardInterrupt or Terminated again if Python has wrapped it in another error.

    Python 3.11 wraps it in RuntimeError while it creates a class. An extension module can wrap it in ImportError.
    """

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, problem: BaseException | None, trace: object) -> None:
        while isinstance(problem, RuntimeError | ImportError):
            problem = problem.__cause__
            if isinstance(problem, KeyboardInterrupt):
                raise problem from None


def _not_lost(problem: sys.UnraisableHookArgs) -> None:
    """Repeat a signal if its exception was raised in a destructor or callback, where Python ignores it."""
    if issubclass(problem.exc_type, KeyboardInterrupt):
        _thread.start_new_thread(_again, (signal.SIGTERM if problem.exc_type is Terminated else signal.SIGINT,))
    else:
        sys.__unraisablehook__(problem)


def _again(number: int) -> None:
    time.sleep(ECHO_SECONDS)
    os.kill(os.getpid(), number)  # also wakes the main thread from a sleep
