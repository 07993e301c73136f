"""Reads one transaction of a stored block and its receipt, without reading the others.

Clients ask for receipts in any order, and only a few blocks fit into the cache. So the offsets of a block's items are
stored next to it. They have a row for each transaction, and one for the end: three numbers of 4 bytes, big-endian.

    where the transaction starts in the body ‖ where its receipt starts in the receipts ‖ the logs before that receipt
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from itertools import accumulate
from struct import Struct
from typing import Final

from evmesh.node.primitives import rlp
from evmesh.node.storage import schema
from evmesh.node.storage.database import Database
from evmesh.node.types.blocks import Header
from evmesh.node.types.receipts import Receipt, decode_own_receipt, gas_and_log_count
from evmesh.node.types.transactions import Transaction, from_block_item, restore_senders

TRANSACTIONS_MIN: Final = 16
"""A block with fewer transactions has no offsets, because reading all of it is quick enough."""
_ROW: Final = Struct(">III")


class Excerpt:
    """One transaction of a block. It is read like ``Contents``, but only has the item at its index."""

    def __init__(
        self, header: Header, index: int, tx: Transaction, receipt: bytes, previous: bytes, logs_before: int
    ) -> None:
        """``receipt`` and ``previous``: as the database has them. The first transaction has no previous receipt."""
        self.header = header
        self.transactions = {index: tx}
        self.logs_before = {index: logs_before}
        self._index = index
        self._receipt = receipt
        self._previous = previous

    @cached_property
    def receipts(self) -> dict[int, Receipt]:
        """The receipt, by its index."""
        return {self._index: decode_own_receipt(rlp.decode_string(self._receipt))}

    def gas_used(self, index: int) -> int:
        """The gas that the transaction has used."""
        before = gas_and_log_count(rlp.decode_string(self._previous))[0] if self._previous else 0
        return self.receipts[index].cumulative_gas_used - before


def encode_offsets(body: bytes, encoded_receipts: bytes, receipts: Sequence[Receipt]) -> bytes:
    """The offsets in a block's stored values. Empty if the block is small, or lacks receipts."""
    if len(receipts) < TRANSACTIONS_MIN:
        return b""
    in_body = _starts(body, rlp.payload_span(body, 0, len(body))[0])
    if len(in_body) != len(receipts) + 1:
        return b""
    logs_before = accumulate([receipt.log_count for receipt in receipts], initial=0)
    return b"".join(map(_ROW.pack, in_body, _starts(encoded_receipts, 0), logs_before))


def _starts(data: bytes, offset: int) -> list[int]:
    """Where the items of the list at ``offset`` start, and where the last one ends."""
    start, stop, _ = rlp.payload_span(data, offset, len(data))
    return list(accumulate(map(len, rlp.split_list(data[offset:stop], stop)), initial=start))


def logs_before_each(offsets: bytes) -> list[int]:
    """For each receipt the number of logs in the earlier ones."""
    return [logs_before for _, _, logs_before in _ROW.iter_unpack(offsets)]


def read_excerpt(database: Database, header: Header, index: int) -> Excerpt | None:
    """None if the block has no offsets, or no transaction at this index. Raises ValueError for a damaged sender."""
    block_hash, first = header.hash, max(index - 1, 0)
    rows = database.get_part(schema.offsets(block_hash), first * _ROW.size, (index + 2) * _ROW.size)
    if rows is None or len(rows) != (index + 2 - first) * _ROW.size:
        return None
    found = list(_ROW.iter_unpack(rows))
    (tx_start, receipt_start, logs_before), (tx_stop, receipt_stop, _) = found[-2:]
    previous_start = found[0][1]
    item = database.get_part(schema.body(block_hash), tx_start, tx_stop)
    receipts = database.get_part(schema.receipts(block_hash), previous_start, receipt_stop)
    if item is None or receipts is None:  # the block was deleted meanwhile
        return None
    tx = from_block_item(item)
    sender = database.get_part(schema.senders(block_hash), 20 * index, 20 * index + 20)
    if sender is not None:
        restore_senders((tx,), sender)
    middle = receipt_start - previous_start
    return Excerpt(header, index, tx, receipts[middle:], receipts[:middle], logs_before)
