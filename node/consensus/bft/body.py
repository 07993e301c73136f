"""The consensus body of a block: evidence against validators, which slashes them.

A block without evidence has no body, and its ``parent_beacon_block_root`` is the parent hash. With evidence that field
is keccak256("evmesh/bft-body" ‖ parent hash ‖ rlp([evidence, …])), so the block hash, and each vote for it, covers the
body. For each convicted validator the block first sets its weight in the validator contract to CONVICTED, which counts
as 0 for ever.

Whether evidence is valid depends on heights, not on clocks, so that all nodes agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from evmesh.node.consensus.bft.evidence import conviction
from evmesh.node.consensus.bft.messages import EVIDENCE_PER_BLOCK_MAX, Decided, Evidence, Polka, Proposal
from evmesh.node.consensus.engine import BuildPayload, MalformedMessage
from evmesh.node.consensus.proposal_fields import next_timestamp, prev_randao
from evmesh.node.consensus.validator_contract import CONVICTED, VALIDATOR_CONTRACT, weight_slot
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Header
from evmesh.node.types.operations import Operation, SetStorage

EVIDENCE_AGE_MAX: Final = 10_000
"""Evidence expires after so many blocks."""

_DOMAIN: Final = b"evmesh/bft-body"


def beacon_root(parent_hash: Hash32, evidence: Sequence[Evidence]) -> Hash32:
    """The ``parent_beacon_block_root`` of a block on ``parent_hash`` with this evidence."""
    if not evidence:
        return parent_hash
    return keccak256(_DOMAIN + parent_hash + rlp.encode([pair.fields() for pair in evidence]))


def check_commitment(message: Proposal | Polka | Decided) -> None:
    """Check that a message has the body that its block's header commits to. Raises MalformedMessage.

    Otherwise a peer that forwards a proposal could remove or replace the body, and the block would seem invalid.
    """
    header = message.block.header
    expected = beacon_root(header.parent_hash, message.evidence)
    committed = header.parent_beacon_block_root
    if committed != expected and (committed is not None or message.evidence):
        raise MalformedMessage("the block's header commits to another consensus body")


def evidence_problem(evidence: Sequence[Evidence], height: int, validators: ValidatorSet) -> str:
    """Why a block of ``height`` must not contain this evidence, or "". ``validators``: those of this height."""
    if len(evidence) > EVIDENCE_PER_BLOCK_MAX:
        return f"{len(evidence)} convictions, at most {EVIDENCE_PER_BLOCK_MAX}"
    before: Address | None = None
    for pair in evidence:
        validator = pair.first.validator
        if not conviction(pair.first, pair.second):
            return "the two statements do not contradict each other"
        if before is not None and validator <= before:
            return "convicted validators are not in ascending order"
        if validator not in validators:
            return f"0x{validator.hex()} has no weight at this height"
        if not height - EVIDENCE_AGE_MAX <= pair.first.height <= height:
            return f"evidence of height {pair.first.height} in block {height}"
        before = validator
    if len(evidence) >= len(validators):
        return "no validator would be left"
    return ""


def choose_evidence(pending: Iterable[Evidence], height: int, validators: ValidatorSet) -> tuple[Evidence, ...]:
    """The evidence that a proposer includes: the first against each validator, as much as a block may contain."""
    chosen: dict[Address, Evidence] = {}
    room = min(EVIDENCE_PER_BLOCK_MAX, len(validators) - 1)
    for pair in pending:
        if len(chosen) >= room:
            break
        if pair.first.validator not in chosen and not evidence_problem((pair,), height, validators):
            chosen[pair.first.validator] = pair
    return tuple(chosen[validator] for validator in sorted(chosen))


def operations(evidence: Sequence[Evidence]) -> tuple[Operation, ...]:
    """The state changes that slash the convicted validators."""
    return tuple(SetStorage(VALIDATOR_CONTRACT, weight_slot(pair.first.validator), CONVICTED) for pair in evidence)


def build_request(
    request: int, parent: Header, wall_ms: int, evidence: Sequence[Evidence], budget_ms: int
) -> BuildPayload:
    """The effect that builds a child of ``parent`` with this evidence, for the time ``wall_ms``."""
    return BuildPayload(
        request,
        parent.hash,
        parent.number + 1,
        next_timestamp(parent, wall_ms),
        prev_randao(parent.hash),
        beacon_root(parent.hash, evidence),
        budget_ms,
        operations(evidence),
    )
