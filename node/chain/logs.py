"""Finds the logs of a block that match a filter."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import accumulate

from evmesh.node.chain.blooms import BlockSummary
from evmesh.node.chain.contents import receipts_with
from evmesh.node.chain.excerpts import logs_before_each
from evmesh.node.chain.store import ChainStore
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Database
from evmesh.node.types.blocks import Header, transactions_in
from evmesh.node.types.receipts import Log, bloom_bits, decode_own_logs, gas_and_log_count, split_own_receipts
from evmesh.node.types.transactions import encoding_in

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

    def may_be_in(self, headers: Iterable[Header]) -> Iterator[Header]:
        """Yield the headers whose bloom filters have an entry of each group."""
        groups = [list(map(bloom_bits, group)) for group in self.groups()]
        for header in headers:
            bloom = int.from_bytes(header.logs_bloom, "big")
            if all(any(bloom & bits == bits for bits in group) for group in groups):
                yield header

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
    contents = store.contents(header.hash) if any(wanted.may_be_in([header])) else None
    if contents is None:
        return []
    found: list[FoundLog] = []
    # a large block fills its bloom filter, and so do transfer logs (EIP-7708): most blocks have few matches or none
    for index in contents.may_have(wanted.groups()):
        tx_hash: Hash32 | None = None
        for log_index, log in enumerate(contents.receipts[index].logs, contents.logs_before[index]):
            if wanted.matches(log):
                tx_hash = tx_hash or contents.transactions[index].hash
                found.append(FoundLog(log, log_index, index, tx_hash, contents.header))
    return found


def logs_in_database(database: Database, block: BlockSummary, wanted: LogFilter) -> list[FoundLog]:
    """A block's matching logs, read without the cache. Empty if the block was deleted meanwhile."""
    receipts = split_own_receipts(database.get(schema.receipts(block.hash)) or rlp.EMPTY_LIST)
    indexes = receipts_with(receipts, wanted.groups())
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
