"""``kill``, ``pause``, ``resume`` and ``restart``: change the process of a node."""

from __future__ import annotations

import time
from functools import partial
from typing import Final

import click

from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import Seconds
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output, seconds
from evmesh.network.cli.progress import progress
from evmesh.network.client import NodeClient
from evmesh.network.cluster import fault_hands, fault_words
from evmesh.network.cluster.catching_up import DECISIONS, highest_head, measure_for, wait_caught_up
from evmesh.network.cluster.observer import running_clients
from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.readiness import startup_failure
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.turns import changing_node, has_ended
from evmesh.network.failures import BadInput, nearest
from evmesh.node.config import SYNC_MODES

READY_SECONDS: Final = 60.0
"""How long ``restart`` waits for the node's ready line. A fast sync comes before that line."""


@click.command(epilog="\b\nExamples:\n  evmesh kill n3\n  evmesh kill n3 --after-effects 3\n  evmesh restart n3\n")
@click.argument("node", shell_complete=node_names)
@click.option("--term", is_flag=True, help="Stop it with SIGTERM instead.")
@click.option(
    "--after-effects",
    type=click.IntRange(0, 10_000),
    metavar="N",
    help="Restart it, and kill it after this number of effects of its engine.",
)
@on_network()
def kill(run: RunDirectory, out: Output, node: str, term: bool, after_effects: int | None) -> None:
    """Kill a node as in a crash (SIGKILL). It writes nothing to disk and sends no goodbye."""
    record = fault_hands.running_node(run, node)
    if term and after_effects is not None:
        raise BadInput("--term and --after-effects exclude each other", "use only one of them")
    if after_effects is not None:
        fault_hands.kill_between_effects(run, node, after_effects)
        how, name = f"will be killed after {after_effects} effects", "SIGKILL"
    elif term:
        fault_hands.note(run, fault_words.action("crash", (node,)))  # first, or evmesh up would exit with an error
        fault_hands.stop(run, node)
        how, name = "stopped", "SIGTERM"
    else:
        fault_hands.kill(run, node)
        how, name = "killed", "SIGKILL"
    _show(out, node, record, how, name)


def _show(out: Output, node: str, record: ProcessRecord, how: str, signal: str) -> None:
    out.line(f"{node} {how} (pid {record.pid})")
    out.document({"node": node, "pid": record.pid, "signal": signal})


@click.command(epilog="\b\nExamples:\n  evmesh pause n1\n  evmesh resume n1\n")
@click.argument("node", shell_complete=node_names)
@on_network()
def pause(run: RunDirectory, out: Output, node: str) -> None:
    """Pause a node (SIGSTOP). Its connections stay open, but it does not answer."""
    record = fault_hands.pause(run, node)
    _show(out, node, record, "paused", "SIGSTOP")


@click.command(epilog="\b\nExamples:\n  evmesh resume n1\n")
@click.argument("node", shell_complete=node_names)
@on_network()
def resume(run: RunDirectory, out: Output, node: str) -> None:
    """Continue a paused node (SIGCONT)."""
    record = fault_hands.resume(run, node)
    _show(out, node, record, "resumed", "SIGCONT")


