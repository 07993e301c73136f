"""``inject``: runs a plan of faults on a running network."""

from __future__ import annotations

from pathlib import Path

import click

from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output
from evmesh.network.cluster.plan_player import Step, play
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.network.faults.vocabulary import read_plan


@click.command(
    epilog="""\b
Examples:
  evmesh inject plan.toml
  evmesh inject plan.json --leave
A plan, times in milliseconds from now:
  [[faults]]
  at_ms = 2000
  kind = "partition"
  targets = ["n0", "n1"]
  until_ms = 9000
"""
)
@click.argument("plan", type=click.Path(path_type=Path))
@click.option("--leave", is_flag=True, help="Keep the faults that the plan does not end.")
@on_network()
def inject(run: RunDirectory, out: Output, plan: Path, leave: bool) -> None:
    """Run a plan of faults in real time. evmesh simulate uses the same files."""
    steps: list[Step] = []

    def show_step(step: Step) -> None:
        steps.append(step)
        out.line(str(step))

    failed = play(run, read_plan(plan), leave, show_step)
    if failed:
        first = " ".join(str(failed[0]).split())
        raise Failure(f"{len(failed)} of {len(steps)} steps could not be done: {first}", "evmesh status, evmesh heal")
    out.document(
        {
            "steps": [
                {"at_ms": step.at_ms, "begins": step.begins, "fault": step.action.to_json(), "problem": step.problem}
                for step in steps
            ]
        }
    )
