"""The rule of progress: when the judge expects a new final block, and when it does not."""

import time

import pytest

from evmesh.network.cluster import companion, judge_process
from evmesh.network.failures import EXIT_DISAGREEMENT, Disagreement
from evmesh.network.invariants import InvariantViolated
from tests.unit.network.test_chain_watch import chain, watched

__all__ = ["watched"]


class Clock:
    """The module time, without waiting. The first sleep takes ``stands_still`` seconds longer."""

    time_ns = staticmethod(time.time_ns)

    def __init__(self, stands_still=0):
        self.now, self._extra = 0.0, stands_still

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now, self._extra = self.now + seconds + self._extra, 0


def test_a_whole_network_that_stands_still():
    progress = judge_process.Progress(60.0)
    progress.note(0, True, 5)
    progress.note(59, True, 5)
    progress.note(61, True, 6)
    progress.note(100, False, 6)
    progress.note(121.5, False, 6)
    progress.note(122, True, 6)
    progress.note(182, True, 6)
    with pytest.raises(InvariantViolated, match="no block became final after #6 for 61 s"):
        progress.note(183, True, 6)


@pytest.mark.parametrize(
    ("slots", "seconds"),
    [({}, 81), ({"slotsPerEpoch": 2}, 81), ({"slotsPerEpoch": 32}, 381)],
)
def test_finality_gets_more_time_if_epochs_are_long(watched, monkeypatch, slots, seconds):
    run, _, n0, n1 = watched
    n0.slots = n1.slots = slots
    monkeypatch.setattr(judge_process, "time", Clock())
    assert judge_process.watch(run) == EXIT_DISAGREEMENT
    with pytest.raises(Disagreement, match=f"no block became final after #0 for {seconds} s"):
        companion.check_verdict(run)


def test_the_time_in_which_the_machine_stood_still_does_not_count(watched, monkeypatch):
    clock = Clock(stands_still=500)
    monkeypatch.setattr(judge_process, "time", clock)
    assert judge_process.watch(watched[0]) == EXIT_DISAGREEMENT
    assert clock.now > 500 + 80


@pytest.mark.parametrize(
    ("slot", "head", "next_in_ms", "idle"),
    [(7, 7, 1_000, False), (9, 7, 5, False), (7, 600, 5, True), (0, 0, 9_000, True)],
)
def test_no_progress_is_due_while_a_node_waits_for_its_clock(watched, slot, head, next_in_ms, idle):
    _, watch, n0, _ = watched
    n0.slots = {"slotMs": 1_000, "slot": slot, "head": {"slot": head}, "nextSlotInMs": next_in_ms}
    watch.look()
    assert watch.idle is idle


def test_a_node_that_catches_up_is_progress_as_long_as_it_comes_closer():
    progress = judge_process.Progress(60.0)
    for second in range(300):
        progress.note(second, True, 5, behind=30_000 - 100 * second)
    for second in range(300, 360):
        progress.note(second, True, 5, behind=100 + second % 2)
    with pytest.raises(InvariantViolated, match="no block became final after #5 for 61 s"):
        progress.note(360, True, 5, behind=100)


def test_a_node_that_leaves_a_long_branch_may_catch_up_from_the_fork():
    progress = judge_process.Progress(60.0)
    progress.note(0, True, 5, behind=3)
    for second in range(1, 300):
        progress.note(second, True, 5, behind=30_000 - 100 * second)
    with pytest.raises(InvariantViolated):
        progress.note(360, True, 5, behind=30_000)


def test_a_node_that_does_not_answer_stays_as_far_behind_as_it_was(watched):
    _, watch, n0, n1 = watched
    n0.blocks, n1.role = chain(9), "joining"
    watch.look()
    assert watch.behind == 9
    n1.blocks, n1.role = n0.blocks[:5], "validator"
    watch.look()
    assert watch.behind == 5
    n1.role = "joining"
    watch.look()
    assert watch.behind == 5
