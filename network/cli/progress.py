"""Shows the progress of long work on standard error: a bar on a terminal, some lines elsewhere, nothing with --json."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from evmesh.network.cli.output import is_terminal
from evmesh.network.say import say
from evmesh.node.primitives.visible_text import visible

LINE_SECONDS: Final = 10.0


def _on_standard_error(text: str) -> None:
    say(text, sys.stderr)


class Progress:
    """The progress of some work. ``total``: None if it is unknown. ``show`` prints a line."""

    def __init__(self, label: str, total: int | None, show: Callable[[str], None] = _on_standard_error) -> None:
        self._show = show
        self._label = label
        self._total = total
        self._spoken = time.monotonic()

    def at(self, done: int, note: str = "") -> None:
        """Set the amount of finished work."""
        now = time.monotonic()
        if now - self._spoken >= LINE_SECONDS:
            self._spoken = now
            of = "" if self._total is None else f" of {self._total}"
            self._show(f"{self._label}: {done}{of}{'  ' + note if note else ''}")


class _Bar(Progress):
    def __init__(self, label: str, total: int | None, bar: Any, task: Any) -> None:
        super().__init__(label, total)
        self._bar = bar
        self._task = task

    def at(self, done: int, note: str = "") -> None:
        self._bar.update(self._task, completed=done, note=visible(note))


@contextmanager
def progress(label: str, total: int | None, quiet: bool = False) -> Iterator[Progress]:
    """A progress bar during the block. ``quiet``: show nothing."""
    if quiet:
        yield _Silent(label, total)
        return
    if not is_terminal(sys.stderr):
        yield Progress(label, total)
        return
    from rich import console  # not at the top: rich takes a tenth of a second to load, and only a terminal needs it
    from rich import progress as bars  # the same

    columns = (
        bars.TextColumn("{task.description}", markup=False),
        bars.BarColumn(),
        bars.MofNCompleteColumn(),
        bars.TimeElapsedColumn(),
        bars.TimeRemainingColumn(),
        bars.TextColumn("{task.fields[note]}", markup=False),
    )
    with bars.Progress(
        *columns, console=console.Console(stderr=True), transient=True, redirect_stdout=sys.stdout.isatty()
    ) as shown:
        yield _Bar(label, total, shown, shown.add_task(visible(label), total=total, note=""))


class _Silent(Progress):
    def at(self, done: int, note: str = "") -> None:
        pass
