"""Types and functions for numbers, addresses and hashes.

At run time they are ``int`` and ``bytes``. The NewTypes only tell their meaning.
"""

from __future__ import annotations

from typing import Final, NewType

Address = NewType("Address", bytes)
"""20 bytes: the last 20 of keccak256(public key)."""
Hash32 = NewType("Hash32", bytes)
"""32 bytes."""

U63_MAX: Final = 2**63 - 1
U64_MAX: Final = 2**64 - 1
U256_MAX: Final = 2**256 - 1
U256_MOD: Final = 2**256

ZERO_ADDRESS: Final = Address(b"\x00" * 20)
ZERO_HASH: Final = Hash32(b"\x00" * 32)

WEI: Final = 1
GWEI: Final = 10**9
ETHER: Final = 10**18


def to_signed(word: int) -> int:
    """A 256-bit word as a signed number (two's complement)."""
    return word - U256_MOD if word >> 255 else word


def to_unsigned(value: int) -> int:
    """A signed number as a 256-bit word (two's complement)."""
    return value & U256_MAX


def word_to_address(word: int) -> Address:
    """The address in a stack word: its low 160 bits."""
    return Address((word & ((1 << 160) - 1)).to_bytes(20, "big"))
