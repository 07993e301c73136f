"""Checksums of steps, and struct logs of some steps. tests/unit/network/test_bisect_steps.py compares nodes by them."""

import orjson
import pytest

from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.tracers.catalogue import TracerError, make_tracer
from evmesh.node.evm.tracers.transaction_tracer import Budget, TraceAborted
from evmesh.node.execution.tracing import trace_transaction
from evmesh.node.state.genesis_state import GenesisAccount
from tests.unit.evm.program import call_operation, operation, program
from tests.unit.execution.test_tracing import replay
from tests.unit.execution.world import World, contract, transaction

TEN_STEPS = program(*[Opcode.JUMPDEST] * 9, Opcode.STOP)
CALLER, CHILD = contract(1), contract(2)


def traced(code, name="checksumTracer", budget=None, child=b"", **options):
    world = World({CALLER: GenesisAccount(nonce=1, code=code), CHILD: GenesisAccount(nonce=1, code=child)})
    block = world.build([transaction(to=CALLER, gas_limit=500_000)]).block
    tracer = make_tracer(name, options, budget or Budget())
    return orjson.loads(orjson.dumps(trace_transaction(replay(world, block), 0, tracer)))


@pytest.mark.parametrize(
    ("options", "count"),
    [({}, 11), ({"every": 4}, 4), ({"firstStep": 8}, 3), ({"lastStep": 9}, 10), ({"lastStep": 10}, 11)],
)
def test_the_chosen_steps_and_the_end_have_a_checksum(options, count):
    assert len(set(traced(TEN_STEPS, **options))) == count


@pytest.mark.parametrize(
    "with_value",
    [
        lambda value: operation(Opcode.POP, value),
        lambda value: (
            (operation(Opcode.CODECOPY, 0, 200, 1) + operation(Opcode.RETURN, 0, 1)).ljust(200) + bytes([value])
        ),
    ],
    ids=["top of the stack", "returned memory"],
)
def test_a_value_counts_although_it_is_gone_at_the_next_checksum(with_value):
    first, second = (traced(with_value(value), every=1000) for value in (1, 2))
    assert first[0] == second[0]
    assert first[1] != second[1]


def test_a_struct_log_can_have_only_some_steps():
    whole = traced(TEN_STEPS, "")
    assert traced(TEN_STEPS, "", firstStep=3, lastStep=5) == {**whole, "structLogs": whole["structLogs"][3:6]}


def test_a_log_that_fails_is_not_read():
    code = call_operation(Opcode.STATICCALL, CHILD, gas=10_000)
    child = operation(Opcode.LOG0, 0, 0)
    assert len(traced(code, child=child)) == len(traced(code, "", child=child)["structLogs"]) + 1


@pytest.mark.parametrize(
    ("limits", "problem"),
    [({"expired": lambda: True}, "timeout"), ({"bytes_max": 100}, "larger"), ({"steps_max": 5}, "steps")],
)
def test_the_limits_of_a_trace_hold(limits, problem):
    with pytest.raises(TraceAborted, match=problem):
        traced(TEN_STEPS, budget=Budget(**limits))


@pytest.mark.parametrize(("name", "value"), [("every", 0), ("every", True), ("firstStep", -1), ("lastStep", "0x1")])
def test_a_wrong_option_is_named(name, value):
    with pytest.raises(TracerError, match=name):
        make_tracer("checksumTracer", {name: value}, Budget())
