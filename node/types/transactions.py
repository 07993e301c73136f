"""Transactions of types 0 to 4, with the encodings, hashes and senders of Ethereum.

| type | name | EIP |
|---|---|---|
| 0 | legacy, with or without chain id in v | 155 |
| 1 | access list | 2930 |
| 2 | fee market | 1559 |
| 3 | blob | 4844 |
| 4 | set code | 7702 |
| 0x7e | unsigned: has its sender as a field, and is free unless it has a fee; only on development chains | none |

All types are one class. Fields that a type does not have are 0 or empty, and a gas price is in both fee fields. So code
for fees and validity needs no cases for the types.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import field, replace
from types import MethodType
from typing import Final, Literal
from weakref import ref

from evmesh.node.crypto import secp256k1
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.records import ANY, LIST, STRING, TARGET, U64, U256, Record
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason

LEGACY: Final = 0
ACCESS_LIST: Final = 1
FEE_MARKET: Final = 2
BLOB: Final = 3
SET_CODE: Final = 4
UNSIGNED: Final = 0x7E
"""0x7e ‖ rlp([chain_id, nonce, gas_limit, from, to, value, data]). On such a chain anybody can act for any account.

If it pays for its gas, max_fee_per_gas and max_priority_fee_per_gas follow. If it has an access list or authorizations,
both fees follow, and then both lists."""

SET_CODE_MAGIC: Final = b"\x05"
"""The prefix of the signing hash of authorizations (EIP-7702)."""

AccessListEntry = tuple[Address, tuple[int, ...]]
"""An address and some of its storage slots."""


@frozen
class Authorization:
    """An account's delegation to the code at ``address`` (EIP-7702). ``chain_id`` 0 is valid for all chains."""

    chain_id: int
    address: Address
    nonce: int
    y_parity: int
    r: int
    s: int
    _authority: Address | Literal[False] | None = field(default=False, init=False, repr=False, compare=False)
    """False until it is recovered. The pool and each execution need it."""

    def signing_hash(self) -> Hash32:
        """keccak256(0x05 ‖ rlp([chain_id, address, nonce]))."""
        return keccak256(SET_CODE_MAGIC + rlp.encode((self.chain_id, self.address, self.nonce)))

    def authority(self) -> Address | None:
        """The signer, or None for an invalid signature. s must be low, as in EIP-2."""
        if self._authority is False:
            remember(self, "_authority", self._recovered())
        return self._authority or None

    def _recovered(self) -> Address | None:
        if self.s > secp256k1.HALF_ORDER:
            return None
        try:
            return secp256k1.recover_address(self.signing_hash(), self.y_parity, self.r, self.s)
        except secp256k1.SignatureError:
            return None

    def fields(self) -> rlp.Encodable:
        """The encoded values."""
        return self.chain_id, self.address, self.nonce, self.y_parity, self.r, self.s


