"""Runs short calls on the event loop: most calls of wallets take 30 µs, less than passing them to a worker thread.

    eth_call ─▶ likely short? ─▶ run on the event loop, aborted after GAS_MAX gas ─▶ answer
                │                on the native machine's tables for this block, or on the plain machine
                └─▶ no, or aborted: run again from the start in the worker thread (work_lane)

With blocks on demand, eth_estimateGas goes the same way. Contract code cannot notice the limit, so the answer is the
same either way. The event loop's time for such calls is limited, too: when it is used up, all calls go to the worker
thread for a while.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.frame import ChildCall, Frame, GasFloorReached
from evmesh.node.evm.machine import FrameResult, MessageMachine, Tracer, VirtualMachine
from evmesh.node.evm.outcome import Outcome
from evmesh.node.execution.calls import (
    CallRequest,
    call,
    estimate_gas,
    on_the_state,
)
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.call_blocks import CallBlock
from evmesh.node.rpc.call_tables import CallTables, checked
from evmesh.node.runtime.clock import Clock

GAS_MAX: Final = 40_000
"""Takes 3 ms at most."""
GAS_MAX_ON_DEMAND: Final = 200_000
"""The same with blocks on demand. There the event loop also executes blocks with few transactions."""
EXECUTIONS_MAX: Final = 10
"""For one estimate. Most need two to seven, and only the first one reads the state."""
DATA_BYTES_MAX: Final = 4_096
ACCESSES_MAX: Final = 20
"""The accounts and slots that an access list may name. The native machine reads them all before the code starts."""
CREDIT_MS_MAX: Final = 40
SHARE: Final = 0.9
"""Share of the event loop's time that short calls may use in the long run; CREDIT_MS_MAX can be used at once."""
LONG_KEPT: Final = 1_024
"""How many aborted calls are remembered, by target and selector. Such calls go to the worker thread directly."""


class BriefMachine:
    """Runs frames until all frames together have used ``gas_max``, then raises GasFloorReached."""

    __slots__ = ("_left", "_machine")

    def __init__(self, machine: VirtualMachine, gas_max: int = GAS_MAX) -> None:
        self._machine = machine
        self._left = gas_max

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Run a frame on the wrapped machine. Raises GasFloorReached."""
        before = frame.gas
        frame.floor = max(0, before - self._left)
        result = self._machine.run_frame(frame, tracer)
        used = before - frame.gas
        if isinstance(result, ChildCall):
            message = result.message
            used -= message.gas
            precompile = frame.spec.precompiles.get(message.code_address)
            if precompile is not None and not message.is_create:
                used += min(message.gas, precompile.gas(message.data))
        self._left -= max(0, used)
        if self._left < 0:
            raise GasFloorReached
        return result


class ShortMessages(MessageMachine):
    """Runs whole messages whose code uses at most ``gas_max``. Raises GasFloorReached for others."""

    __slots__ = ("_gas_max", "_machine")

    def __init__(self, machine: MessageMachine, gas_max: int) -> None:
        self._machine = machine
        self._gas_max = gas_max

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Never called, because ``run_message`` runs all frames."""
        raise GasFloorReached

    def run_message(self, *arguments: Any, **options: Any) -> Outcome | None:
        """Run a message on the wrapped machine."""
        options["gas_max"] = self._gas_max
        outcome = self._machine.run_message(*arguments, **options)
        if outcome is None:
            raise GasFloorReached
        return outcome


def _kind(request: CallRequest) -> tuple[Address | None, bytes]:
    """Calls of this kind mostly take equally long: the target and the selector, or the hash of the init code."""
    return request.to, request.data[:4] if request.to is not None else keccak256(request.data)


def _is_slow_to_start(request: CallRequest) -> bool:
    """Whether the call has authorizations or a long access list. GAS_MAX only limits the code that runs after them."""
    accesses = sum([1 + len(slots) for _, slots in request.access_list])
    return bool(request.authorization_list) or accesses > ACCESSES_MAX


def _execution_counter() -> Callable[[], None]:
    """A function that raises GasFloorReached when it is called more than EXECUTIONS_MAX times."""
    left = iter(range(EXECUTIONS_MAX))

    def count() -> None:
        if next(left, None) is None:
            raise GasFloorReached

    return count


class BriefCalls:
    """Decides which calls run on the event loop, and runs them."""

    def __init__(self, clock: Clock, on_demand: bool = False) -> None:
        self._clock = clock
        self.gas_max = GAS_MAX_ON_DEMAND if on_demand else GAS_MAX
        """The gas that one execution may use."""
        self.may_estimate = on_demand
        """Whether estimates may run on the event loop. With regular blocks, their executions would delay votes."""
        self._credit_ms = float(CREDIT_MS_MAX)
        self._credited_ms = clock.monotonic_ms()
        self._long: dict[tuple[Address | None, bytes], None] = {}
        self._tables = CallTables()

    def call(self, request: CallRequest, block: CallBlock) -> Outcome:
        """Execute a call. Raises GasFloorReached if it is too long, or InvalidTransaction."""
        setup, vm = block.setup, block.setup.context.vm
        if request.to in setup.context.spec.precompiles:
            raise GasFloorReached
        outcome = self._tables.call(request, block, self.gas_max)
        if outcome is not None:
            return outcome
        limited = ShortMessages(vm, self.gas_max) if isinstance(vm, MessageMachine) else BriefMachine(vm, self.gas_max)
        return call(request, setup.on_machine(limited)).outcome

    def estimate(self, request: CallRequest, block: CallBlock) -> int | None:
        """As ``estimate_gas``, in compiled code. None if the machine has none.

        Raises GasFloorReached if an execution is too long.
        """
        setup, vm, count = block.setup, block.setup.context.vm, _execution_counter()
        if not isinstance(vm, MessageMachine):
            return None
        if request.to is None:
            execute = on_the_state(request, setup.on_machine(ShortMessages(vm, self.gas_max)))
            return estimate_gas(request, setup, execute=checked(execute, count))
        gas = self._tables.estimate(request, block, self.gas_max, count)
        if gas is None:
            raise GasFloorReached
        return gas

    def may_begin(self, request: CallRequest, may_create: bool = False) -> bool:
        """Whether to run the call on the event loop. If so, call ``ended`` after it."""
        too_much = not may_create if request.to is None else len(request.data) > DATA_BYTES_MAX
        if too_much or _is_slow_to_start(request) or (self._long and _kind(request) in self._long):
            return False
        now_ms = self._clock.monotonic_ms()
        passed_ms = now_ms - self._credited_ms
        if passed_ms:
            self._credit_ms = min(CREDIT_MS_MAX, self._credit_ms + passed_ms * SHARE)
            self._credited_ms = now_ms
        return self._credit_ms > 0

    def ended(self) -> None:
        """Subtract the time of the call that just ended. The clock's rounding to 1 ms evens out over many calls."""
        self._credit_ms -= self._clock.monotonic_ms() - self._credited_ms

    def was_long(self, request: CallRequest) -> None:
        """Remember an aborted call, so that the next call of the same function goes to the worker thread directly."""
        self._long[_kind(request)] = None
        if len(self._long) > LONG_KEPT:
            del self._long[next(iter(self._long))]
