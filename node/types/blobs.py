"""Blob transactions with their blobs, as wallets send them and transaction pools exchange them. Blocks have no blobs.

0x03 ‖ rlp([tx, blobs, commitments, proofs])            EIP-4844, version 0: one proof for each blob
0x03 ‖ rlp([tx, 1, blobs, commitments, cell_proofs])    EIP-7594, version 1: 128 proofs for each blob
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from evmesh.node.crypto.blob_proofs import BLOB_BYTES, CELLS_PER_BLOB, sidecar_holds
from evmesh.node.crypto.kzg import versioned_hash
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.invalid import oversized_message
from evmesh.node.types.transactions import BLOB

PROOF_BYTES: Final = 48
TRANSACTION_FIELDS: Final = 14
BLOB_HASHES_FIELD: Final = 10
"""The position of blobVersionedHashes in the transaction."""
BLOBS_MAX: Final = 32
"""For one transaction, more than any fork allows. Longer lists are not decoded."""
PROOFS_MAX: Final = BLOBS_MAX * CELLS_PER_BLOB
WRAPPED_BYTES_MAX: Final = BLOBS_MAX * (BLOB_BYTES + (CELLS_PER_BLOB + 2) * (PROOF_BYTES + 2)) + 128 * 1024


class InvalidSidecar(ValueError):
    """The bytes are not a blob transaction with blobs, or the blobs do not belong to it. The message is geth's."""


@frozen
class Sidecar:
    """The blobs of a transaction, with their commitments and proofs. The version sets the number of proofs."""

    version: int
    blobs: tuple[bytes, ...]
    commitments: tuple[bytes, ...]
    proofs: tuple[bytes, ...]

    @property
    def size(self) -> int:
        """The size in bytes."""
        return len(self.blobs) * BLOB_BYTES + (len(self.commitments) + len(self.proofs)) * PROOF_BYTES

    def check_hashes(self, hashes: Sequence[bytes]) -> None:
        """Check that each versioned hash has its blob, commitment and proofs. Raises InvalidSidecar."""
        if self.version > 1:
            raise InvalidSidecar(f"unexpected sidecar version, want: 0 or 1, got: {self.version}")
        proofs_per_blob = CELLS_PER_BLOB if self.version else 1
        _check_counts(len(hashes), len(self.blobs), len(self.commitments), len(self.proofs), proofs_per_blob)
        for index, (commitment, expected) in enumerate(zip(self.commitments, hashes, strict=True)):
            if versioned_hash(commitment) != expected:
                raise InvalidSidecar(
                    f"blob {index}: computed hash 0x{versioned_hash(commitment).hex()} mismatches "
                    f"transaction one 0x{expected.hex()}"
                )

    def holds(self) -> bool:
        """Check all blobs against their commitments. Takes tens of milliseconds for each blob."""
        return sidecar_holds(self.version, self.blobs, self.commitments, self.proofs)


def encode_wrapped(transaction: bytes, sidecar: Sidecar) -> bytes:
    """The network encoding of a blob transaction with its blobs."""
    version = [rlp.encode_int(sidecar.version)] if sidecar.version else []
    lists = [rlp.encode(list(part)) for part in (sidecar.blobs, sidecar.commitments, sidecar.proofs)]
    return bytes((BLOB,)) + rlp.encode_list([transaction[1:], *version, *lists])


def decode_wrapped(raw: bytes) -> tuple[bytes, Sidecar]:
    """Decode the network encoding: (encoded transaction, sidecar). Raises InvalidSidecar.

    Checks the numbers of items and the versioned hashes, but not the proofs or the other fields of the transaction.
    """
    if len(raw) > WRAPPED_BYTES_MAX:
        raise InvalidSidecar(oversized_message(len(raw), WRAPPED_BYTES_MAX))
    try:
        fields = rlp.split_list(raw[1:], TRANSACTION_FIELDS)
        if not fields or fields[0] < rlp.EMPTY_LIST:  # the first item is a string, so there is no wrapper
            raise InvalidSidecar("missing sidecar in blob transaction")
        if len(fields) not in (4, 5):
            raise rlp.RLPError(f"blob transaction: {len(fields)} items fit no network form")
        version = rlp.as_int(rlp.decode_string(fields[1]), "sidecar version", 8) if len(fields) == 5 else 0
        sidecar = Sidecar(
            version,
            _strings(fields[-3], "blob", BLOB_BYTES),
            _strings(fields[-2], "commitment", PROOF_BYTES),
            _strings(fields[-1], "proof", PROOF_BYTES),
        )
        transaction = rlp.split_list(fields[0], TRANSACTION_FIELDS)
        if len(transaction) != TRANSACTION_FIELDS:
            raise rlp.RLPError(f"transaction: expected {TRANSACTION_FIELDS} items, found {len(transaction)}")
        hashes = _strings(transaction[BLOB_HASHES_FIELD], "blobVersionedHash")
    except rlp.RLPError as error:
        raise InvalidSidecar(f"rlp: {error}") from error
    sidecar.check_hashes(hashes)
    return bytes((BLOB,)) + fields[0], sidecar


def _strings(encoded: bytes, name: str, size: int | None = None) -> tuple[bytes, ...]:
    """Decode a list of strings. ``rlp.decode`` would also build nested lists, which need 64 times their bytes."""
    try:
        strings = [rlp.decode_string(item) for item in rlp.split_list(encoded, PROOFS_MAX)]
    except rlp.RLPError as error:
        raise rlp.RLPError(f"{name}: {error}") from error
    return tuple(rlp.as_bytes(string, name, size) for string in strings)


def _check_counts(hashes: int, blobs: int, commitments: int, proofs: int, proofs_per_blob: int) -> None:
    if blobs != hashes:
        raise InvalidSidecar(f"invalid number of {blobs} blobs compared to {hashes} blob hashes")
    if commitments != hashes:
        raise InvalidSidecar(f"invalid number of {commitments} blob commitments compared to {hashes} blob hashes")
    if proofs != hashes * proofs_per_blob:
        raise InvalidSidecar(f"invalid number of {proofs} blob proofs expected {hashes * proofs_per_blob}")
