"""An object that crashes takes the process with it that tries it, and no other; nobody tries it twice."""

from __future__ import annotations

from pathlib import Path

import pytest

from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.native import choice, elf, object_file, trial
from evmesh.node.evm.native.object_file import Crashed, NativeUnavailable
from evmesh.node.runtime import own_program
from tests.unit.evm.native.compiling import needs_llvm

pytestmark = [needs_llvm, pytest.mark.skipif(not elf.fits(), reason="the object is changed as ELF")]


@pytest.fixture(scope="module")
def content() -> bytes:
    """The machine's object."""
    return object_file.obtain(lambda line: None)


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What trial programs were started for."""
    asked: list[str] = []

    def run(module: str, what: str, given: bytes, seconds: float) -> own_program.Ended:
        asked.append(what)
        return own_program.run_apart(module, what, given=given, seconds=seconds)

    monkeypatch.setattr(object_file, "run_apart", run)
    return asked


def without_code(content: bytes) -> bytes:
    """The object with zeros for instructions: on every processor that ends in a signal."""
    text = bytearray(content)
    for section in elf.ElfImage(content, ())._sections:
        if section.flags & 4:
            text[section.offset : section.offset + section.size] = bytes(section.size)
    return bytes(text)


def test_an_object_that_crashes_is_told_and_remembered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: bytes, started: list[str]
) -> None:
    monkeypatch.setattr(object_file, "build", lambda: without_code(content))
    monkeypatch.setenv("EVMESH_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(choice, "_LOADED", [])
    monkeypatch.setattr(choice._Unavailable, "logged", False)
    said: list[str] = []
    assert isinstance(choice.machine(choice.Evm.AUTO, said.append), Interpreter)
    assert isinstance(choice.machine(choice.Evm.AUTO, said.append), Interpreter)
    compiling, crashed = said
    assert compiling == object_file.COMPILING
    assert crashed.startswith("no native EVM here: it crashed when it was tried (SIG")
    assert crashed.endswith("); the plain one runs")
    assert started == ["run"]
    with pytest.raises(NativeUnavailable, match="crashed when it was tried") as caught:
        object_file.load()
    assert started == ["run"], "the verdict is kept"
    (kept,) = tmp_path.glob("native/*.tried")
    assert str(caught.value).endswith(f"to try again remove {kept}")
    kept.unlink()
    with pytest.raises(Crashed):
        object_file.load()
    assert started == ["run", "run"]


def test_an_object_that_runs_is_tried_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: bytes, started: list[str]
) -> None:
    monkeypatch.setattr(object_file, "build", lambda: content)
    for _ in range(3):
        assert object_file.load(directory=tmp_path / "native").addresses
    assert started == ["run"]


def test_a_wrong_answer_is_no_machine(content: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    assert trial.run(content)
    monkeypatch.setattr(trial, "BALANCE", 1235)
    assert trial.run(content)
    monkeypatch.setattr(trial, "CODE", trial.CODE[:-6] + bytes.fromhex("602160") + trial.CODE[-3:])
    assert not trial.run(content)


@pytest.mark.parametrize(
    ("ended", "words", "kept"),
    [
        (own_program.Ended(-11, b"", ""), r"crashed when it was tried \(SIGSEGV\)", True),
        (own_program.Ended(object_file.WRONG_ANSWER, b"", ""), "gave a wrong answer", True),
        (own_program.Ended(-9, b"", ""), "ended with -9", False),  # the system may have wanted its memory
        (own_program.Ended(1, b"", "MemoryError"), "MemoryError", False),
    ],
)
def test_only_what_would_happen_again_is_remembered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ended: own_program.Ended, words: str, kept: bool
) -> None:
    monkeypatch.setattr(object_file, "run_apart", lambda *words, **options: ended)
    with pytest.raises(NativeUnavailable, match=words):
        object_file.load(directory=tmp_path)
    assert len(list(tmp_path.glob("*.tried"))) == kept
