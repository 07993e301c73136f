"""Finds a canonical transaction by its hash.

Hashes are random, so in a large index each new entry changes another page of the database. Therefore the entries of a
large block wait in a backlog. Each block writes one of PARTS ranges of hashes, for all blocks in the backlog, and these
entries share their pages. The database lists the blocks of the backlog, so that a node that starts can rebuild it.
Fast sync adds its blocks to this list, too.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, Database
from evmesh.node.types.blocks import Block

LARGE: Final = 256
"""A block with at least so many transactions goes into the backlog."""
PARTS: Final = 32
"""The number of equal ranges into which the hashes are divided."""
_ENTRY_BYTES: Final = 36

Location = tuple[Hash32, int]
"""The hash of a block, and a transaction's index in it."""


@frozen
class Backlog:
    """Entries that the database may not have yet."""

    blocks: dict[Hash32, Mapping[int, bytes]]
    """For each block, oldest first, and each part: the joined entries, each a transaction's hash and 4-byte index."""

    def find(self, transaction_hash: bytes) -> Location | None:
        """Where a transaction is, if it is in the backlog."""
        if len(transaction_hash) != 32:
            return None
        part = _part_of(transaction_hash)
        for block_hash, parts in reversed(self.blocks.items()):
            entries = parts.get(part, b"")
            at = entries.find(transaction_hash)
            if at >= 0 and at % _ENTRY_BYTES == 0:
                return block_hash, int.from_bytes(entries[at + 32 : at + _ENTRY_BYTES], "big")
        return None


class TransactionIndex:
    """The index in the database, and its backlog. All threads can read."""

    def __init__(self, database: Database, use_backlog: bool) -> None:
        """``use_backlog``: False if a transaction can be in two blocks, as a late write could hide the newer one."""
        self._database = database
        self._use_backlog = use_backlog
        self.backlog = Backlog({})
        """The caller of ``stage`` stores the result here, once it has written the batch."""

    def listed(self) -> list[Hash32]:
        """The blocks of the backlog, as the database lists them."""
        raw = self._database.get(schema.mark("backlog")) or b""
        return [Hash32(raw[at : at + 32]) for at in range(0, len(raw), 32)]

    def restore(self, block: Block) -> None:
        """Put the parts of a ``listed`` block that the database lacks into the backlog."""
        stored = self._database.get  # one batch writes a whole part, so its first entry stands for all
        parts = _parts(block.transaction_hashes())
        missing = {part: entries for part, entries in parts.items() if not stored(schema.transaction(entries[:32]))}
        self.backlog = Backlog({**self.backlog.blocks, block.hash: missing})

    def location(self, transaction_hash: bytes) -> Location | None:
        """Where a canonical transaction is."""
        # The backlog first: it has what clients wait for, and a write may move an entry to the database meanwhile.
        found = self.backlog.find(transaction_hash)
        if found is not None:
            return found
        raw = self._database.get(schema.transaction(transaction_hash))
        return None if raw is None else (Hash32(raw[:32]), int.from_bytes(raw[32:], "big"))

    def stage(self, batch: Batch, added: Sequence[Block], removed: Sequence[Block] = ()) -> Backlog:
        """Delete the entries of the removed blocks, and index the added ones. Returns the new backlog."""
        before = self.backlog.blocks
        waiting = dict(before)
        for block in removed:
            waiting.pop(block.hash, None)
            for tx_hash in block.transaction_hashes():
                batch.delete(schema.transaction(tx_hash))
        for block in added:
            block_hash, hashes = block.hash, block.transaction_hashes()
            if self._use_backlog and len(hashes) >= LARGE:
                waiting[block_hash] = _parts(hashes)
            else:
                for index, tx_hash in enumerate(hashes):
                    batch.entries[schema.TRANSACTION + tx_hash] = block_hash + index.to_bytes(4, "big")
            if waiting:
                waiting = _stage_part(batch, waiting, block.number % PARTS)
        if waiting.keys() != before.keys():
            stage_listed(batch, waiting)
        return Backlog(waiting)


def stage_listed(batch: Batch, blocks: Collection[Hash32]) -> None:
    """Store which blocks are in the backlog."""
    batch.entries[schema.mark("backlog")] = b"".join(blocks) or None
    version = schema.VERSION_WITH_BACKLOG if blocks else schema.SCHEMA_VERSION
    batch.put(schema.mark("schema"), rlp.encode_int(version))


def _part_of(transaction_hash: bytes) -> int:
    return transaction_hash[0] * PARTS >> 8


def _parts(hashes: Sequence[Hash32]) -> dict[int, bytes]:
    parts: dict[int, list[bytes]] = {}
    for index, tx_hash in enumerate(hashes):
        parts.setdefault(_part_of(tx_hash), []).append(tx_hash + index.to_bytes(4, "big"))
    return {part: b"".join(entries) for part, entries in parts.items()}


def _stage_part(
    batch: Batch, waiting: Mapping[Hash32, Mapping[int, bytes]], part: int
) -> dict[Hash32, Mapping[int, bytes]]:
    """Add one part of each waiting block to the batch. Returns the parts that still wait."""
    rest: dict[Hash32, Mapping[int, bytes]] = {}
    for block_hash, parts in waiting.items():
        others = dict(parts)
        entries = others.pop(part, b"")
        for at in range(0, len(entries), _ENTRY_BYTES):
            key, index = entries[at : at + 32], entries[at + 32 : at + _ENTRY_BYTES]
            batch.entries[schema.TRANSACTION + key] = block_hash + index
        if others:
            rest[block_hash] = others
    return rest
