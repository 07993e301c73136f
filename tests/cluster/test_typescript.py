"""Suites in TypeScript and JavaScript as users have them: with node (NODE) and the packages in NODE_MODULES."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.npm import MODULES

EXAMPLES = Path(__file__).parents[1] / "typescript"


def node_beside(folder, program, package, oldest=(22, 18)):
    """The path of node, with ``program`` and the packages in ``folder``; skips the test where one is missing."""
    node = os.environ.get("NODE") or shutil.which("node")
    if node is None or not (MODULES / package).is_dir():
        pytest.skip(f"node or {package} is not there: npm install {package}, and name the folder by NODE_MODULES")
    version = subprocess.run([node, "--version"], capture_output=True, text=True, check=True).stdout
    if tuple(map(int, version.strip().removeprefix("v").split(".")))[:2] < oldest:
        pytest.skip(f"node {version.strip()} does not run this; {oldest[0]}.{oldest[1]} does (NODE names another one)")
    shutil.copy(EXAMPLES / program, folder)
    (folder / "package.json").write_text('{"type": "module"}')
    (folder / "node_modules").symlink_to(MODULES)
    return node


def test_hardhat_network_helpers_work_on_any_node(shell, tmp_path):
    node = node_beside(tmp_path, "hardhat_helpers.mjs", "@nomicfoundation/hardhat-network-helpers")
    started = shell.json("up", "-d", "--dev", "--name", "helped", "--port", "0", "--p2p-port", "0", "--no-page")
    try:
        words = [node, "hardhat_helpers.mjs", started["nodes"][2]["url"]]
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr + shell.logs()
    finally:
        code, out, err = shell.run("down", "helped", "--remove", "--timeout", "3")
    assert code == 0, f"{out}\n{err}"


def test_tests_in_typescript_break_a_network(shell, tmp_path):
    loader = ["--import", "tsx"] if (MODULES / "tsx").is_dir() else []  # node itself reads TypeScript since 22.18
    node = node_beside(tmp_path, "faults.test.ts", "viem", (20, 6) if loader else (22, 18))
    started = shell.json("up", "-d", "--dev", "--name", "typed", "--port", "0", "--p2p-port", "0", "--page-port", "0")
    try:
        urls = [one["url"] for one in started["nodes"]]
        environment = {**os.environ, "EVMESH_NODES": f"{urls[0]},{urls[3]}", "EVMESH_CLUSTER": started["page"]}
        done = subprocess.run(
            [node, *loader, "--test", "faults.test.ts"], cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr + shell.logs()
    finally:
        code, out, err = shell.run("down", "typed", "--remove", "--timeout", "3")
    assert code == 0, f"{out}\n{err}"
