"""The journal of the pool, so that accepted transactions survive a restart or crash of the node.

``transactions.rlp`` next to the database has one record for each transaction, in the order in which the pool accepted
them:

    rlp([local, transaction])    local: 1 if a client of this node is the sender; otherwise empty
                                 transaction: as in eth_sendRawTransaction, with its blobs if it has some

The node writes the transactions that clients send to it, before the client gets the hash; peers keep their own. It also
writes those that a reorganisation returns to the pool, because their first records may be gone. It stores the new head
first, so a crash between the two writes loses this node's copy.

At each start, and when the file has doubled, it is written anew with the waiting transactions only. At a start the pool
checks all transactions again. An incomplete record at the end is dropped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from evmesh.node.chain.chain import Chain
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.workers import Workers
from evmesh.node.storage.append_file import AppendFile
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.blobs import InvalidSidecar, Sidecar, decode_wrapped, encode_wrapped
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.transactions import BLOB, Transaction, decode

FILE_NAME: Final = "transactions.rlp"
GROWTH_BYTES: Final = 512 * 1024
"""The file must have grown by at least this before it is written anew."""


class _Record(NamedTuple):
    local: bool
    tx: Transaction
    sidecar: Sidecar | None


class PoolJournal:
    """Writes local and returned transactions when the pool accepts them, after ``restore``."""

    def __init__(self, file: AppendFile, pool: TxPool, chain: Chain, workers: Workers, log: Log) -> None:
        self._file = file
        self._pool = pool
        self._chain = chain
        self._workers = workers
        self._log = log
        self._returned: set[Hash32] = set()
        self._rewrite_at = 0
        self._complained = False

    async def restore(self) -> None:
        """Add the stored transactions to the pool, then start to write. Call this before clients can reach the node."""
        if self._file.size:
            waiting, torn_bytes = await self._workers.run(self._read, self._file.read())
            # A replacement is stored after its sender's later nonces, and the pool limits transactions behind a gap.
            # So the refused ones get a second try, in the order of their nonces.
            again = [record for record in waiting if self._try_to_add(record) is not None]
            refused = 0
            for record in sorted(again, key=lambda record: record.tx.nonce):
                if (why := self._try_to_add(record)) is not None:
                    refused += 1
                    self._log.debug("transaction does not wait any more", hash=record.tx.hash, why=why)
            self._log.info("pool restored", taken=len(self._pool), refused=refused, torn_bytes=torn_bytes)
        self._write()
        self._pool.on_added.append(self._on_added)
        self._pool.on_returned.append(self._on_returned)

    def forget(self) -> None:
        """Keep only the waiting transactions. The pool would accept those that users have reverted or dropped."""
        if self._file.size:
            self._write()

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _try_to_add(self, record: _Record) -> str | None:
        """Add a stored transaction to the pool. Returns the reason if the pool refuses it."""
        try:
            self._pool.add(record.tx, record.local, record.sidecar)
        except PoolRejected as rejected:
            return rejected.message
        if not record.local:
            self._returned.add(record.tx.hash)
        return None

    def _read(self, content: bytes) -> tuple[list[_Record], int]:
        """The stored transactions that are in no block, with senders recovered and proofs checked.

        Also returns the size of an incomplete record at the end.
        """
        waiting: list[_Record] = []
        offset = 0
        while offset < len(content):
            try:
                _, end, _ = rlp.payload_span(content, offset, len(content))
                fields = rlp.as_list(rlp.decode(content[offset:end]), "record", 2)
                local, raw = rlp.as_int(fields[0], "local", 8), rlp.as_bytes(fields[1], "transaction")
            except rlp.RLPError:
                break
            offset = end
            try:
                raw, sidecar = decode_wrapped(raw) if raw[:1] == bytes((BLOB,)) else (raw, None)
                tx = decode(raw)
                if self._chain.transaction_location(tx.hash) is None and (sidecar is None or sidecar.holds()):
                    _ = tx.sender  # the transaction caches it
                    waiting.append(_Record(bool(local), tx, sidecar))
            except (InvalidTransaction, InvalidSidecar):
                continue
        return waiting, len(content) - offset

    def _on_added(self, tx: Transaction, local: bool) -> None:
        if local:
            self._write(self._encode(tx, local))

    def _on_returned(self, transactions: Sequence[Transaction]) -> None:
        self._returned.update(tx.hash for tx in transactions)
        self._write(b"".join(self._records(transactions)))

    def _write(self, records: bytes | None = None) -> None:
        """Append the records. Without records, or if the file has doubled, write it anew from the pool.

        If that fails, the node continues without the journal and logs this once.
        """
        try:
            if records is None or self._file.size >= self._rewrite_at:
                self._rewrite()
            else:
                self._file.append(records)
            self._complained = False
        except OSError as error:
            if not self._complained:
                self._log.warning("the pool's journal cannot be written", why=str(error))
            self._complained = True

    def _rewrite(self) -> None:
        pool = self._pool
        self._returned = set(pool.known(self._returned))
        kept = (tx for tx in pool.transactions() if pool.is_local(tx.sender) or tx.hash in self._returned)
        self._file.replace(self._records(kept))
        self._rewrite_at = self._file.size + max(self._file.size, GROWTH_BYTES)

    def _records(self, transactions: Iterable[Transaction]) -> Iterator[bytes]:
        return (self._encode(tx, self._pool.is_local(tx.sender)) for tx in transactions)

    def _encode(self, tx: Transaction, local: bool) -> bytes:
        sidecar = self._pool.sidecar(tx.hash) if tx.type == BLOB else None
        raw = tx.encode() if sidecar is None else encode_wrapped(tx.encode(), sidecar)
        return rlp.encode((int(local), raw))
