"""``bisect``: finds where two nodes start to differ."""

from __future__ import annotations

import json
from contextlib import ExitStack
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.bisect import find_difference
from evmesh.network.bisect_decisions import has_only_blocks
from evmesh.network.chain_folder import genesis_file_of, remote_folder_of
from evmesh.network.cli.any_node import AnyNode, any_node
from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import json_option, network_option
from evmesh.network.cli.output import Output, shorten
from evmesh.network.cli.progress import progress
from evmesh.network.failures import BadInput, Disagreement
from evmesh.network.faults.kinds import bug_of
from evmesh.network.findings import Finding, Kind
from evmesh.network.user_files import number_of

VALUE_CHARACTERS: Final = 24
CHANGES_SHOWN: Final = 14
"""With more, the instruction would not stay on a screen of 24 lines."""


@click.command(
    epilog="""\b
Examples:
  evmesh bisect n0 n3
  evmesh bisect n0 http://127.0.0.1:9999 --json
  evmesh bisect n0 n3 --repro part.json           evmesh replay part.json shows it again, anywhere
  evmesh bisect runs/one/n0 runs/two/n0           stopped nodes, by their folders
Exit code 0: they make the same of every block. 3: they do not, and the output says where.
""",
)
@click.argument("first", shell_complete=node_names)
@click.argument("second", shell_complete=node_names)
@click.option("--repro", "repro_file", type=click.Path(path_type=Path), help="Write a file for evmesh replay.")
@click.option(
    "--client-rpc",
    metavar="URL",
    help="Where a client of others has the methods that its Engine API lacks (receipts, states, traces).",
)
@network_option
@json_option
def bisect(
    first: str, second: str, repro_file: Path | None, client_rpc: str | None, network_name: str | None, as_json: bool
) -> None:
    """Find the first block that two nodes execute differently, its transaction, and the instruction.

    FIRST and SECOND are nodes of an evmesh network (running or not), http:// addresses of evmesh nodes, or folders of
    stopped nodes or imported chains. If a node has stopped before a block, the command executes that block on it. If
    another client executes for a node (up --client), the command compares that client.
    """
    out = Output(as_json)
    with ExitStack() as stack:
        nodes = [any_node(text, network_name, stack, executing=True, client_rpc=client_rpc) for text in (first, second)]
        if nodes[0].name == nodes[1].name:  # folders of two networks
            nodes = [replace(nodes[0], name=first), replace(nodes[1], name=second)]
        found = find_difference(nodes[0].ask, nodes[1].ask)
        names = (nodes[0].name, nodes[1].name)
        out.lines(result_lines(found, names))
        if repro_file is not None and found.kind is not Kind.NONE:
            _write(repro_file, found, nodes, out)
        out.document({"nodes": names, **asdict(found), "kind": found.kind.value})
    if found.kind is not Kind.NONE:
        place = f"decision {found.decision}" if found.number is None else f"block #{found.number}"
        raise Disagreement(f"{names[0]} and {names[1]} part at {place}: {found.kind.value}")


def _write(path: Path, found: Finding, nodes: list[AnyNode], out: Output) -> None:
    # imported here: it brings the EVM along, which a comparison over HTTP need not wait for
    from evmesh.network.repro import Side, write_repro

    folder = next((node.folder for node in nodes if node.folder is not None), None)
    if folder is None:
        raise BadInput(
            "a repro file needs a genesis file, which is not available from an address",
            "name a node of a local network",
        )
    sides = [Side(node.name, bug_of(node.folder) if node.folder else "") for node in nodes]
    source = nodes[1 - found.refused_by if found.refused_by is not None else 0]
    assert found.number is not None
    genesis = genesis_file_of(folder).read_bytes()
    first = number_of(json.loads(genesis).get("number"), 0)
    if found.decision is not None and not has_only_blocks(source.ask, found.decision, first):
        raise BadInput(
            "a repro file has only blocks, and users have changed this network's state between them",
            "leave --repro out",
        )
    with progress("blocks", found.number - first - 1, quiet=out.as_json) as bar:
        write_repro(path, found, genesis, (sides[0], sides[1]), source.ask, bar.at, remote=remote_folder_of(folder))
    out.progress(f"written to {path}; show it again with: evmesh replay {path}")


def result_lines(found: Finding, names: tuple[str, str]) -> list[str]:
    """The result, with a fact in each line."""
    if found.kind is Kind.NONE:
        if found.refused_by is None:
            return [f"no difference: both are at #{found.number} {found.hashes[0]}", *_unseen_lines(found)]
        behind = names[found.refused_by]
        lacks = f"decision {found.decision}" if found.number is None else f"block #{found.number}"
        return [f"no difference: {behind} has no {lacks} yet, but would execute it with the same result"]
    if found.number is None:
        lines = [f"decision     {found.decision}, with orders of users and no block"]
    elif found.refused_by is not None:
        refusing, other = names[found.refused_by], names[1 - found.refused_by]
        whose = f", a proposal that {refusing} rejects" if found.is_proposal else f" of {other}; {refusing} rejects it"
        lines = [f"block        #{found.number} {found.hashes[1 - found.refused_by]}{whose}"]
    else:
        lines = [
            f"block        #{found.number}  {names[0]} {found.hashes[0]}",
            f"             {names[1]} {found.hashes[1]}",
        ]
        lines += [_pair("header", name, pair, names) for name, pair in found.header.items()]
    return lines + detail_lines(found, names)


def detail_lines(found: Finding, names: tuple[str, str]) -> list[str]:
    """What differs inside the block."""
    lines = []
    if found.transaction is not None:
        lines.append(f"transaction  {found.transaction} {found.transaction_hash}")
    lines += [_pair("result", name, pair, names) for name, pair in found.results.items()]
    if found.step is not None:
        step = found.step
        lines.append(f"instruction  {step.opcode} at pc {step.pc}, step {step.index}, depth {step.depth}")
        lines += [_pair("then", name, pair, names) for name, pair in step.differs.items()]
    shown, more = found.changes[:CHANGES_SHOWN], found.changes[CHANGES_SHOWN:]
    lines += [_pair("left", f"{change.account} {change.what}", change.values, names) for change in shown]
    if more:
        lines.append(f"left         and {len(more)} more; --json lists all")
    if found.refusal:
        lines.append(f"refusal      {found.refusal}")
    return [*lines, *_unseen_lines(found), f"→ {found.kind.value}"]


def _unseen_lines(found: Finding) -> list[str]:
    return [f"not seen     {what}" for what in found.unseen]


def _pair(label: str, name: str, pair: tuple[Any, Any], names: tuple[str, str]) -> str:
    first, second = (_parted(pair[0], pair[1]), _parted(pair[1], pair[0]))
    return f"{label:<12} {name}: {names[0]} {first}, {names[1]} {second}"


def _parted(value: Any, other: Any) -> str:
    """The value, or for a list the part from the first difference on."""
    if isinstance(value, list) and isinstance(other, list):
        same = next((index for index, (a, b) in enumerate(zip(value, other, strict=False)) if a != b), None)
        at = min(len(value), len(other)) if same is None else same
        return f"[{at}] {_parted(value[at], None)}" if at < len(value) else f"[{at}] nothing"
    text = "nothing" if value is None else str(value)
    return shorten(text, VALUE_CHARACTERS, 8) if len(text) > VALUE_CHARACTERS + 12 else text
