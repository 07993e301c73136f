"""The messages of the bft engine, their encoding and their signatures.

Everything signed is a Statement: a proposal (for its block hash), a prevote or a precommit. The signature
covers keccak256(rlp(["cons/v1", chain_id, genesis_hash, kind, height, round, block_hash, valid_round + 1])):
the block hash is empty for nil, and the valid round is shifted by one so that "none" (-1) is the number 0.

Encoding: rlp([tag, …]), see the table at ``decode``. Each message has exactly one valid encoding. For any other bytes
``decode`` raises MalformedMessage.
"""

from __future__ import annotations

from enum import IntEnum
from functools import lru_cache
from typing import Final, TypeAlias

from evmesh.node.consensus.bft.standing import (
    INQUIRY,
    STANDING,
    Inquiry,
    Standing,
    decode_inquiry,
    decode_standing,
)
from evmesh.node.consensus.engine import Domain, MalformedMessage, expect
from evmesh.node.consensus.signatures import SIGNATURE_BYTES
from evmesh.node.consensus.validators import VALIDATORS_MAX
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction

NIL: Final = Hash32(b"")
"""The value of a vote for no block."""
NONE: Final = -1
"""The valid round of a vote or proposal without one."""
MESSAGE_BYTES_MAX: Final = 10 * 1024 * 1024
"""A block of the EIP-7934 limit with its certificate."""
ROUND_MAX: Final = 2**31
EVIDENCE_PER_BLOCK_MAX: Final = 8


class Kind(IntEnum):
    """The kinds of statements, in the order of a round."""

    PROPOSAL = 1
    PREVOTE = 2
    PRECOMMIT = 3


@frozen
class ChainDomain:
    """Identifies the chain in the digest of every signature, so that it is valid on this chain only."""

    chain_id: int
    genesis_hash: Hash32


@frozen
class Statement:
    """A signed proposal or vote. ``valid_round`` is -1 unless the block is proposed again with a polka."""

    kind: Kind
    height: int
    round: int
    block_hash: Hash32
    valid_round: int
    validator: Address
    signature: bytes = b""

    @property
    def slot(self) -> tuple[int, int, int]:
        """(height, round, kind). An honest validator signs only one statement per slot."""
        return self.height, self.round, self.kind

    @property
    def is_nil(self) -> bool:
        """Whether this is a vote for no block."""
        return not self.block_hash

    def same_value(self, other: Statement) -> bool:
        """Whether both statements have the same block hash and valid round."""
        return self.block_hash == other.block_hash and self.valid_round == other.valid_round

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        return statement_digest(domain, self.kind, self.height, self.round, self.block_hash, self.valid_round)

    def signed(self, signature: bytes) -> Statement:
        """The statement with its signature."""
        return Statement(
            self.kind, self.height, self.round, self.block_hash, self.valid_round, self.validator, signature
        )

    def fields(self) -> rlp.Encodable:
        """The encoded values."""
        value = (self.block_hash, self.valid_round + 1)
        return (self.kind, self.height, self.round, *value, self.validator, self.signature)

    def encode(self) -> bytes:
        """The encoded vote."""
        return rlp.encode((_VOTE, self.fields()))


def statement_digest(
    domain: Domain, kind: int, height: int, round_number: int, block_hash: bytes, valid_round: int
) -> Hash32:
    """The digest that a statement's signature covers."""
    return _digest(domain.chain_id, domain.genesis_hash, kind, height, round_number, block_hash, valid_round + 1)


@lru_cache(64)
def _digest(*fields: int | bytes) -> Hash32:
    return keccak256(rlp.encode((b"cons/v1", *fields)))


_VOTE_BEGINS: Final = b"\xf8\x01"
"""The first and the third byte of a vote: a list of 56 to 255 bytes, and the tag."""
_BEFORE_VALIDATOR: Final = b"\x94"
_BEFORE_SIGNATURE: Final = b"\xb8\x41"
"""The RLP prefixes of 20 and 65 bytes. With these two items a vote ends; before them, equal votes have equal bytes."""
_VOTE_END: Final = _BEFORE_VALIDATOR + bytes(20) + _BEFORE_SIGNATURE + bytes(SIGNATURE_BYTES)


