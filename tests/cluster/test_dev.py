"""A network for development: blocks on demand, cheats and returns through any node, the same on all of them."""

import json
from contextlib import closing
from pathlib import Path

import pytest

from evmesh.network.client import NodeClient
from evmesh.network.cluster.byzantine import twin_record
from evmesh.network.cluster.observer import compare
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.run_directory import RunDirectory

SOMEBODY = "0x" + "ab" * 20
OTHER = "0x" + "cd" * 20
COMPILED = Path(__file__).parents[1] / "compiled" / "vault.json"
"""A build info of Hardhat, with the sources."""


def test_every_node_follows_cheats_blocks_and_returns_also_one_that_was_away(shell):
    cluster = shell.up("--dev", "--name", "cheats", block_time=None)
    try:
        assert cluster.started["consensus"] == "bft"
        first, last = cluster.clients[0], cluster.clients[3]
        assert first.call("eth_accounts") == [one.checksummed.lower() for one in cluster.accounts]
        mark = first.call("evm_snapshot")
        for nonce, client in enumerate(cluster.clients, 1):
            client.call("anvil_setBalance", SOMEBODY, hex(nonce))
            wait_until(lambda n=nonce: last.call("eth_getBalance", SOMEBODY, "latest") == hex(n), 10, "the cheat")
        assert last.block_number() == 0, "a cheat takes no block"
        assert last.call("hardhat_impersonateAccount", SOMEBODY)
        sent = last.call("eth_sendTransaction", {"from": SOMEBODY, "to": OTHER, "value": "0x1"})
        assert last.receipt(sent) is not None, "it is answered when its receipt is there"
        assert first.call("evm_increaseTime", 3600) == 3600
        before = int(first.block("latest")["timestamp"], 16)
        first.call("evm_mine")
        assert int(first.block("latest")["timestamp"], 16) >= before + 3590

        # the same signed transaction, again after a return and through another node, reaches them all
        call = {"from": cluster.accounts[0].checksummed, "to": OTHER, "value": "0x1", "nonce": "0x0"}
        raw = first.call("eth_signTransaction", call)["raw"]
        for client in cluster.clients:
            again = client.call("evm_snapshot")
            paid = client.call("eth_sendRawTransaction", raw)
            assert client.receipt(paid) is not None
            assert client.call("evm_revert", again)

        # and after it was dropped
        first.call("evm_setAutomine", False)
        dropped = first.call("eth_sendRawTransaction", raw)
        wait_until(lambda: last.call("anvil_dropTransaction", dropped) == dropped, 10, "the transaction everywhere")
        # a higher fee replaces a waiting transaction, however little higher it is
        call = {"from": cluster.accounts[1].checksummed, "to": OTHER, "nonce": "0x0"}
        replaced, kept = (
            first.call("eth_sendTransaction", {**call, "gasPrice": hex(10**10 + more)}) for more in (0, 1)
        )
        first.call("evm_mine")
        assert first.receipt(replaced) is None
        assert first.receipt(kept) is not None
        last.call("evm_setAutomine", True)
        assert last.receipt(last.call("eth_sendRawTransaction", raw)) is not None

        assert cluster.run("kill", "n2")[0] == 0
        assert last.call("evm_revert", mark)
        wait_until(lambda: first.block_number() == 0 and first.receipt(sent) is None, 10, "the return")
        assert first.call("eth_getBalance", SOMEBODY, "latest") == "0x0"
        first.call("anvil_mine", 3)
        assert cluster.run("restart", "n2")[0] == 0
        wait_until(lambda: cluster.clients[2].block_number() == 3, 30, "the node that was away")
        assert compare(cluster.clients, [], "finalized").agree
        assert cluster.json("why")["well"], "idle is no stall"
    finally:
        cluster.close()
        code, out, err = shell.run("down", cluster.name, "--remove", "--timeout", "3")
    assert code == 0, f"{out}\n{err}"


