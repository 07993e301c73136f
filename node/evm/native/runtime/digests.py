"""keccak256 of a contract's memory, and of bytes objects.

Contracts hash the same mapping keys repeatedly, so a cache keeps their inputs of 64 bytes. Each input has only one
possible place in the cache. A cached hash takes a twentieth of the time.
"""

from __future__ import annotations

from evmesh.node.evm.native.compiler.intrinsics import (
    apart,
    ask,
    inline,
    likely,
    load64,
    load256,
    scratch,
    store64,
    store256,
    swap_bytes,
)
from evmesh.node.evm.native.compiler.types import ptr, u64, u256
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.objects import BYTES, COUNT, TYPE, Python, in_python
from evmesh.node.evm.native.runtime.records import DIGEST_BYTES, DIGESTS, Run
from evmesh.node.evm.native.runtime.world import mixed


def hash_of(data: ptr, size: u64) -> u256:
    """keccak256 as a word."""
    digest: ptr = scratch(32)
    keccak256(data, size, digest)
    return swap_bytes(load256(digest))


@apart
def hash_of_pair(run: Run, data: ptr) -> u256:
    """keccak256 of 64 bytes, from the cache if possible."""
    one: u256 = load256(data)
    other: u256 = load256(data, 32)
    # keys and slots are mostly small big-endian numbers, so swap the bytes: then the low limb has the difference
    at: u64 = mixed(swap_bytes(one), u64(swap_bytes(other))) & (DIGESTS - 1)
    place: ptr = run.digests + at * DIGEST_BYTES
    if likely(load64(place) == 1 and load256(place, 8) == one and load256(place, 40) == other):
        return load256(place, 72)
    word: u256 = hash_of(data, u64(64))
    store64(place, 0, 1)
    store256(place, 8, one)
    store256(place, 40, other)
    store256(place, 72, word)
    return word


@inline
def hash_of_memory(run: Run, data: ptr, size: u64) -> u256:
    """keccak256 as a word, from the cache if possible."""
    if size == 64:
        return hash_of_pair(run, data)
    return hash_of(data, size)


def hash_bytes(state: ptr, data: ptr) -> ptr:
    """keccak256 of a bytes object, as bytes. Leaves other objects to Python."""
    python = Python(state + BYTES)
    if load64(data, TYPE) != python.bytes_type:
        return in_python(python, python.plain_hash, data)
    digest: ptr = scratch(32)
    keccak256(data + BYTES, load64(data, COUNT), digest)
    return ptr(ask(python.new_bytes, digest, 32))
