"""A node with a mistake in its EVM stops before the block that shows it, and bisect names the instruction."""

import re
from contextlib import ExitStack

import pytest

from evmesh.network.cli.any_node import any_node
from evmesh.network.cluster.readiness import wait_until
from evmesh.node.rpc.backend import RpcLimits


def test_a_seeded_bug_is_found_and_gone_after_a_plain_restart(shell):
    cluster = shell.up("--name", "buggy")
    try:
        code, _, err = cluster.run("restart", "n3", "--mutate", "sstore-gas-off-by")
        assert code == 2
        assert "sstore-gas-off-by-one" in err
        cluster.json("restart", "n3", "--mutate", "sstore-gas-off-by-one")
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        done = cluster.json("call", "Counter.increment", "--from", "0", "--wait", "included")
        wait_until(lambda: cluster.clients[0].block_number() > cluster.clients[3].block_number() + 2, 20, "n3 to stop")
        code, out, err = cluster.run("bisect", "n0", "n3")
        assert code == 3, err
        assert f"{done['hash']}" in out
        for words in ("instruction  SSTORE", "gasCost: n0 20000, n3 20001", "→ different execution"):
            assert words in out, out
        found = cluster.shell.run("bisect", "n3", "n0", "--network", cluster.name, "--json")
        assert found[0] == 3
        assert '"opcode": "SSTORE"' in found[1]
        cluster.json("restart", "n3")
        code, out, _ = cluster.run("bisect", "n0", "n3")
        assert (code, "no difference" in out) == (0, True)
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_why_points_at_bisect_when_a_pos_node_has_an_unknown_bug(shell):
    cluster = shell.up("--name", "unnamed", "--consensus", "pos", block_time=1)
    try:
        cluster.json("restart", "n0", "--mutate", "sstore-gas-off-by-one")
        (cluster.run_dir / "n0" / "evm-bug").unlink()
        cluster.json("deploy", "examples/Counter.json", "--from", "0", "--node", "n1")
        cluster.json("call", "Counter.increment", "--from", "0", "--node", "n1")
        said = r"Cause: n0: refused block #\d+ as invalid .+ n1, n2 and n3 have it in their chains"
        wait_until(lambda: re.search(said, cluster.run("why")[1]), 30, "n0 to refuse a block of the others")
        for question in ("stalled", "not-finalized"):
            out = cluster.run("why", question)[1]
            assert re.search(said, out)
            assert "evmesh bisect n1 n0" in out
            assert out.count("refused block") == 1
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_why_says_who_refuses_whose_proposals_when_a_bug_stops_a_bft_network(shell):
    cluster = shell.up("--name", "stopped", "--nodes", "2")
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        cluster.json("restart", "n1", "--mutate", "sstore-gas-off-by-one")
        cluster.json("call", "Counter.increment", "--from", "0", "--wait", "none")
        wait_until(lambda: "lacks votes" in cluster.run("why")[1], 30, "the chain to stop")
        assert "Cause: n1: runs with a seeded bug" in cluster.run("why")[1]
        (cluster.run_dir / "n1" / "evm-bug").unlink()
        said = r"Cause: n0: refused what n1 proposed for #\d+ \(INVALID_GAS_USED\)\nCause: n1: refused what n0 proposed"
        wait_until(lambda: re.search(said, cluster.run("why")[1]), 30, "both nodes to refuse a proposal")
        assert "evmesh bisect n0 n1" in cluster.run("why")[1]
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@pytest.mark.parametrize("options", [(), ("--dev",)])
def test_a_proposal_without_a_quorum_is_compared(shell, tmp_path, options):
    cluster = shell.up("--name", "split", "--nodes", "2", *options)
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        cluster.json("restart", "n1", "--mutate", "sstore-gas-off-by-one")
        sent = cluster.json("call", "Counter.increment", "--from", "0", "--wait", "none")
        wait_until(lambda: any(each.call("debug_getBadBlocks") for each in cluster.clients), 20, "a refused proposal")
        code, out, err = cluster.run("bisect", "n0", "n1", "--repro", str(tmp_path / "part.json"))
        assert code == 3, out + err
        assert "a proposal that" in out
        for text in (out, shell.run("replay", str(tmp_path / "part.json"))[1]):
            assert sent["hash"] in text
            assert "gasCost: n0 20000, n1 20001" in text
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_a_block_that_is_too_large_for_an_http_request_reaches_a_node(shell):
    cluster = shell.up("--dev", "--nodes", "1", "--no-mining", "--gas-limit", "200000000", block_time=None)
    try:
        call = cluster.clients[0].call
        sender = call("eth_accounts")[0]
        large = {"from": sender, "to": sender, "gas": hex(2_000_000), "data": bytes(120_000)}
        sent = [call("eth_sendTransaction", large) for _ in range(23)]
        call("evm_mine")
        raw = call("debug_getRawBlock", "latest")
        assert len(raw) > RpcLimits().request_bytes_max
        with ExitStack() as stack:
            replayed = any_node(cluster.clients[0].url, None, stack).ask("evmesh_replayBlock", raw)
        assert [tx["hash"] for tx in replayed["transactions"]] == sent
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")
