"""The chain of a node with an execution client: another program also executes its blocks.

    new_payload         execute the block here ─▶ engine_newPayload there ─▶ valid only if both accept it
    build_payload       engine_forkchoiceUpdated with attributes ─▶ engine_getPayload ─▶ execute the block here
    forkchoice_updated  a durable write here ─▶ sent to the other program a moment later

The other program has no peers, so this node sends it missing blocks, oldest first, and waiting transactions. While it
does not answer, this node repeats its calls, and neither votes for further blocks nor proposes any.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.payloads import PayloadStatus
from evmesh.node.consensus.summary import ConsensusFacts, summary_of
from evmesh.node.execution.block import apply_block
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.execution_client import ExecutionClient, Marks, Refused
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.rpc.engine_desk import Status
from evmesh.node.runtime.http_client import NoAnswer
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blobs import encode_wrapped
from evmesh.node.types.blocks import EMPTY_REQUESTS_HASH, Block, Header
from evmesh.node.types.invalid import BlockReason, InvalidBlock, worded
from evmesh.node.types.operations import Operation
from evmesh.node.types.transactions import Transaction

RETRY_SECONDS: Final = 1.0
LOOK_SECONDS: Final = 2.0
"""The time between two checks of the other program's head."""
FILLING_SECONDS: Final = 0.15
"""The time for the other program to add transactions to a requested block."""
BEHIND_SLOTS: Final = 4
SILENT: Final = "does not answer"
CATCHING_UP: Final = "is catching up: {} blocks to go"
REFUSED: Final = "REFUSED_BY_EXECUTION_CLIENT"


@frozen
class Proposed:
    """A block that the other program built."""

    block: Block


@frozen
class _Beside:
    consensus: ConsensusFacts
    chain: DrivenChain

    def inspect(self) -> Mapping[str, Any]:
        return {**self.consensus.inspect(), "executionClient": self.chain.inspect()}

    def summary(self) -> Mapping[str, Any]:
        return {**summary_of(self.consensus), "executionClient": self.chain.inspect()}


