"""Slashing protection: refuses to sign messages that would be slashable (the minimal form of EIP-3076).

For each key the slots of its blocks and the target epochs of its votes must increase, and the source epochs must not
decrease. This excludes double proposals, double votes and surround votes in both directions. So it is enough to know
the newest block and the newest attestation of each key.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from evmesh.node.consensus.pos.messages import Attestation, SignedBlock
from evmesh.node.primitives.scalars import Address


@dataclass(slots=True)
class _Watermarks:
    block_slot: int = -1
    source_epoch: int = -1
    target_epoch: int = -1


class SlashingProtection:
    """The highest signed slots and epochs of each key. Messages other than blocks and attestations are ignored."""

    def __init__(self, signed: Iterable[object] = ()) -> None:
        self._marks: dict[Address, _Watermarks] = {}
        for message in signed:
            self.signed(message)

    def refusal(self, draft: object) -> str:
        """Why this must not be signed, or an empty string."""
        if isinstance(draft, SignedBlock):
            marks = self._marks.get(draft.validator, _Watermarks())
            if draft.at_slot <= marks.block_slot:
                return f"a block of slot {marks.block_slot} was signed already"
            return ""
        if isinstance(draft, Attestation):
            marks = self._marks.get(draft.validator, _Watermarks())
            source, target = draft.source.epoch, draft.target.epoch
            if source > target:
                return "the source is after the target"
            if target <= marks.target_epoch:
                return f"a vote for target epoch {marks.target_epoch} was signed already"
            if source < marks.source_epoch:
                return f"source epoch {source} is below {marks.source_epoch}, which was signed already"
            return ""
        return "not a statement of this engine"

    def signed(self, message: object) -> None:
        """Take a signed message into account."""
        if isinstance(message, SignedBlock):
            marks = self._marks.setdefault(message.validator, _Watermarks())
            marks.block_slot = max(marks.block_slot, message.at_slot)
        elif isinstance(message, Attestation):
            marks = self._marks.setdefault(message.validator, _Watermarks())
            marks.source_epoch = max(marks.source_epoch, message.source.epoch)
            marks.target_epoch = max(marks.target_epoch, message.target.epoch)

    def summary(self, message: object) -> object:
        """What ``must_keep`` needs of a message: a block without its transactions, which take megabytes."""
        if isinstance(message, SignedBlock):
            return replace(message, block=message.block.without_transactions())
        return message

    def must_keep(self, message: object) -> bool:
        """Whether the log must keep this message, because it has the highest slot or epoch of its key."""
        if isinstance(message, SignedBlock):
            marks = self._marks.get(message.validator, _Watermarks())
            return message.at_slot >= marks.block_slot
        if isinstance(message, Attestation):
            marks = self._marks.get(message.validator, _Watermarks())
            # the newest vote has both the highest target and the highest source
            return message.target.epoch >= marks.target_epoch
        return False
