"""The state of the Engine API between calls: payloads that wait for a parent, invalid ones, and open builds.

    newPayload         parent known   -> execute and store the block -> VALID | INVALID
                       parent missing -> keep it; SYNCING until the missing payloads come
    forkchoiceUpdated  change head, safe and finalized in one durable write; with attributes start a build on the head
    getPayload         the latest block of a build

Calls are executed one after another, in order of arrival.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from evmesh.node.chain.head import ForkchoiceError
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.builder import BuiltBlock, PayloadAttributes
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.errors import RpcError, refused
from evmesh.node.trie.nodes import MissingNode
from evmesh.node.types.blobs import Sidecar
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.invalid import BlockReason, InvalidBlock, worded
from evmesh.node.types.transactions import BLOB, Transaction

UNKNOWN_PAYLOAD: Final = -38001
INVALID_FORKCHOICE: Final = -38002

WAITING_BYTES_MAX: Final = 128 * 1024 * 1024
"""The maximum for payloads whose parent is missing. The oldest are dropped; the consensus client sends them again."""
INVALID_KEPT: Final = 1_024
WARNED_KEPT: Final = 1_024
"""Twice the number of blob transactions that fit into the pool, so that each is logged once."""
BUILDS_MAX: Final = 10
"""The same as in geth."""
FILLING_MS: Final = 400
"""The time for adding transactions to a block. getPayload must return within a second."""
LOOK_SECONDS: Final = 0.5
"""The time between two checks whether the pool allows a better block."""
BUILDING_SECONDS_MAX: Final = 12
"""A build that is not requested ends this long after the block's timestamp."""


class Status(StrEnum):
    """The status of a payload (PayloadStatusV1)."""

    VALID = "VALID"
    INVALID = "INVALID"
    SYNCING = "SYNCING"
    """An ancestor is missing."""
    ACCEPTED = "ACCEPTED"
    """Not executed, because it is not on the branch of the final blocks, or the state of its parent is deleted."""


@frozen
class Answer:
    """The status of a payload. ``latest_valid``: the newest valid block of the payload and its ancestors, if known."""

    status: Status
    latest_valid: Hash32 | None = None
    problem: str | None = None


SYNCING: Final = Answer(Status.SYNCING)
ACCEPTED: Final = Answer(Status.ACCEPTED)


@dataclass(slots=True)
class Build:
    """A block that is being built. ``built`` is its latest version."""

    parent: Header
    attributes: PayloadAttributes
    spec: Spec
    built: BuiltBlock | None = None
    sidecars: dict[Hash32, Sidecar | None] = field(default_factory=dict)
    """The sidecars of the blob transactions that it may contain."""
    problem: str = ""
    """The reason why no block can be built here."""
    taken: bool = False
    ready: asyncio.Event = field(default_factory=asyncio.Event)
    task: asyncio.Task[None] | None = None


