"""The table of commands. Only the module of the used command is imported, so that commands start quickly."""

from __future__ import annotations

import importlib
import math
from collections.abc import Callable
from keyword import iskeyword
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.amounts import parse_seconds
from evmesh.network.cli.completing import network_names
from evmesh.network.failures import BadInput, nearest
from evmesh.network.interrupts import CleanTermination, Loading
from evmesh.network.patience import patient
from evmesh.node.version import VERSION

# name -> (module, description), in the order of the help
_COMMANDS: Final = {
    "up": ("up", "Start a network of nodes on this machine."),
    "anvil": ("anvil", "Start a development network with the options of anvil."),
    "down": ("lifecycle", "Stop a network."),
    "ls": ("lifecycle", "List networks."),
    "demo": ("demo", "Start four nodes, run real contracts, and compare the results."),
    "status": ("inspection", "Show the status of all nodes."),
    "logs": ("inspection", "Show the nodes' logs."),
    "accounts": ("inspection", "List the funded accounts."),
    "send": ("transactions", "Send ether or data."),
    "deploy": ("contracts", "Deploy a compiled contract."),
    "call": ("contracts", "Call a contract's function."),
    "watch": ("contracts", "Compare a contract's value on all nodes."),
    "partition": ("link_faults", "Split the network into groups."),
    "heal": ("link_faults", "End the faults between nodes."),
    "link": ("link_faults", "Delay, lose or slow down data between nodes."),
    "kill": ("processes", "Kill a node (SIGKILL)."),
    "pause": ("processes", "Pause a node (SIGSTOP)."),
    "resume": ("processes", "Continue a paused node."),
    "restart": ("processes", "Start a node again."),
    "slow": ("node_faults", "Make a node slow."),
    "clock": ("node_faults", "Set a node's clock wrong."),
    "disk": ("node_faults", "Limit a node's disk space."),
    "byz": ("byz", "Make a node lie."),
    "inject": ("inject", "Run a plan of faults."),
    "reorg": ("branches", "Cause a reorganisation (engine pos)."),
    "why": ("branches", "Find out why there are no blocks, or none become final."),
    "tree": ("branches", "Draw the blocks that are not final yet."),
    "page": ("page", "Print the address of the cluster page."),
    "bisect": ("bisect", "Find where two nodes differ: block, transaction, instruction."),
    "whatif": ("whatif", "Execute all transactions again with another fork's rules."),
    "env": ("inspection", "Print variables for other tools."),
    "snapshot": ("snapshot", "Save a network to a file, or load one."),
    "load": ("load", "Send transactions at a steady rate, and measure."),
    "simulate": ("simulate", "Simulate networks with faults, and check them."),
    "replay": ("simulate", "Repeat a failed simulation, or simplify it."),
    "statetest": ("vectors", "Run official state tests."),
    "blocktest": ("vectors", "Run official blockchain tests."),
    "forkchoice": ("forkchoice", "Run official fork choice cases against the pos engine."),
    "t8n": ("evm_tool", "Execute transactions as a block (geth's evm t8n)."),
    "evm": ("evm_tool", "geth's evm tool: run, t8n, statetest, blocktest."),
    "import": ("chainfile", "Import a chain file and execute its blocks."),
    "export": ("chainfile", "Write a chain to a file."),
    "doctor": ("setup", "Check that this machine can run a network."),
    "provision": ("setup", "Write configuration for containers."),
    "completion": ("setup", "Print the shell's completion script."),
    "version": ("setup", "Print the version."),
}

_WITH_CLEAN_UP: Final = ("export", "import", "inject", "load", "reorg", "replay", "simulate", "snapshot", "whatif")
"""Commands that end their faults or delete their temporary files after SIGTERM and SIGHUP.

``up``, ``anvil`` and ``demo`` handle these signals themselves. All other commands keep the default handler, because a
Python handler cannot interrupt native code.
"""