@lru_cache(64)
def _value_after(vote_start: bytes) -> tuple[Kind, int, int, Hash32, int]:
    """Kind, height, round, block hash and valid round of votes with this start. Raises RLPError or MalformedMessage."""
    vote = _vote(_items(vote_start + _VOTE_END))
    return vote.kind, vote.height, vote.round, vote.block_hash, vote.valid_round


@frozen
class Certificate:
    """Votes of several validators for one value in one round, signers in ascending order.

    A quorum of prevotes is a polka; a quorum of precommits is a decision (the block's seal).
    """

    kind: Kind
    height: int
    round: int
    block_hash: Hash32
    valid_round: int
    signatures: tuple[tuple[Address, bytes], ...]

    @property
    def signers(self) -> tuple[Address, ...]:
        """The validators that signed."""
        return tuple(address for address, _ in self.signatures)

    def statements(self) -> tuple[Statement, ...]:
        """The votes that it contains."""
        return tuple(
            Statement(self.kind, self.height, self.round, self.block_hash, self.valid_round, address, signature)
            for address, signature in self.signatures
        )

    def fields(self) -> rlp.Encodable:
        """The encoded values."""
        return (self.kind, self.height, self.round, self.block_hash, self.valid_round + 1, self.signatures)

    def encode(self) -> bytes:
        """The seal of a decided block without a body."""
        return rlp.encode(self.fields())


@frozen
class Proposal:
    """A proposed block with its body. ``polka``: the prevote quorum of ``valid_round`` if it is proposed again."""

    statement: Statement
    block: Block
    polka: Certificate | None = None
    evidence: tuple[Evidence, ...] = ()

    @property
    def slot(self) -> tuple[int, int, int]:
        """The statement's slot."""
        return self.statement.slot

    @property
    def validator(self) -> Address:
        """The proposer."""
        return self.statement.validator

    @property
    def height(self) -> int:
        """The statement's height."""
        return self.statement.height

    @property
    def round(self) -> int:
        """The statement's round."""
        return self.statement.round

    @property
    def valid_round(self) -> int:
        """The round of the polka; -1 for a new block."""
        return self.statement.valid_round

    def signing_digest(self, domain: Domain) -> Hash32:
        """What the signature covers."""
        return self.statement.signing_digest(domain)

    def signed(self, signature: bytes) -> Proposal:
        """The proposal with its signature."""
        return Proposal(self.statement.signed(signature), self.block, self.polka, self.evidence)

    def encode(self) -> bytes:
        """The wire form."""
        polka = () if self.polka is None else self.polka.fields()
        block = self.block.encode()
        return rlp.encode((PROPOSAL, self.statement.fields(), block, polka, *evidence_fields(self.evidence)))


@frozen
class Polka:
    """A block and a quorum of prevotes for it, from which a validator that missed them learns the valid block."""

    block: Block
    certificate: Certificate
    evidence: tuple[Evidence, ...] = ()

    def encode(self) -> bytes:
        """The wire form."""
        return _with_block(POLKA, self)


@frozen
class Decided:
    """A block and a quorum of precommits for it, which prove that it is final."""

    block: Block
    certificate: Certificate
    evidence: tuple[Evidence, ...] = ()

    def encode(self) -> bytes:
        """The wire form."""
        return _with_block(DECIDED, self)


@frozen
class Status:
    """The height, round and step of a node. Not signed: peers only use it to choose what to send."""

    height: int
    round: int
    step: int
    valid_round: int

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((_STATUS, self.height, self.round, self.step, self.valid_round + 1))


@frozen
class Evidence:
    """Two statements of one validator that no honest validator signs (see evidence.py)."""

    first: Statement
    second: Statement

    def fields(self) -> tuple[rlp.Encodable, rlp.Encodable]:
        """The encoded pair."""
        return self.first.fields(), self.second.fields()

    def encode(self) -> bytes:
        """The wire form."""
        return rlp.encode((_EVIDENCE, *self.fields()))


Message: TypeAlias = Statement | Proposal | Polka | Decided | Status | Evidence | Inquiry | Standing
Claim: TypeAlias = Statement | Certificate | Status | Evidence | Inquiry | Standing
"""The signed part of a message, without its block."""

_VOTE: Final = 1
PROPOSAL: Final = 2
POLKA: Final = 3
DECIDED: Final = 4
_STATUS: Final = 5
_EVIDENCE: Final = 6


