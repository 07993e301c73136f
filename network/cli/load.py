"""``load``: sends transactions at a fixed rate, and reports what happened to them."""

from __future__ import annotations

import asyncio
import hashlib
import re
import threading
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import click

from evmesh.network import interrupts
from evmesh.network.cli.group import Number, json_option, network_option
from evmesh.network.cli.output import Output, seconds
from evmesh.network.cli.progress import progress
from evmesh.network.cli.quantities import duration_ms
from evmesh.network.client import NodeClient
from evmesh.network.cluster import companion, run_directory
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.fault_hands import spoiled_by
from evmesh.network.cluster.fault_words import node_list
from evmesh.network.cluster.nonces import sending_through
from evmesh.network.cluster.observer import block_seconds, compare, finality_seconds, paused_nodes, running_clients
from evmesh.network.cluster.plan_player import Step, play
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.turns import load_number
from evmesh.network.failures import BadInput, Disagreement, Failure, TimedOut
from evmesh.network.faults.kinds import Group
from evmesh.network.faults.link_faults import cut_links
from evmesh.network.faults.vocabulary import Plan, read_plan
from evmesh.network.load.generator import Pace, Target
from evmesh.network.load.plot import Mark, plot
from evmesh.network.load.report import Latency, Report
from evmesh.network.load.run import carry_out
from evmesh.network.load.workloads import FEES, KINDS, Stage
from evmesh.network.provision import funded_accounts
from evmesh.network.user_files import writing
from evmesh.node.primitives.scalars import GWEI

RATE_MAX = 5000.0
_LESS_LOAD = "try a lower --rate or more --senders"
_HINTS = {
    "exceeds block gas limit": "start a network with a higher --gas-limit",
    "transaction type not supported": "start a network with a later --hardfork",
    "insufficient funds": f"start a network with a higher --balance, or {_LESS_LOAD}",
}
"""For the refusals that a network's settings cause, by geth's words for them."""


@click.command(
    epilog="""\b
Examples:
  evmesh load                                 token transfers, 50 a second, for 20 seconds
  evmesh load transfers deploys --rate 200    both, alternating
  evmesh load blobs --rate 2 --for 30s
  evmesh load compute --rate 3                calls that use 10 M gas each
  evmesh load --for 2min --plan plan.toml --plot load.svg
Kinds: transfers, token, contention (all write the same slot), compute (10 M gas each), deploys, blobs.
Exit code 1: a transaction was rejected, failed or got lost; 3: the nodes differ; 4: some were not final in time.
"""
)
@click.argument("kinds", nargs=-1, metavar="[KIND]...")
@click.option("--rate", type=Number(0.01, RATE_MAX), default=50.0, show_default=True, help="Per second.")
@click.option("--for", "length", default="20s", show_default=True, metavar="TIME", help="How long.")
@click.option("--senders", type=click.IntRange(1, 1000), default=32, show_default=True, help="The number of senders.")
@click.option("--nodes", "node_names", default="all", show_default=True, metavar="NODES", help="The nodes to use.")
@click.option("--seed", type=int, default=1, show_default=True, help="The seed for receivers and amounts.")
@click.option(
    "--settle",
    metavar="TIME",
    help="The time to wait at the end without progress. Default: 60s, and at least 5 block times or epochs.",
)
@click.option("--plan", type=click.Path(path_type=Path), help="Run a plan of faults meanwhile.")
@click.option("--plot", "plot_file", type=click.Path(path_type=Path), help="Write a chart to this file (SVG).")
@network_option
@json_option
def load(
    kinds: tuple[str, ...],
    rate: float,
    length: str,
    senders: int,
    node_names: str,
    seed: int,
    settle: str | None,
    plan: Path | None,
    plot_file: Path | None,
    network_name: str | None,
    as_json: bool,
) -> None:
    """Send transactions at a fixed rate, and measure how long they take until they are in a block, and final.

    The rate does not depend on the network, and latencies count from the planned time of each transaction.
    """
    out = Output(as_json)
    chosen = kinds or ("token",)
    for kind in chosen:
        if kind not in KINDS:
            raise BadInput(f"there is no load called {kind!r}", f"known: {', '.join(KINDS)}")
    if plot_file is not None:
        _check_chart_file(plot_file)
    pace = Pace(rate, duration_ms(length) / 1000, seed)
    given_seconds = None if settle is None else duration_ms(settle) / 1000
    run = run_directory.find(network_name)
    faults = Plan() if plan is None else read_plan(plan)
    faults.check_names(run.node_names())
    network = run.network()
    clients = _chosen_clients(run, node_names)
    out.progress(f"giving ether to {senders} senders, and deploying the contracts")
    best_first = _fewest_faults_first(run, clients)
    setup_seconds = block_seconds(network.block_time_ms)
    settle_seconds = finality_seconds(best_first[0], setup_seconds) if given_seconds is None else given_seconds
    number = click.get_current_context().with_resource(load_number(run))
    sender_seed = _sender_seed(network.mnemonic, seed, number)
    sending_from = partial(sending_through, run, best_first[0])
    stage = Stage(best_first, funded_accounts(network), network.chain_id, sender_seed, sending_from, setup_seconds)
    accounts = stage.senders(senders)
    draws = [(kind, stage.draw(kind, accounts)) for kind in chosen]
    behind = ",".join(stage.wait_for_other_nodes())
    if behind:
        out.progress(f"warning: the senders' ether or the contracts have not reached {behind}")
    targets = [Target(client.name, client.url) for client in clients]
    background = _BackgroundPlan(run, faults)
    reports: list[Report] = []  # carry_out puts its report here even if it cannot return it
    try:
        with progress("load", pace.count, quiet=as_json) as bar, background.in_thread():

            def show_count(what: str, count: int) -> None:
                companion.require_not_stopped(run)
                bar.at(count, "sent" if what == "sent" else "final")

            listeners = (show_count, background.begin, reports.append)
            work = carry_out(targets, accounts, draws, network.chain_id, pace, settle_seconds, *listeners)
            with asyncio.Runner() as runner:
                report = interrupts.run(runner, work)
    except (KeyboardInterrupt, Failure):  # show what was measured: the load may have run for hours
        if reports and reports[0].sent:
            _publish(out, reports[0], background, plot_file)
        raise
    chart_is_lost = not _publish(out, report, background, plot_file)
    _judge(run, clients, report, behind)
    if chart_is_lost:
        raise Failure("all transactions are final, but the chart was not written", "choose another file with --plot")


