"""Logs as objects of Python (``node/types/receipts.py``), and their bloom filter (Yellow Paper 4.3.1)."""

from __future__ import annotations

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    is_null,
    load8,
    load64,
    load256,
    load_pointer,
    scratch,
    store8,
    store64,
    zero_bytes,
)
from evmesh.node.evm.native.compiler.types import ptr, size_of, u8, u64, u256
from evmesh.node.evm.native.runtime.keccak import keccak256
from evmesh.node.evm.native.runtime.logs import HEAD, record_size
from evmesh.node.evm.native.runtime.objects import (
    BLOOM_ENTRIES,
    BYTES,
    COUNT,
    LIST_ITEMS,
    TYPE,
    BloomEntry,
    Python,
    fill,
    in_python,
)
from evmesh.node.evm.native.runtime.records import Run
from evmesh.node.evm.native.runtime.world import mixed
from evmesh.node.types.receipts import BLOOM_BYTES


def make_logs(python: Python, run: Run, addresses: ptr) -> ptr:
    """A tuple of the run's logs. ``addresses``: a list with the address of each account in the run's table."""
    logs: ptr = ptr(ask(python.new_tuple, ptr(run.logs_count)))
    record: ptr = run.logs
    index: u64 = 0
    while index < run.logs_count and not is_null(logs):
        address: ptr = load_pointer(load_pointer(addresses, LIST_ITEMS), load64(record) << 3)
        logs = fill(python, logs, index, make_log(python, record, address))
        record = record + record_size(load64(record, 8), load64(record, 16))
        index = index + 1
    return logs


def make_log(python: Python, record: ptr, address: ptr) -> ptr:
    """The Log of a record."""
    count: u64 = load64(record, 8)
    topics: ptr = ptr(ask(python.new_tuple, ptr(count)))
    index: u64 = 0
    while index < count:
        topics = fill(python, topics, index, ptr(ask(python.new_bytes, record + HEAD + 32 * index, 32)))
        index = index + 1
    ask(python.keep, address)
    fields: ptr = fill(python, ptr(ask(python.new_tuple, ptr(u64(3)))), 0, address)
    fields = fill(python, fields, 1, topics)
    fields = fill(python, fields, 2, ptr(ask(python.new_bytes, record + HEAD + 32 * count, load64(record, 16))))
    if is_null(fields):
        return fields
    log: ptr = ptr(ask(python.call, python.new_log, u64(fields)))
    ask(python.release, fields)
    return log


def logs_bloom(state: ptr, logs: ptr) -> ptr:
    """The bloom filter of a tuple of logs, as bytes. Leaves other objects to Python."""
    python = Python(state + BYTES)
    if load64(logs, TYPE) != python.tuple_type:
        return in_python(python, python.plain_bloom, logs)
    bloom: ptr = scratch(BLOOM_BYTES)
    zero_bytes(bloom, BLOOM_BYTES)
    index: u64 = 0
    while index < load64(logs, COUNT):
        if not add_log_bits(python, bloom, load_pointer(logs + python.tuple_items, index << 3)):
            return in_python(python, python.plain_bloom, logs)
        index = index + 1
    return ptr(ask(python.new_bytes, bloom, BLOOM_BYTES))


def add_log_bits(python: Python, bloom: ptr, log: ptr) -> bool:
    """Set the bits of a log's address and topics. False if one of the objects has another type."""
    if load64(log, TYPE) != python.log_type or load64(log, COUNT) != 3:
        return False
    topics: ptr = load_pointer(log + python.tuple_items, 8)
    if load64(topics, TYPE) != python.tuple_type:
        return False
    index: u64 = 0
    while index < load64(topics, COUNT):
        if not add_entry_bits(python, bloom, load_pointer(topics + python.tuple_items, index << 3)):
            return False
        index = index + 1
    return add_entry_bits(python, bloom, load_pointer(log + python.tuple_items))


def add_entry_bits(python: Python, bloom: ptr, entry: ptr) -> bool:
    """Set the three bits of an address or topic. False if it is no bytes object."""
    if load64(entry, TYPE) != python.bytes_type:
        return False
    digest: ptr = scratch(32)
    hash_entry(python, entry + BYTES, load64(entry, COUNT), digest)
    for pair in range(3):
        bit: u64 = (u64(load8(digest, 2 * pair)) << 8 | u64(load8(digest, 2 * pair + 1))) & 2047
        at: u64 = BLOOM_BYTES - 1 - (bit >> 3)
        store8(bloom, at, load8(bloom, at) | u8(u64(1) << (bit & 7)))
    return True


def hash_entry(python: Python, entry: ptr, size: u64, digest: ptr) -> None:
    """Write at least eight bytes of an entry's hash to ``digest``, which has 32.

    The logs of a block repeat a few addresses and topics. Each has one possible place among those that were hashed.
    """
    if size == 0 or size > 32:
        keccak256(entry, size, digest)
        return
    zero_bytes(digest, 32)
    copy_bytes(digest, entry, size)
    content: u256 = load256(digest)
    known = BloomEntry(python.bloom_entries + (mixed(content, 0) & (BLOOM_ENTRIES - 1)) * size_of(BloomEntry))
    if known.size != size or known.content != content:
        keccak256(entry, size, digest)
        known.content = content
        known.size = size
        known.hashed = load64(digest)
    store64(digest, 0, known.hashed)
