"""The faults of the Python API do the same to processes and to simulated nodes, so one test can run on both."""

import pytest

from evmesh import Network
from evmesh.network.abi import selector
from evmesh.network.cluster.fault_hands import steering_of
from evmesh.network.failures import Failure, TimedOut
from evmesh.network.lab.processes import ProcessNet
from evmesh.network.load.contracts import bundled
from evmesh.node.evm.addresses import create_address
from tests.platforms import needs_linux

HOUR_MS = 3_600_000


@pytest.fixture(params=["processes", "simulator"])
def net(request):
    with Network(on=request.param, seed=1) as one:
        one.wait_blocks(1)
        yield one


def faults_on(net):
    return sorted(fault.kind for fault in net._reports().board.faults)


def test_a_node_answers_as_soon_as_its_fault_has_ended(net):
    for kind in ("crash", "torn-log", "amnesia", "restart"):
        net.end(net.fault(kind, 0))
        assert net[0].block_number() >= 0, kind
        assert faults_on(net) == [], kind


@needs_linux
def test_a_restart_ends_the_faults_of_the_old_process(net):
    net.fault("kill-between-effects", 0, effects=1000)
    net.fault("full-disk", 0, free_bytes=0)
    net.restart(0)
    assert faults_on(net) == []
    net.wait_finalized(net.send(node=0), net.nodes)


def test_a_paused_node_can_be_killed_and_a_lie_starts_it(net):
    net.pause(0)
    net.kill(0)
    assert faults_on(net) == ["crash"]
    with pytest.raises(Failure, match="n0 is not running"):
        net.fault("clock-offset", 0, offset_ms=100)
    net.byz(0, "silent")
    assert net[0] in net.running
    assert faults_on(net) == ["silent-voter"]


def test_a_pause_can_be_ended_after_one_of_its_nodes_was_killed(net):
    pause = net.fault("pause", 0, 1)
    net.kill(0)
    net.end(pause)
    assert faults_on(net) == ["crash"]
    assert net[1].block_number() >= 0


def test_a_fault_replaces_the_earlier_one_of_its_kind(net):
    net.byz(0, "silent")
    net.byz(0, "wrong-root", share=0.5)
    assert faults_on(net) == ["wrong-state-root"]
    net.honest(0)
    first = net.fault("slow-node", 0, 1, work_ms=5)
    net.fault("slow-node", 0, work_ms=2)
    net.end(first)
    assert faults_on(net) == []


def test_blocks_come_again_when_silent_voters_are_honest(net):
    for name in ("n0", "n1"):
        net.byz(name, "silent")
    net.sleep(1)
    for name in ("n0", "n1"):
        net.honest(name)
    net.wait_finalized(net.send(node=2), net.nodes)


def test_a_paused_node_does_not_count_as_running(net):
    for _ in range(30):  # a process takes a moment to stop
        net.pause(0)
        assert net[0] not in net.running
        net.resume(0)
    net.fault("slow-node", 0, work_ms=5)
    net.pause(0)
    net.sleep(0.5)
    assert net[0] not in net.running
    net.resume(0)
    assert net[0] in net.running


def test_a_closed_network_says_that_it_is_closed(net):
    counter = net.deploy("Counter")
    net.close()
    for use in (
        net.send,
        net.same_state,
        net[0].block_number,
        lambda: counter.read("number"),
        lambda: net.send(node=0),
        lambda: net.kill(0),
        lambda: net.resume(0),
        lambda: net.restart(0),
        lambda: net.byz(0, "silent"),
        lambda: net.wait_height(99, [0]),
        lambda: net.wait_until(lambda: False),
    ):
        with pytest.raises(Failure, match="the network is closed"):
            use()
    assert net.running == ()
    assert net.newest()


def test_an_offset_replaces_earlier_jumps_and_its_end_corrects_the_clock(net):
    def hours_ahead():
        if isinstance(net, ProcessNet):
            return steering_of(net.run, "n0")[0] / HOUR_MS
        return net.simulation.world.machines["n0"].offset_ms / HOUR_MS

    net.fault("clock-jump", 0, by_ms=HOUR_MS)
    offset = net.fault("clock-offset", 0, offset_ms=2 * HOUR_MS)
    assert (hours_ahead(), faults_on(net)) == (2, ["clock-offset"])
    net.fault("clock-jump", 0, by_ms=HOUR_MS)
    assert hours_ahead() == 3
    net.end(offset)
    assert (hours_ahead(), faults_on(net)) == (0, [])


def test_sends_of_one_account_through_different_nodes_are_different_transactions(net):
    net.fault("delay", delay_ms=100)
    hashes = [net.send(0, 1, value=1, node=index % 4) for index in range(6)]
    assert len(set(hashes)) == 6
    net.wait_finalized(hashes[-1], net.nodes)


def test_a_send_waits_for_gossip_over_a_bridge(net):
    net.fault("delay", delay_ms=100)
    net.fault("bridge", 1, side=("n0",))
    assert net.send(node=0) != net.send(node=2)


def test_a_send_estimates_gas_after_the_earlier_transactions(net):
    net.fault("delay", delay_ms=300)
    net.send(0, None, data=bundled("Counter").creation_data([]), node=0)
    counter = create_address(net.accounts[0].address, 0)
    sent = net.send(0, counter, data=selector("increment()"), node=1)
    assert net.wait_included(sent)["status"] == "0x1"


def test_a_send_does_not_wait_for_gossip_that_cannot_come(net, capsys):
    net.split([0, 1])
    sent = [net[node].rpc("eth_getTransactionByHash", net.send(node=node)) for node in (0, 2)]
    assert [transaction["nonce"] for transaction in sent] == ["0x0", "0x0"]
    net.kill(2)
    net.send(node=3)
    assert "warning" not in capsys.readouterr().err  # a wait would have ended with one


def test_a_send_says_that_gossip_is_too_slow(capsys):
    with Network(on="simulator", seed=1) as net:
        net.fault("delay", delay_ms=60_000)
        assert net.send(node=0) == net.send(node=1)
    assert "n1 does not have the last transaction" in capsys.readouterr().err


@pytest.mark.parametrize("on", ["processes", "simulator"])
def test_a_restart_waits_for_changes_that_made_no_block(on):
    with Network(on=on, seed=1, dev=True, mining=False) as net:
        net.split([3])
        net[0].rpc("anvil_setBalance", bytes(20), "0x7")
        net.wait_seconds = 1
        with pytest.raises(TimedOut, match="decision 1 on n3"):
            net.restart(3)
        del net.wait_seconds
        net.kill(3)
        net.heal()
        net.restart(3)
        assert net[3].balance(bytes(20)) == 7
