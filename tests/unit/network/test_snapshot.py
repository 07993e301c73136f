"""Snapshots of stopped networks, and archives that somebody else has made."""

import io
import json
import mmap
import os
import random
import resource
import shutil
import stat
import tarfile
from dataclasses import replace

import pytest

from evmesh.network import snapshot
from evmesh.network.cluster import node_disk, run_directory
from evmesh.network.cluster.fault_board import change_board, read_board
from evmesh.network.failures import BadInput, Busy, Failure
from evmesh.node.storage.database import Batch
from evmesh.node.storage.lmdb_database import LmdbDatabase


@pytest.fixture
def saved(make_run, tmp_path):
    """A network whose first node has a database, saved."""
    run = make_run("first", nodes=3)
    with LmdbDatabase(run.database_dir("n0")) as database:
        batch = Batch()
        batch.put(b"x", b"content")
        database.write(batch, durable=True)
    with run.config_file("n1").open("a") as config:
        config.write('\n[execution]\nurl = "http://127.0.0.1:1"\njwt_secret_file = "jwt.hex"\n')
    snapshot.save(run, tmp_path / "file")
    return run, tmp_path / "file"


def test_what_was_saved_comes_back_elsewhere(saved):
    run, file = saved
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    again = snapshot.load(file, None, 0, 0)
    assert again.name == "first-2"
    before, after = run.network(), again.network()
    assert [node.node_id for node in after.nodes] == [node.node_id for node in before.nodes]
    assert not {node.http_port for node in after.nodes} & {node.http_port for node in before.nodes}
    for node in after.nodes:
        text = again.config_file(node.name).read_text()
        assert f"port = {node.http_port}\n" in text
        assert f':{node.p2p_port}"' in text
        assert text.count("evmesh://") == 2
        assert "[execution]" not in text, "two networks must not drive one client"
        assert stat.S_IMODE((again.node_dir(node.name) / "node.key").stat().st_mode) == 0o600
        assert (again.node_dir(node.name) / "validator.key").read_text() == (
            run.node_dir(node.name) / "validator.key"
        ).read_text()
    with LmdbDatabase(again.database_dir("n0")) as database:
        assert database.get(b"x") == b"content"
    assert again.genesis_file.read_bytes() == run.genesis_file.read_bytes()


def test_nothing_is_written_over(saved):
    run, file = saved
    with pytest.raises(BadInput, match="exists already"):
        snapshot.save(run, file)
    with pytest.raises(Busy, match="first exists already"):
        snapshot.load(file, "first", 0, 0)


def test_a_missing_folder_is_named(saved, tmp_path):
    with pytest.raises(Failure, match=r"cannot write .*none.file: No such file"):
        snapshot.save(saved[0], tmp_path / "none" / "file")


@pytest.mark.parametrize("name", ["genesis.json", "n1", "n1/node.toml", "n1/node.key", "n2/validator.key"])
def test_a_network_that_could_not_start_again_is_not_saved(saved, tmp_path, name):
    run = saved[0]
    (run.path / name).rename(tmp_path / "elsewhere")
    with pytest.raises(Failure, match=f"first/{name}.* is missing"):
        snapshot.save(run, tmp_path / "second")
    assert not (tmp_path / "second").exists()


@pytest.mark.parametrize(
    ("usual", "other"),
    [("validator.key", "mine.key"), ("node.key", "keys/node.key"), ("../genesis.json", "../mine.json")],
)
def test_a_file_that_the_snapshot_would_lack_is_named(saved, tmp_path, usual, other):
    run = saved[0]
    (run.node_dir("n0") / "keys").mkdir()
    shutil.copy(run.node_dir("n0") / usual, run.node_dir("n0") / other)
    change_config(run, f'"{usual}"', f'"{other}"')
    with pytest.raises(Failure, match=f"would lack .*first/.*{other.removeprefix('../')}, which n0 needs"):
        snapshot.save(run, tmp_path / "second")
    assert not (tmp_path / "second").exists()


