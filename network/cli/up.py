"""``up``: the options of the command. start.py has the rest, and is loaded while the fork server starts."""

from __future__ import annotations

import gc
from contextlib import closing
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from evmesh.network.cli.group import json_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.setting_options import artifacts_option, setting_options
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.interrupts import Loading


@click.command(
    epilog="""\b
Examples:
  evmesh up                               four nodes on 8545..8548, until Ctrl-C
  evmesh up -d --nodes 7 --block-time 0.5 seven nodes, in the background
  evmesh up --port 0 --json -d            free ports, printed as JSON
  evmesh up --fund 0x70997970C51812dc3A010C7d01b50e0d17dc79C8:500
  evmesh up --hardfork amsterdam+60s      Amsterdam begins a minute after the start
  evmesh up --genesis geth-genesis.json   start from a geth genesis file
  evmesh up --client n3=http://127.0.0.1:8551 --jwt-secret other/jwt.hex
                                          another client executes for n3 (evmesh provision --external other)
  evmesh up --resume                      continue the latest network
""",
)
@click.option("-d", "--detach", is_flag=True, help="Return once the network is ready; stop it with evmesh down.")
@click.option(
    "--config", "manifest_file", type=click.Path(path_type=Path), envvar="EVMESH_CONFIG", help="A TOML manifest."
)
@click.option("--clean", is_flag=True, help="Delete a stopped network of the same name first.")
@click.option("--resume", is_flag=True, help="Continue a stopped network (--name, else the latest).")
@setting_options()
@artifacts_option("to show where calls fail")
@click.option("--hot", is_flag=True, help="Has no effect.")
@json_option
def up(manifest_file: Path | None, detach: bool, clean: bool, resume: bool, as_json: bool, **flags: Any) -> None:
    """Start a network of nodes on this machine.

    Each node is a process with its own EVM, database and peers. With pos, blocks are final after some seconds, as on
    Ethereum; with bft at once. The command runs until Ctrl-C, or with --detach in the background. In the foreground it
    also ends with its last node, and exits with 1 if a node has crashed. Each setting comes from its option, else from
    the environment (EVMESH_NODES, …), else from the file of --config, else it has its default.
    """
    with closing(WarmServer()) as server:
        with Loading(server.close):
            # not at the top: the fork server loads its modules on another core meanwhile
            from evmesh.network.cli.start import up as start
        gc.freeze()  # modules are no garbage, and searching them takes a tenth of this command's time

        source = click.get_current_context().get_parameter_source
        given: dict[str, Any] = {}
        for key, value in flags.items():
            if value is None or value is False or value == ():
                continue
            if resume and key != "name" and source(key) is ParameterSource.ENVIRONMENT:
                continue  # a resumed network has its settings; variables are for new ones
            if key.startswith("no_"):
                given[key.removeprefix("no_")] = False
            else:
                given[key] = list(value) if isinstance(value, tuple) else value
        start(server, manifest_file, given, detach, clean, resume, Output(as_json))
