"""Finds the logs of a block that match a filter."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Final, TypeAlias

from evmesh.node.chain.blooms import BlockSummary
from evmesh.node.chain.excerpts import logs_before_each
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Database
from evmesh.node.types.blocks import Header, transactions_in
from evmesh.node.types.receipts import Log, bloom_bits, decode_own_logs, gas_and_log_count, split_own_receipts
from evmesh.node.types.transactions import encoding_in

ALTERNATIVES_MAX: Final = 8
"""Searching an encoded receipt for more addresses or topics takes longer than decoding it."""
BLOCKS_READ_TOGETHER: Final = 64
BYTES_READ_TOGETHER: Final = 256 * 1024
"""A batch ends with the block that reaches this size, because other threads cannot read the database meanwhile."""

StoredBlock: TypeAlias = tuple[Header | BlockSummary, bytes, bytes]
"""A block with its receipts and its body, as the database has them."""
Groups = list[tuple[bytes, ...]]
"""Addresses and topics. A matching log has one entry of each group."""


@frozen
class LogFilter:
    """Addresses and topics to match, as in eth_getLogs. ``topics[i]`` lists the alternatives for position i.

    An empty tuple matches everything.
    """

    addresses: tuple[Address, ...] = ()
    topics: tuple[tuple[bytes, ...], ...] = ()

    def groups(self) -> Groups:
        """The filter's groups. Those for an event's arguments come first, because they exclude the most logs."""
        return [group for group in (*self.topics[1:], self.addresses, *self.topics[:1]) if group]

    def may_be_in(self, header: Header) -> bool:
        """Whether the block has logs, and its bloom filter an entry of each group."""
        bloom = int.from_bytes(header.logs_bloom, "big")
        groups = (map(bloom_bits, group) for group in self.groups())
        return bloom != 0 and all(any(bloom & bits == bits for bits in group) for group in groups)

    def matches(self, log: Log) -> bool:
        """Whether the log has one of the addresses and the topics."""
        address, topics, _ = log
        if (self.addresses and address not in self.addresses) or len(self.topics) > len(topics):
            return False
        for position, wanted in enumerate(self.topics):  # noqa: SIM110 - a loop is quicker than all()
            if wanted and topics[position] not in wanted:
                return False
        return True


@frozen
class FoundLog:
    """A log with its position. ``log_index`` is its index in the block, not in the transaction."""

    log: Log
    log_index: int
    transaction_index: int
    transaction_hash: Hash32
    block: Header | BlockSummary


def stored_block(database: Database, block: Header | BlockSummary) -> StoredBlock:
    """Read a block. One that was deleted meanwhile has no receipts."""
    return _first_blocks(database, [block])[0]


def stored_blocks(database: Database, blocks: Sequence[Header | BlockSummary]) -> Iterator[StoredBlock]:
    """Read blocks in batches, because opening a read transaction takes longer than reading a small block."""
    done = 0
    while done < len(blocks):
        batch = _first_blocks(database, blocks[done : done + BLOCKS_READ_TOGETHER])
        done += len(batch)
        yield from batch


def _first_blocks(database: Database, blocks: Sequence[Header | BlockSummary]) -> list[StoredBlock]:
    """Read the first of these blocks, and further ones up to BYTES_READ_TOGETHER of receipts or bodies."""
    all_receipts = database.get_many([schema.receipts(block.hash) for block in blocks], BYTES_READ_TOGETHER)
    blocks = blocks[: len(all_receipts)]
    bodies = database.get_many([schema.body(block.hash) for block in blocks], BYTES_READ_TOGETHER)
    return [
        (block, rlp.EMPTY_LIST, b"") if receipts is None or body is None else (block, receipts, body)
        for block, receipts, body in zip(blocks, all_receipts, bodies, strict=False)
    ]


def logs_in(stored: StoredBlock, wanted: LogFilter, database: Database) -> list[FoundLog]:
    """A block's matching logs, in order."""
    block, encoded, body = stored
    receipts = split_own_receipts(encoded)
    # a large block fills its bloom filter, and so do transfer logs (EIP-7708): most blocks have few matches or none
    indexes = _receipts_with(receipts, wanted.groups())
    if not indexes:
        return []
    transactions = transactions_in(body)
    logs_before = _logs_before(database, block, receipts[: indexes[-1]])
    found: list[FoundLog] = []
    for index in indexes:
        tx_hash: Hash32 | None = None
        for log_index, log in enumerate(decode_own_logs(receipts[index]), logs_before[index]):
            if wanted.matches(log):
                tx_hash = tx_hash or keccak256(encoding_in(transactions[index]))
                found.append(FoundLog(log, log_index, index, tx_hash, block))
    return found


def _receipts_with(receipts: Sequence[bytes], groups: Iterable[Sequence[bytes]]) -> Sequence[int]:
    """The indexes of the encoded receipts that have the bytes of an address or topic of each group, in any place."""
    indexes: Sequence[int] = range(len(receipts))
    for group in groups:
        if 0 < len(group) <= ALTERNATIVES_MAX:
            parts = map(_distinctive_part, group)
            indexes = sorted({index for part in parts for index in indexes if receipts[index].find(part) >= 0})
    return indexes


def _distinctive_part(entry: bytes) -> bytes:
    """A topic without its padding, unless too little is left. Searching receipts for zeros is slow."""
    part = entry.strip(b"\0")
    return part if len(part) >= 8 else entry


def _logs_before(database: Database, block: Header | BlockSummary, first_receipts: list[bytes]) -> list[int]:
    """The number of logs before each of a block's first receipts, and before the next one."""
    if not first_receipts:
        return [0]
    offsets = database.get(schema.offsets(block.hash))
    if offsets is not None:
        return logs_before_each(offsets)
    return list(accumulate([gas_and_log_count(receipt)[1] for receipt in first_receipts], initial=0))
