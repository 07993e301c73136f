"""checksumTracer: checksums of a transaction's steps, to compare executions whose struct logs are too large.

It makes a checksum at regular distances, and one at the end. A checksum covers the whole frame at that step. For the
steps in between, that would take too long, so it covers their pc, gas, top of the stack and logs. A wrong value still
shows in the next checksum, unless it is overwritten before an instruction uses it.
"""

from __future__ import annotations

from typing import Final
from zlib import crc32

from evmesh.node.evm.frame import Frame
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Halt, Outcome, Success
from evmesh.node.evm.tracers.transaction_tracer import Budget, TransactionStart, TransactionTracer
from evmesh.node.state.journal import JournaledState

_LOGS: Final = frozenset(range(Opcode.LOG0, Opcode.LOG4 + 1))
_STORES: Final = frozenset((int(Opcode.SSTORE), int(Opcode.TSTORE)))
_FIRST_SYSTEM_OPCODE: Final = int(Opcode.CREATE)
"""From here on, instructions pass memory to another frame or end this one."""
VALUES_MAX: Final = 4_096
"""The tracer collects so many values before it adds them to the checksum."""
CHECKSUM_BYTES: Final = 40
"""What one checksum takes in memory."""


class ChecksumTracer(TransactionTracer):
    """Covers ``steps``, which count from 0. The first of them gets a checksum, and then one in ``every``."""

    def __init__(self, steps: range, every: int, budget: Budget) -> None:
        self._first, self._end = steps.start, steps.stop
        self._every = every
        self._budget = budget
        self._restart()

    def _restart(self) -> None:
        self._index = -1
        self._values: list[object] = []
        self._checksum = 0
        self._checksums: list[int] = []
        self._after_log = False

    def begin(self, start: TransactionStart) -> None:
        """Start a new trace."""
        self._restart()

    def step(self, frame: Frame, opcode: int) -> None:
        """Record the step, and make a checksum if one is due."""
        self._budget.step()
        self._index = index = self._index + 1
        if not self._first <= index < self._end:
            return
        values, stack = self._values, frame.stack
        values += (frame.pc, frame.gas, stack[-1] if stack else 0)
        if self._after_log:
            log = frame.host.last_log
            values += (log.address, *log.topics, crc32(log.data))
        self._after_log = opcode in _LOGS
        if (index - self._first) % self._every == 0:
            self._record_frame(frame)
            self._make_checksum()
        elif opcode >= _FIRST_SYSTEM_OPCODE:
            self._record_frame(frame)
        elif opcode in _STORES:
            values += stack[-2:]
        if len(values) > VALUES_MAX:
            self._add_values()

    def fault(self, frame: Frame, opcode: int, halt: Halt) -> None:
        """A LOG instruction that fails leaves no log."""
        self._after_log = False

    def end(self, gas_used: int, outcome: Outcome, host: JournaledState) -> None:
        """Make the last checksum, unless the transaction has gone on after the chosen steps."""
        if self._index + 1 < self._end:
            self._values += (gas_used, isinstance(outcome, Success))
            self._make_checksum()

    def result(self) -> list[int]:
        """The checksums (CRC-32)."""
        return self._checksums

    def _record_frame(self, frame: Frame) -> None:
        self._budget.check_time()  # the memory can have megabytes
        self._values += (*frame.stack, crc32(frame.memory), crc32(frame.return_data), frame.host.refund)

    def _add_values(self) -> None:
        self._checksum = crc32(repr(self._values).encode(), self._checksum)
        self._values.clear()

    def _make_checksum(self) -> None:
        self._budget.hold(CHECKSUM_BYTES)
        self._add_values()
        self._checksums.append(self._checksum)