class DrivenChain:
    """The chain for consensus (consensus/doors.py) if another program executes, too. ``follow`` runs in parallel."""

    def __init__(
        self, chain: Chain, client: ExecutionClient, url: str, pool: TxPool, runtime: Runtime, log: Log
    ) -> None:
        self._chain = chain
        self._client = client
        self._url = url
        self._pool = pool
        self._runtime = runtime
        self._log = log
        self._news = asyncio.Event()
        self._unsent: dict[Hash32, None] = {}
        self._calls = asyncio.Lock()  # one change of the other program's head at a time
        self._trial: Header | None = None  # the other program's head while it executes that block
        self._judging = 0  # blocks that wait for the other program's status
        self._problem = ""
        self._refusal = ""  # the block that it refused and this node did not, until it accepts another one
        self._name = ""
        self._there: Mapping[str, Any] = {}
        pool.on_added.append(lambda tx, local: self._on_transaction(tx))
        # what consensus reads is the same as without another program
        self.store_block = chain.store_block
        self.drop_payload = chain.drop_payload
        self.above_finalized = chain.above_finalized
        self.header_by_hash = chain.header_by_hash
        self.block_to_send = chain.block_to_send
        self.seal_of = chain.seal_of
        self.view_at = chain.view_at
        self.seconds_ahead = chain.seconds_ahead
        self.prices_after = chain.prices_after
        self.wants_block = chain.wants_block

    @property
    def head(self) -> Header:
        """The block that the next one builds on."""
        return self._chain.head

    @property
    def finalized(self) -> Header:
        """The newest final block."""
        return self._chain.finalized

    def inspect(self) -> dict[str, Any]:
        """The state of the other program, in JSON types.

        ``problem`` is empty if there is none. ``refuses``: it does not accept a block that is valid here.
        """
        return {
            "url": self._url,
            "client": self._name,
            "problem": self._problem or self._refusal,
            "refuses": bool(self._refusal),
            "head": {name: self._there.get(name) for name in ("number", "hash", "stateRoot")} if self._there else None,
        }

    def beside(self, consensus: ConsensusFacts) -> ConsensusFacts:
        """The facts from consensus for JSON-RPC, with ``executionClient``."""
        return _Beside(consensus, self)

    async def close(self) -> None:
        """Close the connections to the other program."""
        await self._client.close()

    def _note(self, problem: str) -> None:
        if problem != self._problem:
            self._problem = problem
            if problem:
                self._log.warning("execution client", url=self._url, problem=problem)
            else:
                self._log.info("execution client answers as it should", url=self._url)

    # --- calls from consensus ---

    async def new_payload(self, block: Block, operations: tuple[Operation, ...] = ()) -> PayloadStatus:
        """Valid if both this node and the other program accept the block. Returns after the other program's answer."""
        ours = await self._chain.new_payload(block, operations)
        if ours.missing_parent:
            return ours
        clock = self._runtime.clock
        began_ms = clock.monotonic_ms()
        self._judging += 1
        try:
            status, problem = await self._judged(block, ours)
        finally:
            self._trial = None
            self._judging -= 1
            self._news.set()
        where = f"block {block.number} 0x{block.hash.hex()[:8]}…"
        if status is Status.INVALID and ours.valid:
            self._refusal = f"finds {where} invalid, which is valid here: {problem or 'it does not say why'}"
            self._note(self._refusal)
            return PayloadStatus(False, REFUSED, facts={"why": problem})
        if status is Status.VALID and not ours.valid:
            self._note(f"finds {where} valid, which is invalid here: {worded(ours.reason, ours.facts)}")
        elif ours.valid:
            self._refusal = ""
            took_ms = clock.monotonic_ms() - began_ms
            self._note(self._slowness(took_ms, clock.now_ms() - 1000 * block.header.timestamp))
        return ours

    def _slowness(self, took_ms: int, age_ms: int) -> str:
        """The problem if the other program cannot keep up. ``took_ms``: for a block that is ``age_ms`` old."""
        slot_ms = self._chain.genesis.consensus.slot_ms
        behind = age_ms > BEHIND_SLOTS * slot_ms and 2 * took_ms > slot_ms
        return f"is too slow for a block every {slot_ms / 1000:g} s" if behind or took_ms > slot_ms else ""

    async def _judged(self, block: Block, ours: PayloadStatus) -> tuple[Status, str]:
        """The other program's status for a block. Repeats the call until the block is valid, or invalid twice.

        Some programs also say INVALID if they failed to read their own database. Consensus never forgets an invalid
        block, so one such answer would keep this node before it.
        """
        refused = False
        while True:
            try:
                status, problem = await self._bring(block)
                if status is Status.INVALID and ours.valid and not refused:
                    refused = True
                    self._log.warning(
                        "execution client refuses a block; asking again", height=block.number, why=problem
                    )
                    await asyncio.sleep(RETRY_SECONDS)
                    continue
                if status in (Status.VALID, Status.INVALID) or not ours.valid:
                    return status, problem
                await self._check_finalized(block)
                await self._make_head(block)
                raise Refused(f"it says {status.value} to a block whose parent it has")
            except InvalidBlock:
                return Status.INVALID, "invalid here"  # then there are no requests to send with it
            except NoAnswer as error:
                self._note(f"{SILENT}: {error}")
                await asyncio.sleep(RETRY_SECONDS)
            except Refused as error:
                self._note(f"does not execute block {block.number}: {error}")
                await asyncio.sleep(RETRY_SECONDS)

    async def _check_finalized(self, block: Block) -> None:
        """Raise Refused if the other program has finalized another block at this height.

        Networks from one genesis file have the same genesis block, so it may still have the chain of an earlier one.
        """
        try:
            final = await self._client.call("eth_getBlockByNumber", "finalized", False)
            theirs = await self._client.call("eth_getBlockByNumber", hex(block.number), False)
            number, same = int(final["number"], 16), theirs["hash"] == to_data(block.hash)
        except (Refused, LookupError, TypeError, ValueError):  # it lacks one of these blocks
            return
        if number >= block.number and not same:
            raise Refused(f"it has finalized another chain up to block {number}: start it with an empty data folder")

    async def _make_head(self, block: Block) -> None:
        """Make a block the other program's head before its status is known, as the specification allows.

        Some programs execute large blocks only then.
        """
        self._trial = block.header
        async with self._calls:
            marks = Marks(block.hash, self._chain.safe.hash, self.finalized.hash)
            await self._client.forkchoice_updated(marks, self._chain.spec_for(block.header))

    async def _hand_over(self, block: Block) -> tuple[Status, str]:
        header = block.header
        parent = self.header_by_hash(header.parent_hash)
        assert parent is not None, "only blocks with a known parent are handed over"
        spec = self._chain.next_spec(parent, header.timestamp)
        requests: Sequence[bytes] = ()
        access_list = self._chain.access_list_of(block.hash)
        has_requests = header.requests_hash not in (None, EMPTY_REQUESTS_HASH)
        if has_requests or (header.block_access_list_hash is not None and access_list is None):
            # both stand outside of the block, and only its execution gives them
            run = self._runtime.workers.run
            result = await run(apply_block, block, self._chain.as_parent(parent), spec, self._chain.vm)
            requests = result.requests
            access_list = None if result.access_list is None else result.access_list.encode()
        return await self._client.new_payload(block, spec, requests, access_list)

    async def _bring(self, block: Block) -> tuple[Status, str]:
        """Send a block, after the ancestors that the other program does not have."""
        status, problem = await self._hand_over(block)
        if status in (Status.VALID, Status.INVALID):
            return status, problem
        await self._feed(block.header)
        return await self._hand_over(block)

    async def _feed(self, header: Header) -> None:
        """Send the missing ancestors to the other program, oldest first."""
        missing: list[Hash32] = []  # not the blocks: those of a long chain would fill the memory
        cursor = header
        while await self._client.call("eth_getBlockByHash", to_data(cursor.parent_hash), False) is None:
            if cursor.parent_hash == self._chain.genesis_hash:
                raise Refused("it does not know this network's genesis block: start it with the network's genesis file")
            if cursor.number <= self._chain.blocks_from:
                raise Refused(
                    f"it lacks block {cursor.number - 1}, and so does this node after fast sync: "
                    "restart this node with --lose-disk --sync full"
                )
            missing.append(cursor.parent_hash)
            cursor = self._stored(cursor.parent_hash).header
        if missing:
            self._note(CATCHING_UP.format(len(missing)))
        while missing:
            self._problem = CATCHING_UP.format(len(missing))  # without a log line for each block
            block = self._stored(missing.pop())
            status, problem = await self._hand_over(block)
            if status is not Status.VALID:
                raise Refused(f"it says {status.value} to block {block.number}, whose parent it has: {problem}")

    def _stored(self, block_hash: Hash32) -> Block:
        block = self._chain.block_by_hash(block_hash)
        if block is None:  # finality has ruled out its branch in the meantime
            raise Refused(f"it lacks block {to_data(block_hash)}, which this node has dropped")
        return block

    async def build_payload(
        self, parent_hash: Hash32, attributes: PayloadAttributes, candidates: Sequence[Transaction], deadline_ms: int
    ) -> Proposed:
        """The block from the other program, executed here. Raises UnknownParent or InvalidBlock."""
        parent = self.header_by_hash(parent_hash)
        assert parent is not None, "consensus builds on blocks that it has"
        spec = self._chain.next_spec(parent, attributes.timestamp)
        try:
            async with self._calls:
                marks = Marks(parent_hash, self._chain.safe.hash, self.finalized.hash)
                status, problem, build_id = await self._client.forkchoice_updated(marks, spec, attributes)
                if build_id is None:
                    raise Refused(f"it begins no block on {parent.number}: {status.value} {problem}")
                await asyncio.sleep(FILLING_SECONDS)
                block = await self._client.get_payload(build_id, spec, attributes)
        except (NoAnswer, Refused) as error:
            self._note(f"{SILENT if isinstance(error, NoAnswer) else 'builds no block'}: {error}")
            raise InvalidBlock(BlockReason.UNKNOWN_PARENT, execution_client=str(error)) from None
        ours = await self._chain.new_payload(block)
        if not ours.valid:
            problem = worded(ours.reason, ours.facts)
            self._note(f"builds a block {block.number} that is invalid here: {problem}")
            raise InvalidBlock(BlockReason.INCORRECT_BLOCK_FORMAT, execution_client=problem)
        with suppress(NoAnswer, Refused):  # a client need not keep what it builds; `follow` tries again
            await self._hand_over(block)
        return Proposed(block)

    async def forkchoice_updated(
        self, head: Hash32, safe: Hash32, finalized: Hash32, seals: Mapping[Hash32, bytes]
    ) -> None:
        """Change head, safe and finalized here. ``follow`` sends them to the other program."""
        await self._chain.forkchoice_updated(head, safe, finalized, seals)
        self._news.set()

    # --- beside consensus ---

    async def follow(self) -> None:
        """Send heads and transactions to the other program, and check its head. Runs until cancelled."""
        while True:
            try:
                async with asyncio.timeout(LOOK_SECONDS):
                    await self._news.wait()
            except TimeoutError:
                pass
            self._news.clear()
            try:
                self._name = self._name or await self._client.name()
                async with self._calls:
                    head = self._trial or self.head
                    marks = Marks(head.hash, self._chain.safe.hash, self.finalized.hash)
                    status, problem, _ = await self._client.forkchoice_updated(marks, self._chain.spec_for(head))
                if status is Status.SYNCING and head is self.head and head.number:
                    block = self._chain.block_by_hash(self.head.hash)
                    assert block is not None, "it is the head"
                    status, problem = await self._bring(block)
                    if status is not Status.VALID:
                        raise Refused(f"it says {status.value} to the head {block.number}: {problem}")
                    self._news.set()
                elif status is Status.INVALID and head is self.head:
                    self._note(f"finds the head {self.head.number} invalid: {problem}")
                self._there = await self._client.call("eth_getBlockByNumber", "latest", False) or {}
                if self._problem.startswith(SILENT):
                    self._note("")
                await self._send_transactions()
            except (NoAnswer, Refused) as error:
                self._there = {}
                self._unsent = dict.fromkeys(tx.hash for tx in self._pool.transactions())  # it may have lost its own
                self._note(f"{SILENT if isinstance(error, NoAnswer) else 'does not follow'}: {error}")
                await asyncio.sleep(RETRY_SECONDS)

    def _on_transaction(self, tx: Transaction) -> None:
        self._unsent[tx.hash] = None
        self._news.set()

    async def _send_transactions(self) -> None:
        """Send waiting transactions, because the other program builds this node's blocks from its own pool.

        Blocks go first: a program may need longer to check a transaction with blobs than to execute a block.
        """
        while self._unsent and not self._judging:
            tx_hash = next(iter(self._unsent))
            tx, sidecar = self._pool.get(tx_hash), self._pool.sidecar(tx_hash)
            if tx is not None:
                raw = tx.encode() if sidecar is None else encode_wrapped(tx.encode(), sidecar)
                try:
                    await self._client.call("eth_sendRawTransaction", to_data(raw))
                except Refused as refusal:  # it may know the transaction, or have other limits
                    self._log.debug("transaction not taken by the execution client", tx=tx_hash, why=str(refusal))
            self._unsent.pop(tx_hash, None)