def test_a_database_in_another_folder_is_not_left_out_silently(saved, tmp_path):
    run = saved[0]
    (tmp_path / "disk").mkdir()
    run.database_dir("n0").rename(tmp_path / "disk" / "db")
    change_config(run, 'data_dir = "."', f'data_dir = "{tmp_path / "disk"}"')
    with pytest.raises(Failure, match=r"would lack n0's database, because its data_dir is .*disk"):
        snapshot.save(run, tmp_path / "second")
    # the hint's advice
    change_config(run, f'data_dir = "{tmp_path / "disk"}"', 'data_dir = "."')
    run.database_dir("n0").symlink_to(tmp_path / "disk" / "db")
    assert list(snapshot.save(run, tmp_path / "second")["heads"]) == ["n0"]


def test_a_key_outside_the_network_stays_where_it_is(saved, tmp_path):
    run = saved[0]
    key = (run.node_dir("n0") / "validator.key").rename(tmp_path / "secret.key")
    change_config(run, '"validator.key"', f'"{key}"')
    snapshot.save(run, tmp_path / "second")
    again = snapshot.load(tmp_path / "second", None, 0, 0)
    assert str(key) in again.config_file("n0").read_text()
    assert [path.name for path in again.node_dir("n0").glob("*.key")] == ["node.key"]


def change_config(run, old, new):
    text = run.config_file("n0").read_text()
    assert old in text
    run.config_file("n0").write_text(text.replace(old, new))


def test_a_linked_file_is_saved_with_its_content(saved, tmp_path):
    run = saved[0]
    run.genesis_file.symlink_to(run.genesis_file.rename(tmp_path / "mine.json"))
    snapshot.save(run, tmp_path / "second")
    assert snapshot.load(tmp_path / "second", None, 0, 0).genesis_file.read_bytes() == run.genesis_file.read_bytes()


def test_a_mistake_in_a_configuration_does_not_prevent_a_snapshot(saved, tmp_path):
    run = saved[0]
    with run.config_file("n0").open("a") as config:
        config.write("\n[mistake]\n")
    snapshot.save(run, tmp_path / "second")
    assert "[mistake]" in snapshot.load(tmp_path / "second", None, 0, 0).config_file("n0").read_text()


def test_waiting_transactions_are_saved_without_a_database(saved, tmp_path):
    run = saved[0]
    (run.database_dir("n0") / "data.mdb").unlink()  # the manual's advice for a damaged database
    (run.database_dir("n0") / "transactions.rlp").write_bytes(b"waiting")
    assert snapshot.save(run, tmp_path / "second")["heads"] == {}
    again = snapshot.load(tmp_path / "second", None, 0, 0)
    assert [(path.name, path.read_bytes()) for path in again.database_dir("n0").iterdir()] == [
        ("transactions.rlp", b"waiting")
    ]


@pytest.mark.parametrize("use", [snapshot.save, lambda run, _: node_disk.tear_log(run, "n0")], ids=["save", "tear"])
def test_a_truncated_database_is_named(saved, tmp_path, use):
    run = saved[0]
    os.truncate(run.database_dir("n0") / "data.mdb", 2 * mmap.PAGESIZE)
    with pytest.raises(Failure, match=r"the database is damaged: .* Restore .*n0/db/data.mdb from a copy"):
        use(run, tmp_path / "second")
    assert not (tmp_path / "second").exists()


def stored_bytes(run):
    """The content of the files that loading does not adapt."""
    files = (path for path in run.path.rglob("*") if path.suffix in (".mdb", ".key", ".keys", ".seed"))
    return {path.relative_to(run.path): path.read_bytes() for path in (*files, run.genesis_file)}


def test_a_changed_bit_never_gives_another_network(saved, tmp_path):
    whole, expected = saved[1].read_bytes(), stored_bytes(snapshot.load(saved[1], "whole", 0, 0))
    chance, refused = random.Random(1), 0
    for _ in range(60):
        damaged = bytearray(whole)
        damaged[chance.randrange(len(whole))] ^= 1 << chance.randrange(8)
        (tmp_path / "damaged").write_bytes(damaged)
        try:
            run = snapshot.load(tmp_path / "damaged", "damaged", 0, 0)
        except BadInput:
            refused += 1
        else:  # some bits have no effect, such as those of the time in gzip's header
            assert stored_bytes(run) == expected
            shutil.rmtree(run.path)
    assert refused > 30
    assert {run.name for run in run_directory.all_runs()} == {"first", "whole"}


