"""The native machine for ``call_stack.execute_message``: runs a message and all its calls in compiled code.

If it cannot run a message, it returns None without any effect, and the plain machine runs it. Reasons are a precompile
or no code, gas above ``GAS_MAX``, rules without handlers, a full table, or a host that cannot answer.
"""

from __future__ import annotations

import ctypes
import struct
from collections.abc import Callable
from typing import Final

from evmesh.node.evm.frame import Frame
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.machine import BlockTables, FrameResult, MessageMachine, Tracer
from evmesh.node.evm.message import BlockEnvironment, Message, TransactionEnvironment
from evmesh.node.evm.native import object_file, object_functions, precompiled
from evmesh.node.evm.native.block_tables import MUCH_GAS, SHORT_GAS, NativeTables
from evmesh.node.evm.native.bridge import Bridge, address_of
from evmesh.node.evm.native.codes import CodeCache
from evmesh.node.evm.native.compiler.types import HANDLER_AT, layout
from evmesh.node.evm.native.endings import outcome_of
from evmesh.node.evm.native.interpreter.catalogue import UnknownInstruction
from evmesh.node.evm.native.object_file import LoadedObject, NativeUnavailable
from evmesh.node.evm.native.rules import GAS_MAX, lay_out
from evmesh.node.evm.native.runtime import records
from evmesh.node.evm.native.runtime.records import Frame as FrameRecord
from evmesh.node.evm.outcome import Outcome, Success
from evmesh.node.evm.spec import Spec
from evmesh.node.state.journal import JournaledState

_FIELDS: Final = tuple(layout(FrameRecord))
_FRAME: Final = struct.Struct("<13q32s32s17q")
assert (_FIELDS[13], len(_FIELDS), _FIELDS[-2:]) == ("caller", 32, ("state_gas", "withheld")), "what _FRAME packs"
_STATUS: Final = _FIELDS.index("status")
_OUTPUT: Final = _FIELDS.index("output")
_OUTPUT_SIZE: Final = _FIELDS.index("output_size")
_REST: Final = (0,) * (len(_FIELDS) - _OUTPUT - 4)
"""The fields from ``output_size`` to ``account_paid``."""


