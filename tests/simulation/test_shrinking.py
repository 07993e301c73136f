"""evmesh replay --shrink with users' plans: faults that depend on each other, and a search that ends early."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from evmesh.network.__main__ import run
from evmesh.network.simulator.runs import FailureFile
from evmesh.network.simulator.shrinking import Shrinker

LOST_DISKS = {"at_ms": 2000, "until_ms": 2500, "kind": "lost-disk", "targets": ["n0", "n1"]}
"""With two nodes, nobody has the chain afterwards, and they finalize a new block 1."""


def failure_file(folder: Path, nodes: int, *faults: dict) -> Path:
    plan = folder / "plan.json"
    plan.write_text(json.dumps({"faults": faults}))
    assert run(["simulate", "--plan", str(plan), "--engine", "bft", "--nodes", str(nodes), "--out", str(folder)]) == 3
    return folder / "evmesh-failure-bft-0.json"


def kinds_after_shrinking(path: Path) -> list[str]:
    assert run(["replay", str(path), "--shrink", "--runs", "20"]) == 3
    return [action.kind for action in FailureFile.read(path.with_suffix(".small.json")).scenario.faults.actions]


def test_shrinking_keeps_twins_that_the_failure_needs(tmp_path: Path) -> None:
    twins = {"at_ms": 0, "kind": "twins", "targets": ["n0", "n1"]}
    split = {"at_ms": 0, "until_ms": 20_000, "kind": "partition", "targets": ["n0+", "n1+", "n3"]}
    pause = {"at_ms": 100, "until_ms": 200, "kind": "pause", "targets": ["n3"]}
    assert kinds_after_shrinking(failure_file(tmp_path, 4, twins, split, pause)) == ["twins", "partition"]


@pytest.mark.parametrize("twins_at_ms", [0, 50_000], ids=["before the failure", "after the failure"])
def test_shrinking_removes_needless_twins_from_other_faults_too(twins_at_ms: int, tmp_path: Path) -> None:
    twins = {"at_ms": twins_at_ms, "kind": "twins", "targets": ["n0"]}
    lost = {**LOST_DISKS, "targets": ["n0", "n0+", "n1"]}
    assert kinds_after_shrinking(failure_file(tmp_path, 2, twins, lost)) == ["lost-disk"]


def test_ctrl_c_keeps_the_smallest_run_so_far(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def press_ctrl_c(self: Shrinker) -> bool:
        raise KeyboardInterrupt

    path = failure_file(tmp_path, 2, LOST_DISKS)
    monkeypatch.setattr(Shrinker, "_faults", press_ctrl_c)
    assert run(["replay", str(path), "--shrink"]) == 130
    assert FailureFile.read(path.with_suffix(".small.json")).scenario.nodes == 1


def test_a_wrong_path_is_reported_before_the_search(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = failure_file(tmp_path, 2, LOST_DISKS)
    assert run(["replay", str(path), "--shrink", "--out", str(tmp_path)]) == 2
    told = capsys.readouterr().err
    assert "directory" in told
    assert "smaller" not in told


def test_the_broken_rule_is_named_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["replay", str(failure_file(tmp_path, 2, LOST_DISKS))]) == 3
    told = capsys.readouterr().out
    assert "then: agreement: at height 1" in told
    assert "(agreement): at height 1" in told


def test_options_of_the_search_give_a_warning_without_it(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = str(failure_file(tmp_path, 2, LOST_DISKS))
    assert run(["replay", path, "--out", str(tmp_path / "small.json"), "--runs", "5"]) == 3
    assert capsys.readouterr().err.splitlines()[-2:] == [
        "warning: --out has no effect without --shrink",
        "warning: --runs has no effect without --shrink",
    ]
    assert run(["replay", path, "--shrink", "--runs", "1"]) == 3
    assert "warning" not in capsys.readouterr().err
