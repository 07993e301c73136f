"""All options that take a duration know the same units."""

import click
import pytest

from evmesh.network.__main__ import run
from evmesh.network.amounts import parse_seconds
from evmesh.network.cli.group import Seconds, evmesh
from evmesh.network.cli.quantities import duration_ms
from evmesh.network.hardfork import parse_hardfork

TWO_MINUTES = ["120000ms", "120s", "120 sec", "120 Seconds", "2m", "2min", " 2 minutes "]


def options_in_seconds():
    top = click.Context(evmesh)
    return [
        pytest.param(name, option, id=f"{name} {option.opts[-1]}")
        for name in evmesh.list_commands(top)
        for option in evmesh.get_command(top, name).params
        if (getattr(option, "help", None) or "").startswith("Seconds") or option.name == "state_interval"
    ]


@pytest.mark.parametrize("text", TWO_MINUTES)
def test_each_parser_knows_each_unit(text):
    assert parse_seconds(text) == duration_ms(text) == 120_000
    assert parse_hardfork(f"amsterdam+{text}", "bft").time == 120


@pytest.mark.parametrize(("command", "option"), options_in_seconds())
def test_an_option_in_seconds_also_takes_a_unit(command, option):
    assert {option.type.convert(text, option, None) for text in ("120", "1.2e2", *TWO_MINUTES)} == {120.0}
    assert option.type.convert("250ms", option, None) == 0.25


@pytest.mark.parametrize(("command", "option"), options_in_seconds())
@pytest.mark.parametrize(("text", "said"), [("nan", "not a number"), ("soon", "30, 1.5s or 2min"), ("", "2min")])
def test_an_option_in_seconds_refuses_other_text(command, option, text, said):
    """``down --timeout nan`` would kill the nodes without any wait."""
    with pytest.raises(click.BadParameter, match=said):
        option.type.convert(text, option, None)


def test_the_range_also_holds_with_a_unit():
    with pytest.raises(click.BadParameter, match="not in the range"):
        Seconds(min=0.1).convert("50ms", None, None)


def test_a_simulation_takes_minutes(capsys):
    outputs = []
    for until in ("0.05min", "3"):
        assert run(["simulate", "--nodes", "1", "--engine", "bft", "--until", until, "--json"]) == 0
        outputs.append(capsys.readouterr().out)
    assert outputs[0] == outputs[1]
