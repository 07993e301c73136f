"""Files that grow at their end: the machine's and the simulator's keep the same promises."""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path

import pytest

from evmesh.network.simulator.disk import SimulatedFile
from evmesh.node.storage.append_file import AppendFile, DiskFile


@pytest.fixture(params=["disk", "simulated"])
def file(request: pytest.FixtureRequest, tmp_path: Path) -> AppendFile:
    return DiskFile(tmp_path / "file") if request.param == "disk" else SimulatedFile()


def test_what_is_appended_is_read(file: AppendFile) -> None:
    assert (file.size, file.read()) == (0, b"")
    file.append(b"one")
    file.append(b"two")
    assert (file.size, file.read()) == (6, b"onetwo")
    file.replace(b"new")
    file.append(b"er")
    assert (file.size, file.read()) == (5, b"newer")
    for records in ([b"", b"in ", b"parts"], []):
        file.replace(iter(records))
        assert (file.size, file.read()) == (len(b"".join(records)), b"".join(records))
    file.close()
    file.close()


def test_a_file_is_its_owners_and_outlives_its_handle(tmp_path: Path) -> None:
    first = DiskFile(tmp_path / "file")
    first.append(b"kept")
    second = DiskFile(tmp_path / "file")  # as after kill -9
    assert (second.size, second.read()) == (4, b"kept")
    second.replace(b"")
    assert stat.S_IMODE((tmp_path / "file").stat().st_mode) == 0o600
    assert os.listdir(tmp_path) == ["file"]


def test_of_a_record_that_does_not_fit_nothing_stays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = DiskFile(tmp_path / "file")
    file.append(b"kept")
    write = os.write
    with monkeypatch.context() as full:
        full.setattr(os, "write", lambda descriptor, content: write(descriptor, content[:2]))
        with pytest.raises(OSError) as error:
            file.append(b"lost")
    assert error.value.errno == errno.ENOSPC
    file.append(b"!")
    assert file.read() == b"kept!"


def test_a_power_cut_takes_from_the_end() -> None:
    file = SimulatedFile()
    file.replace(b"safe")
    file.append(b"12345678")
    file.cut_power(0.5)
    assert file.read() == b"safe1234"