@frozen
class Transaction:
    """A signed transaction. Fees are wei per gas, ``value`` is wei."""

    type: int
    nonce: int
    gas_limit: int
    to: Address | None
    value: int
    data: bytes
    max_fee_per_gas: int
    max_priority_fee_per_gas: int
    chain_id: int | None = None
    access_list: tuple[AccessListEntry, ...] = ()
    max_fee_per_blob_gas: int = 0
    blob_versioned_hashes: tuple[bytes, ...] = ()
    authorization_list: tuple[Authorization, ...] = ()
    origin: Address | None = None
    """The sender of an unsigned transaction."""
    y_parity: int = 0
    r: int = 0
    s: int = 0
    # Cached values that depend on the fields. They are not in __init__, so ``replace`` does not copy them.
    _raw: bytes | None = field(default=None, init=False, repr=False, compare=False)
    _hash: Hash32 | None = field(default=None, init=False, repr=False, compare=False)
    _sender: Address | None = field(default=None, init=False, repr=False, compare=False)
    static_check: object = field(default=None, init=False, repr=False, compare=False)
    """What ``check_static`` of execution/validity.py returned last."""

    @property
    def gas_price(self) -> int:
        """The gas price of a legacy or access list transaction."""
        return self.max_fee_per_gas

    @property
    def is_free(self) -> bool:
        """Whether it pays nothing for its gas, whatever the base fee."""
        return self.type == UNSIGNED and not self.max_fee_per_gas

    @property
    def ordinary_type(self) -> int:
        """The same as ``type``, except that an unsigned transaction has the type of a signed one with its fields."""
        if self.type != UNSIGNED:
            return self.type
        return SET_CODE if self.authorization_list else FEE_MARKET

    @property
    def v(self) -> int:
        """v for legacy transactions: 27/28, or chain id × 2 + 35/36 (EIP-155). For other types the y parity."""
        if self.type != LEGACY:
            return self.y_parity
        return join_v(self.chain_id, self.y_parity)

    def effective_gas_price(self, base_fee: int) -> int:
        """The price per gas that the sender pays in a block with this base fee, in wei (EIP-1559)."""
        price = base_fee + self.max_priority_fee_per_gas
        return price if price < self.max_fee_per_gas else self.max_fee_per_gas

    def encode(self) -> bytes:
        """The canonical encoding, for the hash and for gossip."""
        raw = self._raw
        if raw is None:
            if self.type == UNSIGNED:
                raw = _encode_unsigned(self)
            else:
                raw = _with_type(self.type, rlp.encode([*_unsigned_fields(self), self.v, self.r, self.s]))
            remember(self, "_raw", raw)
        return raw

    @property
    def hash(self) -> Hash32:
        """keccak256 of the canonical encoding."""
        found = self._hash
        if found is None:
            found = keccak256(self.encode())
            remember(self, "_hash", found)
        return found

    def signing_hash(self) -> Hash32:
        """The hash that the sender signs."""
        fields = _unsigned_fields(self)
        if self.type == LEGACY and self.chain_id is not None:
            fields += [self.chain_id, 0, 0]
        return keccak256(_with_type(self.type, rlp.encode(fields)))

    @property
    def sender(self) -> Address:
        """The account that signed the transaction. Computed once. Raises InvalidTransaction.

        Accepts a high s, because only the fork's rules can tell whether that is valid (EIP-2).
        """
        found = self._sender
        if found is None:
            found = self.origin or self._recovered()
            remember(self, "_sender", found)
        return found

    def _recovered(self) -> Address:
        if _compiled and self._raw is not None and self.type in _TYPED and (found := _compiled[0](self._raw)):
            return found
        try:
            return secp256k1.recover_address(self.signing_hash(), self.y_parity, self.r, self.s)
        except secp256k1.SignatureError as error:
            raise InvalidTransaction(TransactionReason.INVALID_SIGNATURE_VRS, r=self.r, s=self.s) from error

    def sent_by(self, sender: Address, raw: bytes | None = None) -> Transaction:
        """A copy with this sender and encoding, without a check of the signature: for calls, which have none."""
        made = replace(self)
        remember(made, "_sender", sender)
        remember(made, "_raw", raw)
        return made

    def signed_by(self, private_key: bytes, sender: Address | None = None) -> Transaction:
        """A copy with a signature by ``private_key``. ``sender``: the key's address, if the caller knows it."""
        y_parity, r, s = secp256k1.sign(self.signing_hash(), private_key)
        made = replace(self, y_parity=y_parity, r=r, s=s)
        remember(made, "_sender", sender)
        return made

    def block_item(self) -> bytes:
        """The encoding in the transaction list of a block: typed transactions are RLP strings there (EIP-2718)."""
        raw = self.encode()
        return raw if self.type == LEGACY else rlp.encode(raw)


def known_senders(transactions: Iterable[Transaction]) -> bytes:
    """The senders, one after the other, to be stored with their block. Empty unless all are recovered already."""
    senders = [tx._sender or b"" for tx in transactions]
    return b"".join(senders) if all(senders) else b""


