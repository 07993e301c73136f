"""The scenario that a user asks for: drawn from a seed, with some values fixed, or given by a fault plan."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from evmesh.network.faults.vocabulary import TIME_MS_MAX, BadPlan, Plan
from evmesh.network.manifest import DEFAULT_HARDFORK
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.level2 import recovery_ms
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.swarm import SIZES, drawn_scenario
from evmesh.node.forks.schedule import FORKS

PLAN_NODES: Final = 4
LEVEL2_SIZES: Final = (1, 2, 3, 4, 4, 4, 5)
FORKING_SHARE: Final = 1 / 3
"""For runs from a seed: the chain reaches the newest fork during the faults."""
DEV_DELAY_MS: Final = 80
CALM_AFTER_MS: Final = 1000
"""A plan's faults are healed this long after the last one began or ended."""


def chosen_scenario(
    engine: str,
    level: int,
    seed: int,
    nodes: int | None,
    until_ms: int | None,
    plan: Plan | None,
    on_other_chain: bool = False,
    dev: bool = False,
) -> Scenario:
    """The scenario that these options describe. Without a plan, the seed decides the rest. Raises BadPlan.

    ``on_other_chain``: whether the network starts from another chain's state. ``dev``: a development network.
    """
    if until_ms is not None and until_ms > TIME_MS_MAX:  # before the faults for all that time are drawn
        raise BadPlan(f"a simulation can last at most {TIME_MS_MAX // 1000} s")
    if plan is not None:
        calm_ms = plan.end_ms + CALM_AFTER_MS
        chosen = Scenario(
            engine, seed, nodes or PLAN_NODES, until_ms=calm_ms, calm_ms=calm_ms, delay_ms=40, faults=plan
        )
    else:
        asked_ms = 60_000 if until_ms is None else until_ms
        chosen = drawn_scenario(engine, seed, nodes, asked_ms, LEVEL2_SIZES if level == 2 else SIZES)
    if level == 2:
        # a whole node holds one key, and its block time is that of a real network
        chosen = replace(chosen, keys=1, block_time_ms=1000, without=(), dev=dev)
        if dev:  # its nodes run on one machine
            chosen = replace(chosen, delay_ms=min(chosen.delay_ms, DEV_DELAY_MS))
        if plan is None:
            chosen = replace(chosen, hardfork=_drawn_hardfork(seed, chosen.calm_ms))
        if plan is None and on_other_chain:
            share = seeded_random(seed, "remote trouble").random()
            chosen = replace(chosen, remote_trouble=round(max(0.0, share - 0.3), 2))
    if until_ms is not None:
        return replace(chosen, until_ms=until_ms)
    return replace(chosen, until_ms=max(chosen.until_ms, chosen.calm_ms + recovery_ms(chosen, level)))


def _drawn_hardfork(seed: int, before_ms: int) -> str:
    chance = seeded_random(seed, "hardfork")
    if chance.random() >= FORKING_SHARE:
        return DEFAULT_HARDFORK
    return f"{FORKS[-1]}+{1 + int(chance.random() * before_ms / 1000)}"
