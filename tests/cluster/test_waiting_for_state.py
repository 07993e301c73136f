"""While the other chain's node fails, the commands name it as the cause, and the judge does not blame the network."""

from contextlib import closing

import pytest

from evmesh.network.cluster.chain_watch import ChainWatch
from evmesh.network.cluster.diagnosis import why
from evmesh.network.cluster.pending import why_pending
from evmesh.network.cluster.reports import take_reports
from evmesh.network.lab.net import Contract
from evmesh.network.load.contracts import load_artifact
from tests.cluster.other_chain import KEY, Relay
from tests.cluster.test_fork_faults import transfer_to


def send_with_new_slot(net, origin):
    token = Contract(net, origin.token.address, load_artifact("DemoToken"))
    return net.send(1, token.address, data=transfer_to(token, 0), gas=100_000)


def judge_expects_blocks(net):
    with closing(ChainWatch(net.run)) as judge:
        judge.look()
        return not judge.idle


def missing_state(net):
    """What each node reports, as text."""
    return [str(node.rpc("evmesh_status").get("missingState", "")) for node in net.nodes]


def wait_for_reports(net, words):
    net.wait_until(lambda: all(words in report for report in missing_state(net)), 30)


@pytest.fixture
def relay(origin):
    with Relay(origin[0].url) as relay:
        yield relay


@pytest.fixture
def net(start_network, relay):
    """Mining is off, because with automine the request that sends a transaction waits for its block."""
    return start_network(fork_url=relay.url, fork_cache=False, fork_retries=0, dev=True, mining=False)


def test_a_transaction_stops_automine(net, relay, origin):
    relay.fault = "busy"
    first, second = send_with_new_slot(net, origin), net.send(1, 2, value=1, gas=21_000)
    net[0].rpc("evm_setAutomine", True)
    wait_for_reports(net, "HTTP 429")
    assert not judge_expects_blocks(net)
    headline = why_pending(net.run, first).headline
    assert "It waits for the other chain" in headline
    assert "HTTP 429" in headline
    assert KEY not in headline
    assert f"It waits for {first}" in why_pending(net.run, second).headline
    net.wait_until(lambda: not why(take_reports(net.run)).well, 30)
    assert why(take_reports(net.run)).headline == "No blocks come, although all nodes run."
    relay.fault = ""
    net.wait_included(second, 3)
    net.wait_until(lambda: not any(missing_state(net)), 30)


def test_a_transaction_does_not_excuse_regular_blocks(start_network, relay, origin):
    net = start_network(fork_url=relay.url, fork_cache=False, fork_retries=0, consensus="bft")
    relay.fault = "busy"
    waits = send_with_new_slot(net, origin)
    wait_for_reports(net, "HTTP 429")
    assert "It waits for the other chain" in why_pending(net.run, waits).headline
    net.wait_until(lambda: judge_expects_blocks(net), 30)


def test_a_slow_answer_is_no_lack_of_progress(net, relay, origin):
    relay.seconds = 300.0
    waits = send_with_new_slot(net, origin)
    net[0].rpc("evm_setAutomine", True)
    wait_for_reports(net, waits)
    assert not judge_expects_blocks(net)


def test_a_dropped_transaction_no_longer_waits(net, relay, origin):
    relay.fault = "busy"
    waits = send_with_new_slot(net, origin)
    wait_for_reports(net, waits)
    net[0].rpc("anvil_dropTransaction", waits)
    net.wait_until(lambda: not any(missing_state(net)), 30)


def test_a_transaction_waits_for_the_account_that_gets_the_tips(net, relay):
    net[0].rpc("anvil_setCoinbase", "0x" + "5a" * 20)
    relay.fault = "busy"
    sent = net.send(0, 2, value=1, gas=21_000)
    net[0].rpc("evm_setAutomine", True)
    net.wait_until(lambda: "HTTP 429" in "\n".join(why_pending(net.run, sent).lines()), 30)
    assert not judge_expects_blocks(net)
    relay.fault = ""
    net.wait_included(sent, 3)


def test_a_loaded_snapshot_asks_for_the_url(shell, origin, tmp_path):
    file, url = str(tmp_path / "saved"), origin[0].url
    with closing(shell.up("--nodes", "1", "--fork-url", url, "--no-fork-cache", "--no-page")) as network:
        shell.json("snapshot", "save", file, "--network", network.name)
    try:
        out = shell.run("snapshot", "load", file, "--name", "no-url", "--port", "0", "--p2p-port", "0")[1]
        assert "evmesh up --resume --name no-url --fork-url URL" in out
        for more, warns in (((), True), (("--fork-url", url), False), ((), False)):
            code, _, err = shell.run("up", "-d", "--resume", "--name", "no-url", *more)
            assert (code, "warning: no-url has no URL" in err) == (0, warns)
            shell.json("down", "no-url")
        (source,) = shell.state.glob("*/no-url/remote/source.json")
        source.unlink()
        code, _, err = shell.run("up", "-d", "--resume", "--name", "no-url")
        assert (code, "can only use state that it has read before" in err) == (0, True)
    finally:
        shell.run("down", "no-url", "--remove")
