"""The seal of a decided block, which is stored with it: the certificate, and the consensus body if there is one."""

from __future__ import annotations

from evmesh.node.consensus.bft.body import check_commitment
from evmesh.node.consensus.bft.messages import (
    NONE,
    Certificate,
    Decided,
    Evidence,
    Kind,
    certificate_from_item,
    evidence_fields,
    evidence_from_items,
)
from evmesh.node.consensus.engine import InvalidSeal, MalformedMessage
from evmesh.node.primitives import rlp
from evmesh.node.types.blocks import Block, Header


def encode_seal(decided: Decided) -> bytes:
    """Encode the certificate, or with evidence a list of the certificate and the evidence."""
    if not decided.evidence:
        return decided.certificate.encode()
    return rlp.encode((decided.certificate.fields(), *evidence_fields(decided.evidence)))


def decode_seal(block: Block, seal: bytes) -> Decided:
    """Decode a seal. Raises MalformedMessage. Does not check that the certificate is for this block."""
    certificate, evidence = _parts(seal)
    return Decided(block, certificate, evidence)


def seal_of(header: Header, seal: bytes) -> Decided:
    """Decode a seal and check that it belongs to this header. Raises InvalidSeal.

    The caller checks the signatures and the quorum.
    """
    try:
        decided = decode_seal(Block(header, ()), seal)
        certificate = decided.certificate
        claimed = (certificate.kind, certificate.height, certificate.block_hash, certificate.valid_round)
        if claimed != (Kind.PRECOMMIT, header.number, header.hash, NONE):
            raise InvalidSeal("the certificate is for something else")
        check_commitment(decided)
    except MalformedMessage as error:
        raise InvalidSeal(str(error)) from error
    return decided


def decode_certificate(seal: bytes) -> Certificate:
    """The certificate in a seal. Raises MalformedMessage."""
    return _parts(seal)[0]


def _parts(seal: bytes) -> tuple[Certificate, tuple[Evidence, ...]]:
    try:
        items = rlp.decode_list(rlp.limited(seal))
        if len(items) != 2:
            return certificate_from_item(items), ()
        return certificate_from_item(items[0]), evidence_from_items(items[1:])
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error
