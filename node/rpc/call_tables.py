"""Runs calls and estimates on the native machine's tables, which keep what the calls on one block have read.

Compiled code asks Python for each account and slot that its tables lack. That takes longer than most calls' own code.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from evmesh.node.evm.frame import GasFloorReached
from evmesh.node.evm.machine import BlockTables, MessageMachine, TransactionResult
from evmesh.node.evm.outcome import Outcome
from evmesh.node.execution.calls import CallRequest, CallSetup, Execute, estimate_gas, on_tables, short_call
from evmesh.node.execution.transaction import warm_at_start
from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.call_blocks import CallBlock
from evmesh.node.state.journal import JournaledState

T = TypeVar("T")


@frozen
class _Opened:
    """Open tables. Free calls read a base fee of 0, so they cannot share tables with calls that pay."""

    block: CallBlock
    is_free: bool
    setup: CallSetup
    tables: BlockTables


class CallTables:
    """The tables for the block of the last call. Only one thread may use them at a time."""

    def __init__(self) -> None:
        self._opened: _Opened | None = None

    def call(self, request: CallRequest, block: CallBlock, gas_max: int) -> Outcome | None:
        """As ``calls.call``. None if the tables cannot run it, or if it needs more than ``gas_max``."""
        return self._run(short_call, request, block, gas_max)

    def estimate(self, request: CallRequest, block: CallBlock, gas_max: int, check: Callable[[], None]) -> int | None:
        """As ``estimate_gas``. None if the tables cannot finish an execution. Calls ``check`` before each one."""
        return self._run(_estimate, request, block, gas_max, check)

    def _run(self, function: Callable[..., T | None], request: CallRequest, block: CallBlock, *rest: Any) -> T | None:
        if request.to is None:
            return None
        opened = self._opened
        if opened is None or opened.block is not block or opened.is_free != request.is_free:
            self._close()
            opened = self._opened = _open(block, request.is_free)
            if opened is None:
                return None
        result = None
        try:
            result = function(request, opened.setup, opened.tables, *rest)
            return result
        finally:
            # without a result, a read of the state may have failed and left an entry with a wrong value
            if result is None or block.has_overrides or opened.tables.is_large:
                self._close()

    def _close(self) -> None:
        if self._opened is not None:
            self._opened.tables.abandon()
            self._opened = None


def _open(block: CallBlock, is_free: bool) -> _Opened | None:
    """None if the machine has no tables."""
    setup = CallSetup(block.setup.view, block.free_context, block.setup.gas_cap) if is_free else block.setup
    context = setup.context
    if not isinstance(context.vm, MessageMachine):
        return None
    host = JournaledState(setup.view)
    host.begin_transaction(warm=warm_at_start(context.spec))
    tables = context.vm.open_block(host, context.block, context.spec)
    return None if tables is None else _Opened(block, is_free, setup, tables)


def _estimate(
    request: CallRequest, setup: CallSetup, tables: BlockTables, gas_max: int, check: Callable[[], None]
) -> int | None:
    try:
        return estimate_gas(request, setup, execute=checked(on_tables(request, setup, tables, gas_max), check))
    except GasFloorReached:
        return None


def checked(execute: Execute, check: Callable[[], None]) -> Execute:
    """As ``execute``, but calls ``check`` before each execution."""

    def check_and_execute(gas: int) -> TransactionResult | None:
        check()
        return execute(gas)

    return check_and_execute
