"""``simulate`` and ``replay``: run simulations with seeds, and repeat those that failed."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from evmesh.network.amounts import parse_seconds
from evmesh.network.cli.group import json_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import progress
from evmesh.network.cli.setting_options import setting_options
from evmesh.network.failures import EXIT_DISAGREEMENT, EXIT_FAILURE, BadInput, system_error_in_words
from evmesh.network.faults.kinds import warn_of_lies_without_effect
from evmesh.network.faults.vocabulary import Plan, read_plan
from evmesh.network.remote.reader import StateReader
from evmesh.network.simulator.choosing import chosen_scenario
from evmesh.network.simulator.runs import FailureFile, Result, run
from evmesh.network.simulator.scenario import SIMULATED, Scenario
from evmesh.network.simulator.shrinking import Shrinker
from evmesh.network.worker_processes import WorkerProcesses
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import POS
from evmesh.node.version import VERSION

SEEDS_MAX: Final = 10**9
_EXIT_CODES: Final = """\b
Exit code 0: no rule was broken; 3: one was; 1: the code failed; 2: invalid options.
A failed run is written to a file. evmesh replay FILE repeats it.
"""


@frozen
class _Choice:
    engine: str
    level: int
    nodes: int | None
    until_ms: int | None
    plan: Plan | None
    dev: bool
    fork: Mapping[str, object]
    """Settings of a manifest for another chain's state."""

    def scenario(self, seed: int) -> Scenario:
        on_other_chain = bool(self.fork)
        return chosen_scenario(
            self.engine, self.level, seed, self.nodes, self.until_ms, self.plan, on_other_chain, self.dev
        )

    def run(self, seed: int, trace_to: Callable[[str], object] | None = None) -> Result:
        if not self.fork:
            return run(self.level, self.scenario(seed), trace_to)
        with closing(StateReader(self.fork)) as state:
            return run(self.level, self.scenario(seed), trace_to, state)


@click.command(
    epilog=_EXIT_CODES
    + """
\b
Examples:
  evmesh simulate --seed 7
  evmesh simulate --seed 7 --nodes 4 --until 120s --engine bft --trace run.txt
  evmesh simulate --seeds 0..999 --jobs 2
  evmesh simulate --plan partition.toml --level 2
  evmesh simulate --level 2 --fork-url https://host/KEY --fork-block-number 24000000
"""
)
@click.option("--seed", type=click.IntRange(0), default=0, show_default=True, help="The seed for all random values.")
@click.option("--seeds", metavar="A..B", help="Run all seeds from A to B, with a line for each.")
@click.option("--jobs", type=click.IntRange(1, 256), default=1, show_default=True, help="Processes for --seeds.")
@click.option("--nodes", type=click.IntRange(1, 128), help="How many nodes (default: random; 4 with a plan).")
@click.option("--until", metavar="SECONDS", help="The virtual time, such as 60s (default: at least a minute).")
@click.option(
    "--engine", type=click.Choice(SIMULATED), default=POS.name, show_default=True, help="The consensus engine."
)
@click.option(
    "--level",
    type=click.IntRange(1, 2),
    default=1,
    show_default=True,
    help="1: nodes without connections; 2: complete nodes.",
)
@click.option("--plan", "plan_file", type=click.Path(path_type=Path), help="Faults from this file (.json or .toml).")
@click.option(
    "--trace", "trace_file", type=click.Path(path_type=Path), help="Write a line for each event to this file."
)
@click.option("--dev", is_flag=True, help="Level 2 and bft: development networks, whose users also use cheats.")
@setting_options("fork-url", "fork-header", "fork-retries", "fork-rate", "fork-cache", from_environment=False)
@click.option("--fork-block-number", type=int, help="The block of the other chain.")
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    default=Path(),
    help="The folder for failing runs (default: the present one).",
)
@json_option
def simulate(
    seed: int,
    seeds: str | None,
    jobs: int,
    nodes: int | None,
    until: str | None,
    engine: str,
    level: int,
    plan_file: Path | None,
    trace_file: Path | None,
    dev: bool,
    out: Path,
    as_json: bool,
    **fork_settings: Any,
) -> int:
    """Run networks in virtual time, with faults, and check the rules that they must never break.

    A seed determines size, weights, delays and faults, and which redundancy is off. The same seed always gives exactly
    the same run. With --level 2 the networks can start with another chain's state.
    """
    output = Output(as_json, only_shows=True)
    with _file_errors():
        plan = None if plan_file is None else read_plan(plan_file)
        until_ms = None if until is None else parse_seconds(until)
        fork = {name: value for name, value in fork_settings.items() if value not in ((), None)}
        if (fork or dev) and level == 1:
            raise BadInput("level 1 has no accounts and contracts", "add --level 2")
        choice = _Choice(engine, level, nodes, until_ms, plan, dev, fork)
        chosen = range(seed, seed + 1) if seeds is None else _parse_seeds(seeds)
        if seeds is not None and trace_file is not None:
            raise BadInput("--trace takes one run", "use --seed instead of --seeds")
        choice.scenario(chosen[0])  # report invalid options before the first run
        if plan is not None:
            warn_of_lies_without_effect((action.kind for action in plan.actions), engine)
        with _sink(trace_file) as trace_to:
            results = [choice.run(seed, trace_to)] if seeds is None else _run_all(choice, chosen, jobs)
            return _report(results, output, out, None if seeds is None else len(chosen))


