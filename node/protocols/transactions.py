"""Exchanges transactions between the pools of all nodes.

    from a client  ──25 ms──▶ sent in batches to all peers, at most every 100 ms unless a block is about to be built
    from a peer    ──25 ms──▶ hash announced to peers that the sender does not reach
                   ──≤ 1 s──▶ hash announced to the others, in case a message was lost, unless the link is congested
    new peer       ─────────▶ all hashes of the pool announced to it
    new block      ─────────▶ if it has room left, those that waited before the previous block are announced again

A node fetches an announced transaction that it does not have from the first peer that announced it, and then from the
next ones. If all nodes are connected, each transaction is sent once over each connection. All messages are direct
messages on four topics, so that each transaction of a batch is checked by itself.

Blob transactions are large. They are only announced, and a node that fetches one gets it alone, with its blobs.
On a slow link that takes seconds. So a late answer still counts, and a peer does not get the same blobs again soon.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Final, TypeAlias

from evmesh.node.chain.block_work import BlockWork
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.p2p.fetch_table import FetchBounds, FetchTable
from evmesh.node.p2p.identity import NodeId, short
from evmesh.node.p2p.rate_limit import Rate, TokenBucket
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.verdict import ACCEPT, IGNORE, NOTED, REJECT, Verdict
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.protocols.seen_transactions import SEEN_MAX, SEEN_MS, SeenTransactions
from evmesh.node.protocols.transaction_messages import (
    BATCH,
    BATCH_BYTES,
    BLOBS,
    HASHES,
    HASHES_MAX,
    WANTED,
    WANTED_MAX,
    batches_of,
    join_batches,
    split_batch,
    split_hashes,
)
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.wakeup import Wakeup
from evmesh.node.state.pinned import NotHere
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.blobs import InvalidSidecar, Sidecar, decode_wrapped, encode_wrapped
from evmesh.node.types.blocks import Header
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.transactions import BLOB, Transaction, decode

WINDOW_MS: Final = 25
"""How long transactions are collected for a batch."""
BETWEEN_MS: Final = 100
"""The least time between two batches that are not full. So a node under load sends few messages.

It does not hold for the last BETWEEN_MS before a block is due, so that the proposer has the newest transactions.
"""
STAMP_BYTES: Final = 8
LATE_MS: Final = 500
HURRIED_BETWEEN_MS: Final = 2
HURRIED_LATE_MS: Final = 100
"""In place of BETWEEN_MS and LATE_MS, if a block can come at any time: clients may be waiting for it."""
REPEAT_MS: Final = 10_000
REPEAT_MAX: Final = 512
"""So many transactions of the pool, the best first, are announced again and again, in case a message was lost."""
OVERDUE_MS: Final = 500
"""The least time between two searches for overdue transactions. Blocks can come much faster."""
OVERDUE_MAX: Final = 2048
KNOWN_PER_PEER_MAX: Final = 4096
ASKED_PER_PEER_MAX: Final = 2048
OUTGOING_MAX: Final = 16_384
ADDED_AT_ONCE_MAX: Final = 20
"""After so many transactions (100 µs each, most of it for the sender) other tasks of the event loop can run."""
FETCHES: Final = FetchBounds(keys_max=32_768, keys_per_peer_max=16_384, asked_per_peer_max=512, answer_ms=1500)
SERVED_BYTES: Final = Rate(4 * 1024 * 1024, 16 * 1024 * 1024)
"""The rate limit for what one peer fetches."""


_HAS_ITS_SHARE: Final = IGNORE("it has fetched its share for now")
_Reader: TypeAlias = Callable[[Mapping[Hash32, bytes]], Iterable[Transaction | InvalidTransaction]]


class _PeerState:
    """What a peer's pool has, what it was asked for, and what to announce to it with the next batch."""

    __slots__ = ("asked", "known", "served", "soon")

    def __init__(self, now_ms: int) -> None:
        self.known: BoundedCache[Hash32, bool] = BoundedCache(KNOWN_PER_PEER_MAX)
        self.asked: BoundedCache[Hash32, bool] = BoundedCache(ASKED_PER_PEER_MAX)
        self.soon: dict[Hash32, None] = {}
        self.served = TokenBucket(SERVED_BYTES, now_ms)


