"""State changes that a block makes without a transaction. All nodes apply the same ones.

Consensus prescribes them before the transactions. They follow from the block's consensus data, to which the header
commits by ``parentBeaconBlockRoot``; for instance, after proof of misbehaviour a validator's weight becomes 0. They
cost no gas and have no receipts. On a development chain the data of an unsigned transaction to ORDERS also contains
such changes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeAlias

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.rlp import Item, RLPError, as_bytes, as_int, as_list, decode, encode, limited
from evmesh.node.primitives.scalars import Address

OPERATIONS_MAX: Final = 256
"""The limit for one block."""
CODE_BYTES_MAX: Final = 262_144
"""Of the largest contract that a network can allow: more than any fork does."""
ORDERS: Final = Address(b"\x00" * 17 + b"\x0d\xe7\x5e")
"""Unsigned transactions to this address change the state directly."""
TIME_SLOT: Final = 0
"""The storage slot of ORDERS for the chain's clock: by how many seconds it is ahead of the nodes' clocks."""


@frozen
class SetStorage:
    """Set a storage slot; 0 clears it."""

    address: Address
    slot: int
    value: int


@frozen
class SetBalance:
    """Set a balance in wei."""

    address: Address
    balance: int


@frozen
class SetNonce:
    """Set the nonce of an account."""

    address: Address
    nonce: int


@frozen
class SetCode:
    """Set the code of an account; empty deletes it."""

    address: Address
    code: bytes


@frozen
class RestoreState:
    """Restore the state after the ancestor ``number``. Only valid as the last operation of a transaction."""

    number: int


Operation: TypeAlias = SetStorage | SetBalance | SetNonce | SetCode | RestoreState


class MalformedOperations(ValueError):
    """The bytes are not a list of operations. The message says where."""


def encode_operations(operations: Sequence[Operation]) -> bytes:
    """RLP: a list of [kind, address, …]."""
    return encode([_fields(operation) for operation in operations])


def decode_operations(data: bytes) -> tuple[Operation, ...]:
    """The opposite of ``encode_operations``. Raises MalformedOperations."""
    try:
        items = as_list(decode(limited(data)), "operations")
        if len(items) > OPERATIONS_MAX:
            raise MalformedOperations(f"operations: {len(items)}, more than {OPERATIONS_MAX}")
        return tuple(_operation(item, f"operations[{index}]") for index, item in enumerate(items))
    except RLPError as error:
        raise MalformedOperations(str(error)) from error


def _fields(operation: Operation) -> list[bytes | int]:
    match operation:
        case SetStorage(address, slot, value):
            return [1, address, slot, value]
        case SetBalance(address, balance):
            return [2, address, balance]
        case SetNonce(address, nonce):
            return [3, address, nonce]
        case SetCode(address, code):
            return [4, address, code]
        case RestoreState(number):
            return [5, number]


def _operation(item: Item, where: str) -> Operation:
    fields = as_list(item, where)
    if len(fields) < 2:
        raise MalformedOperations(f"{where}: {len(fields)} items")
    kind = as_int(fields[0], f"{where}.kind", 8)
    if kind == 5 and len(fields) == 2:
        return RestoreState(as_int(fields[1], f"{where}.number", 64))
    address = Address(as_bytes(fields[1], f"{where}.address", 20))
    if len(fields) != (4 if kind == 1 else 3):
        raise MalformedOperations(f"{where}: {len(fields)} items")
    match kind:
        case 1:
            return SetStorage(address, as_int(fields[2], f"{where}.slot"), as_int(fields[3], f"{where}.value"))
        case 2:
            return SetBalance(address, as_int(fields[2], f"{where}.balance"))
        case 3:
            return SetNonce(address, as_int(fields[2], f"{where}.nonce", 64))
        case 4:
            code = as_bytes(fields[2], f"{where}.code")
            if len(code) > CODE_BYTES_MAX:
                raise MalformedOperations(f"{where}.code: {len(code)} bytes, more than {CODE_BYTES_MAX}")
            return SetCode(address, code)
    raise MalformedOperations(f"{where}.kind: {kind} is not known")
