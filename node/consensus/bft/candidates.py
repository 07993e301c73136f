"""The proposals and blocks of one height, and which blocks are valid.

Validity depends only on the parent and the block, and is cached by block hash. This file checks the header fields that
consensus prescribes. For everything else it requests the block's execution, once, and gets the result later.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from evmesh.node.consensus.bft.body import beacon_root, evidence_problem, operations
from evmesh.node.consensus.bft.messages import NONE, Evidence, Kind, Proposal
from evmesh.node.consensus.bft.vote_keeper import certificate_has_quorum
from evmesh.node.consensus.engine import Effect, ExecutePayload, Note
from evmesh.node.consensus.proposal_fields import latest_timestamp, prescribed_problem
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import Block, Header

PROPOSALS_PER_ROUND_MAX: Final = 2
"""The first proposal of a round, and a conflicting one as evidence."""


class Candidates:
    """Proposals and blocks of the height after ``parent``."""

    def __init__(
        self, parent: Header, validators: ValidatorSet, emit: Callable[[Effect], None], sets_change: bool = False
    ) -> None:
        self.sets_change = sets_change
        """The validator set is in the state, so blocks may slash validators."""
        self.parent = parent
        self.height = parent.number + 1
        self.validators = validators
        self.emit = emit
        self._proposals: dict[int, list[Proposal]] = {}
        self._blocks: dict[Hash32, Block] = {}
        self._evidence: dict[Hash32, tuple[Evidence, ...]] = {}
        self._validity: dict[Hash32, bool | None] = {}
        self.refusals: dict[tuple[int, Hash32], str] = {}
        """The reason for each refused proposal, by round and block."""

    def proposals(self, round_number: int) -> list[Proposal]:
        """The proposals of a round. Only the first one is voted on."""
        return self._proposals.get(round_number, [])

    def block(self, block_hash: Hash32) -> Block | None:
        """A block of this height, or None if it has not arrived."""
        return self._blocks.get(block_hash)

    def evidence(self, block_hash: Hash32) -> tuple[Evidence, ...]:
        """The consensus body of a block."""
        return self._evidence.get(block_hash, ())

    def hold(self, block: Block, evidence: tuple[Evidence, ...], valid: bool | None = None) -> None:
        """Keep a block and its body. ``valid``: True for a block that this node built."""
        if self._blocks.setdefault(block.hash, block) is block and evidence:
            self._evidence[block.hash] = evidence
        if valid is not None:
            self._validity[block.hash] = valid

    def add(self, proposal: Proposal) -> tuple[bool, Evidence | None]:
        """Keep a proposal. Returns whether it is new, and evidence if it conflicts with an earlier one."""
        if not self.is_sound(proposal):
            return False, None
        held = self._proposals.setdefault(proposal.round, [])
        if any(other.statement.same_value(proposal.statement) for other in held):
            return False, None
        evidence = Evidence(held[0].statement, proposal.statement) if held else None
        if len(held) >= PROPOSALS_PER_ROUND_MAX:
            return False, evidence
        held.append(proposal)
        self.hold(proposal.block, proposal.evidence)
        return True, evidence

    def is_sound(self, proposal: Proposal) -> bool:
        """Whether the proposer is right, and a valid round comes with its polka (and only then)."""
        round_number, valid_round, polka = proposal.round, proposal.valid_round, proposal.polka
        if proposal.statement.validator != self.validators.proposer(self.height, round_number):
            return False
        if valid_round == NONE:
            return polka is None
        if polka is None or not NONE < valid_round < round_number:
            return False
        claimed = (Kind.PREVOTE, self.height, valid_round, proposal.block.hash)
        carried = (polka.kind, polka.height, polka.round, polka.block_hash)
        return claimed == carried and certificate_has_quorum(polka, self.validators)

    def clock_allows(self, proposal: Proposal, wall_ms: int) -> bool:
        """Whether a new block's timestamp is not too far ahead. A block that is proposed again always passes."""
        if proposal.valid_round != NONE:
            return True
        latest = latest_timestamp(self.parent, wall_ms)
        timestamp = proposal.block.header.timestamp
        if timestamp <= latest:
            return True
        self._log_refusal(proposal.block.hash, "TIMESTAMP_AHEAD", {"header": timestamp, "ours": f"<= {latest}"})
        return False

    def is_refused(self, block_hash: Hash32) -> bool:
        """Whether this node has found the block invalid. Unlike ``verdict``, it requests no execution."""
        return self._validity.get(block_hash) is False

    def verdict(self, block: Block) -> bool | None:
        """Whether the block is valid. None: not known yet; the first call requests its execution."""
        block_hash = block.hash
        if block_hash in self._validity:
            return self._validity[block_hash]
        evidence = self.evidence(block_hash)
        root = beacon_root(self.parent.hash, evidence) if evidence else None
        problem = prescribed_problem(block, self.parent, root)
        if problem is not None:
            name, header, ours = problem
            return self._refuse(block_hash, "PRESCRIBED_FIELD", {"field": name, "header": header, "ours": ours})
        wrong = self._evidence_problem(evidence)
        if wrong:
            return self._refuse(block_hash, "EVIDENCE", {"why": wrong})
        self._validity[block_hash] = None
        self.emit(ExecutePayload(block, operations(evidence)))
        return None

    def _evidence_problem(self, evidence: tuple[Evidence, ...]) -> str:
        if evidence and not self.sets_change:
            return "this chain has no validator contract that a conviction could change"
        return evidence_problem(evidence, self.height, self.validators)

    def _refuse(self, block_hash: Hash32, reason: str, facts: Mapping[str, object]) -> bool:
        self._validity[block_hash] = False
        self._log_refusal(block_hash, reason, facts)
        return False

    def on_validity(self, block_hash: Hash32, valid: bool, reason: str, facts: Mapping[str, object]) -> bool:
        """Store the result of an execution. Returns whether the block's validity was unknown before."""
        if block_hash not in self._blocks or self._validity.get(block_hash) is not None:
            return False
        self._validity[block_hash] = valid
        if not valid:
            self._log_refusal(block_hash, reason, facts)
        return True

    def _log_refusal(self, block_hash: Hash32, reason: str, facts: Mapping[str, object]) -> None:
        for round_number, held in self._proposals.items():
            for proposal in held:
                key = (round_number, block_hash)
                if proposal.block.hash != block_hash or key in self.refusals:
                    continue
                self.refusals[key] = reason
                facts_to_log: dict[str, object] = {
                    "proposer": proposal.statement.validator,
                    "height": self.height,
                    "round": round_number,
                    "block": block_hash,
                    "reason": reason,
                    **facts,
                }
                self.emit(Note("proposal refused", facts_to_log, "warning"))
