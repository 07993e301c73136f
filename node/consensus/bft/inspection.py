"""The state of the bft engine in JSON types, for evmesh_consensus and for diagnosis."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from evmesh.node.consensus.bft.evidence import conviction
from evmesh.node.consensus.bft.messages import Evidence, Kind, Statement
from evmesh.node.consensus.bft.round_machine import RoundMachine
from evmesh.node.consensus.engine import REFUSALS_SHOWN
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address


def inspect_machine(machine: RoundMachine | None, validators: ValidatorSet) -> dict[str, object]:
    """Height, round, step, locked and valid block, and the votes of this round."""
    listed = [
        {"address": to_data(validator.address), "weight": validator.weight} for validator in validators.validators
    ]
    if machine is None:
        return {"height": 0, "round": 0, "step": "not started", "voting": False, "validators": listed}
    round_number, votes = machine.round, machine.votes
    proposals = machine.candidates.proposals(round_number)
    return {
        "height": machine.height,
        "round": round_number,
        "step": machine.step.name.lower() if machine.started else "waiting",
        "voting": machine.me is not None,
        "validators": listed,
        "proposer": to_data(validators.proposer(machine.height, round_number)),
        "proposal": to_data(proposals[0].block.hash) if proposals else None,
        "lockedRound": machine.locked_round,
        "lockedBlock": to_data(machine.locked_block.hash) if machine.locked_block else None,
        "validRound": machine.valid_round,
        "validBlock": to_data(machine.valid_block.hash) if machine.valid_block else None,
        "refusedDecision": _refused_decision(machine),
        "refusedProposals": [
            {"proposer": to_data(validators.proposer(machine.height, in_round)), "hash": to_data(block), "why": why}
            for (in_round, block), why in list(machine.candidates.refusals.items())[-REFUSALS_SHOWN:]
        ],
        "votesSeen": votes.votes_seen,
        "prevotes": _votes(votes.voters(Kind.PREVOTE, round_number)),
        "precommits": _votes(votes.voters(Kind.PRECOMMIT, round_number)),
    }


def inspect_evidence(evidence: Mapping[tuple[Address, int], Evidence]) -> list[dict[str, object]]:
    """The known evidence: validator, height and kind of fault."""
    return [
        {"validator": to_data(validator), "height": height, "kind": conviction(found.first, found.second)}
        for (validator, height), found in evidence.items()
    ]


def _refused_decision(machine: RoundMachine) -> str | None:
    """The hash of a block that a quorum has decided and that this node finds invalid. The node cannot go on then."""
    decided = [block_hash for _, block_hash in machine.votes.decisions]
    if machine.certified is not None:
        decided.append(machine.certified.block.hash)
    return next((to_data(block_hash) for block_hash in decided if machine.candidates.is_refused(block_hash)), None)


def _votes(votes: Iterable[Statement]) -> list[dict[str, object]]:
    """``block`` is None for nil."""
    return [
        {"validator": to_data(vote.validator), "block": None if vote.is_nil else to_data(vote.block_hash)}
        for vote in votes
    ]
