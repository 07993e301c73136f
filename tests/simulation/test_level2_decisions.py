"""Development networks of whole nodes: users change the state and return, while nodes crash and links fail."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from evmesh.network.faults.link_policy import LinkCondition
from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.chain import order_queue
from evmesh.node.chain.feed import NewHead
from evmesh.node.primitives.scalars import GWEI, Address
from evmesh.node.protocols.orders import ORDER_BYTES_MAX, ORDERS
from evmesh.node.protocols.transaction_messages import BATCH
from evmesh.node.types.decisions import ORDER_ID_BYTES, Ordered, Write
from evmesh.node.types.operations import SetCode
from evmesh.node.types.transactions import Transaction

SOMEBODY = "0x" + "ab" * 20
FEES = Fees(100 * GWEI, GWEI)


def payment(simulation: Simulation, sender: int, nonce: int) -> Transaction:
    accounts, chain_id = simulation.blueprint.accounts, simulation.blueprint.genesis.chain_id
    return build(accounts[sender], chain_id, nonce, FEES, 210_000, accounts[9].address, 1)


def pay(simulation: Simulation, name: str, sender: int, nonce: int) -> None:
    """Answered when it is in a block."""
    raw = payment(simulation, sender, nonce).encode()
    paid = simulation.rpc(name, "eth_sendRawTransaction", "0x" + raw.hex())
    assert simulation.rpc(name, "eth_getTransactionReceipt", paid)["status"] == "0x1"


def agree(simulation: Simulation) -> bool:
    places = {(node.ledger.head.hash, node.ledger.position, node.chain.head.hash) for node in simulation.nodes.values()}
    return len(simulation.nodes) == len(simulation.names) and len(places) == 1


def one_run(seed: int) -> str:
    links = LinkCondition(delay_ms=5, jitter_ms=20)
    with Simulation(seed, blueprint=make_blueprint(seed, dev=True), links=links) as simulation:
        simulation.start()
        assert simulation.run_until(lambda: agree(simulation))
        simulation.run_for(2_000)
        assert simulation.height("n0") == 0, "without work there are no blocks"
        mark = simulation.rpc("n0", "evm_snapshot")
        pay(simulation, "n1", 0, 0)

        simulation.crash("n3")
        simulation.rpc("n0", "anvil_setBalance", SOMEBODY, "0x7")
        pay(simulation, "n2", 1, 0)
        assert simulation.rpc("n1", "evm_revert", mark)
        assert simulation.height("n1") == 0
        assert simulation.run_until(lambda: simulation.height("n2") == 0)
        simulation.start("n3")
        pay(simulation, "n2", 0, 0)  # the same transaction again
        assert simulation.run_until(lambda: simulation.height("n0") == 1)

        simulation.partition(["n0", "n1"], ["n2", "n3"])
        simulation.submit("n0", payment(simulation, 2, 0))
        simulation.run_for(3_000)
        assert simulation.height("n0") == 1, "half of the votes decide nothing"
        simulation.heal()
        assert simulation.run_until(lambda: simulation.height("n0") == 2)

        simulation.cut_power("n1")
        simulation.start("n1")
        simulation.rpc("n2", "anvil_mine", "0x28")
        assert simulation.run_until(lambda: agree(simulation) and simulation.height("n1") == 42)
        assert simulation.rpc("n3", "eth_getBalance", SOMEBODY, "latest") == "0x0"
        assert min(simulation.judge.finalized().values()) == simulation.nodes["n0"].ledger.head.number > 8
        return str(simulation.trace.hash)


@pytest.mark.parametrize("seed", range(3))
def test_all_nodes_agree_after_returns_and_faults(seed: int) -> None:
    assert one_run(seed) == one_run(seed)


@pytest.fixture
def at_intervals() -> Iterator[Simulation]:
    """Four nodes that make a block each second, and none for a transaction."""
    with Simulation(1, blueprint=make_blueprint(1, dev=True), links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        assert simulation.run_until(lambda: agree(simulation))
        simulation.rpc("n0", "evm_setAutomine", False)
        simulation.rpc("n0", "anvil_setIntervalMining", 1)
        assert simulation.run_until(lambda: simulation.height("n0") == 2)
        yield simulation


def test_transactions_for_a_block_at_an_interval_travel_in_few_batches(at_intervals: Simulation) -> None:
    node, topics, left = at_intervals.nodes["n1"], [], []
    send = node.switch.send
    node.switch.send = lambda peer, topic, payload: topics.append(topic) or send(peer, topic, payload)
    node.chain.feed.subscribe(lambda news: left.append(len(node.pool)), NewHead)
    for nonce in range(300):
        at_intervals.submit("n1", payment(at_intervals, 0, nonce))
        at_intervals.run_for(10)
    assert topics.count(BATCH) <= 3 * 3 * 25, "three peers, three seconds"
    assert len(left) >= 2
    assert max(left) <= 4, "only those that came while the nodes voted"


def test_a_dropped_transaction_does_not_leave_with_the_next_batch(at_intervals: Simulation) -> None:
    for nonce in range(2):  # the second one waits for the next batch
        at_intervals.submit("n1", payment(at_intervals, 0, nonce))
        at_intervals.run_for(1)
    at_intervals.rpc("n1", "anvil_dropAllTransactions")
    at_intervals.run_for(300)
    assert [len(node.pool) for node in at_intervals.nodes.values()] == [0] * 4


def test_an_ordered_block_has_the_transactions_that_gossip_has_not_brought_yet(at_intervals: Simulation) -> None:
    for nonce in range(130):
        at_intervals.submit("n1", payment(at_intervals, 0, nonce))
        at_intervals.run_for(nonce % 2)
    at_intervals.rpc("n1", "evm_mine")
    assert at_intervals.height("n1") == 3
    assert not len(at_intervals.nodes["n1"].pool)


def test_an_order_for_a_block_is_not_too_large_for_the_peers(at_intervals: Simulation) -> None:
    accounts, chain_id = at_intervals.blueprint.accounts, at_intervals.blueprint.genesis.chain_id
    at_intervals.rpc("n1", "anvil_setIntervalMining", 0)
    for nonce in range(40):
        tx = build(accounts[0], chain_id, nonce, FEES, 9_000_000, accounts[9].address, 0, bytes(120_000))
        at_intervals.rpc("n1", "eth_sendRawTransaction", "0x" + tx.encode().hex())
    before = at_intervals.height("n1")
    at_intervals.rpc("n1", "evm_mine")
    assert at_intervals.rpc("n1", "eth_getBlockByNumber", hex(before + 1), False)["transactions"]
    assert all(peer.score >= 0 for node in at_intervals.nodes.values() for peer in node.switch.peers())


def test_work_that_a_decision_has_done_starts_no_further_one(at_intervals: Simulation) -> None:
    """The interval can end on a node while that node stores the block that another node's interval has caused."""
    node = at_intervals.nodes["n1"]
    store = node.ledger.forkchoice_updated

    async def interval_ends_meanwhile(*arguments: Any) -> None:
        node.driver.pool_has_work()
        await store(*arguments)

    node.ledger.forkchoice_updated = interval_ends_meanwhile
    node.ledger.queue.on_added = lambda ordered, own: None  # so that the proposal starts the height
    at_intervals.run_for(300)
    at_intervals.rpc("n0", "evm_mine")
    at_intervals.run_for(100)
    assert not node.driver.engine.machine.started


