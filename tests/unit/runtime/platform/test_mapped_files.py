"""Pages of the map that nobody needs in memory."""

from __future__ import annotations

import mmap
import threading
from pathlib import Path

import pytest

from evmesh.node.runtime.platform import mapped_files
from evmesh.node.runtime.platform.mapped_files import MappedFile
from evmesh.node.storage.database import Batch
from evmesh.node.storage.lmdb_database import ENTRIES_BETWEEN_LOOKS, LmdbDatabase
from tests.platforms import needs_linux

pytestmark = needs_linux
MB = 2**20
VALUE = bytes(range(250)) * 16


def let_go(file: Path, resident_max: int) -> int:
    return MappedFile(file.resolve()).let_go(resident_max)


def filled(path: Path, count: int = 4_000) -> LmdbDatabase:
    """16 MB, all of them in memory."""
    database = LmdbDatabase(path, synced=False)
    batch = Batch()
    for number in range(count):
        batch.put(number.to_bytes(4, "big"), VALUE)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(mapped_files, "RESIDENT_MAX", 2**40)
        database.write(batch, durable=True)
        assert sum(1 for _ in database.iterate(b"")) == count
    return database


def test_a_write_lets_go_of_pages_when_they_are_many(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "real", target_is_directory=True)
    (tmp_path / "real").mkdir()
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", 2**40)  # whatever else this process has mapped
    database = filled(tmp_path / "link")
    held = mapped_files.mapped_bytes()
    more = Batch()
    for number in range(ENTRIES_BETWEEN_LOOKS):
        more.put(b"more" + number.to_bytes(4, "big"), b"1")
    database.write(more, durable=True)
    assert mapped_files.mapped_bytes() > held - 4 * MB  # not too many yet
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", held - 8 * MB)
    database.write(more, durable=True)
    assert mapped_files.mapped_bytes() < held - 8 * MB
    assert database.get((3_999).to_bytes(4, "big")) == VALUE
    database.close()


def test_after_many_reads_a_small_write_lets_go_of_pages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", 2**40)
    database = filled(tmp_path, 32 * ENTRIES_BETWEEN_LOOKS)  # so that reading them ends with a look
    assert all(database.get(number.to_bytes(4, "big")) for number in range(ENTRIES_BETWEEN_LOOKS - 1))
    held = mapped_files.mapped_bytes()
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", held - 8 * MB)
    small = Batch()
    small.put(b"head", b"1")
    database.write(small, durable=True)
    assert mapped_files.mapped_bytes() < held - 8 * MB
    database.close()


READS = {
    "get": lambda database, keys: [database.get(key) for key in keys],
    "get_many": lambda database, keys: database.get_many(keys),
    "iterate": lambda database, keys: [value for _, value in database.iterate(b"")],
}


