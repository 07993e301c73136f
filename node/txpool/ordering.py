"""The order of transactions in a new block: highest effective tip first, each sender's transactions in nonce order."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heapify, heappop, heapreplace

from evmesh.node.txpool.account_queue import PooledTransaction
from evmesh.node.types.transactions import BLOB, Transaction

_Ranked = tuple[int, int, Transaction, Iterator[PooledTransaction]]
"""The negated tip, the arrival (no two are equal), the transaction, and the later ones of its sender."""


def best_first(
    senders: Sequence[Sequence[PooledTransaction]], base_fee: int, blob_base_fee: int, by_arrival: bool = False
) -> Iterator[Transaction]:
    """Yield transactions whose fee caps cover the base fees (wei), by effective tip, then by arrival, or only by that.

    ``senders`` holds the executable transactions of each sender. If a fee cap is too low, that transaction and all
    later ones of its sender are left out.
    """

    def ranked(entries: Iterator[PooledTransaction]) -> _Ranked | None:
        """The next of a sender's entries, if there is one for this block."""
        entry = next(entries, None)
        if entry is None:
            return None
        tx = entry.tx
        if tx.is_free:
            tip = 1  # before transactions with a tip of 0
        elif tx.max_fee_per_gas >= base_fee and (tx.type != BLOB or tx.max_fee_per_blob_gas >= blob_base_fee):
            tip = tx.effective_gas_price(base_fee) - base_fee
        else:
            return None
        return 0 if by_arrival else -tip, entry.arrival, tx, entries

    heap = [first for entries in senders if (first := ranked(iter(entries)))]
    heapify(heap)
    while heap:
        _, _, tx, entries = heap[0]
        yield tx
        if following := ranked(entries):
            heapreplace(heap, following)
        else:
            heappop(heap)
