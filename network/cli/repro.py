"""``replay`` for files that ``bisect`` has written."""

from __future__ import annotations

from pathlib import Path

from evmesh.network.cli.bisect import detail_lines
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import progress
from evmesh.network.failures import EXIT_DISAGREEMENT
from evmesh.network.findings import Kind
from evmesh.network.repro import is_same, plain, read_repro, replay_repro


def show_again(file: Path, out: Output) -> int:
    """Execute the chain in the file, compare how both sides execute its block, and print the result.

    Returns the exit code.
    """
    repro = read_repro(file)
    with progress("blocks executed", len(repro.blocks), quiet=out.as_json) as bar:
        found = replay_repro(repro, bar.at)
    first, second = repro.sides
    same = is_same(repro, found)
    if found.kind is Kind.NONE:
        out.line(f"no difference: {first.name} and {second.name} have the same result for block #{repro.number}")
    else:
        out.line(f"block        #{repro.number} on the state after {len(repro.blocks)} executed blocks")
        out.lines(detail_lines(found, (first.name, second.name)))
    for side in repro.sides:
        if side.bug:
            out.line(f"{side.name} has the seeded bug {side.bug}")
    out.line("the same difference as before" if same else f"the difference in the file: {repro.found['kind']}")
    out.document({"nodes": [first.name, second.name], "same": same, **plain(found)})
    return 0 if found.kind is Kind.NONE else EXIT_DISAGREEMENT
