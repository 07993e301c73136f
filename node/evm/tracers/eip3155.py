"""EIP-3155: a JSON line for each step, one at the end of each transaction, and one with the state root if known."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, TextIO

from evmesh.node.evm.frame import Frame
from evmesh.node.evm.machine import Tracer
from evmesh.node.evm.message import Message
from evmesh.node.evm.outcome import Halt, Outcome
from evmesh.node.evm.tracers.struct_log import REFUNDING, step_price
from evmesh.node.evm.tracers.transaction_tracer import gas_used_by
from evmesh.node.evm.tracers.words import failure, opcode_name


@dataclass(slots=True)
class _Step:
    """A step whose gas cost is not known yet."""

    frame: Frame
    gas: int
    line: dict[str, Any]


class StructLines(Tracer):
    """Writes each step when its gas cost is known, so it keeps at most one step in memory."""

    def __init__(self, out: TextIO, *, stack: bool = True, memory: bool = False, return_data: bool = False) -> None:
        self._out = out
        self._stack = stack
        self._memory = memory
        self._return_data = return_data
        self._last: _Step | None = None

    def enter(self, message: Message) -> None:
        """Write the step that made the call. The gas that a creation passes on is not part of its cost."""
        self.settle(message.gas if message.is_create else 0)

    def step(self, frame: Frame, opcode: int) -> None:
        """Keep the step until its gas cost is known."""
        self.settle()
        line: dict[str, Any] = {"pc": frame.pc, "op": opcode, "gas": hex(frame.gas), "gasCost": "0x0"}
        if self._memory and frame.memory:
            line["memory"] = "0x" + frame.memory.hex()
        line["memSize"] = len(frame.memory)
        if self._stack:
            line["stack"] = [hex(item) for item in frame.stack]
        if self._return_data:
            line["returnData"] = "0x" + frame.return_data.hex()
        line["depth"] = frame.message.depth + 1
        line["refund"] = getattr(frame.host, "refund", 0)
        line["opName"] = opcode_name(opcode)
        self._last = _Step(frame, frame.gas, line)

    def fault(self, frame: Frame, opcode: int, halt: Halt) -> None:
        """Write the failed step with its error."""
        if self._last is not None and self._last.frame is frame:
            self._last.line["error"] = failure(halt)
        self.settle()

    def exit(self, message: Message, outcome: Outcome) -> None:
        """Write the last step, and at the end of the transaction its line."""
        self.settle()
        if message.depth == 0:
            self.end(outcome, gas_used_by(message, outcome))

    def end(self, outcome: Outcome, gas_used: int) -> None:
        """Write the line at the end of a transaction."""
        line: dict[str, Any] = {"output": outcome.output.hex(), "gasUsed": hex(gas_used)}
        error = failure(outcome)
        if error:
            line["error"] = error
        self._write(line)

    def settle(self, given: int = 0) -> None:
        """Write the last step, whose gas cost is known now. ``given``: gas that it passed to a contract creation."""
        last = self._last
        if last is not None:
            last.line["gasCost"] = hex(step_price(last.frame, last.line["op"], last.gas, given))
            if last.line["op"] in REFUNDING:
                last.line["refund"] = getattr(last.frame.host, "refund", 0)
            self._write(last.line)
            self._last = None

    def state_root(self, root: bytes | None) -> None:
        """Write the line with the state root."""
        self.settle()
        if root is not None:
            self._write({"stateRoot": "0x" + root.hex()})

    def _write(self, line: dict[str, Any]) -> None:
        self._out.write(json.dumps(line, separators=(",", ":")) + "\n")
