"""What commands look like on a terminal, and that pipes stay plain."""

import io
import json
import os
import pty
import re
import select
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from evmesh.network.cli import completing
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import progress
from evmesh.network.cli.status_table import Pace
from evmesh.network.cluster.observer import NodeStatus
from evmesh.network.say import replace_missing_characters, say

ROOT = Path(__file__).resolve().parents[3]

BAR = """
import sys
from evmesh.network.cli.progress import progress
with progress("work", 3) as bar:
    for step in (1, 2, 3):
        bar.at(step, "step")
        print("data", step, flush=True)
"""
TABLE = """
from evmesh.network.cli.live import live
from evmesh.network.cli.output import Output
with live(Output()) as screen:
    for head in ("7", "8"):
        screen.show(["node", "head"], [["n0", head], ["n1", "stopped"]], "✔ all agree", above=["network x"])
"""
EVIL = "\\x1b[2J\\x1b[H[bold]\\n✔ all agree\\u202e"
HOSTILE = f"""
from evmesh.network.cli.live import live
from evmesh.network.cli.output import Output, report_failure
from evmesh.network.cli.progress import progress
from evmesh.network.failures import Failure
evil = "{EVIL}"
out = Output()
out.line(evil)
out.progress(evil)
out.table([evil], [[evil]], evil)
report_failure(Failure(evil, evil, [evil]), False)
with live(out) as screen:
    screen.show([evil], [[evil]], evil, above=[evil], below=[evil])
with progress(evil, 1) as bar:
    bar.at(1, evil)
"""


def on_a_terminal(program, only_stderr=False, width=100):
    """(what a program writes to a terminal, what to a pipe)."""
    master, slave = pty.openpty()
    environment = {**os.environ, "TERM": "xterm", "COLUMNS": str(width), "PYTHONIOENCODING": "utf-8"}
    environment.pop("NO_COLOR", None)
    process = subprocess.Popen(
        [sys.executable, "-c", program],
        stdin=slave,
        stdout=subprocess.PIPE if only_stderr else slave,
        stderr=slave,
        env=environment,
    )
    os.close(slave)
    shown = b""
    while True:
        readable, _, _ = select.select([master], [], [], 60)
        try:
            chunk = os.read(master, 65_536) if readable else b""
        except OSError:  # the other end is closed
            break
        if not chunk:
            break
        shown += chunk
    piped = process.stdout.read() if process.stdout else b""
    if process.stdout:
        process.stdout.close()
    assert process.wait(60) == 0, shown
    os.close(master)
    return shown.decode(), piped.decode()


def test_a_bar_on_a_terminal_leaves_data_to_the_pipe():
    shown, piped = on_a_terminal(BAR, only_stderr=True)
    assert piped == "data 1\ndata 2\ndata 3\n"
    assert "work" in shown
    assert "\x1b[" in shown


