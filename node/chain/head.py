"""forkchoice_updated: make a candidate the head in one durable write, then publish it in the feed.

The write holds the state nodes, codes, blocks, receipts, seals and indexes, and the hashes of the head, safe and
finalized block. The node reports a new head only after this write, so that a crash never loses what it reported. Most
trie nodes of a large block are written just before it (``ChainStore.write``).

Engines with branches store blocks before these are canonical (``store_block``). After a restart ``above_finalized``
returns them. Blocks of other branches are deleted once the finalized block is SIDE_KEPT heights above them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from evmesh.node.chain.blooms import stage_sections
from evmesh.node.chain.candidates import Candidate, Candidates
from evmesh.node.chain.feed import Feed, Finalized, NewHead
from evmesh.node.chain.ground import Ground
from evmesh.node.chain.store import ChainStore, CorruptDatabase
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.storage.database import Batch
from evmesh.node.types.blocks import Block, Header

AT_ONCE_ENTRIES_MAX: Final = 256
"""A decision with no more database entries is written on the event loop, like votes."""
SIDE_KEPT: Final = 64
"""How many heights below the finalized block other branches stay readable, so that filters can report removed logs."""


class ForkchoiceError(ValueError):
    """The head, safe and finalized block are not on one chain of executed blocks; nothing was changed."""


@frozen
class Step:
    """The effects of a decision on a development network, together with a new head (chain/ledger.py)."""

    batch: Batch
    """Stored in the same write."""
    ground: Ground
    """What the next block starts from."""
    returned: bool = False
    """Whether users return to an earlier block. Then final blocks are removed, too."""
    written: tuple[Address, ...] | None = ()
    """Accounts that users have changed; None if they are not known."""


class Head:
    """The head, safe and finalized block. Only ``update`` changes them."""

    def __init__(
        self,
        store: ChainStore,
        candidates: Candidates,
        feed: Feed,
        runtime: Runtime,
        marks: tuple[Header, Header, Header],
    ) -> None:
        self._store = store
        self._candidates = candidates
        self._feed = feed
        self._runtime = runtime
        self.head, self.safe, self.finalized = marks
        self.first_number = store.first_header().number
        """The height of the lowest canonical block. Users of a development chain can replace all blocks."""
        self._unfinalized: dict[Hash32, int] = {block_hash: number for number, block_hash in store.unfinalized()}
        """Height of each stored block that is not final, including other branches of the last SIDE_KEPT heights."""

    async def store_block(self, block_hash: Hash32, seal: bytes) -> None:
        """Store a candidate durably without making it canonical. Raises ForkchoiceError for an unknown block."""
        candidate = self._candidates.get(block_hash)
        batch = Batch()
        if block_hash not in self._unfinalized and candidate is not None:
            self._store.stage_state(batch, candidate.commit.nodes, candidate.commit.codes)
            self._stage(batch, candidate)
            self._store.stage_unfinalized(batch, candidate.block)
        else:
            self._known(block_hash, "block to store")
        self._store.stage_seal(batch, block_hash, seal)
        await self._runtime.workers.run(self._store.write, batch)
        if candidate is not None:
            self._unfinalized.setdefault(block_hash, candidate.block.number)
            self._store.remember(candidate.block, candidate.receipts)
            # Keep only this stored block in memory, as it may become head next. The database has the others.
            self._candidates.remove_if(lambda block: block.hash != block_hash and block.hash in self._unfinalized)

    def _stage(self, batch: Batch, candidate: Candidate) -> None:
        self._store.stage_block(batch, candidate.block, candidate.receipts, candidate.operations, candidate.access_list)

    def above_finalized(self) -> list[tuple[Block, bytes]]:
        """The finalized block and its stored descendants, parents first, with seals but without transactions."""
        descendants: list[tuple[Block, bytes]] = []
        finalized_hash = self.finalized.hash
        known = {finalized_hash: None}
        for block_hash in [finalized_hash, *self.unfinalized_above(self.finalized.number)]:
            block = self._store.packed_block(block_hash)
            if block is None:
                raise CorruptDatabase(f"stored block 0x{block_hash.hex()} has no body")
            if block_hash == finalized_hash or block.header.parent_hash in known:
                known[block_hash] = None
                descendants.append((block.without_transactions(), self._store.seal(block_hash) or b""))
        return descendants

    def unfinalized_above(self, number: int) -> list[Hash32]:
        """Hashes of the stored, not final blocks above a height, on all branches, lowest first."""
        above = sorted((height, block_hash) for block_hash, height in self._unfinalized.items() if height > number)
        return [block_hash for _, block_hash in above]

    async def update(
        self,
        head_hash: Hash32,
        safe_hash: Hash32,
        finalized_hash: Hash32,
        seals: Mapping[Hash32, bytes],
        step: Step | None = None,
    ) -> None:
        """Set the head, safe and finalized block. Raises ForkchoiceError, and then changes nothing."""
        returned = step is not None and step.returned
        added, removed = self._path(head_hash, returned)
        head = added[-1].header if added else self._known(head_hash, "head")
        on_chain = {block.hash: block.header for block in added}
        safe = on_chain.get(safe_hash) or self._canonical(safe_hash, "safe", removed)
        finalized = on_chain.get(finalized_hash) or self._canonical(finalized_hash, "finalized", removed)
        if not finalized.number <= safe.number <= head.number:
            raise ForkchoiceError(f"finalized {finalized.number}, safe {safe.number}, head {head.number} out of order")
        if finalized.number < self.finalized.number and not returned:
            raise ForkchoiceError(f"finalized would go back from {self.finalized.number} to {finalized.number}")
        if removed and removed[-1].number <= self.finalized.number and not returned:
            raise ForkchoiceError(f"a reorganisation would remove finalized block {self.finalized.number}")

        batch = Batch()
        written = () if step is None else step.written
        changed: dict[Address, None] | None = None if removed or written is None else dict.fromkeys(written)
        for block in removed:
            self._store.stage_uncanonical(batch, block)
        for block in added:
            candidate = self._candidates.get(block.hash)
            if candidate is None:
                changed = None
            else:
                if block.hash not in self._unfinalized:
                    self._store.stage_state(batch, candidate.commit.nodes, candidate.commit.codes)
                    self._stage(batch, candidate)
                    if block.number > finalized.number:
                        self._store.stage_unfinalized(batch, block)
                if candidate.changed is None:
                    changed = None
                elif changed is not None:
                    changed.update(dict.fromkeys(candidate.changed))
            self._store.stage_canonical(batch, block)
        stage_sections(batch, self._store, added, removed)
        backlog = self._store.transactions.stage(batch, added, removed)
        for block_hash, seal in seals.items():
            self._store.stage_seal(batch, block_hash, seal)
        self._store.stage_mark(batch, "head", head.hash)
        self._store.stage_mark(batch, "safe", safe.hash)
        self._store.stage_mark(batch, "finalized", finalized.hash)
        if step is not None:
            batch.merge(step.batch)
        settled = self._stage_settled(batch, finalized, on_chain, [block.hash for block in removed])
        if step is not None and len(batch.entries) <= AT_ONCE_ENTRIES_MAX:
            self._store.write(batch)
        else:
            await self._runtime.workers.run(self._store.write, batch)

        if step is not None:
            self._store.ground_written(head, step.ground)
        finality_advanced = finalized.number > self.finalized.number
        self.head, self.safe, self.finalized = head, safe, finalized
        if removed and removed[-1].number == self.first_number:
            self.first_number = added[0].number
        self._store.transactions.backlog = backlog
        self._store.note_canonical(added, removed)
        for block in added:
            candidate = self._candidates.get(block.hash)
            if candidate is not None:
                self._store.remember(block, candidate.receipts)
                if step is not None and candidate.changed is not None:
                    self._store.note_named(candidate.changed)
                self._candidates.remove(block.hash)
            if block.number > finalized.number:
                self._unfinalized.setdefault(block.hash, block.number)
        for block_hash, is_canonical in settled:
            self._unfinalized.pop(block_hash, None)
            if not is_canonical:
                self._store.forget(block_hash)
        self._candidates.remove_if(lambda block: block.number <= finalized.number)  # they can no longer become head
        if added or removed or step is not None:
            accounts = None if changed is None else tuple(changed)
            self._feed.publish(NewHead(head, tuple(added), tuple(removed), accounts, returned))
        if finality_advanced:
            self._feed.publish(Finalized(finalized))

    def _stage_settled(
        self, batch: Batch, finalized: Header, added: Mapping[Hash32, Header], removed: Sequence[Hash32]
    ) -> list[tuple[Hash32, bool]]:
        """Stage the removal of blocks that need no tracking any more. Returns (hash, whether canonical) of each.

        These are canonical blocks that have become final, and blocks of other branches SIDE_KEPT heights below, which
        are deleted.
        """
        settled: list[tuple[Hash32, bool]] = []
        if finalized.number <= self.finalized.number:
            return settled
        for block_hash, number in self._unfinalized.items():
            if number > finalized.number:
                continue
            was_canonical = self._store.canonical_hash(number) == block_hash and block_hash not in removed
            is_canonical = was_canonical or block_hash in added
            if not is_canonical and number > finalized.number - SIDE_KEPT:
                continue
            self._store.stage_settled(batch, number, block_hash)
            if not is_canonical:
                self._store.stage_forgotten(batch, block_hash)
            settled.append((block_hash, is_canonical))
        return settled

    def _path(self, head_hash: Hash32, may_start_again: bool) -> tuple[list[Block], list[Block]]:
        """The reorganisation to a new head: (blocks to add, oldest first; canonical blocks to remove, newest first).

        ``may_start_again``: the chain of the new head can have another first block.
        """
        candidate = self._candidates.get(head_hash)
        if candidate is not None and candidate.block.header.parent_hash == self.head.hash:
            return [candidate.block], []
        added: list[Block] = []
        cursor = head_hash
        while True:
            candidate = self._candidates.get(cursor)
            if candidate is not None:
                block = candidate.block
            else:
                header = self._known(cursor, "head or an ancestor of it")
                if self._store.canonical_hash(header.number) == cursor:
                    break
                stored = self._store.packed_block(cursor)
                if stored is None:
                    raise ForkchoiceError(f"the body of 0x{cursor.hex()} is missing")
                block = stored
            added.append(block)
            cursor = block.header.parent_hash
            if may_start_again and self._candidates.header(cursor) is None and self._store.header(cursor) is None:
                return [*reversed(added)], self._removed_above(-1)
        added.reverse()
        return added, self._removed_above(self._known(cursor, "fork point").number)

    def _removed_above(self, fork_number: int) -> list[Block]:
        """The canonical blocks above a height, newest first; with -1 all that there are."""
        removed: list[Block] = []
        for number in range(self.head.number, fork_number, -1):
            canonical = self._store.canonical_hash(number)
            block_at = None if canonical is None else self._store.packed_block(canonical)
            if canonical is None and fork_number < 0:
                break  # below the first block
            if block_at is None:
                raise ForkchoiceError(f"canonical block {number} is missing")
            removed.append(block_at)
        return removed

    def _known(self, block_hash: Hash32, role: str) -> Header:
        header = self._candidates.header(block_hash) or self._store.header(block_hash)
        if header is None:
            raise ForkchoiceError(f"{role} 0x{block_hash.hex()} is not known")
        return header

    def _canonical(self, block_hash: Hash32, role: str, removed: list[Block]) -> Header:
        header = self._known(block_hash, role)
        if self._store.canonical_hash(header.number) != block_hash or any(b.hash == block_hash for b in removed):
            raise ForkchoiceError(f"{role} 0x{block_hash.hex()} is not an ancestor of the head")
        return header
