"""Writes to the node's log what contracts of a development chain say, and where calls and transactions fail.

The node that got the request executes it again with tracers. For failures the log has the positions in the code; the
commands that show the log find the names and source lines (network/call_stack.py).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import replace
from functools import partial
from inspect import iscoroutine
from typing import Any, Final

import orjson

from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.transaction_index import Location
from evmesh.node.evm.frame import GasFloorReached
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.tracers.calls_to import CallsTo
from evmesh.node.evm.tracers.failed_calls import CallsOnly
from evmesh.node.evm.tracers.failure_tracer import CALLS_MAX, FailureTracer
from evmesh.node.evm.tracers.mux_tracer import MuxTracer
from evmesh.node.evm.tracers.transaction_tracer import Budget, TransactionTracer
from evmesh.node.execution.calls import CallRequest
from evmesh.node.execution.overrides import BlockOverrides
from evmesh.node.execution.tracing import trace_call, trace_transaction
from evmesh.node.primitives.json_rpc import EXECUTION_REVERTED
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.brief_calls import BriefMachine
from evmesh.node.rpc.call_parameters import StateOverrides
from evmesh.node.rpc.debug import find_transaction, make_replay, replayed, run_replay
from evmesh.node.rpc.dev_console import CONSOLE, NAME, text_of
from evmesh.node.rpc.errors import RpcError
from evmesh.node.rpc.eth_calls import call_setup, check_chain
from evmesh.node.rpc.methods import Method
from evmesh.node.rpc.parameters import BlockId, Tag
from evmesh.node.rpc.transaction_request import TransactionRequest
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.blocks import Block
from evmesh.node.types.transactions import Transaction

TEXT_MAX: Final = 4_096
UNSHOWN_MAX: Final = 10_000
STEPS_MAX: Final = 5_000_000
"""Instructions that are executed again."""
FAILED_STEPS_MAX: Final = 200_000
"""The same for a failed call. One that fails after more of them mostly loops there."""
BRIEF_STEPS_MAX: Final = 2_000
"""The same for a failed call that is executed again on the event loop. Takes some milliseconds."""
TIME_MS_MAX: Final = 5_000
"""For executing a request again. The client waits for its answer until then."""

Wrap = Callable[[VirtualMachine], VirtualMachine]
"""Given the node's machine, returns the machine on which a call runs again."""
Traced = Callable[[TransactionTracer, Deadline, Wrap], Callable[[], Any]]
"""Prepares to execute a call or transaction again. Transactions ignore ``Wrap``: their receipts tell their gas."""


async def after_sending(api: Api, tx: Transaction) -> None:
    """Wait for the transaction's block, if there is one at once, and log what it says and where it fails."""
    await api.dev.wait_for_block(tx)
    if api.backend.ledger is None:
        return
    location = api.backend.chain.transaction_location(tx.hash)
    if location is None:
        show_when_included(api, tx)
    elif (showing := _showing(api, tx, location)) is not None:
        await showing


def show_when_included(api: Api, tx: Transaction) -> None:
    """Once a block has this waiting transaction, log what it says and where it fails."""
    if api.backend.ledger is None:
        return
    api.dev.unshown[tx.hash] = None
    if len(api.dev.unshown) > UNSHOWN_MAX:
        del api.dev.unshown[next(iter(api.dev.unshown))]


def follow(api: Api) -> None:
    """Watch new blocks for the transactions of ``show_when_included``."""
    running: dict[asyncio.Task[None], None] = {}

    def ended(task: asyncio.Task[None]) -> None:
        running.pop(task, None)
        if not task.cancelled() and task.exception() is not None:
            api.backend.log.debug("a transaction cannot be executed again", why=str(task.exception()))

    def start(work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work, name="rpc/shown")
        running[task] = None
        task.add_done_callback(ended)

    async def look_at(block: Block) -> None:
        for index, tx in enumerate(block.transactions):
            if tx.hash in api.dev.unshown:
                del api.dev.unshown[tx.hash]
                if (showing := _showing(api, tx, (block.hash, index))) is not None:
                    start(showing)

    def on_news(news: NewHead) -> None:
        if api.dev.unshown:
            for block in news.added:
                start(look_at(block))

    api.backend.chain.feed.subscribe(on_news, NewHead)


def _showing(api: Api, tx: Transaction, location: Location) -> Coroutine[Any, Any, None] | None:
    """A coroutine that logs what a mined transaction says and where it fails. None if there is nothing to log."""
    contents = api.backend.chain.contents_of(location[0])
    receipts = () if contents is None else contents.receipts
    failed = len(receipts) > location[1] and not receipts[location[1]].succeeded
    if not failed and not _may_speak(api, tx):
        return None

    def traced(tracer: TransactionTracer, deadline: Deadline, wrap: Wrap) -> Callable[[], Any]:
        block, index = find_transaction(api, tx.hash)
        return partial(trace_transaction, make_replay(api, block, deadline), index, tracer)

    brief = failed and receipts[-1].cumulative_gas_used <= api.brief.gas_max
    return _show(api, traced, failed, brief, tx=tx.hash)


