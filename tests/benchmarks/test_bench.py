"""scripts/bench says what it lacks, instead of measuring a load that was never sent."""

from __future__ import annotations

import json
import os
import runpy
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

SCRIPTS = Path(__file__).resolve().parents[2] / "scripts"


def test_a_load_is_skipped_if_the_tester_cannot_sign(tmp_path: Path) -> None:
    (tmp_path / "rpc_load.py").write_text("import coincurve")
    (tmp_path / "sitecustomize.py").write_text("import sys; sys.modules['coincurve'] = None")  # as on Python 3.14
    settings = {"EVMESH_BENCH": "1", "EVMESH_BENCH_TOOLS": str(tmp_path), "PYTHONPATH": str(tmp_path)}
    command = [sys.executable, SCRIPTS / "bench", "--only", "load", "--sizes", "1"]
    done = subprocess.run(command, env=os.environ | settings, capture_output=True, text=True, check=True)
    reason = json.loads(done.stdout)["load"]
    assert isinstance(reason, str)
    assert reason.startswith("skipped")
    assert "coincurve" in reason
    assert "PYTHON=" in reason


def test_a_comparison_stops_if_a_load_has_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = runpy.run_path(str(SCRIPTS / "bench_compare"))["bench"]
    row = {"consensus": "bft", "nodes": 4, "cpu_ms_per_tx_all": 0.5, "exit_code": 0}
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: SimpleNamespace(stdout=json.dumps({"load": [row]})))
    options = SimpleNamespace(txs=100, consensus="bft")
    assert bench(Path(), "load", options) == {"transfer, 4 nodes": 0.5}
    row["exit_code"] = 1
    with pytest.raises(SystemExit, match="did not confirm all"):
        bench(Path(), "load", options)
