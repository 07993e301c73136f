"""Calls on the native machine's tables, with little gas that they may use, beside the same calls on the plain machine.

An answer must be the same, whatever earlier calls did. Where a call needs more, there is none. The same goes for
estimates of the gas.
"""

from __future__ import annotations

import random
from dataclasses import replace

from evmesh.network.vectors.allocations import read_alloc, reader
from evmesh.node.evm.frame import GasFloorReached
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.outcome import Outcome
from evmesh.node.execution.calls import (
    CallRequest,
    CallSetup,
    ExecutionHalted,
    ExecutionReverted,
    GasRequiredExceedsAllowance,
    call,
    estimate_gas,
    on_tables,
    on_the_state,
    short_call,
)
from evmesh.node.execution.context import execution_context
from evmesh.node.execution.transaction import warm_at_start
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.rpc.brief_calls import ShortMessages
from evmesh.node.state.genesis_state import state_from_alloc
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.view import TrieView
from evmesh.node.types.invalid import InvalidTransaction
from tests.differential.cases import CHAIN_ID, Case, earlier_hash
from tests.differential.native_answers import machine
from tests.differential.node_answers import header_of, signed, spec_of

ESTIMATES = 0.2
GAS_MAX = (1, 100, 1_000, 3_000, 10_000, 40_000, 1_000_000, 50_000_000)


def _answer(run: object) -> Outcome | int | str | None:
    try:
        return run()  # type: ignore[operator]
    except GasFloorReached:
        return None
    except (InvalidTransaction, ExecutionReverted, ExecutionHalted, GasRequiredExceedsAllowance) as error:
        return repr(error)


def differences(case: Case) -> tuple[list[str], int]:
    """Where the two differ, and how many calls the tables answered."""
    spec = spec_of(case["fork"])
    before = state_from_alloc(read_alloc(case["alloc"], "alloc"))
    view = TrieView(before.root, reader(before.nodes), reader(before.codes))

    def setup(vm: VirtualMachine) -> CallSetup:
        context = execution_context(header_of(case), spec, vm, CHAIN_ID, lambda number: Hash32(earlier_hash(number)))
        return CallSetup(view, replace(context, block=replace(context.block, base_fee_per_gas=0)), 50_000_000)

    plain, native = setup(Interpreter()), setup(machine())
    host = JournaledState(view)
    host.begin_transaction(warm=warm_at_start(spec))
    tables = machine().open_block(host, native.context.block, spec)
    assert tables is not None
    chance = random.Random(repr(case["txs"]))
    wrong: list[str] = []
    answered = 0
    txs = [signed(told) for told in case["txs"]]
    try:
        for _ in range(3):
            for tx in txs:
                request = CallRequest(
                    sender=tx.sender,
                    to=tx.to,
                    gas=chance.choice((None, tx.gas_limit)),
                    gas_price=chance.choice((None, 7)),
                    value=tx.value,
                    data=tx.data,
                    access_list=tx.access_list,
                )
                gas_max = chance.choice(GAS_MAX)
                if chance.random() < ESTIMATES:
                    execute = on_tables(request, native, tables, gas_max)
                    if tx.to is None:
                        context = replace(native.context, vm=ShortMessages(machine(), gas_max))
                        execute = on_the_state(request, replace(native, context=context))
                    found = _answer(lambda request=request, on=execute: estimate_gas(request, native, execute=on))
                    expected = None if found is None else _answer(lambda request=request: estimate_gas(request, plain))
                else:
                    found = _answer(lambda request=request, most=gas_max: short_call(request, native, tables, most))
                    expected = None if found is None else _answer(lambda request=request: call(request, plain).outcome)
                if found is None:
                    continue
                answered += 1
                if found != expected:
                    wrong.append(f"{expected!r} on plain, {found!r} with {gas_max} gas")
    finally:
        tables.abandon()
    return wrong, answered
