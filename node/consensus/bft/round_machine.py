"""The rules of one height, R0 to R8 of README.md: one method for each rule, applied until none fires.

Effects go out through ``emit``. Their results (executed blocks, built blocks, its own signed messages) come back
through the ``on_…`` methods, in any order; they may also be lost or repeated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from typing import Final

from evmesh.node.consensus.bft.body import build_request, choose_evidence
from evmesh.node.consensus.bft.candidates import Candidates
from evmesh.node.consensus.bft.evidence import conviction
from evmesh.node.consensus.bft.head_start import is_large
from evmesh.node.consensus.bft.messages import (
    NIL,
    NONE,
    Certificate,
    Decided,
    Evidence,
    Kind,
    Polka,
    Proposal,
    Statement,
    Status,
)
from evmesh.node.consensus.bft.settings import Timeouts
from evmesh.node.consensus.bft.vote_keeper import VoteKeeper, certificate_has_quorum
from evmesh.node.consensus.engine import (
    CancelTimer,
    Effect,
    Moment,
    Note,
    Publish,
    RecordEvidence,
    SendTo,
    SetTimer,
    SignAndPublish,
    TimerKey,
)
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Block, Header

_KINDS: Final = tuple(Kind)


class Step(IntEnum):
    """The steps of a round."""

    PROPOSE = 0
    PREVOTE = 1
    PRECOMMIT = 2


class RoundMachine:
    """All rounds of the height after ``parent``. ``me``: this node's validator address, or None for a follower."""

    def __init__(
        self,
        parent: Header,
        validators: ValidatorSet,
        me: Address | None,
        timeouts: Timeouts,
        build_budget_ms: int,
        emit: Callable[[Effect], None],
        pending: Callable[[], Iterable[Evidence]] | None = None,
    ) -> None:
        """``pending()`` returns evidence for the next block; None if the validator set never changes."""
        self.parent = parent
        self.height = parent.number + 1
        self.validators = validators
        self.me = me if me is not None and me in validators else None
        self.timeouts = timeouts
        self.build_budget_ms = build_budget_ms
        self.emit = emit
        self.at = Moment(0, 0)
        """Time of the input being handled."""
        self.started = False
        self.round = 0
        self.step = Step.PROPOSE
        self.locked_block: Block | None = None
        self.locked_round = NONE
        self.valid_block: Block | None = None
        self.valid_round = NONE
        self.valid_polka: Certificate | None = None
        self.votes = VoteKeeper(self.height, validators)
        self.candidates = Candidates(parent, validators, emit, pending is not None)
        self.set_is_new = False
        """The validators differ from those of the previous height. Peers that are a block behind use the old ones."""
        self._pending = pending
        self._body: tuple[Evidence, ...] = ()
        """The consensus body of the block that is being built."""
        self.signed: dict[tuple[int, int], Statement | Proposal] = {}
        """The messages that this node has signed at this height, by (round, kind)."""
        self.certified: Decided | None = None
        """A block that a peer has sent with its certificate. It is the decision once this node has executed it."""
        self.decision: Decided | None = None
        self._asked: dict[tuple[int, int], None] = {}
        self._offered_polka: Polka | None = None
        self._once: dict[tuple[object, ...], None] = {}
        self._timers: dict[TimerKey, None] = {}
        self._build_request = 0

    # --- inputs ----------------------------------------------------------------------------------

    def restore(self, signed: Iterable[tuple[Statement | Proposal, Polka | None]]) -> None:
        """Restore the messages that were signed at this height before a restart, and the polkas of the precommits."""
        for message, polka in signed:
            _, round_number, kind = message.slot
            self.signed[round_number, kind] = message
            self.round = max(self.round, round_number)
            if isinstance(message, Proposal):
                self.candidates.hold(message.block, message.evidence)
            elif kind == Kind.PRECOMMIT and polka is not None and round_number > self.locked_round:
                self.candidates.hold(polka.block, polka.evidence)
                self.locked_block, self.locked_round = polka.block, round_number
                self._set_valid(polka.block, round_number, polka.certificate)

    def start(self) -> None:
        """Start with round 0, or with the last round in the consensus log."""
        self._start_round(self.round)
        self.evaluate()

    @property
    def may_propose_early(self) -> bool:
        """Whether this node is the proposer of round 0, and has not begun its work."""
        return not (self.started or self.signed) and self._has_to_propose()

    def propose_early(self, until_start_ms: int) -> None:
        """Build and propose the block of round 0 already, if it is this node's turn (head_start.py)."""
        if self.may_propose_early:
            self._build(self.at.wall_ms + until_start_ms)

    def on_proposal(self, proposal: Proposal) -> None:
        """A proposal of this height with valid signatures."""
        new, evidence = self.candidates.add(proposal)
        if evidence is not None:
            self._convict(evidence)
        if new and proposal.polka is not None:
            self._count(proposal.polka.statements())
        self.evaluate()

    def on_vote(self, vote: Statement) -> None:
        """A prevote or precommit of this height with a valid signature."""
        evidence = self.votes.add(vote)
        if evidence is not None:
            self._convict(evidence)
        # no rule reads the votes of the current round before they are a quorum
        if vote.round != self.round or self.votes.quorum_has_voted(vote.kind, vote.round):
            self.evaluate()

    def on_message(self, message: Statement | Proposal) -> None:
        """A proposal or vote of this height with valid signatures."""
        if isinstance(message, Proposal):
            self.on_proposal(message)
        else:
            self.on_vote(message)

    def on_own(self, message: Statement | Proposal) -> None:
        """A message of this node that is signed and logged."""
        _, round_number, kind = message.slot
        self.signed[round_number, kind] = message
        self.on_message(message)

    def on_polka(self, polka: Polka) -> None:
        """R9: a polka from a peer. Its block becomes the valid block once it is executed."""
        certificate = polka.certificate
        if certificate.kind is not Kind.PREVOTE or not certificate_has_quorum(certificate, self.validators):
            return
        self._count(certificate.statements())
        offered = self._offered_polka
        if certificate.round > self.valid_round and (offered is None or certificate.round > offered.certificate.round):
            self._offered_polka = polka
            self.candidates.hold(polka.block, polka.evidence)
        self.evaluate()

    def on_decided(self, decided: Decided) -> None:
        """R6 with a certificate from a peer. It decides the height even if this node lacks the votes."""
        certificate = decided.certificate
        if certificate.kind is not Kind.PRECOMMIT or not certificate_has_quorum(certificate, self.validators):
            return
        self._count(certificate.statements())
        if self.certified is None:
            self.certified = decided
            self.candidates.hold(decided.block, decided.evidence)
        self.evaluate()

    def on_validity(self, block_hash: Hash32, valid: bool, reason: str, facts: Mapping[str, object]) -> None:
        """The result of executing a block of this height."""
        if self.candidates.on_validity(block_hash, valid, reason, facts):
            self.evaluate()

    def on_built(self, request: int, block: Block | None, problem: str) -> None:
        """The block that this node builds to propose. It is dropped if the step or the round is over."""
        if request != self._build_request or not request:
            return
        self._build_request = 0
        if block is None:
            self.emit(Note("building failed", {"height": self.height, "round": self.round, "why": problem}, "warning"))
            return
        if self.step is not Step.PROPOSE:
            self.emit(Note("built too late", {"height": self.height, "round": self.round}, "warning"))
            return
        if self.started or is_large(block):
            self.candidates.hold(block, self._body, valid=True)
            self._propose(block)
            self.evaluate()

    def on_timer(self, kind: str, round_number: int) -> None:
        """R8. Timers of other rounds are ignored."""
        self._timers.pop(TimerKey(kind, self.height, round_number), None)
        if not self.started or round_number != self.round or self.decision is not None:
            return
        if kind == "propose" and self.step is Step.PROPOSE:
            if self.timeouts.execute_ms and self._is_executing() and self._first(("patience", round_number)):
                self._set_timer("propose", self.timeouts.execute_ms)
            else:
                self._prevote(NIL, NONE)
        elif kind == "prevote" and self.step is Step.PREVOTE:
            self._precommit_nil()
        elif kind == "precommit":
            self._start_round(self.round + 1)
        self.evaluate()

    # --- rules -----------------------------------------------------------------------------------

    def evaluate(self) -> None:
        """Apply the rules until none fires."""
        while self.decision is None and self._fire():
            pass

    def _fire(self) -> bool:
        if self._rule_decide():
            return True
        if not self.started:
            return False
        if self.votes.highest_round > self.round and self._rule_skip():
            return True
        step = self.step
        if step is Step.PROPOSE:
            fired = self._rule_prevote()
        elif step is Step.PREVOTE:
            fired = self._rule_polka() or self._rule_precommit_nil() or self._rule_prevote_timer()
        else:
            fired = self._rule_polka()
        return fired or self._rule_precommit_timer() or self._rule_offered_polka()

    def _start_round(self, round_number: int) -> None:
        """R0."""
        self.cancel_timers()
        if round_number != self.round:  # else the request of ``propose_early`` is still good
            self._build_request = 0
        self.started = True
        self.round = round_number
        self.step = Step.PROPOSE
        if (round_number, Kind.PRECOMMIT) in self.signed:
            self.step = Step.PRECOMMIT
        elif (round_number, Kind.PREVOTE) in self.signed:
            self.step = Step.PREVOTE
        if self.step is Step.PROPOSE:
            self._set_timer("propose")
        self._resend(round_number)
        if self._has_to_propose():
            if self.valid_block is not None:
                self._propose(self.valid_block)
            else:
                self._build(self.at.wall_ms)

    def _resend(self, round_number: int) -> None:
        # count the votes from before a restart, too: if all validators restart, there may be no quorum otherwise
        for message in self.signed_in(round_number):
            self.emit(Publish(message))
            if isinstance(message, Proposal):
                self.candidates.add(message)
            else:
                self._count((message,))

    def _has_to_propose(self) -> bool:
        slot = (self.round, Kind.PROPOSAL)
        if self.me is None or self.step is not Step.PROPOSE or self._build_request or slot in self.signed:
            return False
        return slot not in self._asked and self.validators.proposer(self.height, self.round) == self.me

    def _build(self, wall_ms: int) -> None:
        self._build_request = self.height * 2**32 + self.round + 1
        self._body = ()
        if self._pending is not None and self.parent.parent_beacon_block_root is not None:
            self._body = choose_evidence(self._pending(), self.height, self.validators)
        self.emit(build_request(self._build_request, self.parent, wall_ms, self._body, self.build_budget_ms))

    def _propose(self, fresh: Block) -> None:
        """Propose the valid block if there is one by now, else the new block."""
        if self.valid_block is not None:
            block, valid_round, polka = self.valid_block, self.valid_round, self.valid_polka
        else:
            block, valid_round, polka = fresh, NONE, None
        statement = self._draft(Kind.PROPOSAL, block.hash, valid_round)
        if statement is not None:
            self.emit(SignAndPublish(Proposal(statement, block, polka, self.candidates.evidence(block.hash))))

    def _rule_prevote(self) -> bool:
        """R1. The timestamp of a new block is also compared with the clock."""
        proposals = self.candidates.proposals(self.round)
        if not proposals:
            return False
        proposal = proposals[0]
        if not self._lock_allows(proposal) or not self.candidates.clock_allows(proposal, self.at.wall_ms):
            self._prevote(NIL, NONE)
            return True
        verdict = self.candidates.verdict(proposal.block)
        if verdict is None:
            return False
        if verdict:
            self._prevote(proposal.block.hash, proposal.valid_round)
        else:
            self._prevote(NIL, NONE)
        return True

    def _lock_allows(self, proposal: Proposal) -> bool:
        # The paper also allows "lockedValue = v". With that, an honest validator could sign evidence of amnesia.
        return proposal.valid_round >= self.locked_round

    def _rule_prevote_timer(self) -> bool:
        """R2."""
        key = ("prevote", self.round)
        if key in self._once or not self.votes.quorum_has_voted(Kind.PREVOTE, self.round):
            return False
        self._once[key] = None
        self._set_timer("prevote")
        return True

    def _rule_polka(self) -> bool:
        """R3: set the valid block; in step prevote also lock it and precommit."""
        key = ("polka", self.round)
        if key in self._once:
            return False
        for proposal in self.candidates.proposals(self.round):
            value = (proposal.block.hash, proposal.valid_round)
            if not self.validators.is_quorum(self.votes.weight(Kind.PREVOTE, self.round, value)):
                continue
            if not self.candidates.verdict(proposal.block):
                continue
            self._once[key] = None
            polka = self.votes.certificate(Kind.PREVOTE, self.round, value)
            self._set_valid(proposal.block, self.round, polka)
            if self.step is Step.PREVOTE:
                self.locked_block, self.locked_round = proposal.block, self.round
                self.step = Step.PRECOMMIT
                draft = self._draft(Kind.PRECOMMIT, proposal.block.hash, NONE)
                if draft is not None:
                    self.emit(SignAndPublish(draft, Polka(proposal.block, polka, proposal.evidence)))
            return True
        return False

    def _rule_precommit_nil(self) -> bool:
        """R4."""
        if not self.validators.is_quorum(self.votes.weight(Kind.PREVOTE, self.round, (NIL, NONE))):
            return False
        self._precommit_nil()
        return True

    def _rule_precommit_timer(self) -> bool:
        """R5, in any step. Also after a quorum of nil, so that the next proposer has time to learn the valid block."""
        key = ("precommit", self.round)
        if key in self._once or not self.votes.quorum_has_voted(Kind.PRECOMMIT, self.round):
            return False
        self._once[key] = None
        self._set_timer("precommit")
        return True

    def _rule_decide(self) -> bool:
        """R6, for any round of the height."""
        if self.certified is not None and self._verdict_to_decide(self.certified.block.hash):
            self.decision = self.certified
            return True
        for round_number, block_hash in self.votes.decisions:
            if self._verdict_to_decide(block_hash):
                certificate = self.votes.certificate(Kind.PRECOMMIT, round_number, (block_hash, NONE))
                block = self.candidates.block(block_hash)
                assert block is not None, "a verdict needs the block"
                self.decision = Decided(block, certificate, self.candidates.evidence(block_hash))
                return True
        return False

    def _verdict_to_decide(self, block_hash: Hash32) -> bool:
        block = self.candidates.block(block_hash)
        if block is None:
            if self._first(("missing", block_hash)):
                self.emit(SendTo(None, self.status()))
            return False
        verdict = self.candidates.verdict(block)
        if verdict is False and self._first(("disagree", block_hash)):
            facts = {"height": self.height, "block": block_hash}
            self.emit(Note("a quorum decided a block that this node finds invalid", facts, "error"))
        return verdict is True

    def _rule_skip(self) -> bool:
        """R7."""
        target = self.votes.round_to_skip_to(self.round)
        if target is None:
            return False
        self._start_round(target)
        return True

    def _rule_offered_polka(self) -> bool:
        """R9: set the valid block by a polka of a later round. It never sets the lock."""
        offered = self._offered_polka
        if offered is None:
            return False
        if offered.certificate.round <= self.valid_round:
            self._offered_polka = None
            return True
        verdict = self.candidates.verdict(offered.block)
        if verdict is None:
            return False
        self._offered_polka = None
        if verdict:
            self._set_valid(offered.block, offered.certificate.round, offered.certificate)
        return True

    # --- parts of rules --------------------------------------------------------------------------

    def _prevote(self, block_hash: Hash32, valid_round: int) -> None:
        self.step = Step.PREVOTE
        draft = self._draft(Kind.PREVOTE, block_hash, valid_round)
        if draft is not None:
            self.emit(SignAndPublish(draft))

    def _precommit_nil(self) -> None:
        self.step = Step.PRECOMMIT
        draft = self._draft(Kind.PRECOMMIT, NIL, NONE)
        if draft is not None:
            self.emit(SignAndPublish(draft))

    def _draft(self, kind: Kind, block_hash: Hash32, valid_round: int) -> Statement | None:
        """An unsigned statement for the current round; None if its slot is used or this node is a follower."""
        slot = (self.round, kind)
        if self.me is None or slot in self.signed or slot in self._asked:
            return None
        self._asked[slot] = None
        return Statement(kind, self.height, self.round, block_hash, valid_round, self.me)

    def _set_valid(self, block: Block, round_number: int, polka: Certificate) -> None:
        if round_number > self.valid_round:
            self.valid_block, self.valid_round, self.valid_polka = block, round_number, polka

    def _count(self, votes: Iterable[Statement]) -> None:
        for vote in votes:
            evidence = self.votes.add(vote)
            if evidence is not None:
                self._convict(evidence)

    def _convict(self, evidence: Evidence) -> None:
        validator = evidence.first.validator
        if self._first(("evidence", validator)):
            self.emit(RecordEvidence(validator, conviction(evidence.first, evidence.second), evidence))

    def _first(self, key: tuple[object, ...]) -> bool:
        if key in self._once:
            return False
        self._once[key] = None
        return True

    def _is_executing(self) -> bool:
        proposals = self.candidates.proposals(self.round)
        return bool(proposals) and self.candidates.verdict(proposals[0].block) is None

    def _set_timer(self, kind: str, after_ms: int = 0) -> None:
        key = TimerKey(kind, self.height, self.round)
        self._timers[key] = None
        self.emit(SetTimer(key, after_ms or self.timeouts.after_ms(kind, self.round)))

    def cancel_timers(self) -> None:
        """Cancel all running timers."""
        for key in self._timers:
            self.emit(CancelTimer(key))
        self._timers.clear()

    def signed_in(self, round_number: int) -> list[Statement | Proposal]:
        """The messages that this node has signed in a round, in the order of its steps."""
        return [self.signed[round_number, kind] for kind in _KINDS if (round_number, kind) in self.signed]

    def status(self) -> Status:
        """This node's status message."""
        return Status(self.height, self.round, self.step, self.valid_round)

    def knows(self, statement: Statement) -> bool:
        """Whether this vote is already counted, or this proposal already known."""
        if statement.kind is Kind.PROPOSAL:
            held = self.candidates.proposals(statement.round)
            return any(proposal.statement.same_value(statement) for proposal in held)
        return self.votes.knows(statement)

    def wants_to_start(self) -> bool:
        """Whether other validators have started this height: there is a proposal for round 0, or enough votes."""
        return bool(self.candidates.proposals(0)) or self.votes.round_to_skip_to(NONE) is not None