@click.command(
    epilog="""\b
Exit code 0: no rule was broken; 3: one was, as before; 1: the code failed, as before. For a file of
evmesh bisect: 3: the two still differ; 0: they do not.

\b
Examples:
  evmesh replay evmesh-failure-pos-7.json
  evmesh replay evmesh-failure-pos-7.json --shrink
  evmesh replay part.json                             what evmesh bisect --repro has written
"""
)
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--shrink", is_flag=True, help="Search for a smaller run that breaks the same rule.")
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    help="The file for the smaller run (default: FILE with .small before .json).",
)
@click.option(
    "--runs", type=click.IntRange(1), default=400, show_default=True, help="The maximum number of runs for the search."
)
@click.option(
    "--trace", "trace_file", type=click.Path(path_type=Path), help="Write a line for each event to this file."
)
@json_option
def replay(file: Path, shrink: bool, out: Path | None, runs: int, trace_file: Path | None, as_json: bool) -> int:
    """Repeat a failure from a file that evmesh simulate or evmesh bisect has written."""
    output = Output(as_json, only_shows=True)
    # not at the top: simulate needs neither, and they load all of bisect
    from evmesh.network.cli.repro import show_again
    from evmesh.network.repro import is_repro  # the same

    if is_repro(file):
        _warn_if_given(("--shrink", "--out", "--runs", "--trace"), "on a file of evmesh bisect", output)
        return show_again(file, output)
    if not shrink:
        _warn_if_given(("--out", "--runs"), "without --shrink", output)
    with _file_errors(), _sink(trace_file) as trace_to, ExitStack() as stack:
        failure = FailureFile.read(file)
        if failure.version != VERSION:
            output.progress(f"written by evmesh {failure.version}; this is {VERSION}")
        state = None if failure.state is None else stack.enter_context(closing(StateReader({}, failure.state)))
        result = run(failure.level, failure.scenario, trace_to, state)
        same = result.trace_hash == failure.trace_hash
        output.line(f"then: {failure.violation.kind}: {failure.violation.detail_without_kind}")
        output.line(f"now:  {result.sentence()}")
        output.line(
            f"the same run, byte for byte: trace {result.trace_hash}"
            if same
            else f"another run than then: trace {result.trace_hash}, then {failure.trace_hash}"
        )
        document = {**_document(result), "same": same}
        if shrink and result.violation is not None:
            path = out or file.with_suffix(".small.json")
            document["small"] = {**_document(_shrink(result, runs, state, path, output)), "file": str(path)}
        output.document(document)
        return result.exit_code


def _warn_if_given(options: Container[str], when: str, output: Output) -> None:
    context = click.get_current_context()
    for parameter in context.command.params:
        option = parameter.opts[0]
        if option in options and context.get_parameter_source(str(parameter.name)) is ParameterSource.COMMANDLINE:
            output.progress(f"warning: {option} has no effect {when}")


