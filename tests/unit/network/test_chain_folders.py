"""Commands take the folder of a stopped node and that of an import alike, whatever the chain's first number is."""

import json
import shutil
from contextlib import closing

import pytest

from evmesh import Network
from evmesh.network.local_node import LocalNode
from evmesh.node.chain.genesis import genesis_from_json
from tests.builders import advance, genesis_json, transfer
from tests.unit.network.test_chain_file import call

FIRST = 20_000_000


def stopped_node(network, values, **config):
    """The folder of n0, with a block for each value that it has sent."""
    document = genesis_json(number=hex(FIRST))
    document["config"] |= config
    folder = network / "n0"
    folder.mkdir(parents=True)
    (folder / "node.toml").touch()
    (network / "genesis.json").write_text(json.dumps(document))
    with closing(LocalNode("n0", folder, genesis_from_json(document))) as node:
        for nonce, value in enumerate(values):
            node.run(advance(node.chain, transfer(0, nonce, value=value)))
    return folder


@pytest.mark.parametrize("config", [{}, {"evmesh": {"engine": "instant", "dev": True, "mining": "demand"}}])
def test_a_node_is_compared_with_the_import_of_its_blocks(tmp_path, capsys, config):
    node, file, imported = stopped_node(tmp_path / "one", [1, 2, 3], **config), tmp_path / "c.rlp", tmp_path / "data"
    code, out, err = call(capsys, "export", file, "--datadir", node)
    assert (code, f"blocks {FIRST + 1} to {FIRST + 3}" in out) == (0, True), err
    assert call(capsys, "import", "--genesis", node.parent / "genesis.json", file, "--datadir", imported)[0] == 0
    code, out, err = call(capsys, "bisect", node, imported)
    assert (code, f"both are at #{FIRST + 3}" in out) == (0, True), err
    for option, folder in (("--node", imported), ("--datadir", node)):
        code, out, err = call(capsys, "whatif", "--hardfork", "amsterdam", option, folder)
        assert "3 transactions" in out, err


def test_blocks_before_the_first_one_are_not_exported(tmp_path, capsys):
    code, _, err = call(capsys, "export", tmp_path / "c.rlp", 5, "--datadir", stopped_node(tmp_path / "one", [1]))
    assert (code, f"the chain here has {FIRST} to {FIRST + 1}" in err) == (2, True), err
    code, _, err = call(capsys, "export", tmp_path / "c.rlp", "--datadir", stopped_node(tmp_path / "two", []))
    assert (code, "only its genesis block" in err) == (2, True), err


def test_folders_with_the_same_name_are_told_apart(tmp_path, capsys, monkeypatch):
    stopped_node(tmp_path / "one", [1, 2, 3, 4])
    stopped_node(tmp_path / "two", [1, 9, 3])
    monkeypatch.chdir(tmp_path)
    code, _, err = call(capsys, "bisect", "one/n0", "two/n0", "--repro", "part.json")
    assert (code, f"one/n0 and two/n0 part at block #{FIRST + 2}" in err) == (3, True), err


def test_a_folder_can_be_the_working_directory_or_a_copy_with_its_own_genesis_file(tmp_path, capsys, monkeypatch):
    """The folder of a container has its own."""
    node = stopped_node(tmp_path / "one", [1])
    copy = shutil.copytree(node, tmp_path / "copy")
    shutil.copy(node.parent / "genesis.json", copy)
    monkeypatch.chdir(node)
    code, out, err = call(capsys, "bisect", ".", copy)
    assert (code, "no difference" in out) == (0, True), err


def test_a_folder_without_a_chain_is_named_as_the_cause(tmp_path, capsys):
    code, _, err = call(capsys, "bisect", stopped_node(tmp_path / "one", [1]), tmp_path / "one")
    assert (code, "no chain here" in err) == (2, True), err


def test_an_export_warns_of_a_block_that_needs_what_users_have_set(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with Network(nodes=1, dev=True, mining=True, keep=True, name="set") as net:
        net[0].rpc("evm_mine")
        net[0].rpc("anvil_setBalance", "0x" + "ab" * 20, 1)
        net[0].rpc("anvil_mine", 2)
    node, file = tmp_path / "evmesh" / "set" / "n0", tmp_path / "c.rlp"
    code, _, err = call(capsys, "export", file, "--datadir", node)
    assert (code, "only the blocks before 2 can be imported" in err) == (0, True), err
    assert call(capsys, "export", "--force", file, 1, 1, "--datadir", node)[::2] == (0, "")
    assert call(capsys, "import", "--genesis", node.parent / "genesis.json", file, "--datadir", tmp_path / "d")[0] == 0
