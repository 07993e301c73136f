"""A running node gets changed copies of its peers' messages, on every topic, and must keep running.

The tests of decoders cannot find a message whose parts are all valid but do not belong together.
CHANGED_MESSAGES_SEEDS sets the number of seeds.
"""

from __future__ import annotations

import os
import random
from contextlib import suppress
from dataclasses import replace
from typing import Any, get_args

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.consensus.refusals import Refusals
from evmesh.node.p2p.requests import RequestFailed
from evmesh.node.p2p.wire import Response, message_id
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address
from evmesh.node.protocols.compact_blocks import COMPACT, TRANSACTIONS_MIN
from evmesh.node.protocols.orders import ORDERS
from evmesh.node.protocols.serving import encode_range
from evmesh.node.types.blocks import Block
from evmesh.node.types.decisions import (
    ORDER_ID_BYTES,
    SETTINGS,
    Adopt,
    Change,
    Drop,
    Keep,
    KeptBlock,
    Mine,
    Order,
    Ordered,
    Reset,
    Return,
    Rollback,
    Start,
    TakeSnapshot,
    Write,
)
from evmesh.node.types.operations import SetBalance
from tests.property.changes import changed_message

SEEDS = int(os.environ.get("CHANGED_MESSAGES_SEEDS", "3"))
COPIES = {COMPACT: 100, ORDERS: 20}
"""Changed copies of each message of the rare topics. Others get four."""


class Garbler:
    """Hands n0 changed copies before each message, when it still wants that message. Changes half of the answers."""

    def __init__(self, network: Simulation, chance: random.Random) -> None:
        self.topics: set[str] = set()
        self._network, self._chance = network, chance
        self._switch: Any = network.nodes["n0"].switch
        self._latest: dict[tuple[str, int], bytes] = {("", 0): b""}
        """A message for each topic and length, so that rare kinds are chosen as often as votes."""
        self._receive, self._on_answer = self._switch.gossip._receive, self._switch.requests.on_answer
        self._switch.gossip._receive, self._switch.requests.on_answer = self._garble, self._garble_answer

    def stop(self) -> None:
        self._switch.gossip._receive, self._switch.requests.on_answer = self._receive, self._on_answer

    def _changed(self, payload: bytes) -> bytes:
        return changed_message(payload, list(self._latest.values()), self._chance)

    def _garble(self, topic: str, sender: Any, payload: bytes, name: Any) -> None:
        self._latest[topic, len(payload).bit_length()] = payload
        for _ in range(COPIES.get(topic, 4)):
            other = self._chance.choice(list(self._switch.gossip._handlers)) if self._chance.random() < 0.3 else topic
            changed = payload if other != topic and self._chance.random() < 0.5 else self._changed(payload)
            self.topics.add(other)
            self._receive(other, sender, changed, name and message_id(other, changed))
        self._receive(topic, sender, payload, name)

    def _garble_answer(self, peer: Any, answer: Any) -> None:
        if isinstance(answer, Response) and self._chance.random() < 0.5:
            answer = replace(answer, payload=self._changed(answer.payload))
        self._on_answer(peer, answer)

    async def ask(self) -> None:
        """Send each server of n0 changed requests, from n1."""
        requests = self._network.nodes["n1"].switch.requests
        state = rlp.encode([(0, self._network.nodes["n0"].chain.head.state_root)])
        for server in self._switch.requests._servers:
            for payload in (encode_range(1, 2), state):
                with suppress(RequestFailed):
                    await requests.request(self._switch.node_id, server, self._changed(payload), 500)


@pytest.mark.parametrize("seed", range(SEEDS))
@pytest.mark.parametrize("kind", ["bft", "pos", "dev"])
def test_no_message_stops_a_node(kind: str, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Refusals, "is_muted", lambda *_: False)  # else the node would read only the first few
    blueprint = make_blueprint(seed, engine="pos" if kind == "pos" else "bft", dev=kind == "dev")
    sender, recipient = blueprint.accounts[0], blueprint.accounts[1].address
    with Simulation(seed, blueprint=blueprint) as network:

        def transfer(nonces: range) -> None:
            for nonce in nonces:
                tx = build(sender, blueprint.genesis.chain_id, nonce, Fees(10**12, 10**9), 21_000, recipient, 1)
                network.submit("n1", tx)

        network.start()
        network.run_for(2000)
        garbler = Garbler(network, random.Random(seed))
        for first in range(0, 5 * TRANSACTIONS_MIN, TRANSACTIONS_MIN):
            transfer(range(first, first + TRANSACTIONS_MIN))
            if kind == "dev":
                network.rpc("n2", "anvil_setBalance", "0x" + recipient.hex(), hex(first))
            network.world.run(garbler.ask(), on="n1")
            network.run_for(1000)
        garbler.stop()
        assert garbler.topics == set(network.nodes["n0"].switch.gossip._handlers)
        if kind != "dev":  # a development chain makes no blocks without transactions
            assert network.run_until_height(network.height("n1") + 2)
        assert "n0" in network.live()
        network.check_same_chains()


def every_order(head: Block) -> list[Order]:
    start = Start(head.header.state_root, head.hash, 5, head.header.timestamp, 7, ((Address(bytes(20)), 1),))
    return [
        Write((SetBalance(Address(bytes(20)), 1),)),
        *(Change(((name, 1),)) for name in SETTINGS),
        TakeSnapshot(),
        Return(1, again=True),
        Rollback(1),
        Mine(2, 1),
        Reset(),
        Reset(start),
        Drop(head.hash),
        Keep((KeptBlock(head, ()),)),
        Adopt(head.hash),
        Adopt(head.hash, previous_end=head.header.parent_hash),
    ]


@pytest.mark.parametrize("seed", range(SEEDS))
def test_no_order_stops_a_node(seed: int) -> None:
    """A peer can order what JSON-RPC would refuse. All nodes must still run, agree and make blocks."""
    chance = random.Random(seed)
    with Simulation(seed, blueprint=make_blueprint(seed, dev=True)) as network:
        network.start()
        network.run_for(2000)
        switch, chain = network.nodes["n1"].switch, network.nodes["n0"].chain
        assert {type(order) for order in every_order(chain.block_by_number(0))} == set(get_args(Order))

        async def send(payload: bytes) -> None:
            switch.gossip.publish(ORDERS, payload)

        for _ in range(40):
            orders = every_order(chain.block_by_number(chain.head.number))
            payloads = [Ordered(chance.randbytes(ORDER_ID_BYTES), order).encode() for order in orders]
            payload = chance.choice(payloads)
            network.world.run(send(chance.choice((payload, changed_message(payload, payloads, chance)))), on="n1")
            network.run_for(100)
        network.rpc("n0", "anvil_mine", 2)
        assert len(network.live()) == 4
        assert network.run_until(lambda: len({node.chain.head.hash for node in network.nodes.values()}) == 1, 5000)
        network.check_same_chains()
