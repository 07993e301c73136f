"""Runs ``evmesh``, ``evmesh-anvil`` and ``python -m evmesh.network``. Handles Ctrl-C before large imports."""

from __future__ import annotations

import atexit
import gc
import sys
from collections.abc import Sequence
from typing import Final

from evmesh.network import interrupts

GC_THRESHOLD: Final = 50_000
"""The number of new objects before a garbage collection. Imports make many objects and hardly any garbage."""


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command line and exit."""
    words = list(sys.argv[1:] if arguments is None else arguments)
    gc.set_threshold(GC_THRESHOLD)
    with interrupts.Loading():
        # not at the top: Ctrl-C must be handled before large modules are imported
        from evmesh.network.cli import program
    interrupts.raise_exceptions()
    try:
        code = program.run(words)
        interrupts.end_at_once()
    except KeyboardInterrupt:  # a second Ctrl-C, during the handling of the first or right after it
        code = interrupts.EXIT_CODE
        interrupts.end_at_once()
    # After a Ctrl-C inside exec, which dataclasses use, "python -m" ends by the signal and drops the exit code, even if
    # the exception was handled. The next exec makes it forget that.
    exec("")
    atexit.register(gc.freeze)  # or Python would search all objects for garbage before it exits
    sys.exit(code)


def anvil() -> None:
    """Run the program ``evmesh-anvil``, for tools that take the path of anvil and no subcommand."""
    main(["anvil", "--for-tools", *sys.argv[1:]])


def run(words: list[str]) -> int:
    """Run the command line and return its exit code."""
    from evmesh.network.cli import program

    return program.run(words)


if __name__ == "__main__":
    main()
