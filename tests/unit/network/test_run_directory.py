"""Run directories: names, links, finding them, refusing what is not ours."""

import contextlib
import errno
import json
import os
import stat
import tomllib
from pathlib import Path

import pytest

from evmesh.network.cli.output import with_tilde
from evmesh.network.cluster import network_names, process, run_directory
from evmesh.network.failures import BadInput, Busy, Failure
from evmesh.node.runtime.platform import file_systems
from evmesh.node.runtime.platform.cache_folder import cache_folder


def test_names_are_two_words_and_new(make_run):
    name = network_names.new_name()
    adjective, animal = name.split("-")
    assert adjective.isalpha()
    assert animal.isalpha()
    assert network_names.check_name(name) == name


@pytest.mark.parametrize("name", ["../x", "a/b", ".x", "-x", "latest", "x" * 65, "a b", "ü", "..", "-"])
def test_names_that_leave_the_folder_are_refused(name):
    with pytest.raises(BadInput):
        network_names.check_name(name)


@pytest.mark.parametrize("ignores_case", [False, True])
def test_latest_in_capitals_is_refused_only_where_it_is_the_link(monkeypatch, state_home, ignores_case):
    monkeypatch.setattr(file_systems, "ignores_case", {state_home: ignores_case}.get)
    with pytest.raises(BadInput, match="link to the newest network") if ignores_case else contextlib.nullcontext():
        assert run_directory.create("Latest").path.is_dir()


def test_a_name_is_taken_once(make_run):
    make_run("brave-otter")
    with pytest.raises(Busy) as caught:
        run_directory.create("brave-otter")
    assert caught.value.exit_code == 5
    assert "--resume" in caught.value.hint


def test_what_is_written_reads_back(make_run):
    run = make_run(nodes=3)
    network = run.network()
    assert network.name == "test-run"
    assert [node.name for node in network.nodes] == ["n0", "n1", "n2"]
    assert all(node.role == "validator" for node in network.nodes)
    mode = stat.S_IMODE((run.path / "network.json").stat().st_mode)
    assert mode == 0o600
    assert network.mnemonic not in repr(network)
    with pytest.raises(BadInput, match="no node 'n9'"):
        run.node("n9")


@pytest.mark.parametrize(
    ("host", "url"),
    [
        ("127.0.0.1", "http://127.0.0.1:8545"),
        ("0.0.0.0", "http://127.0.0.1:8545"),
        ("::", "http://[::1]:8545"),
        ("::1", "http://[::1]:8545"),
        ("10.0.0.5", "http://10.0.0.5:8545"),
    ],
)
def test_where_a_node_is_reached(host, url):
    assert run_directory.NodeEntry("n0", host, 8545, 30303, "", None).url == url


def test_finding(make_run, state_home):
    with pytest.raises(Failure, match="no network"):
        run_directory.find(None)
    first, second = make_run("one-run"), make_run("two-run")
    run_directory.mark_latest(first)
    run_directory.mark_latest(second)
    assert os.readlink(state_home / "latest") == "two-run"
    assert run_directory.find(None, must_run=False).name == "two-run"
    assert run_directory.find("one-run", must_run=False).name == "one-run"
    with pytest.raises(BadInput, match="no network is called"):
        run_directory.find("other")
    with pytest.raises(Failure, match="not running"):
        run_directory.find("one-run")
    me = process.record_of(os.getpid(), 1, 2)
    me.write(first.process_file("n0"))
    assert run_directory.find(None).name == "one-run"
    me.write(second.process_file("n0"))
    assert run_directory.find(None).name == "two-run", "the latest of several that run"
    second.process_file("n0").unlink()
    with pytest.raises(Busy, match="is running"):
        first.remove()
    first.process_file("n0").unlink()  # ours: the fixture would end this very process
    assert {run.name for run in run_directory.all_runs()} == {"one-run", "two-run"}


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"format": 99}', '{"format": 1, "nodes": []}', '{"format": 1}'])
def test_broken_network_files_are_named(make_run, text):
    run = make_run()
    (run.path / "network.json").write_text(text)
    with pytest.raises(Failure, match=r"network\.json"):
        run.network()
    assert run.node_names() == []


