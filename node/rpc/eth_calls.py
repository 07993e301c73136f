"""eth: execution without a transaction: eth_call, eth_estimateGas, eth_createAccessList."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from evmesh.node.evm.frame import Frame, GasFloorReached
from evmesh.node.evm.machine import BlockTables, FrameResult, MessageMachine, Tracer, VirtualMachine
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.tracers.words import failure
from evmesh.node.execution.calls import (
    CallRequest,
    CallSetup,
    ExecutionHalted,
    ExecutionReverted,
    GasRequiredExceedsAllowance,
    call,
    create_access_list,
    estimate_gas,
)
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.overrides import BlockOverrides
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.call_blocks import CallBlock
from evmesh.node.rpc.call_parameters import BlockOverridesArgument, CallArgument, StateOverrides, StateOverridesArgument
from evmesh.node.rpc.call_tables import CallTables
from evmesh.node.rpc.errors import execution_reverted, refused, successful_output
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockId, Tag
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.types.invalid import InvalidTransaction

T = TypeVar("T")


class TimedMachine(MessageMachine):
    """Checks a deadline before each frame or message. Within one of these only the gas limit stops the execution."""

    def __init__(self, machine: VirtualMachine, deadline: Deadline) -> None:
        self._machine = machine
        self._deadline = deadline

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Run a frame on the wrapped machine. Raises RpcError after the deadline."""
        self._deadline.check()
        return self._machine.run_frame(frame, tracer)

    def run_message(self, *arguments: Any, **options: Any) -> Outcome | None:
        """Run a message on the wrapped machine; None if it only runs frames. Raises RpcError after the deadline."""
        self._deadline.check()
        if not isinstance(self._machine, MessageMachine):
            return None
        return self._machine.run_message(*arguments, **options)


class TimedMachineWithTables(TimedMachine):
    """Also opens tables for a block. Its caller must check the deadline between the transactions on them."""

    def open_block(self, *arguments: Any, **options: Any) -> BlockTables | None:
        """The tables of the wrapped machine, if it has these."""
        return self._machine.open_block(*arguments, **options) if isinstance(self._machine, MessageMachine) else None


def call_setup(
    api: Api,
    block: BlockId,
    state: StateOverrides | None = None,
    changes: BlockOverrides | None = None,
    deadline: Deadline | None = None,
) -> CallSetup:
    """The state and block context for a call, with the client's overrides. Raises RpcError."""
    return _timed(api.call_blocks.get(block, state, changes), deadline or api.lane.deadline())


def _timed(block: CallBlock, deadline: Deadline) -> CallSetup:
    return block.setup.on_machine(TimedMachine(block.setup.context.vm, deadline))


def check_chain(request: CallRequest, chain_id: int) -> None:
    """Raise RpcError if the call has the chain id of another chain."""
    if request.chain_id is not None and request.chain_id != chain_id:
        raise refused(f"chainId does not match node's (have={request.chain_id}, want={chain_id})")


def run_call(function: Callable[..., Any], request: CallRequest, setup: CallSetup) -> Any:
    """Call a function of execution/calls.py. Raises RpcError with geth's message where it fails."""
    return _run(request, setup, function, setup)


def _run(request: CallRequest, setup: CallSetup, function: Callable[..., T], *arguments: Any) -> T:
    """``function(request, *arguments)``, with geth's errors."""
    check_chain(request, setup.context.block.chain_id)
    try:
        return function(request, *arguments)
    except InvalidTransaction as error:
        raise refused(f"err: {geth_message(error)} (supplied gas {request.gas or setup.gas_cap})") from error
    except ExecutionReverted as error:
        raise execution_reverted(error.data) from error
    except (ExecutionHalted, GasRequiredExceedsAllowance) as error:
        raise refused(str(error)) from error


@method("eth_call")
def eth_call(
    api: Api,
    request: CallArgument,
    block: BlockId = Tag.LATEST,
    state: StateOverridesArgument | None = None,
    changes: BlockOverridesArgument | None = None,
) -> str | Coroutine[Any, Any, str]:
    """Execute a call and return its output. A revert is error 3, with the output in ``data``."""
    found = api.call_blocks.get(block, state, changes)
    if not found.has_overrides and api.brief.may_begin(request):
        try:
            return to_data(successful_output(_run(request, found.setup, api.brief.call, found)))
        except GasFloorReached:
            api.brief.was_long(request)
        finally:
            api.brief.ended()
    return _in_lane(api, _long_call, request, found)


async def _in_lane(api: Api, function: Callable[..., T], request: CallRequest, block: CallBlock) -> T:
    return await api.lane.run(_run, request, block.setup, function, block, api.lane_tables, api.lane.deadline())


def _long_call(request: CallRequest, block: CallBlock, tables: CallTables, deadline: Deadline) -> str:
    deadline.check()
    outcome = tables.call(request, block, block.setup.gas_cap)
    if outcome is None:
        outcome = call(request, _timed(block, deadline)).outcome
    return to_data(successful_output(outcome))


@method("eth_estimateGas")
def eth_estimate_gas(
    api: Api,
    request: CallArgument,
    block: BlockId = Tag.PENDING,
    state: StateOverridesArgument | None = None,
    changes: BlockOverridesArgument | None = None,
) -> str | Coroutine[Any, Any, str]:
    """A gas limit with which the transaction succeeds, by default on the pending block.

    So the estimate works for a contract whose deployment is still in the pool (as in anvil and hardhat; geth's default
    is latest).
    """
    found = api.call_blocks.get(block, state, changes)
    gas = brief_estimate(api, request, found)
    return _estimate_in_lane(api, request, found) if gas is None else to_quantity(gas)


async def _estimate_in_lane(api: Api, request: CallRequest, block: CallBlock) -> str:
    return to_quantity(await long_estimate(api, request, block))


async def long_estimate(api: Api, request: CallRequest, block: CallBlock) -> int:
    """The gas limit that a transaction needs, computed in the worker thread. Raises RpcError."""
    return await _in_lane(api, _estimate, request, block)


def _estimate(request: CallRequest, block: CallBlock, tables: CallTables, deadline: Deadline) -> int:
    gas = tables.estimate(request, block, block.setup.gas_cap, deadline.check)
    return estimate_gas(request, _timed(block, deadline)) if gas is None else gas


def brief_estimate(api: Api, request: CallRequest, block: CallBlock) -> int | None:
    """As ``long_estimate``, on the event loop. None if that would take too long."""
    brief = api.brief
    if block.has_overrides or not (brief.may_estimate and brief.may_begin(request, may_create=True)):
        return None
    try:
        return _run(request, block.setup, brief.estimate, block)
    except GasFloorReached:
        if api.backend.chain.pinned is None:  # else it may only have lacked a fact of the pinned block
            brief.was_long(request)
        return None
    finally:
        brief.ended()


@method("eth_createAccessList")
async def eth_create_access_list(
    api: Api, request: CallArgument, block: BlockId = Tag.LATEST, state: StateOverridesArgument | None = None
) -> Json:
    """The access list of a call and the gas that it uses with this list. ``error`` is set if the call fails."""
    result = await api.lane.run(run_call, create_access_list, request, call_setup(api, block, state))
    answer: Json = {
        "accessList": encoding.access_list(result.access_list),
        "gasUsed": to_quantity(result.gas_used),
    }
    problem = failure(result.outcome)
    if problem:
        answer["error"] = problem
    return answer
