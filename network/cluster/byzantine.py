"""Starts processes that break the rules: a lying node, one that forgets its votes, or a twin with the same key."""

from __future__ import annotations

import secrets
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from evmesh.network.cluster import links, node_disk, node_file, ports, process, readiness
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.run_directory import DEV_KEYS_FILE, RunDirectory, moved_config
from evmesh.network.failures import Failure
from evmesh.node.runtime.own_program import own_program
from evmesh.node.storage.lmdb_locks import release_locks

BY_PROCESS: Final = ("amnesia", "twins")
"""The kinds that affect the process. For all others the node runs the lying program."""
LIAR: Final = "evmesh.network.faults.liar_node"


def command_of(run: RunDirectory, node: str) -> list[str]:
    """The command line for a node: that of the lying program while the node lies, else the normal one."""
    config = run.config_file(node)
    for fault in reversed(read_board(run.path).faults):
        if fault.touches(node) and fault.kind == "kill-between-effects":
            return own_program(LIAR, str(config), fault.kind, str(fault.action.number("effects")))
        if fault.touches(node) and fault.action.what.is_byzantine and fault.kind not in BY_PROCESS:
            return own_program(LIAR, str(config), fault.kind, str(fault.action.share()))
    return process.node_command(config)


def twin_dir(run: RunDirectory, node: str) -> Path:
    """The folder of a node's twin."""
    return run.path / f"{node}-twin"


def twin_record(run: RunDirectory, node: str) -> ProcessRecord | None:
    """The process of the twin if it runs."""
    record = ProcessRecord.read(twin_dir(run, node) / "process.json")
    return record if record is not None and record.alive else None


def start_twin(run: RunDirectory, node: str, peers: Sequence[str] = ()) -> ProcessRecord:
    """Start a second node with the same validator key, a copy of the database, another node id and other peers.

    It dials ``peers`` (default: half of the other nodes) directly and not through the proxy, so partitions do not
    affect it. In this way both sides of a split can get different votes of one validator. Raises Failure, TimedOut.
    """
    if twin_record(run, node) is not None:
        raise Failure(f"{node} has a twin already", f"end it with: evmesh byz {node} honest")
    entry = run.node(node)
    if entry.validator is None:
        raise Failure(f"{node} is no validator, so a twin of it would change nothing", "choose another node")
    folder = twin_dir(run, node)
    folder.mkdir(mode=0o700, exist_ok=True)
    wiring = links.Wiring.read(run.path)
    host = wiring.host if wiring is not None else "127.0.0.1"
    http_port, p2p_port = ports.pick_free(host, 2)
    others = [other for other in run.network().nodes if other.name != node]
    dialled = [other for other in others if other.name in peers] if peers else others[len(others) // 2 :]
    bootnodes = [f"evmesh://{other.node_id}@{ports.address(host, other.p2p_port)}" for other in dialled]
    text = moved_config(node_file.read(run.config_file(node)), http_port, p2p_port, bootnodes)
    (folder / "node.toml").write_text(node_file.with_value(text, "name", f'"{node}-twin"'), "utf-8")
    release_locks(folder / "db")
    shutil.rmtree(folder / "db", ignore_errors=True)
    node_disk.copy_database(run, node, folder / "db")
    (folder / "node.key").unlink(missing_ok=True)
    process.write_secret(folder / "node.key", secrets.token_bytes(32).hex())
    for pattern in ("validator*.key", DEV_KEYS_FILE):
        for key in run.node_dir(node).glob(pattern):
            shutil.copy(key, folder)
    output, log = folder / "node.out", folder / "node.log"
    readiness.prepare_start(run, folder.name)
    pid = process.spawn(process.node_command(folder / "node.toml"), output, log)
    record = process.record_of(pid, http_port, p2p_port)
    record.write(folder / "process.json")
    readiness.wait_ready(run, {folder.name: record}, watch=process.reap)
    return record


def stop_twin(run: RunDirectory, node: str) -> bool:
    """Stop a node's twin. Returns whether there was one."""
    record = twin_record(run, node)
    if record is None:
        return False
    process.stop_all([record], 5.0)
    process.reap()
    return True


def twins(run: RunDirectory) -> list[ProcessRecord]:
    """All running twins."""
    found = (twin_record(run, name) for name in run.records())
    return [record for record in found if record is not None]


def nodes_and_twins(run: RunDirectory) -> list[ProcessRecord]:
    """All running nodes and twins: what must end when the network stops."""
    return [*run.running().values(), *twins(run)]
