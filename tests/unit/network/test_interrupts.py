"""Ctrl-C reaches a whole group of processes, as from a terminal: no traceback, exit code 130, nobody left."""

import os
import select
import signal
import subprocess
import sys

import pytest

from evmesh.network.patience import patient

LOADING = """
import time
from evmesh.network.interrupts import Loading
with Loading(lambda: print("cleaned", flush=True)):
    print("here", flush=True)
    time.sleep(60)
"""
WORKERS = """
import os, sys, time
from evmesh.network import interrupts
from evmesh.network.worker_processes import WorkerProcesses
if __name__ == "__main__":
    interrupts.raise_exceptions()
    try:
        with WorkerProcesses(2, "spawn") as pool:
            work = [pool.submit(time.sleep, 60) for _ in range(2)]
            print(pool.submit(os.getpid) and "here", flush=True)
            work[0].result()
    except KeyboardInterrupt:
        sys.exit(130)
"""
DESTRUCTOR = """
import signal, sys, time
from evmesh.network import interrupts
class Thing:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)
interrupts.raise_exceptions()
print("here", flush=True)
try:
    Thing()
    time.sleep(60)
except KeyboardInterrupt:
    sys.exit(130)
"""
ECHO = """
import signal, sys
from evmesh.network import interrupts
interrupts.ECHO_SECONDS = 60
signal.signal(signal.SIGHUP, signal.SIG_IGN)  # as nohup does
with interrupts.RunningNodes():
    signal.raise_signal(signal.SIGHUP)
    try:
        print("here", flush=True)
        signal.raise_signal(signal.SIGINT)
    except KeyboardInterrupt:
        signal.raise_signal(signal.SIGINT)
        signal.raise_signal(signal.SIGTERM)
        sys.exit(130)
"""
IN_A_CLASS = """
import signal
from evmesh.network.__main__ import main
from evmesh.network.cli.group import evmesh
class Field:
    def __set_name__(self, owner, name):
        signal.raise_signal(signal.SIGINT)
def command(*words, **options):
    print("here", flush=True)
    class Owner:
        field = Field()
evmesh.main = command
main([])
"""
AGAIN_AT_THE_END = """
import signal, sys
from evmesh.network import interrupts
from evmesh.network.__main__ import main
from evmesh.network.cli.group import evmesh
def again(frame, event, value):
    if frame.f_code is interrupts.end_at_once.__code__:
        signal.raise_signal(signal.SIGINT)
def command(*words, **options):
    print("here", flush=True)
    sys.settrace(again)
    signal.raise_signal(signal.SIGINT)
evmesh.main = command
interrupts.ECHO_SECONDS = 0
main([])
"""
ECHO_IN_A_COMMAND = """
import signal
from evmesh.network import interrupts
from evmesh.network.__main__ import main
from evmesh.network.cli.group import evmesh
def command(*words, **options):
    print("here", flush=True)
    try:
        signal.raise_signal(signal.SIGINT)
    finally:
        signal.raise_signal(signal.SIGINT)
        print("cleaned")
evmesh.main = command
interrupts.ECHO_SECONDS = 60
main([])
"""
ECHO_IN_A_LOOP = """
import asyncio, signal, sys
from evmesh.network import interrupts
interrupts.ECHO_SECONDS = 60
interrupts.raise_exceptions()
async def work():
    print("here", flush=True)
    signal.raise_signal(signal.SIGINT)
    signal.raise_signal(signal.SIGINT)
    try:
        await asyncio.sleep(60)
    except asyncio.CancelledError:
        print("cancelled")
        raise
try:
    with asyncio.Runner() as runner:
        interrupts.run(runner, work())
except KeyboardInterrupt:
    sys.exit(130)
"""
AGAIN_IN_A_LOOP = ECHO_IN_A_LOOP.replace("ECHO_SECONDS = 60", "ECHO_SECONDS = 0")
AROUND_A_LOOP = """
import asyncio, signal, sys
from evmesh.network import interrupts
interrupts.ECHO_SECONDS = 0
interrupts.raise_exceptions()
async def too_late_to_cancel():
    signal.raise_signal(signal.SIGINT)
with asyncio.Runner() as runner:
    try:
        interrupts.run(runner, too_late_to_cancel())
    except KeyboardInterrupt:
        print(interrupts.run(runner, asyncio.sleep(0, "here")), flush=True)
    try:
        signal.raise_signal(signal.SIGINT)
    except KeyboardInterrupt:
        sys.exit(130)
"""
SAID = {LOADING: "cleaned\n", WORKERS: "", DESTRUCTOR: "", ECHO: "", IN_A_CLASS: "", AGAIN_AT_THE_END: ""}
SAID |= {ECHO_IN_A_COMMAND: "cleaned\n", ECHO_IN_A_LOOP: "cancelled\n", AGAIN_IN_A_LOOP: "", AROUND_A_LOOP: ""}
NAMES = [
    "loading",
    "workers",
    "destructor",
    "echo",
    "class",
    "again",
    "command",
    "loop",
    "again in a loop",
    "around a loop",
]