@pytest.mark.parametrize("damage", [lambda whole: whole[:-1], lambda whole: whole[:-8] + bytes(4) + whole[-4:]])
def test_damage_is_named(saved, damage):
    saved[1].write_bytes(damage(saved[1].read_bytes()))
    with pytest.raises(BadInput, match="damaged"):
        snapshot.load(saved[1], None, 0, 0)


def test_a_failed_write_is_not_blamed_on_the_snapshot(saved):
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100, before[1]))
    try:
        with pytest.raises(Failure, match=r"cannot unpack .*: File too large"):
            snapshot.load(saved[1], None, 0, 0)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    assert [run.name for run in run_directory.all_runs()] == ["first"]


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(BadInput, match="none cannot be read: No such file"):
        snapshot.load(tmp_path / "none", None, 0, 0)


def archive(path, members):
    """An archive of these (member, content)."""
    with tarfile.open(path, "w:gz") as file:
        for member, content in members:
            if isinstance(member, str):
                member = tarfile.TarInfo(member)
            member.size = len(content)
            file.addfile(member, io.BytesIO(content))
    return path


ABOUT = ("snapshot.json", json.dumps({"format": 1, "name": "evil", "saved_ms": 0, "heads": {}}).encode())


def link(name, target):
    member = tarfile.TarInfo(name)
    member.type, member.linkname = tarfile.SYMTYPE, target
    return member


@pytest.mark.parametrize(
    ("member", "words"),
    [
        ("../../outside", "which is not part of a snapshot"),
        ("/etc/outside", "which is not part of a snapshot"),
        ("n0/../../outside", "which is not part of a snapshot"),
        ("n0/run.sh", "which is not part of a snapshot"),
        ("links.json", "which is not part of a snapshot"),
        (link("n0/node.key", "/etc/passwd"), "which is not part of a snapshot"),
        (link("n0", "/tmp"), "which is not part of a snapshot"),
    ],
)
def test_a_crafted_archive_writes_nowhere_else(tmp_path, state_home, member, words):
    file = archive(tmp_path / "file", [ABOUT, (member, b"x" if isinstance(member, str) else b"")])
    with pytest.raises(BadInput, match=words):
        snapshot.load(file, None, 0, 0)
    assert [run.name for run in run_directory.all_runs()] == []
    assert not list(state_home.glob("*"))


def test_a_file_that_comes_twice_is_refused(tmp_path):
    file = archive(tmp_path / "file", [ABOUT, ("n0/node.key", b"1"), ("n0/node.key", b"2")])
    with pytest.raises(BadInput, match="twice"):
        snapshot.load(file, None, 0, 0)


def test_bounds(tmp_path, monkeypatch):
    monkeypatch.setattr(snapshot, "SMALL_BYTES_MAX", 10)
    file = archive(tmp_path / "file", [ABOUT, ("genesis.json", b"x" * 11)])
    with pytest.raises(BadInput, match="at most 10"):
        snapshot.load(file, None, 0, 0)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (b"no archive", "cannot be read"),
        ([("n0/node.key", b"1")], "no snapshot of a network"),
        ([("snapshot.json", b"{}")], "no snapshot of a network"),
        ([("snapshot.json", b'{"format": 9, "name": "x"}')], "has format 9"),
        ([ABOUT], "cannot be used"),
    ],
)
def test_other_files_are_refused(tmp_path, content, words):
    file = tmp_path / "file"
    if isinstance(content, bytes):
        file.write_bytes(content)
    else:
        archive(file, content)
    with pytest.raises(Exception, match=words) as caught:
        snapshot.load(file, None, 0, 0)
    assert "evmesh down" not in caught.value.hint  # there is no network to delete
    assert run_directory.all_runs() == []


def test_the_judge_of_a_loaded_network_knows_who_has_lied(make_run, tmp_path):
    run = make_run()
    change_board(run.path, lambda board: replace(board, liars=("n1", "n7")))
    snapshot.save(run, tmp_path / "file")
    board = read_board(snapshot.load(tmp_path / "file", None, 0, 0).path)
    assert (board.liars, board.faults) == (("n1",), ())
