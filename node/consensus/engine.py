"""The protocol between an engine and its driver: the engine gets inputs and returns effects.

An engine is a deterministic state machine: the same inputs give the same effects, byte for byte. So it has no access to
clocks, files, sockets, random numbers or keys, and never iterates over a set. The driver performs the effects in list
order. Their results (a built payload, an execution result, the engine's own signed vote) return as later inputs. The
node may crash between any two effects.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import Final, Protocol, TypeAlias

from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.operations import Operation


@frozen
class Moment:
    """The time of an input on both clocks (see runtime/clock.py)."""

    monotonic_ms: int
    wall_ms: int


@frozen
class TimerKey:
    """Identifies a timer. The engine ignores timers of past heights and rounds."""

    kind: str
    height: int = 0
    round: int = 0


REFUSALS_SHOWN: Final = 16
"""How many refused blocks ``Engine.inspect`` lists."""
BLOCK_TIMERS: Final = ("start", "slot")
"""The kinds of timers that end when the next block is due."""


class ConsensusMessage(Protocol):
    """A message of an engine."""

    def encode(self) -> bytes:
        """The wire form."""
        ...


class Domain(Protocol):
    """Identifies the chain in the digest of every signature, so that it is valid on this chain only."""

    @property
    def chain_id(self) -> int:
        """EIP-155 chain id."""
        ...

    @property
    def genesis_hash(self) -> Hash32:
        """Hash of block 0."""
        ...


class Unsigned(ConsensusMessage, Protocol):
    """A message without its signature."""

    @property
    def validator(self) -> Address:
        """The validator that signs it."""
        ...

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        ...

    def signed(self, signature: bytes) -> ConsensusMessage:
        """The message with its signature."""
        ...


class Draft(Unsigned, Protocol):
    """An unsigned vote or proposal. A validator may sign only one message per slot."""

    @property
    def slot(self) -> tuple[int, int, int]:
        """(height, round, kind)."""
        ...


@frozen
class LogRecord:
    """A record of the consensus log: a signed message, and the certificate (``proof``) that justified it."""

    height: int
    round: int
    kind: int
    message: bytes
    proof: bytes = b""


# --- inputs ------------------------------------------------------------------------------------


@frozen
class Started:
    """The first input. ``records``: the consensus log, oldest first."""

    at: Moment
    head: Header
    records: tuple[LogRecord, ...] = ()
    new_log: bool = True
    """The log is empty and not marked as complete, so the keys may have signed messages that it does not contain."""
    watch_only: str = ""
    """Why this node must not vote (a damaged log), or an empty string."""
    finalized: Header | None = None
    """The finalized block; None if it is the head, as in engines whose head is always final."""
    blocks: tuple[tuple[Block, bytes], ...] = ()
    """The finalized block and all stored blocks above it, parents first, with seals but without transactions."""
    validators: ValidatorSet | None = None
    """The validators of the block after ``head``, read from the state; None if the genesis file's never change."""
    evidence: tuple[bytes, ...] = ()
    """Evidence stored by earlier ``RecordEvidence`` effects, encoded."""


@frozen
class TimerFired:
    """A timer of SetTimer has expired."""

    at: Moment
    key: TimerKey


@frozen
class MessageReceived:
    """A message with verified signatures. ``peer`` is None for the node's own messages."""

    at: Moment
    peer: bytes | None
    message: ConsensusMessage


@frozen
class PayloadBuilt:
    """The result of BuildPayload. ``block`` is None if building failed."""

    at: Moment
    request: int
    block: Block | None
    problem: str = ""
    validators: ValidatorSet | None = None
    """The validators of the next block, if they are in the state."""


@frozen
class PayloadStatus:
    """The result of ExecutePayload: whether the execution matches the header."""

    at: Moment
    block_hash: Hash32
    valid: bool
    reason: str = ""
    facts: Mapping[str, object] = field(default_factory=dict)
    """For the log: the header's value and the computed one."""
    validators: ValidatorSet | None = None
    """The validators of the next block, if this one is valid and they are in the state."""


@frozen
class PeerUp:
    """A peer has connected."""

    at: Moment
    peer: bytes


@frozen
class PeerDown:
    """A peer has disconnected."""

    at: Moment
    peer: bytes


@frozen
class PoolHasWork:
    """The pool holds at least one executable transaction."""

    at: Moment


@frozen
class PoolHasSettled:
    """The answer to LookAtPool, if enough transactions wait and the pool has not changed since the last look."""

    at: Moment


Input: TypeAlias = (
    Started
    | TimerFired
    | MessageReceived
    | PayloadBuilt
    | PayloadStatus
    | PeerUp
    | PeerDown
    | PoolHasWork
    | PoolHasSettled
)


# --- effects -----------------------------------------------------------------------------------


@frozen
class SetTimer:
    """Send TimerFired after ``after_ms`` on the monotonic clock. Replaces a timer with the same key."""

    key: TimerKey
    after_ms: int


@frozen
class CancelTimer:
    """Cancel a timer if it is set."""

    key: TimerKey


@frozen
class SignAndPublish:
    """Sign ``draft`` if its slot is free, log it durably with ``proof``, gossip it, and return it as an input."""

    draft: Draft
    proof: ConsensusMessage | None = None


@frozen
class SignAndSend:
    """Sign a message that is not a vote and send it to one peer. It is not logged."""

    peer: bytes
    message: Unsigned


@frozen
class TrustLog:
    """Record durably that the consensus log is complete: no older signature can conflict with a new one."""


@frozen
class Publish:
    """Gossip a message that is signed and logged."""

    message: ConsensusMessage


@frozen
class SendTo:
    """Send to one peer, or to all connected peers (None). They do not forward it."""

    peer: bytes | None
    message: ConsensusMessage


