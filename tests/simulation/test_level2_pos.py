"""Whole nodes under virtual time with engine pos: finality that lags, branches, reorganisations, restarts."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from evmesh.network.faults.vocabulary import FaultAction, Plan
from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.choosing import chosen_scenario
from evmesh.network.simulator.runs import run
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.simulator.traffic import FEES, Traffic
from evmesh.network.wallet import build
from evmesh.node import node as node_module
from evmesh.node.consensus import sending
from evmesh.node.consensus.engine import SendDecided, SendStored
from evmesh.node.consensus.pos import core, range_sync
from evmesh.node.consensus.pos.exchange import WaitingBlocks
from evmesh.node.consensus.pos.messages import decode
from evmesh.node.pool_follows import follow_head
from evmesh.node.types import transactions
from evmesh.node.types.transactions import Transaction

TOPIC = "0x" + "42".rjust(64, "0")
LOGGING = bytes.fromhex("60425f5fa100")
"""Creation code that logs one topic and leaves no code behind."""


def _simulation(seed: int, nodes: int = 4, **options: Any) -> Simulation:
    return Simulation(seed, blueprint=make_blueprint(seed, nodes, engine="pos"), **options)


def _finalized(simulation: Simulation) -> list[int]:
    return [node.chain.finalized.number for node in simulation.nodes.values()]


def _one_head(simulation: Simulation) -> bool:
    return len({node.chain.head.hash for node in simulation.nodes.values()}) == 1


def _nobody_convicted(simulation: Simulation) -> bool:
    return not any(node.driver.inspect()["evidence"] for node in simulation.nodes.values())


def _send(simulation: Simulation, name: str, account: int, nonce: int) -> Transaction:
    sender = simulation.blueprint.accounts[account]
    tx = build(sender, simulation.blueprint.genesis.chain_id, nonce, FEES, 100_000, None, data=LOGGING)
    simulation.submit(name, tx)
    return tx


def test_blocks_come_each_slot_and_are_final_within_eight_seconds() -> None:
    with _simulation(1) as simulation:
        simulation.start()
        assert simulation.run_until_height(10)
        tx = _send(simulation, "n2", 9, 0)
        tx_hash = "0x" + tx.hash.hex()
        chain = simulation.nodes["n0"].chain
        assert simulation.run_until(lambda: chain.transaction_location(tx.hash) is not None, 2_000)
        receipt = simulation.rpc("n0", "eth_getTransactionReceipt", tx_hash)
        number = int(receipt["blockNumber"], 16)
        assert simulation.run_until(lambda: min(_finalized(simulation)) >= number, 8_000)
        tags = [
            int(simulation.rpc("n1", "eth_getBlockByNumber", tag, False)["number"], 16)
            for tag in ("finalized", "safe", "latest")
        ]
        assert tags == sorted(tags)
        assert tags[0] < tags[2], "the head is not final at once, and nothing says so"
        simulation.check_same_chains()


def test_what_a_losing_branch_held_is_told_as_removed_and_comes_again() -> None:
    with _simulation(2) as simulation:
        simulation.start()
        assert simulation.run_until_height(6)
        names = simulation.names
        filter_id = simulation.rpc("n0", "eth_newFilter", {"topics": [TOPIC]})
        simulation.partition(["n0"], names[1:])
        tx = _send(simulation, "n0", 3, 0)
        tx_hash = "0x" + tx.hash.hex()
        node = simulation.nodes["n0"]
        assert simulation.run_until(lambda: node.chain.transaction_location(tx.hash) is not None, 40_000)
        lost = simulation.rpc("n0", "eth_getTransactionReceipt", tx_hash)
        simulation.run_for(1_000)
        height = simulation.height("n0")
        assert simulation.run_until_height(height + 2, names=names[1:])
        simulation.heal()
        assert simulation.run_until(lambda: _one_head(simulation), 8_000)
        assert simulation.nodes["n1"].chain.block_by_hash(bytes.fromhex(lost["blockHash"][2:])) is None or (
            simulation.nodes["n1"].chain.canonical_hash(int(lost["blockNumber"], 16)).hex() != lost["blockHash"][2:]
        )
        assert simulation.run_until(
            lambda: all(one.chain.transaction_location(tx.hash) for one in simulation.nodes.values()), 8_000
        )
        again = simulation.rpc("n3", "eth_getTransactionReceipt", tx_hash)
        assert again["blockHash"] != lost["blockHash"]
        logs = simulation.rpc("n0", "eth_getFilterChanges", filter_id)
        told = [(log["removed"], log["blockHash"]) for log in logs if log["transactionHash"] == tx_hash]
        assert told == [(False, lost["blockHash"]), (True, lost["blockHash"]), (False, again["blockHash"])]
        found = simulation.rpc("n0", "eth_getLogs", {"fromBlock": "0x0", "toBlock": "latest", "topics": [TOPIC]})
        assert [log["blockHash"] for log in found] == [again["blockHash"]]
        assert simulation.run_until(lambda: min(_finalized(simulation)) > int(again["blockNumber"], 16), 12_000)
        assert _nobody_convicted(simulation)
        simulation.check_same_chains()


def test_a_reverted_transaction_survives_the_crash_of_the_only_node_that_has_it() -> None:
    with _simulation(2) as simulation:
        simulation.start()
        assert simulation.run_until_height(6)
        simulation.partition(["n0"], simulation.names[1:])
        tx = _send(simulation, "n0", 3, 0)
        assert simulation.run_until(lambda: simulation.is_included(tx.hash), 40_000)
        simulation.crash("n0")
        simulation.start("n0")  # drops the record of the transaction, which is in a block
        simulation.run_for(3_000)
        simulation.heal()
        assert simulation.run_until(lambda: tx.hash in simulation.nodes["n0"].pool, 20_000)
        simulation.crash("n0")
        simulation.run_for(3_000)
        assert not simulation.is_included(tx.hash)
        simulation.start("n0")
        assert simulation.run_until(lambda: bool(simulation.nodes["n1"].chain.transaction_location(tx.hash)), 20_000)


def test_halves_finalize_nothing_and_converge_when_healed() -> None:
    with _simulation(3) as simulation:
        simulation.start()
        Traffic(simulation, per_second=5)
        assert simulation.run_until_height(8)
        simulation.partition(["n0", "n1"], ["n2", "n3"])
        simulation.run_for(5_000)
        before = _finalized(simulation)
        simulation.run_for(20_000)
        assert _finalized(simulation) == before, "neither half has two thirds"
        heads = lambda: {node.chain.head.hash for node in simulation.nodes.values()}  # noqa: E731
        assert simulation.run_until(lambda: len(heads()) == 2, 2_000), "each half has one head"
        simulation.heal()
        simulation.run_for(12_000)
        assert min(_finalized(simulation)) > max(before) + 5
        assert simulation.run_until(lambda: _one_head(simulation), 1_000)
        assert _nobody_convicted(simulation)
        simulation.check_same_chains()


@pytest.mark.campaign
def test_a_node_that_dies_among_branches_comes_back_with_them() -> None:
    with _simulation(4) as simulation:
        simulation.start()
        Traffic(simulation, per_second=5)
        assert simulation.run_until_height(8)
        simulation.partition(["n0", "n1"], ["n2", "n3"])
        simulation.run_for(10_000)
        head = simulation.nodes["n0"].chain.head
        finalized = simulation.nodes["n0"].chain.finalized.number
        assert head.number > finalized + 5
        for name in ("n0", "n2"):
            simulation.cut_power(name)
        simulation.run_for(100)
        simulation.start("n0", "n2")
        assert simulation.run_until(lambda: "n0" in simulation.nodes, 1_000)
        chain = simulation.nodes["n0"].chain
        assert chain.canonical_hash(head.number) == head.hash
        assert len(chain.above_finalized()) >= head.number - finalized
        simulation.heal()
        simulation.run_for(15_000)
        assert simulation.run_until(lambda: _one_head(simulation), 1_000)
        assert min(_finalized(simulation)) > head.number
        assert _nobody_convicted(simulation)
        simulation.check_same_chains()


@pytest.mark.parametrize("seed", [5, pytest.param(6, marks=pytest.mark.campaign)])
def test_power_cuts_at_any_moment_never_make_a_key_contradict_itself(seed: int) -> None:
    with _simulation(seed) as simulation:
        simulation.start()
        Traffic(simulation, per_second=5)
        for turn in range(16):
            simulation.run_for(1_130 + 97 * turn)
            name = simulation.names[turn % 4]
            simulation.cut_power(name)
            simulation.run_for(60)
            simulation.start(name)
        simulation.run_for(12_000)
        assert simulation.run_until(lambda: _one_head(simulation), 1_000)
        assert _nobody_convicted(simulation)
        assert min(_finalized(simulation)) >= 10
        simulation.check_same_chains()


@pytest.mark.campaign
def test_a_node_that_comes_late_catches_up_and_follows() -> None:
    with _simulation(7) as simulation:
        simulation.start("n0", "n1", "n2")
        Traffic(simulation, per_second=5)
        assert simulation.run_until_height(70, timeout_ms=120_000, names=["n0", "n1", "n2"])
        simulation.start("n3")
        assert simulation.run_until(lambda: "n3" in simulation.nodes and _one_head(simulation), 10_000)
        simulation.run_for(10_000)
        assert min(_finalized(simulation)) > 70
        assert _nobody_convicted(simulation)
        simulation.check_same_chains()


@pytest.mark.campaign
def test_minutes_without_two_thirds_then_finality_returns() -> None:
    with _simulation(8) as simulation:
        simulation.start()
        assert simulation.run_until_height(6)
        simulation.crash("n2")
        simulation.crash("n3")
        simulation.run_for(120_000)
        stood = max(_finalized(simulation))
        simulation.start("n2", "n3")
        simulation.run_for(10_000)
        assert min(_finalized(simulation)) > stood + 50
        assert simulation.run_until(lambda: _one_head(simulation), 1_000)
        simulation.check_same_chains()


def test_blocks_that_wait_for_finality_keep_their_transactions_only_on_disk() -> None:
    def in_memory(name: str) -> int:
        blocks = simulation.nodes[name].driver.engine.tree.blocks.values()
        return sum(len(block.signed.block.transactions) for block in blocks if block.signed)

    with _simulation(4) as simulation:
        simulation.start()
        assert simulation.run_until_height(8)
        simulation.partition(["n0", "n1"], ["n2", "n3"])
        sent = {name: _send(simulation, name, account, 0) for account, name in enumerate(["n0", "n2"])}
        places = lambda: [simulation.nodes[name].chain.transaction_location(sent[name].hash) for name in sent]  # noqa: E731
        assert simulation.run_until(lambda: all(places()), 20_000)
        blocks = {name: block_hash for name, (block_hash, _) in zip(sent, places(), strict=True)}
        assert in_memory("n0") == in_memory("n2") == 0
        simulation.cut_power("n0")
        simulation.run_for(100)
        simulation.start("n0")
        simulation.run_for(1_000)
        assert not any(block.transactions for block, _ in simulation.nodes["n0"].chain.above_finalized())
        simulation.heal()
        assert simulation.run_until(lambda: _one_head(simulation), 5_000)
        for name, other in (("n0", "n2"), ("n2", "n0")):
            assert simulation.nodes[other].chain.block_by_hash(blocks[name]).transactions == (sent[name],)


@pytest.mark.parametrize("together", [3, 2], ids=["one is away", "halves"])
@pytest.mark.parametrize("room", [1, 12_000], ids=["one block", "ten blocks"])
def test_nodes_meet_again_if_few_blocks_fit_into_an_answer(
    together: int, room: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sending, "STORED_BYTES_MAX", room)
    monkeypatch.setattr(range_sync, "SMALL_ANSWER_BYTES", room // 8)
    with _simulation(2) as simulation:
        simulation.start()
        assert simulation.run_until_height(8)
        names = list(simulation.nodes)
        simulation.partition(names[:together], names[together:])
        simulation.run_for(60_000)
        highest = max(node.chain.head.number for node in simulation.nodes.values())
        simulation.heal()
        assert simulation.run_until(lambda: min(_finalized(simulation)) > highest, 40_000)
        simulation.check_same_chains()


def test_a_block_is_sent_without_decoding_and_waits_packed_for_its_parent(monkeypatch: pytest.MonkeyPatch) -> None:
    with _simulation(1) as simulation:
        simulation.start()
        assert simulation.run_until_height(2)
        node, tx = simulation.nodes["n0"], _send(simulation, "n0", 0, 0)
        assert simulation.run_until_height(8)
        block = node.chain.block_by_hash(node.chain.transaction_location(tx.hash)[0])
        node.chain.store.forget(block.hash)
        sent = []
        monkeypatch.setattr(node.switch, "send", lambda peer, topic, payload: sent.append(payload))
        with monkeypatch.context() as patch:
            patch.setattr(transactions, "from_block_item", lambda item: pytest.fail("it decodes"))
            node.driver.sender.send_stored(SendStored(b"peer", (block.hash,)))
        waiting = WaitingBlocks()
        waiting.add(decode(*sent), b"peer")
        ((signed, _),) = waiting.children_of(block.header.parent_hash)
        assert signed.block.is_packed
        assert signed.block.transactions == (tx,)


@pytest.mark.parametrize(("room", "count"), [(1, 1), (10**6, 4)])
def test_an_answer_has_only_the_blocks_that_fit(room: int, count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    with _simulation(1) as simulation:
        simulation.start()
        assert simulation.run_until_height(6)
        node, sent = simulation.nodes["n0"], []
        monkeypatch.setattr(sending, "STORED_BYTES_MAX", room)
        sender = node.driver.sender
        sender.shorten = lambda message, payload, peer: sent.append(message.block.number) or [peer]
        sender.send_decided(SendDecided(b"peer", 1, 4))
        sender.send_stored(SendStored(b"peer", tuple(map(node.chain.canonical_hash, range(1, 5)))))
        assert sent == [1, 2, 3, 4][:count] + [1, 2, 3, 4][-count:]
        monkeypatch.setattr(sending, "PAYLOAD_BYTES_MAX", 100)
        sender.send_decided(SendDecided(b"peer", 1, 4))
        assert len(sent) == 2 * count, "no frame has room for such a block"


def with_a_lone_branch(*more: FaultAction) -> Scenario:
    """n2 is cut off, and puts the transactions that it gets into blocks of its own."""
    plan = Plan((FaultAction(2000, "partition", ("n2",), {}, 30_000), *more))
    return chosen_scenario("pos", 2, 1, 4, None, plan)


def test_users_repeat_what_was_lost_with_a_branch() -> None:
    result = run(2, with_a_lone_branch(FaultAction(25_000, "lost-disk", ("n2",), {}, 27_000)))
    assert (result.violation, result.judged_progress) == (None, True)


def test_a_pool_that_does_not_take_back_reverted_transactions_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    assert run(2, with_a_lone_branch()).violation is None
    monkeypatch.setattr(
        node_module, "follow_head", lambda pool, chain, news: follow_head(pool, chain, replace(news, removed=()))
    )
    assert "transactions are in no chain" in str(run(2, with_a_lone_branch()).violation)


def test_only_those_who_ask_for_the_tree_pay_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    with Simulation(1, blueprint=make_blueprint(1, 4, engine="pos")) as simulation:
        simulation.start("n0", "n1")
        simulation.run_for(20_000)
        whole = simulation.rpc("n0", "evmesh_status")
        assert len(whole["consensus"].pop("tree")) == simulation.height("n0") + 1 > 1
        monkeypatch.delattr(core, "inspect_blocks")
        assert simulation.rpc("n0", "evmesh_status", False)["consensus"].keys() == whole["consensus"].keys()
        assert simulation.rpc("n0", "eth_syncing") is False
        assert simulation.rpc("n0", "evmesh_validators") == whole["validators"]
        assert simulation.rpc("n0", "evmesh_invariants")["holds"]