def restore_senders(transactions: Sequence[Transaction], stored: bytes) -> None:
    """Take the senders from this node's own ``known_senders``, never a peer's. Raises ValueError for a wrong size."""
    if len(stored) != 20 * len(transactions):
        raise ValueError(f"{len(stored)} bytes for {len(transactions)} senders")
    for index, tx in enumerate(transactions):
        remember(tx, "_sender", stored[20 * index : 20 * index + 20])


_compiled: Final[list[Callable[[bytes], Address | None]]] = []


def use(function: Callable[[bytes], Address | None]) -> None:
    """Recover senders from the encodings of typed transactions with a compiled function. None leaves one to Python."""
    _compiled[:] = [function]


def _encode_unsigned(tx: Transaction) -> bytes:
    assert tx.chain_id is not None, "typed transactions name their chain"
    assert tx.origin is not None, "an unsigned transaction names its sender"
    fields: list[rlp.Encodable] = [tx.chain_id, tx.nonce, tx.gas_limit, tx.origin, tx.to or b"", tx.value, tx.data]
    has_lists = tx.access_list or tx.authorization_list
    if has_lists or not tx.is_free:
        fields += [tx.max_fee_per_gas, tx.max_priority_fee_per_gas]
    if has_lists:
        fields += [_access_items(tx), _authorization_items(tx)]
    return _with_type(UNSIGNED, rlp.encode(fields))


def _with_type(kind: int, payload: bytes) -> bytes:
    return payload if kind == LEGACY else bytes((kind,)) + payload


def _unsigned_fields(tx: Transaction) -> list[rlp.Encodable]:
    to = tx.to or b""
    if tx.type == LEGACY:
        return [tx.nonce, tx.max_fee_per_gas, tx.gas_limit, to, tx.value, tx.data]
    assert tx.chain_id is not None, "typed transactions name their chain"
    fees = [tx.max_fee_per_gas] if tx.type == ACCESS_LIST else [tx.max_priority_fee_per_gas, tx.max_fee_per_gas]
    fields: list[rlp.Encodable] = [tx.chain_id, tx.nonce, *fees, tx.gas_limit, to, tx.value, tx.data, _access_items(tx)]
    if tx.type == BLOB:
        fields += [tx.max_fee_per_blob_gas, tx.blob_versioned_hashes]
    if tx.type == SET_CODE:
        fields.append(_authorization_items(tx))
    return fields


def _access_items(tx: Transaction) -> rlp.Encodable:
    return [(address, [slot.to_bytes(32, "big") for slot in slots]) for address, slots in tx.access_list]


def _authorization_items(tx: Transaction) -> rlp.Encodable:
    return [authorization.fields() for authorization in tx.authorization_list]


# --- decoding -----------------------------------------------------------------------------------


_DECODED: Final[dict[bytes, ref[Transaction]]] = {}
"""All decoded transactions that are in use, by encoding.

A node gets the same bytes in gossip, proposals and sync and from disk. So it decodes them, and recovers the sender,
once. A WeakValueDictionary would take longer than decoding.
"""
_forget: Final = _DECODED.pop


def decode(raw: bytes, raw_hash: Hash32 | None = None) -> Transaction:
    """Decode a transaction. Raises InvalidTransaction, which names the field.

    ``raw_hash``: keccak256 of ``raw``, if the caller has computed it.
    """
    if type(raw) is not bytes:
        raw = bytes(raw)
    if (reference := _DECODED.get(raw)) and (known := reference()):
        return known
    if not raw:
        raise InvalidTransaction(TransactionReason.RLP_INVALID, problem="empty transaction")
    first = raw[0]
    try:
        if first in _TYPED:
            tx = _decode_typed(first, rlp.limited(raw[1:]))
        elif first >= 0xC0:
            tx = _decode_legacy(rlp.limited(raw))
        elif first == UNSIGNED:
            tx = _decode_unsigned(rlp.limited(raw[1:]))
        else:
            raise InvalidTransaction(TransactionReason.TYPE_NOT_SUPPORTED, type=first)
    except rlp.RLPError as error:
        raise InvalidTransaction(_rlp_reason(str(error)), problem=str(error)) from error
    remember(tx, "_raw", raw)
    remember(tx, "_hash", raw_hash)
    _DECODED[raw] = ref(tx, MethodType(_forget, raw))
    return tx


