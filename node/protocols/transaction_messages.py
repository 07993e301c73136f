"""The messages with which nodes exchange transactions: topics, sizes and encoding."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

import msgpack

from evmesh.node.primitives.scalars import Hash32

BATCH: Final = "tx/batch"
"""Topic: a msgpack array of encoded transactions."""
HASHES: Final = "tx/hashes"
"""Topic: hashes of transactions that the sender has."""
WANTED: Final = "tx/wanted"
"""Topic: hashes of transactions that the sender requests."""
BLOBS: Final = "tx/blobs"
"""Topic: a blob transaction in its network encoding."""

BATCH_BYTES: Final = 60 * 1024
"""Below the 64 KiB of a p2p frame, which needs some bytes itself."""
BATCH_BYTES_MAX: Final = 256 * 1024
"""A batch can have a single larger transaction. The pool limits its size."""
BATCH_ITEMS_MAX: Final = 4096
HASHES_MAX: Final = 1024
WANTED_MAX: Final = 256

_pack: Final[Callable[[list[bytes]], bytes]] = msgpack.Packer().pack
"""Not ``packb``, which allocates a large buffer for each call."""


def join_batches(items: Iterable[bytes]) -> list[bytes]:
    """Encoded transactions as the payloads of batches."""
    return list(batches_of(items))


def batches_of(items: Iterable[bytes]) -> Iterator[bytes]:
    """As ``join_batches``, but packs each batch only when the caller takes it."""
    gathered: list[bytes] = []
    size = 0
    for item in items:
        if gathered and (size + len(item) > BATCH_BYTES or len(gathered) >= BATCH_ITEMS_MAX):
            yield _pack(gathered)
            gathered, size = [], 0
        gathered.append(item)
        size += len(item) + 5
    if gathered:
        yield _pack(gathered)


def split_batch(payload: bytes) -> list[bytes] | None:
    """The encoded transactions of a batch; None if it is malformed or too large."""
    if len(payload) > BATCH_BYTES_MAX:
        return None
    try:
        items: Any = msgpack.unpackb(
            payload,
            raw=True,
            max_array_len=BATCH_ITEMS_MAX,
            max_bin_len=BATCH_BYTES_MAX,
            max_str_len=0,
            max_map_len=0,
            max_ext_len=0,
        )
    except (ValueError, msgpack.UnpackException):
        return None
    if type(items) is not list or not items or not all(type(item) is bytes and item for item in items):
        return None
    return items


def split_hashes(payload: bytes, count_max: int) -> list[Hash32] | None:
    """The hashes of a message; None if it is malformed or too large."""
    count, rest = divmod(len(payload), 32)
    if rest or not 0 < count <= count_max:
        return None
    return [tx_hash for (tx_hash,) in struct.iter_unpack("32s", payload)]
