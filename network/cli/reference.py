"""Makes the page about all commands from the commands themselves: ``python -m evmesh.network.cli.reference``."""

from __future__ import annotations

import inspect
from collections.abc import Iterator

import click

from evmesh.network.cli.group import evmesh

_HEAD = """# Commands

`python -m evmesh.network.cli.reference` makes this page from the commands. All commands have `--help` with the same
text, and `--json`, which prints data to standard output and progress to standard error. Exit codes: 0 success, 1
failure, 2 invalid arguments, 3 nodes disagree or have broken a rule, 4 timeout, 5 port or directory in use, 130 Ctrl-C.

With `--json`, an error is an object on standard output: `{"error": {"message": …, "hint": …, "exit_code": …}}`. A
command line that cannot be parsed only gets a message on standard error. Some commands, such as `status`, `bisect` and
`load`, print their result and then an error, for example if nodes disagree. `jq` reads both objects. In Python,
`json.JSONDecoder().raw_decode(output)[0]` reads the first.

A duration has one of the units `ms`, `s`, `min`, `h` and `d`, as in `250ms`. For `SECONDS` the unit is optional.
"""


def as_markdown() -> str:
    """The whole page as Markdown."""
    top = click.Context(evmesh, info_name="evmesh")
    parts = [_HEAD]
    for command, context in _commands(evmesh, top):
        parts.append("\n".join(_section(command, context)))
    return "\n".join(parts)


def _commands(group: click.Group, context: click.Context) -> Iterator[tuple[click.Command, click.Context]]:
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None, name
        inner = click.Context(command, info_name=name, parent=context)
        yield command, inner
        if isinstance(command, click.Group):
            yield from _commands(command, inner)


def _section(command: click.Command, context: click.Context) -> Iterator[str]:
    arguments = [_placeholder(parameter) for parameter in command.params if isinstance(parameter, click.Argument)]
    yield f"## `{' '.join([context.command_path, *arguments])}`"
    yield ""
    yield _paragraphs(command.help)
    rows = [
        row
        for parameter in command.params
        if isinstance(parameter, click.Option) and not parameter.hidden
        for row in _row(parameter)
    ]
    if rows:
        yield ""
        yield "| option | |"
        yield "|---|---|"
        yield from rows
    examples = _examples(command.epilog)
    if examples:
        yield ""
        yield "```console"
        yield from (f"$ {line}" if line.startswith("evmesh") else line for line in examples)
        yield "```"
    yield ""


def _paragraphs(text: str | None) -> str:
    """The help text without click's marks. Text after \\b keeps its lines."""
    blocks = inspect.cleandoc(text or "").split("\n\n")
    shown = [
        "```text\n" + block.removeprefix("\b\n") + "\n```" if block.startswith("\b") else " ".join(block.split())
        for block in blocks
    ]
    return "\n\n".join(shown)


def _placeholder(parameter: click.Parameter) -> str:
    """The placeholder for a value. Not click's own, because it differs between versions of click."""
    kind = parameter.type
    words = "|".join(map(str, kind.choices)) if isinstance(kind, click.Choice) else kind.name.split()[0].upper()
    if isinstance(parameter, click.Option):
        return parameter.metavar or words
    name = parameter.metavar or (parameter.name or words).upper()
    name += "..." if parameter.nargs != 1 else ""
    return name if parameter.required else f"[{name}]"


def _row(option: click.Option) -> Iterator[str]:
    names = ", ".join(f"`{name}`" for name in (*option.opts, *option.secondary_opts))
    kind = "" if option.is_flag or option.count else f" `{_placeholder(option)}`"
    text = " ".join((option.help or "").split())
    if option.show_default and option.default is not None and "default" not in text:
        text += f" Default: {option.default}."
    yield f"| {names}{kind.replace('|', chr(92) + '|')} | {text.replace('|', chr(92) + '|')} |"


def _examples(epilog: str | None) -> list[str]:
    lines = inspect.cleandoc((epilog or "").replace("\b", "")).splitlines()
    return [line.strip() for line in lines if line.strip() and line.strip() != "Examples:"]


if __name__ == "__main__":
    print(as_markdown(), end="")
