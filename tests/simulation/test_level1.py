"""Level 1: drawn seeds of both engines, named runs that once broke something, planted mistakes."""

from __future__ import annotations

import os
from dataclasses import replace

import pytest

from evmesh.network.faults.vocabulary import FaultAction, Plan
from evmesh.network.invariants import Invariant, InvariantViolated
from evmesh.network.simulator import level1
from evmesh.network.simulator.choosing import chosen_scenario
from evmesh.network.simulator.level1 import Level1Run, WiredSimulation
from evmesh.network.simulator.level2 import recovery_ms
from evmesh.network.simulator.runs import EXCEPTION, run
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.simulator.swarm import drawn_scenario
from evmesh.node.consensus.bft import head_start
from evmesh.node.consensus.bft.round_machine import RoundMachine
from evmesh.node.consensus.journal import Journal
from evmesh.node.consensus.pos import justification
from evmesh.node.consensus.pos.core import PosEngine

SEEDS = int(os.environ.get("LEVEL1_SEEDS", "6"))
"""Seeds a kind of run; CI's share is small, a campaign sets more."""
BLOCK = 8
"""Seeds in one test, so that several processes share them."""


@pytest.mark.parametrize("engine", ["bft", "pos"])
@pytest.mark.parametrize("block", range(SEEDS))
def test_drawn_seeds_of_four_nodes(engine: str, block: int) -> None:
    for seed in range(BLOCK * block, BLOCK * (block + 1)):
        result = run(1, chosen_scenario(engine, 1, seed, 4, None, None))
        assert result.violation is None, f"seed {seed}: {result.violation}"
        assert result.judged_progress
        assert result.final_blocks > 3


@pytest.mark.parametrize("engine", ["bft", "pos"])
@pytest.mark.parametrize("seed", range(SEEDS))
def test_drawn_seeds_of_any_size(engine: str, seed: int) -> None:
    result = run(1, chosen_scenario(engine, 1, seed, None, None, None))
    assert result.violation is None, str(result.violation)
    assert result.judged_progress


def test_drawn_seeds_in_which_small_blocks_get_a_head_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(head_start, "TRANSACTIONS_MIN", 1)
    monkeypatch.setattr(head_start, "GAS_MIN", 1)
    monkeypatch.setattr(head_start, "LOOK_MS", 30)
    propose, early = RoundMachine._propose, []
    monkeypatch.setattr(
        RoundMachine, "_propose", lambda self, new: (early.append(not self.started), propose(self, new))
    )
    for seed in range(2 * BLOCK):
        result = run(1, chosen_scenario("bft", 1, seed, 4, None, None))
        assert result.violation is None, f"seed {seed}: {result.violation}"
        assert result.judged_progress
    assert sum(early) >= BLOCK, "only some scenarios have transactions"


def test_bft_goes_on_if_the_votes_that_ended_a_round_are_lost() -> None:
    """n2 leaves a round without a precommit. All restart, and n1 does not vote, because it has lost its disk."""
    result = run(1, chosen_scenario("bft", 1, 9200117, None, None, None))
    assert (result.violation, result.judged_progress) == (None, True)


def with_a_long_split(engine: str, seed: int) -> Scenario:
    """A drawn scenario in which two halves are apart for many epochs. Drawn splits end before a half could finalize."""
    drawn = drawn_scenario(engine, seed, 4, 120_000)
    drawn = replace(drawn, until_ms=drawn.calm_ms + recovery_ms(drawn))
    others = [action for action in drawn.faults.actions if action.kind != "partition"]
    return replace(drawn, faults=Plan((*others, FaultAction(5000, "partition", ("n0", "n1"), {}, drawn.calm_ms))))


@pytest.mark.parametrize("engine", ["bft", "pos"])
@pytest.mark.parametrize("seed", range(SEEDS))
def test_drawn_seeds_with_a_long_split(engine: str, seed: int) -> None:
    result = run(1, with_a_long_split(engine, seed))
    assert result.violation is None, str(result.violation)
    assert result.judged_progress


def test_halves_that_both_finalize_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(justification, "is_supermajority", lambda weight, total: 2 * weight >= total)
    violation = run(1, with_a_long_split("pos", 0)).violation
    assert violation is not None
    assert violation.kind == "unaccountable fork"


