"""Answers requests for decided blocks with their seals, which sync.py sends.

Request ``decided/1``: rlp([first, count]). Answer: rlp([[block, seal], …]), consecutive from ``first``, as many as fit
and exist; the list can be empty. Blocks and seals are strings with their own encodings.
"""

from __future__ import annotations

import asyncio
from typing import Final

from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.requests import RequestRefused
from evmesh.node.p2p.scoring import REJECTED
from evmesh.node.primitives import rlp

DECIDED: Final = "decided/1"
BLOCKS_MAX: Final = 64
ANSWER_BYTES_MAX: Final = 256 * 1024
"""A block that would make the answer longer is left out, unless it is the first.

An answer is one frame, and the peer disconnects if a frame takes longer than ``LinkTiming.silence_ms_max``.
"""
REQUEST_BYTES_MAX: Final = 32


def encode_range(number: int, count: int) -> bytes:
    """Encode a request for ``count`` blocks or headers."""
    return rlp.encode((number, count))


def decode_range(payload: bytes, count_max: int) -> tuple[int, int]:
    """Decode such a request: (number, count). Raises RLPError."""
    if len(payload) > REQUEST_BYTES_MAX:
        raise rlp.RLPError(f"request of {len(payload)} bytes")
    number, count = rlp.as_list(rlp.decode(payload), "request", 2)
    asked = rlp.as_int(number, "number", 63), rlp.as_int(count, "count", 16)
    if not 1 <= asked[1] <= count_max:
        raise rlp.RLPError("count out of bounds")
    return asked


def decode_request(payload: bytes) -> tuple[int, int]:
    """Decode a request for decided blocks: (first, count). Raises RLPError."""
    first, count = decode_range(payload, BLOCKS_MAX)
    if first < 1:
        raise rlp.RLPError("block 0 is not decided")
    return first, count


def decode_answer(payload: bytes, count: int) -> list[tuple[bytes, bytes]]:
    """Decode an answer: at most ``count`` pairs (block, seal), both still encoded. Raises RLPError."""
    pairs = []
    for entry in rlp.split_list(payload, count):  # split_list does not decode nested lists, which could be hostile
        parts = rlp.split_list(entry, 2)
        if len(parts) != 2:
            raise rlp.RLPError(f"entry: {len(parts)} items where block and seal were expected")
        pairs.append((rlp.decode_string(parts[0]), rlp.decode_string(parts[1])))
    return pairs


class Serving:
    """Answers ``decided/1`` from the chain's database."""

    def __init__(self, chain: ChainDoor) -> None:
        self._chain = chain

    async def serve(self, peer: NodeId, payload: bytes) -> bytes:
        """The answer to a request. Raises RequestRefused for a request that no honest node sends."""
        try:
            first, count = decode_request(payload)
        except rlp.RLPError as error:
            raise RequestRefused(f"{DECIDED}: {error}", REJECTED) from error
        entries: list[bytes] = []
        room = ANSWER_BYTES_MAX
        for number in range(first, first + count):
            block = self._chain.block_to_send(number)
            seal = self._chain.seal_of(block.hash) if block else None
            if block is None or seal is None:
                break
            entry = rlp.encode((block.encode(), seal))
            room -= len(entry)
            if room < 0 and entries:
                break
            entries.append(entry)
            await asyncio.sleep(0)  # so that reading many blocks does not delay votes
        return rlp.encode_list(entries)
