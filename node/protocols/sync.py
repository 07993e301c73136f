"""Sync: fetches decided blocks with their certificates, checks both, and passes them to the consensus engine.

    heights of peers ─▶ behind? ─▶ request ranges (one ahead) ─▶ decode, check hashes and certificates (a worker)
                                                                  │
    chain.head moves  ◀─ driver: execute, compare, store    ◀─────┘  up to a window ahead of the head

A block with a valid certificate is final, whoever sends it, so all peers can be used. A peer that sends something else
is penalised and not used further. The engine (rule R6) executes these blocks like all others, so sync decides nothing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from evmesh.node.consensus.bft.codec import BftCodec
from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.driver import ConsensusDriver
from evmesh.node.consensus.engine import ConsensusMessage, InvalidSeal, MalformedMessage, UnknownSigners
from evmesh.node.consensus.proposal_fields import has_its_body
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.requests import RequestFailed, Requests
from evmesh.node.p2p.scoring import REJECTED
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.protocols.serving import BLOCKS_MAX, DECIDED, decode_answer, encode_range
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.telemetry.logs import Log
from evmesh.node.types.blocks import Block, Header, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction

BEHIND_MIN: Final = 8
"""The number of missing blocks from which ranges are requested. Consensus messages close a smaller gap."""
WINDOW: Final = 12
"""The number of blocks after the head that are passed to the engine, which stores up to 16."""
REQUEST_TIMEOUT_MS: Final = 10_000
STALL_MS: Final = 30_000
"""A range is given up when no block has come for this time."""
PAUSE_MS: Final = 1_000
PEERS_MAX: Final = 256


@frozen
class _Entry:
    block: Block
    message: ConsensusMessage


class BadAnswer(ValueError):
    """A peer's answer does not match the request. The message says why."""


