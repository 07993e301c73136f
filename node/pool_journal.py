"""The journal of the pool, so that accepted transactions survive a restart or crash of the node.

``transactions.rlp`` next to the database has one record for each transaction, in the order in which the pool accepted
them:

    rlp([local, transaction])    local: 1; empty in older files, for transactions from peers
                                 transaction: as in eth_sendRawTransaction, with its blobs if it has some

Only transactions that clients sent to this node are written; peers keep their own. A record is written before the
client gets the hash. At each start, and when the file has doubled, it is written anew with the waiting transactions
only. At a start the pool checks all transactions again. An incomplete record at the end is dropped.

A transaction that a reorganisation puts back into the pool may no longer have a record. If all nodes that have it
crash then, its sender must send it again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.primitives import rlp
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

_Waiting = tuple[bool, Transaction, Sidecar | None]


class PoolJournal:
    """Writes each transaction that the pool accepts, after ``restore``."""

    def __init__(self, file: AppendFile, pool: TxPool, chain: Chain, workers: Workers, log: Log) -> None:
        self._file = file
        self._pool = pool
        self._chain = chain
        self._workers = workers
        self._log = log
        self._rewrite_at = 0
        self._complained = False

    async def restore(self) -> None:
        """Add the stored transactions to the pool, then start to write. Call this before clients can reach the node."""
        if self._file.size:
            waiting, torn_bytes = await self._workers.run(self._read, self._file.read())
            refused = 0
            for local, tx, sidecar in waiting:
                try:
                    self._pool.add(tx, local, sidecar)
                except PoolRejected as rejected:
                    refused += 1
                    self._log.debug("transaction does not wait any more", hash=tx.hash, why=rejected.message)
            self._log.info("pool restored", taken=len(self._pool), refused=refused, torn_bytes=torn_bytes)
        self._write(self._rewrite)
        self._pool.on_added.append(self._note)

    def forget(self) -> None:
        """Keep only the waiting transactions. The pool would accept those that users have reverted or dropped."""
        if self._file.size:
            self._write(self._rewrite)

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _read(self, content: bytes) -> tuple[list[_Waiting], int]:
        """The stored transactions that are in no block, with senders recovered and proofs checked.

        Also returns the size of an incomplete record at the end.
        """
        waiting: list[_Waiting] = []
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
                    waiting.append((bool(local), tx, sidecar))
            except (InvalidTransaction, InvalidSidecar):
                continue
        return waiting, len(content) - offset

    def _note(self, tx: Transaction, local: bool) -> None:
        if not local:
            return
        if self._file.size >= self._rewrite_at:
            self._write(self._rewrite)
        else:
            self._write(lambda: self._file.append(self._record(tx)))

    def _write(self, change: Callable[[], None]) -> None:
        """Write to the journal. If that fails, the node continues without it and logs this once."""
        try:
            change()
            self._complained = False
        except OSError as error:
            if not self._complained:
                self._log.warning("the pool's journal cannot be written", why=str(error))
            self._complained = True

    def _rewrite(self) -> None:
        pool = self._pool
        self._file.replace(b"".join(self._record(tx) for tx in pool.transactions() if pool.is_local(tx.sender)))
        self._rewrite_at = self._file.size + max(self._file.size, GROWTH_BYTES)

    def _record(self, tx: Transaction) -> bytes:
        sidecar = self._pool.sidecar(tx.hash) if tx.type == BLOB else None
        raw = tx.encode() if sidecar is None else encode_wrapped(tx.encode(), sidecar)
        return rlp.encode((1, raw))
