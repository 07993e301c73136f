"""The address that signed a digest: the fast way of ``node/crypto/secp256k1.py``. libsecp256k1 does the arithmetic.

The library's own binding releases the interpreter's lock three times for a signature. While another thread executes a
block, getting the lock back takes longer than the signature.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    load8,
    load64,
    load256,
    load_pointer,
    scratch,
    store8,
    store64,
    swap_bytes,
    zero_bytes,
)
from evmesh.node.evm.native.compiler.types import ptr, u32, u64, u256
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import (
    BIG_ENDIAN,
    BYTES,
    COUNT,
    LITTLE_ENDIAN,
    TYPE,
    Python,
    is_bytes,
    none,
    store_number,
)
from evmesh.node.evm.native.runtime.rlp_objects import Item, count_items, find_item, write_length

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
    return signer(python, load_pointer(arguments) + BYTES, compact, load64(parity))


def recover_sender(state: ptr, raw: ptr) -> ptr:
    """The same for the encoding of a typed transaction, which signs its type and all items but the last three."""
    python = Python(state + BYTES)
    size: u64 = load64(raw, COUNT)
    if load64(raw, TYPE) != python.bytes_type or size == 0 or size + 16 > python.room_end - python.room:
        return none(python)
    whole = Item(scratch(24))
    end: ptr = raw + BYTES + size
    if not find_item(raw + BYTES + 1, end, whole) or whole.end != end or whole.is_list == 0:
        return none(python)
    count: u64 = count_items(whole)
    if count < 3 or count >> 63 != 0:
        return none(python)
    item = Item(scratch(24))
    item.end = whole.start
    while count > 3:
        find_item(item.end, end, item)
        count = count - 1
    signed_size: u64 = item.end - whole.start
    numbers: ptr = scratch(96)
    zero_bytes(numbers, 96)
    for index in range(3):  # y parity, r, s
        find_item(item.end, end, item)
        length: u64 = item.end - item.start
        if item.is_list == 1 or length > 32:
            return none(python)
        copy_bytes(numbers + 32 * (index + 1) - length, item.start, length)
    parity: u256 = swap_bytes(load256(numbers))
    if parity > 1:
        return none(python)
    copy_bytes(python.room_end - signed_size, whole.start, signed_size)
    signed: ptr = write_length(python.room_end - signed_size, signed_size, 0xC0) - 1
    store8(signed, 0, load8(raw + BYTES))
    digest: ptr = scratch(32)
    keccak256(signed, python.room_end - signed, digest)
    return signer(python, digest, numbers + 32, u64(parity))


def signer(python: Python, digest: ptr, compact: ptr, parity: u64) -> ptr:
    """The address as bytes, or None. ``compact``: r and s, 32 bytes each."""
    signature: ptr = scratch(72)
    key: ptr = scratch(64)
    if u32(ask(python.parse_signature, python.curve, u64(signature), u64(compact), parity)) == 0:
        return none(python)
    if u32(ask(python.recover_key, python.curve, u64(key), u64(signature), u64(digest))) == 0:
        return none(python)
    point: ptr = scratch(72)
    size: ptr = scratch(8)
    store64(size, 0, 65)
    ask(python.serialize_key, python.curve, u64(point), u64(size), u64(key), UNCOMPRESSED)
    hashed: ptr = scratch(32)
    keccak256(point + 1, 64, hashed)
    return ptr(ask(python.new_bytes, hashed + 12, 20))
