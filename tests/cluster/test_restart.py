"""``evmesh restart`` brings back what a node's network needs, and waits for a node as long as it catches up."""

from contextlib import closing

import pytest

from evmesh.network.cluster import catching_up, companion, process
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import TimedOut


def test_the_judge_and_the_page_come_back_with_the_first_node(stopped):
    run = RunDirectory(stopped.run_dir)
    stopped.json("restart", "n0")
    assert stopped.json("status")["judged"]
    assert companion.wait_page(run, run.network().page_port)


def test_a_verdict_stays_and_no_new_judge_replaces_it(stopped):
    run = RunDirectory(stopped.run_dir)
    process.write_json(companion.violation_file(run), {"sentence": "two blocks are final"})
    stopped.json("restart", "n0")
    assert companion.record_of(run, companion.COMPANION_JUDGE) is None
    code, _, err = stopped.run("status")
    assert (code, "two blocks are final" in err) == (3, True)


def test_restart_waits_for_changes_that_made_no_block(shell):
    with closing(shell.up("--dev", "--no-page", block_time=None)) as network:
        network.json("partition", "n0,n1,n2", "/", "n3")
        network.clients[0].call("anvil_mine", 2)
        network.clients[0].call("anvil_rollback", 2)
        network.clients[0].call("anvil_setBalance", bytes(20), "0x7")
        code, _, err = shell.run("restart", "n3", "--timeout", "5", "--network", network.name)
        assert (code, "n3 runs, but is at decision #0 of #3" in err) == (4, True), err
        network.json("kill", "n3")
        network.json("heal")
        network.clients[0].call("anvil_mine", 1)
        assert network.json("restart", "n3")["head"] == 1
        assert network.clients[3].balance(bytes(20)) == 7
        shell.json("down", network.name, "--remove")


@pytest.fixture
def behind_and_ahead(shell, monkeypatch):
    """Two development nodes, ten blocks apart. Only the test mines, and the wait checks for a stall after each look."""
    monkeypatch.setattr(catching_up, "STALL_SECONDS", 0)
    networks = [shell.up("--dev", "--nodes", "1", "--no-page", block_time=None) for _ in range(2)]
    behind, ahead = (network.clients[0] for network in networks)
    ahead.call("anvil_mine", 10)
    yield behind, ahead
    for network in networks:
        network.close()
        shell.run("down", network.name, "--remove")


def mine(*nodes):
    for node in nodes:
        node.call("anvil_mine", 1)


def test_the_wait_goes_on_while_the_node_gains_on_the_others(behind_and_ahead):
    behind, ahead = behind_and_ahead
    seen = []

    def step(number):
        seen.append(number)
        mine(behind)

    mine(behind)
    catching_up.wait_caught_up(behind, [ahead], 0, 10, None, step)
    assert seen == list(range(1, 11))


def test_the_wait_includes_the_blocks_that_the_others_have_made_meanwhile(behind_and_ahead):
    behind, ahead = behind_and_ahead

    def step(number):
        mine(behind, *([ahead] if number % 2 else []))

    reached = catching_up.wait_caught_up(behind, [ahead], 0, 10, 60, step)
    assert behind.block_number() >= ahead.block_number() - 2
    assert 10 < reached <= behind.block_number()


def test_the_wait_ends_if_the_others_stay_as_far_ahead(behind_and_ahead):
    behind, ahead = behind_and_ahead
    assert catching_up.wait_caught_up(behind, [ahead], 0, 10, 60, lambda number: mine(behind, ahead)) == 10


def test_a_node_that_only_makes_blocks_of_its_own_is_not_waited_for(behind_and_ahead):
    behind, ahead = behind_and_ahead
    mine(behind)
    with pytest.raises(TimedOut, match="n0 runs, but is at block #1 of #10 and has not come closer"):
        catching_up.wait_caught_up(behind, [ahead], 0, 10, None, lambda number: mine(behind, ahead))


def test_a_limit_from_the_user_ends_the_wait_although_the_node_gains(behind_and_ahead):
    behind, ahead = behind_and_ahead
    mine(behind)
    with pytest.raises(TimedOut, match="n0 runs, but is at block #1 of #10 after 0 s"):
        catching_up.wait_caught_up(behind, [ahead], 0, 10, 0, lambda number: mine(behind))
