"""Headers, withdrawals, bodies and blocks, with the encodings and hashes of all forks from Frontier to Amsterdam.

Each header field is one line of ``Header`` with its type, its name in JSON and its form. Encoding, decoding, JSON and
checks use that line. Forks only ever added fields at the end. So a fork has the last field of its headers
(``Spec.last_header_field``), and the number of RLP items tells which fields a header has.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY, field
from enum import Enum
from functools import cache
from operator import attrgetter
from typing import TYPE_CHECKING, Annotated, Any, Final, get_type_hints

from evmesh.node.crypto.hashes import EMPTY_LIST_KECCAK, EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.records import ANY, STRING, Record
from evmesh.node.primitives.scalars import ZERO_HASH, Address, Hash32
from evmesh.node.types import transactions
from evmesh.node.types.invalid import BlockReason, InvalidBlock
from evmesh.node.types.receipts import BLOOM_BYTES
from evmesh.node.types.transaction_lists import encode_block_items, hashes_of
from evmesh.node.types.transactions import Transaction

NO_NONCE: Final = b"\x00" * 8
EMPTY_REQUESTS_HASH: Final = Hash32(bytes.fromhex("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"))
"""sha256 of the empty string: the hash for a block without execution requests (EIP-7685)."""


class Form(Enum):
    """The form of a field: bytes of a fixed or any length, or a number with a maximum of bits."""

    HASH = ("bytes", 32)
    ADDRESS = ("bytes", 20)
    BLOOM = ("bytes", BLOOM_BYTES)
    NONCE = ("bytes", 8)
    DATA = ("bytes", None)
    GAS = ("number", 64)
    WEI = ("number", 256)

    def __init__(self, kind: str, _size: int | None) -> None:
        self.is_number = kind == "number"
        """Whether the field is a number; otherwise it is bytes."""


@frozen
class HeaderField:
    """Information about a header field, besides its type."""

    json: str
    """The name in JSON-RPC."""
    form: Form
    empty: int | Hash32 | None = None
    """The value in an empty block. None for the fields that headers of all forks have."""
    same_fork: bool = False
    """The same fork added this field and the one before it."""


@frozen
class Header:
    """A block header. Fees in wei, ``timestamp`` in seconds. Fields of later forks are None."""

    _: KW_ONLY
    parent_hash: Annotated[Hash32, HeaderField("parentHash", Form.HASH)]
    ommers_hash: Annotated[Hash32, HeaderField("sha3Uncles", Form.HASH)] = EMPTY_LIST_KECCAK
    coinbase: Annotated[Address, HeaderField("miner", Form.ADDRESS)]
    state_root: Annotated[Hash32, HeaderField("stateRoot", Form.HASH)]
    transactions_root: Annotated[Hash32, HeaderField("transactionsRoot", Form.HASH)]
    receipts_root: Annotated[Hash32, HeaderField("receiptsRoot", Form.HASH)]
    logs_bloom: Annotated[bytes, HeaderField("logsBloom", Form.BLOOM)]
    difficulty: Annotated[int, HeaderField("difficulty", Form.WEI)] = 0
    number: Annotated[int, HeaderField("number", Form.GAS)]
    gas_limit: Annotated[int, HeaderField("gasLimit", Form.GAS)]
    gas_used: Annotated[int, HeaderField("gasUsed", Form.GAS)]
    timestamp: Annotated[int, HeaderField("timestamp", Form.GAS)]
    extra_data: Annotated[bytes, HeaderField("extraData", Form.DATA)] = b""
    prev_randao: Annotated[Hash32, HeaderField("mixHash", Form.HASH)]
    """Before the Merge this field was mixHash (EIP-4399)."""
    nonce: Annotated[bytes, HeaderField("nonce", Form.NONCE)] = NO_NONCE
    # London (EIP-1559)
    base_fee_per_gas: Annotated[int | None, HeaderField("baseFeePerGas", Form.WEI, 0)] = None
    # Shanghai (EIP-4895)
    withdrawals_root: Annotated[Hash32 | None, HeaderField("withdrawalsRoot", Form.HASH, EMPTY_TRIE_ROOT)] = None
    # Cancun (EIP-4844, EIP-4788)
    blob_gas_used: Annotated[int | None, HeaderField("blobGasUsed", Form.GAS, 0)] = None
    excess_blob_gas: Annotated[int | None, HeaderField("excessBlobGas", Form.GAS, 0, same_fork=True)] = None
    parent_beacon_block_root: Annotated[
        Hash32 | None, HeaderField("parentBeaconBlockRoot", Form.HASH, ZERO_HASH, same_fork=True)
    ] = None
    # Prague (EIP-7685)
    requests_hash: Annotated[Hash32 | None, HeaderField("requestsHash", Form.HASH, EMPTY_REQUESTS_HASH)] = None
    # Amsterdam (EIP-7928, EIP-7843)
    block_access_list_hash: Annotated[
        Hash32 | None, HeaderField("blockAccessListHash", Form.HASH, EMPTY_LIST_KECCAK)
    ] = None
    slot_number: Annotated[int | None, HeaderField("slotNumber", Form.GAS, 0, same_fork=True)] = None
    # Computed once. ``replace`` does not copy them.
    _raw: bytes | None = field(default=None, init=False, repr=False, compare=False)
    _hash: Hash32 | None = field(default=None, init=False, repr=False, compare=False)

    def encode(self) -> bytes:
        """The RLP of all fields that are not None."""
        raw = self._raw
        if raw is None:
            raw = rlp.encode([value for value in values_of(self) if value is not None])
            remember(self, "_raw", raw)
        return raw

    @property
    def hash(self) -> Hash32:
        """keccak256 of the RLP."""
        found = self._hash
        if found is None:
            found = keccak256(self.encode())
            remember(self, "_hash", found)
        return found


def changed(header: Header, **values: Any) -> Header:
    """A copy with other values, in less time than ``replace`` takes."""
    return Header(**dict(zip(HEADER_FIELDS, values_of(header), strict=True), **values))


HEADER_FIELDS: Final[Mapping[str, HeaderField]] = {
    name: hint.__metadata__[0]
    for name, hint in get_type_hints(Header, include_extras=True).items()
    if hasattr(hint, "__metadata__")
}
"""In the order of the RLP items."""
LATER_FIELDS: Final = tuple(name for name, known in HEADER_FIELDS.items() if known.empty is not None)
"""The fields that headers of some forks do not have."""
values_of: Final = attrgetter(*HEADER_FIELDS)
"""Returns a header's values in the order of HEADER_FIELDS."""
_ALWAYS: Final = len(HEADER_FIELDS) - len(LATER_FIELDS)
HEADER_ITEM_COUNTS: Final = (
    *(_ALWAYS + at for at, name in enumerate(LATER_FIELDS) if not HEADER_FIELDS[name].same_fork),
    len(HEADER_FIELDS),
)
"""The possible numbers of RLP items in a header."""


