"""For errors that are kept as values after they were caught."""

from __future__ import annotations

from typing import TypeVar

E = TypeVar("E", bound=BaseException)


def without_frames(error: E) -> E:
    """Remove the error's traceback and causes, and return the error.

    These refer to all local variables of the calls that failed and of their callers. If one of those holds the error,
    that is a reference cycle. A node collects cycles very seldom, however many bytes they keep in memory.
    """
    error.__cause__ = error.__context__ = None
    return error.with_traceback(None)
