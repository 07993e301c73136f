"""Prints data to standard output, and progress and errors to standard error.

On a terminal rich draws the tables. Elsewhere (pipes, logs, tests) they are plain text with aligned columns.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TextIO

from evmesh.network.cli.tables import BAD, GOOD, TerminalTable, plain_table
from evmesh.network.failures import Failure, Interrupted
from evmesh.network.say import nobody_reads, say, say_json
from evmesh.node.primitives.visible_text import visible
from evmesh.node.runtime.platform.cache_folder import home_folder


class Output:
    """The output of one command.

    If nobody reads the output any more (``evmesh up -d | head -1``), the command continues without it. A command that
    ``only_shows`` information ends with BrokenPipeError.
    """

    def __init__(self, as_json: bool = False, only_shows: bool = False, quiet: bool = False) -> None:
        """``quiet``: nothing but errors."""
        self.as_json = as_json
        self.quiet = quiet
        self._only_shows = only_shows

    @contextmanager
    def _reader_may_leave(self) -> Iterator[None]:
        try:
            yield
        except BrokenPipeError:
            if self._only_shows:
                raise
            nobody_reads(sys.stdout)

    def line(self, text: str = "") -> None:
        """A line of data for people, line ends in it written out; silent with --json."""
        if not self.as_json and not self.quiet:
            with self._reader_may_leave():
                say(text)

    def lines(self, texts: Iterable[str]) -> None:
        """Print several lines."""
        for text in texts:
            self.line(text)

    @contextmanager
    def growing_line(self, start: str = "", beside: bool = False) -> Iterator[Callable[[str], None]]:
        """Print a line in parts, each at once. ``start`` is printed before the first one.

        It is data, unless it is ``beside`` the data. In that case, and with --json, it goes to standard error.
        """
        stream = sys.stderr if beside or self.as_json else None
        added: list[str] = []

        def write(text: str, end: str) -> None:
            with self._reader_may_leave():
                say(text, stream, end)

        def add(piece: str) -> None:
            added.append(piece)
            write(f"{start if len(added) == 1 else '  '}{piece}", "")

        try:
            yield add
        finally:
            if added:
                write("", "\n")

    def document(self, content: Any) -> None:
        """Print the JSON document of a command. Prints nothing without --json."""
        if self.as_json:
            with self._reader_may_leave():
                say_json(content, 2)

    def record(self, content: Any) -> None:
        """Print a JSON line of a stream. Prints nothing without --json."""
        if self.as_json:
            with self._reader_may_leave():
                say_json(content)

    def progress(self, text: str) -> None:
        """Print a progress message to standard error."""
        if not self.quiet:
            self.alert(text)

    def alert(self, text: str) -> None:
        """Print a message to standard error, even with --quiet."""
        say(text, sys.stderr)

    def table(
        self, columns: Sequence[str], rows: Sequence[Sequence[str]], note: str = "", wrap_text: bool = False
    ) -> None:
        """Print a table. ``note`` follows its last row. ``wrap_text``: the last column has sentences."""
        if self.as_json or self.quiet:
            return
        if is_terminal(sys.stdout) and "NO_COLOR" not in os.environ:
            _print_rich(TerminalTable(columns, rows, wrap_text), note)
            return
        self.lines(plain_table(columns, rows, note))


class LogOutput(Output):
    """Prints messages to standard output, as anvil does: prool stops anvil at any error output but a "Warning"."""

    def progress(self, text: str) -> None:
        """Print a message to standard output, unless it is a warning."""
        if text.startswith("warning: "):
            super().progress(text)
        else:
            self.line(text)

    def alert(self, text: str) -> None:
        """Print a warning to standard error, even with --quiet."""
        super().alert(f"Warning: {text.removeprefix('warning: ')}")


def is_terminal(stream: TextIO) -> bool:
    """Whether the stream is a terminal on which text can be replaced."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


def _print_rich(table: TerminalTable, note: str) -> None:
    # not at the top: rich takes longer to load than most commands take, and only a terminal needs it
    from rich.console import Console

    console = Console(highlight=False, soft_wrap=True)  # the terminal wraps, so that copied values have no line breaks
    console.print(table)
    if note:
        console.print(styled(note))


def styled(text: str) -> Any:
    """A line with colours: red for problems, green for success."""
    from rich.text import Text

    bad, good = text.startswith(("✘", "fault:", "convicted:")), text.startswith("✔")
    return Text(visible(text), style=BAD if bad else GOOD if good else "")


def report_failure(failure: Failure, as_json: bool) -> None:
    """Print an error and its next step."""
    if as_json:
        error: Mapping[str, Any] = {
            "message": failure.message,
            "hint": failure.hint,
            "exit_code": failure.exit_code,
            **{key: value for key, value in failure.facts.items() if value is not None},
        }
        say_json({"error": error}, 2)
    say(f"{'' if isinstance(failure, Interrupted) else 'error: '}{failure.sentence}", sys.stderr)
    for line in failure.log:
        say(f"  {line}", sys.stderr)
    if failure.hint:
        say(f"  hint: {failure.hint}", sys.stderr)


def shorten(hexadecimal: str, head: int = 6, tail: int = 4) -> str:
    """The short form of a hash or address, such as ``0x91c4…d2``."""
    if len(hexadecimal) <= head + tail + 1:
        return hexadecimal
    return f"{hexadecimal[:head]}…{hexadecimal[-tail:]}"


def seconds(value: float) -> str:
    """A duration for users: ``12 ms``, ``0.21 s``, ``1.9 s``."""
    if value < 0.1:
        return f"{value * 1000:.0f} ms"
    return f"{value:.2f} s" if value < 1 else f"{value:.1f} s"


def shown(value: int | str | None) -> str:
    """A value for a table, or a dash if it is unknown."""
    return "-" if value is None else str(value)


def with_tilde(path: Path) -> str:
    """A path with ~ for the home folder."""
    home = str(home_folder())
    text = str(path)
    return "~" + text.removeprefix(home) if text.startswith(home + "/") else text
