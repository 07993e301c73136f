"""Accounts from a mnemonic: BIP-39 seed, BIP-32 derivation, BIP-44 paths, EIP-55 addresses.

The funded accounts come from a publicly known mnemonic, so that all tools can use them. Validator keys come from a
secret of the run and have another path.
"""

from __future__ import annotations

import hashlib
import hmac
import re
import secrets
import unicodedata
from dataclasses import field
from pathlib import Path
from typing import Final

from evmesh.network.failures import BadInput
from evmesh.network.misplaced_secrets import quoted
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.crypto.secp256k1 import ORDER, address_of_private_key, compressed_public_key_of
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address

DEFAULT_MNEMONIC: Final = "test test test test test test test test test test test junk"
ACCOUNT_PATH: Final = "m/44'/60'/0'/0"
VALIDATOR_PATH: Final = "m/44'/60'/1'/0"
HARDENED: Final = 0x80000000
_WORD_COUNTS: Final = (12, 15, 18, 21, 24)


@frozen
class Account:
    """A private key and its address."""

    index: int
    address: Address
    private_key: bytes = field(repr=False)

    @property
    def checksummed(self) -> str:
        """The address with its checksum."""
        return checksum_address(self.address)


@frozen
class ExtendedKey:
    """A key of a BIP-32 tree: a private key and its chain code."""

    private_key: bytes = field(repr=False)
    chain_code: bytes = field(repr=False)

    @classmethod
    def from_seed(cls, seed: bytes) -> ExtendedKey:
        """The root key (BIP-32, master key generation)."""
        digest = hmac.digest(b"Bitcoin seed", seed, "sha512")
        return cls(digest[:32], digest[32:])

    def child(self, index: int) -> ExtendedKey:
        """The child key with this index; it is hardened from 2^31 on (BIP-32, CKDpriv)."""
        if index >= HARDENED:
            data = b"\x00" + self.private_key
        else:
            data = compressed_public_key_of(self.private_key)
        digest = hmac.digest(self.chain_code, data + index.to_bytes(4, "big"), "sha512")
        tweak = int.from_bytes(digest[:32], "big")
        key = (tweak + int.from_bytes(self.private_key, "big")) % ORDER
        if tweak >= ORDER or key == 0:  # BIP-32: use the next index instead; the probability is 1 in 2^127
            raise ValueError(f"child {index} is not a valid key")
        return ExtendedKey(key.to_bytes(32, "big"), digest[32:])

    def descend(self, path: str) -> ExtendedKey:
        """The key at a path such as ``m/44'/60'/0'/0/1``. Raises BadInput."""
        steps = path.split("/")
        if steps[0] != "m":
            raise BadInput(f"derivation path {path!r} does not begin with m/")
        key = self
        for step in steps[1:]:
            digits = step.removesuffix("'")
            if not (digits.isascii() and digits.isdigit()) or int(digits) >= HARDENED:
                raise BadInput(f"derivation path {path!r}: {step!r} is not an index")
            key = key.child(int(digits) + (HARDENED if step.endswith("'") else 0))
        return key


def random_mnemonic(words: int = 12) -> str:
    """A new mnemonic with a valid checksum (BIP-39). Raises BadInput."""
    if words not in _WORD_COUNTS:
        raise BadInput(f"a mnemonic of {words} words", f"choose one of {', '.join(map(str, _WORD_COUNTS))}")
    checksum_bits = words // 3
    entropy = secrets.token_bytes(4 * checksum_bits)
    checksum = hashlib.sha256(entropy).digest()[0] >> (8 - checksum_bits)
    number = int.from_bytes(entropy, "big") << checksum_bits | checksum
    known = Path(__file__).with_name("bip39_english.txt").read_text("ascii").split()
    return " ".join(known[number >> 11 * place & 2047] for place in reversed(range(words)))


def words_of(mnemonic: str) -> list[str]:
    """The words of a mnemonic (BIP-39). Checks neither their spelling nor their checksum. Raises BadInput."""
    try:
        mnemonic.encode()
    except UnicodeEncodeError:
        raise BadInput("the mnemonic is not UTF-8 text", "save it as UTF-8, or type it again") from None
    words = unicodedata.normalize("NFKD", mnemonic).split()
    if len(words) not in _WORD_COUNTS:
        raise BadInput(
            f"a mnemonic of {len(words)} words",
            f"BIP-39 mnemonics have {', '.join(map(str, _WORD_COUNTS[:-1]))} or {_WORD_COUNTS[-1]} words",
        )
    return words


def seed_of(mnemonic: str, passphrase: str = "") -> bytes:
    """The 64-byte seed of a mnemonic (BIP-39). Raises BadInput."""
    salt = unicodedata.normalize("NFKD", "mnemonic" + passphrase)
    return hashlib.pbkdf2_hmac("sha512", " ".join(words_of(mnemonic)).encode(), salt.encode(), 2048)


def path_of(text: str) -> str:
    """A derivation path (BIP-32) without a slash at its end. Raises BadInput."""
    path = text.rstrip("/")
    if not re.fullmatch(r"m(/\d{1,9}'?){0,8}", path):
        raise BadInput(f"{text!r:.80} is not a derivation path", f"the usual one is {ACCOUNT_PATH}")
    return path


def derive_accounts(seed: bytes, count: int, path: str = ACCOUNT_PATH) -> list[Account]:
    """The accounts from ``path/0`` to ``path/count-1``."""
    parent = ExtendedKey.from_seed(seed).descend(path)
    accounts = []
    for index in range(count):
        key = parent.child(index).private_key
        accounts.append(Account(index, address_of_private_key(key), key))
    return accounts


def checksum_address(address: bytes) -> str:
    """The address with 0x and upper and lower case as checksum (EIP-55)."""
    digits = address.hex()
    digest = keccak256(digits.encode()).hex()
    return "0x" + "".join(c.upper() if int(h, 16) >= 8 else c for c, h in zip(digits, digest, strict=False))


def parse_hash(text: str) -> str:
    """Parse the hash of a block or transaction, with or without 0x. Raises BadInput."""
    digits = text.removeprefix("0x").lower()
    if not re.fullmatch(r"[0-9a-f]{64}", digits):
        raise BadInput(f"{text[:80]!r} is not a hash", "a hash is 0x and 64 hex digits")
    return "0x" + digits


def parse_address(text: str) -> Address:
    """Parse an address with 0x. Mixed upper and lower case must be the right checksum (EIP-55). Raises BadInput."""
    text = "0x" + text[2:] if text.startswith("0X") else text
    digits = text.removeprefix("0x")
    if not re.fullmatch(r"0x[0-9a-fA-F]{40}", text):
        raise BadInput(f"{quoted(text)} is not an address", "an address is 0x and 40 hex digits")
    address = Address(bytes.fromhex(digits))
    if digits not in (digits.lower(), digits.upper()) and checksum_address(address) != text:
        raise BadInput(
            f"{text} has a wrong checksum",
            f"check for typing errors; without upper case there is no checksum: {text.lower()}",
        )
    return address
