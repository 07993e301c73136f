"""Recent votes and signed headers, and the evidence found among them.

The pool keeps the first vote of each validator and target epoch. A different second one is evidence, as are two blocks
of one slot and a vote that surrounds another.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from evmesh.node.consensus.engine import MalformedMessage
from evmesh.node.consensus.pos.messages import Attestation, SignedHeader, Slashing, conviction, decode
from evmesh.node.primitives.scalars import Address

EPOCHS_KEPT: Final = 64
"""Votes are kept for so many epochs, to detect surround votes."""
HEADERS_MAX: Final = 4096


class StatementPool:
    """Votes, headers and evidence of all validators."""

    def __init__(self) -> None:
        self.evidence: dict[Address, Slashing] = {}
        """The first evidence against each validator."""
        self._votes: dict[int, dict[Address, Attestation]] = {}
        self._highest: dict[Address, tuple[int, int]] = {}
        """The highest source epoch and the highest target epoch of each validator's votes."""
        self._headers: dict[tuple[int, Address], SignedHeader] = {}

    def has_others(self, keys: Collection[Address], epoch: int) -> bool:
        """Whether other validators have voted in this epoch or the last one, which proves that the clock is right."""
        return any(validator not in keys for recent in (epoch, epoch - 1) for validator in self.votes(recent))

    def votes(self, epoch: int) -> dict[Address, Attestation]:
        """The votes for a target epoch, by validator."""
        return self._votes.get(epoch, {})

    def knows(self, attestation: Attestation) -> bool:
        """Whether the pool has this vote."""
        held = self.votes(attestation.target.epoch).get(attestation.validator)
        return held is not None and held.data == attestation.data

    def add_vote(self, attestation: Attestation) -> Slashing | None:
        """Add a vote. Returns evidence if it conflicts with an earlier one."""
        validator, source, target = attestation.validator, attestation.source.epoch, attestation.target.epoch
        if self.knows(attestation):
            return None  # as most votes in blocks; each later vote has been compared with it
        highest_source, highest_target = self._highest.get(validator, (-1, -1))
        self._highest[validator] = max(source, highest_source), max(target, highest_target)
        follows_all = source >= highest_source and target > highest_target  # so it conflicts with none
        if not follows_all and validator not in self.evidence:
            for epoch, votes in self._votes.items():
                held = votes.get(validator)
                # one vote surrounds the other if their sources and targets differ in opposite directions
                if held is not None and (epoch == target or (epoch - target) * (held.source.epoch - source) < 0):
                    found = self._convict(Slashing(held, attestation))
                    if found is not None:
                        return found
        self._votes.setdefault(target, {}).setdefault(validator, attestation)
        return None

    def add_header(self, header: SignedHeader) -> Slashing | None:
        """Add a signed header. Returns evidence if it conflicts with an earlier one."""
        held = self._headers.setdefault((header.at_slot, header.proposer), header)
        if len(self._headers) > HEADERS_MAX:
            del self._headers[next(iter(self._headers))]
        return None if header.proposer in self.evidence else self._convict(Slashing(held, header))

    def add_evidence(self, slashing: Slashing) -> bool:
        """Add evidence from a peer or block. False if there is evidence against this validator already."""
        return slashing.validator not in self.evidence and self._convict(slashing) is not None

    def restored(self, stored: Iterable[bytes]) -> list[Slashing]:
        """Add stored evidence and return the new pieces. Skips damaged ones."""
        found = []
        for data in stored:
            try:
                slashing = decode(data)
            except MalformedMessage:
                continue
            if isinstance(slashing, Slashing) and self.add_evidence(slashing):
                found.append(slashing)
        return found

    def _convict(self, slashing: Slashing) -> Slashing | None:
        if not conviction(slashing):
            return None
        self.evidence[slashing.validator] = slashing
        return slashing

    def forget_before(self, epoch: int) -> None:
        """Drop votes that are older than EPOCHS_KEPT."""
        for old in [kept for kept in self._votes if kept < epoch - EPOCHS_KEPT]:
            del self._votes[old]