@pytest.mark.parametrize("code", [errno.ENOENT, errno.ENOTEMPTY], ids=["a file is gone", "a lock file is back"])
def test_two_commands_may_delete_the_same_network(make_run, monkeypatch, code):
    run = make_run("calm-otter")
    delete = run_directory.shutil.rmtree
    calls = []

    def after_another(path):
        calls.append(path)
        if len(calls) == 1:
            raise OSError(code, path)
        delete(path)

    monkeypatch.setattr(run_directory.shutil, "rmtree", after_another)
    run.remove()
    assert not run.path.exists()


def test_a_network_that_was_deleted_under_a_command_is_not_called_damaged(make_run):
    run = make_run()
    run.remove()
    with pytest.raises(Failure, match=f"network {run.name} was deleted"):
        run.network()


def test_contracts_are_remembered(make_run):
    run = make_run()
    assert run.contracts() == {}
    run.add_contract("Counter", "0x" + "11" * 20, [])
    run.add_contract("Token", "0x" + "22" * 20, [])
    run.add_contract("Counter", "0x" + "33" * 20, [])
    assert {name: entry["address"][2:4] for name, entry in run.contracts().items()} == {"Counter": "33", "Token": "22"}
    run.contracts_file.write_text("{")
    with pytest.raises(Failure):
        run.contracts()


def test_writing_json_leaves_no_half_file(tmp_path):
    path = tmp_path / "x.json"
    process.write_json(path, {"a": 1})
    process.write_json(path, {"a": 2})
    assert json.loads(path.read_text()) == {"a": 2}
    assert [entry.name for entry in tmp_path.iterdir()] == ["x.json"]


def test_a_copied_node_toml_has_its_own_ports_and_peers():
    text = """port = 8545
listen = "0.0.0.0:30303"
advertise = "10.0.0.5:30303"
bootnodes = [
  "a@10.0.0.5:30304",
]

[execution]
endpoint = "http://127.0.0.1:8551"

[load]
port = 1
"""
    moved = tomllib.loads(run_directory.moved_config(text, 8600, 30400, ["b@10.0.0.6:30305"]))
    assert moved == {
        "port": 8600,
        "listen": "0.0.0.0:30400",
        "advertise": "10.0.0.5:30400",
        "bootnodes": ["b@10.0.0.6:30305"],
        "load": {"port": 1},
    }


def test_a_user_without_a_home_has_the_root_folder_as_in_docker(monkeypatch):
    for variable in ("HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME", "EVMESH_CACHE_DIR"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setattr(os, "getuid", lambda: 1_234_567_890)  # no such user
    assert network_names.state_home() == Path("/.local/state/evmesh")
    assert cache_folder("native") == Path("/.cache/evmesh/native")
    assert with_tilde(Path("/data/evmesh")) == "/data/evmesh"


def test_a_network_that_root_has_started_does_not_block_the_others(make_run, state_home, monkeypatch):
    """On a Mac, sudo keeps the user's home."""
    make_run("mine")
    run_directory.mark_latest(make_run("roots"))
    real_stat = os.stat

    def stat_as_user(path, **options):  # tests may run as root, who can enter every folder
        if str(path).endswith("roots/network.json"):
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return real_stat(path, **options)

    with monkeypatch.context() as patched:
        patched.setattr(os, "stat", stat_as_user)
        assert [run.name for run in run_directory.all_runs()] == ["mine"]
        assert run_directory.latest() is None


def test_an_unknown_format_advises_the_version_that_wrote_it(make_run):
    run = make_run(nodes=2)
    (run.path / "network.json").write_text('{"format": 2}')
    with pytest.raises(Failure, match="has format 2") as caught:
        run.network()
    assert caught.value.hint.startswith("use the version of evmesh that made it")


def test_files_open_after_an_editor_has_saved_them_with_a_byte_order_mark(make_run):
    run = make_run()
    run.add_contract("Counter", "0x" + "11" * 20, [])
    before = run.network(), run.contracts()
    for file in (run.path / "network.json", run.contracts_file):
        file.write_text(file.read_text("utf-8"), "utf-8-sig", newline="\r\n")
    assert (run.network(), run.contracts()) == before


def test_a_name_gets_a_number_when_the_folder_has_all_plain_ones(monkeypatch, tmp_path):
    monkeypatch.setattr(network_names, "_ADJECTIVES", "able")
    monkeypatch.setattr(network_names, "_ANIMALS", "robin")
    assert network_names.new_name(tmp_path) == "able-robin"
    run_directory.create("able-robin", tmp_path)
    assert network_names.new_name(tmp_path).removeprefix("able-robin-").isdecimal()