class NativeMachine(MessageMachine):
    """Runs whole messages in compiled code. Threads can share it, because each run has its own arena."""

    def __init__(self, loaded: LoadedObject) -> None:
        self._plain = Interpreter()
        self._loaded = loaded
        addresses = loaded.addresses
        place = ctypes.c_void_p
        at, other = (kind(None, place, place, ctypes.c_uint64) for kind in (ctypes.PYFUNCTYPE, ctypes.CFUNCTYPE))
        self._run = at(addresses["run_message"])
        self._run_long = other(addresses["run_message"])
        self._run_order = object_functions.functions(loaded).run_order if object_functions.layout_is_known() else None
        self._handler_at = ctypes.CFUNCTYPE(ctypes.c_uint64, ctypes.c_uint64)(addresses[HANDLER_AT])
        of_code = ctypes.PYFUNCTYPE(None, ctypes.c_void_p, ctypes.c_uint64, ctypes.c_void_p)
        self._find_jumps = of_code(addresses["find_jumps"])
        self._codes = CodeCache(self._find_jumps)
        self._seed = hash(b"evmesh") & (2**64 - 1)
        self._idle: list[Bridge] = [self._new_bridge()]
        self.given_up = 0
        """The number of messages that started here, but that the plain machine had to run."""

    def _new_bridge(self) -> Bridge:
        """Raises OSError if there is no memory for an arena."""
        return Bridge(self._codes, self._seed)

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Run a frame on the plain machine, for traces and for messages that the native part cannot run."""
        return self._plain.run_frame(frame, tracer)

    def run_message(
        self,
        message: Message,
        host: JournaledState,
        block: BlockEnvironment,
        tx: TransactionEnvironment,
        spec: Spec,
        gas_max: int = 0,
    ) -> Outcome | None:
        """Run ``message`` and all its calls. None if the plain machine must run it, or if it needs over ``gas_max``."""
        if not message.code or message.gas >= GAS_MAX or host.has_transient_storage:
            return None
        if message.is_create:
            if not host.can_create_at(message.target, spec.evm.storage_collides):
                return None
        elif not message.disable_precompiles and message.code_address in spec.precompiles:
            return None
        try:
            bridge = self._idle.pop() if self._idle else self._new_bridge()
        except OSError:  # no address space for another arena
            return None
        try:
            return self._run_on(bridge, message, host, block, tx, spec, gas_max)
        except (UnknownInstruction, OverflowError):  # raised before the run starts
            return None
        finally:
            self._idle.append(bridge)

    def _ready(self, bridge: Bridge, spec: Spec) -> None:
        """Set the fork's rules, table and codes. Raises ``UnknownInstruction``."""
        lay_out(bridge.arena, spec, self._handler_at)

    def _run_on(
        self,
        bridge: Bridge,
        message: Message,
        host: JournaledState,
        block: BlockEnvironment,
        tx: TransactionEnvironment,
        spec: Spec,
        gas_max: int,
    ) -> Outcome | None:
        arena = bridge.arena
        withheld = max(0, message.gas - gas_max) if gas_max else 0
        self._ready(bridge, spec)
        bridge.begin(message.target, host, block, tx, spec)
        is_create = message.is_create
        code = bridge.codes.once(message.code) if is_create else bridge.codes.get(message.code)
        bridge.keep(code)
        memory = arena.memory.address
        _FRAME.pack_into(
            arena.frames.view,
            0,
            message.gas - withheld,
            code.address,
            0,
            0,
            arena.stacks.address,
            memory,
            0,
            code.address,
            code.size,
            code.jumps_address,
            address_of(message.data),
            len(message.data),
            0,
            message.caller[::-1].ljust(32, b"\0"),
            message.value.to_bytes(32, "little"),
            message.is_static,
            message.depth,
            records.CREATE if is_create else records.CALL,
            records.RUNNING,
            memory,
            *_REST,
            1,
            message.state_gas,
            withheld,
        )
        run = self._run if message.gas - withheld <= SHORT_GAS else self._run_long
        run(arena.run.address, arena.frames.address, message.transfers_value)
        if bridge.interrupt is not None:
            raise bridge.interrupt
        counters = arena.counters()
        frame = _FRAME.unpack_from(arena.frames.view)
        status = frame[_STATUS]
        if counters.given_up or status in (records.RUNNING, records.GIVEN_UP):
            self.given_up += 1
            arena.shrink()
            return None
        size = frame[_OUTPUT_SIZE] if status in (records.SUCCEEDED, records.REVERTED) else 0
        output = ctypes.string_at(frame[_OUTPUT], size) if size else b""
        outcome = outcome_of(bridge, status, frame[0], frame[-2], output, spec)
        if isinstance(outcome, Success):
            bridge.write_back(counters)
        else:
            bridge.write_back_failure()
        if message.gas - outcome.gas_left > MUCH_GAS:
            arena.shrink()
        else:
            arena.end(counters)
        return outcome

    def open_block(
        self, host: JournaledState, block: BlockEnvironment, spec: Spec, unchanged: bool = False
    ) -> BlockTables | None:
        """Open tables for the block's transactions.

        None if the native machine does not support the fork, the block's values or this interpreter.
        """
        if self._run_order is None:
            return None
        try:
            bridge = self._idle.pop() if self._idle else self._new_bridge()
        except OSError:
            return None
        try:
            self._ready(bridge, spec)
            bridge.begin_block(host, block, spec, unchanged)
        except (UnknownInstruction, OverflowError):
            self._idle.append(bridge)
            return None
        return NativeTables(bridge, self._run_order, host, block, spec, self._idle.append)


def load_machine(say: Callable[[str], None] = lambda line: None) -> NativeMachine:
    """Load the native machine of this process from the cache, or compile it. ``say`` gets a message before it compiles.

    Raises ``NativeUnavailable`` if that is not possible.
    """
    loaded = object_file.load(say)
    precompiled.hand_over(loaded)
    try:
        return NativeMachine(loaded)
    except OSError as error:
        raise NativeUnavailable(f"no memory for the tables: {error}") from None


__all__ = ("NativeMachine", "NativeUnavailable", "load_machine")
