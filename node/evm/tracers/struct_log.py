"""The struct logger, geth's default tracer: each step with its stack, and if requested memory and return data.

It converts each step to JSON at the next event, when the gas cost is known. So it can limit the size of the trace.
"""

from __future__ import annotations

from typing import Any, Final

import orjson

from evmesh.node.evm.frame import Frame
from evmesh.node.evm.message import Message
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Halt, Outcome, Success
from evmesh.node.evm.tracers.nesting import to_json
from evmesh.node.evm.tracers.transaction_tracer import STEPS_MAX, Budget, TransactionStart, TransactionTracer
from evmesh.node.evm.tracers.words import failure, opcode_name
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import U64_MAX, Address
from evmesh.node.state.journal import JournaledState

_SLOAD: Final = int(Opcode.SLOAD)
_SSTORE: Final = int(Opcode.SSTORE)
REFUNDING: Final = (int(Opcode.SSTORE), int(Opcode.SELFDESTRUCT))
"""Their steps show the refund counter after the instruction, as in geth. Other steps show it before the instruction."""


def step_price(frame: Frame, opcode: int, gas_before: int, given: int) -> int:
    """The gas cost of a step, without the gas ``given`` to a contract creation.

    If the cost exceeds 64 bits, it is only the base gas, as in geth.
    """
    price = gas_before - frame.gas - given
    if price > U64_MAX:
        return frame.spec.instructions.dispatch[opcode][1]
    return price


@frozen
class StructLogConfig:
    """geth's options. ``limit``: bytes of steps after which no more are logged; 0 for none."""

    enable_memory: bool = False
    disable_stack: bool = False
    disable_storage: bool = False
    enable_return_data: bool = False
    limit: int = 0
    steps: range = range(STEPS_MAX)
    """The steps to log, counted from 0. geth has no such option."""


class StructLog(TransactionTracer):
    """Collects the steps of one transaction."""

    def __init__(self, config: StructLogConfig, budget: Budget) -> None:
        self._config = config
        self._budget = budget
        self._restart()

    def _restart(self) -> None:
        self._lines: list[orjson.Fragment] = []
        self._size = 0
        self._index = -1
        self._storage: dict[Address, dict[str, str]] = {}
        self._line: dict[str, Any] | None = None
        self._frame: Frame | None = None
        self._refund = 0
        self._opcode = 0
        self._gas_used = 0
        self._outcome: Outcome = Success(0, b"")

    def begin(self, start: TransactionStart) -> None:
        """Start a new trace."""
        self._restart()

    def enter(self, message: Message) -> None:
        """Complete the step that made the call. The gas that a creation passes on is not part of its cost."""
        self._settle(message.gas if message.is_create else 0)

    def step(self, frame: Frame, opcode: int) -> None:
        """Record the step. Its gas cost follows at the next event."""
        self._budget.step()
        self._settle()
        config = self._config
        self._index += 1
        if self._index not in config.steps or 0 < config.limit < self._size:
            return
        line: dict[str, Any] = {
            "pc": frame.pc,
            "op": opcode_name(opcode),
            "gas": frame.gas,
            "gasCost": 0,
            "depth": frame.message.depth + 1,
        }
        if not config.disable_stack:
            line["stack"] = [hex(item) for item in frame.stack]
        if config.enable_return_data and frame.return_data:
            line["returnData"] = "0x" + frame.return_data.hex()
        if config.enable_memory and frame.memory:
            memory = frame.memory.hex()
            line["memory"] = ["0x" + memory[start : start + 64] for start in range(0, len(memory), 64)]
        if not config.disable_storage and opcode in (_SLOAD, _SSTORE):
            self._show_storage(line, frame, opcode)
        self._refund = getattr(frame.host, "refund", 0)
        self._opcode = opcode
        self._line, self._frame = line, frame

    def _show_storage(self, line: dict[str, Any], frame: Frame, opcode: int) -> None:
        """Add all slots of the account that the trace has accessed so far, including this instruction's."""
        stack = frame.stack
        if len(stack) < (1 if opcode == _SLOAD else 2):
            return
        slot = stack[-1]
        value = frame.host.storage(frame.address, slot) if opcode == _SLOAD else stack[-2]
        seen = self._storage.setdefault(frame.address, {})
        seen[f"0x{slot:064x}"] = f"0x{value:064x}"
        line["storage"] = dict(seen)

    def fault(self, frame: Frame, opcode: int, halt: Halt) -> None:
        """Add the error to the failed step."""
        if self._line is not None:
            self._line["error"] = failure(halt)
        self._settle()

    def exit(self, message: Message, outcome: Outcome) -> None:
        """Complete the frame's last step."""
        self._settle()

    def _settle(self, given: int = 0) -> None:
        line, frame = self._line, self._frame
        if line is None or frame is None:
            return
        line["gasCost"] = step_price(frame, self._opcode, line["gas"], given)
        refund: int = getattr(frame.host, "refund", 0) if self._opcode in REFUNDING else self._refund
        if refund:
            line["refund"] = refund
        encoded = to_json(line)
        self._budget.hold(len(encoded))
        self._size += len(encoded)
        self._lines.append(orjson.Fragment(encoded))
        self._line = None
        self._frame = None

    def end(self, gas_used: int, outcome: Outcome, host: JournaledState) -> None:
        """Record the gas used in the receipt and the outcome."""
        self._settle()
        self._gas_used = gas_used
        self._outcome = outcome

    def result(self) -> dict[str, Any]:
        """geth's object. The steps are already encoded as JSON (``orjson.Fragment``)."""
        return {
            "gas": self._gas_used,
            "failed": not isinstance(self._outcome, Success),
            "returnValue": "0x" + self._outcome.output.hex(),
            "structLogs": self._lines,
        }
