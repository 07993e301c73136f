"""eth: execution without a transaction: eth_call, eth_estimateGas, eth_createAccessList."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from dataclasses import replace
from typing import Any

from evmesh.node.evm.frame import Frame, GasFloorReached
from evmesh.node.evm.machine import BlockTables, FrameResult, MessageMachine, Tracer, VirtualMachine
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.spec import Spec
from evmesh.node.evm.tracers.words import failure
from evmesh.node.execution.calls import (
    CallRequest,
    CallResult,
    CallSetup,
    ExecutionHalted,
    ExecutionReverted,
    GasRequiredExceedsAllowance,
    call,
    create_access_list,
    estimate_gas,
)
from evmesh.node.execution.context import execution_context
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.overrides import BlockOverrides, OverrideError, with_moved_precompiles
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.brief_calls import BriefMachine
from evmesh.node.rpc.call_parameters import BlockOverridesArgument, CallArgument, StateOverrides, StateOverridesArgument
from evmesh.node.rpc.errors import RpcError, execution_reverted, refused, successful_output
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockId, Tag
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.overrides import overridden
from evmesh.node.types.blocks import Header
from evmesh.node.types.invalid import InvalidTransaction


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
    backend = api.backend
    header, view = api.blocks.state(block)
    machine = TimedMachine(backend.vm, deadline or api.lane.deadline())
    spec = rules(api, header, state, changes)
    context = execution_context(header, spec, machine, backend.chain.chain_id, known_hashes(api, header))
    if changes is not None:
        context = replace(context, block=changes.applied_to(context.block))
    return CallSetup(view if state is None else overridden(view, state.accounts), context, backend.limits.gas_cap)


def rules(api: Api, header: Header, state: StateOverrides | None, changes: BlockOverrides | None) -> Spec:
    """The fork's rules for the block, with overridden number and time, and moved precompiles. Raises RpcError."""
    if changes is not None and (changes.number is not None or changes.time is not None):
        header = replace(
            header,
            number=header.number if changes.number is None else changes.number,
            timestamp=header.timestamp if changes.time is None else changes.time,
        )
    spec = api.backend.chain.spec_for(header)
    if state is None:
        return spec
    try:
        return with_moved_precompiles(spec, state.moves)
    except OverrideError as error:
        raise refused(str(error)) from None


def known_hashes(api: Api, header: Header) -> Callable[[int], Hash32]:
    """A function for BLOCKHASH in this block. It returns 0 for blocks that only exist through an overridden number."""
    chain = api.backend.chain
    parent = chain.header_by_hash(header.parent_hash) or header
    block_hash = chain.block_hashes(parent)
    return lambda number: block_hash(number) if number <= parent.number else ZERO_HASH


def check_chain(request: CallRequest, chain_id: int) -> None:
    """Raise RpcError if the call has the chain id of another chain."""
    if request.chain_id is not None and request.chain_id != chain_id:
        raise refused(f"chainId does not match node's (have={request.chain_id}, want={chain_id})")


def run_call(function: Callable[..., Any], request: CallRequest, setup: CallSetup) -> Any:
    """Call a function of execution/calls.py. Raises RpcError with geth's message where it fails."""
    check_chain(request, setup.context.block.chain_id)
    try:
        return function(request, setup)
    except InvalidTransaction as error:
        raise _refused_call(error, request, setup.gas_cap) from error
    except ExecutionReverted as error:
        raise execution_reverted(error.data) from error
    except (ExecutionHalted, GasRequiredExceedsAllowance) as error:
        raise refused(str(error)) from error


def _refused_call(error: InvalidTransaction, request: CallRequest, gas_cap: int) -> RpcError:
    return refused(f"err: {geth_message(error)} (supplied gas {request.gas or gas_cap})")


@method("eth_call")
def eth_call(
    api: Api,
    request: CallArgument,
    block: BlockId = Tag.LATEST,
    state: StateOverridesArgument | None = None,
    changes: BlockOverridesArgument | None = None,
) -> str | Coroutine[Any, Any, str]:
    """Execute a call and return its output. A revert is error 3, with the output in ``data``."""
    if state is None and changes is None and api.brief.may_begin(request):
        try:
            return _brief_call(api, request, block)
        except GasFloorReached:
            api.brief.was_long(request)
        finally:
            api.brief.ended()
    return _call_in_lane(api, request, call_setup(api, block, state, changes))


def _brief_call(api: Api, request: CallRequest, block: BlockId) -> str:
    """Execute the call on the event loop. Raises GasFloorReached if it takes too long, or RpcError."""
    backend, chain = api.backend, api.backend.chain
    header, view = api.blocks.state(block)

    def make() -> CallSetup:
        spec = chain.spec_for(header)
        context = execution_context(header, spec, backend.vm, chain.chain_id, known_hashes(api, header))
        return CallSetup(view, context, backend.limits.gas_cap)

    cached = api.brief.block_context(header, view, make)
    if request.to in cached.setup.context.spec.precompiles:
        raise GasFloorReached
    check_chain(request, chain.chain_id)
    is_free = not (request.fee_cap or request.max_priority_fee_per_gas)
    try:
        outcome = api.brief.run(request) if is_free else None
        if outcome is None:
            setup = cached.free if is_free else cached.setup
            context = replace(setup.context, vm=BriefMachine(backend.vm, api.brief.gas_max))
            outcome = call(request, replace(setup, context=context)).outcome
        return to_data(successful_output(outcome))
    except InvalidTransaction as error:
        raise _refused_call(error, request, backend.limits.gas_cap) from error


async def _call_in_lane(api: Api, request: CallRequest, setup: CallSetup) -> str:
    return _output(await api.lane.run(run_call, call, request, setup))


def _output(result: CallResult) -> str:
    return to_data(successful_output(result.outcome))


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
    setup = call_setup(api, block, state, changes)
    gas = brief_estimate(api, request, setup)
    return _estimate_in_lane(api, request, setup) if gas is None else to_quantity(gas)


async def _estimate_in_lane(api: Api, request: CallRequest, setup: CallSetup) -> str:
    return to_quantity(await long_estimate(api, request, setup))


async def long_estimate(api: Api, request: CallRequest, setup: CallSetup) -> int:
    """The gas limit that a transaction needs, computed in the worker thread. Raises RpcError."""
    gas: int = await api.lane.run(run_call, estimate_gas, request, setup)
    return gas


def brief_estimate(api: Api, request: CallRequest, setup: CallSetup) -> int | None:
    """The same, computed on the event loop. None if that would take too long."""
    brief = api.brief
    if not (brief.may_estimate and brief.may_begin(request, may_create=True)):
        return None
    try:
        gas: int | None = run_call(
            lambda request, setup: brief.estimate(request, setup, api.backend.vm), request, setup
        )
        return gas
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
