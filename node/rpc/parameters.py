"""Parses JSON parameters to typed values, by type annotation. Invalid values are error -32602.

["0xaa…", "latest"]  --bind(signature)-->  (Address, Tag.LATEST)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Annotated, Any, Final, TypeAlias, TypeVar

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import HexError, are_hex_digits, from_data, from_quantity
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.errors import invalid_params

Parser = Callable[[Any], Any]

LIST_ITEMS_MAX: Final = 16_384
"""The longest list that a parameter may contain."""


T = TypeVar("T")


class ParameterError(ValueError):
    """A JSON value does not have the expected form. The message says why."""


def named(parser: Callable[[Any], T], value: object, name: str) -> T:
    """The parsed value. Raises ParameterError, which names the field."""
    try:
        return parser(value)
    except ParameterError as error:
        raise ParameterError(f"{name}: {error}") from None


class Tag(StrEnum):
    """A named block."""

    LATEST = "latest"
    EARLIEST = "earliest"
    PENDING = "pending"
    SAFE = "safe"
    FINALIZED = "finalized"


@frozen
class BlockHash:
    """A block by hash. With ``require_canonical`` a block that is not canonical is an error (EIP-1898)."""

    hash: Hash32
    require_canonical: bool = False


_TAGS: Final[Mapping[str, Tag]] = {tag.value: tag for tag in Tag}


def _type_name(value: object) -> str:
    """The type of a JSON value, for error messages."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "a boolean"
    if isinstance(value, int | float):
        return "a number"
    return "a string" if isinstance(value, str) else "an array" if isinstance(value, list) else "an object"


def quantity(value: object, bits: int = 256) -> int:
    """A hex number without leading zeros."""
    if not isinstance(value, str):
        raise ParameterError(f"cannot read {_type_name(value)} as a hex number")
    try:
        return from_quantity(value, bits)
    except HexError as error:
        raise ParameterError(str(error)) from None


def quantity64(value: object) -> int:
    """A hex number of at most 64 bits."""
    return quantity(value, 64)


def count(value: object) -> int:
    """A 64-bit number as hex or, as geth allows here, as a decimal string or JSON integer."""
    if isinstance(value, int) and not isinstance(value, bool) and 0 <= value < 2**64:
        return value
    if isinstance(value, str) and value.isascii() and value.isdigit() and len(value) <= 19:
        return int(value)
    return quantity64(value)


Count: TypeAlias = Annotated[int, count]


def amount(value: object) -> int:
    """A number of at most 256 bits as tools for development write it: hex, decimal text or a JSON integer."""
    number = value if isinstance(value, int) and not isinstance(value, bool) else None
    if value == "0x":  # zero after its leading zeros are stripped
        return 0
    if isinstance(value, str) and 0 < len(value) <= 80 and value.isascii():
        try:
            number = int(value, 16 if value[:2] in ("0x", "0X") else 10)
        except ValueError:
            number = None
    if isinstance(value, float):
        raise ParameterError("a JSON number above 64 bits is not exact: send it as text")
    if number is None:
        raise ParameterError(f"cannot read {value!r:.90} as a number")
    if not 0 <= number < 2**256:
        raise ParameterError("a number has 0 to 256 bits")
    return number


Amount: TypeAlias = Annotated[int, amount]


def data(value: object, size: int | None = None) -> bytes:
    """Hex bytes; exactly ``size`` of them where given."""
    try:
        return from_data(value, size)
    except HexError as error:
        problem = str(error) if isinstance(value, str) else f"cannot read {_type_name(value)} as hex data"
        raise ParameterError(problem) from None


def address(value: object) -> Address:
    """20 hex bytes in any case (checksums are not enforced, as in geth)."""
    return Address(data(value, 20))


def hash32(value: object) -> Hash32:
    """32 hex bytes."""
    return Hash32(data(value, 32))


def boolean(value: object) -> bool:
    """true or false."""
    if not isinstance(value, bool):
        raise ParameterError(f"cannot read {_type_name(value)} as a boolean")
    return value


def text(value: object) -> str:
    """A string."""
    if not isinstance(value, str):
        raise ParameterError(f"cannot read {_type_name(value)} as a string")
    return value


