"""Errors do not repeat a key, a mnemonic or a provider's URL that a user has put in the wrong place."""

from pathlib import Path

import pytest

from evmesh.network.__main__ import run
from evmesh.network.cli.resolve import account_of, target_of
from evmesh.network.failures import BadInput
from evmesh.network.lab.arguments import address_of
from evmesh.network.manifest import Manifest

KEY = "5ec4e7" * 10 + "0123"
WORDS = ("legal", *["sausage"] * 11)
URL = "https://user:5ec4e7@rpc.test:8443/v2/5ec4e7?key=5ec4e7"


def check(error, said):
    assert said in error
    assert "5ec4e7" not in error.lower()
    assert "sausage" not in error


@pytest.mark.parametrize(
    ("option", "value", "said"),
    [
        ("from", "0x" + KEY, "--key-file"),
        ("from", KEY.upper(), "--key-file"),
        ("from", " ".join(WORDS), "a text of 93 characters is not an address"),
        ("key-file", "0x" + KEY, "--key-file"),
        ("to", "0x" + KEY, "a text of 66 characters is not an address"),
        ("to", KEY, "a text of 64 characters is no account index"),
    ],
)
def test_a_secret_in_place_of_an_account_is_not_repeated(make_run, option, value, said):
    folder = make_run()
    resolve = {
        "from": lambda: account_of(folder.network(), value),
        "key-file": lambda: account_of(folder.network(), "0", Path(value)),
        "to": lambda: target_of(folder, folder.network(), value),
    }
    with pytest.raises(BadInput) as caught:
        resolve[option]()
    check(f"{caught.value.message} {caught.value.hint}", said)


def test_a_key_file_may_have_a_name_that_looks_like_a_key(make_run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("ab" * 32).write_text(KEY)
    assert account_of(make_run().network(), "0", Path("ab" * 32)).private_key.hex() == KEY


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("send", "--to", "1", KEY), "unexpected extra argument (<64 hex digits>)"),
        (("up", "--fund", f"0x{KEY}:1"), "is not an address"),
        (("up", "--mnemonic", *WORDS), "Put the value of --mnemonic in quotes"),
        (("provision", "--mnemonic=" + WORDS[0], *WORDS[1:]), "Put the value of --mnemonic in quotes"),
        (("anvil", "-m", *WORDS), "Put the value of -m in quotes"),
        (("anvil", "--fork-header", "Authorization:", "5ec4e7"), "Put the value of --fork-header in quotes"),
        (("anvil", URL), "unexpected extra argument (https://rpc.test:8443)"),
        (("anvil", "--fork-block-number", URL), "'https://rpc.test:8443' is not a valid integer"),
        (("anvil", "http://[::1/5ec4e7"), "unexpected extra argument (<a URL>)"),
    ],
)
def test_a_usage_error_does_not_repeat_a_secret(capsys, words, said):
    assert run(list(words)) == 2
    check("".join(capsys.readouterr()), said)


@pytest.mark.parametrize("word", ["n1", "http://127.0.0.1:8545", "0x" + "ab" * 20])
def test_other_extra_arguments_are_shown(capsys, word):
    assert run(["up", word]) == 2
    assert f"unexpected extra argument ({word})" in capsys.readouterr().err


def test_a_providers_url_in_place_of_a_node_is_not_repeated(capsys, make_run):
    assert run(["bisect", URL, "n0", "--network", make_run().name]) == 2
    check("".join(capsys.readouterr()), "'https://rpc.test:8443' is not a node")


@pytest.mark.parametrize(
    ("key", "value", "said"),
    [
        ("mnemonic", list(WORDS), "a value of type list is not a text"),
        ("fork_url", URL.encode(), "a value of type bytes is not a text"),
        ("fork_url", URL + "a" * 1000, "has more than 1000 characters"),
        ("fork_header", {"Authorization": KEY}, "a value of type dict is not a text"),
        ("fork_header", "Authorization: " + KEY * 128, "has more than 8192 characters"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_setting_of_the_wrong_type_or_size_is_not_repeated(key, value, said):
    with pytest.raises(BadInput) as caught:
        Manifest().with_values({key: value}, "test")
    check(caught.value.message, said)


def test_a_header_can_hold_a_long_token():
    assert Manifest().with_values({"fork_header": "A: " + KEY * 100}, "test").fork_header == (("A", KEY * 100),)


def test_the_bytes_of_a_key_in_place_of_an_address_are_not_repeated():
    with pytest.raises(BadInput, match=r"^a value of 32 bytes is not an address"):
        address_of(bytes.fromhex(KEY), [])
