"""Finds the files of a chain on disk: in the folder of a network's node, or in one from ``evmesh import``."""

from __future__ import annotations

from pathlib import Path

from evmesh.network.cluster.run_directory import REMOTE_FOLDER
from evmesh.network.failures import BadInput


def holds_chain(folder: Path) -> bool:
    """Whether the folder has a database."""
    return (folder / "db" / "data.mdb").is_file()


def genesis_file_of(folder: Path) -> Path:
    """The folder's own genesis file, or else that of its network. Raises BadInput if the folder has no chain."""
    if not holds_chain(folder):
        raise BadInput(
            f"{folder}: no chain here",
            f"name a node's folder, such as NETWORK/n0, or make one: evmesh import --genesis FILE --datadir {folder}",
        )
    own, shared = folder / "genesis.json", folder.resolve().parent / "genesis.json"
    return shared if shared.exists() and not own.exists() else own


def remote_folder_of(folder: Path) -> Path:
    """Where the network of this node keeps the state of another chain, if it starts from one."""
    return folder.resolve().parent / REMOTE_FOLDER
