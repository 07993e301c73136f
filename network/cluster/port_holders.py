"""Finds out who uses a port: an evmesh network, or another process."""

from __future__ import annotations

from collections.abc import Iterable

from evmesh.network.cluster import links, ports, run_directory
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Busy


def network_at(port: int) -> str | None:
    """The user's running network that uses this port, for a node, a link, or its page."""
    return next((run.name for run in run_directory.all_runs() if port in _ports_of(run)), None)


def _ports_of(run: RunDirectory) -> set[int]:
    running = run.running()
    if not running:
        return set()
    wiring = links.Wiring.read(run.path)
    page = run.network().page_port
    held = {port for record in running.values() for port in (record.http_port, record.p2p_port)}
    return held | set(wiring.ports.values() if wiring else ()) | ({page} if page else set())


def refusal(host: str, busy: Iterable[int], hint: str) -> Busy:
    """An error that lists all ports in use, each with its user. ``hint`` follows the advice to stop a network."""
    networks = {port: network_at(port) for port in busy}
    first = next(iter(networks))
    first_holder = ports.holder_of(first)
    by_owner: dict[str, list[int]] = {}
    for port, name in networks.items():
        owner = f"network {name}" if name else first_holder if port == first else ports.holder_of(port)
        by_owner.setdefault(str(owner or ""), []).append(port)
    ours = dict.fromkeys(name for name in networks.values() if name)
    stop = " and ".join(f"evmesh down {name}" for name in ours) or "stop what uses them"
    return Busy(
        "; ".join(_sentence(host, own, owner) for owner, own in by_owner.items()),
        f"{stop}, or {hint}",
        port=first,
        ports=list(networks),
        network=next(iter(ours), None),
        holder_pid=first_holder.pid if first_holder else None,
    )


def _sentence(host: str, busy: list[int], owner: str) -> str:
    many = len(busy) > 1
    return f"{'ports' if many else 'port'} {', '.join(map(str, busy))} on {host} {'are' if many else 'is'} in use" + (
        f" by {owner}" if owner else ""
    )
