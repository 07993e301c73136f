"""``evm statetest`` and ``evm blocktest``: run test vectors with geth's options. Prints JSON except with --human."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any, Final

import click

from evmesh.network.cli.group import together
from evmesh.network.cli.vectors import evm_option, run_vectors
from evmesh.network.vectors.running import Kind

_OPPOSITES: Final = {"nomemory": "--trace.memory", "noreturndata": "--trace.returndata"}
"""These switches are on by default in geth, so its users write ``--trace.nomemory=false`` to get the memory."""


class GethCommand(click.Command):
    """Also accepts switches in the form of Go programs: ``--trace.nomemory=true``."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Replace ``--x=true`` by ``--x``, and ``--x=false`` by its opposite or by nothing."""
        switches = {
            name
            for parameter in self.params
            if isinstance(parameter, click.Option) and parameter.is_flag
            for name in parameter.opts
        }
        plain: list[str] = []
        for word in args:
            name, equals, value = word.partition("=")
            if not (equals and name in switches and value in ("true", "false")):
                plain.append(word)
            elif value == "true":
                plain.append(name)
            elif opposite := _OPPOSITES.get(name.removeprefix("--").removeprefix("trace.")):
                plain.append(opposite)
        return super().parse_args(ctx, plain)


def _switch(name: str, parameter: str, text: str) -> Any:
    return click.option(f"--trace.{name}", f"--{name}", parameter, is_flag=True, help=text)


step_options: Final = together(
    _switch("memory", "memory", "Steps with memory."),
    _switch("nomemory", "no_memory", "Steps without memory (the default)."),
    _switch("nostack", "no_stack", "Steps without the stack."),
    _switch("returndata", "return_data", "Steps with the return data."),
    _switch("noreturndata", "no_return_data", "Steps without it (the default)."),
    # as in geth, JSON lines never have the storage
    click.option("--trace.nostorage", "--nostorage", "no_storage", is_flag=True, hidden=True, expose_value=False),
    click.option("--trace.format", "trace_format", type=click.Choice(["json"]), hidden=True, expose_value=False),
)
"""What the steps of a trace show. ``parts_of_steps`` reads these options."""


def parts_of_steps(flags: Mapping[str, bool]) -> dict[str, bool]:
    """What the steps of a trace show, as arguments of StructLines."""
    return {
        "stack": not flags["no_stack"],
        "memory": flags["memory"] and not flags["no_memory"],
        "return_data": flags["return_data"] and not flags["no_return_data"],
    }


_options: Final = together(
    click.argument("paths", nargs=-1, metavar="FILE..."),
    click.option("--fork", "--statetest.fork", "forks", multiple=True, metavar="FORK", help="Only this fork."),
    click.option("--run", "pattern", default="", metavar="REGEX", help="Only cases whose name matches."),
    click.option("--jobs", type=click.IntRange(1, 256), default=1, show_default=True, help="Processes."),
    evm_option,
    click.option("--human", is_flag=True, help="A table instead of JSON."),
    click.option("--json", "as_json", is_flag=True, help="JSON (the default)."),
    click.option("--dump", is_flag=True, help="Add the accounts after each case."),
    click.option("--trace", is_flag=True, help="EIP-3155 lines on standard error."),
    step_options,
)
_EXAMPLES = """\b
Without FILE, names are read from standard input, one a line.

\b
Examples:
  evmesh evm {0} vector.json
  evmesh evm {0} --trace --trace.format=json --trace.nomemory=true vector.json
"""


def _command(kind: Kind, name: str, text: str) -> click.Command:
    def callback(paths: tuple[str, ...], **flags: Any) -> int:
        if paths:
            return _run(kind, paths, flags)
        # batch mode: the caller waits for each result before it writes the next name
        codes = [_run(kind, (line.strip(),), flags) for line in sys.stdin if line.strip()]
        return max(codes, default=0)

    if kind is Kind.STATE:
        names = "--index", "--statetest.index", "index"
        callback = click.option(*names, type=click.IntRange(min=0), help="Only this one of a fork's results.")(callback)
    return click.command(name, cls=GethCommand, help=text, epilog=_EXAMPLES.format(name))(_options(callback))


def _run(kind: Kind, paths: tuple[str, ...], flags: dict[str, Any]) -> int:
    return run_vectors(
        kind,
        paths,
        as_json=not flags["human"],
        forks=flags["forks"],
        pattern=flags["pattern"],
        jobs=flags["jobs"],
        dump=flags["dump"],
        index=flags.get("index"),
        evm=flags["evm"],
        trace=parts_of_steps(flags) if flags["trace"] else None,
    )


statetest = _command(Kind.STATE, "statetest", "Run state tests; exit code 0 only if all pass.")
blocktest = _command(Kind.BLOCK, "blocktest", "Run blockchain tests; exit code 0 only if all pass.")
