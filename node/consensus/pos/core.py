"""The pos engine: slots, validator duties, block import, head and finality.

    start of a slot ─▶ count waiting votes ─▶ choose the head ─▶ the proposer builds, signs and publishes a block
    a third of the slot is over, or its block has been executed ─▶ the committee attests
    block received ─▶ check ─▶ execute ─▶ insert into the tree ─▶ choose the head ─▶ blocks that waited for this one

Only executed and valid blocks enter the tree.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from evmesh.node.consensus.engine import (
    BuildPayload,
    ConsensusMessage,
    DropPayload,
    Effect,
    ExecutePayload,
    Forkchoice,
    Input,
    MalformedMessage,
    MessageReceived,
    Moment,
    Note,
    PayloadBuilt,
    PayloadStatus,
    PeerDown,
    PeerUp,
    Publish,
    RecordEvidence,
    SendTo,
    SetTimer,
    SignAndPublish,
    Started,
    StoreBlock,
    TimerFired,
    TimerKey,
    Triage,
)
from evmesh.node.consensus.pos.block_tree import BlockTree
from evmesh.node.consensus.pos.exchange import Exchange, Executing, Refusal, WaitingBlocks, is_executing
from evmesh.node.consensus.pos.fork_choice import Refused
from evmesh.node.consensus.pos.inspection import inspect_blocks, inspect_refusals, inspect_settings, inspect_tree
from evmesh.node.consensus.pos.messages import (
    Attestation,
    Body,
    GetBlocksByRange,
    GetBlocksByRoot,
    SignedBlock,
    Slashing,
    Status,
    conviction,
)
from evmesh.node.consensus.pos.rules import PosRules
from evmesh.node.consensus.pos.seals import decode_seal, encode_seal, state_after
from evmesh.node.consensus.pos.signing_delay import SigningDelay, may_lack_votes
from evmesh.node.consensus.pos.slot_clock import BUILD_SHARE, SlotClock, due_ms
from evmesh.node.consensus.pos.state import InvalidTransition
from evmesh.node.consensus.pos.statement_pool import EPOCHS_KEPT, StatementPool
from evmesh.node.consensus.pos.triage import SLOTS_AHEAD_MAX, triage_message, triage_vote, why_unwanted
from evmesh.node.consensus.proposal_fields import prev_randao
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Block

EXECUTING_MAX: Final = 64
TREE_MAX: Final = 8192
"""The maximum number of blocks on side branches. When it is reached, the node only adds children of its head."""
INVALID_MAX: Final = 512
UNCOUNTED_MAX: Final = 4096


class PosEngine:
    """Simplified Gasper. ``keys``: the addresses of this node's validators; none for a follower."""

    name = "pos"

    def __init__(self, rules: PosRules, keys: Sequence[Address] = ()) -> None:
        self.rules = rules
        self.keys: tuple[Address, ...] = tuple(key for key in keys if key in rules.validators)
        self.watch_only = ""
        self.pool = StatementPool()
        self.marks: tuple[Hash32, Hash32, Hash32] | None = None
        """Head, safe and finalized hash of the last Forkchoice effect."""
        self.waiting = WaitingBlocks()
        self._tree: BlockTree | None = None
        self._exchange: Exchange | None = None
        self._out: list[Effect] = []
        self._at = Moment(0, 0)
        self.clock = SlotClock(rules, alone=len(self.keys) == len(rules.validators))
        self._duty_slot = -1
        self._attested_slot = -1
        self._warned_slot = -1
        self._delay = SigningDelay()
        self._building: dict[int, Body] = {}
        self._built: dict[bytes, int] = {}
        self._executing: dict[bytes, Executing] = {}
        self._invalid: dict[bytes, Refusal] = {}
        self._uncounted: list[Attestation] = []

    # --- Engine ----------------------------------------------------------------------------------

    @property
    def height(self) -> int:
        """The number of the block after the head."""
        return self.tree.head().header.number + 1 if self._tree else 0

    @property
    def tree(self) -> BlockTree:
        """The unfinalized blocks. Only available after Started."""
        assert self._tree is not None, "the first input is Started"
        return self._tree

    @property
    def exchange(self) -> Exchange:
        """Requests and answers. Only available after Started."""
        assert self._exchange is not None, "the first input is Started"
        return self._exchange

    def handle(self, event: Input) -> list[Effect]:
        """Process an input and return its effects."""
        self._out = []
        self._at = self.clock.read(event.at)
        if isinstance(event, Started):
            self._on_started(event)
        elif self._tree is not None:
            if self.clock.current_slot(self._at) + SLOTS_AHEAD_MAX < self._tree.store.slot:
                self._correct_clock(self._tree)
            self._dispatch(event)
        return self._out

    def _dispatch(self, event: Input) -> None:
        if isinstance(event, TimerFired):
            self._on_timer(event.key)
        elif isinstance(event, MessageReceived):
            self._on_message(event.peer, event.message)
        elif isinstance(event, PayloadStatus):
            self._on_executed(event)
        elif isinstance(event, PayloadBuilt):
            self._on_built(event)
        elif isinstance(event, PeerUp):
            self._emit(SendTo(event.peer, self._status()))
        elif isinstance(event, PeerDown):
            self.clock.forget(event.peer)
            self.exchange.on_peer_down(event.peer)

    def triage(self, message: ConsensusMessage) -> Triage:
        """Whether a message or claim is worth verifying. Cheap, without side effects."""
        if self._tree is None:
            return Triage(False, "not started")
        known = partial(why_unwanted, self._tree, self.pool, self._executing, self.waiting, self._invalid)
        return triage_message(message, self._tree, self.pool, known)

    def progress(self) -> dict[str, int] | None:
        """The progress of a sync as block numbers ("from", "to"); None if there is none."""
        return self.exchange.ranges.progress if self._tree is not None else None

    def inspect(self) -> dict[str, object]:
        """State for RPC, in JSON types."""
        return self.summary() | ({} if self._tree is None else {"tree": inspect_blocks(self._tree)})

    def summary(self) -> dict[str, object]:
        """As ``inspect``, without the unfinalized blocks."""
        shown = inspect_settings(self.rules, self.keys, self.watch_only)
        if self._tree is not None:
            shown |= inspect_tree(self._tree, self.pool, self.clock, self._at.wall_ms)
            shown |= {"executing": len(self._executing), "waitingBlocks": len(self.waiting)}
            shown |= {"waitingVotes": len(self._uncounted), "refusedBlocks": inspect_refusals(self.tree, self._invalid)}
        return shown

    # --- start -----------------------------------------------------------------------------------

    def _on_started(self, event: Started) -> None:
        anchor = event.finalized or (event.blocks[0][0].header if event.blocks else event.head)
        try:
            state = state_after(anchor, event.blocks, self.rules.genesis_hash)
        except (MalformedMessage, IndexError) as error:
            self.watch_only = f"the finalized block's seal cannot be read: {error}"
            self._emit(Note("cannot start", {"why": self.watch_only}, "error"))
            return
        if event.watch_only:
            self.watch_only, self.keys = event.watch_only, ()
            self._emit(Note("watching only", {"why": event.watch_only}, "error"))
        slot = self.rules.slot_at(self._at.wall_ms)
        if may_lack_votes(event, self.keys):
            self._delay = SigningDelay(self.rules.epoch(slot), alone=len(self.keys) == len(self.rules.validators))
            if self._delay.from_epoch:
                self._emit(Note("new log: signing later", {"from_epoch": self._delay.from_epoch}, "warning"))
        self._tree = BlockTree(self.rules, anchor, state, slot)
        self._exchange = Exchange(self._tree, self.pool, self._executing)
        for block, seal in event.blocks:
            if block.hash not in self._tree:
                self._replay(block, seal)
        for slashing in self.pool.restored(event.evidence):
            self._on_evidence(slashing)
        self._tree.tick(slot)
        self._move_marks()
        self._duty_slot = self._attested_slot = slot if self._past_attesting(slot) else slot - 1
        self._set_slot_timers(slot)
        self._emit(SendTo(None, self._status()))

    def _replay(self, block: Block, seal: bytes) -> None:
        try:
            signed, _ = decode_seal(block, seal)
            self.tree.insert(signed, self.tree.check(signed), timely=False)
        except (MalformedMessage, InvalidTransition, Refused) as error:
            self._emit(Note("stored block left out", {"hash": block.hash, "why": str(error)}, "warning"))
            return
        self._collect_statements(signed)

    # --- time ------------------------------------------------------------------------------------

    def _past_attesting(self, slot: int) -> bool:
        return self._at.wall_ms >= due_ms(self.rules, slot)

    def _set_slot_timers(self, slot: int) -> None:
        next_ms = self.rules.start_ms(slot + 1) - self._at.wall_ms
        # never wait longer than a slot, even before genesis, because the clock may be changed
        self._emit(SetTimer(TimerKey("slot"), min(max(1, next_ms), self.rules.slot_ms)))
        if slot > self._attested_slot:
            self._emit(SetTimer(TimerKey("attest"), max(1, due_ms(self.rules, slot) - self._at.wall_ms)))

    def _correct_clock(self, tree: BlockTree) -> None:
        """The clock was ahead and has been corrected: return to the right slot."""
        slot = self.rules.slot_at(self._at.wall_ms)
        self._emit(Note("clock set back", {"slots": tree.store.slot - slot}, "warning"))
        tree.store.slot = self._duty_slot = self._attested_slot = slot
        self._exchange = Exchange(tree, self.pool, self._executing)
        self._set_slot_timers(slot)

    def _status(self) -> Status:
        return replace(self.exchange.status(), at_slot=self.clock.own_slot(self._at))

    def _on_timer(self, key: TimerKey) -> None:
        slot = self.rules.slot_at(self._at.wall_ms)
        if key.kind == "slot":
            if slot > self._duty_slot:
                self._begin_slot(slot)
            self._set_slot_timers(slot)
        elif key.kind == "attest" and slot > self._attested_slot:
            latest_ms = due_ms(self.rules, slot, waits=True)
            if not self._past_attesting(slot):
                self._set_slot_timers(slot)
            elif self._at.wall_ms < latest_ms and is_executing(self._executing.values(), slot):
                self._emit(SetTimer(key, latest_ms - self._at.wall_ms))  # _insert attests when the block is executed
            else:
                self._attest(slot)

    def _begin_slot(self, slot: int) -> None:
        """Count the waiting votes before choosing the head, or the proposer may build on a losing branch."""
        self._duty_slot = slot
        self._catch_up_clock(slot)
        self._move_marks()
        self._propose(slot)
        self._emit(SendTo(None, self._status()))

    def _catch_up_clock(self, slot: int) -> None:
        epoch = self.tree.store.epoch
        self.tree.tick(slot)
        if self.tree.store.epoch > epoch:
            self.pool.forget_before(self.tree.store.epoch)
        self._count_waiting()
        for signed, peer in self.waiting.begun(slot, self.tree):
            self._check_block(signed, peer)
        self._building = {request: body for request, body in self._building.items() if request >= slot}
        self._built = {root: at_slot for root, at_slot in self._built.items() if at_slot + 2 > slot}

    # --- duties ----------------------------------------------------------------------------------

    def _may_act(self, slot: int) -> bool:
        epoch = self.rules.epoch(slot)
        may = bool(self.keys) and epoch >= self._delay.from_epoch and not self.exchange.ranges.catching_up
        return may and (self.pool.has_others(self.keys, epoch) or not self.clock.is_contradicted(self._at))

    def _propose(self, slot: int) -> None:
        if slot == 0 or not self._may_act(slot):
            return
        head = self.tree.head()
        state = self.tree.state_at(head.header.hash, slot)
        index = self.tree.transition.duties(state, self.rules.epoch(slot)).proposer(slot)
        proposer = self.rules.validators.addresses[index]
        if proposer not in self.keys or state.slashed >> index & 1 or head.state.slot >= slot:
            return
        epoch = self.rules.epoch(slot)
        votes = [vote for target in (epoch, epoch - 1) for vote in self.pool.votes(target).values()]
        attestations, slashings = self.tree.transition.packed(state, votes, self.pool.evidence.values())
        self._building[slot] = body = Body(slot, proposer, attestations, slashings)
        self._emit(
            BuildPayload(
                slot,
                head.header.hash,
                head.header.number + 1,
                self.rules.timestamp(slot),
                prev_randao(head.header.hash),
                body.root,
                self.rules.slot_ms // BUILD_SHARE,
                slot_number=slot,
                bytes_max=self.tree.block_bytes_max(head, slot),
            )
        )

    def _on_built(self, event: PayloadBuilt) -> None:
        body = self._building.pop(event.request, None)
        if event.block is None:
            self._emit(Note("building failed", {"slot": event.request, "why": event.problem}, "warning"))
        elif body is None or self.rules.slot_at(self._at.wall_ms) != body.at_slot:
            self._emit(Note("built too late", {"slot": event.request}, "warning"))
            if event.block.hash not in self._executing:  # a node with the same key may have proposed the same block
                self._emit(DropPayload(event.block.hash))
        else:
            self._built[event.block.hash] = body.at_slot
            self._emit(SignAndPublish(SignedBlock(event.block, body)))

    def _attest(self, slot: int) -> None:
        self._attested_slot = slot
        if slot == 0 or not self._may_act(slot):
            return
        self._catch_up_clock(slot)
        head = self.tree.store.head()
        committee = self.tree.duties(head, self.rules.epoch(slot)).committee(slot)
        vote = self.tree.vote(head, slot)
        for index in committee if self._delay.allows_vote(vote, self.pool) else ():
            validator = self.rules.validators.addresses[index]
            if validator in self.keys:
                self._emit(SignAndPublish(replace(vote, validator=validator)))

    # --- messages --------------------------------------------------------------------------------

    def _on_message(self, peer: bytes | None, message: ConsensusMessage) -> None:
        if isinstance(message, SignedBlock):
            self._on_evidence(self.pool.add_header(message.header))
            self._check_block(message, peer)
        elif isinstance(message, Attestation):
            self._on_attestation(peer, message)
        elif isinstance(message, Slashing):
            if self.pool.add_evidence(message):
                self._on_evidence(message, publish=False)
        elif peer is None:
            return
        elif isinstance(message, Status):
            self._delay.hear(message)
            self.clock.hear(peer, message.at_slot, self._at)
            self._emit(*self.exchange.on_status(peer, message, self.waiting))
        elif isinstance(message, GetBlocksByRoot):
            self._emit(*self.exchange.on_by_root(peer, message))
        elif isinstance(message, GetBlocksByRange):
            self._emit(*self.exchange.on_by_range(peer, message))

    def _on_evidence(self, slashing: Slashing | None, publish: bool = True) -> None:
        """Store and publish new evidence. The votes of a double voter no longer count."""
        if slashing is None:
            return
        if isinstance(slashing.first, Attestation):
            self.tree.discard(slashing.validator)
        self._emit(RecordEvidence(slashing.validator, conviction(slashing), slashing))
        if publish:
            self._emit(Publish(slashing))

    def _on_attestation(self, peer: bytes | None, vote: Attestation) -> None:
        if not triage_vote(vote, self.tree, self.pool).wanted:
            return
        self._on_evidence(self.pool.add_vote(vote))
        self._count(vote)
        if vote.head not in self.tree:
            self._emit(*self.exchange.ask_for(self.waiting.oldest_missing(vote.head), peer, tip=True))

    def _count(self, vote: Attestation) -> None:
        try:
            self.tree.count(vote)
        except Refused as refusal:
            if refusal.early and not self.tree.store.is_old(vote.target.epoch):
                self._uncounted.append(vote)
                del self._uncounted[:-UNCOUNTED_MAX]

    def _count_waiting(self) -> None:
        waiting, self._uncounted = self._uncounted, []
        for vote in waiting:
            self._count(vote)

    def _collect_statements(self, signed: SignedBlock) -> None:
        """Add the votes and evidence of a block to the pool."""
        self.pool.add_header(signed.header)
        for slashing in signed.body.slashings:
            if self.pool.add_evidence(slashing):
                self._on_evidence(slashing, publish=False)
        for vote in signed.body.attestations:
            if vote.target.epoch + EPOCHS_KEPT >= self.tree.store.epoch:
                self._on_evidence(self.pool.add_vote(vote))

    # --- blocks ----------------------------------------------------------------------------------

    def _check_block(self, signed: SignedBlock, peer: bytes | None) -> None:
        """Check a block by the consensus rules and request its execution, or let it wait for its parent or slot."""
        root, parent = signed.block.hash, signed.block.header.parent_hash
        if root in self.tree or root in self._executing or root in self._invalid:
            return
        slot = self.rules.slot_at(self._at.wall_ms)
        if slot > self.tree.store.slot:
            # the block arrived before the timer of its slot
            self._begin_slot(slot)
            self._set_slot_timers(slot)
        if signed.at_slot > slot + SLOTS_AHEAD_MAX or (parent in self._invalid):
            return
        if parent not in self.tree or signed.at_slot > slot or len(self._executing) >= EXECUTING_MAX:
            self.waiting.add(signed, peer)
            if parent not in self.tree:
                self._emit(*self.exchange.on_unknown_parent(signed, peer, self.waiting))
            return
        if self.tree.excludes_child_of(parent):
            return  # not invalid, but the chain may have pruned its parent's state
        if not self.tree.has_room_after(parent, TREE_MAX):
            if self._warned_slot != slot:
                self._warned_slot = slot
                self._emit(Note("no room for another branch", {"side_blocks": TREE_MAX}, "warning"))
            return
        try:
            state = self.tree.check(signed)
        except (InvalidTransition, Refused) as problem:
            self._refuse(signed, str(problem))
            return
        timely = signed.at_slot == slot and not self._past_attesting(slot)
        held = Executing(signed, state, timely)
        if root in self._built and peer is None:
            self._insert(held)
        else:
            self._executing[root] = held
            self._emit(ExecutePayload(signed.block))

    def _refuse(self, signed: SignedBlock, why: str) -> None:
        block = signed.block
        self._invalid[block.hash] = Refusal(block.number, block.header.parent_hash, why)
        if len(self._invalid) > INVALID_MAX:
            del self._invalid[next(iter(self._invalid))]
        # do not penalise the peer: nodes forward blocks before they execute them
        self._emit(Note("block refused", {"hash": block.hash, "proposer": signed.validator, "why": why}, "warning"))

    def _on_executed(self, event: PayloadStatus) -> None:
        if (held := self._executing.pop(event.block_hash, None)) is None:
            return
        if event.valid:
            self._insert(held)
        else:
            self._refuse(held.signed, event.reason)
            self.waiting.children_of(event.block_hash)

    def _insert(self, held: Executing) -> None:
        signed, root = held.signed, held.signed.block.hash
        slot = self.rules.slot_at(self._at.wall_ms)
        self.tree.tick(slot)
        # no proposer boost if the block's execution ended in a later slot
        timely = held.timely and signed.at_slot == self.tree.store.slot
        try:
            self.tree.insert(signed, held.state, timely)
        except Refused as refusal:
            self._emit(Note("block left out", {"hash": root, "why": str(refusal)}))
            return
        self._emit(StoreBlock(signed.block, encode_seal(signed, held.state)))
        self._collect_statements(signed)
        self._count_waiting()
        self._move_marks()
        if signed.at_slot == slot and slot > self._attested_slot:
            self._attest(slot)
        self._emit(*self.exchange.ranges.on_imported(signed.block.number, signed.at_slot, signed.encode))
        for child, peer in self.waiting.children_of(root):
            self._check_block(child, peer)

    def _move_marks(self) -> None:
        """Send the head, safe and finalized block to the chain, and drop branches that finality excludes."""
        store = self.tree.store
        head, justified = store.head(), store.finality.justified.root
        finalized = self.tree.newest_final(head)
        if not store.is_ancestor(finalized, head):
            # the next epoch excludes this branch; if it does not, more than a third of the weight is faulty
            self._emit(Note("head is not on the finalized chain", {"head": head, "finalized": finalized}, "warning"))
            return
        safe = justified if store.is_ancestor(finalized, justified) else finalized
        marks = (Hash32(head), Hash32(safe), Hash32(finalized))
        if marks == self.marks:
            return
        self.tree.on_head_moved(self.marks[0] if self.marks else head, head)
        self.marks = marks
        self.tree.reported_final = finalized
        self._emit(Forkchoice(*marks))
        if self.tree.prune():
            self.waiting.forget_through(self.tree.finalized().state.slot)

    def _emit(self, *effects: Effect) -> None:
        self._out.extend(effects)
