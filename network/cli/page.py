"""``page``: prints the address of the cluster page, and restarts the page if it has ended."""

from __future__ import annotations

import click

from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output
from evmesh.network.cluster import companion
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure


@click.command(epilog="\b\nExamples:\n  evmesh page\n  xdg-open $(evmesh page)\n  open $(evmesh page)\n")
@on_network()
def page(run: RunDirectory, out: Output) -> None:
    """Print the address of the cluster page. Restarts its process if it has ended."""
    network = run.network()
    if network.page_port is None:
        raise BadInput(
            f"network {run.name} was started without a page",
            f"evmesh down {run.name}; evmesh up --resume --name {run.name} --page-port 8600",
        )
    companion.start(run, companion.COMPANION_PAGE)
    if not companion.wait_page(run, network.page_port):
        log = companion.log_of(run, companion.COMPANION_PAGE)
        raise Failure("the page's process ends immediately", f"its log: {log}")
    out.line(network.page_url or "")
    out.document({"network": run.name, "url": network.page_url})
