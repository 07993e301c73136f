"""Which block descends from which, in logarithmic time.

While finality stalls, the tree gets a block in every slot. So walking a chain block by block is too slow. Each
block also points to an older ancestor, its jump (E. Myers, "An applicative random-access stack", 1983).
"""

from __future__ import annotations

from typing import NamedTuple


class _Place(NamedTuple):
    slot: int
    depth: int
    parent: bytes
    jump: bytes


class Ancestry:
    """The shape of a tree of blocks. ``anchor``: the root of its first block."""

    def __init__(self, anchor: bytes, slot: int) -> None:
        self.anchor = anchor
        self.leaves = {anchor: slot}
        """The slot of each block that has no children, in order of arrival."""
        self._places = {anchor: _Place(slot, 0, anchor, anchor)}

    def add(self, root: bytes, parent: bytes, slot: int) -> None:
        """Add a child of a known block."""
        near = self._places[parent]
        middle = self._places[near.jump]
        far = self._places[middle.jump]
        # two jumps of equal length become one, so the lengths are 1, 3, 7, 15, …
        joins = near.depth - middle.depth == middle.depth - far.depth
        self._places[root] = _Place(slot, near.depth + 1, parent, middle.jump if joins else parent)
        self.leaves.pop(parent, None)
        self.leaves[root] = slot

    def depth(self, root: bytes) -> int:
        """How many ancestors the block has in the tree."""
        return self._places[root].depth

    def at_slot(self, root: bytes, slot: int) -> bytes:
        """The last block at or before ``slot`` on the chain that ends in ``root``, but at least the anchor."""
        places = self._places
        place = places[root]
        while place.slot > slot and place.depth:
            root = place.jump if places[place.jump].slot >= slot else place.parent
            place = places[root]
        return root

    def parting(self, one: bytes, other: bytes) -> tuple[bytes, bytes]:
        """The first block of each chain that the other lacks. Neither block may be an ancestor of the other."""
        places = self._places
        depth = min(self.depth(one), self.depth(other))
        one, other = self._at_depth(one, depth), self._at_depth(other, depth)
        while (left := places[one]).parent != (right := places[other]).parent:
            # blocks of equal depth have jumps of equal length
            one, other = (left.parent, right.parent) if left.jump == right.jump else (left.jump, right.jump)
        return one, other

    def _at_depth(self, root: bytes, depth: int) -> bytes:
        places = self._places
        while (place := places[root]).depth > depth:
            root = place.jump if places[place.jump].depth >= depth else place.parent
        return root
