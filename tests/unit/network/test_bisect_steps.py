"""bisect names the instruction in transactions whose trace is too large for one response."""

from functools import partial

import pytest

from evmesh.network import bisect_steps
from evmesh.network.bisect import Kind, find_difference
from evmesh.network.cli.bisect import result_lines
from evmesh.network.client import NodeUnreachable, RpcError
from evmesh.network.faults.evm_bugs import EVM_BUGS, with_bug
from evmesh.node.evm.tracers.transaction_tracer import Budget
from evmesh.node.rpc import debug
from tests.builders import FORK_TIMES
from tests.unit.network import test_bisect
from tests.unit.network.test_bisect import CODE, _chain_with_the_program, _follower, genesis, push, run, stored

loop = test_bisect.loop

PADDING = b"\x5b" * 700  # JUMPDEST
WRONG_BYTE = push(0xAB) + push(0) + b"\x53"
CLEAR_MEMORY = push(0) + push(0) + b"\x52"
WRONG_WORD = push(1) + push(-1) + b"\x12"


@pytest.fixture
def two_nodes(loop, monkeypatch):
    def make(bug, code=CODE):
        monkeypatch.setattr(test_bisect, "CODE", code)
        node, blocks = run(loop, _chain_with_the_program(1, 1))
        return node.ask, run(loop, _follower(with_bug(genesis(), bug), blocks)).ask

    return make


def limit_traces(monkeypatch, asks):
    monkeypatch.setattr(debug, "Budget", partial(Budget, bytes_max=42_000))
    with pytest.raises(RpcError, match="larger than"):
        asks[0]("debug_traceBlockByNumber", "0x1")


@pytest.mark.parametrize("bug", EVM_BUGS)
def test_checksums_find_the_same_as_whole_traces(bug, two_nodes, monkeypatch):
    asks = two_nodes(bug, PADDING + CODE)
    expected = find_difference(*asks)
    assert expected.step.opcode == EVM_BUGS[bug].opcode.name
    limit_traces(monkeypatch, asks)
    for stretch in (7, 1024, *range(expected.step.index - 1, expected.step.index + 3)):
        monkeypatch.setattr(bisect_steps, "STRETCH", stretch)
        assert find_difference(*asks) == expected


@pytest.mark.parametrize(
    ("bug", "code", "opcode"),
    [
        ("memory-too-dear", push(32) + push(0) + b"\xf3", "RETURN"),
        ("mstore8-high-byte", WRONG_BYTE + push(32) + push(0) + b"\xa0" + CLEAR_MEMORY, "MSTORE8"),
        ("mstore8-high-byte", WRONG_BYTE + PADDING * 2 + stored(1, push(0) + b"\x51"), "MSTORE8"),
        ("slt-unsigned", WRONG_WORD + push(900) + b"\x57" + b"\x00" + PADDING, "SLT"),
    ],
    ids=["last step", "overwritten memory", "memory that is read much later", "one trace ends early"],
)
def test_it_names_the_cause_and_not_a_later_effect(bug, code, opcode, two_nodes, monkeypatch):
    asks = two_nodes(bug, PADDING + code)
    expected = find_difference(*asks)
    assert expected.step.opcode == opcode
    limit_traces(monkeypatch, asks)
    assert find_difference(*asks) == expected


def test_a_transaction_with_much_memory_exceeds_the_real_limit(two_nodes):
    found = find_difference(*two_nodes("sdiv-rounds-down", push(1) + push(100_000) + b"\x52" + PADDING + CODE))
    assert (found.step.opcode, found.unseen) == ("SDIV", ())


def test_logs_of_transfers_do_not_hide_the_log_instruction(two_nodes, monkeypatch):
    monkeypatch.setitem(FORK_TIMES, "amsterdamTime", 0)
    found = find_difference(*two_nodes("log2-topics-swapped"))
    assert found.step.opcode == "LOG2"
    assert found.step.differs == {"log": tuple(logs[1] for logs in found.results["logs"])}


def test_without_traces_it_still_names_the_transaction(two_nodes, monkeypatch):
    asks = two_nodes("sub-saturates")
    monkeypatch.setattr(debug, "Budget", partial(Budget, steps_max=3))
    found = find_difference(*asks)
    assert (found.kind, found.number, found.transaction, found.step) == (Kind.EXECUTION, 1, 1, None)
    lines = result_lines(found, ("n0", "n1"))
    assert "not seen     the instruction: trace stopped: more than 3 steps" in lines
    assert "not seen     the changed state: trace stopped: more than 3 steps" in lines


def test_a_node_that_stops_answering_is_an_error(two_nodes):
    first, second = two_nodes("sub-saturates")

    def dying(method, *parameters):
        if method == "evmesh_traceInBlock":
            raise NodeUnreachable("gone")
        return second(method, *parameters)

    with pytest.raises(NodeUnreachable):
        find_difference(first, dying)


def test_many_changed_slots_do_not_push_the_instruction_off_the_screen(two_nodes):
    found = find_difference(*two_nodes("slt-unsigned", b"".join(stored(slot, WRONG_WORD) for slot in range(50))))
    lines = result_lines(found, ("n0", "n1"))
    assert len(lines) <= 24
    shown = sum(line.startswith("left         0x") for line in lines)
    assert lines[-2] == f"left         and {len(found.changes) - shown} more; --json lists all"
