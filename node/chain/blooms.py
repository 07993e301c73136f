"""Finds the canonical blocks whose bloom filters may have certain addresses and topics.

The filters of blocks with logs are kept in sections, so that a search over many blocks reads few headers. A section is
a table of bytes with a row for each such block. An address or topic sets three bits, so a search reads three columns.

A node stores a section when its last block becomes canonical. The database lacks the newest section, and those from
fast sync or an earlier version. Searches make these from the headers, and cache them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import compress, pairwise, repeat
from struct import Struct
from typing import Final, NamedTuple

from evmesh.node.chain.store import ChainStore
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from evmesh.node.types.blocks import Block, bloom_of, timestamp_of
from evmesh.node.types.receipts import BLOOM_BYTES, EMPTY_BLOOM, bloom_positions

SECTION_BLOCKS: Final = 256
"""Stored sections have this size, so another size needs another table."""
BLOOMS_KEPT: Final = 24_576
"""7.5 MB. The cache is sure to keep only half of them, which is enough for a search over 10,000 blocks."""
READ_AGAIN_MAX: Final = 16
"""A section is cached again once it has grown by so many blocks. Doing so for each block would displace others."""

_SUMMARY: Final = Struct(">Q32sQ")
_ROW_BYTES: Final = _SUMMARY.size + BLOOM_BYTES
"""A row is a block's summary and then its filter, lowest bit first."""


class BlockSummary(NamedTuple):
    """The fields of a header that clients get with each log."""

    number: int
    hash: Hash32
    timestamp: int


_new_summary: Final = partial(tuple.__new__, BlockSummary)
"""Makes a BlockSummary from a tuple, in less time than the constructor takes."""


class _Section(NamedTuple):
    end: int
    """The last block that was read."""
    end_hash: Hash32
    rows: bytes


def _row(number: int, block_hash: Hash32, timestamp: int, bloom: bytes) -> bytes:
    return _SUMMARY.pack(number, block_hash, timestamp) + bloom[::-1]


def _ends_section(block: Block) -> bool:
    return (block.number + 1) % SECTION_BLOCKS == 0


def stage_sections(batch: Batch, store: ChainStore, added: Sequence[Block], removed: Sequence[Block]) -> None:
    """Store the sections that end with an added block, and delete those that end with a removed one."""
    for end in filter(_ends_section, removed):
        batch.delete(schema.blooms(end.hash))
    new = {block.number: block.header for block in added}
    for end in filter(_ends_section, added):
        numbers = range(end.number + 1 - SECTION_BLOCKS, end.number + 1)
        headers = [header for number in numbers if (header := new.get(number) or store.canonical_header(number))]
        # a new chain can start within a section: then the lower numbers are missing, or belong to the old chain
        is_linked = all(child.parent_hash == parent.hash for parent, child in pairwise(headers))
        if len(headers) == SECTION_BLOCKS and is_linked:
            with_logs = (header for header in headers if header.logs_bloom != EMPTY_BLOOM)
            rows = [_row(header.number, header.hash, header.timestamp, header.logs_bloom) for header in with_logs]
            batch.put(schema.blooms(end.hash), b"".join(rows))


def _matching_rows(rows: bytes, groups: Sequence[Sequence[Sequence[int]]]) -> Iterator[BlockSummary]:
    """The blocks whose filters have all bit positions of one entry of each group."""
    starts = range(0, len(rows), _ROW_BYTES)
    # these numbers have a byte for each row, which is 1 if the row matches
    with_all_groups = int.from_bytes(b"\x01" * len(starts))
    for group in groups:
        with_this_group = 0
        for positions in group:
            with_entry = with_all_groups
            for position in positions:
                if with_entry:
                    with_entry &= int.from_bytes(rows[_SUMMARY.size + position // 8 :: _ROW_BYTES]) >> position % 8
            with_this_group |= with_entry
        with_all_groups = with_this_group
    matching = compress(starts, with_all_groups.to_bytes(len(starts)))
    return map(_new_summary, map(_SUMMARY.unpack_from, repeat(rows), matching))


class BloomIndex:
    """The sections of the canonical chain.

    A section is valid as long as the last block that was read for it is canonical. Only the database can tell that,
    because the chain may change during a search.
    """

    def __init__(self, store: ChainStore) -> None:
        self._store = store
        self._sections: BoundedCache[int, _Section] = BoundedCache(
            BLOOMS_KEPT, lambda section: len(section.rows) // _ROW_BYTES + 1
        )

    def find(self, first: int, last: int, groups: Sequence[Sequence[bytes]]) -> Iterator[list[BlockSummary]]:
        """For each section, yield those of blocks ``first..last`` that may have an address or topic of each group."""
        positions = [list(map(bloom_positions, group)) for group in groups]
        for start in range(first - first % SECTION_BLOCKS, last + 1, SECTION_BLOCKS):
            stored = self._stored_rows(start)
            matching = _matching_rows(self._rows_from_headers(start, last) if stored is None else stored, positions)
            yield [block for block in matching if first <= block.number <= last]

    def _stored_rows(self, start: int) -> bytes | None:
        end_hash = self._store.written_hash(start + SECTION_BLOCKS - 1)
        return None if end_hash is None else self._store.database.get(schema.blooms(end_hash))

    def _rows_from_headers(self, start: int, last: int) -> bytes:
        """The rows of a section, at least up to block ``last``. Rows in the cache are not read again."""
        section = self._sections.get(start)
        if section is None or self._store.written_hash(section.end) != section.end_hash:
            section = _Section(start - 1, ZERO_HASH, b"")
        end = min(last, start + SECTION_BLOCKS - 1)
        if end <= section.end:
            return section.rows
        end_hash = self._store.written_hash(end)
        rows = section.rows + b"".join(self._read(section.end + 1, end))
        is_worth_it = end - section.end >= READ_AGAIN_MAX or end == start + SECTION_BLOCKS - 1
        # if the last block is another one after the reading, the chain has changed meanwhile
        if is_worth_it and end_hash is not None and self._store.written_hash(end) == end_hash:
            self._sections.put(start, _Section(end, end_hash, rows))
        return rows

    def _read(self, start: int, last: int) -> Iterator[bytes]:
        for number, block_hash in self._store.canonical_hashes(start, last):
            raw = self._store.database.get(schema.header(block_hash))
            if raw is not None and (bloom := bloom_of(raw)):
                yield _row(number, block_hash, timestamp_of(raw), bloom.to_bytes(BLOOM_BYTES))
