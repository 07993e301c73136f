"""The driver: passes messages, timers and results to the engine and carries out its effects.

    switch ─▶ decode, triage, check signatures ──▶ ┐                    ┌─▶ signer (durable) ─▶ switch
    timers ───────────────────────────────────────▶ ├─ inbox ─▶ engine ─┼─▶ chain: head, durable
    jobs (build, execute: off the loop) ──────────▶ ┘                   └─▶ jobs, timers

The driver handles one input after the other and performs its effects in order. Building and executing are jobs, whose
results return as inputs, so that votes are processed while a block executes. Signing writes to disk on the event loop:
a vote must not wait for a free thread, and no later effect may overtake it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

from evmesh.node.chain.head import ForkchoiceError
from evmesh.node.consensus.block_jobs import BlockJobs
from evmesh.node.consensus.decided_log import log_block
from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.engine import (
    BLOCK_TIMERS,
    BuildPayload,
    CancelTimer,
    Codec,
    ConsensusMessage,
    Decide,
    Draft,
    DropPayload,
    Effect,
    Engine,
    ExecutePayload,
    Forkchoice,
    Input,
    LookAtPool,
    MalformedMessage,
    MessageReceived,
    Moment,
    Note,
    PeerDown,
    PeerUp,
    Penalise,
    PoolHasSettled,
    PoolHasWork,
    Publish,
    RecordEvidence,
    SendDecided,
    SendStored,
    SendTo,
    SetTimer,
    SignAndPublish,
    SignAndSend,
    Started,
    StoreBlock,
    TimerFired,
    TimerKey,
    TrustLog,
    Unsigned,
)
from evmesh.node.consensus.evidence_store import EvidenceStore
from evmesh.node.consensus.journal import Journal
from evmesh.node.consensus.proposal_fields import decode_whole
from evmesh.node.consensus.proposer_settings import ProposerSettings
from evmesh.node.consensus.refusals import Refusals
from evmesh.node.consensus.sending import LARGE_TOPIC, SMALL_TOPIC, Sender
from evmesh.node.consensus.signer import RefusedToSign
from evmesh.node.consensus.summary import summary_of
from evmesh.node.consensus.validator_contract import ValidatorReader
from evmesh.node.p2p import scoring
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.verdict import ACCEPT, IGNORE, NOTED, REJECT, Verdict
from evmesh.node.p2p.wire import PAYLOAD_BYTES_MAX
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.turn import Turn
from evmesh.node.runtime.wakeup import Wakeup
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Block, Header

SMALL_BYTES_MAX: Final = 512
DECODE_ASIDE_BYTES: Final = 256 * 1024
"""Longer messages are decoded in a worker thread."""
MUTED_A_POINT: Final = 32
"""A peer loses score after so many messages of muted peers."""
INBOX_MAX: Final = 4096
"""Messages of peers that wait for the engine. Further ones are ignored; peers may send them again."""


class MessageSigner(Protocol):
    """Signs with the validator keys (node/consensus/signer.py)."""

    def sign(self, draft: Draft, proof: ConsensusMessage | None) -> ConsensusMessage:
        """Sign a message and record it durably. Raises RefusedToSign, or OSError if the disk fails."""
        ...

    def sign_unrecorded(self, message: Unsigned) -> ConsensusMessage:
        """Sign a message that is not a vote, without recording it. Raises RefusedToSign."""
        ...

    def decided(self, height: int) -> None:
        """Called when all blocks up to ``height`` are final."""
        ...


class ConsensusDriver:
    """Runs an engine. ``signer`` and ``journal`` are None for a node without validator keys."""

    def __init__(
        self,
        engine: Engine,
        codec: Codec,
        chain: ChainDoor,
        pool: TxPool,
        switch: Switch | None,
        runtime: Runtime,
        log: Log,
        signer: MessageSigner | None = None,
        journal: Journal | None = None,
        proposer: ProposerSettings | None = None,
        validators: ValidatorReader | None = None,
        evidence: EvidenceStore | None = None,
    ) -> None:
        """``validators``: reads the validator set from the state, for engines whose set can change."""
        self.engine = engine
        self.on_peer_height: Callable[[NodeId, int], None] = lambda peer, height: None
        """Called with the height that a peer reports in its status. Sync uses it."""
        self.on_decided: Callable[[Header], None] = lambda header: None
        self.log_decided: Callable[[Block, int], None] = partial(log_block, log)
        """Called with each decided block and its round."""
        self.sender = Sender(codec, chain, switch)
        self.block_jobs = BlockJobs(chain, pool, runtime.clock, self._now, proposer or ProposerSettings(), validators)
        self.syncing: Callable[[], dict[str, int] | None] = lambda: None
        """The progress of the sync ("from", "to" block numbers) for ``inspect``, or None."""
        self.block_due_ms = 0
        """When the next block is due, on the monotonic clock. In the past if the engine has not said so yet."""
        self._codec = codec
        self._chain = chain
        self._pool = pool
        self._switch = switch
        self._runtime = runtime
        self._log = log
        self._signer = signer
        self._journal = journal
        self._evidence = evidence
        self._own: deque[Input] = deque()
        self._urgent: deque[Input] = deque()
        self._heard: deque[Input] = deque()
        self._wake = Wakeup()
        self._timers: dict[TimerKey, asyncio.TimerHandle] = {}
        self._jobs: deque[Callable[[], Awaitable[Input]]] = deque()
        self._job_waits = Wakeup()
        self._work_reported = self._work_is_new = False  # new: since the last decision
        self._pool_revision = -1  # at the last LookAtPool
        self._seconds_ahead = 0
        """By how much users have moved the clock of a development chain forward."""
        self._refusals = Refusals()
        if switch is not None:
            switch.gossip.subscribe(LARGE_TOPIC, self._judge, self._judge_at_once)
            small = partial(self._judge, small=True), partial(self._judge_at_once, small=True)
            switch.gossip.subscribe(SMALL_TOPIC, *small)
            switch.on_peer_up(lambda peer: self._hear(PeerUp(self._now(), peer)))
            switch.on_peer_down(lambda peer: self._hear(PeerDown(self._now(), peer)))

    # --- main loop -------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled. An exception means a bug or a failing disk: the node must stop."""
        self._seconds_ahead = self._chain.seconds_ahead(self._chain.head)
        self._urgent.appendleft(self._started())  # the engine ignores inputs before this one
        turn = Turn(self._runtime.clock)
        try:
            async with TaskScope("consensus") as scope:
                scope.spawn(self._run_jobs(), "jobs")
                while True:
                    waiting = self._own or self._urgent or self._heard
                    if not waiting:
                        await self._wake.wait()
                        continue
                    turn.begin_item()
                    for effect in self.engine.handle(waiting.popleft()):
                        await self._perform(effect)
                    if self._heard and turn.is_over():
                        await asyncio.sleep(0)
        finally:
            for handle in self._timers.values():
                handle.cancel()
            self._timers.clear()

    def _started(self) -> Started:
        journal, chain = self._journal, self._chain
        known = ((), True, "") if journal is None else (journal.take_records(), journal.is_new, journal.damage)
        blocks = tuple(chain.above_finalized())
        validators = self.block_jobs.validators_after(chain.head)
        evidence = self._evidence.encoded if self._evidence else ()
        return Started(self._now(), chain.head, *known, chain.finalized, blocks, validators, evidence)

    def _put(self, event: Input) -> None:
        # needs no limit: these inputs come only from timers, jobs and sync
        self._urgent.append(event)
        self._wake.ring()

    def _hear(self, event: MessageReceived | PeerUp | PeerDown) -> None:
        # one queue for all three: if PeerDown overtook a peer's status, the engine would never forget that peer
        self._heard.append(event)
        self._wake.ring()

    def _now(self) -> Moment:
        clock = self._runtime.clock
        return Moment(clock.monotonic_ms(), clock.now_ms() + 1000 * self._seconds_ahead)

    async def _run_jobs(self) -> None:
        while True:
            if self._jobs:
                self._put(await self._jobs.popleft()())
            else:
                await self._job_waits.wait()

    def _later(self, job: Callable[[], Awaitable[Input]]) -> None:
        self._jobs.append(job)
        self._job_waits.ring()

    def pool_has_work(self, new: bool = True) -> None:
        """Tell the engine that something waits to be decided. Cheap, so that it may be called often."""
        self._work_is_new |= new
        if not self._work_reported:
            self._work_reported = True
            self._put(PoolHasWork(self._now()))

    def inspect(self) -> dict[str, object]:
        """State for RPC, in JSON types."""
        return {**self.engine.inspect(), **self._own_state()}

    def summary(self) -> dict[str, object]:
        """As ``inspect``, without the unfinalized blocks."""
        return {**summary_of(self.engine), **self._own_state()}

    def _own_state(self) -> dict[str, object]:
        return {
            "syncing": self.syncing(),
            "waitingMessages": len(self._heard),
            "refusedMessages": dict(self._refusals.counts),
        }

    # --- messages from peers ---------------------------------------------------------------------

    def judge_hollow(self, peer: NodeId, payload: bytes, then: Callable[[ConsensusMessage], Verdict]) -> Verdict:
        """Check a message whose block lacks its transactions. If it is wanted and valid, ``then`` gets it."""
        return self._judge_at_once(peer, payload, then=then) or IGNORE("too large without its transactions")

    def has_valid_size(self, payload: bytes) -> bool:
        """Whether a completed message is within the size limits for whole ones. The codec knows those of its engine."""
        try:
            self._codec.claim(payload)
        except MalformedMessage:
            return False
        return len(payload) <= PAYLOAD_BYTES_MAX

    async def _judge(self, peer: NodeId, payload: bytes, small: bool = False) -> Verdict:
        verdict = self._judge_at_once(peer, payload, small)
        if verdict is None:
            try:
                # this takes as long in a worker thread, but the event loop stays free
                decoded = await self._runtime.workers.run(decode_whole, self._codec, payload)
            except MalformedMessage as error:
                return self._refuse(peer, payload, "malformed", str(error))
            verdict = self._judge_at_once(peer, payload, small, decoded)
        assert verdict is not None
        return verdict

    def _judge_at_once(
        self,
        peer: NodeId,
        payload: bytes,
        small: bool = False,
        decoded: ConsensusMessage | None = None,
        then: Callable[[ConsensusMessage], Verdict] | None = None,
    ) -> Verdict | None:
        """Check a message, cheapest checks first: its signed part, triage, signatures; its block is decoded last.

        A ``small`` message has no room for a block, so its signed part is all of it. None if the block is large and not
        ``decoded`` yet. ``then`` gets the checked message instead of the engine.
        """
        at = self._now()
        if small and len(payload) > SMALL_BYTES_MAX:
            return self._refuse(peer, payload, "malformed", f"{len(payload)} bytes are no vote")
        if self._refusals.is_muted(peer, at.monotonic_ms):
            self._refusals.count("muted")
            if self._switch is not None and self._refusals.counts["muted"] % MUTED_A_POINT == 0:
                self._switch.penalise(peer, scoring.FLOODED, "goes on after too many lies")
            return IGNORE("its sender has recently sent too many invalid messages")
        try:
            claim = self._codec.claim(payload)
            triage = self.engine.triage(claim)
            if not triage.wanted:
                if triage.hostile:
                    return self._refuse(peer, payload, "hostile", triage.why)
                self._refusals.count("unwanted")
                return IGNORE(triage.why)
            if len(self._heard) >= INBOX_MAX:
                self._refusals.count("busy")
                return IGNORE("the consensus inbox is full")
            self._codec.check(claim)
            message = claim
            if not small:
                if decoded is None and len(payload) > DECODE_ASIDE_BYTES:
                    return None
                message = decoded or (self._codec.decode(payload) if then else decode_whole(self._codec, payload))
                self._codec.check(message)
        except MalformedMessage as error:
            return self._refuse(peer, payload, "malformed", str(error))
        if then is not None:
            has_block = self._codec.is_large(message)
            return then(message) if has_block else self._refuse(peer, payload, "malformed", "it has no block")
        height = self._codec.height_of(message)
        if height is not None:
            self.on_peer_height(peer, height)
        self._hear(MessageReceived(at if small else self._now(), peer, message))
        return NOTED if triage.only_here else ACCEPT

    def _refuse(self, peer: NodeId, payload: bytes, kind: str, why: str) -> Verdict:
        self._refusals.count(kind)
        self._refusals.strike(peer, self._runtime.clock.monotonic_ms(), len(payload))
        self._log.debug("consensus message refused", peer=peer, why=why)
        return REJECT(why)

    def on_synced_block(self, peer: NodeId, message: ConsensusMessage) -> None:
        """Pass on a message with a block that came in another way, and whose signatures are checked."""
        self._put(MessageReceived(self._now(), peer, message))

    # --- effects ---------------------------------------------------------------------------------

    async def _perform(self, effect: Effect) -> None:
        match effect:
            case SignAndPublish():
                self._sign_and_publish(effect)
            case SignAndSend(peer, message):
                if self._signer is not None:
                    with suppress(RefusedToSign):
                        self.sender.send(peer, self._signer.sign_unrecorded(message))
            case TrustLog():
                if self._journal is not None:
                    self._journal.trust()
            case Publish(message):
                self.sender.publish(message)
            case SendTo(peer, message):
                self.sender.send(peer, message)
            case SendDecided():
                self.sender.send_decided(effect)
            case SendStored():
                self.sender.send_stored(effect)
            case SetTimer(key, after_ms):
                self._set_timer(key, after_ms)
            case CancelTimer(key):
                handle = self._timers.pop(key, None)
                if handle is not None:
                    handle.cancel()
            case ExecutePayload():
                self._later(lambda: self.block_jobs.execute(effect))
            case BuildPayload():
                self._later(lambda: self._build(effect))
            case DropPayload(block_hash):
                self._chain.drop_payload(block_hash)
            case LookAtPool(transactions_min):
                before, self._pool_revision = self._pool_revision, self._pool.revision
                if before == self._pool_revision and self._pool.status()[0] >= transactions_min:
                    self._put(PoolHasSettled(self._now()))
            case Decide():
                await self._decide(effect)
            case StoreBlock(block, seal):
                await self._chain.store_block(block.hash, seal)
            case Forkchoice():
                await self._move_marks(effect)
            case Penalise(peer, points, why):
                if self._switch is not None:
                    self._switch.penalise(NodeId(peer), -abs(points), why)
            case RecordEvidence(validator, kind, evidence):
                if self._evidence is not None:
                    self._evidence.add(evidence.encode())
                self._log.warning("validator convicted", validator=validator, kind=kind)
            case Note(event, facts, level):
                getattr(self._log, level)(event, **facts)

    def _sign_and_publish(self, effect: SignAndPublish) -> None:
        if self._signer is None:
            return
        try:
            message = self._signer.sign(effect.draft, effect.proof)
        except RefusedToSign as refusal:
            self._log.warning("not signed", slot=effect.draft.slot, why=str(refusal))
            return
        height, round_number, kind = effect.draft.slot
        self._log.debug("signed", slot=f"{height}/{round_number}/{kind:d}")
        self.sender.publish(message)
        self._own.append(MessageReceived(self._now(), None, message))

    def _set_timer(self, key: TimerKey, after_ms: int) -> None:
        earlier = self._timers.pop(key, None)
        if earlier is not None:
            earlier.cancel()
        if key.kind in BLOCK_TIMERS:
            self.block_due_ms = self._runtime.clock.monotonic_ms() + after_ms
        self._timers[key] = asyncio.get_running_loop().call_later(after_ms / 1000, self._fire, key)

    def _fire(self, key: TimerKey) -> None:
        self._timers.pop(key, None)
        self._put(TimerFired(self._now(), key))

    async def _build(self, effect: BuildPayload) -> Input:
        self._work_reported = False
        return await self.block_jobs.build(effect)

    async def _move_marks(self, effect: Forkchoice) -> None:
        chain, head, finalized = self._chain, self._chain.head, self._chain.finalized
        await chain.forkchoice_updated(effect.head, effect.safe, effect.finalized, effect.seals)
        if chain.head.hash != head.hash:
            header = chain.head
            self._log.info("head moved", height=header.number, hash=header.hash, state_root=header.state_root)
        if chain.finalized.hash != finalized.hash:
            header = chain.finalized
            if self._signer is not None:
                self._signer.decided(header.number)
            self._log.info("block finalized", height=header.number, hash=header.hash)

    async def _decide(self, effect: Decide) -> None:
        header, block_hash = effect.block.header, effect.block.hash
        if self._switch is not None:
            await asyncio.sleep(0)  # the votes before it leave first, because other nodes may wait for them
        seals = {block_hash: effect.seal}
        try:
            await self._chain.forkchoice_updated(block_hash, block_hash, block_hash, seals)
        except ForkchoiceError:
            # The engine remembers that the block is valid, but the chain keeps only the latest rounds' results.
            await self._chain.new_payload(effect.block, effect.operations)
            await self._chain.forkchoice_updated(block_hash, block_hash, block_hash, seals)
        self._seconds_ahead = self._chain.seconds_ahead(self._chain.head)
        if self._signer is not None:
            self._signer.decided(header.number)
        self.log_decided(effect.block, effect.round)
        self.on_decided(header)
        # after an empty block, only work that came meanwhile is worth another one
        hopeful = bool(effect.block.transactions) or self._work_is_new
        self._work_reported = self._work_is_new = False
        # a queued PoolHasWork may be about what this block has just decided; the next line looks again
        self._urgent = deque(event for event in self._urgent if not isinstance(event, PoolHasWork))
        candidates = self.block_jobs.candidates(header, header.timestamp + 1) if hopeful else ()
        if self._chain.wants_block(any(True for _ in candidates)):
            self.pool_has_work(new=False)
