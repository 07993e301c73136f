"""``status``, ``logs``, ``accounts`` and ``env``: show information about a network."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from evmesh.network.amounts import format_ether
from evmesh.network.call_stack import RunStacks
from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import Seconds
from evmesh.network.cli.live import live
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output
from evmesh.network.cli.resolve import client_of
from evmesh.network.cli.status_table import Pace, client_in_words, conflicts, status_rows
from evmesh.network.client import NodeUnreachable
from evmesh.network.cluster import companion
from evmesh.network.cluster.console_lines import GrowingLog, readable
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.merged_logs import merged
from evmesh.network.cluster.node_flaws import flaws_of
from evmesh.network.cluster.observer import NodeStatus, observe
from evmesh.network.cluster.run_directory import NetworkFile, RunDirectory
from evmesh.network.failures import BadInput, Disagreement
from evmesh.network.provision import funded_accounts, genesis_balances
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.visible_text import visible


@click.command(epilog="\b\nExamples:\n  evmesh status\n  evmesh status --watch\n  evmesh status --json\n")
@click.option("--watch", is_flag=True, help="Update until Ctrl-C.")
@click.option("--interval", type=Seconds(min=0.1), default=1.0, show_default=True, help="Seconds between updates.")
@on_network(must_run=False, only_shows=True)
def status(run: RunDirectory, out: Output, watch: bool, interval: float) -> None:
    """Show the status of all nodes. Exit code 3 if two nodes have different final blocks at the same height."""
    if watch:
        watch_network(run, interval, out)
    else:
        _look(run).show(out)


def watch_network(run: RunDirectory, interval: float, out: Output) -> None:
    """Show the status of all nodes until Ctrl-C. Raises Disagreement."""
    pace = Pace()
    with live(out) as screen:
        while True:
            look = _look(run)
            if out.as_json:
                out.record(look.document)
            columns, rows = status_rows(look.statuses)
            paces = pace.of(look.statuses)
            rows = [[*row, paces.get(row[0], "-")] for row in rows]
            screen.show([*columns, "blocks/s"], rows, above=[f"network {run.name}"], below=look.notes, optional="rpc")
            look.judge()
            time.sleep(interval)


@frozen
class _Look:
    """The network at one time."""

    run: RunDirectory
    statuses: list[NodeStatus]
    notes: list[str]
    document: dict[str, Any]

    def show(self, out: Output) -> None:
        out.line(f"network {self.run.name}")
        out.table(*status_rows(self.statuses))
        out.lines(self.notes)
        out.document(self.document)
        self.judge()

    def judge(self) -> None:
        companion.check_verdict(self.run)
        wrong = conflicts(self.statuses)
        if wrong:
            raise Disagreement("; ".join(wrong), f"the nodes' logs are in {self.run.path}")


def _look(run: RunDirectory) -> _Look:
    statuses = observe(run)
    board = read_board(run.path)
    since = {str(fault): fault.clock for fault in board.lasting}
    network, flaws = run.network(), flaws_of(run)
    notes = [f"engine {network.engine}, {network.pace}"]
    notes += [f"fault: {words}, since {clock}" for words, clock in since.items()]
    notes += [f"fault: {name}'s clock is {flaw.clock}" for name, flaw in flaws.items() if flaw.clock]
    notes += [
        f"fault: {name} runs with a seeded bug in its EVM ({flaw.bug})" for name, flaw in flaws.items() if flaw.bug
    ]
    notes += [client_in_words(status.name, status.client) for status in statuses if status.client]
    convicted = _convicted(network, statuses)
    notes += [f"convicted: {name}, because it signed contradicting messages" for name in convicted]
    judged = companion.record_of(run, companion.COMPANION_JUDGE) is not None
    if not judged and any(status.state == "running" for status in statuses):
        notes.append("note: nothing checks the rules of this network, because its judge is not running")
    document = {
        "judged": judged,
        "name": run.name,
        "run_dir": str(run.path),
        "nodes": [
            {key: value for key, value in asdict(status).items() if key != "client" or value} for status in statuses
        ],
        "faults": [fault.to_json() for fault in board.lasting],
        "engine": network.engine,
        "convicted": convicted,
        "bugs": {name: flaw.bug for name, flaw in flaws.items() if flaw.bug},
        "clocks": {name: flaw.clock_ms for name, flaw in flaws.items() if flaw.clock},
    }
    return _Look(run, statuses, notes, document)


def _convicted(network: NetworkFile, statuses: Sequence[NodeStatus]) -> list[str]:
    """The nodes for whose validators any node has evidence."""
    names = {key.lower(): node.name for node in network.nodes for key in (node.validator or "", *node.more_validators)}
    return sorted({names.get(validator.lower(), validator) for status in statuses for validator in status.convicted})


@click.command(
    epilog="\b\nExamples:\n  evmesh logs         all nodes, by time\n  evmesh logs n2 -f   one node, with new lines\n"
)
@click.argument("node", required=False, shell_complete=node_names)
@click.option("-f", "--follow", is_flag=True, help="Also print new lines.")
@click.option(
    "-n", "--lines", type=click.IntRange(0, 100_000), default=50, show_default=True, help="Last lines of each."
)
@on_network(must_run=False, only_shows=True)
def logs(run: RunDirectory, out: Output, node: str | None, follow: bool, lines: int) -> None:
    """Show the nodes' logs: the last lines of one node, or of all nodes sorted by time."""
    names = [run.node(node).name] if node else run.node_names()
    growing = {name: GrowingLog(run.log_file(name)) for name in names}
    stacks = RunStacks(run)
    for line, name in merged({name: log.path for name, log in growing.items()}, lines):
        _show(out, name, line, stacks)
    while follow:
        fresh = [(line, name) for name, log in growing.items() for line in log.new()]
        for line, name in fresh:
            _show(out, name, line, stacks)
        if not fresh:
            time.sleep(0.1)


