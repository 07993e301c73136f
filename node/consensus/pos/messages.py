"""The messages of the pos engine, their encoding and their signatures.

Every signature covers keccak256(rlp("pos/v1", chain id, genesis hash, kind, …)). A block's header commits to its
consensus body (``parent_beacon_block_root`` = keccak256(body)), so the block hash covers the body, too.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeAlias

from evmesh.node.consensus.engine import Domain, MalformedMessage, expect
from evmesh.node.consensus.pos.checkpoints import Checkpoint
from evmesh.node.consensus.proposal_fields import header_hash_of
from evmesh.node.consensus.signatures import SIGNATURE_BYTES
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction

MESSAGE_BYTES_MAX: Final = 16 * 1024 * 1024
SMALL_BYTES_MAX: Final = 768
"""Size limit of a message without a block."""
BLOCK_PARTS: Final = 7
PARTS_MAX: Final = 9
ATTESTATIONS_MAX: Final = 512
"""Attestations in one block: two epochs of the largest validator set."""
SLASHINGS_MAX: Final = 16
ROOTS_MAX: Final = 16
RANGE_MAX: Final = 64
SLOT_BITS: Final = 63
VOTERS_BITS: Final = 256

BLOCK: Final = 1
ATTESTATION: Final = 2
_SLASHING: Final = 3
_STATUS: Final = 4
_BY_ROOT: Final = 5
_BY_RANGE: Final = 6


def _digest(domain: Domain, kind: int, fields: Sequence[bytes | int]) -> Hash32:
    return keccak256(rlp.encode((b"pos/v1", domain.chain_id, domain.genesis_hash, kind, *fields)))


@frozen
class Attestation:
    """A validator's vote for a head, and for finality from the source to the target checkpoint."""

    at_slot: int
    head: Hash32
    source: Checkpoint
    target: Checkpoint
    validator: Address
    signature: bytes = b""

    @property
    def slot(self) -> tuple[int, int, int]:
        """The key of its record in the consensus log."""
        return self.at_slot, 0, ATTESTATION

    @property
    def data(self) -> tuple[int, bytes, Checkpoint, Checkpoint]:
        """The attestation data: everything but the validator and the signature."""
        return self.at_slot, self.head, self.source, self.target

    def data_fields(self) -> tuple[bytes | int, ...]:
        """The encoded values of ``data``."""
        source, target = self.source, self.target
        return self.at_slot, self.head, source.epoch, source.root, target.epoch, target.root

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        return _digest(domain, ATTESTATION, self.data_fields())

    def signed(self, signature: bytes) -> Attestation:
        """The vote with its signature."""
        return replace(self, signature=signature)

    def fields(self) -> tuple[bytes | int, ...]:
        """The encoded values."""
        return (*self.data_fields(), self.validator, self.signature)

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((ATTESTATION, self.fields()))


@frozen
class SignedHeader:
    """A block hash and slot with the proposer's signature."""

    at_slot: int
    proposer: Address
    block_hash: Hash32
    signature: bytes = b""

    @property
    def validator(self) -> Address:
        """The signer."""
        return self.proposer

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        return _digest(domain, BLOCK, (self.at_slot, self.block_hash))

    def fields(self) -> tuple[bytes | int, ...]:
        """The encoded values."""
        return self.at_slot, self.proposer, self.block_hash, self.signature

    def encode(self) -> bytes:
        """RLP of the header as a part of evidence."""
        return rlp.encode(self.fields())


@frozen
class Slashing:
    """Evidence: two conflicting headers of one slot, or two conflicting attestations, signed by the same validator."""

    first: Attestation | SignedHeader
    second: Attestation | SignedHeader

    @property
    def validator(self) -> Address:
        """The validator that is to be slashed."""
        return self.first.validator

    def fields(self) -> rlp.Encodable:
        """The kind and both statements."""
        kind = ATTESTATION if isinstance(self.first, Attestation) else BLOCK
        return kind, self.first.fields(), self.second.fields()

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((_SLASHING, self.fields()))


