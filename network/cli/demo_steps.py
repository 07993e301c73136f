"""The steps of ``demo``: start a network, run the demo, show the result, and stop the network or leave it running."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import asdict
from typing import Any

import click

from evmesh.network import interrupts
from evmesh.network.amounts import format_ether
from evmesh.network.cli.output import Output, seconds, shorten, shown
from evmesh.network.cluster import run_directory
from evmesh.network.cluster.observer import block_seconds, clients_of
from evmesh.network.cluster.run_directory import NetworkFile, RunDirectory
from evmesh.network.cluster.start_turn import turn_to_start
from evmesh.network.cluster.supervisor import Supervisor
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.demo import STEP_SECONDS, Demo, Verdict
from evmesh.network.failures import EXIT_INTERRUPTED, Disagreement
from evmesh.network.manifest import Manifest
from evmesh.network.provision import begin, funded_accounts
from evmesh.node.runtime.platform import processes


def carry_out(server: WarmServer, values: Mapping[str, object], once: bool, out: Output) -> None:
    """Run all steps. Raises Disagreement if nodes differ, Failure if a step fails."""
    wanted = Manifest().with_values({**values, "page": not once}, "command line").checked()
    with ExitStack() as turn:
        if wanted.port != 0:  # networks on free ports do not compete
            turn.enter_context(turn_to_start(out.progress))
        _run(server, begin(wanted, report=out.progress), turn.close, once, out)


def _run(server: WarmServer, run: RunDirectory, end_turn: Callable[[], None], once: bool, out: Output) -> None:
    run_directory.mark_latest(run)
    network = run.network()
    supervisor = Supervisor(run, out.progress)
    keep = False
    with interrupts.RunningNodes():
        try:
            supervisor.start(server)
            supervisor.open_page()
            supervisor.wait_connected()
            end_turn()
            out.progress(f"ready after {processes.seconds_since_start():.1f} s · run dir {run.path}")
            job = Demo(clients_of(network), funded_accounts(network), network.chain_id, out.progress)
            verdict = job.run(block_seconds(network.block_time_ms, STEP_SECONDS))
            keep = not once
            if keep:
                supervisor.judge()
            _show(out, network, verdict, once)
        except KeyboardInterrupt:
            out.progress("interrupted; stopping the network")
            raise click.exceptions.Exit(EXIT_INTERRUPTED) from None
        finally:
            if keep:
                supervisor.detach()
            else:
                supervisor.stop()
                out.progress(f"network {run.name} has stopped; its logs: {run.path}")
    if not verdict.agree:
        raise Disagreement("; ".join(verdict.differences), f"the nodes' logs are in {run.path}")


def _show(out: Output, network: NetworkFile, verdict: Verdict, once: bool) -> None:
    rows = [
        [
            row.node,
            shown(row.head),
            shorten(row.block_hash or "-", 10, 6),
            shorten(row.state_root or "-", 10, 6),
            _tokens(row.total_supply),
            _tokens(row.balance),
            "yes" if row.equal else "NO",
        ]
        for row in verdict.rows
    ]
    note = "✔ all agree" if verdict.agree else "✘ " + "; ".join(verdict.differences)
    columns = [
        "node",
        "head",
        f"block hash #{verdict.block}",
        f"state root #{verdict.block}",
        "total supply",
        f"balance {shorten(verdict.sampled)}",
        "equal",
    ]
    out.table(columns, rows, note)
    for reason in dict.fromkeys(verdict.revert_reasons):
        who = [row.node for row, found in zip(verdict.rows, verdict.revert_reasons, strict=True) if found == reason]
        out.line(f"reverted on {','.join(who)}: {verdict.reverted_call}: {reason}")
    out.line(f"{verdict.transfers} transfers final on {len(verdict.rows)} nodes in {seconds(verdict.seconds)}")
    if not once:
        out.line()
        out.line("The network keeps running:")
        for node in network.nodes:
            out.line(f"  {node.name}  {node.url}")
        out.line(f"  look   evmesh status --network {network.name}")
        if network.page_url is not None:
            out.line(f"         {network.page_url} in a browser")
        out.line(f"  stop   evmesh down {network.name}")
    out.document(
        {
            "network": network.name,
            "urls": [node.url for node in network.nodes],
            "stopped": once,
            "agree": verdict.agree,
            **{key: _json(value) for key, value in asdict(verdict).items()},
        }
    )


def _tokens(amount: int | None) -> str:
    """An amount of tokens. They have 18 decimals, as ether."""
    return "-" if amount is None else format_ether(amount, 18)


def _json(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _json(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_json(item) for item in value]
    return str(value) if isinstance(value, int) and not isinstance(value, bool) and value >= 2**53 else value
