"""With long slots or epochs, blocks and finality take minutes. Whatever waits must allow for that by default."""

import time

import pytest
from click.testing import CliRunner

from evmesh import Network
from evmesh.network import demo
from evmesh.network.cli import link_faults, transactions
from evmesh.network.cli.load import load
from evmesh.network.cluster import aftermath, reorg, run_directory
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.failures import TimedOut
from evmesh.network.load import workloads

FIVE_EPOCHS = 5 * 64


class Limit(Exception):
    """Ends a wait that would take minutes, and says how long it could have taken."""


def tell_limit(*arguments):
    raise Limit(next(argument for argument in reversed(arguments) if isinstance(argument, float)))


@pytest.fixture
def cluster(shell, monkeypatch):
    cluster = shell.up("--nodes", "2", "--slots-per-epoch", "64", block_time=1)
    monkeypatch.setenv("XDG_STATE_HOME", str(shell.state))
    yield cluster
    cluster.close()
    shell.run("down", cluster.name, "--remove", "--timeout", "3")


def split_into_branches(cluster):
    """Split the network, and wait until each node has built a new block.

    Branches from an earlier split do not count: a node that has received the other one may switch to it in the next
    slot.
    """
    cluster.json("partition", "n0/n1")
    split_at = time.time()
    wait_until(
        lambda: all(int(client.block("latest")["timestamp"], 16) > split_at for client in cluster.clients),
        120,
        "a new block on each side",
    )


def test_heal_reorg_and_the_demo_wait_for_five_epochs(cluster, monkeypatch):
    monkeypatch.setattr(aftermath, "settled", tell_limit)
    monkeypatch.setattr(reorg, "settled", tell_limit)
    monkeypatch.setattr(demo, "wait_height", tell_limit)
    for module in (link_faults, reorg):
        monkeypatch.setattr(module, "patient", lambda seconds: seconds)
    run = run_directory.find(cluster.name)
    limits = {}

    with pytest.raises(Limit) as ended:
        demo.Demo(cluster.clients, cluster.accounts, run.network().chain_id, print).run()
    limits["demo"] = ended.value.args[0]

    for options in ([], ["--timeout", "7"]):
        split_into_branches(cluster)
        result = CliRunner().invoke(link_faults.heal, ["--network", cluster.name, *options])
        assert isinstance(result.exception, Limit), result.output
        limits[" ".join(["heal", *options])] = result.exception.args[0]

    with pytest.raises(Limit) as ended:
        reorg.bring_about(run, (["n0"], ["n1"]), 1, print)
    limits["reorg"] = ended.value.args[0]
    assert limits == {"demo": FIVE_EPOCHS, "heal": FIVE_EPOCHS, "heal --timeout 7": 7, "reorg": FIVE_EPOCHS}


def test_python_waits_for_finality_with_the_slots_of_ethereum():
    with Network(on="simulator", consensus="pos", block_time=12) as net:
        net.wait_blocks(1)
        assert net.wait_finalized() >= 1
        net.wait_blocks(1)
        net.wait_seconds = 5
        with pytest.raises(TimedOut, match="within 5 s"):
            net.wait_finalized()


@pytest.mark.parametrize(("consensus", "block_time"), [("pos", 12), ("pos", 60), ("bft", 120)])
def test_python_waits_for_slow_blocks(consensus, block_time):
    with Network(on="simulator", nodes=2, consensus=consensus, block_time=block_time) as net:
        net.wait_blocks(7)
        net.wait_included(net.send())
        net.wait_finalized(net.send())
        net.wait_seconds = 5
        with pytest.raises(TimedOut, match="within 5 s"):
            net.wait_blocks(2)


def test_commands_wait_for_five_slow_blocks(shell, monkeypatch):
    def close_and_tell_limit(client, *arguments):
        client.close()  # a command leaves that to the end of its process, but here the process goes on
        tell_limit(*arguments)

    cluster = shell.up("--nodes", "1", block_time=600)
    monkeypatch.setenv("XDG_STATE_HOME", str(shell.state))
    for module in (transactions, workloads):
        monkeypatch.setattr(module, "wait_included", close_and_tell_limit)
    commands = [(transactions.send, "--to 1"), (transactions.send, "--to 1 --timeout 7"), (load, "--senders 1")]
    try:
        results = [CliRunner().invoke(command, f"--network {cluster.name} {options}") for command, options in commands]
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")
    assert [result.exception.args for result in results] == [(3000,), (7,), (3000,)]
