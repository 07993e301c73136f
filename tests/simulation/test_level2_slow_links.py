"""Whole nodes under virtual time, on links of 100 kB/s: nodes do not send again what is still on the way."""

from dataclasses import replace
from itertools import permutations

import pytest

from evmesh.network.faults.link_policy import LinkCondition
from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.network.load.workloads import FEES
from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import build
from evmesh.node.consensus.engine import SendDecided, SendStored
from evmesh.node.consensus.pos.messages import SignedBlock
from evmesh.node.consensus.sending import Sender
from evmesh.node.types.blobs import encode_wrapped
from evmesh.node.types.transactions import BLOB

RATE = 100_000


def send(simulation, blueprint, count, seconds, nodes):
    """Transactions of 1,100 bytes at a steady rate. Returns them."""
    accounts, sent = blueprint.accounts, []
    for step in range(1, 10 * seconds + 1):
        while len(sent) < count * step // (10 * seconds):
            nonce, sender = divmod(len(sent), len(accounts))
            tx = build(accounts[sender], blueprint.genesis.chain_id, nonce, FEES, 100_000, bytes(20), 1, b"\1" * 1000)
            simulation.submit(simulation.names[sender % nodes], tx)
            sent.append(tx)
        simulation.run_for(100)
    return sent


def test_a_burst_is_in_all_chains_soon_after_the_links_have_carried_it():
    blueprint = make_blueprint(2, log_level="error")
    with Simulation(2, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        assert simulation.run_until_height(2)
        sent = send(simulation, blueprint, 1500, 2, nodes=4)  # 5 s on the busiest links
        simulation.run_for(12_000)
        for node in simulation.nodes.values():
            assert sum(node.chain.transaction_location(tx.hash) is not None for tx in sent) == len(sent)


@pytest.mark.parametrize(("count", "within_ms"), [(500, 9000), (1500, 21_000)])  # 5.5 and 16.5 s on one link
def test_a_node_catches_up_about_as_fast_as_its_links_allow_and_keeps_its_connections(count, within_ms):
    blueprint = make_blueprint(1, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        assert simulation.run_until_height(1)
        simulation.crash("n3")
        send(simulation, blueprint, count, 30, nodes=3)
        for other in simulation.names[:3]:
            simulation.world.policy.change(other, "n3", bandwidth_bytes_per_s=RATE)
        simulation.restart("n3")
        simulation.run_for(within_ms)
        assert simulation.height("n3") >= simulation.height("n0") - 1
        assert [peer.connected_ms > within_ms - 2000 for peer in simulation.nodes["n3"].switch.peers()] == [True] * 3


def test_a_peer_that_asks_again_gets_only_the_blocks_that_are_not_on_the_way(monkeypatch):
    blueprint = make_blueprint(1, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        send(simulation, blueprint, 100, 2, nodes=1)
        assert simulation.run_until_height(6)
        sender, peer, sent = simulation.nodes["n0"].driver.sender, simulation.nodes["n1"].switch.node_id, []
        monkeypatch.setattr(sender, "shorten", lambda message, payload, peer: sent.append(message.block.number) or ())
        for last in (4, 4, 5):
            sender.send_decided(SendDecided(peer, 1, last))
        assert sent == [1, 2, 3, 4, 5]
        simulation.run_for(100)
        sent.clear()
        sender.send_decided(SendDecided(peer, 1, 2))
        assert sent == [1, 2], "the blocks have arrived, so the peer may have dropped them"
        simulation.run_for(100)
        sent.clear()
        for first in (2, 1):
            sender.send_decided(SendDecided(peer, first, first + 4))
        assert sent == [2, 3, 4, 5, 6, 1, 2, 3, 4, 5], "the first answer may not connect to the peer's branch"
        simulation.crash("n1")
        simulation.run_for(100)
        assert peer not in sender._last_decided


def test_a_block_that_is_asked_for_again_comes_without_ancestors_and_only_after_the_first_answer(monkeypatch):
    blueprint = make_blueprint(1, engine="pos", log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        send(simulation, blueprint, 100, 2, nodes=1)
        assert simulation.run_until_height(6)
        node, peer, sent = simulation.nodes["n0"], simulation.nodes["n1"].switch.node_id, []
        sender, hashes = node.driver.sender, tuple(map(node.chain.canonical_hash, range(1, 6)))
        monkeypatch.setattr(sender, "shorten", lambda message, payload, peer: sent.append(message.block.number) or ())

        def answer(count):
            sent.clear()
            sender.send_stored(SendStored(peer, hashes[:count], frozenset(hashes[: count - 1])))
            return sent

        with monkeypatch.context() as patch:
            patch.setattr(node.switch, "is_congested", lambda peer: True)
            assert answer(4) == []
        assert answer(4) == [1, 2, 3, 4]
        assert answer(4) == []
        assert answer(5) == [5]
        simulation.run_for(100)
        assert answer(4) == [4], "the block has arrived, so the peer may have dropped it"
        simulation.crash("n1")
        simulation.restart("n1")
        assert simulation.run_until(lambda: peer not in node.switch.peer_ids())
        assert simulation.run_until(lambda: peer in node.switch.peer_ids())
        assert answer(4) == [1, 2, 3, 4], "the peer may have lost them in its restart"


def test_halves_of_a_pos_network_exchange_their_branches_with_few_copies(monkeypatch):
    sent, send_block = [], Sender._send

    def note(sender, peer, message, payload):
        is_sent = send_block(sender, peer, message, payload)
        if is_sent and isinstance(message, SignedBlock):
            sent.append((sender, peer, message.block.hash))
        return is_sent

    monkeypatch.setattr(Sender, "_send", note)
    blueprint = make_blueprint(1, engine="pos", log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        simulation.partition(["n0", "n1"], ["n2", "n3"])
        account, chain_id = blueprint.accounts[0], blueprint.genesis.chain_id
        for nonce in range(100):  # each branch needs 5 s on a link
            for value, name in enumerate(("n0", "n2")):
                simulation.submit(name, build(account, chain_id, nonce, FEES, 100_000, bytes(20), value, bytes(5000)))
            simulation.run_for(1000)
        simulation.heal()
        assert simulation.run_until(lambda: all(node.chain.finalized.number for node in simulation.nodes.values()))
        assert 100 < len(sent) < 1.5 * len(set(sent))


def test_no_hashes_are_announced_late_over_a_congested_link():
    blueprint = make_blueprint(3, block_time_ms=60_000, log_level="error")
    with Simulation(3, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        simulation.run_for(2000)
        sender, peer = simulation.nodes["n0"].switch, simulation.nodes["n1"].switch.node_id

        def bytes_sent():
            return next(one.bytes_out for one in sender.peers() if one.node_id == peer)

        before = bytes_sent()
        sent = send(simulation, blueprint, 400, 1, nodes=1)
        simulation.run_for(6000)
        assert len(simulation.nodes["n1"].pool) == len(sent)
        assert bytes_sent() - before < sum(len(tx.encode()) + 32 for tx in sent)


def test_a_block_that_the_links_cannot_carry_does_not_stop_the_chain():
    blueprint = make_blueprint(1, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        assert simulation.run_until_height(1)
        sender, chain_id = blueprint.accounts[0], blueprint.genesis.chain_id
        sent = [build(sender, chain_id, nonce, FEES, 1_100_000, bytes(20), 1, bytes(100_000)) for nonce in range(10)]
        for name, node in simulation.nodes.items():
            node.driver.sender.shorten = lambda message, payload, peer: ()  # as if the peers lacked the transactions
            for tx in sent:
                simulation.submit(name, tx)
        simulation.run_for(180_000)
        for node in simulation.nodes.values():
            assert node.chain.transaction_location(sent[-1].hash) is not None


def test_a_large_transaction_gets_into_a_block_although_each_height_takes_many_rounds():
    blueprint = make_blueprint(1, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5)) as simulation:
        simulation.start()
        assert simulation.run_until_height(1)
        for source, target in permutations(simulation.names, 2):
            simulation.world.policy.change(source, target, delay_ms=2000)
        simulation.run_for(10_000)
        tx = build(blueprint.accounts[0], blueprint.genesis.chain_id, 0, FEES, 1_400_000, bytes(20), 1, bytes(130_000))
        simulation.submit("n0", tx)
        assert simulation.world.run_until(lambda: simulation.nodes["n0"].chain.transaction_location(tx.hash), 200_000)


@pytest.mark.parametrize(
    ("blobs", "count", "lost_max"),
    [(3, 3, 0), (6, 1, 6)],  # a session with each peer, and another one if both sides dial
    ids=["later than the time for an answer", "later than the time for a frame"],
)
def test_blobs_that_take_long_on_a_link_get_into_a_block(blobs, count, lost_max):
    blueprint = make_blueprint(1, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        assert simulation.run_until_height(2)
        sidecar, sent, lost = constant_sidecar(*range(1, blobs + 1)), [], []
        simulation.nodes["n0"].switch.on_peer_down(lost.append)
        for sender in blueprint.accounts[:count]:
            tx = build(sender, blueprint.genesis.chain_id, 0, FEES, 21_000, bytes(20), 0)
            tx = replace(tx, type=BLOB, max_fee_per_blob_gas=10**9, blob_versioned_hashes=hashes_of(sidecar))
            sent.append(tx := tx.signed_by(sender.private_key))
            raw = encode_wrapped(tx.encode(), sidecar)
            simulation.begin("n0", simulation.ask("n0", "eth_sendRawTransaction", "0x" + raw.hex()))
        simulation.run_for(25_000)
        for node in simulation.nodes.values():
            assert all(node.chain.transaction_location(tx.hash) for tx in sent)
        assert len(lost) <= lost_max


@pytest.mark.parametrize(("count", "size", "within_ms"), [(1, 100_000, 10_000), (30, 24_000, 80_000)])
def test_large_orders_do_not_stop_a_development_chain(count, size, within_ms):
    blueprint = make_blueprint(1, dev=True, log_level="error")
    with Simulation(1, blueprint=blueprint, links=LinkCondition(delay_ms=5, bandwidth_bytes_per_s=RATE)) as simulation:
        simulation.start()
        simulation.run_for(3000)
        accounts = [f"0x{1000 + index:040x}" for index in range(count)]
        for account in accounts:
            simulation.begin("n1", simulation.ask("n1", "anvil_setCode", account, "0x" + "5b" * size))
        simulation.run_for(within_ms)
        assert [len(node.ledger.queue) for node in simulation.nodes.values()] == [0] * 4
        assert simulation.rpc("n3", "eth_getCode", accounts[-1]) == "0x" + "5b" * size


def test_a_large_order_that_was_lost_is_sent_again():
    with Simulation(1, blueprint=make_blueprint(1, dev=True, log_level="error")) as simulation:
        simulation.start()
        simulation.run_for(3000)
        simulation.partition(["n0", "n1", "n2"], ["n3"])
        simulation.run_for(10_000)
        account, code = "0x" + "ab" * 20, "0x" + "5b" * 250_000
        simulation.begin("n3", simulation.ask("n3", "anvil_setCode", account, code))
        simulation.run_for(1000)
        simulation.heal()
        simulation.run_for(10_000)
        assert simulation.rpc("n0", "eth_getCode", account) == code
