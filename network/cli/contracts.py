"""``deploy``, ``call`` and ``watch``: use contracts by name."""

from __future__ import annotations

import time
from dataclasses import asdict
from typing import Any, Final

import click

from evmesh.network.accounts import checksum_address, parse_address
from evmesh.network.amounts import parse_amount
from evmesh.network.call_stack import with_stack
from evmesh.network.cli.completing import functions
from evmesh.network.cli.group import (
    WAITS,
    Seconds,
    follow_options,
    gas_option,
    json_option,
    network_option,
    signer_options,
    timeout_option,
)
from evmesh.network.cli.live import live
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output, shorten, shown
from evmesh.network.cli.resolve import FunctionCall, function_call
from evmesh.network.cli.transactions import Desk, Order, parse_data, value_text
from evmesh.network.client import TAGS, NodeClient, RpcError, ask_all, block_tag
from evmesh.network.cluster.observer import Comparison, Reading, clients_of, compare
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Disagreement, TimedOut
from evmesh.network.load.contracts import Artifact, json_value, load_artifact
from evmesh.network.load.source_lines import lines_of
from evmesh.network.patience import patient
from evmesh.network.reverts import show_value
from evmesh.network.wallet import reverted
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address

CATCH_UP_SECONDS: Final = 10.0
"""How long ``watch --once`` waits for nodes that do not have a new contract yet."""


@click.command(
    context_settings={"ignore_unknown_options": True},
    epilog="""\b
Examples:
  evmesh deploy examples/Counter.json --from 0
  evmesh deploy DemoToken 1000000
  evmesh deploy out/MyToken.sol/MyToken.json 1000 0x70997970C51812dc3A010C7d01b50e0d17dc79C8
  evmesh deploy combined.json:MyToken 1000 --link Math=0x5FbDB2315678afecb367f032d93F642f64180aa3
Counter, DemoToken and Work ship with evmesh. Arguments of the constructor follow the file.
""",
)
@click.argument("artifact")
@click.argument("arguments", nargs=-1)
@signer_options
@click.option("--link", "links", multiple=True, metavar="NAME=ADDRESS", help="A library that it calls (repeatable).")
@click.option("--as", "name", help="Its name for other commands (default: the contract's).")
@click.option(
    "--value", default="0", show_default=True, help="Amount for a payable constructor, like 1eth; a bare number is wei."
)
@gas_option
@click.option("--node", "node_name", metavar="NODE", help="Send it to this node.")
@click.option(
    "--wait", type=click.Choice(WAITS[1:]), default="included", show_default=True, help="How long to wait for it."
)
@timeout_option
@network_option
@json_option
def deploy(
    artifact: str,
    arguments: tuple[str, ...],
    links: tuple[str, ...],
    name: str | None,
    value: str,
    gas: int | None,
    as_json: bool,
    **desk_options: Any,
) -> None:
    """Deploy a compiled contract.

    ARTIFACT is a JSON file of Foundry, Hardhat, Truffle, solc, vyper, Remix or ape, FILE:NAME if the file has several
    contracts, or the name of a bundled contract.
    """
    out = Output(as_json)
    contract = load_artifact(artifact, dict(map(_library, links)))
    data = contract.creation_data_from_text(arguments)
    label = name or contract.name
    if not label.isidentifier():
        raise BadInput(f"{label!r} is not a valid contract name", "choose one with --as")
    amount = parse_amount(value)
    desk = Desk(**desk_options)
    desk.run.contracts()  # if the file is unreadable, fail now and not after the transaction
    if contract.place is not None:
        desk.run.add_artifacts(contract.place)
    with out.growing_line(beside=True) as add:
        sent = desk.carry_out(Order(None, amount, data, gas, abi=contract.abi), add)
    assert sent.inclusion is not None, "deploy always waits for the receipt"
    address = checksum_address(bytes.fromhex(sent.inclusion.receipt["contractAddress"][2:]))
    desk.run.add_contract(label, address, contract.abi, contract.layout, **_known_of(contract, desk.client, address))
    place = f"(#{sent.inclusion.block_number}, gas {sent.inclusion.gas_used})"
    out.line("  ".join(filter(None, (f"{label} at {address}", place, value_text(value, amount)))))
    out.document({"name": label, "address": address, "gas_used": sent.inclusion.gas_used, **sent.document()})


