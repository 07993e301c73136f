"""Starts a network for ``up`` and ``demo``, and stays with it in the foreground."""

from __future__ import annotations

import signal
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from evmesh.network import interrupts
from evmesh.network.cli.banner import banner
from evmesh.network.cli.output import Output, with_tilde
from evmesh.network.cli.status_table import status_rows
from evmesh.network.cluster import companion, leftovers, links, port_holders, ports, readiness, run_directory
from evmesh.network.cluster.observer import observe
from evmesh.network.cluster.run_directory import NetworkFile, NodeEntry, RunDirectory
from evmesh.network.cluster.start_turn import turn_to_start
from evmesh.network.cluster.supervisor import Supervisor
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.failures import EXIT_INTERRUPTED, BadInput, Busy, Disagreement, Failure
from evmesh.network.fork_source import Source
from evmesh.network.manifest import Manifest, genesis_beside, load_manifest
from evmesh.network.provision import begin, choose_page, free_page_port, funded_accounts, genesis_balances
from evmesh.node.evm.native import choice
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.runtime.platform import processes
from evmesh.node.version import VERSION


def up(
    server: WarmServer,
    manifest_file: Path | None,
    given: dict[str, Any],
    detach: bool,
    clean: bool,
    resume: bool,
    out: Output,
) -> None:
    """Start or continue a network. Runs until Ctrl-C unless detached. Raises Failure."""
    if outdated := choice.without_effect(str(given.get("evm", "")), "hot" in given):
        out.progress(outdated)
    artifacts = given.pop("artifacts", ())
    manifest = None if resume else _manifest(manifest_file, given)
    with ExitStack() as turn:
        if manifest is None or clean or manifest.port != 0:  # new networks on free ports do not compete
            turn.enter_context(turn_to_start(out.progress))
        run = _resume(given, clean, out) if manifest is None else begin(manifest, clean, out.progress)
        run.add_artifacts(*artifacts)
        stay(server, run, detach, out, before_ready=turn.close)


def stay(
    server: WarmServer,
    run: RunDirectory,
    detach: bool,
    out: Output,
    before_ready: Callable[[], None] = lambda: None,
    before_stop: Callable[[], None] = lambda: None,
    kept: bool = True,
    console: bool = True,
    after_start: Callable[[], None] = lambda: None,
) -> None:
    """Start a network's nodes; stay until Ctrl-C unless detached. Raises Failure.

    ``after_start`` is called as soon as the nodes run, and ``before_ready`` before the user sees that they are ready.
    If one of them raises Failure, the nodes are stopped. ``before_stop`` is called before they stop at Ctrl-C.
    ``kept``: the network can be continued later. ``console``: print what contracts say.
    """
    network = run.network()
    run_directory.mark_latest(run)
    supervisor = Supervisor(run, out.progress)
    with interrupts.RunningNodes():
        try:
            with interrupts.Unwrapped():
                _start_and_watch(supervisor, server, network, detach, out, after_start, before_ready, console)
        except KeyboardInterrupt as reason:
            before_stop()
            _stop(supervisor, out, kept)
            if not isinstance(reason, interrupts.Terminated):
                raise click.exceptions.Exit(EXIT_INTERRUPTED) from None
        except Disagreement:
            supervisor.stop()
            raise


def _start_and_watch(
    supervisor: Supervisor,
    server: WarmServer,
    network: NetworkFile,
    detach: bool,
    out: Output,
    after_start: Callable[[], None],
    before_ready: Callable[[], None],
    console: bool,
) -> None:
    run = supervisor.run
    out.line(f"evmesh {VERSION} · {len(network.nodes)} nodes · run dir {with_tilde(run.path)}")
    out.line()
    accounts = funded_accounts(network)
    out.lines(banner(network, accounts, genesis_balances(run)).split("\n"))
    supervisor.start(server)
    _call_or_stop(after_start, supervisor)
    supervisor.open_page()
    connected = supervisor.wait_connected()
    _call_or_stop(before_ready, supervisor)
    supervisor.judge()
    elapsed = processes.seconds_since_start()
    statuses = observe(run)
    out.table(*status_rows(statuses))
    evms = sorted({status.evm for status in statuses if status.evm})
    if not connected:
        out.progress("warning: not every node has found all its peers yet; evmesh status shows them")
    if network.host in ("0.0.0.0", "::"):
        out.progress(f"warning: {network.host} lets everyone who can reach this machine use these public keys")
    # networks with the default limit rarely fill their blocks
    if evms and network.gas_limit > Manifest().gas_limit:
        from evmesh.network.cluster import capacity  # not at the top: it loads the types of consensus

        if less := capacity.warning(network, evms[-1]):
            out.progress(f"warning: {less}")
    first = network.nodes[0]
    out.line()
    out.line(f"Listening on {ports.address(first.http_host, first.http_port)}")  # tools search for exactly this line
    if network.page_port is not None:
        if companion.wait_page(run, network.page_port):
            out.line(f"Cluster page {network.page_url}")
        else:
            out.progress(
                f"warning: the cluster page did not start; its log: {companion.log_of(run, companion.COMPANION_PAGE)}"
            )
    end = f"stop with: evmesh down {run.name}" if detach else "Ctrl-C to stop"
    out.line(f"ready in {elapsed:.1f} s, EVM {' and '.join(evms)} — {end}")
    out.document(
        {
            "name": run.name,
            "run_dir": str(run.path),
            "chain_id": network.chain_id,
            "consensus": network.engine,
            "block_time_ms": network.block_time_ms,
            "evm": evms,
            "ready_seconds": round(elapsed, 3),
            "page": network.page_url,
            "nodes": [_node_json(node, run) for node in network.nodes],
            "mnemonic": network.mnemonic,
            "accounts": [
                {"index": account.index, "address": account.checksummed, "private_key": to_data(account.private_key)}
                for account in accounts
            ],
        }
    )
    if detach:
        supervisor.detach()
        return
    # not at the top: a detached start does not need it
    from evmesh.network.call_stack import RunStacks

    crashed = supervisor.watch(RunStacks(run), console)
    leftovers.clear(run)  # not supervisor.stop: a plan that has killed all nodes may start them again
    out.progress("all nodes have stopped")
    if crashed:
        raise readiness.startup_failure(run, crashed[0], "has ended by itself")


