"""Decodes the signed part of a message without its block, so that an attacker cannot make the node parse megabytes.

This reads only the items of the outermost list, each with a size limit. It also hashes the block's header and compares
it with the signed hash, so that nobody can attach another block to a valid signature.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.consensus.bft.messages import (
    DECIDED,
    EVIDENCE_PER_BLOCK_MAX,
    MESSAGE_BYTES_MAX,
    POLKA,
    PROPOSAL,
    Claim,
    Decided,
    Kind,
    Polka,
    Proposal,
    certificate_from_item,
    decode,
    statement_from_item,
)
from evmesh.node.consensus.engine import MalformedMessage
from evmesh.node.consensus.proposal_fields import header_hash_of
from evmesh.node.consensus.validators import VALIDATORS_MAX
from evmesh.node.primitives import rlp

SMALL_BYTES_MAX: Final = 512
"""Size limit of a message without a block."""
STATEMENT_BYTES_MAX: Final = 192
CERTIFICATE_BYTES_MAX: Final = 256 + 96 * VALIDATORS_MAX
EVIDENCE_BYTES_MAX: Final = 16 + EVIDENCE_PER_BLOCK_MAX * SMALL_BYTES_MAX


def decode_claim(data: bytes) -> Claim:
    """Decode the signed part of a message. Raises MalformedMessage.

    The rest of the message may still be malformed, but its other parts do not exceed their size limits.
    """
    if len(data) <= SMALL_BYTES_MAX:
        small = decode(data)
        if not isinstance(small, Proposal | Polka | Decided):
            return small
    elif len(data) > MESSAGE_BYTES_MAX:
        raise MalformedMessage(f"message of {len(data)} bytes exceeds {MESSAGE_BYTES_MAX}")
    try:
        parts = rlp.split_list(memoryview(data), 7)
        tag = rlp.as_int(_small(parts[0], 8, "tag") if parts else b"", "tag", 8)
        if tag == PROPOSAL and len(parts) >= 4:
            statement = statement_from_item(_small(parts[1], STATEMENT_BYTES_MAX, "statement"))
            if statement.kind is not Kind.PROPOSAL:
                raise MalformedMessage("proposal: statement of another kind")
            _check_rest(parts[2], statement.block_hash, parts[3:])
            return statement
        if tag in (POLKA, DECIDED) and len(parts) in (3, 4):
            certificate = certificate_from_item(_small(parts[2], CERTIFICATE_BYTES_MAX, "certificate"))
            if certificate.kind is not (Kind.PREVOTE if tag == POLKA else Kind.PRECOMMIT):
                raise MalformedMessage("certificate holds votes of the wrong kind")
            _check_rest(parts[1], certificate.block_hash, parts[3:])
            return certificate
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error
    raise MalformedMessage(f"{len(data)} bytes are no message without a block")


def _small(part: memoryview, bytes_max: int, field: str) -> rlp.Item:
    if len(part) > bytes_max:
        raise rlp.RLPError(f"{field}: {len(part)} bytes, at most {bytes_max}")
    return rlp.decode(bytes(part))


def _check_rest(block: memoryview, block_hash: bytes, rest: list[memoryview]) -> None:
    if header_hash_of(rlp.decode_string(block)) != block_hash:
        raise MalformedMessage("the header is not that of the block that was signed")
    for part in rest:
        if len(part) > max(CERTIFICATE_BYTES_MAX, EVIDENCE_BYTES_MAX):
            raise MalformedMessage(f"{len(part)} bytes of certificate or evidence")
