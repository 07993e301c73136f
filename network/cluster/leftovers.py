"""Stops the processes that remain after the last node of a network has ended: companions and twins of validators.

They end by themselves after a minute, but until then they use ports. So they are stopped when the network is stopped,
continued or deleted, or when another network needs one of their ports.
"""

from __future__ import annotations

from collections.abc import Collection

from evmesh.network.cluster import byzantine, companion, links, ports, process, run_directory
from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.run_directory import RunDirectory


def left_by(run: RunDirectory) -> dict[str, ProcessRecord]:
    """The remaining processes of a network, by name. Empty while a node runs or starts."""
    records = run.records()
    if not records or any(record.alive for record in records.values()):
        return {}
    found = {name: record for name in companion.COMPANIONS if (record := companion.record_of(run, name)) is not None}
    twins = {f"{node}-twin": byzantine.twin_record(run, node) for node in records}
    return found | {name: record for name, record in twins.items() if record is not None}


def clear(run: RunDirectory) -> list[str]:
    """Stop the remaining processes of a network. Returns their names."""
    left = left_by(run)
    if left:
        companion.stop_all(run)  # all at once, because the judge would restart the links
        process.stop_all(left.values(), 2.0)
        process.reap()
    return list(left)


def clear_ports(host: str, wanted: Collection[int]) -> None:
    """Stop remaining processes of stopped networks that use any of these ports."""
    busy = {port for port in wanted if not ports.is_free(host, port)}
    if not busy:
        return
    for run in run_directory.all_runs():
        left = left_by(run)
        if left and not busy.isdisjoint(_ports_of(run, left)):
            clear(run)


def _ports_of(run: RunDirectory, left: dict[str, ProcessRecord]) -> set[int]:
    held = {port for record in left.values() for port in (record.http_port, record.p2p_port)}
    wiring = links.Wiring.read(run.path) if companion.COMPANION_LINKS in left else None
    return held | set(wiring.ports.values() if wiring is not None else ())
