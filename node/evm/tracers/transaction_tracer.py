"""The protocol of tracers for whole transactions, and the limits of a trace.

    begin(start) --enter/step/fault/exit...--> end(gas used, outcome, host) --> result()

``begin`` is called before gas is bought, so that the host still has the state before the transaction.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Container
from typing import Any, Final

from evmesh.node.evm import state_gas
from evmesh.node.evm.machine import Tracer
from evmesh.node.evm.message import Message
from evmesh.node.evm.outcome import Outcome, Revert
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.state.journal import JournaledState

Json = dict[str, Any]

STEPS_MAX: Final = 50_000_000
BYTES_MAX: Final = 48 * 2**20
"""The maximum size of a trace in JSON. It is below the maximum size of an RPC response."""
STEPS_PER_TIME_CHECK: Final = 1_024


class TraceAborted(Exception):
    """The trace has too many steps or bytes, or takes too long. This ends the execution."""


class Budget:
    """The limits of one trace. ``expired`` returns whether its time is over."""

    __slots__ = ("_bytes_left", "_bytes_max", "_expired", "_steps", "_steps_max")

    def __init__(
        self,
        expired: Callable[[], bool] = lambda: False,
        steps_max: int = STEPS_MAX,
        bytes_max: int = BYTES_MAX,
    ) -> None:
        self._expired = expired
        self._steps = 0
        self._steps_max = steps_max
        self._bytes_max = bytes_max
        self._bytes_left = bytes_max

    def step(self) -> None:
        """Count a step. Raises TraceAborted."""
        self._steps += 1
        if self._steps % STEPS_PER_TIME_CHECK == 0:
            self.check_time()
        if self._steps > self._steps_max:
            raise TraceAborted(f"trace stopped: more than {self._steps_max} steps")

    def check_time(self) -> None:
        """Raise TraceAborted if the time is over."""
        if self._expired():
            raise TraceAborted("execution timeout")

    def hold(self, size: int) -> None:
        """Count ``size`` more bytes. Raises TraceAborted."""
        self._bytes_left -= size
        if self._bytes_left < 0:
            raise TraceAborted(f"trace stopped: it is larger than {self._bytes_max} bytes; ask for less detail")


def gas_used_by(message: Message, outcome: Outcome) -> int:
    """How much of its gas a message has used.

    A revert also returns the gas that the transaction paid for a new account before the message began (EIP-8037).
    """
    had = state_gas.after_failure(message.gas, message.state_gas) if isinstance(outcome, Revert) else message.gas
    return had - outcome.gas_left


@frozen
class TransactionStart:
    """A transaction before its execution. ``target``: the account that it calls, or the contract that it creates."""

    host: JournaledState
    sender: Address
    target: Address
    is_create: bool
    gas_limit: int
    coinbase: Address
    authorities: tuple[Address, ...]
    """The signers of its EIP-7702 authorizations."""
    precompiles: Container[Address]
    first_log_index: int = 0
    """The number of logs of earlier transactions in the block."""
    transfer_logs: bool = False
    """Whether the fork logs transfers of ether (EIP-7708)."""


class TransactionTracer(Tracer, ABC):
    """Traces one transaction at a time. ``begin`` starts a new trace."""

    def begin(self, start: TransactionStart) -> None:
        """Called before a transaction."""

    def end(self, gas_used: int, outcome: Outcome, host: JournaledState) -> None:
        """Called after it. ``gas_used``: as in the receipt; ``host``: the state after the transaction."""

    @abstractmethod
    def result(self) -> Any:
        """The transaction's trace as JSON values."""