@pytest.mark.parametrize(("program", "said"), SAID.items(), ids=NAMES)
def test_ctrl_c(tmp_path, program, said):
    file = tmp_path / "program.py"  # a spawned process imports the program again
    file.write_text(program)
    process = subprocess.Popen(
        [sys.executable, file],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    )
    assert b"".join(os.read(process.stdout.fileno(), 1) for _ in range(5)) == b"here\n"  # readline would take more
    if program in (LOADING, WORKERS):
        os.killpg(process.pid, signal.SIGINT)
    out, errors = process.communicate()  # it ends when the last process has closed the pipes
    assert (process.returncode, out) == (130, said)
    assert "Traceback" not in errors


OWN_HANDLERS = """
import signal, threading
from evmesh.network.interrupts import BeforeTermination
def block():
    with BeforeTermination(lambda: print("cleaned", flush=True)):
        signal.raise_signal(signal.SIGHUP)
signal.signal(signal.SIGHUP, signal.SIG_IGN)
thread = threading.Thread(target=block)
thread.start()
thread.join()
block()
signal.signal(signal.SIGHUP, lambda *_: print("handled", flush=True))
block()
signal.raise_signal(signal.SIGTERM)
"""


def test_a_program_that_starts_a_network_keeps_its_signals():
    done = subprocess.run([sys.executable, "-c", OWN_HANDLERS], capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (-signal.SIGTERM, "handled\n", "")


TERMINATED_IN_A_LOOP = """
import asyncio, signal, sys
from evmesh.network import interrupts
number = int(sys.argv[1])
signal.signal(number, signal.SIG_DFL)
signal.signal(signal.SIGINT, getattr(signal, sys.argv[2]))
interrupts.ECHO_SECONDS = 60
interrupts.raise_exceptions()
async def work():
    signal.raise_signal(number)
    signal.raise_signal(number)
    try:
        await asyncio.sleep(60)
    except asyncio.CancelledError:
        print("cancelled", flush=True)
        raise
with interrupts.CleanTermination(), asyncio.Runner() as runner:
    interrupts.run(runner, work())
"""


@pytest.mark.parametrize("ctrl_c", ["SIG_DFL", "SIG_IGN"], ids=["foreground", "background"])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_command_cleans_up_and_then_ends_by_the_signal(number, ctrl_c):
    words = [sys.executable, "-c", TERMINATED_IN_A_LOOP, str(int(number)), ctrl_c]
    done = subprocess.run(words, capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (-number, "cancelled\n", "")


ORPHANS = """
import os, signal, sys, time
from evmesh.network.worker_processes import WorkerProcesses
with WorkerProcesses(2, sys.argv[1]) as pool:
    pool.submit(time.sleep, 600)
    pool.submit(os.getpid).result()
    signal.raise_signal(signal.SIGKILL)
"""


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_workers_end_when_their_parent_is_killed(method):
    process = subprocess.Popen([sys.executable, "-c", ORPHANS, method], stdout=subprocess.PIPE, start_new_session=True)
    with process:
        # the pipe ends when the last process has closed it
        ended, _, _ = select.select([process.stdout], [], [], patient(30))
        if not ended:
            os.killpg(process.pid, signal.SIGKILL)
    assert (process.returncode, bool(ended)) == (-signal.SIGKILL, True)
