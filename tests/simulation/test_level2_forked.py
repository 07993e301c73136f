"""Simulated networks on another chain's state: a real chain of this machine, which is away after the first run."""

import asyncio
import itertools
import json
import socket

import pytest

from evmesh.network.__main__ import run
from evmesh.network.client import RpcError
from evmesh.network.failures import BadInput
from evmesh.network.lab.net import Contract
from evmesh.network.load.contracts import load_artifact
from evmesh.network.simulator import remote
from evmesh.network.simulator.runs import FailureFile
from evmesh.node.chain.pinned_facts import CannotFetch
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.hexadecimal import to_data


@pytest.fixture
def origin(evmesh_start):
    """The other chain. Its last block has transfers of a token, of which account 1 has 500."""
    net = evmesh_start(nodes=1, dev=True)
    net.token = net.deploy("DemoToken", 1000)
    net[0].rpc("evm_setAutomine", False)
    for amount in (400, 60, 40):
        net.token.send("transfer", net.accounts[1].address, amount)
    net[0].rpc("evm_mine")
    yield net
    net.close(check=False)


def half_is_quorum(validators, weight):
    return 2 * weight >= validators.total_weight


def test_a_seed_gives_the_same_run_with_and_without_the_other_chain(origin, capsys, tmp_path, monkeypatch):
    number = str(origin[0].block_number())
    url, cache, trace = origin[0].url, tmp_path / "cache", tmp_path / "trace.txt"
    words = ["simulate", "--level", "2", "--engine", "bft", "--nodes", "4", "--until", "20s"]
    words += ["--fork-cache", str(cache), "--fork-block-number", number, "--out", str(tmp_path)]

    def simulated(*more):
        code = run([*words, *more])
        told = capsys.readouterr()
        return code, told.out, told.err

    first = simulated("--seed", "12", "--fork-url", url, "--trace", str(trace))
    assert first[0] == 0, first
    lines = trace.read_text().splitlines()
    token = origin.token.address.hex()
    assert any("fetch n" in line and token in line for line in lines)
    assert any("fetch n" in line and " ms, fails" in line for line in lines), "the seed draws trouble with the server"
    plan = tmp_path / "plan.json"
    cut = {"at_ms": 3000, "kind": "partition", "targets": ["n0", "n1"], "until_ms": 15_000}
    plan.write_text(json.dumps({"faults": [cut]}))
    with monkeypatch.context() as planted:
        planted.setattr(ValidatorSet, "is_quorum", half_is_quorum)
        assert simulated("--plan", str(plan), "--fork-url", url)[0] == 3

    origin.close(check=False)
    assert simulated("--seed", "12") == first, "the folder is enough"
    assert simulated("--seed", "12", "--fork-url", url) == first
    code, out, err = simulated("--seed", "2")
    assert (code, out) == (1, ""), "a run without an answer has no result"
    assert "state of the other chain cannot be read" in err

    cache.rename(tmp_path / "gone")
    monkeypatch.setattr(ValidatorSet, "is_quorum", half_is_quorum)
    failure = FailureFile.read(tmp_path / "evmesh-failure-bft-0.json")
    assert run(["replay", str(tmp_path / "evmesh-failure-bft-0.json")]) == 3
    assert f"the same run, byte for byte: trace {failure.trace_hash}" in capsys.readouterr().out


def test_a_program_uses_forked_contracts_in_virtual_time(origin, evmesh_start, tmp_path):
    pinned = origin[0].block_number()
    old = origin[0].rpc("eth_getBlockByNumber", hex(pinned), True)
    settings = {"fork_url": origin[0].url, "fork_block_number": pinned, "fork_cache": str(tmp_path / "cache")}

    def story():
        with evmesh_start(on="simulator", **settings) as net:
            token = Contract(net, origin.token.address, load_artifact("DemoToken"))
            one, two = (account.address for account in net.accounts[1:3])
            assert token.read("balanceOf", one) == 500
            net.kill(3)
            net.wait_included(token.send("transfer", two, 20, sender=1))
            net.restart(3)
            assert [token.read("balanceOf", who, node=3) for who in (one, two)] == [480, 20]
            assert net[1].rpc("eth_getBlockByNumber", hex(pinned), True) == old
            assert net.same_state()
            return net.trace_hash

    first = story()
    origin.close(check=False)
    assert story() == first

    with evmesh_start(on="simulator", dev=True, **settings) as net:
        token = Contract(net, origin.token.address, load_artifact("DemoToken"))
        net.wait_included(token.send("transfer", net.accounts[2].address, 20, sender=1))
        assert token.read("balanceOf", net.accounts[1].address, node=3) == 480
        net[2].rpc("anvil_reset")
        assert net[2].block_number() == pinned + 1
        assert token.read("balanceOf", net.accounts[1].address, node=2) == 500