def over(methods: Mapping[str, Method]) -> dict[str, Method]:
    """The same methods; those that execute calls also log what these say and where they fail, as anvil does."""
    found = dict(methods)
    for name in ("eth_call", "eth_estimateGas"):
        found[name] = replace(methods[name], function=_shown(name, methods[name].function))
    sends = methods["eth_sendTransaction"]
    found[sends.name] = replace(sends, function=_sent(sends.name, sends.function))
    return found


def _shown(name: str, function: Callable[..., Any]) -> Callable[..., Any]:
    def run(api: Api, request: CallRequest, *rest: Any) -> Any:
        try:
            answer = function(api, request, *rest)
        except RpcError as error:
            return _refused(api, name, error, _call(api, request, *rest), True)
        return later(api, answer, request, *rest) if iscoroutine(answer) or api.dev.console_is_used else answer

    async def later(api: Api, answer: Any, request: CallRequest, *rest: Any) -> Any:
        try:
            value = await answer if iscoroutine(answer) else answer
        except RpcError as error:
            return await _refused(api, name, error, _call(api, request, *rest), False)
        if api.dev.console_is_used:
            await _show(api, _call(api, request, *rest), False, not iscoroutine(answer))
        return value

    return run


def _sent(name: str, function: Callable[..., Any]) -> Callable[..., Any]:
    async def run(api: Api, request: TransactionRequest) -> Any:
        try:
            return await function(api, request)
        except RpcError as error:
            if error.code != EXECUTION_REVERTED:
                raise
            # it failed when its gas was estimated
            return await _refused(api, name, error, _call(api, request.call, Tag.PENDING), False)

    return run


async def _refused(api: Api, name: str, error: RpcError, traced: Traced, brief: bool) -> Any:
    await _show(api, traced, True, brief, method=name, why=error.message)
    raise error


def _call(
    api: Api,
    request: CallRequest,
    block: BlockId,
    state: StateOverrides | None = None,
    changes: BlockOverrides | None = None,
) -> Traced:
    def traced(tracer: TransactionTracer, deadline: Deadline, wrap: Wrap) -> Callable[[], Any]:
        # The node refuses a call for another chain without running it, so it must not run for the log either.
        check_chain(request, api.backend.chain.chain_id)
        setup = call_setup(api, block, state, changes, deadline)
        context = replace(setup.context, vm=wrap(setup.context.vm))
        return partial(trace_call, request, setup.gas_of(request), JournaledState(setup.view), context, tracer)

    return traced


async def _show(api: Api, traced: Traced, failed: bool, brief: bool, **about: Any) -> None:
    """``brief``: it was short enough for the event loop (rpc/brief_calls.py), so it may run there again."""
    if not api.dev.logs_calls:
        return
    log, deadline = api.backend.log, Deadline(api.backend.runtime.clock, TIME_MS_MAX)
    budget = Budget(deadline.passed, (BRIEF_STEPS_MAX if brief else FAILED_STEPS_MAX) if failed else STEPS_MAX)
    said, failures = CallsTo(CONSOLE), FailureTracer(budget)
    tracers: dict[str, TransactionTracer] = {"said": said, "failures": failures}

    def wrap(vm: VirtualMachine) -> VirtualMachine:
        if not brief:
            return vm
        # The second run can be longer than the first: it gets the gas limit of a call, and an estimate had less.
        return BriefMachine(vm if failed else CallsOnly(vm), api.brief.gas_max)

    try:
        work = traced(MuxTracer(tracers if failed else {"said": said}, budget), deadline, wrap)
        if brief:
            run_replay(work)
        else:
            await replayed(api, work)
        calls = failures.result()
    except GasFloorReached:
        return await _show(api, traced, failed, False, **about)
    except RpcError as error:
        if brief:  # it has more instructions than that
            return await _show(api, traced, failed, False, **about)
        log.debug("a request is not executed again to its end", why=error.message)
        calls = failures.running()[:CALLS_MAX]
    for data in said.result():
        log.info("console.log", text=text_of(data)[:TEXT_MAX])
    if failed:
        log.info("call failed", **about, calls=orjson.dumps(calls).decode() if calls else None)


def _may_speak(api: Api, tx: Transaction) -> bool:
    """Whether a contract on this chain uses the console. Another node may have written its code to the state."""
    if not api.dev.console_is_used:
        view = api.backend.chain.view_at(api.backend.chain.head)
        account = None if tx.to is None else view.account(tx.to)
        api.dev.console_is_used = account is not None and NAME in view.code(account.code_hash)
    return api.dev.console_is_used
