"""Log search for eth_getLogs: reads the receipts only of blocks whose bloom filter may match."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from evmesh.node.chain.store import ChainStore
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_HASH, Address, Hash32
from evmesh.node.storage import schema
from evmesh.node.types.blocks import Header, bloom_of
from evmesh.node.types.receipts import Log, bloom_bits

SECTION_BLOCKS: Final = 1024
BLOOMS_KEPT: Final = 16_384
"""About 5 MB."""

READ_AGAIN_MAX: Final = 16
"""Fewer blocks are read again for each search. Keeping every new block would soon displace other sections."""

_Bloom = tuple[int, Hash32, int]
"""A block's number and hash, and the bits of its bloom filter."""


class _Section(NamedTuple):
    end: int
    """The last block that was read."""
    end_hash: Hash32
    blooms: tuple[_Bloom, ...]


@frozen
class LogFilter:
    """Addresses and topics to match, as in eth_getLogs. ``topics[i]`` lists the alternatives for position i.

    An empty tuple matches everything.
    """

    addresses: tuple[Address, ...] = ()
    topics: tuple[tuple[bytes, ...], ...] = ()

    def bits(self) -> tuple[tuple[int, ...], ...]:
        """What the bloom filter of a block with a matching log has: of each group the bits of one entry."""
        return tuple(tuple(map(bloom_bits, wanted)) for wanted in (self.addresses, *self.topics) if wanted)

    def matches(self, log: Log) -> bool:
        """Whether the log has one of the addresses and the topics."""
        if self.addresses and log.address not in self.addresses:
            return False
        if not self.topics:
            return True
        if len(self.topics) > len(log.topics):
            return False
        return all(not wanted or topic in wanted for wanted, topic in zip(self.topics, log.topics, strict=False))


@frozen
class FoundLog:
    """A log with its position. ``log_index`` is its index in the block, not in the transaction."""

    log: Log
    log_index: int
    transaction_index: int
    transaction_hash: Hash32
    block: Header
    removed: bool = False


def logs_of_block(store: ChainStore, header: Header, wanted: LogFilter) -> list[FoundLog]:
    """Matching logs of one stored block, in order."""
    if not _may_match(int.from_bytes(header.logs_bloom, "big"), wanted.bits()):
        return []
    return _matching_logs(store, header, wanted)


def _matching_logs(store: ChainStore, header: Header, wanted: LogFilter) -> list[FoundLog]:
    contents = store.contents(header.hash)
    if contents is None:
        return []
    found: list[FoundLog] = []
    # a large block fills its bloom filter, and so do transfer logs (EIP-7708): most blocks have few matches or none
    for index in contents.may_have((wanted.addresses, *wanted.topics)):
        tx_hash: Hash32 | None = None
        for log_index, log in enumerate(contents.receipts[index].logs, contents.logs_before[index]):
            if wanted.matches(log):
                tx_hash = tx_hash or contents.transactions[index].hash
                found.append(FoundLog(log, log_index, index, tx_hash, header))
    return found


def _may_match(bloom: int, wanted: tuple[tuple[int, ...], ...]) -> bool:
    return all(any(bloom & bits == bits for bits in group) for group in wanted)


class LogSearch:
    """Searches the canonical chain.

    It keeps the bloom filters of blocks with logs, in sections, so that a search over many blocks reads a few headers.
    A section holds as long as the last block that was read for it is canonical. It is read from the database, and so is
    everything that tells whether it holds: the chain may change meanwhile.
    """

    def __init__(self, store: ChainStore) -> None:
        self._store = store
        self._sections: BoundedCache[int, _Section] = BoundedCache(BLOOMS_KEPT, lambda section: len(section.blooms) + 1)

    def find(self, first: int, last: int, wanted: LogFilter) -> Iterator[list[FoundLog]]:
        """Yield the matching logs of blocks ``first..last``, a list for each block that may have some.

        Also yields an empty list after each section, so that the caller can stop a long search.
        """
        bits = wanted.bits()
        for start in range(first - first % SECTION_BLOCKS, last + 1, SECTION_BLOCKS):
            for number, block_hash, bloom in self._section(start, last):
                if first <= number <= last and _may_match(bloom, bits):
                    header = self._store.header(block_hash)
                    if header is not None:
                        yield _matching_logs(self._store, header, wanted)
            yield []

    def _section(self, start: int, last: int) -> tuple[_Bloom, ...]:
        """The filters of a section's blocks, at least up to ``last``. Reads only those that are not kept."""
        section = self._sections.get(start)
        if section is None or self._store.written_hash(section.end) != section.end_hash:
            section = _Section(start - 1, ZERO_HASH, ())
        end = min(last, start + SECTION_BLOCKS - 1)
        if end <= section.end:
            return section.blooms
        end_hash = self._store.written_hash(end)
        blooms = (*section.blooms, *self._read(section.end + 1, end))
        is_worth_it = end - section.end >= READ_AGAIN_MAX or end == start + SECTION_BLOCKS - 1
        # if the last block is another one after the reading, the chain has changed meanwhile
        if is_worth_it and end_hash is not None and self._store.written_hash(end) == end_hash:
            self._sections.put(start, _Section(end, end_hash, blooms))
        return blooms

    def _read(self, start: int, last: int) -> Iterator[_Bloom]:
        for number, block_hash in self._store.canonical_hashes(start, last):
            raw = self._store.database.get(schema.header(block_hash))
            bloom = 0 if raw is None else bloom_of(raw)
            if bloom:
                yield number, block_hash, bloom