def test_an_old_order_of_a_node_that_was_cut_off_is_not_executed_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """The node repeats the order before it has caught up, and the others have made many decisions since."""
    monkeypatch.setattr(order_queue, "DONE_KEPT", 4)
    with Simulation(1, blueprint=make_blueprint(1, dev=True), links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        simulation.run_for(2_000)
        simulation.begin("n0", simulation.ask("n0", "anvil_setBalance", SOMEBODY, "0x1"))
        assert simulation.run_until(lambda: len(simulation.nodes["n3"].ledger.queue) == 1)
        simulation.partition(["n3"], ["n0", "n1", "n2"])
        simulation.run_for(9_000)
        for balance in range(2, 10):
            simulation.rpc("n0", "anvil_setBalance", SOMEBODY, hex(balance))
        simulation.restart("n0")
        for name in ("n0", "n1", "n2"):
            simulation.world.policy.change(name, "n3", delay_ms=600)
        simulation.heal()
        simulation.run_for(15_000)
        assert agree(simulation)
        assert simulation.rpc("n0", "eth_getBalance", SOMEBODY, "latest") == "0x9"


@pytest.mark.parametrize("method", ["anvil_dropTransaction", "anvil_dropAllTransactions"])
def test_a_dropped_transaction_stays_dropped_after_a_restart(method: str) -> None:
    with Simulation(1, blueprint=make_blueprint(1, dev=True)) as simulation:
        simulation.start()
        simulation.run_for(2_000)
        simulation.rpc("n0", "evm_setAutomine", False)
        dropped = simulation.rpc("n0", "eth_sendRawTransaction", "0x" + payment(simulation, 0, 0).encode().hex())
        simulation.rpc("n0", method, *([dropped] if method == "anvil_dropTransaction" else []))
        kept = payment(simulation, 1, 0)
        simulation.rpc("n0", "eth_sendRawTransaction", "0x" + kept.encode().hex())
        simulation.restart("n0")
        simulation.run_for(4_000)
        for node in simulation.nodes.values():
            assert [tx.hash for tx in node.pool.transactions()] == [kept.hash]


def test_a_peer_cannot_fill_the_memory_with_orders(monkeypatch: pytest.MonkeyPatch) -> None:
    def write(number: int, codes: int = 1) -> bytes:
        operations = (SetCode(Address(bytes(20)), bytes(100_000)),) * codes
        return Ordered(bytes([number]) * ORDER_ID_BYTES, Write(operations)).encode()

    def send(*payloads: bytes) -> None:
        for payload in payloads:
            peer.switch.send(node.switch.node_id, ORDERS, payload)
        simulation.run_for(300)

    monkeypatch.setattr(order_queue, "RECEIVED_BYTES_MAX", 3 * len(write(0)))
    with Simulation(1, blueprint=make_blueprint(1, dev=True)) as simulation:
        simulation.start()
        simulation.run_for(2_000)
        node, peer = simulation.nodes["n0"], simulation.nodes["n1"]
        simulation.partition(["n0", "n1"], ["n2", "n3"])  # nothing is decided
        send(*map(write, range(5)))
        assert len(node.ledger.queue) == 3
        send(write(5, 1 + ORDER_BYTES_MAX // 100_000))
        assert min(other.score for other in node.switch.peers()) < 0
        simulation.heal()
        assert simulation.run_until(lambda: not node.ledger.queue)
        simulation.partition(["n0", "n1"], ["n2", "n3"])
        send(*map(write, range(6, 11)))
        assert len(node.ledger.queue) == 3, "decided orders make room"
