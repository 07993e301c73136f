"""``evmesh load`` on real networks, also when a node is killed or the load fails."""

import asyncio
import json
import runpy
import signal
import xml.etree.ElementTree as ElementTree
from contextlib import closing
from types import SimpleNamespace

import psutil
import pytest

from evmesh.network.cluster import companion, run_directory
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.load.chain_watch import ChainWatch
from evmesh.network.load.generator import LoadClient, Target, open_session
from tests.cluster.conftest import ROOT


def test_a_mixed_load_survives_a_crash(own_cluster, shell):
    plan = shell.state / "plan.toml"
    plan.write_text('[[faults]]\nat_ms = 500\nkind = "crash"\ntargets = ["n3"]\nuntil_ms = 1500\n')
    chart = shell.state / "load.svg"
    words = ("transfers", "token", "contention", "deploys", "--rate", "40", "--for", "3s", "--senders", "8")
    report = own_cluster.json("load", *words, "--plan", str(plan), "--plot", str(chart))
    assert report["clean"]
    assert (report["sent"], report["final"], report["lost"], report["failed"]) == (120, 120, 0, 0)
    assert report["included_ms"]["count"] == 120
    assert {node["name"]: node["submitted"] for node in report["nodes"]} == dict.fromkeys(("n0", "n1", "n2", "n3"), 30)
    assert "crash n3" in chart.read_text()
    ElementTree.parse(chart)


def test_a_plan_can_crash_the_first_node_at_once(own_cluster, shell):
    plan = shell.state / "plan.toml"
    plan.write_text('[[faults]]\nat_ms = 0\nkind = "crash"\ntargets = ["n0"]\nuntil_ms = 500\n')
    report = own_cluster.json("load", "transfers", "--rate", "20", "--for", "1s", "--plan", str(plan))
    assert (report["final"], report["plan_failed"]) == (20, [])


def test_a_paused_node_is_left_out_as_a_stopped_one_is(own_cluster):
    own_cluster.json("pause", "n0")
    code, _, err = own_cluster.run("load", "--nodes", "n0")
    assert (code, "evmesh resume n0" in err) == (1, True)
    report = own_cluster.json("load", "transfers", "--rate", "30", "--for", "1s", "--senders", "3")
    assert {node["name"]: node["submitted"] for node in report["nodes"]} == dict.fromkeys(("n1", "n2", "n3"), 10)
    assert (report["final"], report["resent"]) == (30, 0)


def test_the_load_starts_when_a_distant_node_has_the_senders_ether(own_cluster):
    own_cluster.json("link", "n0,n1,n2", "n3", "--delay", "1500ms", "--one-way")
    report = own_cluster.json("load", "transfers", "--rate", "20", "--for", "1s", "--senders", "4")
    assert (report["refusals"], report["final"]) == ({}, 20)


@pytest.mark.campaign
def test_a_first_node_that_is_cut_off_does_not_stop_the_setup(own_cluster):
    own_cluster.json("partition", "n0")
    code, out, err = own_cluster.run("load", "transfers", "--rate", "20", "--for", "1s", "--senders", "4")
    assert code == 1
    assert "15 final, 5 refused" in out
    assert "refused 5 times: insufficient funds" in out
    assert "the contracts have not reached n0" in err
    assert "hint: leave out n0 with --nodes" in err


def test_blocks_on_demand_come_faster_than_the_tester_looks(shell):
    report = shell.up("--dev", block_time=None).json("load", "transfers", "--rate", "100", "--for", "2s")
    assert (report["sent"], report["final"]) == (200, 200)


def test_the_setup_fits_small_blocks_and_a_high_base_fee(shell):
    with closing(shell.up("--dev", "--nodes", "1", "--gas-limit", "3000000", block_time=None)) as network:
        network.clients[0].call("anvil_setNextBlockBaseFeePerGas", hex(500 * 10**9))
        assert network.json("load", "token", "--rate", "5", "--for", "1s", "--senders", "1")["final"] == 5


def test_the_report_warns_if_the_base_fee_has_held_the_load_back(shell):
    words = ("transfers", "--senders", "1", "--rate", "20", "--for", "5s")
    network = shell.up("--dev", "--nodes", "1", block_time=None)
    with closing(network), shell.start("load", *words, "--network", network.name) as load:
        node = network.clients[0]
        wait_until(lambda: node.block_number() > 5, 30, "the load has begun")
        node.call("anvil_setNextBlockBaseFeePerGas", hex(2000 * 10**9))
        wait_until(lambda: node.call("txpool_status")["pending"] != "0x0", 30, "a transaction waits")
        node.call("anvil_mine", 10)  # each empty block lowers the base fee by an eighth
        out, err = load.communicate()
    assert load.returncode == 0, err
    assert "warning: the base fee was above the load's 1,000 gwei in 6 of the blocks" in out


