"""Finds out when a validator with a new consensus log may vote. It may have lost its disk, and its key may have voted.

The key may have voted at heights up to H + 1, where H was the head before the loss. H was decided by a quorum, whose
honest validators have been at height H or above since. So the validator asks all others for their heights (Inquiry) and
gets signed answers (Standing). Let m be the largest height such that more than a third of the weight may be at m or
above: validators that said so, and those that have not answered. If faulty validators and those with lost disks have
less than a third of the weight together, then m >= H, and faulty ones alone cannot raise m. The validator does not vote
up to height m + 1.

In a network that has decided no block, it votes at the first height, unless more than a third may have received a vote
of its key there.

An answer repeats the number of its inquiry, so that nobody can send an old answer again.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from evmesh.node.consensus.engine import WANTED, Domain, Triage
from evmesh.node.consensus.signatures import SIGNATURE_BYTES
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32

INQUIRY: Final = 7
STANDING: Final = 8
_NOT_ASKED: Final = Triage(False, "answer to no open inquiry of this node")


@frozen
class Inquiry:
    """A request for the heights of other validators. Not signed. ``number``: 64 random bits, new at each start."""

    validator: Address
    number: int

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((INQUIRY, self.validator, self.number))


@frozen
class Standing:
    """The answer: the ``height`` of ``validator``, and whether it has received (``heard``) a vote of the asker."""

    asker: Address
    number: int
    height: int
    heard: bool
    validator: Address
    signature: bytes = b""

    def signing_digest(self, domain: Domain) -> Hash32:
        """The digest to sign. Its prefix differs from that of votes."""
        return keccak256(rlp.encode((b"cons/standing/v1", domain.chain_id, domain.genesis_hash, *self._answer)))

    def signed(self, signature: bytes) -> Standing:
        """The answer with the signature."""
        return replace(self, signature=signature)

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((STANDING, *self._answer, self.validator, self.signature))

    @property
    def _answer(self) -> tuple[Address, int, int, bool]:
        return self.asker, self.number, self.height, self.heard


def decode_inquiry(items: list[rlp.Item]) -> Inquiry:
    """Decode the items of a message with tag 7. Raises RLPError."""
    _count(items, 3)
    return Inquiry(Address(rlp.as_bytes(items[1], "validator", 20)), rlp.as_int(items[2], "number", 64))


def decode_standing(items: list[rlp.Item]) -> Standing:
    """Decode the items of a message with tag 8. Raises RLPError."""
    _count(items, 7)
    heard = rlp.as_int(items[4], "heard", 8)
    if heard > 1:
        raise rlp.RLPError("heard: neither 0 nor 1")
    return Standing(
        Address(rlp.as_bytes(items[1], "asker", 20)),
        rlp.as_int(items[2], "number", 64),
        rlp.as_int(items[3], "height", 63),
        heard == 1,
        Address(rlp.as_bytes(items[5], "validator", 20)),
        rlp.as_bytes(items[6], "signature", SIGNATURE_BYTES),
    )


def _count(items: list[rlp.Item], wanted: int) -> None:
    if len(items) != wanted:
        raise rlp.RLPError(f"expected {wanted} items")


class HeightSurvey:
    """Collects the answers to an inquiry. ``number``: the number that these must repeat."""

    def __init__(self, me: Address, number: int, first_height: int = 1) -> None:
        self.inquiry = Inquiry(me, number)
        self._first_height = first_height
        self._answers: dict[Address, int] = {}
        """The first answer of each validator. Later ones have greater heights and would only delay voting."""
        self._reported: int | None = None

    def triage(self, answer: Standing, validators: ValidatorSet) -> Triage:
        """Whether an answer is worth verifying."""
        asked = (answer.asker, answer.number) == (self.inquiry.validator, self.inquiry.number)
        wanted = asked and answer.validator in validators and answer.validator not in self._answers
        return WANTED if wanted else _NOT_ASKED

    def hear(self, answer: Standing) -> None:
        """Add an answer whose signature is valid."""
        # a validator that received a vote of this key at the first height counts as if it were at the second
        self._answers.setdefault(answer.validator, max(answer.height, self._first_height + answer.heard))

    def lacks_answers(self, validators: ValidatorSet) -> bool:
        """Whether another validator has not answered."""
        return any(address not in self._answers for address in self._others(validators))

    def silent_through(self, validators: ValidatorSet) -> int | None:
        """The height up to which the key may have voted; None while there are too few answers."""
        third = validators.total_weight
        above = 0
        heights: list[tuple[int, int]] = []
        for address in self._others(validators):
            weight = validators.weight_of(address)
            height = self._answers.get(address)
            if height is None:
                above += weight  # it may be at any height
            else:
                heights.append((height, weight))
        if 3 * above > third:
            return None
        for height, weight in sorted(heights, reverse=True):
            above += weight
            if 3 * above > third:
                return height + 1 if height > self._first_height else 0
        return 0  # the others have no more than a third of the weight: no answer of theirs can change this

    def is_news(self, through: int) -> bool:
        """Whether this height differs from that of the last call."""
        is_new, self._reported = through != self._reported, through
        return is_new

    def _others(self, validators: ValidatorSet) -> Iterator[Address]:
        return (address for address in validators.addresses if address != self.inquiry.validator)
