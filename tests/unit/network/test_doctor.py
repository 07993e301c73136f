"""``doctor`` tells what was chosen for this system."""

import errno
import json
import os
import subprocess
import sys

import pytest

from evmesh.network.cli.setup import doctor
from evmesh.node.evm.native import llvm


def told(**variables):
    """Check to its detail; exit code 1 only says that a port is taken here."""
    done = subprocess.run(
        [sys.executable, "-m", "evmesh.network", "doctor", "--json"],
        capture_output=True,
        text=True,
        env={**os.environ, "EVMESH_EVM": "", "EVMESH_PLAIN_PLATFORM": "", **variables},
    )
    return {check["check"]: check["detail"] for check in json.loads(done.stdout)["checks"]}


@pytest.mark.skipif(not llvm.is_installed(), reason="no llvmlite for this Python")
def test_what_this_system_has():
    checks = told()
    assert checks["platform"].startswith(f"{sys.platform} on ")
    assert checks["evm"].startswith("native, loaded by ")


def test_what_was_forced():
    checks = told(EVMESH_PLAIN_PLATFORM="1", EVMESH_EVM="plain")
    assert "each node is started as a program, known by ps (EVMESH_PLAIN_PLATFORM is set)" in checks["platform"]
    assert checks["evm"] == "plain"
    assert told(EVMESH_EVM="fast")["evm"].startswith("EVMESH_EVM: 'fast' is not one of")


def test_a_check_that_the_system_refuses_does_not_hide_the_others(monkeypatch, capsys):
    def refuse():
        raise PermissionError(errno.EACCES, "Permission denied", "/state/evmesh")

    monkeypatch.setattr("evmesh.network.cluster.network_names.state_home", refuse)  # root may open every real folder
    monkeypatch.setenv("EVMESH_EVM", "plain")
    assert doctor.main(["--json"], standalone_mode=False) == 1
    checks = {check["check"]: check for check in json.loads(capsys.readouterr().out)["checks"]}
    assert checks["state folder"]["detail"] == "/state/evmesh: Permission denied"
    assert checks["python"]["ok"]
