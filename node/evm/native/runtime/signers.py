"""The address that signed a digest: the fast way of ``node/crypto/secp256k1.py``. libsecp256k1 does the arithmetic.

The library's own binding releases the interpreter's lock three times for a signature. While another thread executes a
block, getting the lock back takes longer than the signature.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    load64,
    load_pointer,
    scratch,
    store64,
)
from evmesh.node.evm.native.compiler.types import ptr, u32, u64
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import (
    BIG_ENDIAN,
    BYTES,
    LITTLE_ENDIAN,
    Python,
    is_bytes,
    none,
    store_number,
)

UNCOMPRESSED: Final = 2
"""SECP256K1_EC_UNCOMPRESSED: the byte 4, then x and y."""


def recover_signer(state: ptr, arguments: ptr, count: u64) -> ptr:
    """The address as bytes, or None if there is none. ``arguments``: digest, y parity, r, s."""
    python = Python(state + BYTES)
    parity: ptr = scratch(8)
    compact: ptr = scratch(64)
    if not (
        count == 4
        and is_bytes(python, load_pointer(arguments), 32)
        and store_number(python, load_pointer(arguments, 8), parity, 8, LITTLE_ENDIAN)
        and load64(parity) <= 1
        and store_number(python, load_pointer(arguments, 16), compact, 32, BIG_ENDIAN)
        and store_number(python, load_pointer(arguments, 24), compact + 32, 32, BIG_ENDIAN)
    ):
        return none(python)
    signature: ptr = scratch(72)
    key: ptr = scratch(64)
    if u32(ask(python.parse_signature, python.curve, u64(signature), u64(compact), load64(parity))) == 0:
        return none(python)
    if u32(ask(python.recover_key, python.curve, u64(key), u64(signature), load64(arguments) + BYTES)) == 0:
        return none(python)
    point: ptr = scratch(72)
    size: ptr = scratch(8)
    store64(size, 0, 65)
    ask(python.serialize_key, python.curve, u64(point), u64(size), u64(key), UNCOMPRESSED)
    digest: ptr = scratch(32)
    keccak256(point + 1, 64, digest)
    return ptr(ask(python.new_bytes, digest + 12, 20))
