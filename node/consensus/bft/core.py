"""The bft engine: a RoundMachine for each height, and everything between heights.

That is: when a height starts, limits for early messages (R10), catching up with decided blocks, and restarting from the
consensus log.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from evmesh.node.consensus.bft import head_start
from evmesh.node.consensus.bft.body import operations
from evmesh.node.consensus.bft.codec import signed_at
from evmesh.node.consensus.bft.early import EarlyMessages
from evmesh.node.consensus.bft.evidence import conviction
from evmesh.node.consensus.bft.evidence_pool import EvidencePool
from evmesh.node.consensus.bft.exchange import AnswerLimit, Exchange
from evmesh.node.consensus.bft.inspection import inspect_evidence, inspect_machine
from evmesh.node.consensus.bft.messages import Decided, Evidence, Polka, Proposal, Statement, Status, decode
from evmesh.node.consensus.bft.round_machine import RoundMachine
from evmesh.node.consensus.bft.seals import encode_seal
from evmesh.node.consensus.bft.settings import BftSettings
from evmesh.node.consensus.bft.standing import HeightSurvey, Inquiry, Standing
from evmesh.node.consensus.bft.triage import DECIDED_AHEAD_MAX, HEIGHTS_AHEAD_MAX, ROUNDS_AHEAD_MAX, triage_message
from evmesh.node.consensus.bft.vote_keeper import VoteKeeper, certificate_has_quorum
from evmesh.node.consensus.engine import (
    BuildPayload,
    CancelTimer,
    ConsensusMessage,
    Decide,
    Effect,
    ExecutePayload,
    Input,
    LookAtPool,
    MalformedMessage,
    MessageReceived,
    Moment,
    Note,
    PayloadBuilt,
    PayloadStatus,
    PeerDown,
    PeerUp,
    PoolHasSettled,
    PoolHasWork,
    Publish,
    RecordEvidence,
    SendTo,
    SetTimer,
    SignAndSend,
    Started,
    TimerFired,
    TimerKey,
    Triage,
    TrustLog,
)
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Header

PAST_HEIGHTS_MAX: Final = 8
EVIDENCE_SENT_MAX: Final = 16
"""Pieces of evidence that are sent to a new peer."""

_STATUS_TIMER: Final = TimerKey("status")


class BftEngine:
    """Accountable Tendermint. ``me``: this node's validator address, or None for a follower."""

    name = "bft"

    def __init__(
        self, validators: ValidatorSet, me: Address | None, settings: BftSettings, jitter_seed: int = 0
    ) -> None:
        self.validators = validators
        """The validators of the current height."""
        self._leader = validators.leader
        self.settings = settings
        self.evidence = EvidencePool()
        self._sets_change = False
        """The validator set is in the state, and each execution returns the one of the next height."""
        self._set_is_new = False
        self._sets: dict[Hash32, ValidatorSet] = {}
        """For each executed block of the current height: the validators of the next height."""
        self._me = me
        self._jitter = jitter_seed & (2**64 - 1)
        self._out: list[Effect] = []
        self._at = Moment(0, 0)
        self._machine: RoundMachine | None = None
        self._watch_only = ""
        self._survey: HeightSurvey | None = None
        """Set while the log is new: finds out at which heights the key may have voted before."""
        self._start_is_due = False
        self._start_ms = 0
        self._executing_ms: dict[bytes, int] = {}
        self._building_ms = 0
        self._execution_ms = 0
        """The longest time for executing or building a recent block. Each height reduces it by an eighth."""
        self._last_decided_wall_ms = 0
        self._past: dict[int, VoteKeeper] = {}
        """Votes of the last decided heights, to detect conflicting votes that arrive late."""
        self._early = EarlyMessages()
        self._decided_ahead: dict[int, Decided] = {}
        self._exchange = Exchange(settings.gossip_ms)
        self._inquiry_limit = AnswerLimit(settings.gossip_ms)

    # --- Engine ----------------------------------------------------------------------------------

    @property
    def height(self) -> int:
        """The height being decided."""
        return self._machine.height if self._machine else 0

    @property
    def machine(self) -> RoundMachine:
        """The state machine of the current height. Only available after Started."""
        assert self._machine is not None, "the first input is Started"
        return self._machine

    def handle(self, event: Input) -> list[Effect]:
        """Process an input and return its effects."""
        self._out = []
        self._at = event.at
        machine = self._machine
        if machine is not None:
            machine.at = event.at
            if isinstance(event, MessageReceived):
                self._on_message(event.peer, event.message)
            else:
                self._dispatch(event)
            if machine.decision is not None or not machine.started:
                self._advance()
        elif isinstance(event, Started):
            self._on_started(event)
        return self._out

    def _dispatch(self, event: Input) -> None:
        if isinstance(event, TimerFired):
            self._on_timer(event.key)
        elif isinstance(event, PayloadStatus):
            began_ms = self._executing_ms.pop(event.block_hash, None)
            if began_ms is not None:
                self._execution_ms = max(self._execution_ms, event.at.monotonic_ms - began_ms)
            self._learn_set(event.block_hash, event.validators)
            self.machine.on_validity(event.block_hash, event.valid, event.reason, event.facts)
        elif isinstance(event, PayloadBuilt):
            if event.block is not None:
                # the others need as long for their blocks: a validator that only builds must wait for them, too
                self._execution_ms = max(self._execution_ms, event.at.monotonic_ms - self._building_ms)
                self._learn_set(event.block.hash, event.validators)
            self.machine.on_built(event.request, event.block, event.problem)
        elif isinstance(event, PoolHasWork) and self.settings.on_demand:
            self._start_height()
        elif isinstance(event, PoolHasWork):
            self._plan_look(first=True)
        elif isinstance(event, PoolHasSettled) and self._until_start_ms() <= head_start.LEAD_MS:
            self.machine.propose_early(self._until_start_ms())
        elif isinstance(event, PeerUp):
            self._emit(SendTo(event.peer, self.machine.status()))
            self._send_inquiry(event.peer)
            for evidence in self.evidence.pending(self.validators)[:EVIDENCE_SENT_MAX]:
                self._emit(SendTo(event.peer, evidence))
        elif isinstance(event, PeerDown):
            self._early.forget(event.peer)
            self._exchange.on_peer_down(event.peer)
            self._inquiry_limit.forget(event.peer)

    def _learn_set(self, block_hash: Hash32, validators: ValidatorSet | None) -> None:
        if validators is not None and self._sets_change:
            self._sets[block_hash] = validators

    def triage(self, message: ConsensusMessage) -> Triage:
        """Whether a message or claim (``decode_claim``) is worth verifying. Cheap, without side effects."""
        if self._machine is None:
            return Triage(False, "not started")
        return triage_message(message, self._machine, self.evidence, self._past, self._survey, self._decided_ahead)

    def inspect(self) -> dict[str, object]:
        """State for RPC, in JSON types."""
        return {
            "engine": self.name,
            "validator": "0x" + self._me.hex() if self._me and self._me in self.validators else None,
            "watchOnly": self._watch_only or None,
            "lastDecidedMs": self._last_decided_wall_ms,
            **inspect_machine(self._machine, self.validators),
            "evidence": inspect_evidence(self.evidence.known),
        }

    # --- start -----------------------------------------------------------------------------------

    def _on_started(self, event: Started) -> None:
        self._watch_only = event.watch_only
        self._sets_change = event.validators is not None
        self.validators = (event.validators or self.validators).after(event.head, self._leader)
        if event.watch_only:
            self._emit(Note("watching only", {"why": event.watch_only}, "error"))
            self._me = None
        if event.new_log and self._me is not None:
            self._survey = HeightSurvey(self._me, self._next_random() ^ event.at.wall_ms, self.settings.first_height)
        machine = self._enter(event.head)
        for stored in event.evidence:
            self._restore_evidence(stored)
        try:
            machine.restore(signed_at(machine.height, event.records))
        except MalformedMessage as error:
            self._watch_only = f"consensus log: {error}"
            self._me = machine.me = None
            self._emit(Note("watching only", {"why": self._watch_only}, "error"))
        young = event.new_log or not (event.head.number or event.records)
        wait_ms = min(self.settings.block_time_ms, 1000) if young else self.settings.boot_wait_ms
        if not self.settings.on_demand or machine.signed:
            self._schedule_start(self._at.monotonic_ms + wait_ms)
        self._emit(SetTimer(_STATUS_TIMER, self._gossip_delay()))
        self._emit(SendTo(None, machine.status()))
        self._send_inquiry(None)

    def _enter(self, head: Header) -> RoundMachine:
        self._executing_ms.clear()
        self._start_is_due = False
        pending = (lambda: self.evidence.known.values()) if self._sets_change else None
        machine = RoundMachine(
            head,
            self.validators,
            self._allowed_voter(head.number + 1),
            self.settings.timeouts.lengthened(self._execution_ms),
            self.settings.timeouts.build_ms(self._execution_ms, alone=len(self.validators) == 1),
            self._emit,
            pending,
        )
        machine.at = self._at
        machine.set_is_new = self._set_is_new
        self._machine = machine
        return machine

    # --- heights ---------------------------------------------------------------------------------

    def _schedule_start(self, at_ms: int) -> None:
        self._start_ms = at_ms
        key = TimerKey("start", self.height)
        self._emit(SetTimer(key, max(0, at_ms - self._at.monotonic_ms)))

    def _until_start_ms(self) -> int:
        return self._start_ms - self._at.monotonic_ms

    def _plan_look(self, first: bool) -> None:
        after_ms = head_start.next_look_ms(self._until_start_ms(), first)
        if after_ms is not None and self.machine.may_propose_early:
            self._emit(SetTimer(TimerKey("look"), after_ms))

    def _start_height(self) -> None:
        machine = self.machine
        # a node that does not know yet whether it may vote would miss its turn as proposer
        self._start_is_due = self._awaits_standings()
        if not machine.started and not self._start_is_due:
            self._start_ms = min(self._start_ms, self._at.monotonic_ms)
            self._emit(CancelTimer(TimerKey("start", machine.height)))
            machine.start()

    def _advance(self) -> None:
        """Start the height if other validators have, and finish it, and those after it, once they are decided."""
        while True:
            machine = self.machine
            if machine.decision is not None:
                self._decide(machine.decision)
            elif not machine.started and self._others_have_started() and not self._awaits_standings():
                early = head_start.early_block(machine.candidates, machine.votes, self._until_start_ms())
                if early is not None:
                    machine.candidates.verdict(early)  # requests its execution
                    return
                self._start_height()
            else:
                return

    def _others_have_started(self) -> bool:
        # With blocks on demand no timer starts the height. If only one validator has work, it would wait for ever.
        return self.machine.wants_to_start() or (self.settings.on_demand and self.machine.votes.highest_round >= 0)

    def _decide(self, decided: Decided) -> None:
        machine = self.machine
        machine.cancel_timers()
        self._past[machine.height] = machine.votes
        self._past.pop(machine.height - PAST_HEIGHTS_MAX, None)
        if not machine.started:
            self._emit(CancelTimer(TimerKey("start", machine.height)))
        self._emit(Decide(decided.block, encode_seal(decided), decided.certificate.round, operations(decided.evidence)))
        for evidence in decided.evidence:
            self.evidence.add(evidence)
            fault = evidence.first
            facts = {"validator": fault.validator, "height": machine.height, "evidence_of": fault.height}
            self._emit(Note("validator removed by a block", facts, "warning"))
        after = self._sets.get(decided.block.hash, self.validators)
        self._set_is_new = after.validators != self.validators.validators
        self.validators = after.after(decided.block.header, self._leader)
        self._sets.clear()
        self.evidence.forget_below(machine.height + 1)
        self._execution_ms -= self._execution_ms // 8
        self._last_decided_wall_ms = self._at.wall_ms
        self._enter(decided.block.header)
        now_ms = self._at.monotonic_ms
        next_ms = max(now_ms, self._start_ms + self.settings.block_time_ms)
        if self._exchange.has_peer_above(self.height):
            # peers have decided this height already: wait for their block instead of proposing one
            next_ms = now_ms + self.settings.block_time_ms
        if not self.settings.on_demand:
            self._schedule_start(next_ms)
        self._deliver_early()

    def _deliver_early(self) -> None:
        height = self.height
        self._decided_ahead = {number: held for number, held in self._decided_ahead.items() if number >= height}
        held = self._decided_ahead.pop(height, None)
        for message in self._early.take(height):
            self.machine.on_message(message)
        if held is not None:
            self.machine.on_decided(held)

    # --- messages --------------------------------------------------------------------------------

    def _on_message(self, peer: bytes | None, message: ConsensusMessage) -> None:
        if isinstance(message, Statement):
            self._on_statement(peer, message)
        elif isinstance(message, Status):
            if peer is not None:
                self._out += self._exchange.on_status(peer, message, self.machine)
        elif isinstance(message, Evidence):
            self._keep_evidence(message)
        elif isinstance(message, Decided):
            self._on_decided(message)
        elif isinstance(message, Polka):
            if message.certificate.height == self.height and message.certificate.round <= self._round_max():
                self.machine.on_polka(message)
        elif isinstance(message, Proposal):
            self._on_statement(peer, message)
        elif isinstance(message, Inquiry) and peer is not None:
            self._on_inquiry(peer, message)
        elif isinstance(message, Standing):
            self._on_standing(message)

    def _on_statement(self, peer: bytes | None, message: Statement | Proposal) -> None:
        machine = self.machine
        ahead = message.height - machine.height
        if ahead == 0:
            if isinstance(message, Proposal):
                self._exchange.on_proposal(self._at.monotonic_ms, self._execution_ms)
            if peer is None:
                machine.on_own(message)
            elif message.round <= machine.round + ROUNDS_AHEAD_MAX:
                machine.on_message(message)
        elif 0 < ahead <= HEIGHTS_AHEAD_MAX and peer is not None:
            self._early.keep(peer, message)
        elif message.height in self._past and isinstance(message, Statement):
            evidence = self._past[message.height].add(message)
            if evidence is not None:
                self._keep_evidence(evidence)

    def _round_max(self) -> int:
        return self.machine.round + ROUNDS_AHEAD_MAX

    def _on_decided(self, decided: Decided) -> None:
        ahead = decided.block.number - self.height
        if ahead == 0:
            self.machine.on_decided(decided)
        elif 0 < ahead <= DECIDED_AHEAD_MAX and certificate_has_quorum(decided.certificate, self.validators):
            self._decided_ahead.setdefault(decided.block.number, replace(decided, block=decided.block.packed()))

    # --- voting with a new log -------------------------------------------------------------------

    def _allowed_voter(self, height: int) -> Address | None:
        """This node's address, or None if its key may have voted at this height before the log was lost."""
        if self._survey is not None and height:
            through = self._survey.silent_through(self.validators)
            if through is None or height <= through:
                return None
            self._survey = None
            self._emit(TrustLog())
        return self._me

    def _awaits_standings(self) -> bool:
        return self._survey is not None and self._survey.silent_through(self.validators) is None

    def _send_inquiry(self, peer: bytes | None) -> None:
        if self._survey is not None and self._survey.lacks_answers(self.validators):
            self._emit(SendTo(peer, self._survey.inquiry))

    def _on_inquiry(self, peer: bytes, inquiry: Inquiry) -> None:
        if self._me is None or not self._inquiry_limit.take(peer, self._at.monotonic_ms):
            return
        asker, keepers = inquiry.validator, (self.machine.votes, *self._past.values())
        heard = any(votes.has_voted(asker) for votes in keepers)
        self._emit(SignAndSend(peer, Standing(asker, inquiry.number, self.height, heard, self._me)))

    def _on_standing(self, answer: Standing) -> None:
        survey, machine = self._survey, self.machine
        if survey is None:
            return
        survey.hear(answer)
        through = survey.silent_through(self.validators)
        voter = self._allowed_voter(machine.height)
        if voter is not None:
            machine.me = voter if voter in self.validators else None
            machine.evaluate()
        elif through is not None and survey.is_news(through):
            facts = {"through": through, "why": "the consensus log is new but the network is not"}
            self._emit(Note("not voting yet", facts, "warning"))
        if self._start_is_due:
            self._start_height()

    def _keep_evidence(self, evidence: Evidence) -> None:
        kind = conviction(evidence.first, evidence.second)
        if kind:
            self._emit(RecordEvidence(evidence.first.validator, kind, evidence))

    def _restore_evidence(self, stored: bytes) -> None:
        try:
            evidence = decode(stored)
        except MalformedMessage as error:
            self._emit(Note("stored evidence is damaged", {"why": str(error)}, "warning"))
            return
        if isinstance(evidence, Evidence) and self.evidence.add(evidence):
            self._emit(Publish(evidence))

    # --- timers and effects ----------------------------------------------------------------------

    def _on_timer(self, key: TimerKey) -> None:
        if key == _STATUS_TIMER:
            is_resting = bool(self._past) and not self.machine.started and not self.settings.on_demand
            self._out += self._exchange.repeat_status(self.machine, is_resting)
            self._send_inquiry(None)
            self._emit(SetTimer(_STATUS_TIMER, self._gossip_delay()))
        elif key.kind == "look":
            self._emit(LookAtPool(head_start.TRANSACTIONS_MIN))
            self._plan_look(first=False)
        elif key.height != self.height:
            return
        elif key.kind == "start":
            self._start_height()
        else:
            self.machine.on_timer(key.kind, key.round)

    def _next_random(self) -> int:
        self._jitter = (self._jitter * 6364136223846793005 + 1442695040888963407) & (2**64 - 1)
        return self._jitter

    def _gossip_delay(self) -> int:
        spread = max(1, self.settings.gossip_ms // 4)
        return self.settings.gossip_ms - spread // 2 + (self._next_random() >> 33) % spread

    def _emit(self, effect: Effect) -> None:
        if type(effect) is ExecutePayload:
            self._executing_ms[effect.block.hash] = self._at.monotonic_ms
        elif type(effect) is BuildPayload:
            self._building_ms = self._at.monotonic_ms
            effect = replace(effect, bytes_max=self.settings.block_bytes_max(self.machine.round))
        elif type(effect) is RecordEvidence and isinstance(effect.evidence, Evidence):
            if self.evidence.add(effect.evidence):
                self._out.append(effect)
                self._out.append(Publish(effect.evidence))
            return
        self._out.append(effect)