@pytest.mark.parametrize("on", ["simulator", "processes"])
def test_a_call_that_fails_in_an_older_block_has_the_other_chains_error(origin, evmesh_start, tmp_path, on):
    pinned, reverter = origin[0].block_number(), "0x" + "ab" * 20
    settings = {"fork_url": origin[0].url, "fork_block_number": pinned, "fork_cache": str(tmp_path)}
    calls = [{"data": "0x5f5ffd"}, {"data": f"0x73{reverter[2:]}5f5260205ffd"}]  # reverts without and with data
    calls += [{"data": code} for code in ("0xfe", "0x01", "0x5f56", "0x5b5f56", "0x60ef5f5360015ff3")]  # halts
    calls += [{"from": reverter, "to": reverter, "value": "0x1"}]  # an invalid transaction

    def errors(node):
        found = []
        for method, call in itertools.product(("eth_call", "eth_estimateGas"), calls):
            with pytest.raises(RpcError) as error:
                node.rpc(method, {**call, "gas": hex(100_000)}, hex(pinned))
            found.append((error.value.code, error.value.message, error.value.data))
        return found

    theirs = errors(origin[0])
    assert theirs[1] == (3, "execution reverted", "0x" + reverter[2:].zfill(64))
    for _ in range(2):  # the second network only has the folder
        with evmesh_start(on=on, nodes=1, **settings) as net:
            assert errors(net[0]) == theirs
        origin.close(check=False)


def test_searches_and_access_lists_of_older_blocks_are_the_other_chains(evmesh_start, tmp_path):
    with evmesh_start(nodes=1, dev=True, mining=True, hardfork="amsterdam") as origin:
        origin.wait_included(origin.send(0, 1, value=1))  # has a log under Amsterdam
        settings = {"fork_url": origin[0].url, "fork_block_number": 1, "fork_cache": str(tmp_path)}
        with evmesh_start(on="simulator", nodes=1, **settings) as net:
            for request in (
                ("trace_filter", {"fromBlock": "0x1", "toBlock": "0x1"}),
                ("eth_getBlockAccessList", "0x1"),
                ("debug_getRawBlockAccessList", "0x1"),
                ("eth_getLogs", {"fromBlock": "earliest", "toBlock": "0x1"}),
            ):
                assert net[0].rpc(*request) == origin[0].rpc(*request) != [], request
            assert net[0].rpc("eth_getLogs", {"fromBlock": "earliest", "toBlock": "earliest"}) == []


@pytest.mark.parametrize("nonces", [range(40), range(39, -1, -1)], ids=["in order", "last first"])
def test_many_transactions_of_a_sender_need_few_blocks(origin, evmesh_start, tmp_path, nonces):
    settings = {"fork_url": origin[0].url, "fork_block_number": origin[0].block_number(), "fork_cache": str(tmp_path)}
    with evmesh_start(on="simulator", **settings) as net:
        sent = [net.send(5, bytes([0xA0, nonce] * 10), 1, nonce=nonce, gas=21_000) for nonce in nonces]
        height = net[0].block_number()
        last = max(int(net.wait_included(one)["blockNumber"], 16) for one in sent)
    assert last <= height + 3


@pytest.fixture(params=[1, 4], ids=["one node", "four nodes"])
def mined_by_hand(request, origin, evmesh_start, tmp_path):
    settings = {"fork_url": origin[0].url, "fork_block_number": origin[0].block_number(), "fork_cache": str(tmp_path)}
    with evmesh_start(on="simulator", dev=True, nodes=request.param, **settings) as net:
        net[0].rpc("evm_setIntervalMining", 0)
        yield net


