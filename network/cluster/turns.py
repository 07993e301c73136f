"""Makes commands, threads and the page take turns with a node or an account of one network."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from evmesh.network.cluster.process import locked
from evmesh.network.cluster.run_directory import RunDirectory


class _Held(threading.local):
    """The lock files of the nodes that this thread is changing."""

    def __init__(self) -> None:
        self.files: set[Path] = set()


_HELD: Final = _Held()


@contextlib.contextmanager
def changing_node(run: RunDirectory, name: str) -> Iterator[None]:
    """Nobody else starts this node or replaces its process during the block. Blocks may be nested.

    Raises BadInput if the node does not exist.
    """
    file = run.node_dir(run.node(name).name) / "lock"
    if file in _HELD.files:
        yield
        return
    with locked(file):
        _HELD.files.add(file)
        try:
            yield
        finally:
            _HELD.files.remove(file)


@contextlib.contextmanager
def sending_from(run: RunDirectory, address: bytes) -> Iterator[None]:
    """Nobody else takes the next nonce of this account during the block."""
    with contextlib.ExitStack() as held:
        with contextlib.suppress(OSError):  # a user may send who cannot write to the network's folder
            held.enter_context(locked(run.path / f".sender-{address.hex()}.lock"))
        yield


@contextlib.contextmanager
def load_number(run: RunDirectory) -> Iterator[int]:
    """The lowest number that no other load on this network has. This load has it during the block."""
    with contextlib.ExitStack() as held:
        for number in itertools.count():
            try:
                held.enter_context(locked(run.path / f".load-{number}.lock", wait=False))
            except BlockingIOError:
                continue
            except OSError:  # as in sending_from
                pass
            break
        yield number
