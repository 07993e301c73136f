"""Statuses and requests have no signature, so anybody can make any number of them."""

from collections.abc import Iterator
from typing import Any

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.node.consensus.bft import messages as bft
from evmesh.node.consensus.pos import messages as pos
from evmesh.node.consensus.pos.checkpoints import Checkpoint
from evmesh.node.consensus.sending import SMALL_TOPIC
from evmesh.node.p2p import scoring
from evmesh.node.p2p.wire import Direct, Push
from evmesh.node.primitives.scalars import ZERO_HASH, Address

pytestmark = pytest.mark.parametrize(
    ("engine", "message"),
    [
        pytest.param("bft", bft.Status(999, 0, 0, bft.NONE), id="bft status"),
        pytest.param("bft", bft.Inquiry(Address(bytes(20)), 7), id="bft inquiry"),
        pytest.param("pos", pos.Status(999, ZERO_HASH, 999, Checkpoint(0, ZERO_HASH), 0), id="pos status"),
        pytest.param("pos", pos.GetBlocksByRoot((ZERO_HASH,)), id="pos request by root"),
        pytest.param("pos", pos.GetBlocksByRange(999, 1), id="pos request by range"),
    ],
)


@pytest.fixture
def simulation(engine: str) -> Iterator[Simulation]:
    with Simulation(1, blueprint=make_blueprint(1, engine=engine)) as made:
        made.start()
        made.run_for(3_000)
        yield made


def senders_of(message: Any, node: Any) -> list[bytes]:
    """The list gets each peer from which the node's engine hears the message."""
    senders, real = [], node.driver.engine.handle

    def handle(event: Any) -> Any:
        if getattr(event, "message", None) == message:
            senders.append(event.peer)
        return real(event)

    node.driver.engine.handle = handle
    return senders


def test_a_node_does_not_forward_them(simulation: Simulation, message: Any) -> None:
    """Its peers would take them for its own, and count them for its rate limits."""
    liar, near, far = (simulation.nodes[name] for name in ("n0", "n1", "n2"))
    heard = senders_of(message, near), senders_of(message, far)
    near.switch.gossip.on_push(near.switch._peer_set.live[liar.switch.node_id], Push(SMALL_TOPIC, message.encode()))
    simulation.run_for(1_000)
    assert heard == ([liar.switch.node_id], [])


def test_they_do_not_make_up_for_offences(simulation: Simulation, message: Any) -> None:
    liar, switch = simulation.nodes["n0"].switch.node_id, simulation.nodes["n1"].switch
    switch.penalise(liar, 3 * scoring.REJECTED, "three lies")
    scores = [peer.score for peer in switch.peers()]
    for _ in range(50):
        switch.gossip.on_direct(switch._peer_set.live[liar], Direct(SMALL_TOPIC, message.encode()))
    assert [peer.score for peer in switch.peers()] == scores
