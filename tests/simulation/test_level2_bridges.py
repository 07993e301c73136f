"""Whole nodes under virtual time that are not all connected to each other: the nodes between them pass things on."""

from itertools import combinations

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation

SESSIONS_END_MS = 9000


def line(simulation):
    """Only neighbours stay connected."""
    simulation.heal()
    for (one, first), (other, second) in combinations(enumerate(simulation.names), 2):
        if other - one > 1:
            simulation.world.policy.cut(first, second)


@pytest.mark.parametrize("engine", ["bft", "pos"])
@pytest.mark.parametrize("weights", [[1, 1, 1, 1, 1], [1, 0, 0, 1]], ids=["validators", "followers"])
def test_finality_returns_when_a_split_becomes_a_line(engine, weights):
    """The votes of the split were lost, and their validators still cannot reach each other."""
    blueprint = make_blueprint(4, nodes=len(weights), weights=weights, engine=engine, log_level="error")
    with Simulation(4, blueprint=blueprint) as simulation:
        simulation.start()
        assert simulation.run_until_height(2)
        simulation.partition(simulation.names[:2], simulation.names[2:])
        simulation.run_for(SESSIONS_END_MS)
        stopped_at = max(map(simulation.height, simulation.names))
        line(simulation)
        chains = [node.chain for node in simulation.nodes.values()]
        assert simulation.run_until(lambda: all(chain.finalized.number > stopped_at for chain in chains), 30_000)
        simulation.check_same_chains(final=True)