def evidence_fields(evidence: tuple[Evidence, ...]) -> list[rlp.Encodable]:
    """The evidence as one list, or nothing if there is none."""
    return [[pair.fields() for pair in evidence]] if evidence else []


def _with_block(tag: int, message: Polka | Decided) -> bytes:
    return rlp.encode((tag, message.block.encode(), message.certificate.fields(), *evidence_fields(message.evidence)))


def decode(data: bytes) -> Message:
    """Decode a message. Raises MalformedMessage, and nothing else.

    | tag | message | fields |
    |---|---|---|
    | 1 | Statement (a vote) | statement |
    | 2 | Proposal | statement, block bytes, polka or empty list [, evidence] |
    | 3 | Polka | block bytes, certificate [, evidence] |
    | 4 | Decided | block bytes, certificate [, evidence] |
    | 5 | Status | height, round, step, valid round + 1 |
    | 6 | Evidence | statement, statement |
    | 7 | Inquiry | validator, number |
    | 8 | Standing | asker, number, height, heard, validator, signature |
    """
    try:
        if data[:3:2] == _VOTE_BEGINS:
            end = data[-len(_VOTE_END) :]
            if end[:1] == _BEFORE_VALIDATOR and end[21:23] == _BEFORE_SIGNATURE:
                return Statement(*_value_after(data[: -len(_VOTE_END)]), Address(end[1:21]), end[23:])
        items = _items(data)
        return _message(rlp.as_int(items[0], "tag", 8), items)
    except rlp.RLPError as error:
        raise MalformedMessage(str(error)) from error


def _items(data: bytes) -> list[rlp.Item]:
    if len(data) > MESSAGE_BYTES_MAX:
        raise MalformedMessage(f"message of {len(data)} bytes exceeds {MESSAGE_BYTES_MAX}")
    items = rlp.decode_list(rlp.limited(data))
    expect(bool(items), "empty message")
    return items


def _message(tag: int, items: list[rlp.Item]) -> Message:
    if tag == _VOTE:
        return _vote(items)
    if tag == PROPOSAL:
        expect(len(items) in (4, 5), "proposal: expected 4 or 5 items")
        return _proposal(items)
    if tag in (POLKA, DECIDED):
        expect(len(items) in (3, 4), "certificate message: expected 3 or 4 items")
        block = _block(items[1])
        certificate = certificate_from_item(items[2])
        expect(certificate.block_hash == block.hash, "certificate is for another block")
        expect(certificate.height == block.number, "certificate is for another height")
        kind = Kind.PREVOTE if tag == POLKA else Kind.PRECOMMIT
        expect(certificate.kind is kind, "certificate holds votes of the wrong kind")
        evidence = evidence_from_items(items[3:])
        return Polka(block, certificate, evidence) if tag == POLKA else Decided(block, certificate, evidence)
    if tag == _STATUS:
        expect(len(items) == 5, "status: expected 5 items")
        status = Status(
            rlp.as_int(items[1], "height", 63),
            _round(items[2]),
            rlp.as_int(items[3], "step", 8),
            rlp.as_int(items[4], "valid round", 32) - 1,
        )
        expect(status.step <= 2, "status: unknown step")
        return status
    if tag == _EVIDENCE:
        expect(len(items) == 3, "evidence: expected 3 items")
        return Evidence(statement_from_item(items[1]), statement_from_item(items[2]))
    if tag == INQUIRY:
        return decode_inquiry(items)
    if tag == STANDING:
        return decode_standing(items)
    raise MalformedMessage(f"unknown message tag {tag}")


def _vote(items: list[rlp.Item]) -> Statement:
    expect(len(items) == 2, "vote: expected 2 items")
    vote = statement_from_item(items[1])
    expect(vote.kind is not Kind.PROPOSAL, "vote: a proposal cannot stand without its block")
    return vote


