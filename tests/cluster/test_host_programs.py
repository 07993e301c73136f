"""The Python API works in programs that have their own event loop, or many open files."""

import asyncio
import os
from contextlib import ExitStack

import pytest

from evmesh import Network
from evmesh.node.runtime.platform import limits

SELECT_FILES_MAX = 1024


def final_block_of_a_simulation():
    with Network(on="simulator", seed=3) as net:
        net.wait_finalized(net.send(0, 1, value=5))
        return net[0].rpc("eth_getBlockByNumber", "finalized", False)


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_the_simulator_runs_inside_a_coroutine_as_in_a_notebook(library):
    async def cell():
        task, loop = asyncio.current_task(), asyncio.get_running_loop()
        block = final_block_of_a_simulation()
        assert (asyncio.current_task(), asyncio.get_running_loop()) == (task, loop)
        await asyncio.sleep(0)
        return block

    with asyncio.Runner(loop_factory=pytest.importorskip(library).new_event_loop) as runner:
        assert runner.run(cell()) == final_block_of_a_simulation()


def test_a_program_with_more_open_files_than_select_takes_can_start_a_network(tmp_path, monkeypatch):
    if (limits.open_files() or 2 * SELECT_FILES_MAX) < 2 * SELECT_FILES_MAX:
        pytest.skip("this process may not open so many files (ulimit -n)")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with ExitStack() as files:
        for _ in range(SELECT_FILES_MAX):
            files.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        with Network(nodes=1) as net:
            assert net[0].rpc("eth_chainId") == hex(net.chain_id)
