"""A fault that a network cannot have is refused before it harms a node."""

import pytest


def processes(cluster):
    """The process of each running node."""
    return {path.parent.name: path.read_text() for path in cluster.run_dir.glob("n?/process.json")}


def refused(cluster, *words):
    """The error of a command that must leave all nodes running, and the network without faults."""
    before = processes(cluster)
    code, _, err = cluster.run(*words)
    assert code != 0
    status = cluster.json("status")
    assert ({node["state"] for node in status["nodes"]}, status["faults"]) == ({"running"}, [])
    assert processes(cluster) == before
    return err


@pytest.fixture(scope="module")
def development(shell):
    """A validator and a follower."""
    manifest = shell.state / "follower.toml"
    manifest.write_text("[network]\nnodes = 2\n[node.n1]\nvalidator = false\n")
    cluster = shell.up("--dev", "--no-page", "--config", str(manifest), block_time=None)
    yield cluster
    cluster.close()


@pytest.fixture(scope="module")
def alone(shell):
    cluster = shell.up("--nodes", "1", "--consensus", "instant", "--no-page")
    yield cluster
    cluster.close()


@pytest.mark.parametrize("network", ["development", "alone"])
def test_fast_sync_is_refused_before_the_disk_is_lost(network, request):
    cluster = request.getfixturevalue(network)
    config = cluster.run_dir / "n0" / "node.toml"
    before = config.read_text()
    assert "fast sync does not work" in refused(cluster, "restart", "n0", "--lose-disk", "--sync", "fast")
    assert config.read_text() == before, "else the network would not start again"


@pytest.mark.parametrize(("network", "node"), [("development", "n1"), ("alone", "n0")])
def test_a_node_without_a_consensus_log_is_not_killed_to_tear_it(network, node, request):
    assert "has no consensus log" in refused(request.getfixturevalue(network), "restart", node, "--tear-log")


def test_the_log_can_be_torn_before_the_first_vote(shell):
    cluster = shell.up("--dev", "--no-page", "--nodes", "1", "--consensus", "bft", block_time=None)
    cluster.json("restart", "n0", "--tear-log")
    cluster.clients[0].call("evm_mine")
    assert cluster.clients[0].block_number() == 1
    cluster.close()


def test_a_twin_that_does_not_start_is_no_fault(development, tmp_path):
    plan = tmp_path / "plan.toml"
    plan.write_text('[[faults]]\nat_ms = 0\nkind = "twins"\ntargets = ["n1"]\n')
    assert "n1 is no validator" in refused(development, "inject", str(plan), "--leave")


def test_a_follower_that_a_plan_has_left_lying_can_be_made_honest(development, tmp_path):
    plan = tmp_path / "plan.toml"
    plan.write_text('[[faults]]\nat_ms = 0\nkind = "stale-replay"\ntargets = ["n1"]\n')
    development.json("inject", str(plan), "--leave")
    assert development.json("byz", "n1", "honest")["lying"] == []


def test_a_plan_with_a_lie_that_the_engine_lacks_gives_a_warning(development, tmp_path):
    plan = tmp_path / "plan.toml"
    plan.write_text('[[faults]]\nat_ms = 0\nkind = "surround-vote"\ntargets = ["n1"]\n')
    code, _, err = development.run("inject", str(plan))
    assert code == 0
    assert "warning: surround-vote has no effect under bft" in err
