"""Amounts and durations as people write them."""

import pytest

from evmesh.network.amounts import format_ether, is_bare, parse_amount, parse_ether, parse_seconds
from evmesh.network.cli.transactions import value_text
from evmesh.network.failures import BadInput


@pytest.mark.parametrize(
    ("text", "wei"),
    [
        ("1eth", 10**18),
        ("0.5 ether", 5 * 10**17),
        ("20gwei", 20 * 10**9),
        ("7", 7),
        ("1_000 wei", 1000),
        ("1ether", 10**18),
        ("1e18", 10**18),
        ("1.5e18", 15 * 10**17),
        ("2e-1 ether", 2 * 10**17),
        ("0x10", 16),
        ('"3gwei"', 3 * 10**9),
        ("0.000000000000000001eth", 1),
        ("123456789012345678901234567890.5eth", 123456789012345678901234567890 * 10**18 + 5 * 10**17),
    ],
)
def test_amounts(text, wei):
    assert parse_amount(text) == wei


@pytest.mark.parametrize(
    "text",
    ["", "eth", "-1eth", "1.5", "1btc", "0.0000000000000000001eth", "1e78", "9" * 200, "0x", "٣eth", "1,5eth", "1e-1"],
)
def test_amounts_that_are_none(text):
    with pytest.raises(BadInput):
        parse_amount(text)


@pytest.mark.parametrize(("text", "wei"), [("1", 10**18), ("0.5", 5 * 10**17), ("7wei", 7), ("1e18wei", 10**18)])
def test_balances_are_in_ether(text, wei):
    assert parse_ether(text) == wei


@pytest.mark.parametrize("text", ["1e18", "0x10", "1,5", ""])
def test_a_balance_that_could_mean_two_things(text):
    with pytest.raises(BadInput, match="is not an amount") as caught:
        parse_ether(text)
    assert "a bare number is ether here" in caught.value.hint


def test_what_a_bare_number_is():
    assert all(map(is_bare, ("1", "0x1f", "1e18", " 5 ")))
    assert not any(map(is_bare, ("1eth", "7 wei")))


def test_ether_shown():
    assert format_ether(10**22) == "10000.000000000000000000"
    assert format_ether(10**22, 4) == "10000"
    assert format_ether(15 * 10**17, 4) == "1.5"
    assert format_ether(-(10**18), 2) == "-1"


@pytest.mark.parametrize(("text", "ms"), [("1", 1000), ("0.5", 500), ("2s", 2000), ("250ms", 250)])
def test_durations(text, ms):
    assert parse_seconds(text) == ms


@pytest.mark.parametrize("text", ["", "-1", "x", "1y"])
def test_durations_that_are_none(text):
    with pytest.raises(BadInput):
        parse_seconds(text)


@pytest.mark.parametrize(("text", "answer"), [("7", "value 7 wei"), ("1e3", "value 1000 wei"), ("7wei", ""), ("0", "")])
def test_the_answer_says_what_a_bare_number_was(text, answer):
    assert value_text(text, parse_amount(text)) == answer
