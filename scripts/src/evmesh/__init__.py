"""evmesh: a real Ethereum-like cluster of processes on this machine.

    from evmesh import Network

``evmesh.network`` has the cluster and its tools, ``evmesh.node`` a node. The names below are loaded when they are first
used, because a node process needs none of them.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False  # as typing has it, which takes long to load
if TYPE_CHECKING:
    from typing import Any

    from evmesh.network.start import Network, start

__all__ = ["Network", "start"]


def __getattr__(name: str) -> Any:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from evmesh.network import start as module

    globals().update(Network=module.Network, start=module.start)
    return globals()[name]


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


def _is_our_program() -> bool:
    """Whether this process is ``evmesh`` or ``python -m evmesh…``, not a user's own that imports us."""
    started = sys.orig_argv[: len(sys.orig_argv) - len(sys.argv) + 1]  # without the program's own arguments
    option, program = ["", "", *started][-2:]  # a program that embeds Python may have none
    if option == "-m":
        return program.partition(".")[0] in ("evmesh", "network", "node")  # the last two are names of format 1
    return os.path.basename(program) in ("evmesh", "evmesh-anvil", "anvil")  # users link the second as anvil


if (sys.dont_write_bytecode or not os.access(os.path.dirname(__file__), os.W_OK)) and _is_our_program():
    from evmesh import compiled_files  # only here: it takes some milliseconds

    compiled_files.keep()
