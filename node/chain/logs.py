"""Log search for eth_getLogs: reads the receipts only of blocks whose bloom filter may match."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate
from typing import Final

from evmesh.node.chain.blooms import BlockSummary, BloomIndex
from evmesh.node.chain.contents import Contents, receipts_with
from evmesh.node.chain.excerpts import logs_before_each
from evmesh.node.chain.store import ChainStore, weight_of_contents
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Database
from evmesh.node.types.blocks import Header, transactions_in
from evmesh.node.types.receipts import Log, bloom_bits, decode_own_logs, gas_and_log_count, split_own_receipts
from evmesh.node.types.transactions import encoding_in

CACHED_BY_SEARCH_MAX: Final = 1_536
"""A search adds blocks to the cache up to this weight, in transfers. With more they would displace each other."""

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

    def bits(self) -> tuple[tuple[int, ...], ...]:
        """What the bloom filter of a block with a matching log has: of each group the bits of one entry."""
        return tuple(tuple(map(bloom_bits, group)) for group in self.groups())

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
    removed: bool = False


def logs_of_block(store: ChainStore, header: Header, wanted: LogFilter) -> list[FoundLog]:
    """Matching logs of one stored block, in order."""
    bloom = int.from_bytes(header.logs_bloom, "big")
    may_match = all(any(bloom & bits == bits for bits in group) for group in wanted.bits())
    contents = store.contents(header.hash) if may_match else None
    return [] if contents is None else _from_contents(contents, wanted, wanted.groups())


def _from_contents(contents: Contents, wanted: LogFilter, groups: Groups) -> list[FoundLog]:
    found: list[FoundLog] = []
    # a large block fills its bloom filter, and so do transfer logs (EIP-7708): most blocks have few matches or none
    for index in contents.may_have(groups):
        tx_hash: Hash32 | None = None
        for log_index, log in enumerate(contents.receipts[index].logs, contents.logs_before[index]):
            if wanted.matches(log):
                tx_hash = tx_hash or contents.transactions[index].hash
                found.append(FoundLog(log, log_index, index, tx_hash, contents.header))
    return found


def _from_database(database: Database, block: BlockSummary, wanted: LogFilter, groups: Groups) -> list[FoundLog]:
    """A block's matching logs, read without the cache. Empty if the block was deleted meanwhile."""
    receipts = split_own_receipts(database.get(schema.receipts(block.hash)) or rlp.EMPTY_LIST)
    indexes = receipts_with(receipts, groups)
    body = database.get(schema.body(block.hash)) if indexes else None
    if body is None:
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


def _logs_before(database: Database, block: BlockSummary, first_receipts: list[bytes]) -> list[int]:
    """The number of logs before each of a block's first receipts, and before the next one."""
    if not first_receipts:
        return [0]
    offsets = database.get(schema.offsets(block.hash))
    if offsets is not None:
        return logs_before_each(offsets)
    return list(accumulate([gas_and_log_count(receipt)[1] for receipt in first_receipts], initial=0))


class LogSearch:
    """Searches the canonical chain."""

    def __init__(self, store: ChainStore) -> None:
        self._store = store
        self._blooms = BloomIndex(store)

    def find(self, first: int, last: int, wanted: LogFilter) -> Iterator[list[FoundLog]]:
        """Yield the matching logs of blocks ``first..last``, a list for each block that may have some.

        Also yields an empty list after each section, so that the caller can stop a long search.
        """
        groups, cached = wanted.groups(), 0
        for blocks in self._blooms.find(first, last, groups):
            for block in blocks:
                if cached >= CACHED_BY_SEARCH_MAX:
                    yield _from_database(self._store.database, block, wanted, groups)
                elif (contents := self._store.contents(block.hash)) is not None:
                    cached += weight_of_contents(contents)
                    yield _from_contents(contents, wanted, groups)
            yield []