class EngineDesk:
    """Answers a consensus client with the help of chain and pool."""

    def __init__(self, backend: Backend) -> None:
        self.backend = backend
        self._chain = backend.chain
        self._pool = backend.pool
        self._clock = backend.runtime.clock
        self._lock = asyncio.Lock()
        self._waiting: BoundedCache[Hash32, Block] = BoundedCache(WAITING_BYTES_MAX, _size)
        self._invalid: BoundedCache[Hash32, Answer] = BoundedCache(INVALID_KEPT)
        self._builds: dict[bytes, Build] = {}
        self._warned: BoundedCache[Hash32, bool] = BoundedCache(WARNED_KEPT)

    def close(self) -> None:
        """Stop all builds."""
        for build in self._builds.values():
            if build.task is not None:
                build.task.cancel()

    # --- payloads ---

    async def new_payload(self, block: Block) -> Answer:
        """Execute a block if its ancestors are known."""
        async with self._lock:
            return await self._validated(block)

    async def _validated(self, block: Block) -> Answer:
        """Execute the block, after those ancestors that have waited for a parent."""
        path = [block]
        while True:
            parent_hash = path[-1].header.parent_hash
            known = self._invalid.get(path[-1].hash) or self._invalid.get(parent_hash)
            if known is not None:
                return self._refuse(path, known)
            if self._chain.header_by_hash(parent_hash) is not None:
                break
            waiting = self._waiting.get(parent_hash)
            if waiting is None:
                self._waiting.put(block.hash, block)
                return SYNCING
            path.append(waiting)
        while path:
            answer = await self._executed(path[-1])
            if answer.status is Status.INVALID:
                return self._refuse(path, answer)
            if answer.status is Status.ACCEPTED:
                self._waiting.put(block.hash, block)
                return answer
            self._waiting.drop(path.pop().hash)
        return Answer(Status.VALID, block.hash)

    def _refuse(self, path: list[Block], answer: Answer) -> Answer:
        """Remember that these blocks are invalid, because one of them or their parent is."""
        for block in path:
            self._invalid.put(block.hash, answer)
            self._waiting.drop(block.hash)
        return answer

    async def _executed(self, block: Block) -> Answer:
        """Execute and store a block with a known parent, so that it is there after a restart."""
        chain, header = self._chain, block.header
        if chain.header_by_hash(block.hash) is None and header.number <= chain.finalized.number:
            return ACCEPTED
        try:
            done = await chain.new_payload(block)
        except MissingNode:
            return ACCEPTED
        if done.valid:
            if chain.seal_of(block.hash) is None and header.number:
                await chain.store_block(block.hash, b"")
            return Answer(Status.VALID, block.hash)
        problem = worded(done.reason, done.facts)
        self.backend.log.warning("payload invalid", height=header.number, hash=block.hash, why=problem)
        if done.reason == BlockReason.INVALID_BLOCK_ACCESS_LIST:
            return Answer(Status.INVALID, None, problem)  # as the specification of engine_newPayloadV5 says
        parent = chain.header_by_hash(header.parent_hash)
        assert parent is not None, "the caller has found it"
        return Answer(Status.INVALID, ZERO_HASH if parent.difficulty else parent.hash, problem)

    # --- head, safe, finalized ---

    async def forkchoice_updated(self, head: Hash32, safe: Hash32, finalized: Hash32) -> tuple[Answer, bool]:
        """Change head, safe and finalized. Returns the head's status, and whether a block may be built on it.

        Raises RpcError if safe or finalized are not on the head's chain.
        """
        async with self._lock:
            answer = await self._head_status(head)
            if answer.status is not Status.VALID:
                return answer, False
            chain, header = self._chain, self._chain.header_by_hash(head)
            assert header is not None, "it is valid"
            if header.number < chain.head.number and chain.canonical_hash(header.number) == head:
                return answer, False  # an ancestor of the head: nothing changes, as the specification allows
            final = self._marked(finalized, chain.finalized)
            secure = self._marked(safe, final)
            try:
                await chain.forkchoice_updated(head, secure.hash, final.hash, {})
            except ForkchoiceError as error:
                raise _inconsistent(str(error)) from None
            return answer, True

    async def _head_status(self, head: Hash32) -> Answer:
        if head == ZERO_HASH:
            return Answer(Status.INVALID, None, "the head is the zero hash")
        if self._chain.header_by_hash(head) is not None:
            return Answer(Status.VALID, head)
        waiting = self._waiting.get(head)
        if waiting is None:
            return self._invalid.get(head) or SYNCING
        answer = await self._validated(waiting)
        return SYNCING if answer.status is Status.ACCEPTED else answer

    def _marked(self, block_hash: Hash32, least: Header) -> Header:
        """The header with this hash. ``least`` for the zero hash, and for an older block of the same chain."""
        if block_hash == ZERO_HASH:
            return least
        header = self._chain.header_by_hash(block_hash)
        if header is None:
            raise _inconsistent(f"0x{block_hash.hex()} is not known")
        if header.number < least.number and self._chain.canonical_hash(header.number) == block_hash:
            return least
        return header

    # --- building ---

    def begin(self, parent_hash: Hash32, attributes: PayloadAttributes) -> bytes:
        """Start to build a block, or continue the same build. Returns its id."""
        parent = self._chain.header_by_hash(parent_hash)
        assert parent is not None, "it has just become the head"
        build_id = bytes(keccak256(repr((parent_hash, attributes)).encode())[:8])
        if build_id not in self._builds:
            build = Build(parent, attributes, self._chain.next_spec(parent, attributes.timestamp))
            build.task = asyncio.get_running_loop().create_task(self._keep_building(build), name="payload")
            self._builds[build_id] = build
            if len(self._builds) > BUILDS_MAX:
                oldest = self._builds.pop(next(iter(self._builds)))
                oldest.taken = True
        return build_id

    def build(self, build_id: bytes) -> Build:
        """The build with this id. Raises RpcError."""
        build = self._builds.get(build_id)
        if build is None:
            raise RpcError(UNKNOWN_PAYLOAD, "Unknown payload")
        return build

    async def take(self, build: Build) -> BuiltBlock:
        """Return the latest block of a build and end the build. Raises RpcError."""
        build.taken = True
        await build.ready.wait()
        if build.built is None:
            raise refused(f"no block can be built here: {build.problem}")
        return build.built

    async def _keep_building(self, build: Build) -> None:
        """Build the block again whenever the pool has new transactions, until it is requested."""
        revision = -1
        try:
            while True:
                if self._pool.revision != revision:
                    revision = self._pool.revision
                    await self._build(build)
                    build.ready.set()
                if build.taken or self._clock.now_ms() > 1000 * (build.attributes.timestamp + BUILDING_SECONDS_MAX):
                    return
                await asyncio.sleep(LOOK_SECONDS)
        except InvalidBlock as error:
            build.problem = str(error)
        finally:
            build.ready.set()

    async def _build(self, build: Build) -> None:
        chain, attributes = self._chain, build.attributes
        prices = chain.prices_after(build.parent, attributes.timestamp)
        candidates = list(self._candidates(build, prices))
        deadline_ms = self._clock.monotonic_ms() + FILLING_MS
        build.built = await chain.build_payload(build.parent.hash, attributes, candidates, deadline_ms)

    def _candidates(self, build: Build, prices: tuple[int, int]) -> Iterator[Transaction]:
        """The pool's transactions, without blobs whose proofs have the format of another fork."""
        cells = proves_cells(build.spec)
        for tx in self._pool.candidates(*prices):
            if tx.type == BLOB:
                sidecar = self._pool.sidecar(tx.hash)
                if sidecar is None or bool(sidecar.version) != cells:
                    self._warn_of_proofs(tx, cells)
                    continue
                build.sidecars[tx.hash] = sidecar
            yield tx

    def _warn_of_proofs(self, tx: Transaction, cells: bool) -> None:
        if self._warned.get(tx.hash) is None:
            self._warned.put(tx.hash, True)
            why = "its sidecar has the proofs of another fork"
            self.backend.log.warning("blob transaction left out", tx=tx.hash, why=why, needed_version=int(cells))


def proves_cells(spec: Spec) -> bool:
    """Whether blobs have a proof for each cell (EIP-7594) instead of one for each blob."""
    return spec.blobs is not None and spec.blobs.max_per_transaction is not None


def _inconsistent(problem: str) -> RpcError:
    return RpcError(INVALID_FORKCHOICE, "Invalid forkchoice state", {"err": problem})


def _size(block: Block) -> int:
    return 1_024 + sum(len(tx.encode()) for tx in block.transactions)
