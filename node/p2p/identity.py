"""The identity of a node: an X25519 key pair. The public key is its NodeId, which is part of its dial string."""

from __future__ import annotations

from typing import Final, NewType

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.addresses import split_address

NodeId = NewType("NodeId", bytes)
"""An X25519 public key of 32 bytes (RFC 7748)."""

NODE_ID_BYTES: Final = 32
SEED_BYTES: Final = 32
SCHEME: Final = "evmesh://"


class InvalidKey(ValueError):
    """The bytes are not a valid key."""


class KeyPair:
    """An X25519 private key with its public key. The private key never appears in a repr."""

    __slots__ = ("_private", "public")

    def __init__(self, seed: bytes) -> None:
        """Make the pair from 32 secret bytes. Raises InvalidKey."""
        if len(seed) != SEED_BYTES:
            raise InvalidKey(f"a node key has {SEED_BYTES} bytes, not {len(seed)}")
        self._private = X25519PrivateKey.from_private_bytes(seed)
        self.public = self._private.public_key().public_bytes_raw()

    def agree(self, other_public: bytes) -> bytes:
        """The shared secret (32 bytes) with another public key. Raises InvalidKey for points of small order."""
        try:
            return self._private.exchange(X25519PublicKey.from_public_bytes(other_public))
        except ValueError as error:
            raise InvalidKey("not a usable X25519 public key") from error

    def __repr__(self) -> str:
        return f"KeyPair({self.public.hex()[:16]}…)"


class Identity:
    """The permanent key pair of a node."""

    __slots__ = ("key", "node_id")

    def __init__(self, seed: bytes) -> None:
        """Make the identity from 32 secret bytes. Raises InvalidKey."""
        self.key = KeyPair(seed)
        self.node_id = NodeId(self.key.public)

    @classmethod
    def from_hex(cls, text: str) -> Identity:
        """Make the identity from the text of a key file. Raises InvalidKey.

        The text has 64 hex digits, with or without 0x and white space.
        """
        digits = text.strip().removeprefix("0x")
        try:
            seed = bytes.fromhex(digits)
        except ValueError:
            raise InvalidKey("a node key file holds 64 hex digits") from None  # without the text, which is secret
        return cls(seed)

    def dial_string(self, address: str) -> str:
        """The dial string for this node at ``host:port``, which other nodes can use as a bootnode."""
        return str(DialAddress(self.node_id, address))

    def __repr__(self) -> str:
        return f"Identity({short(self.node_id)})"


@frozen
class DialAddress:
    """A node and its listen address: ``evmesh://<64 hex>@host:port``."""

    node_id: NodeId
    address: str

    def __str__(self) -> str:
        return f"{SCHEME}{self.node_id.hex()}@{self.address}"


def parse_dial_string(text: str) -> DialAddress:
    """Parse a dial string. Raises ValueError, which names the invalid part."""
    if not text.startswith(SCHEME):
        raise ValueError(f"dial string {text!r} does not start with {SCHEME}")
    identity, separator, address = text.removeprefix(SCHEME).partition("@")
    if not separator:
        raise ValueError(f"dial string {text!r} has no @host:port")
    try:
        node_id = bytes.fromhex(identity)
    except ValueError:
        raise ValueError(f"dial string {text!r}: the node id is not hex") from None
    if len(node_id) != NODE_ID_BYTES:
        raise ValueError(f"dial string {text!r}: a node id has {NODE_ID_BYTES} bytes, not {len(node_id)}")
    split_address(address)
    return DialAddress(NodeId(node_id), address)


def short(node_id: bytes) -> str:
    """The first eight hex digits, for logs."""
    return node_id.hex()[:8]
