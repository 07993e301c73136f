"""Three quarters of a network's start are imports: the programs that take part do not load what they rarely need."""

from __future__ import annotations

import subprocess
import sys

import pytest

from evmesh.network.cluster.fork_server import PRELOADED

SERVER = ("evmesh.network.cluster.fork_server", "evmesh.network.faults.node_program", *PRELOADED)
SLOW = ("aiohttp", "gmpy2", "importlib.metadata", "llvmlite.binding", "prometheus_client", "rich")
ONLY_TO_COMPILE = ("evmesh.node.evm.native.compiler.function", "evmesh.node.evm.native.runtime.trie_updates")
ONLY_FOR_NODES = ("asyncio", "lmdb", "evmesh.node.chain.genesis", "evmesh.node.consensus.engine")


@pytest.mark.parametrize(
    ("modules", "unwanted"),
    [
        ((*SERVER, "evmesh.node.evm.native.machine"), (*SLOW, *ONLY_TO_COMPILE, "importlib.resources")),
        (("evmesh.network.page.process",), SLOW),
        (("evmesh.network.cli.program", "evmesh.network.cli.start"), (*SLOW, *ONLY_FOR_NODES, "importlib.resources")),
        (("evmesh.network.start", "evmesh.network.lab.processes"), SLOW + ONLY_FOR_NODES),
        (("evmesh.network.simulator.runs",), SLOW),
    ],
    ids=("fork server", "page", "up", "fixture", "simulator"),
)
def test_a_start_does_not_load(modules: tuple[str, ...], unwanted: tuple[str, ...]) -> None:
    program = f"import sys, {', '.join(modules)}; print([name for name in {unwanted} if name in sys.modules])"
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout == "[]\n"
