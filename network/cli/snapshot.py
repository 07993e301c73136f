"""``snapshot save`` and ``snapshot load``: save a network to a file, and load it."""

from __future__ import annotations

import time
from pathlib import Path

import click

from evmesh.network import snapshot as snapshots
from evmesh.network.cli.group import json_option
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output, shorten, with_tilde
from evmesh.network.cluster import run_directory
from evmesh.network.cluster.run_directory import RunDirectory


@click.group(
    epilog="""\b
Examples:
  evmesh snapshot save before.evmesh
  evmesh snapshot load before.evmesh --name again --json
  evmesh up --resume --name again
"""
)
def snapshot() -> None:
    """Save a network with all nodes, keys and blocks to a file, or make a network from one."""


@snapshot.command()
@click.argument("file", type=click.Path(path_type=Path))
@on_network(must_run=False)
def save(run: RunDirectory, out: Output, file: Path) -> None:
    """Save a network, running or not. Its nodes pause while they are copied.

    The file contains the network's keys, and only its owner can read it.
    """
    about = snapshots.save(run, file)
    heads = {name: head for name, head in about["heads"].items() if head}
    words = ", ".join(f"{name} at #{head['number']} 0x{shorten(head['hash'])}" for name, head in heads.items())
    out.line(f"saved {run.name} ({words or 'not started yet'}) in {with_tilde(file)}, {file.stat().st_size:,} bytes")
    out.document({"file": str(file), "bytes": file.stat().st_size, **about})


@snapshot.command()
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--name", help="Name of the new network (default: that of the saved one if it is free).")
@click.option("--port", type=int, help="JSON-RPC of node i: port + i (default 8545; 0: free).")
@click.option("--p2p-port", type=int, help="Peers of node i: port + i (default 30303; 0: free).")
@json_option
def load(file: Path, name: str | None, port: int | None, p2p_port: int | None, as_json: bool) -> None:
    """Make a new, stopped network from a snapshot, with ports of its own. evmesh up --resume starts it.

    Do not run it together with the original network if the two can reach each other, because their validators have the
    same keys.
    """
    out = Output(as_json)
    about = snapshots.read_about(file)
    run = snapshots.load(file, name, port, p2p_port)
    run_directory.mark_latest(run)
    saved = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(about["saved_ms"] / 1000))
    out.line(f"{run.name}: {len(run.node_names())} nodes as of {saved}, in {with_tilde(run.path)}")
    out.line(f"start it with: evmesh up --resume --name {run.name}" + (" --fork-url URL" if run.is_forked else ""))
    out.document({"name": run.name, "run_dir": str(run.path), "saved_ms": about["saved_ms"], "heads": about["heads"]})
