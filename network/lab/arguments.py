"""Reads the values that programs pass to the Python API. All functions raise BadInput.

Programs have the same thing in several forms: web3.py returns hashes as bytes and addresses as text, and JSON-RPC
returns both as text.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any, Protocol, TypeVar

from evmesh.network.accounts import Account, parse_address, parse_hash
from evmesh.network.amounts import parse_amount
from evmesh.network.client import TAGS
from evmesh.network.failures import BadInput
from evmesh.network.load.contracts import Artifact, artifact_in, load_artifact
from evmesh.node.primitives.scalars import Address


class HasAddress(Protocol):
    """An account or a contract, of evmesh or of web3.py."""

    @property
    def address(self) -> bytes | str:
        """Its address."""


Who = HasAddress | int | bytes | str
"""An account or contract, the number of a funded account, or an address."""
Amount = int | float | Decimal | str
"""A number of wei, or text with a unit: ``"1.5eth"``."""
AnyArtifact = Artifact | str | os.PathLike[str] | Mapping[str, Any]
"""An artifact, the name of a bundled contract, an artifact file, or the JSON in such a file."""
BlockId = TypeVar("BlockId", bound=int | str)


def address_of(account: Who, accounts: Sequence[Account]) -> Address:
    """The address (20 bytes) of an account or contract."""
    if isinstance(account, int):
        try:
            return accounts[account].address
        except IndexError:
            raise BadInput(f"there is no account {account}", f"there are {len(accounts)} funded ones") from None
    address = getattr(account, "address", account)
    if isinstance(address, str):
        return parse_address(address)
    if not isinstance(address, bytes) or len(address) != 20:
        may_be_key = isinstance(address, bytes) and len(address) == 32
        given = "a value of 32 bytes" if may_be_key else f"{account!r:.80}"
        raise BadInput(f"{given} is not an address", "give 20 bytes, 0x and 40 hex digits, or an account")
    return Address(bytes(address))


def wei_of(value: Amount) -> int:
    """An amount in wei. A float counts as it is written, so ``1.1e18`` has no rounding error."""
    return parse_amount(str(value))


def whole_number(name: str, value: object) -> int:
    """A nonce or a gas limit. ``name`` is for the error message."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if not isinstance(value, int) or value < 0:
        raise BadInput(f"{name}: {value!r:.80} is not a whole number", "give 0 or more")
    return value


def data_of(data: bytes | str) -> bytes:
    """The data of a transaction."""
    try:
        return bytes.fromhex(data.removeprefix("0x")) if isinstance(data, str) else bytes(memoryview(data))
    except (TypeError, ValueError):
        raise BadInput(f"data: {data!r:.80} is neither bytes nor hex", "for text, use text.encode()") from None


def hash_of(transaction_hash: bytes | str) -> str:
    """A hash as JSON-RPC writes it."""
    return parse_hash(transaction_hash.hex() if isinstance(transaction_hash, bytes) else str(transaction_hash))


def checked_block(block: BlockId) -> BlockId:
    """Check the number, hash or tag of a block, and return it. A node would only complain about invalid hex."""
    negative = isinstance(block, int) and block < 0
    if negative or (isinstance(block, str) and block not in TAGS and not block.lower().startswith("0x")):
        raise BadInput(f"{block!r:.80} is not a block", f"give a number, or one of {', '.join(TAGS)}")
    return block


def artifact_of(artifact: AnyArtifact) -> Artifact:
    """A compiled contract."""
    if isinstance(artifact, Artifact):
        return artifact
    if isinstance(artifact, str | os.PathLike):
        return load_artifact(os.fspath(artifact))
    if isinstance(artifact, Mapping):
        return artifact_in(dict(artifact), "contract")
    raise BadInput(f"{artifact!r:.80} is not an artifact", "give the name of a bundled contract, or an artifact file")
