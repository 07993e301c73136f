"""Makes ``up`` and ``demo`` commands take turns, from the check of name and ports until the nodes listen.

Otherwise two commands see the same network stopped or the same ports free, and each overwrites the other's files.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Callable, Iterator
from typing import Final

from evmesh.network.cluster.network_names import state_home
from evmesh.network.cluster.process import POLL_SECONDS
from evmesh.network.patience import patient

QUIET_SECONDS: Final = 3.0
"""After this time a command says why it waits."""
WAIT_SECONDS: Final = 30.0
"""After this time it goes on without its turn. The other command may be suspended, or wait for another chain."""


@contextlib.contextmanager
def turn_to_start(report: Callable[[str], None]) -> Iterator[None]:
    """Hold a lock on the folder of all networks during the block."""
    with contextlib.ExitStack() as held:
        # Some file systems have no locks. If the folder is the problem, the start itself will say so.
        with contextlib.suppress(OSError):
            state_home().mkdir(parents=True, exist_ok=True)
            folder = os.open(state_home(), os.O_RDONLY)
            held.callback(os.close, folder)
            if not _lock(folder, QUIET_SECONDS):
                report("waiting for another network to start")
                _lock(folder, patient(WAIT_SECONDS))
        yield


def _lock(descriptor: int, seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while True:
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
