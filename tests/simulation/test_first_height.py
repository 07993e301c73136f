"""bft on a chain that begins above block 0, as all do that start from another chain's state."""

from dataclasses import replace

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation


@pytest.mark.parametrize("number", [0, 20_000_000])
def test_validators_start_without_a_mark_that_their_keys_are_new(number):
    """As on the empty volumes of Kubernetes: they ask each other whether they have voted."""
    blueprint = make_blueprint(1)
    with Simulation(1, blueprint=replace(blueprint, genesis=replace(blueprint.genesis, number=number))) as simulation:
        simulation._first_disks = dict.fromkeys(simulation.names)
        simulation.start()
        assert simulation.run_until_height(number + 3, 20_000)
