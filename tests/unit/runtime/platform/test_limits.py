"""Limits are raised as far as the system lets them be; where it refuses, nothing breaks."""

from __future__ import annotations

import resource
import subprocess
import sys

import pytest

from evmesh.node.runtime.platform import limits, system
from tests.platforms import needs_linux


class Files:
    """The limit of open files, on a system that takes no more than ``most``."""

    def __init__(self, soft: int, hard: int, most: int) -> None:
        self.now, self.most = (soft, hard), most

    def get(self, kind: int) -> tuple[int, int]:
        return self.now

    def set(self, kind: int, wanted: tuple[int, int]) -> None:
        if wanted[0] > self.most:
            raise ValueError("current limit exceeds maximum limit")
        self.now = wanted


@pytest.mark.parametrize(
    ("soft", "hard", "most", "wanted", "given"),
    [
        (1024, 4096, 10**6, 2000, 2000),
        (1024, 4096, 10**6, 9000, 4096),
        (1024, 4096, 10**6, 500, 1024),
        (256, resource.RLIM_INFINITY, 10_240, 20_000, 10_240),  # macOS
        (256, resource.RLIM_INFINITY, 100, 20_000, 256),
        (resource.RLIM_INFINITY, resource.RLIM_INFINITY, 10**6, 500, None),
    ],
)
def test_open_files(
    monkeypatch: pytest.MonkeyPatch, soft: int, hard: int, most: int, wanted: int, given: int | None
) -> None:
    files = Files(soft, hard, most)
    monkeypatch.setattr(resource, "getrlimit", files.get)
    monkeypatch.setattr(resource, "setrlimit", files.set)
    monkeypatch.setattr(system, "FORCED", False)
    limits.allow_open_files(wanted)
    assert limits.open_files() == given


def test_a_system_that_refuses_everything(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(system, "FORCED", True)
    monkeypatch.setattr(system, "IS_LINUX", False)
    before = limits.open_files()
    limits.allow_open_files(10**6)
    limits.leave_no_core_file()
    assert limits.open_files() == before
    assert not limits.limit_file_bytes(1, None)


@needs_linux
def test_the_files_of_another_process_are_limited_without_pythons_prlimit(monkeypatch):
    monkeypatch.delattr(resource, "prlimit", raising=False)  # as in conda's Python 3.12.3
    report = "import resource, sys\nfor _ in sys.stdin: print(resource.getrlimit(resource.RLIMIT_FSIZE), flush=True)"
    _, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", report], text=True, **pipes) as child:
        for most, soft in ((2**33, 2**33), (0, 0), (None, hard)):
            assert limits.limit_file_bytes(child.pid, most)
            print(file=child.stdin, flush=True)
            assert child.stdout.readline() == f"{(soft, hard)}\n"
        with pytest.raises(ValueError, match="at most"):
            limits.limit_file_bytes(child.pid, 2**64)
    with pytest.raises(ProcessLookupError):
        limits.limit_file_bytes(child.pid, 0)