def conviction(slashing: Slashing) -> str:
    """The fault that the pair proves: "double proposal", "double vote" or "surround vote", or "" for none."""
    first, second = slashing.first, slashing.second
    if first.validator != second.validator:
        return ""
    if isinstance(first, SignedHeader) and isinstance(second, SignedHeader):
        differ = first.block_hash != second.block_hash
        return "double proposal" if first.at_slot == second.at_slot and differ else ""
    if not isinstance(first, Attestation) or not isinstance(second, Attestation):
        return ""
    if first.target.epoch == second.target.epoch:
        return "double vote" if first.data != second.data else ""
    if surrounds(first, second) or surrounds(second, first):
        return "surround vote"
    return ""


def surrounds(outer: Attestation, inner: Attestation) -> bool:
    """Whether the source of ``outer`` is before that of ``inner``, and its target after that of ``inner``."""
    return outer.source.epoch < inner.source.epoch and inner.target.epoch < outer.target.epoch


@frozen
class Body:
    """The consensus body of a block."""

    at_slot: int
    proposer: Address
    attestations: tuple[Attestation, ...] = ()
    slashings: tuple[Slashing, ...] = ()

    def encode(self) -> bytes:
        """RLP, with attestations grouped by equal data, in order of first appearance."""
        groups: dict[tuple[int, bytes, Checkpoint, Checkpoint], list[Attestation]] = {}
        for attestation in self.attestations:
            groups.setdefault(attestation.data, []).append(attestation)
        grouped = [
            (*votes[0].data_fields(), [(vote.validator, vote.signature) for vote in votes]) for votes in groups.values()
        ]
        return rlp.encode((self.at_slot, self.proposer, grouped, [slashing.fields() for slashing in self.slashings]))

    @property
    def root(self) -> Hash32:
        """The header's ``parent_beacon_block_root``."""
        return keccak256(self.encode())


@frozen
class SignedBlock:
    """A block, its consensus body, and its proposer's signature."""

    block: Block
    body: Body
    signature: bytes = b""

    @property
    def at_slot(self) -> int:
        """Its slot."""
        return self.body.at_slot

    @property
    def validator(self) -> Address:
        """Its proposer."""
        return self.body.proposer

    @property
    def slot(self) -> tuple[int, int, int]:
        """The key of its record in the consensus log."""
        return self.at_slot, 0, BLOCK

    @property
    def header(self) -> SignedHeader:
        """The signed part. Two different ones of the same slot are evidence."""
        return SignedHeader(self.at_slot, self.body.proposer, self.block.hash, self.signature)

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        return self.header.signing_digest(domain)

    def signed(self, signature: bytes) -> SignedBlock:
        """The message with its signature."""
        return replace(self, signature=signature)

    def encode(self) -> bytes:
        """The encoded message. The signed header comes first, so that it can be checked without the block."""
        return rlp.encode((BLOCK, *self.header.fields(), self.body.encode(), self.block.encode()))


@frozen
class Status:
    """The slot, head and finalized block of a node. Not signed: peers only use it to choose what to send."""

    at_slot: int
    head: Hash32
    head_number: int
    finalized: Checkpoint
    finalized_number: int
    previous_voters: int = 0
    """Bit i is set if the node has the vote of validator i for the epoch before that of ``at_slot``."""
    current_voters: int = 0

    def encode(self) -> bytes:
        """The wire form."""
        heights = (self.head_number, self.finalized.epoch, self.finalized.root, self.finalized_number)
        return rlp.encode((_STATUS, self.at_slot, self.head, *heights, self.previous_voters, self.current_voters))


@frozen
class GetBlocksByRoot:
    """A request for blocks by hash."""

    roots: tuple[Hash32, ...]

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((_BY_ROOT, self.roots))


@frozen
class GetBlocksByRange:
    """A request for blocks of the peer's canonical chain by number."""

    first: int
    count: int

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((_BY_RANGE, self.first, self.count))


