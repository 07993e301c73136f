"""Fast sync: fetch the state of a proven final block from peers, and the last blocks, and start from there.

    peers ─▶ pivot: headers and seals, which consensus checks (``PivotProof``)
               │
               ▼
             state: nodes and codes by hash, from all peers at once ─▶ database ─▶ check its validators
               │ if no peer has them any more: choose a newer pivot, and keep what has come
               ▼
             the last 256 blocks with receipts ─▶ one durable write: they are the chain, the pivot is its head

It runs before the node is built, because an engine cannot skip blocks. If it fails, the node executes all blocks from
the first one, as without fast sync. Hashes and signatures prove all data from peers. A peer that sends wrong data is
not asked again; one that does not answer or has nothing is asked again later.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final, Protocol

from evmesh.node.chain.adoption import Adoption, BadBlock
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.pinned_facts import CannotFetch
from evmesh.node.chain.state_download import BadState, StateDownload
from evmesh.node.consensus.engine import InvalidSeal
from evmesh.node.p2p.identity import NodeId
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.protocols.serving import encode_range
from evmesh.node.protocols.sources import LOOK_MS, BadAnswer, GivenUp, Sources
from evmesh.node.protocols.state_fetch import StalePivot, StateFetch
from evmesh.node.protocols.state_serving import HEADERS, HEADERS_MAX, RECENT, RECENT_MAX, decode_rows
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import StateView
from evmesh.node.telemetry.logs import Log
from evmesh.node.types.blocks import Header, decode_header
from evmesh.node.types.invalid import InvalidBlock

HEADER_BYTES_MAX: Final = 4 * 1024 * 1024
"""For an answer with headers and seals. Honest answers have half a megabyte, or a single larger seal."""
PEERS_WAIT_MS: Final = 5_000
"""How long to wait at the start for a peer with a state."""
PIVOTS_MAX: Final = 64
BARREN_PIVOTS_MAX: Final = 8
"""Fast sync fails after so many pivots in a row for which no peer had any data."""
LOGGED_MS: Final = 5_000
"""The time between log lines about the progress."""


class PivotProof(Protocol):
    """The proof of consensus for the block to start from (consensus/bft/pivot.py, consensus/pos/pivot.py)."""

    @property
    def header(self) -> Header | None:
        """The block to start from, as far as it is proven."""
        ...

    def next_request(self) -> tuple[int, int]:
        """(first, count) of the headers to request next. first = 0: the last final ones."""
        ...

    def take(self, offered: Sequence[tuple[Header, bytes]]) -> bool:
        """Check headers and seals. Returns True if this peer need not be asked for more. Raises InvalidSeal."""
        ...

    def check_state(self, view: StateView) -> None:
        """Check the fetched state. Raises InvalidSeal."""
        ...

    def seal_for(self, header: Header, offered: bytes) -> bytes | None:
        """The seal to store with one of the last blocks, or None if there is no proven one."""
        ...


class FastSync:
    """One attempt. Call ``run`` once."""

    def __init__(
        self,
        chain: Chain,
        proof: PivotProof,
        sources: Sources,
        runtime: Runtime,
        log: Log,
        expected_peers: int,
        blocks_min: int,
    ) -> None:
        """``chain`` must have only its genesis block. ``blocks_min``: the lowest block number of a pivot.

        ``expected_peers``: do not wait for more peers when so many are connected and none of them is ahead.
        """
        self._chain = chain
        self._proof = proof
        self._sources = sources
        self._runtime = runtime
        self._log = log
        self._expected_peers = expected_peers
        self._blocks_min = blocks_min
        self._target = 0
        self._logged_ms = 0
        self.pieces = 0
        """The number of received trie nodes and codes, for all pivots."""
        self.bytes = 0
        self.pivots = 0

    def progress(self) -> dict[str, int] | None:
        """The block numbers ``from`` and ``to``, and what has been received. None while it is not running."""
        if not self._target:
            return None
        return {"from": self._chain.first_number, "to": self._target, "pieces": self.pieces, "bytes": self.bytes}

    async def run(self) -> Header | None:
        """Run fast sync. Returns the new head, or None if it failed and changed nothing."""
        began_ms = self._now()
        try:
            if not await self._somebody_is_ahead():
                return None
            pivot = await self._fetch_all()
        except GivenUp as why:
            self._log.warning("fast sync given up: every block will be executed", why=str(why))
            return None
        finally:
            self._target = 0
        self._log.info(
            "fast sync done",
            height=pivot.number,
            hash=pivot.hash,
            state_root=pivot.state_root,
            pieces=self.pieces,
            bytes=self.bytes,
            received_bytes=self._sources.received_bytes,
            pivots=self.pivots,
            milliseconds=self._now() - began_ms,
        )
        return pivot

    def _now(self) -> int:
        return self._runtime.clock.monotonic_ms()

    async def _somebody_is_ahead(self) -> bool:
        until_ms = self._now() + PEERS_WAIT_MS
        while True:
            claims = self._sources.claims()
            if any(claim.height >= self._blocks_min for claim in claims):
                return True
            if len(claims) >= self._expected_peers or self._now() >= until_ms:
                highest = max((claim.height for claim in claims), default=0)
                self._log.info("no fast sync: nobody is far ahead", peers=len(claims), highest=highest)
                return False
            await asyncio.sleep(LOOK_MS / 1000)

    async def _fetch_all(self) -> Header:
        barren = 0
        while self.pivots < PIVOTS_MAX and barren < BARREN_PIVOTS_MAX:
            pivot = await self._find_pivot()
            before = self.pieces
            try:
                await self._fetch_state(pivot)
                await self._runtime.workers.run(self._proof.check_state, self._chain.view_at(pivot))
                adoption, seals = await self._fetch_recent(pivot)
            except (StalePivot, InvalidSeal, BadState) as why:
                self._log.info("another pivot is needed", height=pivot.number, why=str(why))
                barren = barren + 1 if self.pieces == before else 0
                self._sources.wake()
                await asyncio.sleep(LOOK_MS * 4 / 1000)
                continue
            await self._runtime.workers.run(adoption.finish, seals)
            return pivot
        raise GivenUp(f"{self.pivots} pivots did not hold")

    # --- the pivot ---

    async def _find_pivot(self) -> Header:
        found: list[Header] = []
        answered = False

        async def ask(peer: NodeId) -> bool:
            nonlocal answered
            done = False
            while not done:
                first, count = self._proof.next_request()
                answer = await self._sources.ask(peer, HEADERS, encode_range(first, count), HEADER_BYTES_MAX)
                done = await self._runtime.workers.run(self._judge_headers, answer, count)
            answered = True
            header = self._proof.header
            if header is None or header.number < self._blocks_min:
                return False
            found.append(header)
            return True

        try:
            await self._sources.until_one(HEADERS, ask)
        except GivenUp:
            if answered:
                raise GivenUp(f"no peer can prove that block {self._blocks_min} or a later one is final") from None
            raise
        pivot = found[0]
        self.pivots += 1
        self._target = pivot.number
        self._log.info("fast sync", pivot=pivot.number, hash=pivot.hash, state_root=pivot.state_root)
        return pivot

    def _judge_headers(self, answer: bytes, count: int) -> bool:
        try:
            rows = decode_rows(answer, min(count, HEADERS_MAX), 2)
            return self._proof.take([(decode_header(header), seal) for header, seal in rows])
        except (rlp.RLPError, InvalidBlock, InvalidSeal) as error:
            raise BadAnswer(str(error)) from error

    # --- the state ---

    async def _fetch_state(self, pivot: Header) -> None:
        download = StateDownload(self._chain.store, pivot.state_root)
        pinned = self._chain.pinned
        if pinned is not None:
            # the other chain's contracts: their codes are in no node's database
            download = StateDownload(self._chain.store, pivot.state_root, pinned.code)
            try:
                await pinned.fetch(NotHere())  # a node with a copy of the facts needs them all
            except CannotFetch as problem:
                raise GivenUp(str(problem)) from None
        await StateFetch(download, self._sources, self._runtime.workers, self._note).run()
        self._log.info("state fetched", height=pivot.number, on_disk_before=download.found, fetched=download.fetched)

    def _note(self, pieces: int, size: int) -> None:
        self.pieces += pieces
        self.bytes += size
        now_ms = self._now()
        if now_ms - self._logged_ms >= LOGGED_MS:
            self._logged_ms = now_ms
            self._log.info("fast sync goes on", pivot=self._target, pieces=self.pieces, bytes=self.bytes)

    # --- the last blocks ---

    async def _fetch_recent(self, pivot: Header) -> tuple[Adoption, dict[Hash32, bytes]]:
        adoption = Adoption(self._chain.store, pivot, self._chain.spec_for, self._chain.first_number)
        seals: dict[Hash32, bytes] = {}

        def judge(answer: bytes, count: int) -> int:
            try:
                rows = decode_rows(answer, count, 4, 5)
                for header, body, seal, *rest in rows:
                    taken = adoption.take(header, body, *rest)
                    proven = self._proof.seal_for(taken, seal)
                    if proven is not None:
                        seals[taken.hash] = proven
            except (rlp.RLPError, BadBlock) as error:
                raise BadAnswer(str(error)) from error
            return len(rows)

        async def ask(peer: NodeId) -> bool:
            while not adoption.is_complete:
                count = min(RECENT_MAX, adoption.next_number - adoption.lowest + 1)
                answer = await self._sources.ask(peer, RECENT, encode_range(adoption.next_number, count))
                if not await self._runtime.workers.run(judge, answer, count):
                    return False
            return True

        await self._sources.until_one(RECENT, ask)
        if pivot.hash not in seals:
            raise InvalidSeal("the pivot came without its seal")
        return adoption, seals
