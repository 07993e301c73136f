"""Runs a plan of faults on a running network. The simulator uses the same files."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

from evmesh.network.cluster import companion, fault_hands
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.network.faults.vocabulary import FaultAction, Plan
from evmesh.network.interrupts import wait_in_steps
from evmesh.node.primitives.frozen import frozen


@frozen
class Step:
    """The start or end of a fault. ``problem``: why that failed; empty if it worked."""

    at_ms: int
    begins: bool
    action: FaultAction
    problem: str = ""

    def __str__(self) -> str:
        what = f"{self.at_ms / 1000:6.1f} s  {'begin' if self.begins else 'end  '} {self.action.kind}"
        targets = ",".join(self.action.targets) or "all"
        return f"{what} on {targets}" + (f": {self.problem}" if self.problem else "")


def steps_of(plan: Plan) -> list[Step]:
    """The starts and ends, sorted by time. At the same time ends come first."""
    steps = [Step(action.at_ms, True, action) for action in plan.actions]
    steps += [Step(action.until_ms, False, action) for action in plan.actions if action.until_ms is not None]
    return sorted(steps, key=lambda step: (step.at_ms, step.begins))


def play(
    run: RunDirectory, plan: Plan, leave: bool, report: Callable[[Step], None], stop: threading.Event | None = None
) -> list[Step]:
    """Run the plan. Returns the steps that failed. Another thread can interrupt it with ``stop``.

    At the end, or after an interruption, ends all remaining faults unless ``leave`` is True. Continues after a step
    that fails, unless a user has stopped the network. Raises BadPlan if the plan names an unknown node.
    """
    plan.check_names(run.node_names())
    stop = stop or threading.Event()
    began = time.monotonic()
    going: list[FaultAction] = []
    failed: list[Step] = []

    def stops_within(seconds: float) -> bool:
        return stop.wait(seconds) or companion.is_stopped(run)

    def do(step: Step) -> Step:
        fault = FaultAction(0, step.action.kind, step.action.targets, step.action.parameters)
        try:
            companion.require_not_stopped(run)  # a step that ends a crash would start a node again
            (fault_hands.begin if step.begins else fault_hands.end)(run, fault)
        except Failure as failure:
            step = Step(step.at_ms, step.begins, step.action, failure.message)
            failed.append(step)
        return step

    try:
        for step in steps_of(plan):
            wait_in_steps(stops_within, began + step.at_ms / 1000 - time.monotonic())
            if stop.is_set():
                break
            if step.begins and step.action.what.lasts and not companion.is_stopped(run):
                going.append(step.action)
            done = do(step)
            if not step.begins:  # after the step, so that the clean-up ends the fault if Ctrl-C cuts the step short
                going.remove(step.action)
            report(done)
            if done.problem and companion.is_stopped(run):
                break
    finally:
        if not leave:
            # end all faults first, because a report fails if the terminal is closed
            ends = [do(Step(round((time.monotonic() - began) * 1000), False, action)) for action in reversed(going)]
            for step in ends:
                report(step)
    return failed
