"""Lays out tables. No value is ever cut: users copy addresses and keys, and a cut number is a wrong number."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from evmesh.node.primitives.visible_text import visible

GOOD: Final = "green"
BAD: Final = "bold red"
_CELL_STYLES: Final = {
    **dict.fromkeys(("✔", "yes"), GOOD),
    **dict.fromkeys(("✘", "NO", "stopped", "not answering"), BAD),
}
_GAP: Final = 2


def plain_table(columns: Sequence[str], rows: Sequence[Sequence[str]], note: str = "") -> list[str]:
    """A table as plain text, with two spaces between the columns."""
    cells = [[visible(cell) for cell in row] for row in (columns, *rows)]
    widths = [max(len(row[column]) for row in cells) for column in range(len(columns))]
    lines = ["  ".join(text.ljust(width) for text, width in zip(row, widths, strict=True)).rstrip() for row in cells]
    if note:
        lines[-1] += f"  {note}"
    return lines


class TerminalTable:
    """A table that rich prints, in colour and for the width that the terminal has at that moment."""

    def __init__(
        self, columns: Sequence[str], rows: Sequence[Sequence[str]], wrap_text: bool = False, optional: str = ""
    ) -> None:
        """``wrap_text``: the last column has sentences, which the terminal may wrap.

        ``optional``: a column to leave out if the table is too wide.
        """
        self._optional = columns.index(optional) if optional else None
        self._cells = [[visible(cell) for cell in row] for row in (columns, *rows)]
        self._wrap_text = wrap_text

    def __rich_console__(self, console: Any, options: Any) -> Iterator[Any]:
        # not at the top: rich takes longer to load than most commands take, and only a terminal needs it
        from rich.text import Text

        header, *rows = self._cells
        texts = [[Text(cell, "bold") for cell in header]]
        texts += [[Text(cell, _CELL_STYLES.get(cell, "")) for cell in row] for row in rows]
        widths = [max(row[column].cell_len for row in texts) for column in range(len(header))]
        gap, parts = self._fit(widths, options.max_width)
        for number, part in enumerate(parts):
            if number:
                yield Text()
            for row in texts:
                line = Text()
                for column in part:
                    line += row[column] + " " * (widths[column] - row[column].cell_len + gap)
                line.rstrip()
                yield line

    def _fit(self, widths: Sequence[int], room: int) -> tuple[int, list[list[int]]]:
        """The gap between columns, and the columns of each part of the table. All parts begin with the first column."""

        def fits(part: list[int], gap: int) -> bool:
            return sum(widths[column] + gap for column in part) - gap <= room

        all_columns = list(range(len(widths)))
        if self._wrap_text or fits(all_columns, _GAP):
            return _GAP, [all_columns]
        if fits(all_columns, 1):
            return 1, [all_columns]
        parts = [[0]]
        for column in all_columns[1:]:
            if column == self._optional:
                continue
            if len(parts[-1]) > 1 and not fits([*parts[-1], column], _GAP):
                parts.append([0])
            parts[-1].append(column)
        return _GAP, parts
