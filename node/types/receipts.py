"""Receipts, logs and the 2048-bit bloom filter (Yellow Paper 4.3.1)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import field
from functools import lru_cache
from typing import Any, Final, NamedTuple, cast

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.scalars import Address

BLOOM_BYTES: Final = 256
EMPTY_BLOOM: Final = b"\x00" * BLOOM_BYTES
UNPACKED_BYTES_MAX: Final = 1_024
"""``Receipt.compact`` packs a receipt with a longer encoding. That of a token transfer has 430 bytes."""


class Log(NamedTuple):
    """A log: the contract that emitted it, up to four 32-byte topics, data. A tuple, as a block can have a million."""

    address: Address
    topics: tuple[bytes, ...]
    data: bytes

    def fields(self) -> rlp.Encodable:
        """The encoded values."""
        return self.address, self.topics, self.data


def bloom_positions(entry: bytes) -> list[int]:
    """The positions of the three bits for an address or topic (M3:2048)."""
    digest = keccak256(entry)
    return [int.from_bytes(digest[offset : offset + 2], "big") & 2047 for offset in (0, 2, 4)]


@lru_cache(maxsize=4096)
def bloom_bits(entry: bytes) -> int:
    """The same bits as a 2048-bit number."""
    first, second, third = bloom_positions(entry)
    return 1 << first | 1 << second | 1 << third


def bloom_in_python(logs: Iterable[Log]) -> bytes:
    """The bloom filter of these logs, 256 bytes."""
    seen: dict[bytes, int] = {}
    bits = 0
    for log in logs:
        for entry in (log.address, *log.topics):
            if entry not in seen:
                seen[entry] = bloom_bits(entry)
                bits |= seen[entry]
    return bits.to_bytes(BLOOM_BYTES, "big")


_bloom: Final[list[Callable[[Iterable[Log]], bytes]]] = [bloom_in_python]


def logs_bloom(logs: Iterable[Log]) -> bytes:
    """The bloom filter of these logs, by compiled code where that runs."""
    return _bloom[0](logs) if logs else EMPTY_BLOOM


def use(function: Callable[[Iterable[Log]], bytes]) -> None:
    """Compute bloom filters with a compiled function."""
    _bloom[:] = [function]


def bloom_union(blooms: Iterable[bytes]) -> bytes:
    """The bloom filter of all entries in these filters."""
    bits = 0
    for bloom in blooms:
        bits |= int.from_bytes(bloom, "big")
    return bits.to_bytes(BLOOM_BYTES, "big")


@frozen
class Receipt:
    """A receipt. ``status_or_root`` is 1 or 0 since Byzantium, and a 32-byte state root before (EIP-658)."""

    type: int
    status_or_root: int | bytes
    cumulative_gas_used: int
    bloom: bytes
    logs: tuple[Log, ...]
    _raw: bytes | None = field(default=None, init=False, repr=False, compare=False)
    """The encoding, which the receipts root and the database both need."""

    @property
    def succeeded(self) -> bool:
        """Whether the transaction succeeded. True for receipts with a state root, which do not say."""
        return self.status_or_root != 0

    @property
    def log_count(self) -> int:
        """The number of logs."""
        return len(self.logs)

    def encode(self) -> bytes:
        """The consensus encoding: RLP, with the type byte in front for typed transactions (EIP-2718)."""
        raw = self._raw
        if raw is None:
            raw = rlp.encode((self.status_or_root, self.cumulative_gas_used, self.bloom, self.logs))
            if self.type != 0:
                raw = self.type.to_bytes() + raw
            remember(self, "_raw", raw)
        return raw

    def forget_encoding(self) -> None:
        """Free the memory of the encoding, once the receipt is stored."""
        remember(self, "_raw", None)

    def compact(self) -> Receipt:
        """This receipt or, if it is large, an equal one that needs less memory."""
        encoding = self.encode()
        if len(encoding) <= UNPACKED_BYTES_MAX:
            return self
        return PackedReceipt(self.type, self.status_or_root, self.cumulative_gas_used, self.bloom, self.logs, encoding)


class PackedReceipt(Receipt):
    """A receipt that has its logs only in its encoding. Each use of ``logs`` decodes them.

    Decoded, the logs of a full block can take 50 MB and more, and most nodes never read them.
    """

    __slots__ = ("_encoding", "_log_count")

    def __init__(
        self,
        type: int,
        status_or_root: int | bytes,
        cumulative_gas_used: int,
        bloom: bytes,
        logs: tuple[Log, ...],
        encoding: bytes = b"",
    ) -> None:
        """``encoding``: that of these fields, if the caller has it."""
        remember(self, "type", type)
        remember(self, "status_or_root", status_or_root)
        remember(self, "cumulative_gas_used", cumulative_gas_used)
        remember(self, "bloom", bloom)
        remember(self, "_raw", None)
        self._log_count = len(logs)
        self._encoding = encoding or Receipt(type, status_or_root, cumulative_gas_used, bloom, logs).encode()

    @property
    def logs(self) -> tuple[Log, ...]:
        """The logs, newly decoded."""
        return tuple(decode_own_logs(self._encoding))

    @property
    def log_count(self) -> int:
        """The number of logs."""
        return self._log_count

    def encode(self) -> bytes:
        """The consensus encoding."""
        return self._encoding

    def __eq__(self, other: object) -> bool:
        return self._encoding == other.encode() if isinstance(other, Receipt) else NotImplemented

    def __hash__(self) -> int:
        return hash(decode_own_receipt(self._encoding))

    def __reduce__(self) -> tuple[Any, ...]:
        """For ``copy`` and ``pickle``, which would try to set ``logs``."""
        return decode_own_receipt, (self._encoding,)


def decode_receipt(data: bytes) -> Receipt:
    """Decode a consensus encoding. Raises RLPError."""
    if not data:
        raise rlp.RLPError("empty receipt")
    if data[0] == 0:
        raise rlp.RLPError("receipt: type 0 has no type byte")
    kind, encoded = _type_and_list(data)
    items_max = len(encoded) // 6  # the shortest log has 24 bytes and 4 items
    fields = rlp.as_list(rlp.decode(rlp.limited(encoded, items_max)), "receipt", 4)
    first = rlp.as_bytes(fields[0], "status")
    logs = tuple(_decode_log(item) for item in rlp.as_list(fields[3], "logs"))
    return Receipt(
        type=kind,
        status_or_root=first if len(first) == 32 else rlp.as_int(fields[0], "status", 8),
        cumulative_gas_used=rlp.as_int(fields[1], "cumulativeGasUsed", 64),
        bloom=rlp.as_bytes(fields[2], "bloom", BLOOM_BYTES),
        logs=logs,
    )


def _decode_log(item: rlp.Item) -> Log:
    address, topics, data = rlp.as_list(item, "log", 3)
    return Log(
        address=Address(rlp.as_bytes(address, "log address", 20)),
        topics=tuple(rlp.as_bytes(topic, "topic", 32) for topic in rlp.as_list(topics, "topics")),
        data=rlp.as_bytes(data, "log data"),
    )


def encode_receipts(receipts: Sequence[Receipt]) -> bytes:
    """Encode the receipts of a block for storage: an RLP list of consensus encodings."""
    return rlp.encode([receipt.encode() for receipt in receipts])


def decode_receipts(data: bytes) -> tuple[Receipt, ...]:
    """The opposite of ``encode_receipts``."""
    return tuple(map(decode_receipt, split_receipts(data)))


def split_receipts(data: bytes) -> list[bytes]:
    """The consensus encodings in the result of ``encode_receipts``. Raises RLPError."""
    return [rlp.as_bytes(item, "receipt") for item in rlp.decode_list(rlp.limited(data))]


def split_own_receipts(data: bytes) -> list[bytes]:
    """As ``split_receipts``, but several times as fast. Only for a node's own data: the items are unchecked."""
    return cast("list[bytes]", rlp.decode_list(data))


def decode_own_receipt(data: bytes) -> Receipt:
    """As ``decode_receipt``, but several times as fast. Only for a node's own data: the fields are unchecked."""
    kind, encoded = _type_and_list(data)
    fields: Any = rlp.decode(encoded)
    first, gas, bloom, logs = fields
    return Receipt(
        kind,
        first if len(first) == 32 else int.from_bytes(first, "big"),
        int.from_bytes(gas, "big"),
        bloom,
        tuple([Log(address, tuple(topics), content) for address, topics, content in logs]),
    )


def decode_own_logs(data: bytes) -> list[Log]:
    """Only the logs of ``decode_own_receipt``."""
    fields: Any = rlp.decode(_type_and_list(data)[1])
    return [Log(address, tuple(topics), content) for address, topics, content in fields[3]]


def gas_and_log_count(data: bytes) -> tuple[int, int]:
    """The cumulative gas and the number of logs in a consensus encoding. Only for a node's own data."""
    fields: Any = rlp.decode(_type_and_list(data)[1])
    return int.from_bytes(fields[1], "big"), len(fields[3])


def _type_and_list(data: bytes) -> tuple[int, bytes]:
    return (data[0], data[1:]) if data[0] < 0x80 else (0, data)
