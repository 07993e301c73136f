"""Decides which messages are worth verifying, by cheap checks before any signature is verified.

The node knows the validators of the current height only. If the set can change, messages of other heights are checked
against the current validators, too, but peers are not penalised for them.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

from evmesh.node.consensus.bft.body import EVIDENCE_AGE_MAX
from evmesh.node.consensus.bft.evidence_pool import EvidencePool
from evmesh.node.consensus.bft.messages import Certificate, Decided, Evidence, Kind, Polka, Proposal, Statement, Status
from evmesh.node.consensus.bft.round_machine import RoundMachine
from evmesh.node.consensus.bft.standing import HeightSurvey, Inquiry, Standing
from evmesh.node.consensus.bft.vote_keeper import VoteKeeper, certificate_has_quorum
from evmesh.node.consensus.engine import WANTED, WANTED_HERE, ConsensusMessage, Triage

ROUNDS_AHEAD_MAX: Final = 50
HEIGHTS_AHEAD_MAX: Final = 2
DECIDED_AHEAD_MAX: Final = 16
"""Decided blocks that are sent in answer to one STATUS, and that are kept until the blocks before them are executed."""

_DECIDED_ALREADY: Final = Triage(False, "height already decided")
_TOO_FAR_AHEAD: Final = Triage(False, "height too far ahead")
_NOT_ASKED: Final = Triage(False, "answer to no inquiry of this node")
_HELD: Final = Triage(False, "already held")
_COUNTED: Final = Triage(False, "vote already counted")


def triage_message(
    message: ConsensusMessage,
    machine: RoundMachine,
    pool: EvidencePool,
    past: Mapping[int, VoteKeeper],
    survey: HeightSurvey | None = None,
    decided_ahead: Container[int] = (),
) -> Triage:
    """Whether a message or claim is wanted.

    ``past``: the votes of the last decided heights. ``decided_ahead``: later heights whose blocks the node holds.
    """
    # the most frequent kind first: this runs for every message of every peer
    if isinstance(message, Statement):
        return _statement(message, machine, past.get(message.height))
    if isinstance(message, Status):
        return WANTED_HERE
    if isinstance(message, Proposal):
        return _statement(message.statement, machine)
    if isinstance(message, Certificate):
        return _certificate(message, machine, decided_ahead)
    if isinstance(message, Decided | Polka):
        return _certificate(message.certificate, machine, decided_ahead)
    if isinstance(message, Evidence):
        return _evidence(message, machine, pool)
    if isinstance(message, Standing):
        return _NOT_ASKED if survey is None else survey.triage(message, machine.validators)
    return WANTED_HERE if isinstance(message, Inquiry) else Triage(False, "unknown message", hostile=True)


def _statement(statement: Statement, machine: RoundMachine, past: VoteKeeper | None = None) -> Triage:
    is_proposal = statement.kind is Kind.PROPOSAL
    ahead = statement.height - machine.height
    if statement.validator not in machine.validators:
        return Triage(False, "signer is no validator", hostile=_is_certain(ahead, machine))
    knows_proposer = ahead == 0 or machine.validators.leader is None  # else the last block before that height tells it
    if (
        is_proposal
        and knows_proposer
        and statement.validator != machine.validators.proposer(statement.height, statement.round)
    ):
        return Triage(False, "not the proposer's turn", hostile=_is_certain(ahead, machine))
    if ahead < 0:
        # too late to count, but it may be evidence: of two conflicting votes the second often arrives late
        contradicts = past is not None and not is_proposal and past.contradicts(statement)
        return WANTED if contradicts else _DECIDED_ALREADY
    if ahead > HEIGHTS_AHEAD_MAX:
        return _TOO_FAR_AHEAD
    current = machine.round if ahead == 0 else 0
    if statement.round > current + ROUNDS_AHEAD_MAX:
        return Triage(False, "round too far ahead")
    if ahead == 0 and machine.knows(statement):
        return _HELD if is_proposal else _COUNTED
    return WANTED


def _is_certain(ahead: int, machine: RoundMachine) -> bool:
    """Whether every honest peer knows the validators of the message's height.

    A peer that is a block behind forwards messages of the previous validators and must not be penalised for it.
    """
    return not machine.candidates.sets_change or (ahead == 0 and not machine.set_is_new)


def _certificate(certificate: Certificate, machine: RoundMachine, decided_ahead: Container[int]) -> Triage:
    decides = certificate.kind is Kind.PRECOMMIT
    ahead = certificate.height - machine.height
    if ahead < 0:
        return _DECIDED_ALREADY
    if ahead > (DECIDED_AHEAD_MAX if decides else 0):
        return _TOO_FAR_AHEAD
    if not decides and certificate.round <= machine.valid_round:
        return Triage(False, "polka of a round that is not above the valid round")
    if not certificate_has_quorum(certificate, machine.validators):
        return Triage(False, "certificate without a quorum", hostile=_is_certain(ahead, machine))
    if machine.certified is not None and machine.certified.block.hash == certificate.block_hash:
        return _HELD
    return _HELD if certificate.height in decided_ahead else WANTED


def _evidence(evidence: Evidence, machine: RoundMachine, pool: EvidencePool) -> Triage:
    age = machine.height - evidence.first.height
    if evidence.first.validator not in machine.validators:
        return Triage(
            False, "evidence against an address that is no validator", hostile=not machine.candidates.sets_change
        )
    if not 0 <= age <= EVIDENCE_AGE_MAX:
        return Triage(False, "evidence of a height too far away")
    if (evidence.first.validator, evidence.first.height) in pool.known:
        return Triage(False, "evidence already known")
    return WANTED if pool.wants(evidence) else Triage(False, "evidence proves no fault, or there is too much")