def test_why_says_what_makes_the_next_block(shell):
    cluster = shell.up("--dev", "--nodes", "1", "--name", "manual", block_time=None)
    try:
        node = cluster.clients[0]
        assert "made on demand" in cluster.json("why")["answer"]
        node.call("evm_setAutomine", False)
        sent = node.call("eth_sendTransaction", {"from": cluster.accounts[0].checksummed, "to": OTHER})
        assert "only evm_mine makes blocks" in cluster.json("why")["answer"]
        assert "It waits for evm_mine" in cluster.json("why", "pending", sent)["answer"]
        node.call("evm_setIntervalMining", 600)
        assert "at intervals" in cluster.json("why")["answer"]
        assert "nothing prevents it" in cluster.json("why", "pending", sent)["answer"]
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_a_failed_call_shows_its_contracts_functions_and_lines(shell):
    cluster = shell.up("--dev", "--nodes", "1", "--name", "failures", block_time=None)
    try:
        assert cluster.run("deploy", f"{COMPILED}:Vault")[0] == 0
        stack = ["at Token.take (src/Token.sol:20)", "at Vault.deposit (src/Vault.sol:27)"]
        for gas in ((), ("--gas", "300000")):  # refused by the estimate, and failed in a block
            code, _, err = cluster.run("call", "Vault.deposit", "5", *gas)
            assert code == 1
            assert [line.strip() for line in err.splitlines()[1:]] == stack
        code, _, err = cluster.run("deploy", f"{COMPILED}:Owned", "0x" + "00" * 19 + "01", "500", "--gas", "500000")
        assert code == 1
        assert "failed: too large" in err
        assert "at Owned.constructor (src/Checks.sol:6)" in err
        code, out, _ = cluster.run("logs", "n0")
        assert code == 0
        assert "eth_estimateGas failed: Panic(0x11)" in out
        assert out.count(f"  {stack[0]}\n  {stack[1]}\n") >= 2
        assert 'console.log text="deposit 5"' in out
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@pytest.mark.parametrize("nodes", ["1", "4"])
def test_the_log_shows_the_blocks_that_clients_see(shell, nodes):
    with closing(shell.up("--dev", "--nodes", nodes, "--log-format", "json", block_time=None)) as cluster:
        node = cluster.clients[0]

        def logged(event):
            lines = map(json.loads, cluster.run("logs", "n0")[1].splitlines())
            return [line for line in lines if line["event"] == event]

        mark = node.call("evm_snapshot")
        cluster.json("send", "--to", "1")
        node.call("anvil_mine", 3)
        blocks = [node.block(1), node.block(4)]
        node.call("evm_revert", mark)
        wait_until(lambda: len(logged("decision without a block")) >= 2, 10, "the line for the return")

        lines = logged("block decided")
        assert [(one["height"], one["hash"], one["state_root"]) for one in (lines[0], lines[-1])] == [
            (int(block["number"], 16), block["hash"], block["stateRoot"]) for block in blocks
        ]
        assert [(one["transactions"], one["gas_used"]) for one in (lines[0], lines[-1])] == [(1, 21_000), (0, 0)]
        assert len({one["decision"] for one in lines}) == len(lines), "only the last empty block of a decision"
        returned = logged("decision without a block")[-1]
        assert (returned["head"], returned["decision"]) == (0, lines[-1]["decision"] + 1)


def test_a_node_of_a_development_network_can_have_a_twin(shell):
    cluster = shell.up("--dev", "--no-page", block_time=None)
    assert cluster.json("byz", "n3", "twins", "--wait", "0")["lying"] == ["n3"]
    twin = NodeClient(f"http://127.0.0.1:{twin_record(RunDirectory(cluster.run_dir), 'n3').http_port}")
    cluster.clients[0].call("anvil_setBalance", SOMEBODY, "0x7")
    wait_until(lambda: twin.call("eth_getBalance", SOMEBODY, "latest") == "0x7", 30, "the twin has the cheat")
    twin.close()
    cluster.close()
    shell.json("down", cluster.name, "--remove")