@pytest.mark.parametrize("way", READS)
def test_reads_alone_let_go_of_pages(way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    database = filled(tmp_path)
    let_go(tmp_path / "data.mdb", 0)
    without = mapped_files.mapped_bytes()
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", without)
    assert READS[way](database, [number.to_bytes(4, "big") for number in range(4_000)]) == [VALUE] * 4_000
    assert mapped_files.mapped_bytes() < without + 8 * MB
    database.close()


@pytest.mark.parametrize("new", [b"new", None], ids=["put", "delete"])
def test_a_large_write_lets_go_of_pages_before_it_ends(
    new: bytes | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    database = LmdbDatabase(tmp_path, synced=False)
    keys = [number.to_bytes(4, "big") for number in range(40_000)]
    first, second = Batch(), Batch()
    first.entries.update(dict.fromkeys(keys, bytes(1_000)))
    second.entries.update(dict.fromkeys(keys[::8], new))  # all over the file
    database.write(first, durable=True)
    let_go(tmp_path / "data.mdb", 0)
    measure, seen = mapped_files.mapped_bytes, []
    without = measure()
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", 2**40)  # a write releases its pages even below the limit
    monkeypatch.setattr(mapped_files, "mapped_bytes", lambda: seen.append(measure()) or seen[-1])
    database.write(second, durable=True)
    assert max(seen) < without + 16 * MB
    assert database.get_many(keys) == [bytes(1_000) if number % 8 else new for number in range(len(keys))]
    database.close()


def test_large_libraries_do_not_cause_a_release_at_each_look(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    release, releases = MappedFile.let_go, []
    monkeypatch.setattr(MappedFile, "let_go", lambda file, _: releases.append(release(file, 0)) or releases[-1])
    batch = Batch()
    batch.entries.update({number.to_bytes(4, "big"): b"1" for number in range(100 * ENTRIES_BETWEEN_LOOKS)})
    with LmdbDatabase(tmp_path, synced=False) as database:
        database.write(batch, durable=True)
    assert 0 < len(releases) < 5


def test_readers_do_not_notice(tmp_path: Path) -> None:
    database = filled(tmp_path, 1_000)
    wrong: list[int] = []
    done = threading.Event()

    def read() -> None:
        while not done.is_set():
            wrong.extend(number for number in range(1_000) if database.get(number.to_bytes(4, "big")) != VALUE)

    reader = threading.Thread(target=read)
    reader.start()
    released = [let_go(tmp_path / "data.mdb", 0) for _ in range(200)]
    done.set()
    reader.join()
    assert all(released)
    assert not wrong
    database.close()


def test_other_maps_are_not_touched(tmp_path: Path) -> None:
    database = filled(tmp_path)
    held = mapped_files.mapped_bytes()
    assert let_go(tmp_path / "other.mdb", 0) == 0
    assert let_go(tmp_path / "data.mdb", held) == 0
    assert mapped_files.mapped_bytes() > held - 4 * MB
    database.close()


def test_elsewhere_nothing_happens(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mapped_files, "_libc", lambda: None)
    assert let_go(tmp_path / "data.mdb", 0) == 0


def test_small_writes_share_one_look(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A validator stores each vote before it sends it."""
    looks = []
    monkeypatch.setattr(mapped_files, "mapped_bytes", lambda: looks.append(1) or 0)
    with LmdbDatabase(tmp_path) as database:
        for number in range(ENTRIES_BETWEEN_LOOKS):
            vote = Batch()
            vote.put(number.to_bytes(4, "big"), b"1")
            database.write(vote, durable=True)
    assert len(looks) == 1


def test_a_database_looks_for_its_map_once_for_each_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    find, found = mapped_files._regions_of, []
    monkeypatch.setattr(mapped_files, "_regions_of", lambda name: found.append(find(name)) or found[-1])
    monkeypatch.setattr(mapped_files, "RESIDENT_MAX", 0)
    keys = [number.to_bytes(4, "big") for number in range(5_000)]
    with LmdbDatabase(tmp_path, map_size=32 * MB, synced=False) as database:
        sizes = []
        for table in (b"a", b"b"):
            batch = Batch()
            batch.entries.update({table + key: VALUE for key in keys})
            database.write(batch, durable=True)
            assert database.get_many(list(batch.entries)) == [VALUE] * len(keys)
            sizes.append(database._environment.info()["map_size"])
    assert sizes[0] < sizes[1]
    assert [len(region) for [region] in found] == sizes


def test_a_second_map_of_the_file_is_not_remembered(tmp_path: Path) -> None:
    path = (tmp_path / "file").resolve()
    path.write_bytes(bytes(MB))
    mapped = MappedFile(path)
    with path.open("rb") as file, mmap.mmap(file.fileno(), MB, access=mmap.ACCESS_READ):
        with mmap.mmap(file.fileno(), MB // 2, access=mmap.ACCESS_READ):
            assert mapped.let_go(0) == MB + MB // 2
        with mmap.mmap(-1, MB // 2, flags=mmap.MAP_PRIVATE) as memory:  # usually at the same address
            memory[:4] = b"kept"
            assert mapped.let_go(0) == MB
            assert memory[:4] == b"kept"