def _show(out: Output, name: str, line: str, stacks: RunStacks) -> None:
    lines = readable(line, stacks)
    out.lines(lines)
    stack = [place.strip() for place in lines[1:]]
    out.record({"node": name, "line": line, **({"stack": stack} if stack else {})})


@click.command(epilog="\b\nExamples:\n  evmesh accounts\n  evmesh accounts --keys --json\n")
@click.option("--keys", is_flag=True, help="Show the private keys, too.")
@click.option("--node", "node_name", metavar="NODE", help="Ask this node.")
@on_network(must_run=False)
def accounts(run: RunDirectory, out: Output, keys: bool, node_name: str | None) -> None:
    """List the funded accounts with balance and nonce. While no node runs, these come from the genesis file."""
    network = run.network()
    client = client_of(run, network, node_name)
    at_genesis = genesis_balances(run)
    rows, documents = [], []
    for account in funded_accounts(network):
        try:
            balance, nonce = client.balance(account.address), client.nonce(account.address, "latest")
        except NodeUnreachable:
            if node_name is not None or run.running():
                raise
            balance, nonce = at_genesis.get(account.address, 0), 0
        row = [str(account.index), account.checksummed, format_ether(balance, 6), str(nonce)]
        document = {"index": account.index, "address": account.checksummed, "balance_wei": str(balance), "nonce": nonce}
        if keys:
            row.append(to_data(account.private_key))
            document["private_key"] = to_data(account.private_key)
        rows.append(row)
        documents.append(document)
    if rows:
        out.table(["", "address", "ETH", "nonce", *(["private key"] if keys else [])], rows)
    else:
        out.line("this network has no funded accounts")
    out.document(documents)


@click.command(epilog='\b\nExamples:\n  eval "$(evmesh env)" && cast block-number\n  evmesh env --node n2\n')
@click.option("--node", "node_name", metavar="NODE", help="The node for the variables (default: the first).")
@on_network()
def env(run: RunDirectory, out: Output, node_name: str | None) -> None:
    """Print variables for other tools: RPC address, chain id, the first account."""
    network = run.network()
    client = client_of(run, network, node_name)
    variables = {
        "EVMESH_NETWORK": run.name,
        "ETH_RPC_URL": client.url,
        "ETH_RPC_URLS": ",".join(node.url for node in network.nodes),
        "CHAIN_ID": str(network.chain_id),
        "MNEMONIC": network.mnemonic,
    }
    first = funded_accounts(network)[:1]
    if first:
        variables["ETH_FROM"] = first[0].checksummed
        variables["ETH_PRIVATE_KEY"] = to_data(first[0].private_key)
    shell = Path(os.environ.get("SHELL", "sh")).name
    for key, value in variables.items():
        if visible(value) != value or any(character in value for character in "'\\"):
            raise BadInput(f"the value of {key} cannot be quoted for a shell", "use --json")
        out.line(f"set -gx {key} '{value}'" if shell == "fish" else f"export {key}='{value}'")
    out.document(variables)
