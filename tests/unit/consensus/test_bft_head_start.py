"""A large block is proposed and executed before it is due. The votes wait."""

from dataclasses import replace
from itertools import pairwise

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.chain.feed import NewHead
from evmesh.node.consensus.bft.head_start import GAS_MIN, LEAD_MS, LOOK_MS, TRANSACTIONS_MIN
from evmesh.node.consensus.bft.messages import Kind
from evmesh.node.consensus.engine import LookAtPool, PoolHasSettled, PoolHasWork, TimerFired, TimerKey
from tests.bft_bench import WALL_MS, Bench

LOOK = TimerKey("look")


def large(block):
    return replace(block, header=replace(block.header, gas_used=GAS_MIN))


def waiting(proposes: bool, before_ms: int = 2 * LOOK_MS) -> Bench:
    """A validator whose first height starts in ``before_ms``."""
    proposer = Bench(start=False).proposer(0)
    bench = Bench(me=proposer if proposes else (proposer + 1) % 4, start=False)
    bench.hold_builds = True
    bench.now_ms = 1000 - before_ms
    return bench


def finish_build(bench: Bench, change=large) -> None:
    built = bench.built(bench.builds[-1])
    bench.handle(replace(built, block=change(built.block)))


def test_only_the_next_proposer_looks_at_its_pool():
    for proposes, times in ((False, []), (True, [1000 - LEAD_MS, 1000 - 2 * LOOK_MS, 1000 - LOOK_MS])):
        bench, looked = waiting(proposes, before_ms=1000), []
        bench.handle(PoolHasWork(bench.moment()))
        while LOOK in bench.timers:
            bench.now_ms += bench.timers.pop(LOOK)
            bench.handle(TimerFired(bench.moment(), LOOK))
            looked.append(bench.now_ms)
        assert looked == times
        assert bench.effects.count(LookAtPool(TRANSACTIONS_MIN)) == len(times)


def test_the_proposer_proposes_early_and_votes_in_time():
    bench = waiting(proposes=True)
    bench.handle(PoolHasSettled(bench.moment()))
    assert bench.builds[0].timestamp == (WALL_MS + 1000) // 1000, "the time at which the block is due"
    finish_build(bench)
    bench.handle(PoolHasSettled(bench.moment()))
    block_hash = bench.value(Kind.PROPOSAL, 0)
    assert block_hash
    assert bench.value(Kind.PREVOTE, 0) is None
    bench.now_ms = 1000
    bench.fire("start")
    assert bench.value(Kind.PREVOTE, 0) == block_hash
    assert len(bench.builds) == 1


@pytest.mark.parametrize(("proposes", "before_ms"), [(False, LOOK_MS), (True, LEAD_MS + 1)])
def test_nobody_builds_out_of_turn(proposes, before_ms):
    bench = waiting(proposes, before_ms)
    bench.handle(PoolHasSettled(bench.moment()))
    assert not bench.builds


def test_a_block_that_is_still_being_built_at_the_start_is_built_once():
    bench = waiting(proposes=True)
    bench.handle(PoolHasSettled(bench.moment()))
    bench.now_ms = 1000
    bench.fire("start")
    finish_build(bench)
    assert len(bench.builds) == 1
    assert bench.value(Kind.PREVOTE, 0) == bench.value(Kind.PROPOSAL, 0) is not None


def test_a_block_that_turns_out_small_is_built_again_at_the_start():
    bench = waiting(proposes=True)
    bench.handle(PoolHasSettled(bench.moment()))
    finish_build(bench, change=lambda block: block)
    assert not bench.published, "its proposal would start the height"
    bench.fire("start")
    assert len(bench.builds) == 2


def test_a_proposer_that_restarts_sends_its_early_proposal_again():
    bench = waiting(proposes=True)
    bench.handle(PoolHasSettled(bench.moment()))
    finish_build(bench)
    bench.boot(start=False)
    bench.handle(PoolHasSettled(bench.moment()))
    bench.fire("start")
    assert len(bench.builds) == 1
    assert bench.value(Kind.PREVOTE, 0) == bench.value(Kind.PROPOSAL, 0) is not None


def test_the_others_execute_early_and_vote_in_time():
    bench = waiting(proposes=False)
    block = large(bench.block(b"large"))
    bench.hear(bench.proposal(0, block))
    assert bench.executions == [block]
    assert bench.value(Kind.PREVOTE, 0) is None
    bench.now_ms = 1000
    bench.fire("start")
    assert bench.value(Kind.PREVOTE, 0) == block.hash
    assert bench.executions == [block]


def test_a_node_whose_timer_is_late_follows_the_others():
    far_behind = waiting(proposes=False, before_ms=LEAD_MS + 1)
    block = large(far_behind.block(b"large"))
    far_behind.hear(far_behind.proposal(0, block))
    assert far_behind.value(Kind.PREVOTE, 0) == block.hash
    behind = waiting(proposes=False)
    others = [index for index in range(4) if index != behind.me]
    behind.hear(behind.proposal(0, block), *behind.prevotes(0, block, others[:2]))
    assert behind.value(Kind.PREVOTE, 0) == block.hash


def intervals(count: int, more_every_ms: int = 0) -> list[tuple[int, int]]:
    """Send transactions to whole nodes. For the next two blocks: the time since the last one, and the transactions."""
    with Simulation(5, blueprint=make_blueprint(5)) as network:
        network.start()
        for name in network.names:
            network.world.slow_down(name, 60)
        assert network.run_until_height(4)
        heads = []
        network.nodes["n0"].chain.feed.subscribe(
            lambda news: heads.append((network.now_ms, len(news.added[0].transactions))), NewHead
        )
        assert network.run_until_height(5, names=["n0"])
        sender, receiver = network.blueprint.accounts[:2]
        chain_id, fees = network.blueprint.genesis.chain_id, Fees(10**12, 10**9)
        for nonce in range(count + (1000 // more_every_ms if more_every_ms else 0)):
            network.submit("n0", build(sender, chain_id, nonce, fees, 21_000, receiver.address, 1))
            if nonce >= count:
                network.run_for(more_every_ms)
        assert network.run_until_height(7)
        network.check_same_chains()
        return [(now - before, size) for (before, _), (now, size) in pairwise(heads[:3])]


def test_after_a_burst_the_block_needs_no_time_for_building_and_executing():
    (first_ms, size), (second_ms, _) = intervals(TRANSACTIONS_MIN)
    assert size == TRANSACTIONS_MIN
    assert first_ms == pytest.approx(1000 - 2 * 60, abs=30)
    assert first_ms + second_ms == pytest.approx(2000, abs=30)


@pytest.mark.parametrize(("count", "more_every_ms"), [(TRANSACTIONS_MIN - 1, 0), (TRANSACTIONS_MIN, 20)])
def test_few_transactions_and_a_burst_that_goes_on_get_no_head_start(count, more_every_ms):
    assert intervals(count, more_every_ms)[0][0] == pytest.approx(1000, abs=30)