def _known_of(contract: Artifact, client: NodeClient, address: str) -> dict[str, Any]:
    """What shows later where a call failed: the hash of the deployed code, and its source lines."""
    code = parse_data(str(client.call("eth_getCode", address)))
    lines = None if contract.file is None else lines_of(contract.file, contract.name, contract.source, code)
    return {"codeHash": to_data(keccak256(code)), "lines": None if lines is None else lines.document()}


def _library(text: str) -> tuple[str, Address]:
    """``Math=0x…`` of --link."""
    name, separator, address = text.rpartition("=")
    if not separator or not name:
        raise BadInput(f"--link {text}: no name and address", "write it like Math=0x…")
    return name, parse_address(address)


@click.command(
    context_settings={"ignore_unknown_options": True},
    epilog="""\b
Examples:
  evmesh call Counter.number                    reads: asks one node
  evmesh call Counter.increment --from 0        writes: a transaction
  evmesh call DemoToken.transfer 0x70997970C51812dc3A010C7d01b50e0d17dc79C8 5 --wait finalized
  evmesh call "0x5FbDB2315678afecb367f032d93F642f64180aa3.balanceOf(address)(uint256)" 0x7099…
""",
)
@click.argument("function", shell_complete=functions)
@click.argument("arguments", nargs=-1)
@signer_options
@click.option(
    "--value", default="0", show_default=True, help="Amount for a payable function, like 1eth; a bare number is wei."
)
@gas_option
@click.option("--block", default="latest", show_default=True, help="Number or tag, for read-only functions.")
@click.option("--dry-run", is_flag=True, help="Only simulate it, send nothing.")
@click.option("--node", "node_name", metavar="NODE", help="The node to use.")
@follow_options
@network_option
@json_option
def call(
    function: str,
    arguments: tuple[str, ...],
    value: str,
    gas: int | None,
    block: str,
    dry_run: bool,
    as_json: bool,
    **desk_options: Any,
) -> None:
    """Call a contract's function. A read-only function returns its result; all others are sent as a transaction."""
    out = Output(as_json)
    amount = parse_amount(value)
    tag = parse_block(block)
    desk = Desk(**desk_options)
    wanted = function_call(desk.run, function, arguments)
    order = Order(wanted.address, amount, wanted.data, gas, abi=wanted.abi)
    if wanted.function.reads_only or dry_run:
        request = order.request(desk.account)
        try:
            data = desk.client.simulate(request, tag)
        except RpcError as error:
            failure = reverted(error, wanted.abi)
            raise with_stack(failure, desk.run, desk.client.call, "debug_traceCall", request, block_tag(tag)) from None
        values = _values(wanted, data)
        out.lines([show_value(value) for value in values] or [to_data(data) if data else "ok"])
        out.document(
            {"function": wanted.label, "result": [json_value(value) for value in values], "data": to_data(data)}
        )
        return
    with out.growing_line(f"{wanted.label}  ") as add:
        sent = desk.carry_out(order, add)
        if value_text(value, amount):
            add(value_text(value, amount))
    out.document({"function": wanted.label, "from": desk.account.checksummed, **sent.document()})


@click.command(
    context_settings={"ignore_unknown_options": True},
    epilog="""\b
Examples:
  evmesh watch Counter.number --once
  evmesh watch DemoToken.balanceOf 0x70997970C51812dc3A010C7d01b50e0d17dc79C8 --interval 0.5
  evmesh watch                                    heads, finality and pace of all nodes
All nodes are read at the same block: the highest that every one of them has.
If the contract is newer than that block, --once waits up to 10 s for the nodes that are behind.
""",
)
@click.argument("function", required=False, shell_complete=functions)
@click.argument("arguments", nargs=-1)
@click.option("--once", is_flag=True, help="Compare once; exit code 3 if nodes differ.")
@click.option("--interval", type=Seconds(min=0.05), default=1.0, show_default=True, help="Seconds between updates.")
@on_network(only_shows=True)
def watch(
    run: RunDirectory, out: Output, function: str | None, arguments: tuple[str, ...], once: bool, interval: float
) -> None:
    """Compare a contract's value and the state root on all nodes. Without a function, show the status of all nodes."""
    if function is None:
        if once:
            raise BadInput("--once needs a function to compare", "evmesh status shows the network once")
        # without a function this is the same as evmesh status
        from evmesh.network.cli.inspection import watch_network

        watch_network(run, interval, out)
        return
    network = run.network()
    wanted = function_call(run, function, arguments)
    if not wanted.function.outputs:
        raise BadInput(f"{wanted.label} returns no value to watch", "watch a view function")
    clients = clients_of(network, 5.0)
    with live(out) as screen:
        while True:
            comparison = _compare_when_deployed(clients, wanted) if once else _compare(clients, wanted)
            columns, rows, note = _comparison_table(wanted, comparison)
            screen.show(columns, rows, note, above=[f"network {run.name}"])
            content = _comparison_json(wanted, comparison)
            if once:
                out.document(content)
            else:
                out.record(content)
            if comparison.conflict or (once and not comparison.agree):
                raise Disagreement(comparison.complaint(), "evmesh status")
            if once:
                return
            time.sleep(interval)


