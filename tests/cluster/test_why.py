"""``evmesh why`` on real networks: its answer must match what the nodes then do."""

import json
import time
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.pending import why_waits
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.reports import take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.network.wallet import Fees, build
from evmesh.node.types.blobs import encode_wrapped
from evmesh.node.types.transactions import BLOB
from tests.cluster.anvil_command import OTHER

GWEI = 10**9


@contextmanager
def network(shell, *words, **pace):
    cluster = shell.up("--no-page", *words, **pace)
    try:
        with closing(cluster):
            yield cluster
    finally:
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@pytest.fixture(scope="module")
def manual_network(shell):
    with network(shell, "--dev", "--nodes", "1", "--no-mining", block_time=None) as cluster:
        yield cluster


@pytest.fixture
def manual(manual_network):
    """One node that only makes blocks on request, at block 0."""
    manual_network.clients[0].call("anvil_reset")
    return manual_network


def send(cluster, sender=0, fee=10 * GWEI, tip=GWEI, **fields):
    address = cluster.accounts[sender].checksummed if isinstance(sender, int) else sender
    fees = {"maxFeePerGas": hex(fee), "maxPriorityFeePerGas": hex(min(fee, tip))}
    return cluster.clients[0].call(
        "eth_sendTransaction", {"from": address, "to": OTHER, "gas": hex(21_000)} | fees | fields
    )


def answer_and_fate(cluster, transaction):
    """What ``why pending`` says, and whether the next block then has the transaction."""
    answer = cluster.json("why", "pending", transaction)["answer"]
    cluster.clients[0].call("evm_mine")
    return answer, cluster.clients[0].receipt(transaction) is not None


def genesis_file(folder, **header):
    path = folder / "genesis.json"
    path.write_text(json.dumps({"config": {"chainId": 7, "osakaTime": 0}, **header}))
    return "--genesis", str(path), "--accounts", "2"


def test_the_base_fee_is_that_of_the_next_block(manual):
    cheap = send(manual, fee=5)
    manual.clients[0].call("anvil_setNextBlockBaseFeePerGas", "0x1")
    answer, included = answer_and_fate(manual, cheap)
    assert "It waits for evm_mine" in answer
    assert included
    usual = send(manual)
    manual.clients[0].call("anvil_setNextBlockBaseFeePerGas", hex(100 * GWEI))
    answer, included = answer_and_fate(manual, usual)
    assert f"the base fee is {100 * GWEI}" in answer
    assert not included


def test_an_impersonated_account_needs_no_fee(manual):
    manual.clients[0].call("anvil_impersonateAccount", OTHER)
    answer, included = answer_and_fate(manual, send(manual, OTHER, fee=0))
    assert "It waits for evm_mine" in answer
    assert included


def test_an_earlier_transaction_is_only_a_reason_if_it_cannot_be_included(manual):
    send(manual)
    answer, included = answer_and_fate(manual, send(manual))
    assert "It waits for evm_mine" in answer
    assert included
    send(manual)
    cheap = send(manual, fee=5)
    answer, included = answer_and_fate(manual, send(manual))
    assert f"It waits for {cheap}, which has its sender's nonce 3. That one pays at most 5 wei" in answer
    assert not included


def test_the_missing_nonce_is_the_first_that_the_pool_lacks(manual):
    send(manual)
    send(manual, nonce="0x2")
    answer, included = answer_and_fate(manual, send(manual, nonce="0x3"))
    assert "has not used nonce 1 yet" in answer
    assert not included


def test_a_full_block(manual):
    manual.clients[0].call("evm_setBlockGasLimit", hex(50_000))
    late = send(manual, 1, tip=1)
    send(manual), send(manual)
    answer, included = answer_and_fate(manual, late)
    assert "The next block is full with 2 other transactions" in answer
    assert not included


def test_a_node_that_is_too_busy_for_a_pending_block_still_gives_a_reason(manual):
    class Busy(NodeClient):
        def block(self, number, full=False):
            if number == "pending":
                raise RpcError("eth_getBlockByNumber", -32005, "too busy")
            return super().block(number, full)

    cheap = send(manual, fee=5)
    with closing(Busy(manual.nodes[0]["url"], "n0")) as client:
        answer = why_waits(take_reports(RunDirectory(manual.run_dir)), [client], cheap)
    assert "pays at most 5 wei" in answer.headline


def test_a_low_blob_fee(shell, tmp_path):
    dear_blobs = genesis_file(tmp_path, excessBlobGas=hex(10**8))
    with network(shell, "--dev", "--nodes", "1", "--no-mining", *dear_blobs, block_time=None) as cluster:
        sender, sidecar = cluster.accounts[0], constant_sidecar(1)
        plain = build(sender, cluster.chain_id, 0, Fees(10 * GWEI, GWEI), 21_000, sender.address)
        cheap = replace(plain, type=BLOB, max_fee_per_blob_gas=5, blob_versioned_hashes=hashes_of(sidecar))
        sent = cluster.clients[0].send_raw(encode_wrapped(cheap.signed_by(sender.private_key).encode(), sidecar))
        answer, included = answer_and_fate(cluster, sent)
        assert "pays at most 5 wei a blob gas" in answer
        assert not included


def test_a_link_that_loses_everything_keeps_a_transaction_on_one_node(shell, tmp_path):
    (tmp_path / "network.toml").write_text("[node.n0]\nvalidator = false\n")
    with network(shell, "--dev", "--nodes", "2", "--no-mining", "--config", str(tmp_path / "network.toml")) as cluster:
        cluster.json("link", "n0", "n1", "--loss", "100%")
        sent = cluster.json("send", "--to", "1", "--node", "n0", "--wait", "none")["hash"]
        causes = cluster.json("why", "pending", sent)["causes"]
        assert [(cause["nodes"], cause["fault"]) for cause in causes] == [(["n1"], "loss")]


def test_pos_makes_no_blocks_before_the_timestamp_of_its_genesis(shell, tmp_path):
    in_a_day = genesis_file(tmp_path, timestamp=hex(int(time.time()) + 86_400))
    with network(shell, "--nodes", "1", *in_a_day, block_time=1) as cluster:
        sent = cluster.json("send", "--to", "1", "--wait", "none")["hash"]
        for question in (("stalled",), ("not-finalized",), ("pending", sent)):
            answer = cluster.json("why", *question)
            assert "the timestamp of #0 is ahead of the nodes' clocks" in answer["answer"]
            assert not answer["well"]


def test_a_stop_shows_on_a_chain_that_begins_above_block_0_and_long_ago(shell, tmp_path):
    with network(shell, "--nodes", "2", *genesis_file(tmp_path, number="0x64")) as cluster:
        wait_until(lambda: cluster.clients[0].block_number() > 100, 30, "a block")
        cluster.json("partition", "n0", "/", "n1")
        wait_until(lambda: cluster.json("why")["pace"] == "stopped", 20, "why says that blocks have stopped")
