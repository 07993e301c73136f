"""A failing run made smaller, as long as it breaks the same rule: less time, fewer nodes, fewer faults.

Each step tries changes of one kind and keeps those after which the run still fails in the same way (delta debugging
for the list of faults). The steps are repeated until none helps, or the runs allowed are used up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from evmesh.network.failures import Failure
from evmesh.network.faults.vocabulary import BadPlan, FaultAction, Plan
from evmesh.network.simulator.runs import Result, run
from evmesh.network.simulator.scenario import Scenario

RUNS_MAX: Final = 400
_LATE: Final = ("liveness", "latency", "convergence", "progress")
"""Rules that are checked at the end: a run that broke one cannot end earlier."""


class Shrinker:
    """Makes a failing run smaller. ``result``: the smallest failing run so far."""

    def __init__(
        self,
        failing: Result,
        runs_max: int = RUNS_MAX,
        execute: Callable[[int, Scenario], Result] = run,
        report: Callable[[str], object] = lambda line: None,
    ) -> None:
        assert failing.violation is not None, "only a failing run can be made smaller"
        self.result = failing
        self.runs = 0
        self._runs_max = runs_max
        self._execute = execute
        self._report = report
        self._kind = failing.violation.kind

    def shrink(self) -> Result:
        """The smallest run found."""
        while self.runs < self._runs_max and (self._time() | self._nodes() | self._faults() | self._draws()):
            pass
        return self.result

    @property
    def _scenario(self) -> Scenario:
        return self.result.scenario

    def _try(self, scenario: Scenario) -> bool:
        """Whether a smaller run fails in the same way; if so, continue with it."""
        if self.runs >= self._runs_max or scenario == self._scenario:
            return False
        self.runs += 1
        try:
            result = self._execute(self.result.level, scenario)
        except Failure:  # it reads state of another chain that the file does not have
            return False
        if result.violation is None or result.violation.kind != self._kind:
            return False
        self.result = result
        self._report(f"{scenario.nodes} nodes, {len(scenario.faults.actions)} faults, {scenario.until_ms / 1000:g} s")
        return True

    def _time(self) -> bool:
        """End at the violation or earlier; if only the end is checked, let the calm begin earlier."""
        before = self._scenario
        if self._kind not in _LATE:
            self._try(_cut(before, self.result.ended_ms))
            while self._try(_cut(self._scenario, self._scenario.until_ms * 3 // 4)):
                pass
        elif before.calm_ms >= 1000:
            saved_ms = before.calm_ms - before.calm_ms // 2
            calmed = _cut(replace(before, calm_ms=before.calm_ms - saved_ms), before.calm_ms - saved_ms)
            self._try(replace(calmed, until_ms=before.until_ms - saved_ms))
        return self._scenario != before

    def _nodes(self) -> bool:
        """Leave out the last node, as often as possible."""
        before = self._scenario
        while self._scenario.nodes > 1 and (fewer := _without_last(self._scenario)) is not None and self._try(fewer):
            pass
        return self._scenario != before

    def _faults(self) -> bool:
        """ddmin over the list of faults."""
        before = self._scenario
        size = max(1, len(before.faults.actions) // 2)
        while size:
            removed = False
            start = 0
            while start < len(self._scenario.faults.actions):
                actions = self._scenario.faults.actions
                left = actions[:start] + actions[start + size :]
                if self._try(_with_faults(self._scenario, left)):
                    removed = True
                else:
                    start += size
            size = size if removed and size > 1 else size // 2
        return self._scenario != before

    def _draws(self) -> bool:
        """Simplify weights, links and redundancy."""
        before = self._scenario
        for scenario in self._plainer():
            self._try(scenario)
        return self._scenario != before

    def _plainer(self) -> Iterator[Scenario]:
        yield replace(self._scenario, weights=())
        yield replace(self._scenario, duplication=0.0)
        yield replace(self._scenario, remote_trouble=0.0)
        yield replace(self._scenario, without=())
        yield replace(self._scenario, delay_ms=self._scenario.delay_min_ms)
        if self._scenario.keys > 1:
            yield replace(self._scenario, keys=1)


def _cut(scenario: Scenario, end_ms: int) -> Scenario:
    """The scenario with an earlier end, for its faults too."""
    actions = (action for action in scenario.faults.actions if action.at_ms < end_ms)
    ended = (
        replace(action, until_ms=end_ms) if action.until_ms is not None and action.until_ms > end_ms else action
        for action in actions
    )
    return replace(_with_faults(scenario, ended), until_ms=end_ms)


def _with_faults(scenario: Scenario, actions: Iterable[FaultAction]) -> Scenario:
    """The scenario with these faults. A twin that no longer exists is removed from their targets and parameters."""
    plan = Plan(tuple(actions))
    twins = plan.twins()
    return replace(scenario, faults=plan.without(f"{name}+" for name in scenario.twins if name not in twins))


def _without_last(scenario: Scenario) -> Scenario | None:
    last = f"n{scenario.nodes - 1}"
    try:
        return replace(
            scenario,
            nodes=scenario.nodes - 1,
            weights=scenario.weights[:-1],
            faults=scenario.faults.without((last, last + "+")),
        )
    except BadPlan:
        return None
