"""callTracer: the tree of calls, contract creations and self-destructions, with logs if requested.

The gas of the outermost call is that of the transaction: its gas limit, and the gas used in its receipt. All other
calls have their own gas.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.frame import Frame
from evmesh.node.evm.message import CallKind, Message
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Halt, HaltReason, Outcome, Revert, Success
from evmesh.node.evm.revert_reason import revert_reason
from evmesh.node.evm.tracers.log_tracer import log_ahead
from evmesh.node.evm.tracers.transaction_tracer import Budget, Json, TransactionStart, TransactionTracer, gas_used_by
from evmesh.node.evm.tracers.words import failure
from evmesh.node.evm.transfer_logs import transfer_log
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, word_to_address
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.receipts import Log

_SELFDESTRUCT: Final = int(Opcode.SELFDESTRUCT)
_DELEGATING: Final = (int(Opcode.CALLCODE), int(Opcode.DELEGATECALL))
_LOG0: Final = int(Opcode.LOG0)
_LOG4: Final = int(Opcode.LOG4)
_UNSPENT: Final = (HaltReason.CALL_DEPTH, HaltReason.INSUFFICIENT_BALANCE, HaltReason.NONCE_OVERFLOW)
"""These calls never ran, and the caller got the gas back."""
_CALL_BYTES: Final = 400
"""The size of a call in JSON without its input and output."""


@frozen
class CallTracerConfig:
    """geth's options, and one of evmesh."""

    only_top_call: bool = False
    with_log: bool = False
    like_open_ethereum: bool = False
    """For trace_* and ots_*: the outermost call has no intrinsic gas or refund; a failed creation has its address."""


