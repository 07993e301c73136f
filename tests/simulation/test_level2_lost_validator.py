"""Whole nodes under virtual time, of which one validator dies during a split and never returns.

The simulator's own seeds start every node again when the faults end. A node that returns brings its last votes with it,
which hides the stalls that these runs look for.
"""

import random

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation

FINAL_WITHIN_MS = 90_000
VALIDATORS = [1, 1, 1, 1]
WITH_FOLLOWERS = [1, 1, 1, 1, 0, 0]


def split_kill_and_heal(seed, engine, weights):
    """Each side has two of the four validators, so that none can finalize alone."""
    chance = random.Random(seed)
    blueprint = make_blueprint(seed, len(weights), weights, engine=engine, log_level="error")
    with Simulation(seed, blueprint=blueprint) as simulation:
        names = chance.sample(simulation.names[:4], 4) + simulation.names[4:]
        simulation.start()
        simulation.run_for(chance.randrange(3_000, 8_000))
        simulation.partition(names[::2], names[1::2])
        simulation.run_for(chance.randrange(0, 12_000))
        simulation.crash(names[0])
        simulation.run_for(chance.randrange(0, 12_000))
        highest = max(map(simulation.height, simulation.nodes))
        simulation.heal()
        chains = [node.chain for node in simulation.nodes.values()]
        finalized = simulation.run_until(
            lambda: all(chain.finalized.number > highest for chain in chains), FINAL_WITHIN_MS
        )
        assert finalized, f"seed {seed}: the remaining nodes finalize nothing new"
        simulation.check_same_chains(final=True)


def test_pos_finalizes_although_only_one_side_has_heard_the_last_vote():
    """These seeds stall if nodes count old votes that no block includes. A mutant in pos_mutants.py checks that."""
    for seed in (191, 196, 238):
        split_kill_and_heal(seed, "pos", VALIDATORS)


@pytest.mark.parametrize("engine", ["bft", "pos"])
@pytest.mark.parametrize("weights", [VALIDATORS, WITH_FOLLOWERS], ids=["validators", "followers"])
@pytest.mark.parametrize("seeds", [range(1), pytest.param(range(1, 20), marks=pytest.mark.campaign)], ids=str)
def test_the_remaining_nodes_finalize_after_the_split(engine, weights, seeds):
    for seed in seeds:
        split_kill_and_heal(seed, engine, weights)
