"""Errors that commands report to users: a message, the next step, and an exit code."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from evmesh.node.primitives.visible_text import visible

EXIT_FAILURE: Final = 1
EXIT_USAGE: Final = 2
EXIT_DISAGREEMENT: Final = 3
"""A rule is broken: nodes have different results, or consensus has failed."""
EXIT_TIMEOUT: Final = 4
EXIT_BUSY: Final = 5
"""A port or a directory is in use."""
EXIT_INTERRUPTED: Final = 130


class Failure(Exception):
    """An error for users. ``hint``: the next step. ``facts``: further values in the output of --json.

    ``log``: the last lines of a log that explains more; they are part of the message.
    """

    exit_code = EXIT_FAILURE

    def __init__(self, sentence: str, hint: str = "", log: Sequence[str] = (), **facts: object) -> None:
        self.message = sentence + "".join(f"\n  {line}" for line in log)
        # str() is for terminals (tracebacks, pytest), so escape controls there; self.message is exact
        super().__init__("\n".join(map(visible, self.message.split("\n"))))
        self.sentence = sentence
        self.log = tuple(log)
        self.hint = hint
        self.facts = facts
        if hint:
            self.add_note(visible(hint))  # tracebacks print it below the message


class BadInput(Failure):
    """An invalid option, file or argument."""

    exit_code = EXIT_USAGE


class Disagreement(Failure):
    """Nodes that should be equal are not."""

    exit_code = EXIT_DISAGREEMENT


class TimedOut(Failure):
    """Something did not happen in time."""

    exit_code = EXIT_TIMEOUT


class Interrupted(Failure):
    """Ctrl-C, with information about what continues to run."""

    exit_code = EXIT_INTERRUPTED


class Busy(Failure):
    """A port or a directory is in use."""

    exit_code = EXIT_BUSY


def system_error_in_words(error: OSError) -> str:
    """The file, if the error names one, and the reason: ``/data: Permission denied``."""
    reason = error.strerror or str(error)
    return reason if error.filename is None else f"{error.filename}: {reason}"


def nearest(word: str, known: Iterable[str], otherwise: str = "") -> str:
    """A hint for an unknown word: the most similar known one, or else ``otherwise`` (default: all known ones)."""
    import difflib  # not at the top: only a mistyped word needs it

    names = list(known)
    near = difflib.get_close_matches(word, names, n=1, cutoff=0.5)
    return f"did you mean {near[0]}?" if near else otherwise or f"known: {', '.join(names)}"
