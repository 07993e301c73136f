"""Engine pos on real processes: branches, their end, and lies; what was told to be final stays."""

import json
import re

import pytest

from evmesh.network.cluster.readiness import wait_height, wait_until


@pytest.fixture(scope="module")
def pos(shell):
    """Four nodes of engine pos with slots of one second."""
    one = shell.up("--consensus", "pos", block_time=1)
    yield one
    one.close()


def finalizes(cluster, blocks=1, seconds=60):
    for client in cluster.clients:
        wait_height(client, client.block_number("finalized") + blocks, seconds, "finalized")


def _causes(pos):
    return {cause["fault"] for cause in pos.json("why", "not-finalized")["causes"]}


def test_a_split_grows_two_branches_and_healing_leaves_one(pos, load_on):
    finalizes(pos)
    with load_on(pos, ("n0", "n1"), pause=0.1) as load:
        pos.json("partition", "n0,n1", "/", "n2,n3")
        wait_until(lambda: len(heads(pos)) == 2, 40, "two branches")
        assert pos.run("status")[0] == 0, "branches are no broken promise"
        wait_until(lambda: not pos.json("why", "not-finalized")["well"], 60, "finality stops")
        # on a busy machine it may stop before a vote is missing that the split explains
        wait_until(lambda: _causes(pos) == {"partition"}, 60, "the split is named as the cause")
        answer = pos.json("why", "not-finalized")
        assert {tuple(cause["nodes"]) for cause in answer["causes"]} == {("n0", "n1"), ("n2", "n3")}
        # a node that is busy may be missing in one drawing
        wait_until(lambda: any(line.startswith("├─ #") for line in pos.json("tree")["lines"]), 20, "the tree forks")
        pos.json("heal")
        finalizes(pos, 2)
        wait_until(lambda: pos.json("why", "not-finalized")["well"], 60, "finality follows again")
    load.check_nothing_lost()


def heads(cluster):
    return {tuple(block["head_of"]) for block in cluster.json("tree")["blocks"] if block["head_of"]} - {
        ("n0", "n1", "n2", "n3")
    }


def test_a_reorganisation_on_order(pos):
    finalizes(pos)
    code, _, err = pos.run("reorg", "--depth", "1000")
    assert code == 2
    assert "is final, so only the" in err
    code, out, err = pos.run("reorg", "--depth", "2", "--json")
    assert code == 0, err
    done = json.loads(out)
    built = {side: int(count) for side, count in re.findall(r"\{([\w,]+)\} has built (\d+)", err)}
    assert len(built) == 2
    assert done["depth"] >= built[",".join(done["losers"])] >= 2
    assert len(done["dropped"]) == done["depth"]
    for client in pos.clients:
        assert client.block(done["fork_number"] + 1)["hash"] != done["dropped"][0]
    assert pos.run("status")[0] == 0


def test_a_payment_that_fails_the_second_time_is_named(pos):
    """On one side an account is given tokens and spends them; the other side, which wins, never gave it any."""
    finalizes(pos)
    pos.json("deploy", "DemoToken", "1000", "--from", "0", "--wait", "finalized")
    given, nobody = (pos.started["accounts"][index]["address"] for index in (1, 2))
    nonce = pos.clients[0].nonce(bytes.fromhex(pos.started["accounts"][0]["address"][2:]))
    pos.json("partition", "n0", "/", "n1,n2,n3")
    on_n0 = ("--gas", "100000", "--node", "n0", "--timeout", "90")
    gift = pos.json("call", "DemoToken.transfer", given, "10", "--from", "0", *on_n0)
    spent = pos.json("call", "DemoToken.transfer", nobody, "10", "--from", "1", *on_n0)
    # final, or the heal could replace its block, too, and the gift could win the nonce after all
    on_n1 = ("--node", "n1", "--wait", "finalized", "--timeout", "120")
    pos.json("send", "--from", "0", "--to", "3", "--nonce", str(nonce), *on_n1)
    after = pos.json("heal", "--timeout", "120")["after"]
    assert {"hash": gift["hash"], "why": "nonce reused"} in after["gone"]
    ((changed),) = after["changed"]
    assert changed["hash"] == spent["hash"]
    assert changed["what"].partition(": ")[2].startswith("succeeded, now fails")
    assert after["losses"][0]["nodes"] == ["n0"]


def test_lies(pos):
    for lie in ("wrong-root", "silent"):
        pos.json("byz", "n3", lie)
    told = pos.json("byz", "n3", "equivocate", "--wait", "40")
    assert told["evidence_seen_by"] == ["n0", "n1", "n2"]
    finalizes(pos)
    assert pos.run("status")[0] == 0