@click.command(
    epilog="""\b
Examples:
  evmesh restart n3
  evmesh restart n3 --no-wait
  evmesh restart n3 --lose-disk   with an empty database
  evmesh restart n3 --lose-disk --sync fast   with an empty database and fast sync
  evmesh restart n3 --tear-log    as after a power failure during a write
  evmesh restart n3 --mutate slt-unsigned   with a bug in its EVM, which evmesh bisect can find
  evmesh restart n3               without the bug
"""
)
@click.argument("node", shell_complete=node_names)
@click.option("--no-wait", is_flag=True, help="Do not wait until it has caught up with the others.")
@click.option("--lose-disk", is_flag=True, help="Kill it and delete its database first; its keys stay.")
@click.option("--sync", help="How it gets the chain without a database, now and later: full or fast.")
@click.option("--tear-log", is_flag=True, help="Kill it and add an incomplete record to its consensus log.")
@click.option("--mutate", metavar="BUG", help="Start it with a seeded bug in its EVM; 'list' shows all.")
@click.option(
    "--timeout",
    type=Seconds(min=0),
    help=f"Seconds to wait. Default: {READY_SECONDS:g} for the start, then as long as it catches up.",
)
@on_network(must_run=False)
def restart(
    run: RunDirectory,
    out: Output,
    node: str,
    no_wait: bool,
    lose_disk: bool,
    sync: str | None,
    tear_log: bool,
    mutate: str | None,
    timeout: float | None,
) -> None:
    """Restart a node, or start it if it does not run, and wait until it has caught up."""
    entry = run.node(node)
    if mutate is not None and not _mutated(run, node, mutate, out):
        return
    if sync is not None:
        _check_sync_option(run, node, sync)
    if lose_disk and tear_log:
        raise BadInput("--lose-disk and --tear-log exclude each other", "a lost disk has no log")
    with changing_node(run, node, timeout):
        if lose_disk:
            fault_hands.lose_disk(run, node)
        elif tear_log:
            fault_hands.tear_log(run, node)
        else:
            fault_hands.stop(run, node)
        if sync is not None:
            run.set_sync(node, sync)
        began = time.monotonic()
        bug_file = run.bug_file(node)
        if mutate is None:
            bug_file.unlink(missing_ok=True)
        else:
            bug_file.write_text(mutate + "\n", "ascii")
        record = fault_hands.start(run, node, READY_SECONDS if timeout is None else timeout)
        client = NodeClient(entry.url, node)
        measure = measure_for(client)
        first_block, first = client.block_number(), measure.of(client)
    others = [] if no_wait else [other for other in running_clients(run) if other.name != node]
    highest = highest_head(others, measure)
    head = highest or 0
    if head > first:
        with progress(f"{node} catches up", head, out.as_json) as bar:
            total, watch = head, partial(_require_running, run, node)
            head = wait_caught_up(
                client, others, first, head, timeout, lambda number: bar.at(min(number, total)), watch, measure
            )
    if measure is DECISIONS and highest is not None:
        head = client.block_number()  # the report counts blocks
    synced = max(0, head - first_block)
    took = time.monotonic() - began
    caught_up = f", caught up {synced} blocks to #{head}" if highest is not None else ""
    out.line(f"{node} runs again (pid {record.pid}){caught_up} in {seconds(took)}")
    out.document({"node": node, "pid": record.pid, "synced_blocks": synced, "head": head, "seconds": round(took, 3)})


def _require_running(run: RunDirectory, node: str) -> None:
    if has_ended(run, node):
        raise startup_failure(run, node, "stopped while it was catching up")


def _check_sync_option(run: RunDirectory, node: str, sync: str) -> None:
    """Raises BadInput. ``restart`` stores the mode in node.toml, and with a wrong one the network cannot be resumed."""
    from evmesh.network.manifest import check_sync  # not at the top: kill, pause and resume do not need it

    if sync not in SYNC_MODES:
        raise BadInput(f"--sync: {sync!r} is not one of {', '.join(SYNC_MODES)}", f"evmesh restart {node} --sync fast")
    network = run.network()
    check_sync(sync, network.engine, network.dev)


def _mutated(run: RunDirectory, node: str, name: str, out: Output) -> bool:
    """Select a seeded bug. Returns False if the bugs were only listed. Raises BadInput for an unknown one."""
    # not at the top: it loads the EVM, which other commands do not need
    from evmesh.network.faults.evm_bugs import EVM_BUGS

    if name == "list":
        rows = [[bug.name, bug.opcode.name, bug.what] for bug in EVM_BUGS.values()]
        out.table(["bug", "instruction", "what"], rows, wrap_text=True)
        out.document({"bugs": {bug.name: bug.what for bug in EVM_BUGS.values()}})
        return False
    if name not in EVM_BUGS:
        all_bugs = "evmesh restart NODE --mutate list names them"
        raise BadInput(f"{name!r} is not a known bug", nearest(name, EVM_BUGS, all_bugs))
    return True
