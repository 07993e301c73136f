"""Where Python may not keep what it compiles, our programs do; a user's own process does not change."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from evmesh.compiled_files import KeepingLoader
from evmesh.node.runtime.own_program import own_program

ROOT = Path(__file__).parents[3]
EVERY_TIME = {
    "__init__.py",
    "compiled_files.py",
    "node/__init__.py",
    "node/runtime/__init__.py",
    "node/runtime/platform/__init__.py",
    "node/runtime/platform/cache_folder.py",
    "node/runtime/platform/system.py",
}
"""What has to run before anything can be found in the cache folder."""
LISTENER = """
import os, sys
def hear(event, arguments):
    if event == "compile" and arguments[1] is not None:
        with open(os.environ["COMPILED"], "a") as file:
            file.write(os.fsdecode(arguments[1]) + "\\n")
sys.addaudithook(hear)
"""
COMMAND = Path(sys.executable).with_name("evmesh")
PROGRAMS = [
    own_program("evmesh.network.cluster.fork_server"),
    [sys.executable, "-m", "evmesh.network", "up", "--help"],
    [str(COMMAND), "up", "--help"],
    [f"{COMMAND}-anvil", "--help"],
]


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    """That of an image: no compiled files of Python's, none there before."""
    (tmp_path / "sitecustomize.py").write_text(LISTENER)
    return {
        **os.environ,
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONPYCACHEPREFIX": str(tmp_path / "none"),
        "PYTHONPATH": str(tmp_path),
        "COMPILED": str(tmp_path / "compiled"),
        "EVMESH_CACHE_DIR": str(tmp_path / "cache"),
        "EVMESH_EVM": "plain",
    }


def compiled_by(command: list[str], environment: dict[str, str]) -> set[str]:
    """Which of our files a program compiled, below the package."""
    heard = Path(environment["COMPILED"])
    heard.write_text("")
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert "Traceback" not in done.stderr
    package = ROOT / "scripts" / "src" / "evmesh"
    paths = [Path(line) for line in heard.read_text().splitlines()]
    return {path.relative_to(package).as_posix() for path in paths if package in path.parents}


@pytest.mark.parametrize("command", PROGRAMS, ids=["child", "module", "command", "evmesh-anvil"])
def test_the_second_start_compiles_nothing(command: list[str], environment: dict[str, str]) -> None:
    if not Path(command[0]).exists():
        pytest.skip("the command is not installed beside this Python")
    first = compiled_by(command, environment)
    if not first:
        pytest.skip("evmesh is installed elsewhere")
    assert len(first) > len(EVERY_TIME) + 5
    assert compiled_by(command, environment) == EVERY_TIME


@pytest.mark.campaign
def test_a_users_process_keeps_pythons_way(environment: dict[str, str]) -> None:
    program = "import sys; before = [*sys.meta_path]; import evmesh.network.manifest; assert sys.meta_path == before"
    for command in ([sys.executable, "-c", program], [sys.executable, "-m", "unittest", "evmesh.network.manifest"]):
        first = compiled_by(command, environment)
        assert compiled_by(command, environment) == first
    assert not Path(environment["EVMESH_CACHE_DIR"]).exists()


def test_what_is_kept_holds_for_one_source(tmp_path: Path) -> None:
    source, kept = tmp_path / "one.py", tmp_path / "kept"
    kept.mkdir()

    def answer() -> int:
        """What the module says, compiled or kept."""
        names: dict[str, int] = {}
        code = KeepingLoader("one", str(source), kept).source_to_code(source.read_bytes(), str(source))
        exec(code, names)
        return names["x"]

    source.write_text("x = 1")
    assert answer() == 1
    (file,) = kept.iterdir()
    good = file.read_bytes()
    source.write_text("x = 2")
    assert answer() == 2
    for damaged in (b"", good[:-5], good[:12], good):
        file.write_bytes(damaged)
        assert answer() == 2
    assert list(kept.iterdir()) == [file]
    kept.rename(tmp_path / "gone")
    assert answer() == 2, "a folder that cannot be written costs only time"


@pytest.mark.campaign
def test_a_folder_that_others_can_write_is_not_used(environment: dict[str, str]) -> None:
    folder = Path(environment["EVMESH_CACHE_DIR"]) / "python"
    folder.mkdir(parents=True)
    folder.chmod(0o777)
    command = [sys.executable, "-m", "evmesh.network", "version"]
    assert compiled_by(command, environment) == compiled_by(command, environment)
    assert list(folder.iterdir()) == []
