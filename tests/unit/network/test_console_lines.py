"""Lines of console.log are found in the nodes' logs, each once, in both forms of log."""

from evmesh.network.cluster.console_lines import ConsoleLines
from evmesh.network.cluster.readiness import prepare_start


def nothing(calls):
    return "", []


def test_lines_between_the_start_of_a_node_and_that_of_the_reader_are_found(make_run):
    run = make_run("early")
    prepare_start(run, "n0")
    run.log_file("n0").write_text("21:13:50.960 INFO    n0 console.log text=first\n")
    assert list(ConsoleLines(run, nothing).new()) == ["console.log: first"]


def test_what_contracts_say_is_found_once(make_run):
    run = make_run("talking")
    first, second = (run.log_file(name) for name in run.node_names()[:2])
    first.write_text("21:13:50.960 INFO    n0 console.log text=early\n")
    prepare_start(run, "n0")
    lines = ConsoleLines(run, nothing)
    assert list(lines.new()) == []
    with first.open("a") as log:
        log.write('21:13:50.960 INFO    n0 console.log text="two \\"words\\""\n21:13:51.002 INFO    n0 block decided\n')
        log.write("21:13:51.002 INFO    n0 console.log text=ha")
    second.write_text('{"ts":1,"level":"info","node":"n1","event":"console.log","text":"x = 7"}\n{"event":"other"}\n')
    assert list(lines.new()) == ['console.log: two "words"', "console.log: x = 7"]
    with first.open("a") as log:
        log.write("lf\n")
    assert list(lines.new()) == ["console.log: half"]
    assert next(iter(ConsoleLines(run, nothing, from_start=True).new())) == "console.log: early"
