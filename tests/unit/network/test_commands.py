"""The command line where no node is needed: help, mistakes, exit codes, JSON."""

import json
import threading

import pytest

from evmesh.network.__main__ import run
from evmesh.network.cli import group, quantities
from evmesh.network.cluster import network_names
from evmesh.network.failures import BadInput


def outcome(capsys, *words):
    code = run(list(words))
    captured = capsys.readouterr()
    return code, captured.out, captured.err


@pytest.mark.parametrize("name", list(group._COMMANDS))
def test_every_command_has_help_with_examples_and_json(capsys, name):
    code, out, _ = outcome(capsys, name, "--help")
    assert code == 0
    assert "--json" in out
    assert "Examples" in out or name == "version"


def test_help_lists_all_commands_without_importing_them(capsys):
    code, out, _ = outcome(capsys, "--help")
    assert code == 0
    assert all(name in out for name in group._COMMANDS)


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["sned"], 2, "did you mean send"),
        (["up", "--nodes", "x"], 2, "integer"),
        (["up", "--nodes", "0"], 2, "1 to 64"),
        (["anvil", "--ipc"], 2, "WebSocket"),
        (["anvil", "--mnemonic-seed-unsafe", "3"], 2, "--mnemonic"),
        (["anvil", "--order", "first"], 2, "fees, fifo"),
        (["anvil", "--network", "optimism"], 2, "Ethereum"),
        (["anvil", "--optimism"], 2, "Ethereum"),
        (["anvil", "--chain", "moon"], 2, "mainnet"),
        (["anvil", "--host", "127.0.0.1,::1"], 2, "not an address of this machine"),
        (["anvil", "--state-interval", "5"], 2, "--dump-state"),
        (["anvil", "--state", "/none/a.json", "--state-interval", "-1"], 2, "not in the range"),
        (["anvil", "--state", "/none/a.json", "--state-interval", "nan"], 2, "not a number"),
        (["status", "--watch", "--interval", "nan"], 2, "not a number"),
        (["load", "--rate", "nan"], 2, "not a number"),
        (["anvil", "--port", "70000"], 2, "0 to 65535"),
        (["anvil", "--port", "-5"], 2, "0 to 65535"),
        (["anvil", "--init", "/none.json", "--fork-url", "http://127.0.0.1:1"], 2, "a genesis file"),
        (["up", "--consensus", "bfd"], 2, "bft"),
        (["up", "--consensus", "instant"], 2, "--nodes 1"),
        (["up", "--block-time", "-1"], 2, "block_time"),
        (["up", "--fund", "x"], 2, "ADDRESS:ETHER"),
        (["up", "--mnemonic", "a b"], 2, "words"),
        (["up", "--config", "/none.toml"], 2, "cannot be read"),
        (["up", "--genesis", "/none.json", "--port", "0", "--p2p-port", "0"], 2, "cannot be read"),
        (["up", "--resume"], 1, "evmesh up"),
        (["up", "--resume", "--clean"], 2, "exclude"),
        (["up", "--name", "../x"], 2, "network name"),
        (["demo", "--once", "--hardfork", "rotterdam"], 2, "no fork is called"),
        (["down"], 1, "no network is running"),
        (["down", "nobody"], 2, "no network is called"),
        (["status"], 1, "evmesh up"),
        (["logs"], 1, "evmesh up"),
        (["accounts"], 1, "evmesh up"),
        (["send", "--to", "1", "--value", "1btc"], 2, "not an amount"),
        (["send", "--to", "1", "--data", "0x1"], 2, "odd length"),
        (["send"], 2, "--to"),
        (["deploy", "Nothing"], 2, "no such artifact"),
        (["deploy", "0x" + "60" * 400], 2, "not the code itself"),
        (["load", "--plot", "/none/a.svg"], 2, "no folder /none"),
        (["deploy", "DemoToken"], 2, "takes 1 arguments"),
        (["call", "Counter.number"], 1, "evmesh up"),
        (["call", "Counter.number", "--block", "soon"], 2, "no block"),
        (["kill", "n0"], 1, "no network is running"),
        (["restart", "n0"], 1, "no network"),
        (["env"], 1, "no network is running"),
        (["completion", "csh"], 2, "csh"),
    ],
)
def test_mistakes_have_a_code_and_a_next_step(capsys, words, code, said):
    got, out, err = outcome(capsys, *words)
    assert got == code
    assert said in err
    assert out == ""


def test_a_file_name_that_is_too_long_gives_an_error_message(capsys):
    code, _, err = outcome(capsys, "statetest", "x" * 400)
    assert code in (1, 2)  # since Python 3.14 Path.is_dir does not raise, so the reader of the file reports it
    assert "File name too long" in err


def test_settings_of_a_new_network_come_from_the_environment_too(capsys, monkeypatch):
    monkeypatch.setenv("EVMESH_GENESIS", "/none.json")
    code, _, err = outcome(capsys, "up", "--port", "0", "--p2p-port", "0")
    assert (code, "/none.json cannot be read" in err) == (2, True)


def test_a_resumed_network_ignores_the_environment(capsys, monkeypatch, make_run):
    make_run("some-run")
    monkeypatch.setenv("EVMESH_NO_MINING", "1")
    code, _, err = outcome(capsys, "up", "--resume", "--name", "some-run", "--nodes", "3")
    assert (code, "keeps its settings; --nodes cannot" in err) == (2, True)


def test_failures_as_json(capsys):
    code, out, err = outcome(capsys, "down", "--json")
    assert code == 1
    assert json.loads(out)["error"]["exit_code"] == 1
    assert "hint" in json.loads(out)["error"]
    assert err


