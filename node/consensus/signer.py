"""Signs with the validator keys, and refuses messages that conflict with earlier ones.

``Signer`` (bft) signs one message per slot (height, round, kind). If asked again, it returns the stored message. It
refuses lower heights and rounds.
``ProtectedSigner`` (pos) has several keys and signs only what ``SlashingProtection`` allows.

Both write each message to the consensus log before they return it, so that a restart cannot lead to a conflict either.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from evmesh.node.consensus.engine import ConsensusMessage, Domain, Draft, LogRecord, MalformedMessage, Unsigned
from evmesh.node.consensus.journal import Journal
from evmesh.node.consensus.pos.protection import SlashingProtection
from evmesh.node.crypto import secp256k1
from evmesh.node.primitives.scalars import Address

LOG_RECORDS_MAX: Final = 128
"""When the log of a ``ProtectedSigner`` is longer, records that are no longer needed are deleted."""


class RefusedToSign(Exception):
    """The message must not be signed. The error says why."""


class Secp256k1Key:
    """A private key in memory. Its repr shows the address only."""

    __slots__ = ("_private_key", "address")

    def __init__(self, private_key: bytes) -> None:
        self.address: Address = secp256k1.address_of_private_key(private_key)
        self._private_key = private_key

    def sign(self, digest: bytes) -> bytes:
        """r ‖ s ‖ y parity (RFC 6979, low s)."""
        y_parity, r, s = secp256k1.sign(digest, self._private_key)
        return r.to_bytes(32, "big") + s.to_bytes(32, "big") + bytes((y_parity,))

    def __repr__(self) -> str:
        return f"Secp256k1Key(0x{self.address.hex()})"


def _sign(
    key: Secp256k1Key, domain: Domain, journal: Journal, draft: Draft, proof: ConsensusMessage | None
) -> tuple[ConsensusMessage, LogRecord]:
    """Sign a message and log it, before anybody gets it: after a crash it counts as signed."""
    message = draft.signed(key.sign(draft.signing_digest(domain)))
    record = LogRecord(*draft.slot, message.encode(), proof.encode() if proof else b"")
    journal.append(record)
    return message, record


class Signer:
    """Signs with one key on one chain, only one message per slot."""

    def __init__(
        self,
        key: Secp256k1Key,
        domain: Domain,
        journal: Journal,
        decode: Callable[[bytes], ConsensusMessage],
        head_number: int,
    ) -> None:
        self._key = key
        self._domain = domain
        self._journal = journal
        self._decode = decode
        self._decided = head_number
        self._highest: tuple[int, int] = (0, 0)
        self._stored: dict[tuple[int, int, int], bytes] = {}
        """The signed messages. They stay encoded, because a decoded proposal takes five times the memory."""
        for record in journal.records:
            self._stored[record.height, record.round, record.kind] = record.message
            self._highest = max(self._highest, (record.height, record.round))

    @property
    def address(self) -> Address:
        """Who signs here."""
        return self._key.address

    def may_sign(self, slot: tuple[int, int, int]) -> ConsensusMessage | None:
        """The message that was signed for this slot, or None if the slot is free. Raises RefusedToSign."""
        stored = self._stored.get(slot)
        if stored is not None:
            return self._decode(stored)
        height, round_number, _ = slot
        if self._journal.damage:
            raise RefusedToSign(self._journal.damage)
        if height <= self._decided:
            raise RefusedToSign(f"height {height} is decided")
        if (height, round_number) < self._highest:
            raise RefusedToSign(f"already signed at height {self._highest[0]} round {self._highest[1]}")
        return None

    def sign(self, draft: Draft, proof: ConsensusMessage | None) -> ConsensusMessage:
        """The signed message, durable with its proof. Raises RefusedToSign, or OSError when the disk fails."""
        slot = draft.slot
        earlier = self.may_sign(slot)
        if earlier is not None:
            return earlier
        message, record = _sign(self._key, self._domain, self._journal, draft, proof)
        self._stored[slot] = record.message
        self._highest = slot[:2]
        return message

    def sign_unrecorded(self, message: Unsigned) -> ConsensusMessage:
        """Sign a message that cannot conflict with others, without logging it. Raises RefusedToSign."""
        if self._journal.damage:
            raise RefusedToSign(self._journal.damage)
        return message.signed(self._key.sign(message.signing_digest(self._domain)))

    def decided(self, height: int) -> None:
        """Refuse to sign anything up to ``height`` from now on, and drop its records."""
        self._decided = max(self._decided, height)
        self._journal.forget_below(self._decided)
        self._stored = {slot: message for slot, message in self._stored.items() if slot[0] >= self._decided}


class ProtectedSigner:
    """Signs with several keys on one chain, as far as ``protection`` allows."""

    def __init__(
        self,
        keys: Iterable[Secp256k1Key],
        domain: Domain,
        journal: Journal,
        protection: SlashingProtection,
        decode: Callable[[bytes], ConsensusMessage],
    ) -> None:
        self._keys = {key.address: key for key in keys}
        self._domain = domain
        self._journal = journal
        self._protection = protection
        self._signed: list[tuple[LogRecord, object]] = []
        for record in journal.records:
            try:
                message = decode(record.message)
            except MalformedMessage as error:
                journal.damage = f"consensus log: a record is no message: {error}"
                break
            protection.signed(message)
            self._signed.append((record, protection.summary(message)))
        self._drop_superseded()

    def sign(self, draft: Draft, proof: ConsensusMessage | None) -> ConsensusMessage:
        """The signed message, durable with its proof. Raises RefusedToSign, or OSError when the disk fails."""
        key = self._keys.get(draft.validator)
        if key is None:
            raise RefusedToSign(f"no key of 0x{draft.validator.hex()} is here")
        if self._journal.damage:
            raise RefusedToSign(self._journal.damage)
        refusal = self._protection.refusal(draft)
        if refusal:
            raise RefusedToSign(refusal)
        message, record = _sign(key, self._domain, self._journal, draft, proof)
        self._protection.signed(message)
        self._signed.append((record, self._protection.summary(message)))
        self._drop_superseded()
        return message

    def _drop_superseded(self) -> None:
        """Forget the records that slashing protection no longer needs. A proposal's record contains a whole block."""
        self._signed = [entry for entry in self._signed if self._protection.must_keep(entry[1])]

    def sign_unrecorded(self, message: Unsigned) -> ConsensusMessage:
        """Always raises RefusedToSign: this engine logs every message that it signs."""
        raise RefusedToSign("no message of this engine goes unrecorded")

    def decided(self, height: int) -> None:
        """Shorten the log if it is long. ``height`` is not used: protection depends on slots and epochs."""
        if len(self._journal) > LOG_RECORDS_MAX:
            self._journal.replace([record for record, _ in self._signed])
