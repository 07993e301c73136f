"""Encodes, decodes and verifies the messages and seals of the bft engine."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from evmesh.node.consensus.bft.body import check_commitment
from evmesh.node.consensus.bft.claims import decode_claim
from evmesh.node.consensus.bft.messages import (
    Claim,
    Decided,
    Message,
    Polka,
    Proposal,
    Statement,
    Status,
    decode,
)
from evmesh.node.consensus.bft.seals import decode_seal, seal_of
from evmesh.node.consensus.bft.signatures import SignatureChecker
from evmesh.node.consensus.bft.vote_keeper import certificate_has_quorum
from evmesh.node.consensus.engine import (
    ConsensusMessage,
    Domain,
    InvalidSeal,
    LogRecord,
    MalformedMessage,
    UnknownSigners,
)
from evmesh.node.consensus.signatures import BadSignature
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.types.blocks import Block, Header


class BftCodec:
    """The codec of a bft chain.

    ``validators()`` returns the validators of the block after the head; ``sets_change``: whether these can change.
    """

    def __init__(self, domain: Domain, validators: Callable[[], ValidatorSet], sets_change: bool = False) -> None:
        self._no_quorum = UnknownSigners if sets_change else InvalidSeal
        self._validators = validators
        self._signatures = SignatureChecker(domain)

    def decode(self, data: bytes) -> Message:
        """Decode a message and check that its block commits to its body. Raises MalformedMessage."""
        message = decode(data)
        if isinstance(message, Proposal | Polka | Decided):
            check_commitment(message)
        return message

    def claim(self, data: bytes) -> Claim:
        """Decode the signed part of a message without its block. Raises MalformedMessage."""
        return decode_claim(data)

    def is_large(self, message: ConsensusMessage) -> bool:
        """Whether the message contains a block."""
        return isinstance(message, Proposal | Polka | Decided)

    def check(self, message: ConsensusMessage) -> None:
        """Verify all signatures of a message or claim. Raises MalformedMessage."""
        self._signatures.check(message)

    def decided(self, block: Block, seal: bytes) -> Decided:
        """The message that sends a decided block to a peer. Raises MalformedMessage for an invalid seal."""
        return decode_seal(block, seal)

    def height_of(self, message: ConsensusMessage) -> int | None:
        """The height in a status message; None for other messages."""
        return message.height if isinstance(message, Status) else None

    def check_seal(self, header: Header, seal: bytes) -> Decided:
        """Check that a quorum of the current validators decided this block. Raises InvalidSeal."""
        decided = seal_of(header, seal)
        if not certificate_has_quorum(decided.certificate, self._validators()):
            raise self._no_quorum("the certificate has no quorum of this chain's validators")
        try:
            self._signatures.check(decided)
        except BadSignature as error:
            raise InvalidSeal(str(error)) from error
        return decided


def signed_at(height: int, records: Iterable[LogRecord]) -> list[tuple[Statement | Proposal, Polka | None]]:
    """The messages of one height from the log. Raises MalformedMessage."""
    found: list[tuple[Statement | Proposal, Polka | None]] = []
    for record in records:
        if record.height != height:
            continue
        message = decode(record.message)
        proof = decode(record.proof) if record.proof else None
        if not isinstance(message, Statement | Proposal) or not isinstance(proof, Polka | None):
            raise MalformedMessage("a record holds another message than it says")
        found.append((message, proof))
    return found