def _call_or_stop(step: Callable[[], None], supervisor: Supervisor) -> None:
    try:
        step()
    except Failure:
        supervisor.stop()
        raise


def _node_json(node: NodeEntry, run: RunDirectory) -> dict[str, Any]:
    record = run.record(node.name)
    return {
        "name": node.name,
        "role": node.role,
        "url": node.url,
        "p2p_port": node.p2p_port,
        "id": node.node_id,
        "validator": node.validator,
        "pid": record.pid if record else None,
        "log": str(run.log_file(node.name)),
    }


def _stop(supervisor: Supervisor, out: Output, kept: bool) -> None:
    try:
        out.progress("")  # the terminal has printed ^C
        out.progress("stopping; Ctrl-C again stops at once")
        killed = supervisor.stop()
        if killed:
            out.progress(f"{', '.join(killed)} did not stop in time and were killed")
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        supervisor.kill()
    # everything has ended, so another Ctrl-C must not cause a traceback
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    out.progress(f"stopped; continue with: evmesh up --resume --name {supervisor.run.name}" if kept else "stopped")


def _manifest(manifest_file: Path | None, given: dict[str, Any]) -> Manifest:
    manifest = load_manifest(manifest_file) if manifest_file is not None else Manifest()
    if genesis := genesis_beside(given.get("jwt_secret")):
        given = {"genesis": genesis, **given}  # like all options, it replaces the value in the manifest
    return manifest.with_values(given, "command line").checked()


def _resume(given: dict[str, Any], clean: bool, out: Output) -> RunDirectory:
    """Continue a stopped network with its old settings and ports. Only the port of its page can change."""
    if clean:
        raise BadInput("--resume and --clean exclude each other", "use only one of them")
    last = run_directory.latest()
    run = run_directory.find(given.pop("name", None if last is None else last.name), must_run=False)
    page: dict[str, Any] = {key: given.pop(key) for key in ("page", "page_port") if key in given}
    remote: dict[str, Any] = {key: given.pop(key) for key in ("fork_url", "fork_header") if key in given}
    if given:
        flags = ", ".join("--" + key.replace("_", "-") for key in given)
        raise BadInput(f"a resumed network keeps its settings; {flags} cannot change them", "leave them out")
    running = run.running()
    if running:
        raise Busy(f"network {run.name} is running ({', '.join(running)})", f"stop it first: evmesh down {run.name}")
    leftovers.clear(run)
    network = run.network()
    _require_own_ports(network, links.Wiring.read(run.path))
    if remote:
        _change_remote(run, remote)
    if run.is_forked:
        _warn_without_url(run, out)
    if page or network.page_port is not None:
        _place_page(run, network, page, out)
    return run


def _change_remote(run: RunDirectory, given: dict[str, Any]) -> None:
    """Where another chain's state comes from may change, and a snapshot has no URL: the block stays."""
    folder = run.path / run_directory.REMOTE_FOLDER
    if not folder.exists():
        raise BadInput(f"{run.name} does not use another chain's state", "leave --fork-url and --fork-header away")
    asked = Manifest().with_values(given, "command line")
    source = Source.read(folder)
    replace(source, urls=asked.fork_url or source.urls, headers=asked.fork_header or source.headers).write(folder)


def _warn_without_url(run: RunDirectory, out: Output) -> None:
    try:
        if Source.read(run.path / run_directory.REMOTE_FOLDER).urls:
            return
        cause = "snapshots leave it out, so give it with --fork-url"
    except Failure as failure:  # the nodes can run without that file
        cause = failure.message
    out.progress(
        f"warning: {run.name} has no URL of the other chain, and can only use state that it has read before: {cause}"
    )


def _place_page(run: RunDirectory, network: NetworkFile, wanted: dict[str, Any], out: Output) -> None:
    """Choose the port of a resumed network's page: the old one, or that of the options."""
    if wanted or network.page_port is None:
        port, note = choose_page(Manifest().with_values(wanted, "command line"))
    else:
        port, note = free_page_port(network.page_port)
    if note:
        out.progress(f"note: {note}")
    if port != network.page_port:
        run.write_network(replace(network, page_port=port))


def _require_own_ports(network: NetworkFile, wiring: links.Wiring | None) -> None:
    """Raises Busy if another program uses a port of the resumed network."""
    own = [(node.http_host, port) for node in network.nodes for port in (node.http_port, node.p2p_port)]
    own += [(wiring.host, port) for port in wiring.ports.values()] if wiring is not None else []
    busy: list[int] = []
    for host in dict.fromkeys(host for host, _ in own):
        here = [port for address, port in own if address == host]
        leftovers.clear_ports(host, here)
        busy += ports.still_busy(host, here)
    if busy:
        raise port_holders.refusal(network.host, busy, "start a new network: a resumed one needs the ports it had")
