"""Encodings and hashes of many transactions at once. A call for each would take longer than reading what it cached."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.transactions import LEGACY, Transaction


def encodings_of(transactions: Iterable[Transaction]) -> list[bytes]:
    """The canonical encodings."""
    return [tx._raw or tx.encode() for tx in transactions]


def size_of_all(transactions: Iterable[Transaction]) -> int:
    """The bytes of all canonical encodings."""
    return sum(map(len, encodings_of(transactions)))


def hashes_of(transactions: Iterable[Transaction]) -> list[Hash32]:
    """The hashes."""
    return [tx._hash or tx.hash for tx in transactions]


def encode_block_items(transactions: Sequence[Transaction]) -> bytes:
    """The transaction list of a block."""
    if LEGACY in [tx.type for tx in transactions]:
        return rlp.encode_list([tx.block_item() for tx in transactions])
    return rlp.encode(encodings_of(transactions))