@pytest.mark.parametrize("gas", [300_000, 100_000], ids=["it runs out of gas", "it is refused"])
def test_blocks_that_are_too_small_for_a_contract_are_named_as_the_cause(shell, gas):
    with closing(shell.up("--dev", "--nodes", "1", "--gas-limit", str(gas), block_time=None)) as network:
        code, _, err = network.run("load", "token", "--senders", "1")
    assert (code, f"blocks have only {gas:,} gas" in err) == (1, True), err


@pytest.mark.parametrize(
    ("setting", "kind", "hint"),
    [
        ("--gas-limit=5000000", "compute", "a higher --gas-limit"),
        ("--balance=2", "compute", "a higher --balance"),
        ("--hardfork=shanghai", "blobs", "a later --hardfork"),
        ("--hardfork=paris", "token", "a later --hardfork"),
        ("--hardfork=paris", "deploys", "a later --hardfork"),
    ],
)
def test_the_hint_for_refused_transactions_fits_their_reason(shell, setting, kind, hint):
    with closing(shell.up("--dev", "--nodes", "1", setting, block_time=None)) as network:
        code, _, err = network.run("load", kind, "--rate", "5", "--for", "1s", "--senders", "2")
    assert (code, hint in err) == (1, True), err


async def test_a_watch_that_is_far_behind_misses_no_block(shell):
    with closing(shell.up("--dev", "--nodes", "1", block_time=None)) as network:
        async with open_session() as session:
            watch = ChainWatch(LoadClient(session, Target("n0", network.clients[0].url)))
            await watch._look()
            sent = network.json("send", "--to", "1")["hash"]
            network.clients[0].call("anvil_mine", 600)
            await watch._look()
    assert (list(watch.included), list(watch.final), list(watch.blocks)) == ([sent], [sent], list(range(602)))


def test_the_report_is_not_lost_with_the_chart(own_cluster, tmp_path):
    (tmp_path / "load.svg").mkdir()
    words = ("transfers", "--rate", "5", "--for", "1s", "--senders", "1", "--plot", str(tmp_path / "load.svg"))
    code, out, err = own_cluster.run("load", *words)
    assert (code, "5 final" in out) == (1, True)
    assert "load.svg: Is a directory" in err
    assert "Traceback" not in err


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, -signal.SIGTERM)])
def test_an_interrupted_load_reports_what_it_has_seen(shell, tmp_path, number, code):
    words = ("transfers", "--senders", "1", "--for", "1h", "--json", "--plot", str(tmp_path / "load.svg"))
    network = shell.up("--dev", "--nodes", "1", block_time=None)
    with closing(network), shell.start("load", *words, "--network", network.name) as load:
        wait_until(lambda: int(network.clients[0].call("eth_blockNumber"), 16) > 20, 30, "the load has begun")
        load.send_signal(number)
        out, err = load.communicate()
    assert load.returncode == code, err
    report = json.loads(out)
    assert report["sent"] >= 10
    assert [report[key] for key in ("complete", "clean", "refused", "failed", "lost")] == [False, False, 0, None, None]
    ElementTree.parse(tmp_path / "load.svg")


async def test_the_soak_keeps_the_report_of_a_failed_load(own_cluster, shell, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(shell.state))
    monkeypatch.syspath_prepend(ROOT / "scripts")
    # the load reads the judge's verdict after it has printed its report
    companion.violation_file(run_directory.find(own_cluster.name)).write_text(json.dumps({"sentence": "a rule broke"}))
    soak = SimpleNamespace(options=SimpleNamespace(rate=10, minutes=0.05), failures=[])
    report = await runpy.run_path(str(ROOT / "scripts" / "soak"))["Soak"].load(soak)
    assert report["sent"] == 30
    assert soak.failures == ["evmesh load ended with exit code 3"]


async def test_a_soak_that_is_stopped_ends_its_load(own_cluster, shell, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(shell.state))
    monkeypatch.syspath_prepend(ROOT / "scripts")
    soak = SimpleNamespace(options=SimpleNamespace(rate=10, minutes=1), failures=[])
    before = set(psutil.Process().children())
    loading = asyncio.create_task(runpy.run_path(str(ROOT / "scripts" / "soak"))["Soak"].load(soak))
    payer = own_cluster.accounts[0].address
    await asyncio.to_thread(wait_until, lambda: own_cluster.clients[0].nonce(payer) > 0, 30, "the load has begun")
    (load,) = set(psutil.Process().children()) - before
    loading.cancel()
    await asyncio.wait([loading])
    assert not load.is_running()


def test_what_cannot_be_is_refused(own_cluster):
    code, _, err = own_cluster.run("load", "jokes")
    assert (code, "no load called 'jokes'" in err) == (2, True)
    code, _, err = own_cluster.run("load", "--plot", "a.gif")
    assert (code, "SVG" in err) == (2, True)