def _shrink(failing: Result, runs: int, state: StateReader | None, path: Path, output: Output) -> Result:
    """Search for a smaller failing run, and write the smallest one to the file, also after Ctrl-C."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.open("a").close()  # report a wrong path before the search, which can take minutes
    shrinker = Shrinker(failing, runs, partial(run, state=state), lambda line: output.progress("smaller: " + line))
    try:
        return shrinker.shrink()
    finally:
        small = shrinker.result
        FailureFile.of(small, VERSION).write(path)
        output.line(f"{_size(failing)} -> {_size(small)}")
        for action in small.scenario.faults.actions:
            output.line(f"  {action}")
        output.line(f"written to {path}; {small.sentence()}")


@contextmanager
def _file_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise BadInput(system_error_in_words(error)) from None


@contextmanager
def _sink(path: Path | None) -> Iterator[Callable[[str], object] | None]:
    if path is None:
        yield None
        return
    with path.open("w", encoding="utf-8") as file:
        yield lambda line: file.write(line + "\n")


def _parse_seeds(text: str) -> range:
    first, dots, last = text.partition("..")
    if not (dots and first.isascii() and first.isdigit() and last.isascii() and last.isdigit()):
        raise BadInput(f"--seeds {text!r} is no range", "write it like 0..999")
    begin, end = int(first[:12]), int(last[:12])
    if not begin <= end <= SEEDS_MAX:
        raise BadInput(f"--seeds {text}: the range is empty", f"write it like 0..999, at most {SEEDS_MAX}")
    return range(begin, end + 1)


def _run_all(choice: _Choice, seeds: range, jobs: int) -> Iterator[Result]:
    """Yield the results in the order of the seeds."""
    if jobs == 1:
        yield from map(choice.run, seeds)
        return
    with WorkerProcesses(min(jobs, len(seeds)), "spawn") as pool:
        waiting = iter(seeds)
        running = [pool.submit(choice.run, seed) for seed in islice(waiting, 4 * jobs)]
        while running:
            yield running.pop(0).result()
            running += [pool.submit(choice.run, seed) for seed in islice(waiting, 1)]


def _report(results: Iterable[Result], output: Output, out: Path, total: int | None) -> int:
    """Print each result. Returns the highest exit code. ``total``: the number of results, or None for a single run."""
    many = total is not None
    codes: list[int] = []
    virtual_ms = 0
    with progress("seeds", total, quiet=not many or output.as_json) as bar:
        for result in results:
            codes.append(result.exit_code)
            bar.at(len(codes))
            virtual_ms += result.ended_ms
            document = _document(result)
            output.line(_line(result))
            if result.violation is not None:
                scenario = result.scenario
                path = out / f"evmesh-failure-{scenario.engine}-{scenario.seed}.json"
                FailureFile.of(result, VERSION).write(path)
                document["file"] = str(path)
                output.progress(f"seed {scenario.seed}: {result.sentence()}")
                output.progress(f"again: evmesh replay {path}")
            output.record(document) if many else output.document(document)
    broken = sum(1 for code in codes if code)
    if many:
        output.line(f"{len(codes)} seeds, {virtual_ms / 1000:.0f} simulated seconds: {broken} broke a rule")
    return EXIT_DISAGREEMENT if EXIT_DISAGREEMENT in codes else EXIT_FAILURE if broken else 0


def _line(result: Result) -> str:
    scenario = result.scenario
    verdict = "ok" if result.violation is None else f"BROKEN: {result.violation.kind}"
    progress = "" if result.judged_progress or result.violation is not None else " (too short to ask for progress)"
    liars = f" {len(scenario.faulty)} faulty" if scenario.faulty else ""
    return (
        f"seed {scenario.seed}  {scenario.engine}  {scenario.nodes} nodes{liars}  "
        f"{len(scenario.faults.actions)} faults  {result.ended_ms / 1000:.0f} s  {result.final_blocks} final  "
        f"{verdict}{progress}  {result.trace_hash}"
    )


def _size(result: Result) -> str:
    scenario = result.scenario
    return f"{scenario.nodes} nodes, {len(scenario.faults.actions)} faults, {scenario.until_ms / 1000:g} s"


def _document(result: Result) -> dict[str, Any]:
    scenario, violation = result.scenario, result.violation
    return {
        "seed": scenario.seed,
        "engine": scenario.engine,
        "level": result.level,
        "nodes": scenario.nodes,
        "faults": len(scenario.faults.actions),
        "liars": [f"n{index}" for index in scenario.liars],
        "ended_ms": result.ended_ms,
        "events": result.events,
        "final_blocks": result.final_blocks,
        "convicted": result.convicted,
        "progress_judged": result.judged_progress,
        "violation": None if violation is None else {"kind": violation.kind, "detail": violation.detail},
        "trace_hash": result.trace_hash,
    }