def later_fields(last: str | None, known: Mapping[str, int | bytes | None]) -> dict[str, Any]:
    """The fields of LATER_FIELDS up to ``last``, with values from ``known`` or else as in an empty block."""
    found = dict(_empty_fields(last))
    for name, value in known.items():
        if value is not None and name in found:
            found[name] = value
    return found


@cache
def _empty_fields(last: str | None) -> Mapping[str, Any]:
    names = LATER_FIELDS[: 0 if last is None else LATER_FIELDS.index(last) + 1]
    return {name: HEADER_FIELDS[name].empty for name in names}


@cache
def _record(item_count: int) -> Record:
    """The record for headers with this number of RLP items. Raises RLPError if no fork has that number."""
    if item_count not in HEADER_ITEM_COUNTS:
        raise rlp.RLPError(f"header: {item_count} items fit no fork")
    fields = list(HEADER_FIELDS.values())[:item_count]
    return Record("header", **{known.json: _record_type(known.form) for known in fields})


def _record_type(form: Form) -> int:
    size: int | None = form.value[1]
    if size is None or form is Form.BLOOM:  # records have no type for 256 bytes, so _header checks that length
        return ANY
    return size // 8 if form.is_number else STRING + size


def _header(values: tuple[Any, ...]) -> Header:
    header = Header(**dict(zip(HEADER_FIELDS, values, strict=False)))
    rlp.as_bytes(header.logs_bloom, "logsBloom", BLOOM_BYTES)
    return header


def header_from_item(item: rlp.Item) -> Header:
    """Make a header from a decoded RLP item. Raises RLPError, which names the field."""
    items = rlp.as_list(item, "header")
    return _header(_record(len(items)).from_items(items))


def decode_header(data: bytes) -> Header:
    """Decode one header. Raises RLPError."""
    # The first pass counts the items, which selects the record. Compiled code then reads the bytes again, because that
    # is quicker than converting each item in Python.
    items = rlp.as_list(rlp.decode(rlp.limited(data)), "header")
    header = _header(_record(len(items)).read(data, items))
    remember(header, "_raw", data)  # the same bytes that encode() makes, as RLP has one form
    return header


