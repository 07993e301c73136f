"""The program that ``evmesh up`` starts for each node: ``python -m evmesh.node`` with additions for faults.

Its clock can be set wrong (by the file ``clock`` next to node.toml), and its EVM can have a seeded bug (by the file
``evm-bug``). ``node/`` has no code for this.
"""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path

from evmesh.network.faults.evm_bugs import EVM_BUGS, with_bug
from evmesh.network.faults.kinds import BUG_FILE, bug_of
from evmesh.network.faults.steered_clock import CLOCK_FILE, SteeredClock
from evmesh.network.say import say
from evmesh.node.__main__ import run as run_node
from evmesh.node.runtime.platform import processes
from evmesh.node.runtime.runtime import system_runtime


def run(config_path: Path) -> int:
    """Run the node of a configuration file until a signal stops it. Returns the exit code."""
    runtime = replace(system_runtime(), clock=SteeredClock(config_path.parent / CLOCK_FILE))
    bug = bug_of(config_path.parent)
    if not bug:
        return run_node(config_path, runtime)
    if bug not in EVM_BUGS:
        say(f"error: {config_path.parent / BUG_FILE}: {bug!r} is not a known bug", sys.stderr)
        return 2
    return run_node(config_path, runtime, change_genesis=lambda genesis: with_bug(genesis, bug))


if __name__ == "__main__":
    processes.take_name(f"evmesh {Path(sys.argv[1]).parent.name}")
    sys.exit(run(Path(sys.argv[1])))