WAITS: Final = ("none", "included", "finalized")
"""How long a command waits for its transaction."""

Decorator = Callable[[Any], Any]


class LazyGroup(click.Group):
    """A group that imports only the module of the used command."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """The names in the order of the help."""
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import the module of a command and return the command."""
        if cmd_name not in _COMMANDS:
            return None
        with Loading():
            module = importlib.import_module(f"evmesh.network.cli.{_COMMANDS[cmd_name][0]}")
        command: click.Command = getattr(module, cmd_name + "_" if iskeyword(cmd_name) else cmd_name)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """The command, or a usage error that suggests the most similar name."""
        name = args[0]
        if name not in _COMMANDS and not name.startswith("-"):
            raise click.UsageError(
                f"there is no command {name!r}; {nearest(name, _COMMANDS, 'see evmesh --help')}", ctx
            )
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """The help from the table, without importing any command."""
        with formatter.section("Commands"):
            formatter.write_dl([(name, text) for name, (_, text) in _COMMANDS.items()])


@click.group(
    cls=LazyGroup,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
    epilog="Every command has --help with examples, and --json for machine-readable output.",
)
@click.version_option(VERSION, "--version", prog_name="evmesh")
def evmesh() -> None:
    """Runs Ethereum-like networks on this machine, with several real nodes.

    \b
    evmesh up                                  start four nodes with ten funded accounts
    evmesh send --from 0 --to 1 --value 1eth   send a transaction and wait for it
    evmesh demo --once                         run a token on four nodes, and compare their results
    """
    patient(1)  # report an invalid EVMESH_PATIENCE before anything starts
    context = click.get_current_context()
    if context.invoked_subcommand in _WITH_CLEAN_UP:
        context.with_resource(CleanTermination())


class Number(click.FloatRange):
    """A float in a range. Unlike click's type, it refuses "nan" and turns "inf" into a time that can be waited for."""

    name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """The number, and at most a billion."""
        number = float(super().convert(value, param, ctx))
        if math.isnan(number):
            self.fail(f"{value} is not a number.", param, ctx)
        return min(number, 1e9)


class Seconds(click.types.FloatParamType):
    """A number of seconds, or a duration with a unit."""

    name = "seconds"

    def __init__(self, min: float | None = None) -> None:
        self._number = Number(min)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """The duration in seconds."""
        try:
            seconds = float(value)
        except ValueError:
            try:
                seconds = parse_seconds(value) / 1000
            except BadInput as error:
                self.fail(f"{error.sentence}; {error.hint}.", param, ctx)
        return self._number.convert(seconds, param, ctx)


def together(*options: Decorator) -> Decorator:
    """One decorator for several options, in the order of the help."""

    def decorate(function: Any) -> Any:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


json_option: Final = click.option("--json", "as_json", is_flag=True, help="Print JSON on standard output.")
network_option: Final = click.option(
    "--network",
    "network_name",
    metavar="NAME",
    envvar="EVMESH_NETWORK",
    shell_complete=network_names,
    help="The network (evmesh ls lists them). Default: the latest running one.",
)
signer_options: Final = together(
    click.option("--from", "sender", default="0", show_default=True, help="Account index or address."),
    click.option("--key-file", type=click.Path(path_type=Path), help="Sign with the private key in this file instead."),
)
gas_option: Final = click.option("--gas", type=click.IntRange(min=1), help="Gas limit (default: estimated).")
timeout_option: Final = click.option(
    "--timeout",
    type=Seconds(min=0),
    help="Seconds to wait. Default: 60, and at least 5 block times, or 5 epochs for finality.",
)
follow_options: Final = together(
    click.option(
        "--wait",
        type=click.Choice(WAITS),
        is_flag=False,
        flag_value="finalized",
        default="included",
        show_default=True,
        help="How long to wait for the transaction; --wait alone means finalized.",
    ),
    timeout_option,
)