NAMED = {
    "dies before its first signature after its disk was lost": Scenario(
        "pos",
        21,
        3,
        until_ms=25_312,
        delay_ms=40,
        keys=1,
        faults=Plan(
            (
                FaultAction(18_443, "lost-disk", ("n0",), {}, 21_499),
                FaultAction(21_855, "kill-between-effects", ("n0",), {"effects": 17}, 24_621),
            )
        ),
    ),
    "lost its disk, and votes before it has caught up": Scenario(
        "pos",
        2070,
        until_ms=25_312,
        delay_ms=5,
        without=("vote-repair",),
        faults=Plan(
            (
                FaultAction(0, "loss", (), {"share": 0.1}, 25_312),
                FaultAction(17189, "lost-disk", ("n0",), {}, 22004),
            )
        ),
    ),
}


@pytest.mark.parametrize("name", NAMED)
def test_named_run(name: str) -> None:
    result = run(1, NAMED[name])
    assert result.violation is None, str(result.violation)


def test_a_seed_repeats_itself_and_another_does_not() -> None:
    first, again = (run(1, drawn_scenario("pos", 3, 4, 15_000)) for _ in range(2))
    assert first == again
    assert run(1, drawn_scenario("pos", 4, 4, 15_000)).trace_hash != first.trace_hash


@pytest.mark.parametrize("engine", ["bft", "pos"])
def test_a_log_that_forgets_is_found(engine: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Journal, "append", lambda self, record: None)
    result = run(1, Scenario(engine, 1, until_ms=5_000, calm_ms=0))
    assert result.violation is not None
    assert result.violation.kind == "durability"


def test_an_exception_of_the_engine_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(self: PosEngine, slot: int) -> None:
        raise IndexError("planted")

    monkeypatch.setattr(PosEngine, "_attest", fail)
    result = run(1, Scenario("pos", 1, until_ms=5_000, calm_ms=0))
    assert result.violation is not None
    assert result.violation.kind == EXCEPTION
    assert result.violation.detail.startswith("IndexError: planted (in fail, test_level1.py:")


def test_silence_beyond_a_third_stops_finality_and_is_no_violation() -> None:
    liars = ("n2", "n3")
    # their own blocks would carry their votes
    silence = Plan((FaultAction(0, "silent-voter", liars), FaultAction(0, "withheld-block", liars)))
    result = run(1, Scenario("pos", 1, until_ms=40_000, calm_ms=0, faults=silence))
    assert result.violation is None
    assert not result.judged_progress
    assert result.final_blocks == 0


def test_a_chain_that_stands_still_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PosEngine, "_attest", lambda self, slot: None)
    result = run(1, Scenario("pos", 1, until_ms=40_000, calm_ms=0))
    assert result.violation is not None
    assert result.violation.kind == "progress"


def test_a_pause_of_finality_is_found_although_it_goes_on() -> None:
    running = Level1Run(Scenario("pos", 1, until_ms=40_000, calm_ms=0))
    with running.simulation as simulation:
        simulation._final_ms["n1"] = -40_000
        with pytest.raises(InvariantViolated, match="without a new final block"):
            running.run()


@pytest.mark.parametrize("engine", ["bft", "pos"])
def test_what_grows_without_bound_is_found(engine: str) -> None:
    with WiredSimulation(Scenario(engine, 1, until_ms=5_000, calm_ms=0)) as simulation:
        simulation.start()
        simulation.run_for(2_000)
        held = simulation.nodes["n1"].driver.engine
        if engine == "bft":
            held._exchange.peer_heights.update({bytes([one, 7]): 1 for one in range(256)})
        else:
            held._invalid.update({one.to_bytes(32, "big"): "" for one in range(600)})
        with pytest.raises(InvariantViolated) as found:
            simulation.run_for(2_000)
        assert found.value.invariant is Invariant.BOUNDS


def test_a_chain_that_grows_while_finality_stalls_breaks_no_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(level1, "TREE_MAX", 8)
    with WiredSimulation(Scenario("pos", 1, until_ms=5_000, calm_ms=0)) as simulation:
        simulation.start("n0", "n1")
        simulation.run_for(60_000)
        assert len(simulation.nodes["n0"].driver.engine.tree.blocks) > 16


def test_a_withheld_block_may_be_shown_late() -> None:
    late = Plan((FaultAction(0, "withheld-block", ("n1",), {"late_ms": 700}),))
    never = Plan((FaultAction(0, "withheld-block", ("n1",)),))
    shown, hidden = (run(1, Scenario("pos", 1, until_ms=20_000, calm_ms=0, faults=plan)) for plan in (late, never))
    assert (shown.violation, hidden.violation) == (None, None)
    assert shown.trace_hash != hidden.trace_hash


def test_a_scenario_goes_through_json_and_back() -> None:
    for engine in ("bft", "pos"):
        for seed in range(20):
            scenario = drawn_scenario(engine, seed)
            assert Scenario.from_json(scenario.to_json()) == scenario
