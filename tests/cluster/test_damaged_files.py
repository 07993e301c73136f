"""Users can stop a network with damaged files, and the errors' advice repairs it."""

import json
import os
import re
from contextlib import closing

from evmesh.network.cluster.readiness import wait_height
from evmesh.network.cluster.run_directory import RunDirectory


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


def test_deploy_sends_nothing_if_it_could_not_keep_the_address(shell):
    with closing(shell.up("--name", "forgetful", "--nodes", "1")) as network:
        (network.run_dir / "contracts.json").write_text('{"Counter": {"addr')
        code, _, err = shell.run("deploy", "Counter", "--network", "forgetful")
        assert code == 1
        assert "contracts.json cannot be read" in err
        assert network.clients[0].nonce(network.accounts[0].address, "pending") == 0
        assert f"rm {network.run_dir / 'contracts.json'}" in err
