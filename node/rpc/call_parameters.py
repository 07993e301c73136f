"""Parses the objects of eth_call, debug_traceCall and similar methods: calls and overrides."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Annotated, Any, Final, TypeAlias, TypeVar

from evmesh.node.execution.calls import CallRequest
from evmesh.node.execution.overrides import BlockOverrides
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.parameters import (
    LIST_ITEMS_MAX,
    ParameterError,
    Parser,
    address,
    data,
    fields,
    hash32,
    items,
    named,
    quantity,
    quantity64,
    storage_key,
)
from evmesh.node.state.overrides import AccountOverride
from evmesh.node.types.transactions import AccessListEntry, Authorization

ACCESS_LIST_MAX: Final = 4_096
AUTHORIZATIONS_MAX: Final = 1_024
BLOB_HASHES_MAX: Final = 64
CALL_DATA_MAX: Final = 1024 * 1024
"""Bytes. No transaction could pay for more."""
ACCOUNTS_MAX: Final = 1_024
CODE_BYTES_MAX: Final = 1024 * 1024

T = TypeVar("T")


# --- calls --------------------------------------------------------------------------------------


def access_list(value: object) -> tuple[AccessListEntry, ...]:
    """Parse an access list (EIP-2930)."""
    entries: list[AccessListEntry] = []
    for item in items(value, "accessList", ACCESS_LIST_MAX):
        entry = fields(item, "accessList entry")
        keys = entry.get("storageKeys")
        slots = () if keys is None else tuple(storage_key(key).slot for key in items(keys, "storageKeys"))
        entries.append((named(address, entry.get("address"), "accessList address"), slots))
    return tuple(entries)


def authorizations(value: object) -> tuple[Authorization, ...]:
    """Parse a list of authorizations (EIP-7702)."""
    return tuple(_authorization(item) for item in items(value, "authorizationList", AUTHORIZATIONS_MAX))


def _authorization(value: object) -> Authorization:
    """Older clients send ``v`` instead of ``yParity``."""
    entry = fields(value, "authorization")

    def number(name: str) -> int:
        return named(quantity, entry.get(name), f"authorization {name}")

    return Authorization(
        address=named(address, entry.get("address"), "authorization address"),
        chain_id=number("chainId"),
        nonce=number("nonce"),
        y_parity=number("yParity" if entry.get("yParity") is not None else "v"),
        r=number("r"),
        s=number("s"),
    )


def blob_hashes(value: object) -> tuple[bytes, ...]:
    """Parse a list of versioned hashes (EIP-4844)."""
    return tuple(hash32(item) for item in items(value, "blobVersionedHashes", BLOB_HASHES_MAX))


CALL_FIELDS: Final[Mapping[str, tuple[str, Parser]]] = {
    "from": ("sender", address),
    "to": ("to", address),
    "type": ("type", quantity),
    "chainId": ("chain_id", quantity),
    "nonce": ("nonce", quantity64),
    "gas": ("gas", quantity64),
    "gasPrice": ("gas_price", quantity),
    "maxFeePerGas": ("max_fee_per_gas", quantity),
    "maxPriorityFeePerGas": ("max_priority_fee_per_gas", quantity),
    "maxFeePerBlobGas": ("max_fee_per_blob_gas", quantity),
    "value": ("value", quantity),
    "input": ("data", data),
    "data": ("older_data", data),
}
"""The names of the fields in CallRequest, and their parsers."""
_LISTS: Final[Mapping[str, tuple[str, Parser]]] = {
    "accessList": ("access_list", access_list),
    "authorizationList": ("authorization_list", authorizations),
    "blobVersionedHashes": ("blob_versioned_hashes", blob_hashes),
}
"""The same for lists, whose parsers name the field in their errors."""


def read_call(value: object, known: Mapping[str, tuple[str, Parser]]) -> CallRequest:
    """Parse a call with these fields. Raises ParameterError, or RpcError if two fields contradict each other."""
    given = fields(value, "transaction")
    found: dict[str, Any] = {}
    for name, content in given.items():
        if content is not None and name in known:
            field, parser = known[name]
            found[field] = named(parser, content, name)
    for name, (field, parser) in _LISTS.items():
        if given.get(name) is not None:
            found[field] = parser(given[name])
    if "gas_price" in found and ("max_fee_per_gas" in found or "max_priority_fee_per_gas" in found):
        raise refused("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified")
    found.pop("type", None)
    older = found.pop("older_data", None)  # cast sends both
    if older is not None and found.setdefault("data", older) != older:
        raise refused('both "data" and "input" are set and not equal. Please use "input" to pass transaction call data')
    if len(found.get("data", b"")) > CALL_DATA_MAX:
        raise ParameterError(f"input: {len(found['data'])} bytes, at most {CALL_DATA_MAX}")
    return CallRequest(**found)


def call_request(value: object) -> CallRequest:
    """Parse the transaction object of eth_call."""
    return read_call(value, CALL_FIELDS)


CallArgument: TypeAlias = Annotated[CallRequest, call_request]


# --- overrides ----------------------------------------------------------------------------------


@frozen
class StateOverrides:
    """Changes of accounts. ``moves``: for each account the new address of its precompile, or None."""

    accounts: Mapping[Address, AccountOverride]
    moves: Mapping[Address, Address | None]


NO_OVERRIDES: Final = StateOverrides({}, {})


def state_overrides(value: object) -> StateOverrides:
    """``{address: {balance, nonce, code, state, stateDiff, movePrecompileToAddress}}``. Raises ParameterError."""
    given = fields(value, "state overrides")
    if len(given) > ACCOUNTS_MAX:
        raise ParameterError(f"state overrides: {len(given)} accounts, at most {ACCOUNTS_MAX}")
    accounts: dict[Address, AccountOverride] = {}
    moves: dict[Address, Address | None] = {}
    for key, entry in given.items():
        name = named(address, key, "state overrides")
        found = fields(entry, f"state override of {key}")
        if found.get("state") is not None and found.get("stateDiff") is not None:
            raise refused(f"account {key} has both 'state' and 'stateDiff'")
        accounts[name] = AccountOverride(
            balance=_optional(quantity, found, "balance"),
            nonce=_optional(quantity64, found, "nonce"),
            code=_optional(_code, found, "code"),
            state=_optional(_slots, found, "state"),
            state_diff=_optional(_slots, found, "stateDiff"),
        )
        # execution-apis writes the name with a capital letter, clients with a small one
        moves[name] = _either(address, found, "movePrecompileToAddress", "MovePrecompileToAddress")
    return StateOverrides(accounts, moves)


def block_overrides(value: object) -> BlockOverrides:
    """Parse block overrides, with the field names of geth or of the execution payload. Raises ParameterError."""
    given = fields(value, "block overrides")
    return BlockOverrides(
        number=_either(quantity, given, "number", "blockNumber"),
        difficulty=_optional(quantity, given, "difficulty"),
        time=_either(quantity64, given, "time", "timestamp"),
        gas_limit=_optional(quantity64, given, "gasLimit"),
        fee_recipient=_either(address, given, "feeRecipient", "coinbase"),
        prev_randao=_either(hash32, given, "prevRandao", "random"),
        base_fee_per_gas=_either(quantity, given, "baseFeePerGas", "baseFee"),
        blob_base_fee=_optional(quantity, given, "blobBaseFee"),
    )


StateOverridesArgument: TypeAlias = Annotated[StateOverrides, state_overrides]
BlockOverridesArgument: TypeAlias = Annotated[BlockOverrides, block_overrides]


def _code(value: object) -> bytes:
    code = data(value)
    if len(code) > CODE_BYTES_MAX:
        raise ParameterError(f"{len(code)} bytes, at most {CODE_BYTES_MAX}")
    return code


def _slots(value: object) -> dict[int, int]:
    given = fields(value, "storage")
    if len(given) > LIST_ITEMS_MAX:
        raise ParameterError(f"{len(given)} slots, at most {LIST_ITEMS_MAX}")
    return {_word(slot): _word(content) for slot, content in given.items()}


def _word(value: object) -> int:
    return int.from_bytes(hash32(value), "big")


def _optional(parser: Callable[[Any], T], given: Mapping[str, Any], name: str) -> T | None:
    value = given.get(name)
    return None if value is None else named(parser, value, name)


def _either(parser: Callable[[Any], T], given: Mapping[str, Any], first: str, second: str) -> T | None:
    found = _optional(parser, given, first)
    return _optional(parser, given, second) if found is None else found
