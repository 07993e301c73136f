"""The latest vote of each validator that a block of the tree includes.

Peers refuse a vote that is older than the previous epoch, unless it comes in a block. So these are the only old votes
on which nodes can agree, and the only ones that the fork choice counts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from evmesh.node.consensus.pos.messages import Attestation, SignedBlock
from evmesh.node.primitives.scalars import Address, Hash32


class IncludedVotes:
    """Yields each vote with the root of a block that includes it."""

    def __init__(self, blocks: Iterable[SignedBlock] = ()) -> None:
        self._latest: dict[Address, tuple[Attestation, Hash32]] = {}
        for signed in blocks:
            self.add(signed)

    def __iter__(self) -> Iterator[tuple[Attestation, Hash32]]:
        return iter(self._latest.values())

    def add(self, signed: SignedBlock) -> None:
        """Keep those votes of a block that are their validators' latest."""
        for vote in signed.body.attestations:
            held = self._latest.get(vote.validator)
            if held is None or vote.target.epoch > held[0].target.epoch:
                self._latest[vote.validator] = vote, signed.block.hash