Message: TypeAlias = SignedBlock | Attestation | Slashing | Status | GetBlocksByRoot | GetBlocksByRange
Claim: TypeAlias = SignedHeader | Attestation | Slashing | Status | GetBlocksByRoot | GetBlocksByRange
"""The signed part of a message, without its block."""


def decode(data: bytes) -> Message:
    """Decode a message. Raises MalformedMessage, and nothing else."""
    try:
        parts = _parts(data)
        if len(parts) != BLOCK_PARTS:
            return _small(rlp.decode_list(data))
        claim = _claim(parts)
        body = decode_body(rlp.decode_string(parts[5]))
        block = decode_block(rlp.decode_string(parts[6]))
    except (rlp.RLPError, InvalidBlock, InvalidTransaction) as error:
        raise MalformedMessage(str(error)) from error
    signed = SignedBlock(block, body, claim.signature)
    expect(signed.header == claim, "block: it is not what was signed")
    expect(block.header.parent_beacon_block_root == body.root, "block: the header commits to another body")
    return signed


def decode_claim(data: bytes) -> Claim:
    """Decode the signed part of a message, so that an attacker cannot make the node parse megabytes.

    Also compares the hash of the block's header with the signed hash. Raises MalformedMessage.
    """
    try:
        if len(data) > SMALL_BYTES_MAX:  # only a block can be so long, and a view does not copy it
            return _claim(_parts(memoryview(data)))
        parts = _parts(data)
        return _claim(parts) if len(parts) == BLOCK_PARTS else _small(rlp.decode_list(data))
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error


def _parts(data: rlp.Data) -> list[rlp.Data]:
    """Split the outermost list without decoding its items. A block has BLOCK_PARTS items; other messages are small."""
    if len(data) > MESSAGE_BYTES_MAX:
        raise MalformedMessage(f"message of {len(data)} bytes exceeds {MESSAGE_BYTES_MAX}")
    parts = rlp.split_list(data, PARTS_MAX)
    expect(bool(parts), "empty message")
    is_block = rlp.as_int(bytes(rlp.decode_string(parts[0])), "tag", 8) == BLOCK
    expect(is_block == (len(parts) == BLOCK_PARTS), "block: expected 7 items")
    expect(is_block or len(data) <= SMALL_BYTES_MAX, f"{len(data)} bytes are no message without a block")
    return parts


def _claim(parts: list[rlp.Data]) -> SignedHeader:
    header = _signed_header([bytes(rlp.decode_string(part)) for part in parts[1:5]])
    expect(header_hash_of(rlp.decode_string(parts[6])) == header.block_hash, "block: it is not what was signed")
    return header


def decode_body(data: bytes) -> Body:
    """Decode a consensus body. Raises MalformedMessage, also for any but the canonical encoding."""
    try:
        slot, proposer, groups, slashings = rlp.as_list(rlp.decode(rlp.limited(data)), "body", 4)
        votes: list[Attestation] = []
        for group in rlp.as_list(groups, "attestations"):
            fields = rlp.as_list(group, "attestation group", 7)
            for pair in rlp.as_list(fields[6], "signatures"):
                validator, signature = rlp.as_list(pair, "signature pair", 2)
                votes.append(_attestation([*fields[:6], validator, signature]))
                expect(len(votes) <= ATTESTATIONS_MAX, f"body: more than {ATTESTATIONS_MAX} attestations")
        evidence = rlp.as_list(slashings, "slashings")
        expect(len(evidence) <= SLASHINGS_MAX, f"body: more than {SLASHINGS_MAX} slashings")
        body = Body(
            rlp.as_int(slot, "slot", SLOT_BITS),
            Address(rlp.as_bytes(proposer, "proposer", 20)),
            tuple(votes),
            tuple(_slashing(item) for item in evidence),
        )
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error
    expect(body.encode() == data, "body: not in its canonical form")
    return body


