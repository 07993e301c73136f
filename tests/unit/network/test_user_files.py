"""Files as people save them mean the same to every reader; what is wrong with one is named."""

import gzip
import json
import os
import stat
import subprocess
import sys

import pytest

from evmesh.network import user_files
from evmesh.network.chain_file import read_blocks
from evmesh.network.cli.resolve import account_of
from evmesh.network.failures import BadInput
from evmesh.network.faults.vocabulary import read_plan
from evmesh.network.foreign_genesis import read_foreign
from evmesh.network.load.contracts import load_artifact
from evmesh.network.manifest import load_manifest
from evmesh.network.vectors.fields import parse_json
from evmesh.node.config import load_config
from evmesh.node.keys import read_key
from tests.unit.network.genesis_forms import FORMS

PLAN = {"faults": [{"at_ms": 5000, "kind": "crash", "targets": ["n0"]}]}
KEY = "11" * 32
READERS = {
    "genesis": ("genesis.json", json.dumps(FORMS["ethash"]), lambda path: read_foreign(path).document),
    "manifest": ("net.toml", '[network]\r\nname = "a-b"\r\nnodes = 3\r\n', load_manifest),
    "artifact": ("C.json", '{"abi": [], "bytecode": "0x6000"}', lambda path: load_artifact(str(path))),
    "plan": ("plan.json", json.dumps(PLAN), read_plan),
    "key": ("a.key", f"0x{KEY}\r\n", lambda path: account_of(None, "0", path)),
    "node's configuration": ("node.toml", '[node]\r\ndata_dir = "."\r\ngenesis = "g.json"\r\n', load_config),
    "node's key": ("node.key", KEY, read_key),
    "input of evm": ("alloc.json", "{}", lambda path: parse_json(path.read_bytes())),
}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("reader", READERS)
def test_the_encoding_does_not_matter(tmp_path, reader, encoding):
    name, text, read = READERS[reader]
    path = tmp_path / name
    path.touch(mode=0o600)
    path.write_bytes(text.encode())
    plain = read(path)
    path.write_bytes(text.encode(encoding))
    assert read(path) == plain


def test_a_plan_whose_ending_is_in_capitals(tmp_path):
    path = tmp_path / "PLAN.TOML"
    path.write_text('[[faults]]\nkind = "crash"\ntargets = ["n0"]\nat_ms = 5000\n')
    (tmp_path / "plan.json").write_text(json.dumps(PLAN))
    assert read_plan(path) == read_plan(tmp_path / "plan.json")


def test_a_packed_chain_file_is_known_by_its_bytes(tmp_path):
    path = tmp_path / "chain.rlp"
    path.write_bytes(gzip.compress(b"\x01"))
    with pytest.raises(BadInput, match="does not start an RLP list"):
        list(read_blocks(path))


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ('{"name": "é"}'.encode("cp1252"), "save the file as UTF-8"),
        (b'{"a": NaN}', "NaN is no number"),
        (b"[" * 200_000, "nested too deeply"),
        (b'{"a": 1,', "not JSON"),
        (b" " * 101, "larger than 100 bytes"),
    ],
)
def test_what_is_wrong_is_named(tmp_path, content, words):
    path = tmp_path / "a.json"
    path.write_bytes(content)
    with pytest.raises(BadInput, match=words):
        user_files.read_json(path, 100 if len(content) == 101 else 1_000_000)


def test_comments_in_json(tmp_path):
    path = tmp_path / "a.json"
    path.write_text('{ // one\n "url": "http://x/*y*/", /* two\n lines */ "b": 1 }')
    assert user_files.read_json(path, 1000) == {"url": "http://x/*y*/", "b": 1}
    path.write_text("{ // one\n\n x }")
    with pytest.raises(BadInput, match="line 3"):
        user_files.read_json(path, 1000)


@pytest.mark.parametrize(
    ("text", "hint"), [("", "empty"), ("```json\n{}", "```"), ('{"a": 1,}', "comma"), ("{“a”: 1}", "straight")]
)
def test_usual_mistakes_in_json(tmp_path, text, hint):
    path = tmp_path / "a.json"
    path.write_text(text)
    with pytest.raises(BadInput, match="not JSON") as caught:
        user_files.read_json(path, 1000)
    assert hint in caught.value.hint


def test_line_ends_of_old_editors(tmp_path):
    path = tmp_path / "a.toml"
    path.write_bytes(b"a = 1\rb = 2\r")
    assert user_files.read_toml(path, 1000) == {"a": 1, "b": 2}


def test_files_that_cannot_be_read(tmp_path):
    with pytest.raises(BadInput, match="cannot be read"):
        user_files.read_toml(tmp_path, 100)
    with pytest.raises(BadInput, match="cannot be read"):
        read_plan(tmp_path / "none.json")


IN_LITTLE_MEMORY = """
import resource, sys
from pathlib import Path
from evmesh.network.failures import BadInput
from evmesh.network.user_files import read_json
used = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (used + 100 * 2**20,) * 2)
try:
    read_json(Path(sys.argv[1]), 2**30)
except BadInput as error:
    print(error.message)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="reads the used memory from /proc")
def test_a_file_for_which_there_is_no_memory(tmp_path):
    path = tmp_path / "a.json"
    path.write_text("[" + ",".join(['{"balance": "0x1"}'] * 1_500_000) + "]")
    done = subprocess.run([sys.executable, "-c", IN_LITTLE_MEMORY, path], capture_output=True, text=True, check=True)
    assert "is too large for the available memory" in done.stdout


def test_a_written_file_keeps_its_mode_and_is_whole_or_unchanged(tmp_path):
    path = tmp_path / "a"
    path.write_bytes(b"old")
    path.chmod(0o600)

    def interrupted():
        with user_files.writing(path) as file:
            file.write(b"ne")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert (path.read_bytes(), list(tmp_path.iterdir())) == (b"old", [path])
    with user_files.writing(path) as file:
        file.write(b"new")
    assert (path.read_bytes(), stat.S_IMODE(path.stat().st_mode)) == (b"new", 0o600)


def test_a_pipe_is_written_to_and_not_replaced(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        with user_files.writing(pipe) as file:
            file.write(b"state")
        assert reader.read() == b"state"
    assert pipe.is_fifo()


def test_an_error_in_writing_names_the_users_file(tmp_path):
    path = tmp_path / "none" / "a"
    with pytest.raises(FileNotFoundError) as caught, user_files.writing(path):
        pass
    assert caught.value.filename == str(path)