_BLOOM_AT: Final = 3 + 5 * 33 + 21 + 3
"""Its offset in an encoded header: after the list's prefix, five hashes, an address, and its own prefix."""


def bloom_of(encoded_header: bytes) -> int:
    """The bits of the header's bloom filter, without decoding the rest."""
    return int.from_bytes(encoded_header[_BLOOM_AT : _BLOOM_AT + 256], "big")


_TIMESTAMP_ITEM: Final = list(HEADER_FIELDS).index("timestamp")


def timestamp_of(encoded_header: bytes) -> int:
    """The header's timestamp, without checking the other fields. Only for a node's own data."""
    return rlp.as_int(rlp.decode_list(encoded_header)[_TIMESTAMP_ITEM], "timestamp")


_BLOCK_ITEMS_MAX: Final = 4
EMPTY_BODIES: Final = (rlp.encode([[], []]), rlp.encode([[], [], []]))
"""The encoded body of a block without transactions, ommers and withdrawals: before Shanghai, and since."""
TRANSACTIONS_MAX: Final = 2**18
"""The most transactions that the decoder accepts in a block. So many transfers would need 5,500 M gas.

The size of the block is no sufficient limit: a transaction of 10 bytes takes 500 bytes of memory.
"""


@frozen
class Withdrawal:
    """A withdrawal of a validator's stake (EIP-4895), in gwei. It costs no gas."""

    index: int
    validator_index: int
    address: Address
    amount_gwei: int

    def encode(self) -> bytes:
        """RLP of the four fields."""
        return rlp.encode((self.index, self.validator_index, self.address, self.amount_gwei))


def _withdrawal_from_item(item: rlp.Item) -> Withdrawal:
    index, validator, address, amount = rlp.as_list(item, "withdrawal", 4)
    return Withdrawal(
        index=rlp.as_int(index, "withdrawal index", 64),
        validator_index=rlp.as_int(validator, "withdrawal validatorIndex", 64),
        address=Address(rlp.as_bytes(address, "withdrawal address", 20)),
        amount_gwei=rlp.as_int(amount, "withdrawal amount", 64),
    )


def _decode_items(encoded: bytes) -> list[rlp.Item]:
    return [] if encoded == rlp.EMPTY_LIST else rlp.decode_list(rlp.limited(encoded))


def _transactions(encoded: bytes) -> tuple[Transaction, ...]:
    # Split the list without decoding the transactions, because most of them are known already.
    return tuple(map(transactions.from_block_item, rlp.split_list(encoded, TRANSACTIONS_MAX)))


@frozen
class Block:
    """A header and its body. ``withdrawals`` is None before Shanghai.

    Decoded transactions take five times the memory of their bytes. So a *packed* block keeps only the bytes, and
    decodes them when ``transactions`` is first read. It can encode, count and hash them without decoding.
    """

    header: Header
    transactions: tuple[Transaction, ...]
    ommers: tuple[Header, ...] = ()
    withdrawals: tuple[Withdrawal, ...] | None = ()
    _items: bytes | None = field(default=None, init=False, repr=False, compare=False)
    """The encoded items of the body, for as long as messages and the database need them."""
    computed_root: Hash32 | None = field(default=None, init=False, repr=False, compare=False)
    """What ``transactions_root`` of execution/block.py returned."""

    @property
    def hash(self) -> Hash32:
        """The hash of the header."""
        return self.header.hash

    @property
    def number(self) -> int:
        """The number of the block."""
        return self.header.number

    @property
    def is_packed(self) -> bool:
        """Whether the block holds no decoded transactions."""
        try:
            object.__getattribute__(self, "transactions")
        except AttributeError:
            return True
        return False

    @property
    def transaction_count(self) -> int:
        """The number of transactions."""
        return len(self.transaction_items() if self.is_packed else self.transactions)

    def transaction_hashes(self) -> list[Hash32]:
        """The hashes of the transactions, in their order."""
        if self.is_packed:
            return [keccak256(transactions.encoding_in(item)) for item in self.transaction_items()]
        return hashes_of(self.transactions)

    def transaction_items(self) -> list[bytes]:
        """The transactions as the body encodes them."""
        encoded = rlp.split_list(self.encode_body(), _BLOCK_ITEMS_MAX)[0]
        return rlp.split_list(encoded, len(encoded))

    def _body_items(self) -> bytes:
        items = self._items
        if items is None:
            others = rlp.encode_list([ommer.encode() for ommer in self.ommers])
            if self.withdrawals is not None:
                others += rlp.encode_list([withdrawal.encode() for withdrawal in self.withdrawals])
            items = encode_block_items(self.transactions) + others
            remember(self, "_items", items)
        return items

    def encode(self) -> bytes:
        """RLP([header, transactions, ommers, withdrawals])."""
        return rlp.encode_list((self.header.encode(), self._body_items()))

    def encode_body(self) -> bytes:
        """RLP([transactions, ommers, withdrawals]), as in the database."""
        return rlp.encode_list((self._body_items(),))

    def without_transactions(self) -> Block:
        """A copy that takes little memory, for those who only need the header and the rest of the body."""
        return Block(self.header, (), self.ommers, self.withdrawals)

    def packed(self) -> Block:
        """A packed copy, which takes less memory while the block waits to be executed."""
        block = _pack(self.without_transactions(), self._body_items())
        remember(block, "computed_root", self.computed_root)
        return block

    if not TYPE_CHECKING:  # the type checker would accept every misspelt attribute

        def __getattr__(self, name: str) -> tuple[Transaction, ...]:
            """Python calls this for a field that is not set: the transactions of a packed block."""
            if name != "transactions":
                raise AttributeError(f"a block has no attribute {name!r}")
            remember(self, name, tuple(map(transactions.from_block_item, self.transaction_items())))
            return self.transactions

    def forget_encoding(self) -> None:
        """Free the memory of the encoded body, once the block is stored."""
        _ = self.transactions  # a packed block would lose them
        remember(self, "_items", None)


