"""Counts the votes of one height. Of each (validator, round, kind) the first vote counts; a different one is evidence.

Prevotes are counted by (block hash, valid round), precommits by block hash. The sums are updated with every vote, so
that reading them is a dictionary look-up.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from evmesh.node.consensus.bft.evidence import conviction
from evmesh.node.consensus.bft.messages import Certificate, Evidence, Kind, Statement
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Address, Hash32

Value = tuple[Hash32, int]
"""Block hash and valid round."""

HISTORY_MAX: Final = 64
"""So many non-nil votes of a validator are kept to detect amnesia."""


class _Ballot:
    """Votes of one kind in one round."""

    __slots__ = ("any_weight", "by_validator", "weights")

    def __init__(self) -> None:
        self.by_validator: dict[Address, Statement] = {}
        self.weights: dict[Value, int] = {}
        self.any_weight = 0


class VoteKeeper:
    """Counts the votes of one height under one validator set."""

    def __init__(self, height: int, validators: ValidatorSet) -> None:
        self.height = height
        self.validators = validators
        self.decisions: list[tuple[int, Hash32]] = []
        """(round, block hash) of every precommit quorum, in order of completion."""
        self.quorums: dict[tuple[int, int], None] = {}
        """(round, kind) of the votes that a quorum has cast, whatever their values."""
        self.highest_round = -1
        """With a vote."""
        self.votes_seen = 0
        self._ballots: dict[tuple[int, int], _Ballot] = {}
        self._round_voters: dict[int, dict[Address, None]] = {}
        self._round_weight: dict[int, int] = {}
        self._history: dict[Address, list[Statement]] = {}

    def add(self, vote: Statement) -> Evidence | None:
        """Count a vote. Returns evidence if it conflicts with an earlier vote of the same validator.

        Repeated votes, votes of other addresses and a second vote for another value are not counted.
        """
        weight = self.validators.weight_of(vote.validator)
        if not weight:
            return None
        key = (vote.round, vote.kind)
        ballot = self._ballots.get(key)
        if ballot is None:
            ballot = self._ballots[key] = _Ballot()
        earlier = ballot.by_validator.get(vote.validator)
        if earlier is not None:
            return None if earlier.same_value(vote) else Evidence(earlier, vote)
        ballot.by_validator[vote.validator] = vote
        self.votes_seen += 1
        value = (vote.block_hash, vote.valid_round)
        before = ballot.weights.get(value, 0)
        ballot.weights[value] = before + weight
        ballot.any_weight += weight
        if self.validators.is_quorum(ballot.any_weight):
            self.quorums[key] = None
        self._count_voter(vote, weight)
        if not vote.block_hash:
            return None
        if vote.kind is Kind.PRECOMMIT:
            is_quorum = self.validators.is_quorum
            if is_quorum(before + weight) and not is_quorum(before):
                self.decisions.append((vote.round, vote.block_hash))
        return self._amnesia(vote)

    def _count_voter(self, vote: Statement, weight: int) -> None:
        voters = self._round_voters.setdefault(vote.round, {})
        if vote.round > self.highest_round:
            self.highest_round = vote.round
        if vote.validator not in voters:
            voters[vote.validator] = None
            self._round_weight[vote.round] = self._round_weight.get(vote.round, 0) + weight

    def _amnesia(self, vote: Statement) -> Evidence | None:
        history = self._history.setdefault(vote.validator, [])
        found: Evidence | None = None
        for earlier in history:
            if earlier.kind is not vote.kind and earlier.round != vote.round and conviction(earlier, vote):
                found = Evidence(earlier, vote)
                break
        if len(history) < HISTORY_MAX:
            history.append(vote)
        return found

    def has_voted(self, validator: Address) -> bool:
        """Whether any vote of this validator is counted."""
        return any(validator in voters for voters in self._round_voters.values())

    def contradicts(self, vote: Statement) -> bool:
        """Whether this vote conflicts with a counted one, which would prove a fault if its signature is valid."""
        ballot = self._ballots.get((vote.round, vote.kind))
        earlier = ballot.by_validator.get(vote.validator) if ballot else None
        if earlier is not None:
            return not earlier.same_value(vote)
        return any(conviction(earlier, vote) for earlier in self._history.get(vote.validator, ()))

    def knows(self, vote: Statement) -> bool:
        """Whether this vote is already counted."""
        ballot = self._ballots.get((vote.round, vote.kind))
        earlier = ballot.by_validator.get(vote.validator) if ballot else None
        return earlier is not None and earlier.same_value(vote)

    def weight(self, kind: Kind, round_number: int, value: Value) -> int:
        """The weight of all votes for a value."""
        ballot = self._ballots.get((round_number, kind))
        return ballot.weights.get(value, 0) if ballot else 0

    def quorum_has_voted(self, kind: Kind, round_number: int) -> bool:
        """Whether a quorum has cast votes of this kind in this round, or any votes in later rounds.

        Later rounds count because a validator can leave a round without voting in it, and never returns.
        """
        if (round_number, kind) in self.quorums:
            return True
        if self.highest_round <= round_number:
            return False
        voted = [vote.validator for vote in self.voters(kind, round_number)]
        left = [one for later, voters in self._round_voters.items() if later > round_number for one in voters]
        return self.validators.is_quorum(self.validators.weight_of_all(voted + left))

    def round_to_skip_to(self, current: int) -> int | None:
        """The highest round above ``current`` in which validators with at least a third of the weight have voted."""
        best: int | None = None
        for round_number, weight in self._round_weight.items():
            if round_number > current and self.validators.is_skip(weight) and (best is None or round_number > best):
                best = round_number
        return best

    def certificate(self, kind: Kind, round_number: int, value: Value) -> Certificate:
        """A certificate of all counted votes for a value."""
        ballot = self._ballots[round_number, kind]
        chosen = sorted(
            (vote.validator, vote.signature)
            for vote in ballot.by_validator.values()
            if (vote.block_hash, vote.valid_round) == value
        )
        return Certificate(kind, self.height, round_number, value[0], value[1], tuple(chosen))

    def voters(self, kind: Kind, round_number: int) -> Iterable[Statement]:
        """The counted votes of one kind in one round."""
        ballot = self._ballots.get((round_number, kind))
        return ballot.by_validator.values() if ballot else ()


def certificate_has_quorum(certificate: Certificate, validators: ValidatorSet) -> bool:
    """Whether all signers are validators and have more than two thirds of the weight."""
    if any(address not in validators for address in certificate.signers):
        return False
    return validators.is_quorum(validators.weight_of_all(certificate.signers))