class _BackgroundPlan:
    """Runs a plan of faults in another thread during the load.

    ``marks``: the steps so far, for the chart. ``problems``: a message for each step that failed.
    """

    def __init__(self, run: RunDirectory, plan: Plan) -> None:
        self._run = run
        self._plan = plan
        self._begun = threading.Event()
        self._stop = threading.Event()
        self.marks: list[Mark] = []
        self.problems: list[str] = []

    @contextmanager
    def in_thread(self) -> Iterator[None]:
        """Start the thread. When the block ends, wait for the plan; if the block raises, end the faults at once."""
        with ThreadPoolExecutor(1, "plan") as pool:
            try:
                playing = pool.submit(self._play)
                yield
                interrupts.wait_in_steps(lambda within: wait([playing], within).done)
            finally:
                self._stop.set()
                self._begun.set()
        playing.result()

    def begin(self) -> None:
        """Start the plan. Its times count from now."""
        self._begun.set()

    def _play(self) -> None:
        self._begun.wait()
        try:
            self.problems = [str(step) for step in play(self._run, self._plan, False, self._mark, self._stop)]
        except Failure as failure:  # the load goes on without faults
            self.problems = [failure.message]

    def _mark(self, step: Step) -> None:
        words = f"{'' if step.begins else 'end of '}{step.action.kind} {','.join(step.action.targets)}"
        self.marks.append(Mark(step.at_ms / 1000, words))


def _publish(out: Output, report: Report, plan: _BackgroundPlan, plot_file: Path | None) -> bool:
    """Write the chart and print the report. Returns False if the chart cannot be written."""
    for problem in plan.problems:
        out.progress(f"warning: a step of the plan could not be done: {problem}")
    written = plot_file is None or _write_chart(plot_file, plot(report, plan.marks), out)
    _show(out, report)
    out.document({**report.to_json(), "plan_failed": plan.problems})
    return written


def _check_chart_file(path: Path) -> None:
    """Check the path before the load, which can take hours. Raises BadInput."""
    if path.suffix != ".svg":
        raise BadInput(f"{path} is not the name of an SVG file", "use a name that ends in .svg")
    if not path.parent.is_dir():
        raise BadInput(f"there is no folder {path.parent} for the chart", "make it, or choose another file with --plot")


def _write_chart(path: Path, chart: str, out: Output) -> bool:
    """Write the chart. If that fails, warn and return False, because the user still needs the report."""
    try:
        with writing(path) as file:
            file.write(chart.encode())
    except OSError as error:
        out.progress(f"warning: the chart cannot be written to {path}: {error.strerror}")
        return False
    out.progress(f"chart written to {path}")
    return True


def _chosen_clients(run: RunDirectory, node_names: str) -> list[NodeClient]:
    """The nodes of ``--nodes`` that are neither stopped nor paused. Raises Failure if there is none."""
    named = node_list(run, node_names)
    if clients := [client for client in running_clients(run) if client.name in named]:
        return clients
    paused = next((name for name in paused_nodes(run) if name in named), None)
    hint = "evmesh restart NODE starts one" if paused is None else f"continue one with: evmesh resume {paused}"
    raise Failure(f"none of {node_names} is running", hint)


