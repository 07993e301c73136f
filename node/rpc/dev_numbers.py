"""Numbers in the forms that anvil takes: with leading zeros, in decimal, or as JSON integers.

Development networks take them in all methods. They also take data, hashes and addresses without 0x: as a parameter, in
the plain fields of a call, and in a log filter. Other networks refuse all of these, as geth does.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from evmesh.node.execution.calls import CallRequest
from evmesh.node.primitives.hexadecimal import to_quantity
from evmesh.node.rpc.call_parameters import (
    ACCOUNTS_MAX,
    CALL_FIELDS,
    block_overrides,
    call_request,
    read_call,
    state_overrides,
)
from evmesh.node.rpc.dev_state import slot
from evmesh.node.rpc.log_criteria import (
    ADDRESSES_MAX,
    TOPIC_ALTERNATIVES_MAX,
    TOPIC_POSITIONS_MAX,
    LogCriteria,
    log_criteria,
)
from evmesh.node.rpc.methods import Method, Parameter
from evmesh.node.rpc.parameters import (
    Parser,
    address,
    amount,
    block_hash,
    block_id,
    block_number,
    data,
    hash32,
    named,
    quantity,
    quantity64,
    storage_key,
)
from evmesh.node.rpc.trace_parameters import CallTraceConfig, call_trace_config
from evmesh.node.rpc.transaction_request import transaction_request

_BLOCK_FIELDS: Final = (
    "number", "blockNumber", "difficulty", "time", "timestamp", "gasLimit", "baseFeePerGas", "baseFee", "blobBaseFee",
)  # fmt: skip


def _as_hex(value: object) -> object:
    """A number as geth takes it. Anything else stays as it is, for the parser to read or refuse."""
    is_number = type(value) is int or (isinstance(value, str) and value[:1].isdecimal())
    return to_quantity(amount(value)) if is_number else value


def _as_block(value: object) -> object:
    """The same for a block. Hex stays as it is: conformance checks expect an error for leading zeros here."""
    return value if isinstance(value, str) and not value.isdecimal() else _as_hex(value)


def _with(value: object, change: Callable[[object], object], *names: str) -> object:
    """An object with these fields changed. Anything else stays as it is."""
    if not isinstance(value, dict):
        return value
    return value | {name: named(change, value[name], name) for name in names if name in value}


def _of_accounts(value: object) -> object:
    if not isinstance(value, dict) or len(value) > ACCOUNTS_MAX:
        return value
    return {name: _with(account, _as_hex, "balance", "nonce") for name, account in value.items()}


def _of_block(value: object) -> object:
    return _with(value, _as_hex, *_BLOCK_FIELDS)


def _with_0x(value: object) -> object:
    return f"0x{value}" if isinstance(value, str) and value[:2] not in ("0x", "0X") else value


def _each(change: Callable[[object], object], most: int) -> Callable[[object], object]:
    """``change`` for one value, or for each in a list. A longer list than ``most`` stays, for the parser to refuse."""
    return lambda value: [*map(change, value)] if isinstance(value, list) and len(value) <= most else change(value)


_FILTER_FIELDS: Final = {
    **dict.fromkeys(("fromBlock", "toBlock"), _as_block),
    **dict.fromkeys(("address", "blockHash"), _each(_with_0x, ADDRESSES_MAX)),
    "topics": _each(_each(_with_0x, TOPIC_ALTERNATIVES_MAX), TOPIC_POSITIONS_MAX),
}


def _any_log_criteria(value: object) -> LogCriteria:
    if isinstance(value, dict):
        changed = {name: named(change, value[name], name) for name, change in _FILTER_FIELDS.items() if name in value}
        value = value | changed
    return log_criteria(value)


def _any_call_trace_config(value: object) -> CallTraceConfig:
    return call_trace_config(_with(_with(value, _of_accounts, "stateOverrides"), _of_block, "blockOverrides"))


_PARSERS: Final[Mapping[Parser, Parser]] = {
    quantity: amount,
    quantity64: lambda value: quantity64(to_quantity(amount(value))),
    storage_key: slot,
    data: lambda value: data(_with_0x(value)),
    address: lambda value: address(_with_0x(value)),
    hash32: lambda value: hash32(_with_0x(value)),
    block_hash: lambda value: block_hash(_with_0x(value)),
    block_number: lambda value: block_number(_as_block(value)),
    block_id: lambda value: block_id(_with(_as_block(value), _as_block, "blockNumber")),
    log_criteria: _any_log_criteria,
    state_overrides: lambda value: state_overrides(_of_accounts(value)),
    block_overrides: lambda value: block_overrides(_of_block(value)),
    call_trace_config: _any_call_trace_config,
}
_CALL_FIELDS: Final = {name: (field, _PARSERS.get(parser, parser)) for name, (field, parser) in CALL_FIELDS.items()}


def any_call_request(value: object) -> CallRequest:
    """As ``call_request``."""
    return read_call(value, _CALL_FIELDS)


def over(methods: Mapping[str, Method]) -> dict[str, Method]:
    """The same methods, which take numbers in all forms."""
    parsers = {
        **_PARSERS,
        call_request: any_call_request,
        transaction_request: lambda value: transaction_request(value, any_call_request),
    }

    def tolerant(parameter: Parameter) -> Parameter:
        return replace(parameter, parser=parsers.get(parameter.parser, parameter.parser))

    return {
        name: replace(method, parameters=tuple(map(tolerant, method.parameters))) for name, method in methods.items()
    }