def items(value: object, what: str, maximum: int = LIST_ITEMS_MAX) -> list[Any]:
    """A list of bounded length."""
    if not isinstance(value, list):
        raise ParameterError(f"{what}: expected an array, found {_type_name(value)}")
    if len(value) > maximum:
        raise ParameterError(f"{what}: {len(value)} entries, at most {maximum}")
    return value


def fields(value: object, what: str) -> Mapping[str, Any]:
    """An object."""
    if not isinstance(value, dict):
        raise ParameterError(f"{what}: expected an object, found {_type_name(value)}")
    return value


def block_number(value: object) -> BlockNumber:
    """A tag or a number."""
    if isinstance(value, str) and value in _TAGS:
        return _TAGS[value]
    if not isinstance(value, str):
        raise ParameterError(f"cannot read {_type_name(value)} as a block number or tag")
    number = quantity64(value)
    if number >= 2**63:
        raise ParameterError("block number larger than int64")
    return number


BlockNumber: TypeAlias = Annotated[Tag | int, block_number]


def amount_or_tag(value: object) -> BlockNumber:
    """As ``block_number``, but the number can also be decimal or a JSON integer, as Otterscan sends it."""
    return _TAGS[value] if isinstance(value, str) and value in _TAGS else amount(value)


def block_id(value: object) -> BlockId:
    """A tag, a number, a hash, or an EIP-1898 object {blockNumber} or {blockHash, requireCanonical}."""
    if isinstance(value, dict):
        number, block_hash = value.get("blockNumber"), value.get("blockHash")
        if number is not None and block_hash is not None:
            raise ParameterError("cannot specify both BlockHash and BlockNumber, choose one or the other")
        if block_hash is not None:
            return BlockHash(hash32(block_hash), boolean(value.get("requireCanonical", False)))
        if number is not None:
            return block_number(number)
        raise ParameterError("block object holds neither blockNumber nor blockHash")
    if isinstance(value, str) and len(value) == 66:
        return BlockHash(hash32(value))
    return block_number(value)


BlockId: TypeAlias = Annotated[Tag | int | BlockHash, block_id]


def block_hash(value: object) -> BlockHash:
    """A block by its hash alone."""
    return BlockHash(hash32(value))


@frozen
class StorageKey:
    """A storage slot. Clients may write it with up to 32 bytes of hex."""

    slot: int
    is_word: bool
    """The client wrote all 32 bytes. Then eth_getProof returns the key in full, else as a quantity (as geth)."""


def storage_key(value: object) -> StorageKey:
    """Hex of at most 32 bytes, odd length and leading zeros allowed ("0x0" is what web3.py sends)."""
    if not isinstance(value, str):
        raise ParameterError(f"cannot read {_type_name(value)} as a storage key")
    digits = value[2:] if value[:2] in ("0x", "0X") else value
    if len(digits) > 64:
        shown = value if len(value) <= 100 else value[:100] + "…"
        raise ParameterError(f'storage key too long (want at most 32 bytes): "{shown}"')
    if not are_hex_digits(digits):
        raise ParameterError("unable to decode storage key: invalid hex string")
    return StorageKey(int(digits or "0", 16), len(digits) == 64)


def storage_keys(value: object) -> tuple[StorageKey, ...]:
    """A list of storage keys, at most 1024, as in geth's eth_getProof."""
    return tuple(storage_key(item) for item in items(value, "storage keys", 1024))


StorageKeys: TypeAlias = Annotated[tuple[StorageKey, ...], storage_keys]


def unparsed(value: object) -> object:
    """Any JSON value. The method parses it."""
    return value


AnyJson: TypeAlias = Annotated[object, unparsed]


def parse(parser: Parser, value: object, index: int) -> Any:
    """Parse the argument at position ``index``. Raises RpcError(-32602) with the position."""
    try:
        return parser(value)
    except ParameterError as error:
        raise invalid_params(f"invalid argument {index}: {error}") from None


SCALAR_PARSERS: Final[Mapping[Any, Parser]] = {
    bool: boolean,
    int: quantity64,
    str: text,
    bytes: data,
    Address: address,
    Hash32: hash32,
    StorageKey: storage_key,
}
"""The parsers for annotations without one."""