def _fewest_faults_first(run: RunDirectory, clients: list[NodeClient]) -> list[NodeClient]:
    """Sort the nodes by their number of cut links, then of their own faults, then of delayed or lossy links."""
    names, faults = run.node_names(), read_board(run.path).lasting
    cut = Counter(node for fault in faults for link in cut_links(fault.action, names) for node in link)
    own = Counter(node for fault in faults if fault.group is not Group.LINK for node in fault.action.targets)
    spoiled = Counter(node for fault in faults for link in spoiled_by(fault, names) for node in link)
    return sorted(clients, key=lambda client: (cut[client.name], own[client.name], spoiled[client.name]))


def _sender_seed(mnemonic: str, seed: int, number: int) -> bytes:
    """The seed for the senders' keys.

    It is the same for each load with this network and seed, so the senders still have ether. Loads that run at the
    same time differ in ``number``, because they cannot share nonces.
    """
    suffix = f" {number}" if number else ""
    return hashlib.sha512(f"{mnemonic} load {seed}{suffix}".encode()).digest()


def _show(out: Output, report: Report) -> None:
    ending = f", {report.failed} failed, {report.lost} lost" if report.complete else "; the load ended early"
    out.line(
        f"{', '.join(report.kinds)}: {report.sent} sent at {report.offered_per_s:g}/s, {report.included} in blocks, "
        f"{report.final} final, {report.refused} refused{ending}"
    )
    out.line(f"throughput {report.included_per_s:g} tx/s, {report.gas_per_s / 1e6:.2f} Mgas/s")
    if report.resent:
        out.line(f"sent again {report.resent} times, because a node did not respond")
    out.line()
    rows = [
        ["answered", *_cells(report.submit_ms)],
        ["in a block", *_cells(report.included_ms)],
        ["final", *_cells(report.final_ms)],
    ]
    out.table(["from the due moment until", "p50", "p90", "p95", "p99", "max"], rows)
    out.line()
    out.table(
        ["node", "sent to it", "accepted", "answer p95", "in its blocks", "tx/s", "Mgas/s", "blocks", "undone"],
        [
            [
                node.name,
                str(node.submitted),
                str(node.accepted),
                _time(node.submit_ms.p95),
                str(node.included),
                f"{node.head_transactions_per_s:g}",
                f"{node.gas_per_s / 1e6:.2f}",
                str(node.blocks),
                str(node.undone),
            ]
            for node in report.nodes
        ],
    )
    for reason, count in _grouped(report.refusals):
        out.line(f"refused {count} times: {reason}")
    if report.expensive_blocks:
        out.line(
            f"warning: the base fee was above the load's {FEES.max_fee_per_gas // GWEI:,} gwei in "
            f"{report.expensive_blocks} of the blocks, so transactions had to wait. It rises while blocks are more "
            "than half full: lower --rate, or start the network with a higher --gas-limit"
        )
    if report.unchecked:
        out.line(f"warning: no node returned the receipts of {report.unchecked} transactions, so more may have failed")
    if report.was_late:
        out.line(
            f"warning: the load generator was late ({_time(report.start_late_ms.p99)} for one in a hundred): "
            "this machine cannot keep this rate"
        )


def _grouped(refusals: Mapping[str, int]) -> list[tuple[str, int]]:
    """Merge reasons that differ only in numbers, such as balances. Each group keeps the text of its first reason."""
    first: dict[str, str] = {}
    counts: Counter[str] = Counter()
    for reason, count in refusals.items():
        counts[first.setdefault(re.sub(r"0x[0-9a-fA-F]+|\d+", "", reason), reason)] += count
    return counts.most_common()


def _cells(latency: Latency) -> list[str]:
    return [_time(value) for value in (latency.p50, latency.p90, latency.p95, latency.p99, latency.max)]


def _time(milliseconds: float | None) -> str:
    return "-" if milliseconds is None else seconds(milliseconds / 1000)


def _judge(run: RunDirectory, clients: list[NodeClient], report: Report, behind: str) -> None:
    """Raises Disagreement, TimedOut or Failure if the load has failed. ``behind``: the nodes without the setup."""
    companion.check_verdict(run)
    companion.require_not_stopped(run)
    paused = paused_nodes(run)  # a user may have paused a node during the load
    comparison = compare([client for client in clients if client.name not in paused], [], "finalized")
    if comparison.conflict:
        raise Disagreement(comparison.complaint(), "evmesh bisect")
    if report.lost or (report.final < report.accepted):
        raise TimedOut(
            f"{report.lost} of {report.accepted} accepted transactions are in no block, "
            f"{report.accepted - report.final} are not final",
            "evmesh status and evmesh why show the reason; --settle sets a longer time",
        )
    if not report.clean:
        hint = f"leave out {behind} with --nodes" if behind else _hint_for(report.refusals)
        raise Failure(f"{report.refused} refused, {report.failed} failed", hint)


def _hint_for(reasons: Collection[str]) -> str:
    return next((hint for words, hint in _HINTS.items() if any(words in reason for reason in reasons)), _LESS_LOAD)