def from_block_item(item: bytes) -> Transaction:
    """Decode an item of a block's transaction list: a list is a legacy transaction, a string is a typed one.

    Raises InvalidTransaction, or RLPError if ``item`` is not valid RLP.
    """
    return decode(encoding_in(item))


def encoding_in(item: bytes) -> bytes:
    """The transaction's canonical encoding in an item of a block. Raises the same errors as ``from_block_item``."""
    if item[:1] >= b"\xc0":
        return item
    raw = rlp.as_bytes(rlp.decode(item), "transaction")
    if raw[:1] >= b"\xc0":
        raise InvalidTransaction(TransactionReason.RLP_INVALID, problem="legacy transaction wrapped in a string")
    return raw


_CALL: Final = {"gasLimit": U64, "to": TARGET, "value": U256, "data": ANY}
_SIGNATURE: Final = {"r": U256, "s": U256}
_FEES: Final = {"maxPriorityFeePerGas": U256, "maxFeePerGas": U256}
_LEGACY: Final = Record("transaction", nonce=U64, gasPrice=U256, **_CALL, v=U256, **_SIGNATURE)
_TYPED: Final = {
    kind: Record(
        "transaction",
        chainId=U256,
        nonce=U64,
        **fees,
        **_CALL,
        accessList=LIST,
        **others,
        yParity=U64,
        **_SIGNATURE,
    )
    for kind, fees, others in (
        (ACCESS_LIST, {"gasPrice": U256}, {}),
        (FEE_MARKET, _FEES, {}),
        (BLOB, _FEES, {"maxFeePerBlobGas": U256, "blobVersionedHashes": LIST}),
        (SET_CODE, _FEES, {"authorizationList": LIST}),
    )
}
_UNSIGNED: Final = Record(
    "transaction", chainId=U256, nonce=U64, gasLimit=U64, **{"from": STRING + 20}, to=TARGET, value=U256, data=ANY
)
_UNSIGNED_WITH_FEES: Final = Record("transaction", **_UNSIGNED.fields, maxFeePerGas=U256, maxPriorityFeePerGas=U256)
_UNSIGNED_WITH_LISTS: Final = Record(
    "transaction", **_UNSIGNED_WITH_FEES.fields, accessList=LIST, authorizationList=LIST
)
_UNSIGNED_BY_LENGTH: Final = {len(record.fields): record for record in (_UNSIGNED_WITH_FEES, _UNSIGNED_WITH_LISTS)}


def _rlp_reason(problem: str) -> TransactionReason:
    if "leading zero" in problem:
        return TransactionReason.RLP_LEADING_ZEROS
    if problem.startswith("to:"):
        return TransactionReason.ADDRESS_TOO_SHORT if "is shorter" in problem else TransactionReason.ADDRESS_TOO_LONG
    if problem.startswith("authorization"):
        return TransactionReason.TYPE_4_INVALID_AUTHORIZATION_FORMAT
    return TransactionReason.RLP_INVALID


def join_v(chain_id: int | None, y_parity: int) -> int:
    """The v of a legacy transaction (EIP-155)."""
    return y_parity + (27 if chain_id is None else 35 + 2 * chain_id)


def split_v(v: int) -> tuple[int | None, int]:
    """The chain id and the y parity in v of a legacy transaction (EIP-155). Raises InvalidTransaction."""
    if v in (27, 28):
        return None, v - 27
    if v < 35:
        raise InvalidTransaction(TransactionReason.INVALID_SIGNATURE_VRS, v=v)
    return (v - 35) // 2, (v - 35) % 2


