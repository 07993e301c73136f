"""A node that lacks many of a peer's canonical blocks requests them by number.

An answer has room for a few large blocks only, and nothing marks its end. So the node must find out two things:

- How many blocks fit. After a short answer it asks for only as many as came, so that the next answers are complete.
  When the blocks get smaller, it asks for more again.
- Where the peer's chain leaves its own. It tries its head, then its finalized block, and then bisects between them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from evmesh.node.consensus.engine import Effect, SendTo
from evmesh.node.consensus.pos.block_tree import BlockTree
from evmesh.node.consensus.pos.messages import RANGE_MAX, GetBlocksByRange, Status

STALLED_SLOTS: Final = 4
"""An attempt without progress for so many slots is aborted."""
PAUSED_SLOTS: Final = 2
"""If no further block of an answer has come for so many slots, the answer had no room for the others."""
SMALL_ANSWER_BYTES: Final = 256 * 1024
"""After a complete answer below this size, the node asks for twice as many blocks.

It is far below the size limit of an answer, because the node waits PAUSED_SLOTS for blocks that did not fit.
"""
BLOCKS_PER_STATUS: Final = 240
"""The node requests at most so many blocks until the peer's next status, which comes in each slot.

A peer sends only ANSWERED_MAX blocks and votes in a slot (exchange.py). Asking for more would cost PAUSED_SLOTS.
"""


class RangeSync:
    """Requests ranges of blocks from one peer at a time. An attempt lasts until it is complete or stalls."""

    def __init__(self, tree: BlockTree) -> None:
        self._tree = tree
        self._peer: bytes | None = None
        self._head, self._last = b"", 0
        """The root and number of the peer's head when the attempt began."""
        self._asked = range(0)
        """The numbers in the latest request."""
        self._count = RANGE_MAX
        """How many blocks an answer has room for, as far as known."""
        self._allowance = 0
        """How many more blocks the node may request before the peer's next status."""
        self._answer_bytes = 0
        """The size of the blocks that the latest request has brought."""
        self._imported = 0
        """The number of the latest block that this attempt has brought; 0 if there is none."""
        self._unconnected = False
        """Whether the first block of the answer came without a parent in the tree."""
        self._active_slot = 0
        """When the attempt began, or last brought a block."""
        self._failures = 0
        """Attempts in a row that have brought nothing."""
        self._starts = range(0)
        """The first block that this node lacks has one of these numbers."""

    @property
    def runs(self) -> bool:
        """Whether the node waits for an answer."""
        return self._peer is not None and self._tree.store.slot < self._active_slot + STALLED_SLOTS

    @property
    def catching_up(self) -> bool:
        """Whether old blocks are being imported, so that the head is outdated.

        The claim of a peer to be ahead is not enough: it could stop this node from voting.
        """
        return self.runs and self._imported > 0

    @property
    def progress(self) -> dict[str, int] | None:
        """The progress as block numbers; None if the node is not catching up."""
        return {"from": self._tree.head().header.number, "to": self._last} if self.catching_up else None

    def on_peer_ahead(self, peer: bytes, status: Status, forget: Callable[[int], None]) -> list[Effect]:
        """Begin an attempt, or resume one that has paused: its allowance was used up, or an answer was incomplete.

        ``forget(number)`` drops the waiting blocks with this number.
        """
        slot = self._tree.store.slot
        if not self.runs:
            first = self._choose_start(status.head_number)
            forget(first)  # else triage drops the answer's first block as a copy, and on_unknown_parent misses it
            self._peer, self._head, self._last = peer, status.head, status.head_number
            self._active_slot, self._count, self._imported, self._unconnected = slot, RANGE_MAX, 0, False
            self._allowance = BLOCKS_PER_STATUS
            return self._ask(first)
        if peer != self._peer:
            return []
        self._allowance = BLOCKS_PER_STATUS
        if not self._imported:
            return self._try_after_finalized()
        if self._imported + 1 >= self._asked.stop:  # the answer was complete, but the allowance was used up
            return self._ask(self._imported + 1)
        if slot < self._active_slot + PAUSED_SLOTS:
            return []
        if self._imported in self._asked:
            self._count = self._imported - self._asked.start + 1
            return self._ask(self._imported + 1)
        # a peer that has sent its maximum for a slot does not answer at all
        return self._ask(self._imported + 1) if slot == self._active_slot + PAUSED_SLOTS else []

    def _try_after_finalized(self) -> list[Effect]:
        """Request the blocks after the finalized one, if the first answer shows that the peer is on another branch.

        The request belongs to the same attempt. So if a congested peer ignores it, the next attempt repeats it.
        """
        first = self._tree.finalized().header.number + 1
        if self._failures or not self._unconnected or self._asked.start <= first:
            return []
        self._unconnected = False
        return self._ask(first)

    def _choose_start(self, last: int) -> int:
        """The first number to request: the one after the head, then after the finalized block, then by bisection."""
        tree, tried = self._tree, self._asked.start
        self._failures = self._failures + 1 if self._asked and not self._imported else 0
        if self._failures:
            # either the answer did not connect to the tree, or the tree had all of its blocks
            low, high = self._starts.start, self._starts.stop
            self._starts = range(low, min(high, tried)) if self._unconnected else range(max(low, tried + 1), high)
        if self._failures == 1:
            return tree.finalized().header.number + 1
        if self._failures and self._starts:
            return self._starts[len(self._starts) // 2]
        highest = max(block.header.number for block in tree.blocks.values())
        self._failures, self._starts = 0, range(tree.finalized().header.number + 1, min(highest + 1, last) + 1)
        # after an interrupted attempt the head is a bad start: this node may have proposed it meanwhile
        broke_off = self._asked and self._imported > tree.finalized().header.number
        return min((self._imported if broke_off else tree.head().header.number) + 1, last)

    def _ask(self, first: int) -> list[Effect]:
        self._asked = range(first, min(first + self._count, first + self._allowance, self._last + 1))
        self._allowance -= len(self._asked)
        self._answer_bytes = 0
        if self._peer is None or not self._asked:
            self._peer = None
            return []
        return [SendTo(self._peer, GetBlocksByRange(first, len(self._asked)))]

    def on_unknown_parent(self, peer: bytes | None, number: int) -> None:
        """Note that a peer has sent a block whose parent is not in the tree."""
        if peer == self._peer and number == self._asked.start:
            self._unconnected = True

    def on_imported(self, number: int, at_slot: int, encode: Callable[[], bytes]) -> list[Effect]:
        """Go on when the last block of a request has been imported.

        ``encode`` returns the block's message. It is only called for blocks of a sync, whose size matters.
        """
        slot = self._tree.store.slot
        if self._peer is None:
            return []
        if self._head in self._tree:
            # the node has the peer's head, so the sync is complete and validator duties may start again
            self._peer, self._asked = None, range(0)
            return []
        if at_slot + self._tree.rules.slots_per_epoch >= slot:
            # a recent block, not part of the sync
            return []
        self._active_slot, self._imported = slot, number
        self._answer_bytes += len(encode())
        if number + 1 < self._asked.stop or not self._allowance:
            return []
        if self._answer_bytes < SMALL_ANSWER_BYTES:
            self._count = min(2 * self._count, RANGE_MAX)
        return self._ask(number + 1)

    def on_peer_down(self, peer: bytes) -> None:
        """End an attempt with this peer."""
        if self._peer == peer:
            self._peer = None