def test_the_other_networks_are_named_after_the_latest_was_removed(capsys, make_run):
    make_run("some-run")
    (network_names.state_home() / "latest").unlink(missing_ok=True)
    code, _, err = outcome(capsys, "bisect", "n0", "n1")
    assert (code, "some-run" in err, "no network yet" in err) == (1, True, False), err


def test_listing_stopped_networks(capsys, make_run):
    code, out, _ = outcome(capsys, "ls")
    assert "no network yet" in out
    make_run("some-run")
    code, out, _ = outcome(capsys, "ls", "--json")
    assert code == 0
    assert [(one["name"], one["state"]) for one in json.loads(out)] == [("some-run", "stopped")]
    code, out, _ = outcome(capsys, "ls")
    assert "some-run" in out


def test_a_stopped_network_can_be_looked_at(capsys, make_run):
    run_dir = make_run("some-run")
    run_dir.log_file("n0").write_text("00:00:02.000 INFO n0 second\n")
    run_dir.log_file("n1").write_text("00:00:01.000 INFO n1 first\n")
    code, out, _ = outcome(capsys, "logs", "--network", "some-run")
    assert (code, out) == (0, "00:00:01.000 INFO n1 first\n00:00:02.000 INFO n0 second\n")
    code, out, _ = outcome(capsys, "logs", "n0", "--network", "some-run", "--json")
    assert json.loads(out) == {"node": "n0", "line": "00:00:02.000 INFO n0 second"}
    code, out, _ = outcome(capsys, "accounts", "--network", "some-run", "--json")
    accounts = json.loads(out)
    assert accounts[0]["balance_wei"] == str(10_000 * 10**18)
    assert "private_key" not in accounts[0]
    code, out, _ = outcome(capsys, "status", "--network", "some-run", "--json")
    assert {node["state"] for node in json.loads(out)["nodes"]} == {"stopped"}
    code, out, _ = outcome(capsys, "down", "some-run", "--remove")
    assert code == 0
    assert not run_dir.path.exists()


def test_the_logs_of_all_nodes_show_a_traceback_in_its_order(capsys, make_run):
    crash = "00:00:02.000 INFO n0 ready\nTraceback (most recent call last):\n  File x\nKeyError: 1\n"
    make_run("some-run").log_file("n0").write_text(crash)
    assert outcome(capsys, "logs", "--network", "some-run")[:2] == (0, crash)


def test_a_failed_start_leaves_no_directory(capsys, state_home, tmp_path):
    broken = tmp_path / "g.json"
    broken.write_text("{}")
    code, _, err = outcome(capsys, "up", "--genesis", str(broken), "--port", "0", "--p2p-port", "0")
    assert code == 2
    assert "config" in err
    assert [entry for entry in state_home.iterdir() if entry.name != "latest"] == []


def test_provisioning_for_containers(capsys, tmp_path):
    code, out, _ = outcome(capsys, "provision", "--compose", str(tmp_path / "c"), "--nodes", "3", "--json")
    assert code == 0
    assert json.loads(out)["nodes"] == ["n0", "n1", "n2"]


def test_the_command_for_another_client_has_the_settings_that_its_genesis_file_lacks(capsys, tmp_path):
    _, out, _ = outcome(capsys, "provision", "--external", str(tmp_path), "--nodes", "2", "--block-time", "2")
    assert "evmesh up --nodes 2 --block-time 2 --client n1=" in out


def test_another_client_needs_a_block_time_that_pos_can_have(capsys, tmp_path):
    code, _, err = outcome(capsys, "provision", "--external", str(tmp_path / "other"), "--block-time", "0.25")
    assert code == 2
    assert "--block-time from 1 to 60" in err
    assert not (tmp_path / "other").exists()


def test_another_clients_genesis_file_only_changes_with_the_settings(capsys, tmp_path):
    file = tmp_path / "genesis.json"
    outcome(capsys, "provision", "--external", str(tmp_path))
    earlier = json.dumps(json.loads(file.read_text()) | {"timestamp": "0x5"})
    file.write_text(earlier)
    outcome(capsys, "provision", "--external", str(tmp_path))
    assert file.read_text() == earlier
    outcome(capsys, "provision", "--external", str(tmp_path), "--chain-id", "5")
    assert json.loads(file.read_text())["config"]["chainId"] == 5


def test_version_and_completion(capsys):
    assert outcome(capsys, "version")[1].startswith("evmesh 0.")
    assert "_EVMESH_COMPLETE" in outcome(capsys, "completion", "bash")[1]


@pytest.mark.parametrize(
    ("words", "given"), [((), {"port": 9100}), (("--resume",), {}), (("--resume", "--port", "1"), {"port": 1})]
)
def test_a_resumed_network_leaves_the_environments_settings_to_new_ones(monkeypatch, capsys, words, given):
    monkeypatch.setenv("EVMESH_PORT", "9100")
    seen = []
    monkeypatch.setattr("evmesh.network.cli.start.up", lambda server, file, given, *more: seen.append(given))
    assert outcome(capsys, "up", *words)[0] == 0
    assert seen == [given]


def test_an_endless_interval_is_one_that_the_system_can_wait_for():
    assert group.Number(min=0).convert("inf", None, None) <= threading.TIMEOUT_MAX


@pytest.mark.parametrize("read", [quantities.duration_ms, quantities.byte_count, quantities.drift_ppm])
def test_a_quantity_beyond_all_floats_is_refused(read):
    with pytest.raises(BadInput, match="too large"):
        read("9" * 400 + ("s" if read is quantities.duration_ms else ""))


def test_a_hash_can_be_the_seed_of_a_simulation(capsys):
    assert outcome(capsys, "simulate", "--level", "1", "--until", "3s", "--seed", str(2**256 - 1))[0] == 0