def _proposal(items: list[rlp.Item]) -> Proposal:
    statement = statement_from_item(items[1])
    block = _block(items[2])
    expect(statement.kind is Kind.PROPOSAL, "proposal: statement of another kind")
    expect(statement.block_hash == block.hash, "proposal: signed for another block")
    expect(statement.height == block.number, "proposal: block of another height")
    polka_item = rlp.as_list(items[3], "polka")
    evidence = evidence_from_items(items[4:])
    if not polka_item:
        expect(statement.valid_round == NONE, "proposal: valid round without a polka")
        return Proposal(statement, block, None, evidence)
    polka = certificate_from_item(polka_item)
    expect(polka.kind is Kind.PREVOTE, "proposal: polka of the wrong kind")
    expect(
        (polka.height, polka.round, polka.block_hash) == (block.number, statement.valid_round, block.hash),
        "proposal: polka for another block or round",
    )
    return Proposal(statement, block, polka, evidence)


def evidence_from_items(items: list[rlp.Item]) -> tuple[Evidence, ...]:
    """The inverse of ``evidence_fields``. Raises RLPError or MalformedMessage."""
    if not items:
        return ()
    pairs = rlp.as_list(items[0], "evidence")
    expect(0 < len(pairs) <= EVIDENCE_PER_BLOCK_MAX, "evidence: number of pairs out of range")
    fields = [rlp.as_list(pair, "evidence pair", 2) for pair in pairs]
    return tuple(Evidence(statement_from_item(first), statement_from_item(second)) for first, second in fields)


def _kind(item: rlp.Item) -> Kind:
    number = rlp.as_int(item, "kind", 8)
    if not 1 <= number <= 3:
        raise MalformedMessage(f"unknown statement kind {number}")
    return Kind(number)


def _round(item: rlp.Item) -> int:
    number = rlp.as_int(item, "round", 32)
    expect(number < ROUND_MAX, "round out of range")
    return number


def _value(kind: Kind, round_number: int, hash_item: rlp.Item, valid_item: rlp.Item) -> tuple[Hash32, int]:
    block_hash = rlp.as_bytes(hash_item, "block hash")
    expect(len(block_hash) in (0, 32), "block hash: expected 0 or 32 bytes")
    valid_round = rlp.as_int(valid_item, "valid round", 32) - 1
    expect(valid_round < round_number, "valid round is not below the round")
    expect(kind is not Kind.PROPOSAL or len(block_hash) == 32, "a proposal names a block")
    expect(valid_round == NONE or (kind is not Kind.PRECOMMIT and len(block_hash) == 32), "stray valid round")
    return Hash32(block_hash), valid_round


def statement_from_item(item: rlp.Item) -> Statement:
    """Decode a statement. Raises RLPError or MalformedMessage."""
    fields = rlp.as_list(item, "statement", 7)
    kind = _kind(fields[0])
    round_number = _round(fields[2])
    block_hash, valid_round = _value(kind, round_number, fields[3], fields[4])
    return Statement(
        kind,
        rlp.as_int(fields[1], "height", 63),
        round_number,
        block_hash,
        valid_round,
        Address(rlp.as_bytes(fields[5], "validator", 20)),
        rlp.as_bytes(fields[6], "signature", SIGNATURE_BYTES),
    )


def certificate_from_item(item: rlp.Item) -> Certificate:
    """Decode a certificate. Raises RLPError or MalformedMessage."""
    fields = rlp.as_list(item, "certificate", 6)
    kind = _kind(fields[0])
    expect(kind is not Kind.PROPOSAL, "certificate: proposals are not votes")
    round_number = _round(fields[2])
    block_hash, valid_round = _value(kind, round_number, fields[3], fields[4])
    expect(len(block_hash) == 32, "certificate: for no block")
    pairs = rlp.as_list(fields[5], "signatures")
    expect(0 < len(pairs) <= VALIDATORS_MAX, "certificate: number of signatures out of range")
    signatures: list[tuple[Address, bytes]] = []
    for pair in pairs:
        address_item, signature_item = rlp.as_list(pair, "signature pair", 2)
        address = Address(rlp.as_bytes(address_item, "signer", 20))
        expect(not signatures or signatures[-1][0] < address, "certificate: signers not in ascending order")
        signatures.append((address, rlp.as_bytes(signature_item, "signature", SIGNATURE_BYTES)))
    return Certificate(
        kind, rlp.as_int(fields[1], "height", 63), round_number, block_hash, valid_round, tuple(signatures)
    )


def _block(item: rlp.Item) -> Block:
    try:
        return decode_block(rlp.as_bytes(item, "block"))
    except (InvalidBlock, InvalidTransaction) as error:
        raise MalformedMessage(f"block: {error}") from error
