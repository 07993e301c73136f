"""Prints all output of evmesh, also to logs.

Output can contain text from contracts, network names and errors of nodes. Line feeds in it and characters that control
the terminal are escaped. JSON output is exact, because JSON escapes them itself.
"""

from __future__ import annotations

import json
import os
import sys
from typing import Any, TextIO

from evmesh.node.primitives.visible_text import visible


def say(text: str = "", to: TextIO | None = None, end: str = "\n") -> None:
    """Print a line, to standard output by default. Raises BrokenPipeError if nobody reads it any more."""
    try:
        print(visible(text), file=to, end=end, flush=True)
    except OSError:  # also a closed terminal
        if to is not sys.stderr:
            raise
        nobody_reads(to)  # messages for the user never end the command


def say_json(content: Any, indent: int | None = None, to: TextIO | None = None) -> None:
    """Print a JSON document. Escapes DEL, the only control character that JSON does not escape."""
    print(json.dumps(content, indent=indent).replace("\x7f", "\\u007f"), file=to, flush=True)


def nobody_reads(stream: TextIO) -> None:
    """Discard all further output to a broken pipe, also at exit."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, stream.fileno())
    os.close(nowhere)