class TransactionExchange:
    """Keeps the pools of this node and its peers the same."""

    def __init__(
        self,
        pool: TxPool,
        switch: Switch,
        runtime: Runtime,
        log: Log,
        decided: Callable[[], int] | None = None,
        block_work: BlockWork | None = None,
    ) -> None:
        """``decided``: the number of the latest decision, on a chain with blocks on demand.

        There users go back to an earlier point and drop transactions. What was refused or dropped may come again at
        once, but not from a node that still has the transactions from before: therefore batches begin with the number
        of the sender's latest decision.
        """
        on_demand = decided is not None
        self._decided = decided
        self._block_work = block_work or BlockWork()
        self._undone_by = 0 if decided is None else decided()  # any decision before this start may have undone some
        self._window_ms = 0 if on_demand else WINDOW_MS
        self._repeat_ms = 500 if on_demand else REPEAT_MS
        self._seen = SeenTransactions(pool, runtime.clock, 0 if on_demand else SEEN_MS)
        self.block_due_ms: Callable[[], int | None] = lambda: None if on_demand else 0
        """When the next block is due, on the monotonic clock. None: at any time, so that transactions must hurry."""
        self._pool = pool
        self._switch = switch
        self._runtime = runtime
        self._log = log
        self._peers: dict[NodeId, _PeerState] = {}
        self._missing = FetchTable(FETCHES)
        self._blobs_sent: BoundedCache[tuple[NodeId, Hash32], int] = BoundedCache(SEEN_MAX)
        """When this node sent a peer these blobs. Kept after the session, because large blobs can have ended it."""
        self._added: list[Hash32] = []  # since the last late announcements
        self._waited: list[Hash32] = []  # the pool at the last search for overdue transactions
        self._searched_ms = runtime.clock.monotonic_ms() - OVERDUE_MS
        self._outgoing: dict[Hash32, Transaction] = {}
        self._outgoing_bytes = 0
        self._from_peer = False  # whether the transaction that is being added has come from a peer
        self._work = asyncio.Event()
        self._full = asyncio.Event()
        self._to_repair = Wakeup()
        pool.on_added.append(self._on_added)
        switch.on_peer_up(self._on_peer_up)
        switch.on_peer_down(self._on_peer_down)
        switch.gossip.subscribe(BATCH, self._on_batch)
        switch.gossip.subscribe(HASHES, self._on_hashes)
        switch.gossip.subscribe(WANTED, self._on_wanted)
        switch.gossip.subscribe(BLOBS, self._on_blobs)

    def start(self, scope: TaskScope) -> None:
        """Send in tasks of ``scope``."""
        scope.spawn(self._send_loop(), "send transactions")
        scope.spawn(self._repair_loop(), "repair transactions")
        scope.spawn(self._repeat_loop(), "repeat transactions")

    def forget(self) -> None:
        """The latest decision went back to an earlier point or dropped transactions: the peers do not have them now."""
        self._undone_by = 0 if self._decided is None else self._decided()
        self._outgoing = {tx_hash: tx for tx_hash, tx in self._outgoing.items() if tx_hash in self._pool}
        for peer in self._peers.values():
            peer.known = BoundedCache(KNOWN_PER_PEER_MAX)

    # --- what happens here ---

    def on_new_head(self, header: Header) -> None:
        """Announce the transactions that a block with room lacks: its proposer has refused, evicted or lost them."""
        now_ms = self._runtime.clock.monotonic_ms()
        if not self._peers or now_ms < self._searched_ms + OVERDUE_MS:
            return
        self._searched_ms = now_ms
        waited = set(self._pool.known(self._waited))
        self._waited = [tx.hash for tx in self._pool.transactions()]
        if waited and 2 * header.gas_used < header.gas_limit:
            # in the order of a block, so that a sender's next nonce comes first
            overdue = (tx.hash for tx in self._pool.candidates() if tx.hash in waited)
            self._announce_again(list(islice(overdue, OVERDUE_MAX)))

    def _on_added(self, tx: Transaction, local: bool) -> None:
        if self._from_peer or not self._peers:  # a new peer is told of the whole pool
            return
        tx_hash = tx.hash
        self._missing.got(tx_hash)
        self._seen.add(tx_hash)
        if not local or tx.type == BLOB:
            self._plan_announcements([tx_hash], self._peers.values())
        elif len(self._outgoing) < OUTGOING_MAX:  # if there are more, the repeated announcements are enough
            self._plan_announcements([tx_hash], ())
            self._outgoing[tx_hash] = tx
            self._outgoing_bytes += len(tx.encode())
            self._work.set()
            if self._outgoing_bytes >= BATCH_BYTES:
                self._full.set()

    def _plan_announcements(self, hashes: list[Hash32], soon: Iterable[_PeerState]) -> None:
        """Announce new transactions to some peers soon, and late to all that have not shown that they have them."""
        if not self._added:
            self._to_repair.ring()
        self._added += hashes[: OUTGOING_MAX - len(self._added)]
        for peer in soon:
            if len(peer.soon) + len(hashes) <= OUTGOING_MAX:
                peer.soon.update(dict.fromkeys(hashes))
                self._work.set()

    def _on_peer_up(self, node_id: NodeId) -> None:
        peer = self._peers[node_id] = _PeerState(self._runtime.clock.monotonic_ms())
        for tx in self._pool.transactions():
            peer.soon[tx.hash] = None
        self._work.set()

    def _on_peer_down(self, node_id: NodeId) -> None:
        self._peers.pop(node_id, None)
        self._missing.drop_peer(node_id)

    # --- sending ---

    async def _send_loop(self) -> None:
        clock = self._runtime.clock
        sent_ms = clock.monotonic_ms() - BETWEEN_MS
        while True:
            await self._work.wait()
            now_ms, due_ms = clock.monotonic_ms(), self.block_due_ms()
            next_ms = sent_ms + (HURRIED_BETWEEN_MS if due_ms is None else BETWEEN_MS)
            if due_ms is not None and now_ms < due_ms:
                next_ms = min(next_ms, due_ms - BETWEEN_MS)
            pause_ms = max(self._window_ms, next_ms - now_ms)
            if pause_ms:
                try:
                    async with asyncio.timeout(pause_ms / 1000):
                        await self._full.wait()
                except TimeoutError:
                    pass
            self._work.clear()
            self._full.clear()
            sent_ms = clock.monotonic_ms()
            self._push()
            for node_id, peer in self._peers.items():
                if peer.soon:
                    self._announce(node_id, peer.known.unknown(self._pool.known(peer.soon)))
                    peer.soon = {}

    def _push(self) -> None:
        outgoing, self._outgoing, self._outgoing_bytes = self._outgoing, {}, 0
        if not outgoing:
            return
        for_all = join_batches(tx.encode() for tx in outgoing.values())
        for node_id, peer in self._peers.items():
            unknown, batches = peer.known.unknown(outgoing), for_all
            if len(unknown) < len(outgoing):
                batches = join_batches(outgoing[tx_hash].encode() for tx_hash in unknown)
            for batch in batches:
                self._switch.send(node_id, BATCH, self._stamp() + batch)

    def _stamp(self) -> bytes:
        return b"" if self._decided is None else self._decided().to_bytes(STAMP_BYTES, "big")

    def _announce(self, node_id: NodeId, hashes: list[Hash32]) -> None:
        for start in range(0, len(hashes), HASHES_MAX):
            self._switch.send(node_id, HASHES, b"".join(hashes[start : start + HASHES_MAX]))

    def _announce_again(self, hashes: list[Hash32]) -> None:
        """Also to peers that had these transactions: they may have evicted them since."""
        for node_id in self._peers:
            if not self._switch.is_congested(node_id):
                self._announce(node_id, hashes)

    async def _repair_loop(self) -> None:
        while True:
            while not (self._added or self._missing):
                await self._to_repair.wait()
            late, self._added = self._added, []
            await asyncio.sleep((HURRIED_LATE_MS if self.block_due_ms() is None else LATE_MS) / 1000)
            if late := self._pool.known(late):
                for node_id, peer in self._peers.items():
                    if not self._switch.is_congested(node_id):
                        self._announce(node_id, peer.known.unknown(late))
            self._missing.overdue(self._runtime.clock.monotonic_ms())
            for node_id in self._missing.waiting():
                self._ask(node_id)

    async def _repeat_loop(self) -> None:
        while True:
            await asyncio.sleep(self._repeat_ms / 1000)
            best = chain(islice(self._pool.candidates(), REPEAT_MAX), self._pool.transactions()[:REPEAT_MAX])
            self._announce_again(list(dict.fromkeys(tx.hash for tx in best))[:REPEAT_MAX])

    def _ask(self, node_id: NodeId) -> None:
        while hashes := self._missing.ask(node_id, self._runtime.clock.monotonic_ms(), WANTED_MAX):
            self._peers[node_id].asked.put_all(dict.fromkeys(hashes, True))
            self._switch.send(node_id, WANTED, b"".join(hashes))

    # --- what peers send ---

    async def _on_hashes(self, node_id: NodeId, payload: bytes) -> Verdict:
        hashes = split_hashes(payload, HASHES_MAX)
        if hashes is None:
            return REJECT(f"{len(payload)} bytes are no list of up to {HASHES_MAX} hashes")
        peer = self._peers.get(node_id)
        if peer is None:
            return IGNORE("peer is gone")
        peer.known.put_all(dict.fromkeys(hashes, True))
        for tx_hash in chain(self._pool.fitting_now(hashes), self._seen.unknown(hashes)):
            self._missing.add(tx_hash, node_id)
        if self._missing:
            self._to_repair.ring()
        self._ask(node_id)
        return NOTED

    async def _on_wanted(self, node_id: NodeId, payload: bytes) -> Verdict:
        hashes = split_hashes(payload, WANTED_MAX)
        if hashes is None:
            return REJECT(f"{len(payload)} bytes are no list of up to {WANTED_MAX} hashes")
        peer = self._peers.get(node_id)
        if peer is None:
            return IGNORE("peer is gone")
        found = [tx for tx in map(self._pool.get, hashes) if tx is not None]
        now_ms = self._runtime.clock.monotonic_ms()
        for batch in batches_of(tx.encode() for tx in found if tx.type != BLOB):
            if not peer.served.take(now_ms, len(batch)):
                return _HAS_ITS_SHARE
            self._switch.send(node_id, BATCH, self._stamp() + batch)
        for tx in found:
            sidecar, sent_ms = self._pool.sidecar(tx.hash), self._blobs_sent.get((node_id, tx.hash))
            if sidecar is None or (sent_ms is not None and now_ms - sent_ms < self._seen.kept_ms):
                continue
            message = encode_wrapped(tx.encode(), sidecar)
            if not peer.served.take(now_ms, len(message)):
                return _HAS_ITS_SHARE
            self._blobs_sent.put((node_id, tx.hash), now_ms)
            self._switch.send(node_id, BLOBS, message)
        return NOTED

    async def _on_blobs(self, node_id: NodeId, payload: bytes) -> Verdict:
        """Checking the proofs takes tens of milliseconds for each blob, so only requested transactions are checked."""
        try:
            raw, sidecar = decode_wrapped(payload)
        except InvalidSidecar as error:
            return REJECT(f"no blob transaction: {error}")
        tx_hash, peer = keccak256(raw), self._peers.get(node_id)
        if peer is None or peer.asked.peek(tx_hash) is None or not self._seen.unknown([tx_hash]):
            return IGNORE("nobody asked for it")
        peer.asked.drop(tx_hash)
        self._missing.got(tx_hash)
        tx = _read({tx_hash: raw})[0]
        if isinstance(tx, InvalidTransaction):
            return REJECT(f"no valid transaction: {tx}")
        if not await self._runtime.workers.run(sidecar.holds):
            return REJECT(f"transaction 0x{tx_hash.hex()}: the proofs of its blobs do not hold")
        self._seen.add(tx_hash)
        return _worst(self._add(node_id, [tx], sidecar))

    async def _on_batch(self, node_id: NodeId, payload: bytes) -> Verdict:
        """Each transaction is checked by itself. The verdict for the batch is that for the worst one."""
        if self._decided is not None:
            stamp, payload = payload[:STAMP_BYTES], payload[STAMP_BYTES:]
            if int.from_bytes(stamp, "big") < self._undone_by:
                return IGNORE("its sender does not know yet which transactions were undone")
        items = split_batch(payload)
        if items is None:
            return REJECT("not a batch of transactions")
        by_hash = dict(zip(map(keccak256, items), items, strict=True))
        if self._missing:
            for tx_hash in by_hash:
                self._missing.got(tx_hash)
        peer = self._peers.get(node_id)
        if peer is not None:
            peer.known.put_all(dict.fromkeys(by_hash, True))
        fresh = self._seen.unknown(by_hash)
        # all at once, so that none of them is fetched during a pause
        self._seen.add_all(fresh)
        undone_by = self._undone_by
        verdicts = await self._add_in_parts(node_id, by_hash, fresh, _read, undone_by)
        if again := self._pool.fitting_now(by_hash):
            verdicts += await self._add_in_parts(node_id, by_hash, again, self._read_again, undone_by)
        self._ask(node_id)
        return _worst(verdicts)

    async def _add_in_parts(
        self, node_id: NodeId, items: Mapping[Hash32, bytes], hashes: list[Hash32], read: _Reader, undone_by: int
    ) -> list[Verdict]:
        """Add the items with these hashes, with pauses for other tasks. Stops if a decision undoes transactions."""
        verdicts: list[Verdict] = []
        for start in range(0, len(hashes), ADDED_AT_ONCE_MAX):
            some = {tx_hash: items[tx_hash] for tx_hash in hashes[start : start + ADDED_AT_ONCE_MAX]}
            if start:
                await asyncio.sleep(0)
            if self._block_work.holds_back(len(some)):
                await self._block_work.wait()
            if self._undone_by != undone_by:
                break
            verdicts += self._add(node_id, read(some))
        return verdicts

    def _read_again(self, items: Mapping[Hash32, bytes]) -> Iterator[Transaction | InvalidTransaction]:
        """Read transactions that the pool has left out, each only if it fits after the previous one was added."""
        for tx_hash, raw in items.items():
            if self._pool.use_second_chance(tx_hash):
                yield from _read({tx_hash: raw})

    def _add(
        self, node_id: NodeId, read: Iterable[Transaction | InvalidTransaction], sidecar: Sidecar | None = None
    ) -> list[Verdict]:
        """Add a peer's transactions to the pool. Returns REJECT for each invalid one, and ACCEPT if any was added."""
        added: list[Hash32] = []
        verdicts: list[Verdict] = []
        for tx in read:
            if isinstance(tx, InvalidTransaction):
                verdicts.append(REJECT(f"no valid transaction: {tx}"))
                continue
            self._from_peer = True
            try:
                self._pool.add(tx, False, sidecar)
                added.append(tx.hash)
            except (PoolRejected, NotHere) as problem:
                # NotHere is rare, because the node that took the transaction first has read its sender's account
                if isinstance(problem, PoolRejected) and problem.permanent:
                    verdicts.append(REJECT(f"transaction 0x{tx.hash.hex()}: {problem.message}"))
                else:
                    self._log.debug("transaction not taken", hash=tx.hash, peer=short(node_id), why=str(problem))
                if isinstance(problem, PoolRejected):
                    self._seen.on_refused(tx, problem)
            finally:
                self._from_peer = False
        if added:
            verdicts.append(ACCEPT)
            reaches = self._switch.reaches
            unreached = [
                peer for other, peer in self._peers.items() if other != node_id and not reaches(node_id, other)
            ]
            self._plan_announcements(added, unreached)
        return verdicts


def _worst(verdicts: list[Verdict]) -> Verdict:
    """The verdict for a message, from those for its transactions."""
    rejections = (verdict for verdict in verdicts if verdict is not ACCEPT)
    return next(rejections, ACCEPT if verdicts else IGNORE("nothing new"))


def _read(items: Mapping[Hash32, bytes]) -> list[Transaction | InvalidTransaction]:
    """Decode transactions, which are given by their hashes, and recover their senders."""
    read: list[Transaction | InvalidTransaction] = []
    for tx_hash, raw in items.items():
        try:
            tx = decode(raw, tx_hash)
            _ = tx.sender  # the transaction caches it
            read.append(tx)
        except InvalidTransaction as invalid:
            read.append(without_frames(invalid))
    return read