@frozen
class SendDecided:
    """Send the canonical blocks ``first``..``last`` with their seals to a peer that is behind."""

    peer: bytes
    first: int
    last: int


@frozen
class SendStored:
    """Send stored blocks of any branch with their seals to a peer. ``hashes``: parents first."""

    peer: bytes
    hashes: tuple[Hash32, ...]
    extras: frozenset[Hash32] = frozenset()
    """The blocks in ``hashes`` that the peer has not asked for. The sender skips those that it remembers sending."""


@frozen
class BuildPayload:
    """Build a block on ``parent_hash`` with transactions of the pool. The result is PayloadBuilt(request)."""

    request: int
    parent_hash: Hash32
    number: int
    timestamp: int
    prev_randao: Hash32
    parent_beacon_block_root: Hash32
    budget_ms: int
    """Time limit for executing transactions. Voters would not have time to execute a longer block."""
    operations: tuple[Operation, ...] = ()
    """State changes before the transactions. They follow from the consensus body that the beacon root commits to."""
    slot_number: int | None = None
    """For the header (EIP-7843); None under an engine without slots: the parent's and one."""
    bytes_max: int | None = None
    """Size limit for the transactions together."""


@frozen
class DropPayload:
    """Free the memory of a built block that will not be proposed."""

    block_hash: Hash32


@frozen
class LookAtPool:
    """Send PoolHasSettled if at least so many transactions are executable, and none has come since the last look."""

    transactions_min: int


@frozen
class ExecutePayload:
    """Execute a block and compare the result with its header. The result is PayloadStatus."""

    block: Block
    operations: tuple[Operation, ...] = ()


@frozen
class Decide:
    """Store the block with its seal and make it head, safe and finalized, in one durable write."""

    block: Block
    seal: bytes
    round: int = 0
    operations: tuple[Operation, ...] = ()
    """The state changes that consensus orders. The driver needs them if it must execute the block again."""


@frozen
class StoreBlock:
    """Store an executed block without making it canonical, so that it is available after a restart."""

    block: Block
    seal: bytes


@frozen
class Forkchoice:
    """Set the head, safe and finalized block in one durable write, with a reorganisation if necessary."""

    head: Hash32
    safe: Hash32
    finalized: Hash32
    seals: Mapping[Hash32, bytes] = field(default_factory=dict)
    """The seals of blocks that were not stored before."""


@frozen
class Penalise:
    """Lower the score of a peer that sent something no honest node sends."""

    peer: bytes
    points: int
    why: str


@frozen
class RecordEvidence:
    """Store evidence against ``validator``: two conflicting signed messages. The next ``Started`` contains it."""

    validator: Address
    kind: str
    evidence: ConsensusMessage


@frozen
class Note:
    """Write a log entry. ``level`` is one of telemetry.logs.LEVELS."""

    event: str
    facts: Mapping[str, object] = field(default_factory=dict)
    level: str = "debug"


Effect: TypeAlias = (
    SetTimer
    | CancelTimer
    | SignAndPublish
    | SignAndSend
    | TrustLog
    | Publish
    | SendTo
    | SendDecided
    | SendStored
    | BuildPayload
    | DropPayload
    | LookAtPool
    | ExecutePayload
    | Decide
    | StoreBlock
    | Forkchoice
    | Penalise
    | RecordEvidence
    | Note
)


class MalformedMessage(ValueError):
    """The bytes are not a valid message of this engine. The error names the field."""


def expect(holds: bool, problem: str) -> None:
    """Check one rule for a message. Raises MalformedMessage."""
    if not holds:
        raise MalformedMessage(problem)


class InvalidSeal(ValueError):
    """The seal does not prove that the block was decided."""


class UnknownSigners(InvalidSeal):
    """The signers are not the current validators. For a block far ahead of the head they may be right, though."""


@frozen
class Triage:
    """Whether a message is wanted, decided before its signature is checked."""

    wanted: bool
    why: str = ""
    hostile: bool = False
    """No honest node sends such a message, so the peer is penalised."""
    only_here: bool = False
    """The message speaks for the peer that has sent it. So it is not forwarded, and earns the peer no points."""


WANTED = Triage(True)
WANTED_HERE = Triage(True, only_here=True)
"""For messages without a signature, such as statuses and requests."""


class Engine(Protocol):
    """One consensus engine."""

    @property
    def name(self) -> str:
        """The engine's name in ``types/engines.py``."""
        ...

    @property
    def height(self) -> int:
        """The height being decided: head number + 1."""
        ...

    def handle(self, event: Input) -> list[Effect]:
        """Process an input and return its effects. Never raises: invalid input is dropped with a Note."""
        ...

    def triage(self, message: ConsensusMessage) -> Triage:
        """Whether a message is worth verifying and forwarding. Cheap, without side effects."""
        ...

    def inspect(self) -> dict[str, object]:
        """State for RPC, in JSON types."""
        ...


class Codec(Protocol):
    """Encodes, decodes and verifies the messages of an engine."""

    def decode(self, data: bytes) -> ConsensusMessage:
        """Decode a message. Raises MalformedMessage."""
        ...

    def claim(self, data: bytes) -> ConsensusMessage:
        """Decode the signed part of a message without its block. Raises MalformedMessage."""
        ...

    def is_large(self, message: ConsensusMessage) -> bool:
        """Whether the message contains a block."""
        ...

    def check(self, message: ConsensusMessage) -> None:
        """Verify all signatures. Raises MalformedMessage."""
        ...

    def decided(self, block: Block, seal: bytes) -> ConsensusMessage:
        """The message that sends a decided block to a peer. Raises MalformedMessage."""
        ...

    def height_of(self, message: ConsensusMessage) -> int | None:
        """The height in a status message; None for other messages."""
        ...
