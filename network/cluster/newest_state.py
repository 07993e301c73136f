"""Saves the newest state of a development network, also while some of its nodes are cut off, paused or killed."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from evmesh.network import state_file
from evmesh.network.client import ask_all
from evmesh.network.cluster.catching_up import DECISIONS
from evmesh.network.cluster.observer import running_clients
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.node.types.engines import ENGINES


def save_newest_state(run: RunDirectory, target: Path) -> list[str]:
    """Write the state of the first node that has the latest decision. Raises Failure, OSError.

    Returns the nodes that did not answer if they are a quorum, because only then can they have made later decisions.
    """
    network = run.network()
    clients = running_clients(run)
    try:
        answers = zip(clients, ask_all(clients, DECISIONS.of), strict=True)
        decided = {client: number for client, number in answers if isinstance(number, int)}
        if not decided:
            raise Failure("no node answers")
        state_file.save(max(decided, key=decided.__getitem__), target, lambda: _show_progress(run))
    finally:
        for client in clients:
            client.close()
    heard = {client.name for client in decided}
    silent = [node.name for node in network.nodes if node.name not in heard]
    return silent if len(silent) >= ENGINES[network.engine].quorum(len(network.nodes)) else []


def _show_progress(run: RunDirectory) -> None:
    """Touch the process record of ``evmesh anvil``. ``evmesh down`` waits while its modification time changes."""
    with suppress(OSError):
        os.utime(run.anvil_file)
