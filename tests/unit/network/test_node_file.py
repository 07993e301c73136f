"""A node.toml that a user has edited gives the same node as the one that evmesh wrote."""

import re
from dataclasses import replace

import pytest

from evmesh.network import snapshot
from evmesh.network.cli import any_node
from evmesh.network.client import NodeClient
from evmesh.network.failures import Failure
from evmesh.node.config import load_config
from evmesh.node.keys import write_key

EDITS = {
    "comments": lambda text: re.sub(r"(?m)(?<=.)$", "  # it's [mine]", text).encode(),
    "no spaces": lambda text: text.replace(" = ", "=").encode(),
    "more spaces": lambda text: re.sub(r"(?m)^\[(\w+)\]", r"[ \1 ]", text).replace("\n", " \n\t").encode(),
    "single quotes": lambda text: text.replace('"', "'").encode(),
    "lists on one line": lambda text: text.replace("[\n  ", "[").replace(",\n  ", ", ").replace(",\n]", "] ").encode(),
    "byte order mark": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
}


@pytest.fixture(params=EDITS)
def edited(request, make_run):
    run = make_run(nodes=3)
    file = run.config_file("n1")
    text = file.read_text() + '[execution]\nurl = "http://127.0.0.1:1"\njwt_secret_file = "jwt.hex"\n'
    file.write_text(text)
    config = load_config(file)
    file.write_bytes(EDITS[request.param](text))
    assert load_config(file) == config
    return run


def test_a_loaded_snapshot_has_its_own_ports_and_peers(edited, tmp_path):
    snapshot.save(edited, tmp_path / "file")
    loaded = snapshot.load(tmp_path / "file", None, 0, 0)
    before, after = load_config(edited.config_file("n1")), load_config(loaded.config_file("n1"))
    assert after.rpc == replace(before.rpc, port=loaded.node("n1").http_port)
    assert after.p2p.listen == f"127.0.0.1:{loaded.node('n1').p2p_port}"
    assert len(after.p2p.bootnodes) == 2
    assert not set(after.p2p.bootnodes) & set(before.p2p.bootnodes)
    assert not after.execution.url


def test_the_way_to_sync_changes_and_nothing_else(edited):
    before = load_config(edited.config_file("n1"))
    for mode in ("fast", "full"):
        edited.set_sync("n1", mode)
        assert load_config(edited.config_file("n1")) == replace(before, node=replace(before.node, sync=mode))


def test_bisect_finds_the_client_that_executes(edited):
    write_key(edited.node_dir("n1") / "jwt.hex", b"\1" * 32)
    found = any_node._executing(edited.node_dir("n1"), NodeClient(edited.node("n1").url, "n1"), None)
    assert found.name == "n1's client"


def test_save_refuses_a_file_that_load_could_not_decode(make_run, tmp_path):
    run = make_run()
    with run.config_file("n1").open("ab") as file:
        file.write("# café\n".encode("latin-1"))
    with pytest.raises(Failure, match=r"n1/node.toml: line \d+ is not UTF-8"):
        snapshot.save(run, tmp_path / "file")
