"""``evmesh restart`` brings back what a node's network needs, and waits for a node as long as it catches up."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from evmesh.network.cluster import companion, process
from evmesh.network.cluster.run_directory import RunDirectory


@pytest.fixture
def stopped(shell):
    """A network of one node that has run. The judge and the page also end a minute after the last node was killed."""
    one = shell.up("--nodes", "1")
    shell.json("down", one.name)
    yield one
    one.close()
    shell.run("down", one.name, "--remove")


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


def test_commands_at_the_same_time_start_one_judge(stopped):
    run = RunDirectory(stopped.run_dir)
    with ThreadPoolExecutor(4) as commands:
        judges = set(commands.map(lambda _: companion.start(run, companion.COMPANION_JUDGE), range(4)))
    process.kill_all(judges)
    process.reap()
    assert len(judges) == 1
