"""``demo``: the options of the command. demo_steps.py has the rest, and is loaded while the fork server starts."""

from __future__ import annotations

from contextlib import closing

import click

from evmesh.network.cli.group import Seconds, json_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.setting_options import setting_options
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.interrupts import Loading
from evmesh.node.types.engines import BFT


@click.command(
    epilog="""\b
Examples:
  evmesh demo             keep the network running
  evmesh demo --once      stop it at the end
  evmesh demo --nodes 7 --json --once
  evmesh demo --once --hardfork amsterdam
Exit code 0: every node agrees. 3: they differ, as the output shows.
""",
)
@click.option("--once", is_flag=True, help="Stop the network at the end.")
@click.option("--nodes", type=int, default=4, show_default=True, help="How many nodes.")
@click.option("--block-time", type=Seconds(), default=1.0, show_default=True, help="Seconds between blocks.")
@click.option("--consensus", default=BFT.name, show_default=True, help="bft, or pos (final after some seconds).")
@setting_options("hardfork", "port", "p2p-port")
@json_option
def demo(once: bool, as_json: bool, **values: object) -> None:
    """Start nodes, run an OpenZeppelin token on them, and compare their results.

    Deploys the token, sends 200 signed transfers to all nodes in turn, waits until they are final, and compares block
    hash, state root, total supply and a balance on all nodes.
    """
    out = Output(as_json)
    out.progress(f"starting {values['nodes']} nodes")
    with closing(WarmServer()) as server:
        with Loading(server.close):
            # not at the top: the fork server loads its modules on another core meanwhile
            from evmesh.network.cli.demo_steps import carry_out

        carry_out(server, {key: value for key, value in values.items() if value is not None}, once, out)