def _compare(clients: list[NodeClient], wanted: FunctionCall) -> Comparison:
    """Compare the function's result on all nodes. Raises BadInput if no node has the contract, even at its head."""
    comparison = compare(clients, [(wanted.address, wanted.data)])
    if _has_no_contract(comparison):
        names = {reading.name for reading in comparison.answered}
        answering = [client for client in clients if client.name in names]
        at_heads = ask_all(answering, lambda client: client.eth_call(wanted.address, wanted.data))
        if all(result == b"" for result in at_heads):
            raise _returned_nothing(wanted)
    return comparison


def _compare_when_deployed(clients: list[NodeClient], wanted: FunctionCall) -> Comparison:
    """Like ``_compare``, but waits for nodes that are behind the deployment. Raises TimedOut."""
    comparison = _compare(clients, wanted)
    deadline = time.monotonic() + patient(CATCH_UP_SECONDS)
    while _has_no_contract(comparison):
        if time.monotonic() > deadline:
            raise TimedOut(_catch_up_message(comparison), "evmesh why shows what keeps a node behind")
        time.sleep(0.1)
        comparison = _compare(clients, wanted)
    return comparison


def _has_no_contract(comparison: Comparison) -> bool:
    """Whether the nodes agree that the call returns nothing at the compared block."""
    return not comparison.conflict and any(not reading.values[0] for reading in comparison.answered)


def _catch_up_message(comparison: Comparison) -> str:
    behind = [reading.name for reading in comparison.answered if reading.head == comparison.height]
    return f"no contract yet at block #{comparison.height}; {', '.join(behind)} must catch up"


def _values_of(wanted: FunctionCall, reading: Reading) -> list[Any]:
    """A node's result. Empty if it has not answered, or does not have the contract."""
    return _values(wanted, reading.values[0]) if any(reading.values) else []


def _comparison_table(wanted: FunctionCall, comparison: Comparison) -> tuple[list[str], list[list[str]], str]:
    """Columns, rows, and a note for the last row."""
    rows = []
    for reading in comparison.readings:
        values = _values_of(wanted, reading)
        value = ", ".join(map(show_value, values)) if values else "-"
        root = shorten(reading.state_root) if reading.state_root else reading.problem or "-"
        rows.append([reading.name, shown(reading.head), value, root])
    note = "✔ all agree" if comparison.agree else f"✘ {comparison.complaint()}"
    if comparison.agree and _has_no_contract(comparison):
        note = _catch_up_message(comparison)
    return ["node", "head", f"{wanted.function.name}()", f"state root #{comparison.height}"], rows, note


def _comparison_json(wanted: FunctionCall, comparison: Comparison) -> dict[str, Any]:
    return {
        "function": wanted.label,
        "block": comparison.height,
        "agree": comparison.agree,
        "differing": comparison.differing(),
        "nodes": [
            {**asdict(reading), "values": [json_value(value) for value in _values_of(wanted, reading)] or None}
            for reading in comparison.readings
        ],
    }


def _values(wanted: FunctionCall, data: bytes) -> list[Any]:
    if not data and wanted.function.outputs:
        raise _returned_nothing(wanted)
    return wanted.function.result(data) if wanted.function.outputs else []


def _returned_nothing(wanted: FunctionCall) -> BadInput:
    hint = "is there a contract at this address, on this network?"
    return BadInput(f"{checksum_address(wanted.address)} returned nothing", hint)


def parse_block(text: str) -> int | str:
    """Parse a block number or tag. Raises BadInput."""
    if text in TAGS:
        return text
    if text.isascii() and text.isdigit() and len(text) < 20:
        return int(text)
    raise BadInput(f"{text!r} is no block", f"a number, or {', '.join(TAGS)}")
