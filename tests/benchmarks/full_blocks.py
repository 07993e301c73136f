"""``python -m tests.benchmarks.full_blocks``: networks under Amsterdam whose blocks are full of 200 M gas.

Whole nodes run under virtual time. What they do in worker threads takes as long as it needs here in processor time, on
so many processors. So the result is that of a machine without other work, even where there is some.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import statistics
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, Final, ParamSpec, TypeVar

from evmesh.network.faults.wrapped_engine import WrappedEngine
from evmesh.network.load.contracts import bundled
from evmesh.network.load.workloads import FEES, compute
from evmesh.network.simulator import world
from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.clocks import SkewedClock
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import build
from evmesh.node.consensus.bft.messages import Kind, Statement
from evmesh.node.consensus.engine import (
    BuildPayload,
    Decide,
    Effect,
    Engine,
    Forkchoice,
    Input,
    PayloadBuilt,
    SignAndPublish,
)
from evmesh.node.consensus.pos.messages import Attestation
from evmesh.node.primitives.scalars import Address
from evmesh.node.runtime.workers import InlineWorkers
from evmesh.node.state.genesis_state import GenesisAccount

P = ParamSpec("P")
T = TypeVar("T")

WORK: Final = Address(b"\x5e" * 20)
WARM_UP_SLOTS: Final = 6
"""Until the storage of the contract is filled, and consensus knows how long blocks take."""


class Processors(InlineWorkers):
    """The processors that all nodes share."""

    def __init__(self, count: int) -> None:
        self.free = asyncio.Semaphore(count)
        self.began: float | None = None

    def busy_seconds(self) -> float:
        """How long the present piece of work has taken."""
        return 0.0 if self.began is None else time.thread_time() - self.began

    async def run(self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function, and let its processor time pass as virtual time."""
        async with self.free:
            self.began = time.thread_time()
            try:
                return function(*args, **kwargs)
            finally:
                took, self.began = self.busy_seconds(), None
                await asyncio.sleep(took)


@dataclass
class Stages:
    """What happened to each block, in virtual milliseconds."""

    now_ms: Callable[[], int]
    begun: dict[int, int] = field(default_factory=dict)
    built: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    """Number and gas used."""
    heads: dict[bytes, dict[str, int]] = field(default_factory=dict)
    """When it became the head of each node."""
    votes: dict[bytes, list[int]] = field(default_factory=dict)

    def note(self, name: str, event: Input, effects: list[Effect]) -> None:
        """Read an input of a node's engine and its effects."""
        now = self.now_ms()
        if isinstance(event, PayloadBuilt) and event.block is not None:
            self.built[event.block.hash] = event.block.number, event.block.header.gas_used
        for effect in effects:
            if isinstance(effect, BuildPayload):
                self.begun.setdefault(effect.number, now)
            elif isinstance(effect, Forkchoice | Decide):
                head = effect.head if isinstance(effect, Forkchoice) else effect.block.hash
                self.heads.setdefault(head, {}).setdefault(name, now)
            elif isinstance(effect, SignAndPublish):
                draft = effect.draft
                if isinstance(draft, Attestation):
                    self.votes.setdefault(draft.head, []).append(now)
                elif isinstance(draft, Statement) and draft.kind == Kind.PRECOMMIT and draft.block_hash:
                    self.votes.setdefault(draft.block_hash, []).append(now)


class Watched(WrappedEngine):
    """An engine whose inputs and effects are noted."""

    def __init__(self, node: str, inner: Engine, stages: Stages) -> None:
        super().__init__(inner)
        self._node, self._stages = node, stages

    def handle(self, event: Input) -> list[Effect]:
        """The effects of the engine."""
        effects = super().handle(event)
        self._stages.note(self._node, event, effects)
        return effects


def simulation_on(processors: Processors, nodes: int, engine: str, gas_limit: int) -> Simulation:
    """A network whose genesis block has the contract of ``evmesh load compute``."""

    class Clock(SkewedClock):
        def monotonic_ms(self) -> int:
            return super().monotonic_ms() + int(1000 * processors.busy_seconds())

    world.InlineWorkers = lambda cost_ms: processors  # type: ignore[assignment, misc]
    world.SkewedClock = Clock  # type: ignore[misc]
    blueprint = make_blueprint(1, nodes, engine=engine, hardfork="amsterdam")
    contract = GenesisAccount(nonce=1, code=bundled("Work").runtime_code)
    genesis = replace(blueprint.genesis, gas_limit=gas_limit, alloc={**blueprint.genesis.alloc, WORK: contract})
    return Simulation(1, blueprint=replace(blueprint, genesis=genesis))


def measure(nodes: int, engine: str, processors: int, blocks: int, gas_limit: int) -> dict[str, Any]:
    """Medians and maxima, in milliseconds from the moment when the proposer begins."""
    with simulation_on(Processors(processors), nodes, engine, gas_limit) as simulation:
        stages = Stages(lambda: simulation.now_ms)
        simulation.wrap_engine = lambda name, inner: Watched(name, inner, stages)
        simulation.start()
        assert simulation.run_until_height(1), "the nodes make blocks"
        chance, draw = seeded_random(1, "calls"), compute(WORK)
        accounts, chain_id = simulation.blueprint.accounts, simulation.blueprint.genesis.chain_id
        sent = 0
        for slot in range(blocks + WARM_UP_SLOTS):
            for _ in range(gas_limit // 10**7 * (2 if slot == 0 else 1)):
                order = draw(chance, accounts)
                account = accounts[sent % len(accounts)]
                nonce = sent // len(accounts)
                tx = build(account, chain_id, nonce, FEES, order.gas, order.to, order.value, order.data)
                simulation.submit(simulation.names[sent % nodes], tx)
                sent += 1
            simulation.run_for(1000)
        chain = simulation.nodes["n0"].chain
        found = [chain.block_by_number(number) for number in range(WARM_UP_SLOTS, chain.head.number)]
        hashes = [block.hash for block in found if block is not None]
        seconds = (stages.begun[stages.built[hashes[-1]][0]] - stages.begun[stages.built[hashes[0]][0]]) / 1000
    first = {block_hash: stages.begun[stages.built[block_hash][0]] for block_hash in hashes}
    return {
        "nodes": nodes,
        "engine": engine,
        "processors": processors,
        "blocks": len(hashes),
        "seconds": seconds,
        "mgas": _spread([stages.built[block_hash][1] / 1e6 for block_hash in hashes]),
        "on_all_nodes_ms": _spread(
            [max(stages.heads[block_hash].values()) - first[block_hash] for block_hash in hashes]
        ),
        "votes_ms": _spread(
            [at - first[block_hash] for block_hash in hashes for at in stages.votes.get(block_hash, ())]
        ),
    }


def _spread(values: list[float]) -> dict[str, float]:
    return (
        {"least": round(min(values)), "median": round(statistics.median(values)), "most": round(max(values))}
        if values
        else {}
    )


def main() -> int:
    """Measure each network, and print a line of JSON for it."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.full_blocks", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 2, 4])
    parser.add_argument("--engine", nargs="+", default=["pos", "bft"])
    parser.add_argument("--processors", type=int, default=2)
    parser.add_argument("--blocks", type=int, default=30)
    parser.add_argument("--gas-limit", type=int, default=200_000_000)
    given = parser.parse_args()
    for engine in given.engine:
        for nodes in given.nodes:
            print(json.dumps(measure(nodes, engine, given.processors, given.blocks, given.gas_limit)), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
