"""Tables that are updated in place on a terminal. Elsewhere each update prints a new table."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from evmesh.network.cli.output import Output, is_terminal, styled
from evmesh.network.cli.tables import TerminalTable


class Screen:
    """The place of a table. ``show`` replaces its content."""

    def __init__(self, out: Output, replace: Callable[[list[Any]], None] | None = None) -> None:
        """``replace``: shows rich's renderables in place of the last ones. Without it each table is printed."""
        self._out = out
        self._replace = replace

    def show(
        self,
        columns: Sequence[str],
        rows: Sequence[Sequence[str]],
        note: str = "",
        above: Sequence[str] = (),
        below: Sequence[str] = (),
        optional: str = "",
    ) -> None:
        """Show a table with lines above and below it. ``note``: a text after the last row.

        ``optional``: a column to leave out if the terminal is too narrow.
        """
        if self._replace is None:
            self._out.table(columns, rows, note)
            self._out.lines(below)
        else:
            after = map(styled, [note, *below] if note else below)
            self._replace([*map(styled, above), TerminalTable(columns, rows, optional=optional), *after])


@contextmanager
def live(out: Output) -> Iterator[Screen]:
    """A screen that exists during the block. The last table stays afterwards."""
    if out.as_json or not is_terminal(sys.stdout):
        yield Screen(out)
        return
    # not at the top: rich takes a tenth of a second to load, and only a terminal needs it
    from rich import console

    # the same
    from rich import live as lives

    shown = console.Console(highlight=False, no_color="NO_COLOR" in os.environ)
    with lives.Live(console=shown, auto_refresh=False, vertical_overflow="ellipsis") as view:
        yield Screen(out, lambda parts: view.update(console.Group(*parts), refresh=True))