def _pack(without_transactions: Block, items: bytes) -> Block:
    remember(without_transactions, "_items", items)
    delattr(without_transactions, "transactions")
    return without_transactions


def packed_block(header: Header, data: bytes) -> Block:
    """As ``decode_body``, but packed. Only for a node's own data: the transactions are unchecked. Raises RLPError."""
    body = rlp.split_list(data, _BLOCK_ITEMS_MAX)
    return _pack(block_from_parts(header, [rlp.EMPTY_LIST, *body[1:]]), b"".join(body))


def split_body(header: Header, data: bytes) -> tuple[Block, list[bytes]]:
    """The block without transactions, and its encoded transactions. Only for a node's own data. Raises RLPError."""
    encoded, *others = rlp.split_list(data, _BLOCK_ITEMS_MAX)
    return block_from_parts(header, [rlp.EMPTY_LIST, *others]), rlp.split_list(encoded, len(encoded))


def transactions_in(body: bytes) -> list[bytes]:
    """Only the encoded transactions of ``split_body``."""
    return rlp.split_list(rlp.split_list(body, _BLOCK_ITEMS_MAX)[0], len(body))


def decode_block(data: bytes) -> Block:
    """Decode one block. Raises InvalidBlock(RLP_STRUCTURES_ENCODING) or InvalidTransaction."""
    try:
        items = rlp.split_list(data, _BLOCK_ITEMS_MAX)
        if len(items) not in (3, 4):
            raise rlp.RLPError(f"block: {len(items)} items fit no fork")
        block = block_from_parts(decode_header(items[0]), items[1:])
        remember(block, "_items", b"".join(items[1:]))
        return block
    except rlp.RLPError as error:
        raise InvalidBlock(BlockReason.RLP_STRUCTURES_ENCODING, problem=str(error)) from error


def decode_body(header: Header, data: bytes) -> Block:
    """A block from its header and the bytes of ``encode_body``. Raises the same errors as ``decode_block``."""
    try:
        return block_from_parts(header, rlp.split_list(data, _BLOCK_ITEMS_MAX))
    except rlp.RLPError as error:
        raise InvalidBlock(BlockReason.RLP_STRUCTURES_ENCODING, problem=str(error)) from error


def block_from_parts(header: Header, body: list[bytes]) -> Block:
    """A block from a header and the encoded items of its body. Raises RLPError or InvalidTransaction."""
    if len(body) not in (2, 3):
        raise rlp.RLPError(f"body: {len(body)} items fit no fork")
    return Block(
        header=header,
        transactions=_transactions(body[0]),
        ommers=tuple(map(header_from_item, _decode_items(body[1]))),
        withdrawals=tuple(map(_withdrawal_from_item, _decode_items(body[2]))) if len(body) == 3 else None,
    )
