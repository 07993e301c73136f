"""Whole nodes that send each other proposals without transactions."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.consensus import proposal_fields
from evmesh.node.consensus.bft import messages as bft
from evmesh.node.consensus.pos import messages as pos
from evmesh.node.consensus.sending import LARGE_TOPIC
from evmesh.node.node import MakeSwitch, Node
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.requests import RequestRefused
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.verdict import VerdictKind
from evmesh.node.p2p.wire import PAYLOAD_BYTES_MAX
from evmesh.node.primitives import rlp
from evmesh.node.protocols import compact_blocks
from evmesh.node.protocols.compact_blocks import (
    COMPACT,
    MISSING,
    TRANSACTIONS_MAX,
    TRANSACTIONS_MIN,
    TRIES,
    CompactBlocks,
)
from tests.builders import FALSE_BODIES

COUNT = 2 * TRANSACTIONS_MIN


class Network(Simulation):
    """Four nodes. Notes which proposals travel whole, and which transactions are asked for."""

    def __init__(self, engine: str, old: str = "", dev: bool = False) -> None:
        super().__init__(3, blueprint=make_blueprint(3, engine=engine, dev=dev))
        self.old = old
        self.whole: list[str] = []
        """The receivers."""
        self.asked: list[int] = []
        """The number of transactions."""
        self.on_compact: Callable[[str, Any], Any] = lambda name, compact: compact
        """Changes what a node gets."""
        self.on_answer: Callable[[bytes], bytes] = lambda answer: answer
        """Changes the answer to a request for missing transactions."""
        self.start()
        if dev:
            self.run_for(2000)
        else:
            assert self.run_until_height(2)
        for name, node in self.nodes.items():
            self._watch(name, node)

    def make_switch(self, name: str) -> MakeSwitch:
        """The hello of an old node does not mention compact proposals."""
        if name != self.old:
            return Switch

        def make(config: Any, identity: Any, runtime: Any, log: Any, hello: Any, check: Any) -> Switch:
            def older() -> dict[str, Any]:
                return {key: value for key, value in hello().items() if key != COMPACT}

            return Switch(config, identity, runtime, log, older, check)

        return make

    def _watch(self, name: str, node: Node) -> None:
        for peer in node.switch._peer_set.live.values():

            def put_topic(topic: str, encoded: bytes, to: str = peer.name, send: Any = peer.outbox.put_topic) -> None:
                if topic == LARGE_TOPIC and len(encoded) > COUNT * 100:
                    self.whole.append(to)
                send(topic, encoded)

            peer.outbox.put_topic = put_topic  # type: ignore[method-assign]
        compact = node._compact
        assert compact is not None
        serve, complete = compact._serve, compact._complete

        async def served(peer: NodeId, payload: bytes) -> bytes:
            self.asked.append((len(payload) - 20) // 4)
            return self.on_answer(await serve(peer, payload))

        node.switch.requests._servers[MISSING] = served
        compact._complete = lambda given: complete(self.on_compact(name, given))  # type: ignore[method-assign]

    def load(self, count: int = COUNT, data: bytes = b"", first_nonce: int = 0) -> None:
        """Fill the next block with transfers that all pools have."""
        accounts, chain_id = self.blueprint.accounts, self.blueprint.genesis.chain_id
        assert self.run_until_height(self.height("n0") + 1)
        for nonce in range(first_nonce, first_nonce + count):
            gas = 21_000 + 10 * len(data)
            tx = build(accounts[0], chain_id, nonce, Fees(10**12, 10**9), gas, accounts[1].address, 1, data)
            self.submit("n0", tx)
        assert self.world.run_until(lambda: all(len(node.pool) == count for node in self.nodes.values()), 600)

    def all_have_it(self, within_ms: int = 1500) -> bool:
        """Whether all nodes get the block."""
        return self.world.run_until(lambda: not any(len(node.pool) for node in self.nodes.values()), within_ms)


@pytest.fixture(params=["bft", "pos"])
def engine(request: pytest.FixtureRequest) -> str:
    return str(request.param)


def test_a_block_is_put_together_from_the_pool(engine: str) -> None:
    with Network(engine) as network:
        network.load()
        assert network.all_have_it()
        assert (network.whole, network.asked) == ([], [])
        network.check_same_chains()


def test_a_few_large_transactions_are_named_too(engine: str) -> None:
    with Network(engine) as network:
        network.load(2, bytes(20_000))
        assert network.all_have_it()
        assert (network.whole, network.asked) == ([], [])


def test_a_large_decision_of_a_development_chain_is_sent_whole() -> None:
    """Its only transaction is in no pool, so every peer would have to ask for it."""
    with Network("bft", dev=True) as network:
        account, chain_id = network.blueprint.accounts[0], network.blueprint.genesis.chain_id
        network.submit("n0", build(account, chain_id, 0, Fees(10**12, 10**9), 500_000, bytes(20), 1, bytes(40_000)))
        network.run_for(2000)
        assert (len(network.whole), network.asked) == (3, [])


def test_missing_transactions_are_fetched_in_one_request(engine: str) -> None:
    with Network(engine) as network:

        def forget(name: str, compact: Any) -> Any:
            if name == "n1":
                pool = network.nodes[name].pool
                for tx in pool.transactions()[3:10]:
                    pool.drop(tx.hash)
            return compact

        network.on_compact = forget
        network.load()
        assert network.all_have_it()
        assert network.whole == []
        assert network.asked == [7]
        network.check_same_chains()


FALSE_ANSWERS: dict[str, Callable[[list[Any]], bytes]] = {
    "no list": lambda wanted: rlp.encode(wanted[0]),
    "no transaction": lambda wanted: rlp.encode([wanted[0][:-1]]),
    "too many": lambda wanted: rlp.encode(wanted * 2),
}


@pytest.mark.parametrize("answer", FALSE_ANSWERS)
def test_a_false_answer_costs_score_and_the_node_gets_the_whole(engine: str, answer: str) -> None:
    with Network(engine) as network:
        liars: list[NodeId] = []

        def forget(name: str, compact: Any) -> Any:
            if name == "n1":
                pool = network.nodes[name].pool
                pool.drop(pool.transactions()[0].hash)
                liars.append(compact.peer)
            return compact

        network.on_compact = forget
        network.on_answer = lambda real: FALSE_ANSWERS[answer](rlp.decode(real))
        network.load()
        assert network.all_have_it()
        assert network.whole == ["n1"]
        scores = {peer.node_id: peer.score for peer in network.nodes["n1"].switch.peers()}
        assert scores.pop(liars[0]) < 0 <= min(scores.values())
        network.check_same_chains()


def test_a_node_asks_a_peer_for_one_list_of_transactions_at_a_time(engine: str) -> None:
    """Else a peer could repeat a proposal without answering, and the node would keep a task for each copy."""
    with Network(engine) as network:

        def repeat(name: str, compact: Any) -> Any:
            if name == "n1":
                node: Any = network.nodes[name]
                node.pool.drop(node.pool.transactions()[0].hash)
                CompactBlocks._complete(node._compact, compact)
            return compact

        network.on_compact = repeat
        network.load()
        assert network.all_have_it()
        assert network.asked == [1]


def test_a_node_that_cannot_complete_it_gets_the_whole(engine: str) -> None:
    with Network(engine) as network:
        # the list of a liar, or two transactions with the same short id
        network.on_compact = lambda name, compact: replace(compact, ids=compact.ids[::-1]) if name == "n1" else compact
        network.load()
        assert network.all_have_it()
        assert network.whole == ["n1"]
        network.check_same_chains()


@pytest.mark.parametrize("change", ["an ommer", "a withdrawal", "no list of withdrawals"])
def test_a_compact_proposal_with_another_body_does_not_spoil_the_real_one(engine: str, change: str) -> None:
    def lie(name: str, compact: Any) -> Any:
        message = replace(compact.message, block=FALSE_BODIES[change](compact.message.block))
        return replace(compact, message=message) if name == "n1" else compact

    with Network(engine) as network:
        network.on_compact = lie
        network.load()
        assert network.all_have_it()
        assert network.whole == ["n1"]
        network.check_same_chains()


def test_an_old_node_gets_the_whole(engine: str) -> None:
    with Network(engine, old="n2") as network:
        network.load()
        assert network.all_have_it()
        assert network.whole == ["n2"]


def test_another_node_helps_where_the_link_is_cut_meanwhile(engine: str) -> None:
    with Network(engine) as network:

        def cut(name: str, compact: Any) -> Any:
            if name == "n1" and not network.world.policy.cuts:
                network.nodes[name].pool.drop(network.nodes[name].pool.transactions()[0].hash)
                sender = next(one for one, node in network.nodes.items() if node.switch.node_id == compact.peer)
                network.partition([sender], ["n1"])
            return compact

        network.on_compact = cut
        network.load()
        assert network.all_have_it(4000)
        assert network.world.policy.cuts


class Stranger:
    """Sends n0 what an honest peer has sent it, and changes of it."""

    def __init__(self, network: Network) -> None:
        self.network, self.node = network, network.nodes["n0"]
        self.looked: list[Any] = []
        seen: list[bytes] = []
        gossip = self.node.switch.gossip
        on_direct = gossip.on_direct
        gossip.on_direct = lambda peer, direct: (  # type: ignore[method-assign]
            seen.append(direct.payload) if direct.topic == COMPACT else None,
            on_direct(peer, direct),
        )
        network.load()
        assert network.world.run_until(lambda: bool(seen), 1500)
        self.parts = [rlp.decode_string(item) for item in rlp.split_list(seen[0], 4)]
        self.node._compact._complete = self.looked.append  # type: ignore[method-assign, union-attr]
        self.peer = self.node.switch.peer_ids()[0]

    def send(self, *parts: bytes) -> VerdictKind:
        """How n0 judges a compact proposal."""
        handler: Any = self.node.switch.gossip._handlers[COMPACT]
        kind = self.network.world.run(handler(self.peer, rlp.encode(parts)), on="n0").kind
        assert isinstance(kind, VerdictKind)
        return kind


def test_a_proposal_is_checked_before_its_transactions_are_looked_for(engine: str) -> None:
    with Network(engine) as network:
        stranger = Stranger(network)
        published, name, hollow, ids = stranger.parts
        forged = bytearray(hollow)
        forged[len(forged) // 2] ^= 1  # in the header's bloom filter
        for parts in (
            [b"x"],
            [published, name, hollow, ids[1:]],
            [published, name[1:], hollow, ids],
            [published, name, hollow, bytes(8 * TRANSACTIONS_MAX + 8)],
            [published, name, bytes(forged), ids],
        ):
            assert stranger.send(*parts) is VerdictKind.REJECT
        assert not stranger.looked


def test_a_message_without_a_block_is_no_compact_proposal(engine: str) -> None:
    """Anybody can make a status: it has no signature."""
    with Network(engine) as network:
        sender, receiver = network.nodes["n1"].switch, network.nodes["n0"].switch
        status = bft.Status(3, 0, 0, -1) if engine == "bft" else pos.GetBlocksByRange(1, 1)
        compact = rlp.encode((0, bytes(20), status.encode(), b""))

        async def send() -> None:
            sender.send(receiver.node_id, COMPACT, compact)

        network.world.run(send(), on="n1")
        network.run_for(100)
        assert network.nodes["n0"].driver.inspect()["refusedMessages"]["malformed"] == 1
        assert network.run_until_height(network.height("n0") + 2)
        network.check_same_chains()


def test_a_peer_has_few_tries(engine: str) -> None:
    with Network(engine) as network:
        stranger = Stranger(network)

        driver: Any = stranger.node.driver
        driver.judge_hollow = lambda peer, payload, then: then(None)
        for _ in range(2 * TRIES.burst):
            assert stranger.send(*stranger.parts) is VerdictKind.IGNORE
        assert len(stranger.looked) <= TRIES.burst


def test_a_short_list_cannot_make_a_node_hash_without_limit(engine: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """8 bytes name a transaction of any size, and a list can name it many times."""
    hashed: list[int] = []

    def has_its_body(block: Any) -> bool:
        hashed.append(sum(len(tx.encode()) for tx in block.transactions))
        return proposal_fields.has_its_body(block)

    def repeat(name: str, compact: Any) -> Any:
        if name == "n1":
            node: Any = network.nodes[name]
            for _ in range(TRIES.burst):
                CompactBlocks._complete(node._compact, replace(compact, ids=compact.ids * 50))
        return compact

    monkeypatch.setattr(compact_blocks, "has_its_body", has_its_body)
    with Network(engine) as network:
        network.on_compact = repeat
        network.load(2, bytes(20_000))
        assert network.all_have_it()
        network.check_same_chains()
    assert PAYLOAD_BYTES_MAX // 2 < sum(size for size in hashed if size > 50_000) <= PAYLOAD_BYTES_MAX


@pytest.mark.parametrize(
    ("engine", "limit"),
    [("bft", "consensus.bft.claims.MESSAGE_BYTES_MAX"), ("pos", "consensus.driver.PAYLOAD_BYTES_MAX")],
)
def test_a_completed_proposal_must_be_no_longer_than_a_whole_one_may_be(
    engine: str, limit: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else the node would forward a message for which its peers penalise it."""
    with Network(engine) as network:
        completed: list[Any] = []
        for node in network.nodes.values():
            monkeypatch.setattr(node.driver, "on_synced_block", lambda peer, message: completed.append(message))
        named: list[Any] = []
        network.on_compact = lambda name, compact: named.append(compact) or compact
        monkeypatch.setattr(f"evmesh.node.{limit}", 30_000)
        network.load(2, bytes(20_000))
        assert network.world.run_until(lambda: len(named) == 3, 1500)
        assert not completed


