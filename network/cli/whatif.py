"""``whatif``: executes the transactions of a chain again under the rules of another fork."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Final

import click

from evmesh.network.cli.any_node import AnyNode, any_node, data_directory, first_node, is_folder
from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import json_option, network_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import progress
from evmesh.network.cli.setting_options import artifacts_option, setting_options
from evmesh.network.cluster import run_directory
from evmesh.network.failures import EXIT_DISAGREEMENT, BadInput, Failure
from evmesh.network.fork_source import Source, read_header, read_url
from evmesh.network.load.contracts import artifacts_below
from evmesh.network.page.decoding import Contracts
from evmesh.network.whatif import Looked, Names, Summary, check_fork, compared
from evmesh.network.whatif_report import columns, document, in_words, readable, table

NUMBER_DIGITS_MAX: Final = 18
ALL: Final = ":"
"""All blocks, if the user names none."""


@click.command(
    epilog="""\b
Examples:
  evmesh whatif --hardfork amsterdam
  evmesh whatif --hardfork amsterdam --blocks 100:200 --artifacts out
  evmesh whatif --hardfork amsterdam --datadir archive --json      a chain from evmesh import
  evmesh whatif --hardfork amsterdam --fork-url https://host/KEY --block 24000000..24000010
Exit code 3 if a transaction that succeeds now, or a call inside one, would fail.
""",
)
@click.option("--hardfork", required=True, metavar="FORK", help="The other fork, such as amsterdam.")
@click.option(
    "--blocks",
    "--block",
    metavar="A:B",
    default=ALL,
    help="Only these blocks: 100:200 (or 100..200), 100:, :200 or 100.",
)
@artifacts_option("for names in the output")
@click.option(
    "--datadir", type=click.Path(path_type=Path, file_okay=False), help="An imported chain instead of a network."
)
@click.option(
    "--fork-url",
    multiple=True,
    metavar="URL",
    help="A node of another chain, of any client; repeat for several. By default its newest block is compared.",
)
@setting_options("fork-header")
@click.option(
    "--node",
    "node_name",
    metavar="NODE",
    shell_complete=node_names,
    help="The node to ask: its name, its http:// address, or its folder if it is stopped.",
)
@network_option
@json_option
def whatif(
    hardfork: str,
    blocks: str,
    artifacts: tuple[Path, ...],
    datadir: Path | None,
    fork_url: tuple[str, ...],
    fork_header: tuple[str, ...],
    node_name: str | None,
    network_name: str | None,
    as_json: bool,
) -> int:
    """Execute all transactions again under another fork's rules, and show what would change.

    Each one starts with its original state. Works for running and stopped networks, for imported chains, and with
    --fork-url for blocks of other chains. Changes nothing.
    """
    out = Output(as_json)
    fork, (first, last) = check_fork(hardfork), parse_blocks(blocks)
    if datadir is not None and (node_name or network_name):
        raise BadInput("--datadir is a chain without a network", "leave out --node and --network")
    if fork_url and (datadir or node_name or network_name):
        raise BadInput("--fork-url names another chain", "leave out --datadir, --node and --network")
    known = [artifact for path in artifacts for artifact in artifacts_below(path)]
    with ExitStack() as stack:
        if fork_url:
            node, first = _other_chain(fork_url, fork_header, None if blocks == ALL else max(first, 1), stack)
            contracts = Contracts.of_the_package()
        else:
            node, contracts = _asked(datadir, node_name, network_name, stack)
        contracts.artifacts += known
        head = int(node.ask("eth_blockNumber"), 16)
        if first > head:
            raise BadInput(f"block {first} is not there: the head is {head}")
        last = head if last is None else min(last, head)
        names, looked, summary = Names(node.ask, contracts), Looked(), Summary.with_rougher()
        with progress("blocks", last - first + 1, quiet=as_json) as bar:
            for transaction in compared(node.ask, fork, first, last, names, looked):
                summary.add(transaction)
                bar.at(looked.at - first, f"block {int(transaction['block'], 16)}")
        begin = looked.first or first
        if begin > max(last, 1):
            raise Failure(
                f"{node.name} has no states of blocks below {begin}", f"compare later ones: --blocks {begin}:"
            )
        if begin > max(first, 1):
            out.progress(f"note: {node.name} has no states of blocks below {begin}, so they are not compared")
        shown = readable(summary)
        if summary.sent:
            out.table(columns(looked.fork), table(shown))
        begin = min(max(begin, 1), last)
        where = f"in block {last}" if begin == last else f"in blocks {begin} to {last}"
        block_gas = int(node.ask("eth_getBlockByNumber", hex(last), False)["gasLimit"], 16)
        out.lines(in_words(shown, looked.fork, where, block_gas))
    out.document({"fork": looked.fork, "node": node.name, "blocks": [begin, last], **document(summary)})
    return EXIT_DISAGREEMENT if summary.breaks else 0


def _asked(
    datadir: Path | None, node_name: str | None, network_name: str | None, stack: ExitStack
) -> tuple[AnyNode, Contracts]:
    """The node to ask, and the known contracts."""
    if datadir is not None:
        return data_directory(datadir, stack), Contracts.of_the_package()
    if node_name is not None and (node_name.startswith("http://") or is_folder(node_name)):
        return any_node(node_name, network_name, stack), Contracts.of_the_package()
    run = run_directory.find(network_name, must_run=False)
    node = first_node(run, stack) if node_name is None else any_node(node_name, run.name, stack)
    return node, Contracts.read(run)


def _other_chain(
    urls: tuple[str, ...], headers: tuple[str, ...], first: int | None, stack: ExitStack
) -> tuple[AnyNode, int]:
    """The other chain as a node, and the first block to compare: ``first``, or else the newest one."""
    # imported here, because running nodes answer over HTTP, and only this needs the whole EVM
    from evmesh.network.remote.past_blocks import PastBlocks

    source = Source(tuple(map(read_url, urls)), tuple(map(read_header, headers)))
    there = stack.enter_context(PastBlocks(source, first))
    return AnyNode(there.name, there.ask), there.first


def parse_blocks(text: str) -> tuple[int, int | None]:
    """``A:B`` or ``A..B``, where A or B can be missing, or one number. Raises BadInput."""
    first, colon, last = text.strip().replace("..", ":").partition(":")
    if not colon:
        last = first
    numbers = [number.strip() for number in (first, last)]
    if not all(
        not number or (number.isascii() and number.isdigit() and len(number) <= NUMBER_DIGITS_MAX) for number in numbers
    ) or (not colon and not numbers[0]):
        raise BadInput(f"--blocks {text}: no range of blocks", "write 100:200, 100:, :200 or 100")
    begin, end = int(numbers[0] or 0), int(numbers[1]) if numbers[1] else None
    if end is not None and end < begin:
        raise BadInput(f"--blocks {text}: it ends before it begins", f"write {end}:{begin}")
    return begin, end
