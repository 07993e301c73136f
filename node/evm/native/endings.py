"""Converts the end of a native run to an ``Outcome`` (evm/outcome.py), with the same texts as the plain machine."""

from __future__ import annotations

import ctypes
from typing import Final

from evmesh.node.evm.instructions.stack import deep_position, exchanged_positions
from evmesh.node.evm.interpreter import stack_fault
from evmesh.node.evm.native.arena import get
from evmesh.node.evm.native.bridge import Bridge
from evmesh.node.evm.native.runtime import records
from evmesh.node.evm.native.runtime.records import Frame as FrameRecord
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Halt, HaltReason, Outcome, Revert, Success
from evmesh.node.evm.spec import Spec

_REASONS: Final = {
    records.OUT_OF_GAS: HaltReason.OUT_OF_GAS,
    records.INVALID_OPCODE: HaltReason.INVALID_OPCODE,
    records.STACK_UNDERFLOW: HaltReason.STACK_UNDERFLOW,
    records.STACK_OVERFLOW: HaltReason.STACK_OVERFLOW,
    records.INVALID_JUMP: HaltReason.INVALID_JUMP,
    records.STATIC_WRITE: HaltReason.STATIC_WRITE,
    records.RETURN_DATA_OUT_OF_BOUNDS: HaltReason.RETURN_DATA_OUT_OF_BOUNDS,
    records.CODE_SIZE_EXCEEDED: HaltReason.CODE_SIZE_EXCEEDED,
    records.INITCODE_SIZE_EXCEEDED: HaltReason.INITCODE_SIZE_EXCEEDED,
    records.INVALID_CODE_PREFIX: HaltReason.INVALID_CODE_PREFIX,
    records.UNPAID_DEPOSIT: HaltReason.OUT_OF_GAS,
    records.UNPAID_STIPEND: HaltReason.OUT_OF_GAS,
}


def outcome_of(bridge: Bridge, status: int, gas: int, state_gas: int, output: bytes, spec: Spec) -> Outcome:
    """The outcome of the outermost frame."""
    if status == records.SUCCEEDED:
        return Success(gas, output, state_gas)
    if status == records.REVERTED:
        return Revert(gas, output)
    return Halt(_REASONS[status], _detail(bridge, status, spec))


def _detail(bridge: Bridge, status: int, spec: Spec) -> str:
    """The plain machine's text for this halt of the outermost frame."""
    frames = bridge.arena.frames
    if status == records.UNPAID_DEPOSIT:
        return "code deposit"
    if status == records.UNPAID_STIPEND:
        return "SSTORE on no more than a call stipend"
    if status == records.CODE_SIZE_EXCEEDED:
        return f"{get(frames, FrameRecord, 'wanted_size')} bytes of {spec.evm.code_size_max}"
    opcode, immediate = ctypes.string_at(get(frames, FrameRecord, "pc"), 2)  # there are always zeros after the code
    if status == records.INVALID_OPCODE:
        known = spec.instructions.table[opcode] is not None
        return f"immediate {immediate:#04x}" if known else f"opcode {opcode:#04x}"
    top = get(frames, FrameRecord, "sp") - bridge.arena.stacks.address
    if status in (records.STACK_UNDERFLOW, records.STACK_OVERFLOW):
        return stack_fault(top // 32, _words_needed(opcode, immediate, spec)).detail
    if status == records.INITCODE_SIZE_EXCEEDED:
        size = int.from_bytes(bridge.arena.stacks.view[top - 96 : top - 64], "little")
        return f"{size} bytes of {spec.evm.initcode_size_max}"
    return ""


def _words_needed(opcode: int, immediate: int, spec: Spec) -> int:
    """The number of words that the instruction needs on the stack."""
    if opcode == Opcode.DUPN:
        return deep_position(immediate)
    if opcode == Opcode.SWAPN:
        return deep_position(immediate) + 1
    if opcode == Opcode.EXCHANGE:
        return max(exchanged_positions(immediate))
    return spec.instructions.dispatch[opcode][2]
