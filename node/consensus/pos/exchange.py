"""Synchronisation with peers: statuses, requests for blocks, and blocks that wait for their parent.

A block whose parent is unknown waits here, and the node requests the parent by root. A node that lacks many blocks
requests them by number (range_sync.py). Each status lists the validators whose votes a node has, so that peers can send
the others. Old votes only travel in blocks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable
from dataclasses import replace
from itertools import islice
from typing import Final

from evmesh.node.consensus.engine import Effect, SendDecided, SendStored, SendTo
from evmesh.node.consensus.pos.block_tree import BlockTree
from evmesh.node.consensus.pos.messages import GetBlocksByRange, GetBlocksByRoot, SignedBlock, Status
from evmesh.node.consensus.pos.range_sync import RangeSync
from evmesh.node.consensus.pos.state import ChainState
from evmesh.node.consensus.pos.statement_pool import StatementPool
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32

WAITING_MAX: Final = 128
ANCESTORS_MAX: Final = 32
"""Blocks that are sent for one requested root: the block and its ancestors."""
ANSWERED_MAX: Final = 256
"""Blocks and votes that are sent to one peer in one slot."""
ASKED_MAX: Final = 512
PEERS_MAX: Final = 256


@frozen
class Executing:
    """A block that passed the consensus rules and is being executed. ``state``: the consensus state after it."""

    signed: SignedBlock
    state: ChainState
    timely: bool


@frozen
class Refusal:
    """A block that this node found invalid: its number, its parent and the reason."""

    number: int
    parent: Hash32
    why: str


def is_executing(executing: Iterable[Executing], slot: int) -> bool:
    """Whether a block of this slot is being executed that arrived in time for its votes."""
    return any(held.timely and held.signed.at_slot == slot for held in executing)


class WaitingBlocks:
    """Blocks that cannot be checked yet: their parent is unknown or still executing, or their slot has not begun."""

    def __init__(self) -> None:
        self._blocks: dict[bytes, tuple[SignedBlock, bytes | None]] = {}

    def __len__(self) -> int:
        return len(self._blocks)

    def __contains__(self, root: object) -> bool:
        return root in self._blocks

    @property
    def is_full(self) -> bool:
        """Whether ``add`` would have to drop a block."""
        return len(self._blocks) >= WAITING_MAX

    def add(self, signed: SignedBlock, peer: bytes | None) -> None:
        """Add a block. If there are too many, drop the latest one of the proposer with the most blocks."""
        self._blocks.setdefault(signed.block.hash, (replace(signed, block=signed.block.packed()), peer))
        if len(self._blocks) > WAITING_MAX:
            counts = Counter(block.validator for block, _ in self._blocks.values())
            ranks = {root: (counts[block.validator], block.at_slot, root) for root, (block, _) in self._blocks.items()}
            del self._blocks[max(ranks, key=ranks.__getitem__)]

    def wants(self, root: bytes) -> bool:
        """Whether a block waits for this parent."""
        return any(signed.block.header.parent_hash == root for signed, _ in self._blocks.values())

    def forget_number(self, number: int) -> None:
        """Drop the blocks with this number."""
        self._take(root for root, (signed, _) in self._blocks.items() if signed.block.number == number)

    def children_of(self, parent: bytes) -> list[tuple[SignedBlock, bytes | None]]:
        """Remove and return the children of ``parent``."""
        return self._take(
            root for root, (signed, _) in self._blocks.items() if signed.block.header.parent_hash == parent
        )

    def begun(self, slot: int, tree: BlockTree) -> list[tuple[SignedBlock, bytes | None]]:
        """Remove and return the blocks whose parent is in the tree and whose slot has begun."""
        return self._take(
            root
            for root, (signed, _) in self._blocks.items()
            if signed.at_slot <= slot and signed.block.header.parent_hash in tree
        )

    def forget_through(self, slot: int) -> None:
        """Drop blocks up to a finalized slot: they can no longer enter the tree."""
        self._take(root for root, (signed, _) in self._blocks.items() if signed.at_slot <= slot)

    def oldest_missing(self, root: bytes) -> bytes:
        """The nearest ancestor of ``root`` (or itself) that is not waiting here."""
        while root in self._blocks:
            root = self._blocks[root][0].block.header.parent_hash
        return root

    def _take(self, roots: Iterable[bytes]) -> list[tuple[SignedBlock, bytes | None]]:
        return [self._blocks.pop(root) for root in list(roots)]


class Exchange:
    """Sends requests and answers, with limits per slot."""

    def __init__(self, tree: BlockTree, pool: StatementPool, executing: Container[bytes]) -> None:
        """``executing``: the roots of the blocks that are being executed, and so are not in the tree yet."""
        self._tree = tree
        self._pool = pool
        self._executing = executing
        self._asked: dict[bytes, int] = {}
        self._answered: dict[bytes, tuple[int, int]] = {}
        self._heads: dict[bytes, bytes] = {}
        """The head in each peer's latest status."""
        self.ranges = RangeSync(tree)

    def status(self) -> Status:
        """This node's status message."""
        tree, slot = self._tree, self._tree.store.slot
        epoch = tree.rules.epoch(slot)
        head = tree.head().header
        finalized = tree.store.finality.finalized
        return Status(
            slot,
            head.hash,
            head.number,
            finalized,
            tree.finalized().header.number,
            self._voters(epoch - 1),
            self._voters(epoch),
        )

    def _voters(self, epoch: int) -> int:
        indexes = (self._tree.rules.index_of(validator) for validator in self._pool.votes(epoch))
        return sum(1 << index for index in indexes if index is not None)

    # --- requests ----------------------------------------------------------------------------------

    def ask_for(self, root: bytes, peer: bytes | None, tip: bool = False) -> list[Effect]:
        """Request a missing block, once per slot. ``tip``: a recent one, which a running range sync reaches anyway."""
        slot = self._tree.store.slot
        if tip and self.ranges.runs:
            return []
        if peer is None or root in self._tree or root in self._executing or self._asked.get(root) == slot:
            return []
        self._asked.pop(root, None)
        self._asked[root] = slot
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]
        return [SendTo(peer, GetBlocksByRoot((Hash32(root),)))]

    def on_unknown_parent(self, signed: SignedBlock, peer: bytes | None, waiting: WaitingBlocks) -> list[Effect]:
        """Report a block without a parent to the range sync, and request its nearest missing ancestor."""
        self.ranges.on_unknown_parent(peer, signed.block.number)
        return self.ask_for(waiting.oldest_missing(signed.block.header.parent_hash), peer)

    def on_status(self, peer: bytes, status: Status, waiting: WaitingBlocks) -> list[Effect]:
        """Send the votes that the peer lacks, and request the blocks that this node lacks."""
        if peer in self._heads or len(self._heads) < PEERS_MAX:
            self._heads[peer] = status.head
        effects = self._votes_for(peer, status)
        if status.head in self._tree:
            return effects + self._old_votes_for(peer, status.head)
        far_ahead = status.head_number > self._tree.head().header.number + ANCESTORS_MAX
        # after an even split no peer is far ahead, but its branch may be too long to fetch by root
        if far_ahead or waiting.is_full or status.finalized_number > self._tree.finalized().header.number:
            return [*effects, *self.ranges.on_peer_ahead(peer, status, waiting.forget_number)]
        return [*effects, *self.ask_for(waiting.oldest_missing(status.head), peer, tip=True)]

    def on_peer_down(self, peer: bytes) -> None:
        """Drop the data of a peer that has disconnected."""
        self._answered.pop(peer, None)
        self._heads.pop(peer, None)
        self.ranges.on_peer_down(peer)

    # --- answers -----------------------------------------------------------------------------------

    def _given(self, peer: bytes) -> int:
        """How many messages this peer has got in this slot."""
        slot, given = self._answered.get(peer, (0, 0))
        return given if slot == self._tree.store.slot else 0

    def _grant(self, peer: bytes, wanted: int) -> int:
        """How many of ``wanted`` messages may be sent to this peer in this slot. Counts them as sent."""
        given = self._given(peer)
        granted = max(0, min(wanted, ANSWERED_MAX - given))
        self._answered.pop(peer, None)
        self._answered[peer] = (self._tree.store.slot, given + granted)
        if len(self._answered) > PEERS_MAX:
            del self._answered[next(iter(self._answered))]
        return granted

    def _votes_for(self, peer: bytes, status: Status) -> list[Effect]:
        rules = self._tree.rules
        epoch = rules.epoch(status.at_slot)
        missing = [
            vote
            for target, mask in ((epoch - 1, status.previous_voters), (epoch, status.current_voters))
            for vote in self._pool.votes(target).values()
            if not mask >> (rules.index_of(vote.validator) or 0) & 1
        ]
        return [SendTo(peer, vote) for vote in missing[: self._grant(peer, len(missing))]]

    def _old_votes_for(self, peer: bytes, their_head: bytes) -> list[Effect]:
        """Send the side blocks of old votes to a peer on another branch: it may be there because it lacks one."""
        store = self._tree.store
        roots = self._tree.blocks_of_old_votes()
        if not roots:
            return []
        head = store.head()
        if store.is_ancestor(head, their_head) or store.is_ancestor(their_head, head):
            return []
        # nodes request each other's heads with all ancestors anyway
        side = sorted(root for root in roots if not any(store.is_ancestor(root, tip) for tip in (head, their_head)))
        side = side[: self._grant(peer, len(side))]
        return [SendStored(peer, tuple(side))] if side else []

    def on_by_root(self, peer: bytes, request: GetBlocksByRoot) -> list[Effect]:
        """Send the requested blocks and their unfinalized ancestors that the peer lacks, parents first."""
        hashes: list[Hash32] = []
        head = self._heads.get(peer, b"")

        def peer_has(root: bytes) -> bool:
            return head in self._tree and self._tree.store.is_ancestor(root, head)

        for root in request.roots:
            if self._given(peer) >= ANSWERED_MAX:
                break  # before the search, which takes much longer than reading a request
            found = [
                node.header.hash
                for node in islice(self._tree.chain(root), ANCESTORS_MAX)
                if node.signed is not None and (node.header.hash == root or not peer_has(node.header.hash))
            ]
            hashes += reversed(found[: self._grant(peer, len(found))])
        return [SendStored(peer, tuple(hashes), frozenset(hashes).difference(request.roots))] if hashes else []

    def on_by_range(self, peer: bytes, request: GetBlocksByRange) -> list[Effect]:
        """Send canonical blocks by number."""
        first = max(1, request.first)
        last = min(request.first + self._grant(peer, request.count) - 1, self._tree.head().header.number)
        return [SendDecided(peer, first, last)] if first <= last else []