def test_transactions_are_sent_to_each_peer_once() -> None:
    with Network("bft") as network:
        network.load()
        assert network.all_have_it()
        sender = next(node._compact for node in network.nodes.values() if node._compact and node._compact._sent)
        name, sent = next(iter(sender._sent.items()))

        def ask(peer: int, payload: bytes) -> bytes:
            answer = sender._serve(NodeId(bytes([peer]) * 32), payload)
            return network.world.run(answer)  # type: ignore[no-any-return]

        assert ask(1, name + bytes([0, 0, 0, 1, 0, 0, 0, 4])) == rlp.encode(
            [sent.transactions[1], sent.transactions[4]]
        )
        for peer, payload in (
            (1, name + bytes([0, 0, 0, 1])),  # for the second time
            (2, name + bytes([0, 0, 0, 4, 0, 0, 0, 1])),
            (3, name + bytes([0, 0, 0, COUNT])),
            (4, name),
            (5, bytes(24)),
        ):
            with pytest.raises(RequestRefused):
                ask(peer, payload)


def test_a_new_proposal_displaces_those_that_sync_can_serve() -> None:
    with Network("bft") as network:
        for turn in range(8):  # more than there are proposers
            network.load(first_nonce=turn * COUNT)
            assert network.all_have_it()
            assert network.run_until_height(network.height("n0") + 1)
        kept = [len(node._compact._sent) for node in network.nodes.values() if node._compact]
        assert max(kept) == 1
