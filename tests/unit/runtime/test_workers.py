"""Workers: results and exceptions come back, off the loop or in place; the clock does not go back."""

from __future__ import annotations

import asyncio
import gc
import subprocess
import sys
import threading
import time
import weakref
from contextlib import suppress

import pytest

from evmesh.network.patience import patient
from evmesh.node.runtime.clock import SystemClock
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.runtime.workers import InlineWorkers, ThreadWorkers, Workers, _Jobs


def add(left: int, right: int = 0) -> int:
    return left + right


def fail() -> None:
    raise KeyError("from a worker")


@pytest.mark.parametrize("make", [ThreadWorkers, InlineWorkers])
async def test_results_and_exceptions_come_through(make: type[ThreadWorkers] | type[InlineWorkers]) -> None:
    workers: Workers = make()
    assert await workers.run(add, 1, right=2) == 3
    with pytest.raises(KeyError, match="from a worker"):
        await workers.run(fail)
    workers.close()
    workers.close()


async def test_threads_leave_the_loop_free() -> None:
    workers = ThreadWorkers()
    release = threading.Event()

    def wait() -> int:
        assert release.wait(patient(30))
        return threading.get_ident()

    pending = asyncio.create_task(workers.run(wait))
    await asyncio.sleep(0)
    assert not pending.done()
    release.set()
    assert await pending != threading.get_ident()
    workers.close()


async def test_a_thread_starts_only_if_the_others_are_busy() -> None:
    workers, both = ThreadWorkers(2), threading.Barrier(2)
    assert len({await workers.run(threading.get_ident) for _ in range(20)}) == 1
    met = await asyncio.gather(
        *(workers.run(lambda: (both.wait(patient(30)), threading.get_ident())) for _ in range(6))
    )
    assert len({thread for _, thread in met}) == 2
    workers.close()


async def test_the_thread_that_worked_last_gets_the_next_function() -> None:
    workers, all_three, threads = ThreadWorkers(3), threading.Barrier(3), set()
    await asyncio.gather(*(workers.run(all_three.wait, patient(30)) for _ in range(3)))
    for _ in range(20):
        while len(workers._jobs._idle) < 3:  # noqa: ASYNC110 - nobody tells
            await asyncio.sleep(0.001)
        threads.add(await workers.run(threading.get_ident))
    assert len(threads) == 1
    workers.close()


def test_a_job_that_comes_while_a_thread_becomes_idle_is_not_lost() -> None:
    jobs, ran = _Jobs(), threading.Event()

    class LateList(list):
        def append(self, alarm):
            if not ran.is_set():
                jobs.put(ran.set)
            super().append(alarm)

    jobs._idle = LateList()
    thread = threading.Thread(target=jobs.work, daemon=True)
    thread.start()
    assert ran.wait(patient(5))
    jobs.put(None)
    thread.join()


async def test_a_function_whose_caller_is_gone_does_not_start() -> None:
    workers, release, ran = ThreadWorkers(1), threading.Event(), []
    workers.start(release.wait)
    workers.start(lambda: ran.append(1)).cancel()
    release.set()
    assert await workers.run(len, ran) == 0
    workers.close()


async def test_close_waits_for_a_running_function_and_cancels_the_next() -> None:
    workers, began, ended = ThreadWorkers(1), threading.Event(), []

    def run_until_closed() -> None:
        began.set()
        while not workers._closed:
            time.sleep(0.01)
        ended.append(1)

    running, waiting = workers.start(run_until_closed), workers.start(fail)
    assert began.wait(patient(30))
    workers.close()
    assert ended
    await asyncio.wait([running, waiting])
    assert (running.cancelled(), waiting.cancelled()) == (False, True)
    with pytest.raises(RuntimeError, match="closed"):
        await workers.run(add, 1)


async def test_stop_iteration_does_not_leave_the_caller_waiting() -> None:
    with pytest.raises(RuntimeError, match="StopIteration"):
        await asyncio.wait_for(ThreadWorkers().run(next, iter(())), patient(30))


async def test_forgotten_workers_end_their_threads() -> None:
    thread = await ThreadWorkers().run(threading.current_thread)
    await asyncio.to_thread(thread.join, patient(30))
    assert not thread.is_alive()


@pytest.mark.parametrize("function", [len, set.pop], ids=["returns", "raises"])
async def test_arguments_are_freed_without_the_garbage_collector(function) -> None:
    workers, argument, freed = ThreadWorkers(1), set(), threading.Event()
    weakref.finalize(argument, freed.set)
    gc.disable()
    try:
        with suppress(KeyError):
            await workers.run(function, argument)
        del argument
        assert await asyncio.to_thread(freed.wait, patient(30))
    finally:
        gc.enable()
        workers.close()


def test_a_program_ends_after_its_running_functions() -> None:
    program = """
import asyncio, threading, time
from evmesh.node.runtime.workers import ThreadWorkers

async def main():
    began = threading.Event()
    ThreadWorkers().start(lambda: (began.set(), time.sleep(0.3), print("ended")))
    began.wait()

asyncio.run(main())
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr) == ("ended\n", "")


def test_the_machine_s_own_doors() -> None:
    runtime = system_runtime()
    assert isinstance(runtime.clock, SystemClock)
    assert len(runtime.entropy(32)) == 32
    assert runtime.entropy(32) != runtime.entropy(32)
    first, second = runtime.clock.monotonic_ms(), runtime.clock.monotonic_ms()
    assert second >= first
    assert runtime.clock.now_ms() > 1_600_000_000_000
    runtime.workers.close()
