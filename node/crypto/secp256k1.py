"""secp256k1 signatures over 32-byte digests, through btclib-secp256k1 (libsecp256k1)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from btclib_secp256k1 import context, ffi, keys, lib, recovery

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.scalars import Address

ORDER: Final = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
HALF_ORDER: Final = ORDER // 2
_KEY_SIZE: Final = 32


class SignatureError(ValueError):
    """The signature, digest or key is invalid."""


def public_key_of(private_key: bytes) -> bytes:
    """The uncompressed public key, 64 bytes (x ‖ y)."""
    return keys.pubkey_from_prvkey(_padded(private_key), compressed=False)[1:]


def compressed_public_key_of(private_key: bytes) -> bytes:
    """The public key as 33 bytes: 2 or 3 for an even or odd y, then x."""
    return keys.pubkey_from_prvkey(_padded(private_key))


def address_of(public_key: bytes) -> Address:
    """The address for a 64-byte public key (Yellow Paper, appendix F)."""
    return Address(keccak256(public_key)[12:])


def address_of_private_key(private_key: bytes) -> Address:
    """The address for a 32-byte private key."""
    return address_of(public_key_of(private_key))


def sign(digest: bytes, private_key: bytes) -> tuple[int, int, int]:
    """Deterministic (RFC 6979) low-s signature: (y_parity, r, s)."""
    # verify=False, because the check takes twice as long as the signature
    signature, parity = recovery.sign(digest, _padded(private_key), verify=False)
    return parity, int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")


def recover(digest: bytes, y_parity: int, r: int, s: int) -> bytes:
    """The public key (64 bytes) that signed ``digest``. Accepts a high s; callers that need EIP-2 must check it."""
    if not (0 < r < ORDER and 0 < s < ORDER) or y_parity not in (0, 1):
        raise SignatureError("signature values out of range")
    try:
        key = recovery.recover(digest, r.to_bytes(32, "big") + s.to_bytes(32, "big"), y_parity, compressed=False)
    except ValueError as error:  # there is no point with x = r
        raise SignatureError("no public key fits the signature") from error
    return key[1:]


def recover_address(digest: bytes, y_parity: int, r: int, s: int) -> Address:
    """The address that signed ``digest``. Raises SignatureError."""
    signer = _compiled[0](digest, y_parity, r, s) if _compiled else None
    return signer or address_of(recover(digest, y_parity, r, s))


RecoverSigner = Callable[[bytes, int, int, int], Address | None]
_compiled: Final[list[RecoverSigner]] = []


def use(function: RecoverSigner) -> None:
    """Recover addresses with a compiled function. It returns None for an invalid signature."""
    _compiled[:] = [function]


def library_addresses() -> dict[str, int]:
    """Where the context and the functions of libsecp256k1 are that such a function needs."""
    pointers = {
        "curve": context.ctx,
        "parse_signature": ffi.addressof(lib, "secp256k1_ecdsa_recoverable_signature_parse_compact"),
        "recover_key": ffi.addressof(lib, "secp256k1_ecdsa_recover"),
        "serialize_key": ffi.addressof(lib, "secp256k1_ec_pubkey_serialize"),
    }
    return {name: int(ffi.cast("uintptr_t", pointer)) for name, pointer in pointers.items()}


def _padded(private_key: bytes) -> bytes:
    """The key with 32 bytes. Some tools drop leading zero bytes."""
    return private_key.rjust(_KEY_SIZE, b"\0")