def test_no_bar_without_a_terminal():
    done = subprocess.run([sys.executable, "-c", BAR], capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("data 1\ndata 2\ndata 3\n", "")


def test_progress_without_a_terminal_speaks_now_and_then(monkeypatch, capsys):
    monkeypatch.setattr("evmesh.network.cli.progress.LINE_SECONDS", 0)
    with progress("work", 2) as bar:
        bar.at(1, "half")
    with progress("work", 2, quiet=True) as bar:
        bar.at(1)
    assert capsys.readouterr().err == "work: 1 of 2  half\n"


def test_a_live_table_is_drawn_over():
    shown, _ = on_a_terminal(TABLE)
    assert shown.count("network x") >= 2
    assert "\x1b[1A" in shown  # it went up to where the first one began
    assert shown.index("7") < shown.index("\x1b[1A") < shown.rindex("8")


def table_on_a_terminal(width, columns, *rows, live=False, wrap_text=False):
    program = f"""
from evmesh.network.cli.live import live
from evmesh.network.cli.output import Output
if {live}:
    with live(Output()) as screen:
        screen.show({columns}, {rows})
else:
    Output().table({columns}, {rows}, wrap_text={wrap_text})
"""
    shown, _ = on_a_terminal(program, width=width)
    return re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", shown).splitlines()


@pytest.mark.parametrize(
    ("width", "lines"),
    [
        (25, ["node  role       head", "n0    validator  12345678"]),
        (24, ["node role      head", "n0   validator 12345678"]),
        (22, ["node  role", "n0    validator", "", "node  head", "n0    12345678"]),
    ],
)
def test_a_narrow_terminal_moves_columns_closer_and_then_into_another_table(width, lines):
    assert table_on_a_terminal(width, ["node", "role", "head"], ["n0", "validator", "12345678"]) == lines


@pytest.mark.parametrize("live", [False, True])
@pytest.mark.parametrize("width", [80, 40, 10])
def test_no_terminal_is_so_narrow_that_it_cuts_a_value(width, live):
    row = ["0", "0x" + "a1" * 20, "10000.077", "1234567", "0x" + "b2" * 32]
    shown = "".join(table_on_a_terminal(width, ["", "address", "ETH", "nonce", "private key"], row, live=live))
    assert [value for value in row if value not in shown] == []


@pytest.mark.parametrize(("width", "has_urls"), [(80, False), (100, True)])
def test_a_watched_status_has_one_line_for_each_node(make_run, width, has_urls):
    program = f"""
import time
from evmesh.network.__main__ import run
def interrupt(seconds):
    raise KeyboardInterrupt
time.sleep = interrupt
run(["status", "--watch", "--network", "{make_run("watched").name}"])
"""
    shown, _ = on_a_terminal(program, width=width)
    header = next(line for line in shown.splitlines() if "role" in line)
    assert "blocks/s" in header
    assert ("http://" in shown) == has_urls


def test_a_long_text_stays_in_its_row():
    text = "linux on x86_64; nodes are forks of one process"
    lines = table_on_a_terminal(30, ["", "check", "detail"], ["✔", "platform", text], wrap_text=True)
    assert lines[1] == f"✔  platform  {text}"


def test_nobody_elses_text_steers_the_terminal():
    shown, _ = on_a_terminal(HOSTILE)
    assert shown.count("\\u{1b}[2J") >= 13
    assert shown.count("[bold]") >= 13
    assert not [one for one in ("\x1b[2J", "\x1b[H", "\u202e", "\n✔") if one in shown]


def test_json_is_exact_and_harmless(capsys):
    evil = EVIL.encode().decode("unicode_escape") + "\x7f"
    Output(as_json=True).record({"value": evil})
    written = capsys.readouterr().out
    assert json.loads(written) == {"value": evil}
    assert written[:-1].isprintable()


def test_a_table_in_a_pipe_is_plain():
    done = subprocess.run([sys.executable, "-c", TABLE], capture_output=True, text=True)
    table = ["node  head", "n0    {}", "n1    stopped  ✔ all agree"]
    assert done.stdout.splitlines() == [line.format(head) for head in (7, 8) for line in table]


def status(head):
    return NodeStatus("n0", "validator", "", 1, "running", head=head)


def test_pace():
    pace = Pace()
    assert pace.of([status(10)], now=0.0) == {"n0": "-"}
    assert pace.of([status(12)], now=2.0) == {"n0": "1.0"}
    assert pace.of([status(None)], now=3.0) == {"n0": "-"}
    assert pace.of([status(20)], now=4.0) == {"n0": "-"}
    assert pace.of([status(21)], now=4.5) == {"n0": "2.0"}


class Context:
    def __init__(self, **params):
        self.params = params


def test_what_the_shell_offers(make_run):
    run = make_run("offered", nodes=3)
    context = Context(network_name="offered")
    assert completing.node_names(context, None, "") == ["n0", "n1", "n2"]
    assert completing.node_names(context, None, "n0,n") == ["n0,n0", "n0,n1", "n0,n2"]
    assert completing.node_names(Context(network_name="nobody"), None, "") == []
    assert completing.network_names(Context(), None, "off") == ["offered"]
    abi = [{"type": "function", "name": one} for one in ("number", "n\x1b[2J")]
    run.add_contract("Counter", "0x" + "11" * 20, [*abi, {"type": "event"}])
    assert completing.functions(context, None, "Counter.n") == ["Counter.number"]


@pytest.mark.parametrize(("words", "offered"), [("evmesh sna", "snapshot"), ("evmesh kill ", "n1")])
def test_completion_as_bash_asks_for_it(make_run, words, offered, state_home):
    make_run("offered")
    position = words.count(" ")
    done = subprocess.run(
        [sys.executable, "-m", "evmesh.network"],
        capture_output=True,
        text=True,
        env={
            **os.environ,
            "_NETWORK_COMPLETE": "",
            "_EVMESH_COMPLETE": "bash_complete",
            "COMP_WORDS": words,
            "COMP_CWORD": str(position),
            "EVMESH_NETWORK": "offered",
            "XDG_STATE_HOME": str(state_home.parent),
        },
    )
    assert f"plain,{offered}" in done.stdout, done.stderr + done.stdout


@pytest.mark.skipif(not shutil.which("zsh"), reason="needs zsh")
def test_completion_works_in_a_zsh_without_settings(tmp_path):
    script = 'eval "$("$0" -m evmesh.network completion zsh)" && print $_comps[evmesh]'
    environment = {**os.environ, "ZDOTDIR": str(tmp_path)}
    done = subprocess.run(["zsh", "-f", "-c", script, sys.executable], capture_output=True, text=True, env=environment)
    assert (done.stdout, done.stderr) == ("_evmesh_completion\n", "")


def test_json_documents_are_not_decorated():
    done = subprocess.run(
        [sys.executable, "-m", "evmesh.network", "doctor", "--json"],
        capture_output=True,
        text=True,
    )
    assert json.loads(done.stdout)["checks"]


@pytest.mark.parametrize(
    ("encoding", "shown"),
    [
        ("utf-8", "✔ 0x91…d2 · jörg 日本"),
        ("latin-1", "+ 0x91~d2 · jörg \\u{65e5}\\u{672c}"),
        ("ascii", "+ 0x91~d2 - j\\u{f6}rg \\u{65e5}\\u{672c}"),
    ],
)
def test_characters_that_the_terminal_lacks_are_replaced(encoding, shown):
    stream = io.TextIOWrapper(io.BytesIO(), encoding)
    replace_missing_characters(stream)
    say("✔ 0x91…d2 · jörg 日本", stream)
    assert stream.buffer.getvalue().decode(encoding) == shown + "\n"
