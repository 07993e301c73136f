"""Prints all output of evmesh, also to logs.

Output can contain text from contracts, network names and errors of nodes. Line feeds in it and characters that control
the terminal are escaped. JSON output is exact, because JSON escapes them itself.
"""

from __future__ import annotations

import codecs
import io
import json
import os
import sys
from typing import Any, Final, TextIO

from evmesh.node.primitives.visible_text import escaped, visible

_IN_ASCII: Final = dict(zip("✔✘…·—→◀└├─│⋮", "+x~--><`+-|:", strict=True))
"""One character for each of evmesh's symbols, so that tables stay aligned."""


def open_closed_streams() -> None:
    """Open /dev/null for each closed standard stream (``>&-``), so that no other file gets its descriptor."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            descriptor = os.open(os.devnull, os.O_RDWR)
            os.set_inheritable(descriptor, True)
            setattr(sys, name, os.fdopen(descriptor, mode, encoding="utf-8", closefd=False))


def replace_missing_characters(*streams: TextIO) -> None:
    """Make the streams replace characters that their encoding lacks: evmesh's symbols by ASCII, others by escapes."""
    codecs.register_error("evmesh", _replacement)
    for stream in streams:
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="evmesh")


def _replacement(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    missing = error.object[error.start : error.end]
    return "".join(_IN_ASCII.get(character) or escaped(character) for character in missing), error.end


def say(text: str = "", to: TextIO | None = None, end: str = "\n") -> None:
    """Print a line, to standard output by default. Raises BrokenPipeError if nobody reads it any more."""
    try:
        print(visible(text) + end, file=to, end="", flush=True)  # one write, so that a reader gets whole lines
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