def _length(items: list[rlp.Item], length: int, what: str) -> list[rlp.Item]:
    expect(len(items) == length, f"{what}: expected {length} items")
    return items


def _small(items: list[rlp.Item]) -> Attestation | Slashing | Status | GetBlocksByRoot | GetBlocksByRange:
    tag = rlp.as_int(items[0], "tag", 8)
    if tag == ATTESTATION:
        return _attestation(rlp.as_list(_length(items, 2, "attestation")[1], "attestation", 8))
    if tag == _SLASHING:
        return _slashing(_length(items, 2, "slashing")[1])
    if tag == _STATUS:
        return _status(_length(items, 9, "status"))
    if tag == _BY_ROOT:
        roots = rlp.as_list(_length(items, 2, "request")[1], "roots")
        expect(0 < len(roots) <= ROOTS_MAX, f"request: not 1..{ROOTS_MAX} roots")
        return GetBlocksByRoot(tuple(_root(root, "root") for root in roots))
    if tag == _BY_RANGE:
        _length(items, 3, "request")
        first, count = rlp.as_int(items[1], "first", SLOT_BITS), rlp.as_int(items[2], "count", 16)
        expect(0 < count <= RANGE_MAX, f"request: not 1..{RANGE_MAX} blocks")
        return GetBlocksByRange(first, count)
    raise MalformedMessage(f"unknown message tag {tag}")


def _root(item: rlp.Item, field: str) -> Hash32:
    return Hash32(rlp.as_bytes(item, field, 32))


def _checkpoint(epoch: rlp.Item, root: rlp.Item, field: str) -> Checkpoint:
    return Checkpoint(rlp.as_int(epoch, f"{field} epoch", SLOT_BITS), _root(root, f"{field} root"))


def _attestation(fields: list[rlp.Item]) -> Attestation:
    attestation = Attestation(
        rlp.as_int(fields[0], "slot", SLOT_BITS),
        _root(fields[1], "head"),
        _checkpoint(fields[2], fields[3], "source"),
        _checkpoint(fields[4], fields[5], "target"),
        Address(rlp.as_bytes(fields[6], "validator", 20)),
        rlp.as_bytes(fields[7], "signature", SIGNATURE_BYTES),
    )
    # source and target may be equal in epoch 0 only; an honest source is never after the target
    expect(attestation.source.epoch <= attestation.target.epoch, "attestation: source after target")
    return attestation


def _signed_header(fields: list[rlp.Item]) -> SignedHeader:
    return SignedHeader(
        rlp.as_int(fields[0], "slot", SLOT_BITS),
        Address(rlp.as_bytes(fields[1], "proposer", 20)),
        _root(fields[2], "block hash"),
        rlp.as_bytes(fields[3], "signature", SIGNATURE_BYTES),
    )


def _slashing(item: rlp.Item) -> Slashing:
    kind_item, first, second = rlp.as_list(item, "slashing", 3)
    kind = rlp.as_int(kind_item, "slashing kind", 8)
    expect(kind in (BLOCK, ATTESTATION), "slashing: unknown kind")
    if kind == BLOCK:
        pair = [_signed_header(rlp.as_list(part, "signed header", 4)) for part in (first, second)]
        slashing = Slashing(pair[0], pair[1])
    else:
        votes = [_attestation(rlp.as_list(part, "attestation", 8)) for part in (first, second)]
        slashing = Slashing(votes[0], votes[1])
    expect(conviction(slashing) != "", "slashing: the pair proves no fault")
    return slashing


def _status(items: list[rlp.Item]) -> Status:
    return Status(
        rlp.as_int(items[1], "slot", SLOT_BITS),
        _root(items[2], "head"),
        rlp.as_int(items[3], "head number", SLOT_BITS),
        _checkpoint(items[4], items[5], "finalized"),
        rlp.as_int(items[6], "finalized number", SLOT_BITS),
        rlp.as_int(items[7], "voters", VOTERS_BITS),
        rlp.as_int(items[8], "voters", VOTERS_BITS),
    )
