"""Every dependency has a wheel for each promised platform and Python. Its oldest and newest allowed versions work.

uv resolves for other platforms than this one; it asks the package index that pip is configured for here.
"""

from __future__ import annotations

import functools
import importlib.util
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
PYTHONS = [found[1] for text in PROJECT["classifiers"] if (found := re.search(r"Python :: (3\.\d+)$", text))]
PLATFORMS = {
    "Linux x86-64": "x86_64-manylinux_2_28",
    "Linux aarch64": "aarch64-manylinux_2_28",
    "macOS arm64": "aarch64-apple-darwin",
    "macOS x86-64": "x86_64-apple-darwin",
    "Alpine x86-64": "x86_64-unknown-linux-musl",
    "Alpine aarch64": "aarch64-unknown-linux-musl",
}
OLDEST_MACOS = "12.0"
NOT_ON_ALPINE = "llvmlite"
"""What evmesh does without there, when somebody installs the others by hand."""
OPTIONS = {"index-url": "--default-index", "extra-index-url": "--index", "find-links": "--find-links"}
"""pip's names for where packages come from, and uv's."""
ONLY_WHEELS = "--only-binary=:all:"
NO_ANSWER = 2
"""uv's exit code where an index could not be asked."""

pytestmark = [
    pytest.mark.campaign,
    pytest.mark.skipif(importlib.util.find_spec("uv") is None, reason="uv is not installed"),
]


@functools.cache
def index_options() -> list[str]:
    """Where pip looks for packages, said to uv."""
    told = subprocess.run([sys.executable, "-m", "pip", "config", "list"], capture_output=True, text=True, check=True)
    found: dict[str, str] = {}
    for name, places in re.findall(r"([\w-]+)='(.*)'", told.stdout):
        found.setdefault(name, places)  # the environment comes first and counts
    options = []
    for name, option in OPTIONS.items():
        for place in found.get(name, "").split():
            is_gone = place.startswith("file:") and not Path(place.removeprefix("file://")).is_dir()
            if name == "index-url" or not is_gone:  # as pip, which goes on without the others
                options += [option, place]
    return options


def resolve(requirements: str, python: str, platform: str, *options: str) -> subprocess.CompletedProcess[str]:
    """Let uv choose versions. It prints them as requirements."""
    command = [sys.executable, "-m", "uv", "pip", "compile", "-", "--quiet", *options]
    command += ["--index-strategy=unsafe-best-match", f"--python={sys.executable}", *index_options()]
    command += [f"--python-version={python}", f"--python-platform={platform}"]
    settings = os.environ | {"MACOSX_DEPLOYMENT_TARGET": OLDEST_MACOS}
    done = subprocess.run(command, input=requirements, capture_output=True, text=True, cwd=os.sep, env=settings)
    if done.returncode == NO_ANSWER:
        pytest.skip(f"no package index: {done.stderr.splitlines()[0]}")
    return done


def missing_wheels(requirements: list[str], python: str, platform: str, *options: str) -> str:
    """What an installation with these options would have to compile; empty if nothing.

    By default pip takes the newest version, even if only an older one has a wheel.
    """
    done = resolve("\n".join(requirements), python, platform, *options)
    if not done.returncode and ONLY_WHEELS not in options:
        done = resolve(done.stdout, python, platform, ONLY_WHEELS)
    return done.stderr if done.returncode else ""


@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", PLATFORMS)
def test_all_dependencies_have_wheels(platform: str, python: str) -> None:
    """If a library stops making wheels for a platform, give it an upper bound there."""
    requirements, options = PROJECT["dependencies"], []
    if platform.startswith("Alpine"):
        requirements, options = [line for line in requirements if not line.startswith(NOT_ON_ALPINE)], [ONLY_WHEELS]
    assert missing_wheels(requirements, python, PLATFORMS[platform], *options) == ""


@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", [name for name in PLATFORMS if not name.startswith("Alpine")])
def test_the_tools_for_developers_have_wheels(platform: str, python: str) -> None:
    """scripts/test installs them, and asks for wheels only."""
    tools = [line for extra in PROJECT["optional-dependencies"].values() for line in extra]
    assert missing_wheels([*PROJECT["dependencies"], *tools], python, PLATFORMS[platform], ONLY_WHEELS) == ""


def test_a_missing_wheel_is_noticed_even_if_an_older_version_has_one() -> None:
    asked = (["llvmlite"], PYTHONS[0], PLATFORMS["macOS x86-64"])
    assert "llvmlite==" in missing_wheels(*asked)
    assert missing_wheels(*asked, ONLY_WHEELS) == ""


USES_THE_LIBRARIES = (
    "tests/unit/crypto/test_bls12_381.py",
    "tests/unit/crypto/test_hashes.py",
    "tests/unit/crypto/test_kzg.py",
    "tests/unit/crypto/test_secp256k1.py",
    "tests/unit/p2p/test_handshake.py",
    "tests/unit/rpc/test_subscriptions.py",
    "tests/unit/storage/test_lmdb_database.py",
)


@pytest.mark.parametrize("resolution", ["lowest-direct", "highest"])
def test_the_oldest_and_newest_allowed_versions_work(tmp_path, resolution):
    """pip keeps the old versions that a user has, and installs the newest ones otherwise.

    The other tests do not cover the newest ones, because web3 requires an older pycryptodome.
    """
    # another LLVM would compile the native machine again
    wanted = [one for one in PROJECT["dependencies"] if not one.startswith("llvmlite")]
    command = [sys.executable, "-m", "uv", "pip", "install", "--quiet", ONLY_WHEELS, f"--target={tmp_path}"]
    command += [f"--resolution={resolution}", "--index-strategy=unsafe-best-match", f"--python={sys.executable}"]
    done = subprocess.run([*command, *index_options(), *wanted], capture_output=True, text=True, cwd=os.sep)
    if done.returncode == NO_ANSWER:
        pytest.skip(f"no package index: {done.stderr.splitlines()[0]}")
    assert done.returncode == 0, done.stderr
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *USES_THE_LIBRARIES],
        capture_output=True,
        text=True,
        cwd=ROOT,
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
    )
    assert done.returncode == 0, (done.stdout + done.stderr)[-3000:]
