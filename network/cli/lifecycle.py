"""``down`` and ``ls``: stop and list networks."""

from __future__ import annotations

import time
from typing import Final

import click

from evmesh.network.cli.completing import network_names
from evmesh.network.cli.group import Seconds, json_option
from evmesh.network.cli.output import Output, seconds, with_tilde
from evmesh.network.cluster import companion, leftovers, process, run_directory
from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import Supervisor
from evmesh.network.failures import BadInput, Disagreement, Failure

ANVIL_SECONDS: Final = 60.0
"""``down`` kills ``evmesh anvil`` after so long without progress. A request for a part of the state fails sooner."""


@click.command(
    epilog="""\b
Examples:
  evmesh down                 the network that runs
  evmesh down brave-otter     this one
  evmesh down --all --remove  all, and delete their data
""",
)
@click.argument("name", required=False, shell_complete=network_names)
@click.option("--all", "everything", is_flag=True, help="Every network.")
@click.option("--remove", is_flag=True, help="Delete the run directory, too.")
@click.option("--timeout", type=Seconds(), default=5.0, show_default=True, help="Seconds before a node is killed.")
@json_option
def down(name: str | None, everything: bool, remove: bool, timeout: float, as_json: bool) -> None:
    """Stop a network. Its directory stays, and evmesh up --resume continues it.

    For a network of evmesh anvil, down acts like Ctrl-C there: that command writes the file of --state or --dump-state
    and deletes the directory. If it cannot save the state, the directory stays, even with --remove; the exit code is 1.
    --timeout does not apply to such a network, so that its state is not lost.

    Exit code 3 if the network has broken one of its rules.
    """
    out = Output(as_json)
    if everything:
        runs = [run for run in run_directory.all_runs() if remove or run.running() or leftovers.left_by(run)]
    else:
        runs = [_the_one(name, remove)]
    stopped = []
    verdict: Disagreement | None = None
    unsaved: Failure | None = None
    for run in runs:
        nodes = list(run.running())
        left = leftovers.clear(run)
        kept = _stop_anvil(run)  # before the nodes, because anvil gets the state from them
        killed = Supervisor(run, out.progress).stop(timeout)
        if nodes:
            out.line(f"stopped {run.name} ({', '.join(nodes)})" + (f"; killed {', '.join(killed)}" if killed else ""))
        if left:
            out.line(f"stopped the remaining processes of {run.name} ({', '.join(left)})")
        if nodes or left:
            try:
                companion.check_verdict(run)
            except Disagreement as broken:
                verdict = verdict or broken
        if kept:
            unsaved = unsaved or Failure(
                f"evmesh anvil did not save its newest state, so the files of {run.name} stay; its output says why",
                f"continue with: evmesh up --resume --name {run.name}, or delete them: evmesh down {run.name} --remove",
            )
        elif remove:
            run.remove()
            out.line(f"removed {with_tilde(run.path)}")
        stopped.append({"name": run.name, "nodes": nodes, "killed": killed, "removed": remove})
    if not runs:
        out.line("no network is running")
    if problem := verdict or unsaved:
        raise problem
    out.document({"stopped": stopped})


def _stop_anvil(run: RunDirectory) -> bool:
    """Stop the ``evmesh anvil`` that runs this network, if there is one. Returns whether it has kept the files."""
    anvil = ProcessRecord.read(run.anvil_file)
    if anvil is None or not anvil.alive:
        return False
    process.ask_to_stop([anvil])
    progress = _last_progress(run)
    while process.wait_gone([anvil], ANVIL_SECONDS):
        before, progress = progress, _last_progress(run)
        if progress == before:
            process.kill_all([anvil])
            break
    return run.anvil_file.exists()


def _last_progress(run: RunDirectory) -> int | None:
    """When ``evmesh anvil`` last saved a part of its state (cluster/newest_state.py)."""
    try:
        return run.anvil_file.stat().st_mtime_ns
    except OSError:
        return None


def _the_one(name: str | None, remove: bool) -> RunDirectory:
    """The network to stop. If several run, the user must choose."""
    if name is not None:
        named = run_directory.find(name, must_run=False)
        return named if remove or leftovers.left_by(named) else run_directory.find(name)
    runs = run_directory.all_runs()
    running = [run for run in runs if run.running()] or [run for run in runs if leftovers.left_by(run)]
    if len(running) > 1:
        names = ", ".join(run.name for run in running)
        raise BadInput(f"several networks are running: {names}", "name one, or use --all")
    return running[0] if running else run_directory.find(None)


@click.command(epilog="\b\nExamples:\n  evmesh ls\n  evmesh ls --json\n")
@json_option
def ls(as_json: bool) -> None:
    """List all networks, running and stopped."""
    out = Output(as_json)
    rows, documents = [], []
    last = run_directory.latest()
    for run in run_directory.all_runs():
        try:
            network = run.network()
        except Failure as failure:
            out.progress(f"warning: {failure.sentence}; {failure.hint}")
            continue
        running = run.running()
        age = max(0, time.time_ns() // 1_000_000 - network.created_ms) // 1000
        state = "stopped" if not running else "running" if len(running) == len(network.nodes) else "partly running"
        is_latest = last is not None and last.name == run.name
        rows.append(
            [
                run.name + (" (latest)" if is_latest else ""),
                state,
                f"{len(running)}/{len(network.nodes)}",
                str(network.chain_id),
                network.nodes[0].url,
                _age(age),
            ]
        )
        documents.append(
            {
                "name": run.name,
                "state": state,
                "latest": is_latest,
                "running": list(running),
                "nodes": [node.name for node in network.nodes],
                "chain_id": network.chain_id,
                "url": network.nodes[0].url,
                "run_dir": str(run.path),
                "age_seconds": age,
            }
        )
    if rows:
        out.table(["network", "state", "nodes", "chain id", "rpc", "age"], rows)
    else:
        out.line("no network yet; start one with: evmesh up")
    out.document(documents)


def _age(total: int) -> str:
    for unit, length in (("d", 86_400), ("h", 3_600), ("min", 60)):
        if total >= length:
            return f"{total // length} {unit}"
    return seconds(float(total)) if total < 1 else f"{total} s"