def _decode_legacy(raw: bytes) -> Transaction:
    nonce, gas_price, gas_limit, target, value, data, v, r, s = _LEGACY.read(raw)
    chain_id, y_parity = split_v(v)
    return Transaction(
        type=LEGACY,
        nonce=nonce,
        max_fee_per_gas=gas_price,
        max_priority_fee_per_gas=gas_price,
        gas_limit=gas_limit,
        to=target or None,
        value=value,
        data=data,
        chain_id=chain_id,
        y_parity=y_parity,
        r=r,
        s=s,
    )


def _decode_unsigned(payload: bytes) -> Transaction:
    items = rlp.decode_list(payload)
    record = _UNSIGNED_BY_LENGTH.get(len(items), _UNSIGNED)
    chain_id, nonce, gas_limit, origin, target, value, data, *more = record.from_items(items)
    fees, lists = more[:2], more[2:]
    if lists and not any(lists):
        raise rlp.RLPError("transaction: two empty lists are left out")
    if fees and not fees[0] and not lists:
        raise rlp.RLPError("transaction: a fee of 0 is left out")
    max_fee, priority_fee = fees or (0, 0)
    accesses, authorizations = lists or ([], [])
    return Transaction(
        type=UNSIGNED,
        nonce=nonce,
        gas_limit=gas_limit,
        to=target or None,
        value=value,
        data=data,
        max_fee_per_gas=max_fee,
        max_priority_fee_per_gas=priority_fee,
        chain_id=chain_id,
        access_list=_decode_access_list(accesses),
        authorization_list=tuple(map(_decode_authorization, authorizations)),
        origin=origin,
    )


def _decode_typed(kind: int, payload: bytes) -> Transaction:
    values = _TYPED[kind].read(payload)
    if kind == ACCESS_LIST:
        values = values[:3] + values[2:]  # a gas price is in both fee fields
    chain_id, nonce, priority_fee, max_fee, gas_limit, target, value, data, accesses, *others, y_parity, r, s = values
    if y_parity > 1:
        raise InvalidTransaction(TransactionReason.INVALID_SIGNATURE_VRS, y_parity=y_parity)
    blob_fee = 0
    blob_hashes: tuple[bytes, ...] = ()
    authorizations: tuple[Authorization, ...] = ()
    if kind == BLOB:
        if not target:
            raise InvalidTransaction(TransactionReason.TYPE_3_TX_CONTRACT_CREATION)
        blob_fee, hash_items = others
        blob_hashes = tuple(rlp.as_bytes(item, "blobVersionedHash", 32) for item in hash_items)
    elif kind == SET_CODE:
        if not target:
            raise InvalidTransaction(TransactionReason.TYPE_4_TX_CONTRACT_CREATION)
        authorizations = tuple(_decode_authorization(item) for item in others[0])
    access_list = _decode_access_list(accesses) if accesses else ()
    # without keywords, which would double the time
    return Transaction(
        kind, nonce, gas_limit, target or None, value, data, max_fee, priority_fee, chain_id, access_list,
        blob_fee, blob_hashes, authorizations, None, y_parity, r, s,
    )  # fmt: skip


def _decode_access_list(items: list[rlp.Item]) -> tuple[AccessListEntry, ...]:
    entries: list[AccessListEntry] = []
    for entry in items:
        address, slots = rlp.as_list(entry, "accessList entry", 2)
        entries.append(
            (
                Address(rlp.as_bytes(address, "accessList address", 20)),
                tuple(
                    int.from_bytes(rlp.as_bytes(slot, "accessList slot", 32), "big")
                    for slot in rlp.as_list(slots, "accessList slots")
                ),
            )
        )
    return tuple(entries)


def _decode_authorization(item: rlp.Item) -> Authorization:
    fields = rlp.as_list(item, "authorization", 6)
    return Authorization(
        chain_id=rlp.as_int(fields[0], "authorization chainId"),
        address=Address(rlp.as_bytes(fields[1], "authorization address", 20)),
        nonce=rlp.as_int(fields[2], "authorization nonce", 64),
        y_parity=rlp.as_int(fields[3], "authorization yParity", 8),
        r=rlp.as_int(fields[4], "authorization r"),
        s=rlp.as_int(fields[5], "authorization s"),
    )
