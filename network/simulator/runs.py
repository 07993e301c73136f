"""One run of a scenario at either level, and the file that repeats a failing run.

scenario ─▶ run ─▶ Result ── violation ─▶ file: version, scenario with its faults, violation, trace hash
                                           │
                        evmesh replay ◀────┘  the same result, or a report of what differs
"""

from __future__ import annotations

import gc
import json
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePath
from typing import Any, Final

from evmesh.network.failures import EXIT_DISAGREEMENT, EXIT_FAILURE, Failure
from evmesh.network.faults.vocabulary import BadPlan
from evmesh.network.invariants import InvariantViolated
from evmesh.network.remote.reader import StateReader
from evmesh.network.simulator.dev_run import DevRun
from evmesh.network.simulator.level1 import Level1Run
from evmesh.network.simulator.level2 import Level2Run
from evmesh.network.simulator.scenario import Scenario
from evmesh.network.user_files import read_json
from evmesh.node.primitives.frozen import frozen

FORMAT: Final = 1
FILE_BYTES_MAX: Final = 16 * 1024 * 1024
COLLECTED_AFTER: Final = 200_000
"""New objects between two garbage collections: nearly all objects of a run are in use."""
EXCEPTION: Final = "exception"
"""The violation's kind when the code raised an exception instead of breaking a rule."""
Sink = Callable[[str], object]


@frozen
class Violation:
    """A rule that was broken."""

    kind: str
    detail: str

    @property
    def detail_without_kind(self) -> str:
        """For sentences that name the rule themselves."""
        return self.detail.removeprefix(f"{self.kind}: ")


@frozen
class Result:
    """The result of a run at either level."""

    level: int
    scenario: Scenario
    violation: Violation | None
    trace_hash: str
    events: int
    ended_ms: int
    final_blocks: int
    convicted: int = 0
    """Validators that signed conflicting messages."""
    judged_progress: bool = True
    """Whether progress was required: the run was long enough, and its liars few enough."""
    state: dict[str, Any] | None = None
    """What a failed run has read of another chain's state (remote/reader.py)."""

    @property
    def exit_code(self) -> int:
        """0; 1: the code failed; 3: a rule was broken."""
        if self.violation is None:
            return 0
        return EXIT_FAILURE if self.violation.kind == EXCEPTION else EXIT_DISAGREEMENT

    def sentence(self) -> str:
        """The result in one sentence."""
        if self.violation is None:
            return f"no rule was broken in {self.scenario.until_ms / 1000:g} s"
        when = f"after {self.ended_ms / 1000:.1f} s"
        if self.violation.kind == EXCEPTION:
            return f"{when} the code failed: {self.violation.detail}"
        return f"{when} a rule was broken ({self.violation.kind}): {self.violation.detail_without_kind}"


def run(level: int, scenario: Scenario, trace_to: Sink | None = None, state: StateReader | None = None) -> Result:
    """The whole run. Its errors are in the result, never raised.

    ``state``: of another chain, to start from at level 2. Raises Failure if it cannot be read.
    """
    if level == 1:
        running: Level2Run = Level1Run(scenario, trace_to)
    else:
        running = (DevRun if scenario.dev else Level2Run)(scenario, trace_to, state)
    violation, first = None, running.simulation.judge.first
    with running.simulation as simulation, _rare_collections():
        try:
            running.run()
        except InvariantViolated as broken:
            violation = Violation(broken.invariant.value, str(broken))
        except Failure:
            raise
        except Exception as error:  # the run tests the nodes' code: its exception is the result
            violation = Violation(EXCEPTION, _place_of(error))
        return Result(
            level,
            scenario,
            violation,
            simulation.trace.hash,
            simulation.trace.events,
            simulation.now_ms,
            max(simulation.judge.finalized().values(), default=first) - first,
            len(running.convicted),
            running.judged,
            None if state is None or violation is None else state.recorded(),
        )


@contextmanager
def _rare_collections() -> Iterator[None]:
    before = gc.get_threshold()
    gc.set_threshold(COLLECTED_AFTER, *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)


def _place_of(error: BaseException) -> str:
    while error.__cause__ is not None:
        error = error.__cause__
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    place = traceback.extract_tb(error.__traceback__)[-1]
    what = str(error).splitlines() or [""]
    return f"{type(error).__name__}: {what[0]} (in {place.name}, {PurePath(place.filename).name}:{place.lineno})"


@frozen
class FailureFile:
    """The content of a failure file."""

    version: str
    level: int
    scenario: Scenario
    violation: Violation
    trace_hash: str
    state: dict[str, Any] | None = None
    """What the run has read of another chain's state."""

    @classmethod
    def of(cls, result: Result, version: str) -> FailureFile:
        """From a result with a violation."""
        assert result.violation is not None, "the run went well"
        return cls(version, result.level, result.scenario, result.violation, result.trace_hash, result.state)

    def to_json(self) -> dict[str, Any]:
        """JSON types."""
        return {
            "format": FORMAT,
            "evmesh": self.version,
            "level": self.level,
            "scenario": self.scenario.to_json(),
            "violation": {"kind": self.violation.kind, "detail": self.violation.detail},
            "trace_hash": self.trace_hash,
            **({} if self.state is None else {"state": self.state}),
        }

    def write(self, path: Path) -> None:
        """Raises OSError."""
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(self.to_json(), indent=2) + "\n", "utf-8")

    @classmethod
    def read(cls, path: Path) -> FailureFile:
        """Raises BadInput, which names the file."""
        document = read_json(path, FILE_BYTES_MAX)
        try:
            if not isinstance(document, dict) or document.get("format") != FORMAT:
                raise BadPlan(f'no failing run of evmesh: expected an object with "format": {FORMAT}')
            violation = document.get("violation")
            if not isinstance(violation, dict):
                raise BadPlan("violation: expected an object")
            level = document.get("level")
            if level not in (1, 2):
                raise BadPlan("level: expected 1 or 2")
            return cls(
                str(document.get("evmesh", "")),
                level,
                Scenario.from_json(document.get("scenario")),
                Violation(str(violation.get("kind", "")), str(violation.get("detail", ""))),
                str(document.get("trace_hash", "")),
                document.get("state"),
            )
        except ValueError as error:  # BadPlan, too
            raise BadPlan(f"{path}: {error}") from error