class CallTracer(TransactionTracer):
    """Collects the calls of one transaction."""

    def __init__(self, config: CallTracerConfig, budget: Budget) -> None:
        self._config = config
        self._budget = budget
        self._open: list[Json] = []
        """The calls that run, the innermost last."""
        self._root: Json = {}
        self._gas_limit = 0
        self._first_log_index = 0
        self._logs: list[Json | None] = []
        """All logs of calls that have not failed. None for a log that the trace omits."""
        self._transfer_logs = False
        self._marks: list[int] = []
        """For each running call the length of ``_logs`` at its start."""
        self._pending_log: Json | None = None
        self._pending_is_shown = False
        self._pending_destruction: Json | None = None
        self._called: Address | None = None

    def begin(self, start: TransactionStart) -> None:
        """Start a new trace."""
        self._open = []
        self._root = {}
        self._gas_limit = start.gas_limit
        self._first_log_index = start.first_log_index
        self._logs = []
        self._marks = []
        self._transfer_logs = self._config.with_log and start.transfer_logs
        self._pending_log = None
        self._pending_destruction = None

    def enter(self, message: Message) -> None:
        """Add a call."""
        self._commit_log()
        self._marks.append(len(self._logs))
        if not (self._config.only_top_call and message.depth > 0):
            self._open_call(message)
        if self._transfer_logs and message.transfers_value:
            self._see_transfer(message.caller, message.target, message.value, message.depth)
            self._commit_log()

    def _open_call(self, message: Message) -> None:
        data = message.code if message.is_create else message.data
        self._budget.hold(_CALL_BYTES + 2 * len(data))
        call: Json = {
            "from": to_data(_caller(message)),
            "gas": hex(message.gas if message.depth or self._config.like_open_ethereum else self._gas_limit),
            "gasUsed": "0x0",
            "to": to_data(self._recipient(message)),
            "input": to_data(data),
        }
        if message.kind is not CallKind.STATICCALL:
            call["value"] = hex(message.value)
        call["type"] = message.kind.name
        self._open.append(call)

    def _recipient(self, message: Message) -> Address:
        """The address that the caller gave. For CALLCODE and DELEGATECALL that is the account whose code runs.

        It stays that account if that delegates to another one (EIP-7702).
        """
        if message.kind in (CallKind.CALLCODE, CallKind.DELEGATECALL):
            return message.code_address if self._called is None else self._called
        return message.target

    def step(self, frame: Frame, opcode: int) -> None:
        """Prepare entries for logs and self-destructions, which are added when the instruction has succeeded."""
        self._budget.step()
        self._commit_log()
        if opcode < _LOG0:
            return
        stack = frame.stack
        if opcode in _DELEGATING:
            self._called = word_to_address(stack[-2]) if len(stack) >= 2 else None
        elif opcode == _SELFDESTRUCT:
            if stack and not self._config.only_top_call:
                self._pending_destruction = {
                    "from": to_data(frame.address),
                    "gas": "0x0",
                    "gasUsed": "0x0",
                    "to": to_data(word_to_address(stack[-1])),
                    "input": "0x",
                    "value": hex(frame.host.balance(frame.address)),
                    "type": "SELFDESTRUCT",
                }
            if stack and self._transfer_logs:
                value = frame.host.balance(frame.address)
                self._see_transfer(frame.address, word_to_address(stack[-1]), value, frame.message.depth)
        elif opcode <= _LOG4 and self._config.with_log:
            self._prepare_log(frame, opcode)

    def _prepare_log(self, frame: Frame, opcode: int) -> None:
        """Keep the log until the instruction has succeeded."""
        log = log_ahead(frame, opcode)
        if log is not None:
            self._pend(log, frame.message.depth)

    def _see_transfer(self, sender: Address, recipient: Address, value: int, depth: int) -> None:
        if value and sender != recipient:
            self._pend(transfer_log(sender, recipient, value), depth)

    def _pend(self, log: Log, depth: int) -> None:
        self._pending_is_shown = not (self._config.only_top_call and depth > 0)
        self._pending_log = {
            "address": to_data(log.address),
            "topics": [to_data(topic) for topic in log.topics],
            "data": to_data(log.data),
            "position": hex(len(self._open[-1].get("calls", ()))),
        }

    def _commit_log(self) -> None:
        log = self._pending_log
        if log is not None:
            self._pending_log = None
            if not self._pending_is_shown:
                self._logs.append(None)
                return
            self._budget.hold(_CALL_BYTES + len(log["data"]))
            self._logs.append(log)
            self._open[-1].setdefault("logs", []).append(log)

    def fault(self, frame: Frame, opcode: int, halt: Halt) -> None:
        """Drop the entry of the failed instruction."""
        self._pending_log = None
        self._pending_destruction = None

    def exit(self, message: Message, outcome: Outcome) -> None:
        """Complete the call and add it to its parent."""
        self._commit_log()
        destruction = self._pending_destruction
        if destruction is not None:
            self._pending_destruction = None
            self._budget.hold(_CALL_BYTES)
            self._open[-1].setdefault("calls", []).append(destruction)
        held = self._marks.pop()
        if not isinstance(outcome, Success):
            del self._logs[held:]
        if self._config.only_top_call and message.depth > 0:
            return
        call = self._open.pop()
        call["gasUsed"] = hex(_gas_used(message, outcome))
        self._add_outcome(call, outcome)
        if self._open:
            self._open[-1].setdefault("calls", []).append(call)
        else:
            self._root = call

    def _add_outcome(self, call: Json, outcome: Outcome) -> None:
        output = outcome.output
        self._budget.hold(2 * len(output))
        error = failure(outcome)
        if output:
            call["output"] = to_data(output)
        if not error:
            return
        call["error"] = error
        if call["type"].startswith("CREATE") and not self._config.like_open_ethereum:
            del call["to"]
        if isinstance(outcome, Revert) and output:
            reason = revert_reason(output)
            if reason is not None:
                call["revertReason"] = reason

    def end(self, gas_used: int, outcome: Outcome, host: JournaledState) -> None:
        """Add the gas used in the receipt. Remove the logs of failed calls, and number the others as in the block."""
        if not self._config.like_open_ethereum:
            self._root["gasUsed"] = hex(gas_used)
        if self._config.with_log:
            _clear_failed_logs(self._root)
            for index, log in enumerate(self._logs, self._first_log_index):
                if log is not None:
                    log["index"] = hex(index)

    def result(self) -> Json:
        """geth's object: the outermost call."""
        return self._root


def _caller(message: Message) -> Address:
    """The account that runs the calling code. For DELEGATECALL the message has another caller."""
    return message.target if message.kind is CallKind.DELEGATECALL else message.caller


def _gas_used(message: Message, outcome: Outcome) -> int:
    if isinstance(outcome, Halt) and outcome.reason in _UNSPENT:
        return 0
    return gas_used_by(message, outcome)


def _clear_failed_logs(root: Json) -> None:
    waiting: list[tuple[Json, bool]] = [(root, False)]
    while waiting:
        call, parent_failed = waiting.pop()
        failed = parent_failed or "error" in call
        if failed:
            call.pop("logs", None)
        waiting.extend((child, failed) for child in call.get("calls", ()))