def send(net, sender, to, data="0x"):
    """With a gas limit, because an estimate would fetch the state."""
    fields = {"from": to_data(net.accounts[sender].address), "to": to_data(to), "data": data, "gas": hex(100_000)}
    return net[0].rpc("eth_sendTransaction", fields)


def mine(net):
    net[0].rpc("evm_mine")
    return net[0].rpc("eth_getBlockByNumber", "latest", False)["transactions"]


@pytest.mark.parametrize("answer_ms", [(1, 5), (1_000, 2_000)], ids=["quick server", "slow server"])
def test_evm_mine_includes_what_was_sent_before(mined_by_hand, origin, monkeypatch, answer_ms):
    net = mined_by_hand
    monkeypatch.setattr(remote, "QUICK_MS", answer_ms)

    def transfer(sender, to):
        return send(net, sender, origin.token.address, f"0xa9059cbb{to.hex():0>64}{7:064x}")

    for turn in range(4):  # each node proposes
        sent = [send(net, 5, bytes([0xA0 + turn] * 20))]
        assert mine(net) == sent
        # only with the tokens from the first does the second get as far as the recipient's balance
        sent = [transfer(1, net.accounts[2 + turn].address), transfer(2 + turn, bytes([0xB0 + turn] * 20))]
        assert mine(net) == sent
        assert net[0].rpc("eth_getTransactionReceipt", sent[1])["status"] == "0x1"
    net[0].rpc("anvil_setCoinbase", "0x" + "cc" * 20)
    sent = [send(net, 5, net.accounts[6].address)]
    assert mine(net) == sent


def test_the_pending_block_has_what_was_sent_before(mined_by_hand, monkeypatch):
    net = mined_by_hand

    def pending():
        return net[0].rpc("eth_getBlockByNumber", "pending", False)["transactions"]

    first = send(net, 5, b"\xaa" * 20)
    assert pending() == [first]
    monkeypatch.setattr(remote, "QUICK_MS", (10_000, 10_001))
    second = send(net, 5, b"\xbb" * 20)
    assert pending() == [first], "a request does not wait that long"
    net.sleep(10)
    assert pending() == [first, second]


def test_the_proposer_fetches_what_only_the_real_block_reads(mined_by_hand, origin, monkeypatch):
    net = mined_by_hand
    monkeypatch.setattr(remote, "QUICK_MS", (1, 5))
    net[0].rpc("anvil_setCode", to_data(origin.token.address), "0x4254")  # reads the slot of the block's timestamp
    for _ in range(4):
        net[0].rpc("evm_increaseTime", 100)
        sent = send(net, 5, origin.token.address)
        assert mine(net) == [sent]


@pytest.mark.parametrize("trouble", ["fails", "is silent"])
def test_blocks_go_on_without_a_transaction_whose_state_does_not_come(mined_by_hand, monkeypatch, trouble):
    net, fetch, absent = mined_by_hand, remote.SimulatedRemote.fetch, b"\xaa" * 20

    async def not_that_account(server, facts):
        if absent in facts:
            await asyncio.sleep(0.1 if trouble == "fails" else 100)
            raise CannotFetch("the server is down")
        await fetch(server, facts)

    monkeypatch.setattr(remote.SimulatedRemote, "fetch", not_that_account)
    waiting, sent = send(net, 5, absent), send(net, 6, b"\xbb" * 20)
    assert net[0].rpc("eth_getBlockByNumber", "pending", False)["transactions"] == [sent]
    assert mine(net) == [sent]
    monkeypatch.setattr(remote.SimulatedRemote, "fetch", fetch)
    assert mine(net) == [waiting]


def test_what_does_not_fit_is_refused(evmesh_start, capsys):
    with socket.socket() as silent:  # it refuses connections
        silent.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with pytest.raises(BadInput, match="same block"):
            evmesh_start(on="simulator", fork_url=url)
        with pytest.raises(BadInput, match=f"{url}: eth_chainId: no connection"):
            evmesh_start(on="simulator", fork_url=url, fork_block_number=5, fork_cache=False, fork_retries=0)
        assert run(["simulate", "--fork-url", url, "--fork-block-number", "5"]) == 2
        assert "add --level 2" in capsys.readouterr().err
        assert run(["simulate", "--level", "2", "--fork-url", url]) == 2
        assert "--fork-block-number" in capsys.readouterr().err
