"""Parses the options of debug_trace* (geth's TraceConfig and TraceCallConfig)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import field
from typing import Annotated, Any, Final, TypeAlias

from evmesh.node.execution.overrides import BlockOverrides
from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.call_parameters import StateOverrides, block_overrides, state_overrides
from evmesh.node.rpc.parameters import ParameterError, count, fields, text

_DURATION: Final = re.compile(r"(\d+(?:\.\d+)?)(ns|us|µs|ms|s|m|h)")
_MILLISECONDS: Final = {"ns": 1e-6, "us": 1e-3, "µs": 1e-3, "ms": 1.0, "s": 1e3, "m": 6e4, "h": 3.6e6}
_STRUCT_LOG: Final = (
    "enableMemory",
    "disableStack",
    "disableStorage",
    "enableReturnData",
    "limit",
    "firstStep",
    "lastStep",
)


@frozen
class TraceConfig:
    """The tracer's name (empty: struct logs), its options and the time limit."""

    tracer: str = ""
    config: Mapping[str, Any] = field(default_factory=dict)
    timeout_ms: int | None = None


STRUCT_LOGS: Final = TraceConfig()
"""The default: geth's struct logs, without options."""


@frozen
class CallTraceConfig:
    """Options of debug_traceCall. ``transaction_index``: trace on the state before this transaction of the block."""

    trace: TraceConfig = STRUCT_LOGS
    state: StateOverrides | None = None
    block: BlockOverrides | None = None
    transaction_index: int | None = None


NO_OPTIONS: Final = CallTraceConfig()


def trace_config(value: object) -> TraceConfig:
    """Parse the object. Raises ParameterError."""
    given = fields(value, "trace config")
    tracer = given.get("tracer")
    timeout = given.get("timeout")
    name = "" if tracer is None else text(tracer)
    config = given.get("tracerConfig") if name else {key: given.get(key) for key in _STRUCT_LOG}
    return TraceConfig(
        tracer=name,
        config={} if config is None else fields(config, "tracerConfig"),
        timeout_ms=None if timeout is None else duration_ms(text(timeout)),
    )


TraceConfigArgument: TypeAlias = Annotated[TraceConfig, trace_config]


def call_trace_config(value: object) -> CallTraceConfig:
    """Parse the object. Raises ParameterError."""
    given = fields(value, "trace config")
    state, block, index = given.get("stateOverrides"), given.get("blockOverrides"), given.get("txIndex")
    return CallTraceConfig(
        trace=trace_config(given),
        state=None if state is None else state_overrides(state),
        block=None if block is None else block_overrides(block),
        transaction_index=None if index is None else count(index),
    )


def duration_ms(written: str) -> int:
    """Convert a duration in Go's format ("1m30s", "500ms") to milliseconds. Raises ParameterError."""
    parts = _DURATION.findall(written) if len(written) <= 64 else []
    if not parts or "".join(number + unit for number, unit in parts) != written:
        raise ParameterError(f'time: invalid duration "{written[:64]}"')
    return int(sum(float(number) * _MILLISECONDS[unit] for number, unit in parts))