class Sync:
    """Fetches blocks while the node is far behind. ``note_height`` and ``note_decided`` tell it when that is so."""

    def __init__(
        self,
        chain: ChainDoor,
        asker: Requests,
        sink: ConsensusDriver,
        seals: BftCodec,
        runtime: Runtime,
        log: Log,
        penalise: Callable[[NodeId, int, str], None],
    ) -> None:
        self._chain = chain
        self._asker = asker
        self._sink = sink
        self._seals = seals
        self._runtime = runtime
        self._log = log
        self._penalise = penalise
        self._decided: dict[NodeId, int] = {}
        """The highest decided block of each peer, according to the peer."""
        self._turn = 0
        self._wake = asyncio.Event()
        self._moved = asyncio.Event()
        self._start = 0
        self._target = 0

    # --- what feeds it ---------------------------------------------------------------------------

    def note_height(self, peer: NodeId, height: int) -> None:
        """Record that a peer works on ``height``."""
        if peer not in self._decided and len(self._decided) >= PEERS_MAX:
            del self._decided[next(iter(self._decided))]
        self._decided[peer] = height - 1
        if self._is_behind():
            self._wake.set()

    def forget(self, peer: NodeId) -> None:
        """Remove a peer."""
        self._decided.pop(peer, None)

    def note_decided(self, header: Header) -> None:
        """Record that the head has moved."""
        self._moved.set()

    def progress(self) -> dict[str, int] | None:
        """The block numbers ``from`` and ``to`` of the present catch-up, or None."""
        return {"from": self._start, "to": self._target} if self._target else None

    def _is_behind(self) -> bool:
        return max(self._decided.values(), default=0) >= self._chain.head.number + BEHIND_MIN

    # --- the loop --------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled."""
        while True:
            self._wake.clear()
            if self._is_behind():
                await self._catch_up()
                await asyncio.sleep(PAUSE_MS / 1000)
            else:
                await self._wake.wait()

    async def _catch_up(self) -> None:
        """Fetch blocks from the head to the highest height of any peer. Ends early if there is no progress."""
        start = self._start = self._chain.head.number
        self._target = max(self._decided.values())
        self._log.info("catching up", head=start, target=self._target)
        fetching: asyncio.Task[tuple[NodeId, list[_Entry]]] | None = None
        try:
            parent = self._chain.head
            while parent.number < self._target:
                if fetching is None:
                    fetching = self._fetch_soon(parent.number + 1, parent.hash)
                peer, entries = await fetching
                fetching = None
                if not entries:
                    break
                last = entries[-1].block.header
                if last.number < self._target:
                    fetching = self._fetch_soon(last.number + 1, last.hash)
                if not await self._feed(peer, entries):
                    break
                parent = last
        finally:
            if fetching is not None:
                fetching.cancel()
            self._target = 0
        self._log.info("caught up", head=self._chain.head.number, blocks=self._chain.head.number - start)

    def _fetch_soon(self, first: int, parent_hash: Hash32) -> asyncio.Task[tuple[NodeId, list[_Entry]]]:
        return asyncio.get_running_loop().create_task(self._fetch(first, parent_hash), name="sync/fetch")

    async def _fetch(self, first: int, parent_hash: Hash32) -> tuple[NodeId, list[_Entry]]:
        """Fetch and check a range, from the first peer that has it. Empty if none has it."""
        for peer in self._peers_with(first):
            count = min(BLOCKS_MAX, max(self._decided.get(peer, 0) - first + 1, 1))
            try:
                answer = await self._asker.request(peer, DECIDED, encode_range(first, count), REQUEST_TIMEOUT_MS)
                entries = await self._runtime.workers.run(self._check, answer, first, count, parent_hash)
            except RequestFailed as failure:
                self._log.debug("range not delivered", peer=peer, first=first, why=str(failure))
                self.forget(peer)
                continue
            except BadAnswer as lie:
                self._log.warning("bad range", peer=peer, first=first, why=str(lie))
                self._penalise(peer, REJECTED, f"{DECIDED}: {lie}")
                self.forget(peer)
                continue
            if entries:
                return peer, entries
            self.forget(peer)  # it claimed more than it has; its next status may be correct
        return NodeId(b""), []

    def _peers_with(self, number: int) -> list[NodeId]:
        """The peers that have a block. Each call starts with another one."""
        peers = [peer for peer, decided in self._decided.items() if decided >= number]
        self._turn += 1
        shift = self._turn % len(peers) if peers else 0
        return peers[shift:] + peers[:shift]

    def _check(self, answer: bytes, first: int, count: int, parent_hash: Hash32) -> list[_Entry]:
        """Decode the blocks and check hashes and certificates; runs in a worker. Raises BadAnswer."""
        entries: list[_Entry] = []
        try:
            for offset, (encoded, seal) in enumerate(decode_answer(answer, count)):
                block = decode_block(encoded)
                if block.number != first + offset or block.header.parent_hash != parent_hash:
                    raise BadAnswer(f"block {block.number} does not follow")
                try:
                    self._seals.check_seal(block.header, seal)
                except UnknownSigners:
                    if block.number == self._chain.head.number + 1:
                        raise
                    break  # the validators change in this range, so the rest is requested again from there
                if not has_its_body(block):
                    raise BadAnswer(f"the body of block {block.number} does not belong to its header")
                block = block.packed()
                entries.append(_Entry(block, self._seals.decided(block, seal)))
                parent_hash = block.hash
        except (rlp.RLPError, InvalidBlock, InvalidTransaction, InvalidSeal, MalformedMessage) as error:
            raise BadAnswer(str(error)) from error
        return entries

    async def _feed(self, peer: NodeId, entries: list[_Entry]) -> bool:
        """Pass blocks to the engine, up to a window ahead of the head. Returns False when the head no longer moves."""
        for entry in entries:
            while entry.block.number > self._chain.head.number + WINDOW:
                if not await self._head_moves():
                    return False
            if entry.block.number > self._chain.head.number:
                self._sink.on_synced_block(peer, entry.message)
        while self._chain.head.number < entries[-1].block.number:
            if not await self._head_moves():
                return False
        return True

    async def _head_moves(self) -> bool:
        before = self._chain.head.number
        try:
            async with asyncio.timeout(STALL_MS / 1000):
                while self._chain.head.number == before:
                    self._moved.clear()
                    await self._moved.wait()
        except TimeoutError:
            self._log.warning("catch-up stalls", head=before)
            return False
        return True
