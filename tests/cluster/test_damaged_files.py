"""Users can stop a network with damaged files, and the errors' advice repairs it."""

import json
import mmap
import os
import re
import shutil
from contextlib import closing, suppress

import pytest

from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.readiness import wait_height, wait_until
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure


def test_down_stops_a_network_whose_network_file_is_unreadable(shell):
    shell.up("--name", "whole", "--nodes", "1").close()
    with closing(shell.up("--name", "hurt", "--nodes", "2")) as hurt:
        processes = RunDirectory(hurt.run_dir).running().values()
        (hurt.run_dir / "network.json").write_text("")
        code, out, err = shell.run("ls", "--json")
        assert code == 0
        assert {network["name"] for network in json.loads(out)} & {"hurt", "whole"} == {"whole"}
        assert "hurt/network.json cannot be used" in err
        assert shell.run("up", "-d", "--name", "hurt", "--clean", "--port", "0", "--p2p-port", "0")[0] == 5
        advice = re.search(r"evmesh (down .*)", err)[1]
        assert shell.json(*advice.split())["stopped"][0]["nodes"] == ["n0", "n1"]
        assert not any(process.alive for process in processes)
        assert not hurt.run_dir.exists()


def test_a_node_with_a_damaged_database_gets_the_chain_back(shell):
    with closing(shell.up("--name", "torn", "--nodes", "4")) as torn:
        wait_height(torn.clients[0], 2, 30)
        second = torn.clients[0].block(2)["hash"]
        shell.json("down", "torn")
        with (torn.run_dir / "n1" / "db" / "data.mdb").open("r+b") as file:
            file.write(bytes(4096))
        code, _, err = shell.run("up", "-d", "--resume", "--name", "torn")
        assert code == 1
        os.remove(re.search(r"Restore (\S+) from a copy. Or delete it", err)[1])
        shell.json("up", "-d", "--resume", "--name", "torn")
        wait_height(torn.clients[1], 2, 30)
        assert torn.clients[1].block(2)["hash"] == second


def test_a_running_node_that_finds_damage_gives_the_same_advice(shell):
    with closing(shell.up("--name", "rotten", "--dev", "--nodes", "1", block_time=None)) as rotten:
        run = RunDirectory(rotten.run_dir)
        database = run.database_dir("n0") / "data.mdb"
        with database.open("r+b") as file:  # all but LMDB's two meta pages
            file.write(bytes(database.stat().st_size - file.seek(2 * mmap.PAGESIZE)))
        with suppress(Failure):
            rotten.clients[0].call("evm_mine")
        wait_until(lambda: not run.running(), 30, "n0 ends")
        log = run.log_file("n0").read_text()
        assert f"Restore {database} from a copy" in log.splitlines()[-1]


def test_commands_that_read_a_damaged_database_name_its_file(shell, stopped, tmp_path):
    folder = stopped.run_dir / "n0"
    database = folder / "db" / "data.mdb"
    os.truncate(database, 2 * mmap.PAGESIZE)
    _, _, err = shell.run("export", str(tmp_path / "chain.rlp"), "--datadir", str(folder))
    assert err.startswith(f"error: {database}: the database is damaged"), err
    _, _, err = shell.run("whatif", "--hardfork", "amsterdam", "--network", stopped.name)
    assert err.startswith("error: n0: the database is damaged"), err
    assert f"Restore {database} from a copy" in err


@pytest.mark.parametrize("command", ["up -d --resume --name", "restart n1 --network"])
def test_a_deleted_node_folder_is_named(shell, stopped, command):
    shutil.rmtree(stopped.run_dir / "n1")
    code, _, err = shell.run(*command.split(), stopped.name)
    assert code == 1
    assert f"error: {stopped.run_dir / 'n1'} cannot be used" in err
    assert RunDirectory(stopped.run_dir).running() == {}


def test_a_damaged_genesis_file_is_named_once_with_advice(shell, stopped):
    (stopped.run_dir / "genesis.json").write_text("{")
    code, _, err = shell.run("up", "-d", "--resume", "--name", stopped.name)
    assert (code, err.count("genesis.json")) == (1, 1), err
    assert "is not JSON" in err
    assert "restore it from a copy" in err


def test_deploy_sends_nothing_if_it_could_not_keep_the_address(shell):
    with closing(shell.up("--name", "forgetful", "--nodes", "1")) as network:
        (network.run_dir / "contracts.json").write_text('{"Counter": {"addr')
        code, _, err = shell.run("deploy", "Counter", "--network", "forgetful")
        assert code == 1
        assert "contracts.json cannot be read" in err
        assert network.clients[0].nonce(network.accounts[0].address, "pending") == 0
        assert f"rm {network.run_dir / 'contracts.json'}" in err


def test_a_copy_of_a_running_network_is_a_stopped_network(shell):
    with closing(shell.up("--name", "original", "--nodes", "2")) as original:
        processes = [ProcessRecord.read(path) for path in original.run_dir.glob("*/process.json")]
        shutil.copytree(original.run_dir, original.run_dir.with_name("backup"))
        assert shell.json("down", "backup", "--remove")["stopped"][0]["nodes"] == []
        assert all(process.alive for process in processes)
        assert shell.json("down", "original", "--remove")["stopped"][0]["nodes"] == ["n0", "n1"]
