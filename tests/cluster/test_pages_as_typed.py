"""README.md, TUTORIAL.md and AMSTERDAM.md, typed in order into a new shell: each command does what the page shows."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.typed_pages import Terminal, follow

ROOT = Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def terminal(tmp_path):
    """A shell in an empty folder, with a state folder of its own; its networks are gone at the end."""
    kept = {key: value for key, value in os.environ.items() if not key.startswith(("PYTEST_", "COV_"))}
    environment = {**kept, "XDG_STATE_HOME": str(tmp_path / "state"), "NO_COLOR": "1", "COLUMNS": "200"}
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
    folder = tmp_path / "work"
    folder.mkdir()
    one = Terminal(folder, environment)
    yield one
    one.close()
    subprocess.run([sys.executable, "-m", "evmesh.network", "down", "--all", "--remove"], env=environment, check=False)


def test_the_first_hour(terminal):
    follow((ROOT / "network" / "docs" / "TUTORIAL.md").read_text("utf-8"), terminal)


def test_what_amsterdam_changes(terminal):
    follow((ROOT / "network" / "docs" / "AMSTERDAM.md").read_text("utf-8"), terminal)


def test_the_readme(terminal):
    """In a new environment. Of all tests, among which is this one, ``scripts/test`` runs those of one room."""
    if not (ROOT / ".git").exists():
        pytest.skip("no repository to clone")
    code, said = terminal.type("python -m venv ../new && . ../new/bin/activate")
    assert code == 0, said
    code, said = terminal.type("pip download --quiet --no-deps click --dest ../download")
    if code:
        pytest.skip(f"no package index to install from: {said[-1]}")
    typed_here = [
        (r"\bURL\b", f"file://{ROOT}"),
        (r"^scripts/test\b", "PYTEST_ADDOPTS=tests/unit/primitives scripts/test"),
    ]
    follow((ROOT / "README.md").read_text("utf-8"), terminal, typed_here)
