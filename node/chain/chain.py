"""Chain: executes, builds and stores blocks, and answers reads of them.

Consensus calls ``new_payload``, ``build_payload`` and ``forkchoice_updated`` (the Engine API, in process), and
``store_block`` for engines with branches. These calls run one at a time. Reads are plain functions.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, ParamSpec, TypeVar

from evmesh.node.chain.block_work import BlockWork
from evmesh.node.chain.blooms import BlockSummary, BloomIndex
from evmesh.node.chain.candidates import Candidate, Candidates
from evmesh.node.chain.contents import Contents
from evmesh.node.chain.feed import Feed
from evmesh.node.chain.genesis import Genesis
from evmesh.node.chain.ground import Ground
from evmesh.node.chain.head import Head, Step
from evmesh.node.chain.logs import LogFilter
from evmesh.node.chain.payloads import Payloads, PayloadStatus
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.chain.pruning import StatePruner
from evmesh.node.chain.reading_ahead import ReadingAhead
from evmesh.node.chain.rules import ChainRules
from evmesh.node.chain.store import ChainStore, CorruptDatabase
from evmesh.node.chain.views import Views
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.builder import BuiltBlock, PayloadAttributes
from evmesh.node.execution.context import NextFields, Parent
from evmesh.node.execution.fees import base_fee, blob_base_fee, excess_blob_gas
from evmesh.node.forks.names import spec_named
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.view import StateView
from evmesh.node.storage.database import Batch, Database
from evmesh.node.telemetry.logs import Log
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.operations import ORDERS, TIME_SLOT, Operation
from evmesh.node.types.receipts import Receipt
from evmesh.node.types.transactions import Transaction

P = ParamSpec("P")
T = TypeVar("T")


class WrongGenesis(RuntimeError):
    """The database belongs to another network."""


PRUNING_PAUSE_SECONDS: Final = 0.01
"""Pause between two steps of pruning, so that blocks and votes are not delayed."""


@frozen
class Pruned:
    """The result of ``Chain.prune``."""

    state_from: int
    """The lowest height whose state is kept."""
    kept_nodes: int
    deleted_nodes: int


class Chain:
    """The node's blocks and states, with the head, safe and finalized blocks."""

    def __init__(
        self,
        database: Database,
        genesis: Genesis,
        vm: VirtualMachine,
        runtime: Runtime,
        log: Log,
        pinned: PinnedFacts | None = None,
    ) -> None:
        """Open the chain in ``database``. Raises WrongGenesis or CorruptDatabase.

        ``pinned``: the state below the genesis block's, where that stands on another chain's block.
        """
        if (genesis.pin is None) != (pinned is None):
            raise WrongGenesis(
                "this chain stands on the state of another chain's block, which only the nodes of its network can read"
                if pinned is None
                else "the genesis file names no block of another chain, but the node is told to read its state"
            )
        self.genesis = genesis
        self.chain_id = genesis.chain_id
        self.schedule = genesis.schedule
        self.vm = vm
        # users of a development chain can set a nonce back, and send the same transaction again
        self.store = ChainStore(database, use_backlog=not genesis.consensus.dev)
        self._blooms = BloomIndex(self.store)
        self.feed = Feed()
        marks = _open(self.store, genesis, log)
        self.store.restore_backlog()
        self.genesis_hash = genesis.block().hash
        if not genesis.consensus.on_demand:  # with blocks on demand, a reset needs that state again
            genesis.forget_state()
        self._candidates = Candidates()
        self.pinned = pinned
        self._views = Views(self.store, self._candidates, genesis.consensus.on_demand, pinned)
        self._root_found = EMPTY_TRIE_ROOT
        """The last state root that ``has_state`` has found. Most questions are about the same one."""
        self._rules = ChainRules(self.schedule, self._views)
        self._priced: tuple[Header, Spec, NextFields, tuple[int, int]] | None = None
        """What ``prices_after`` computed last, with everything that it depends on."""
        self._views.pin(marks[0])
        self._head = Head(self.store, self._candidates, self.feed, runtime, marks)
        self._payloads = Payloads(
            self.chain_id,
            self._rules,
            vm,
            self.store,
            self._candidates,
            self._views,
            runtime,
            log,
            self.feed.publish,
            pinned,
        )
        self._payloads.head_of_chain = lambda: self._head.head
        self.bad_blocks = self._payloads.bad_blocks
        self._runtime = runtime
        self.time_of_next: Callable[[Header], int] | None = None
        """Set where users move a development chain's clock (chain/ledger.py)."""
        self._state_from = self.store.state_from()
        self._blocks_from = self.store.blocks_from()
        self.work = BlockWork()
        """Held by the calls that change candidates or the database."""

    @property
    def ahead(self) -> ReadingAhead | None:
        """Reads ahead for transactions; None but on a pinned block's state."""
        return self._payloads.ahead

    async def run_with_facts(self, gas: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """The function's result, computed once all state that it reads is on this machine. It may use ``gas``."""
        return await self._payloads.run_with_facts(gas, function, *args, **kwargs)

    # --- calls from consensus ---

    async def new_payload(self, block: Block, operations: tuple[Operation, ...] = ()) -> PayloadStatus:
        """Execute a block on its parent's state; keep it as a candidate if the result matches every header field.

        ``operations``: state changes that consensus orders, applied before the block's transactions. A known block may
        be accepted by its hash, so the caller must have compared the body with the header.
        """
        async with self.work:
            return await self._payloads.execute(block, operations)

    async def build_payload(
        self,
        parent_hash: Hash32,
        attributes: PayloadAttributes,
        candidates: Sequence[Transaction],
        deadline_ms: int,
        fetch_until_ms: int | None = None,
    ) -> BuiltBlock:
        """Build a block on ``parent_hash`` and keep it as a candidate (``Payloads.build``). Raises UnknownParent."""
        async with self.work:
            return await self._payloads.build(parent_hash, attributes, candidates, deadline_ms, fetch_until_ms)

    def drop_payload(self, block_hash: Hash32) -> None:
        """Forget a built block that nobody needs. Otherwise it stays in memory until its height is final."""
        self._candidates.remove(block_hash)

    def forget_candidates(self) -> None:
        """Drop the blocks that were executed but not stored."""
        self._candidates.clear()

    def add_first(self, genesis: Genesis) -> None:
        """Keep a first block as a candidate, for a return to it."""
        if self.pinned is not None and genesis.pin is not None:
            self.pinned.of(genesis.pin.block_hash)
        block = genesis.block()
        access_list = None if block.header.block_access_list_hash is None else rlp.EMPTY_LIST
        self._candidates.add(Candidate(block, (), genesis.state, None, (), access_list))

    def left_out_for_good(self) -> Mapping[Hash32, str]:
        """The transactions that this node puts into no more blocks, each with the reason."""
        return self._payloads.left_out.copy()  # a worker can add one meanwhile

    def is_left_out(self, tx: Transaction) -> bool:
        """Whether this node leaves the transaction out: it is too slow, makes blocks invalid, or lacks state."""
        return self._payloads.is_left_out(tx)

    async def forkchoice_updated(
        self, head: Hash32, safe: Hash32, finalized: Hash32, seals: Mapping[Hash32, bytes], step: Step | None = None
    ) -> None:
        """Store the new head, safe and finalized block durably, then notify subscribers of ``feed``.

        ``step``: what a development chain's ledger adds. Raises ForkchoiceError, and then changes nothing.
        """
        async with self.work:
            await self._head.update(head, safe, finalized, seals, step)

    async def store_block(self, block_hash: Hash32, seal: bytes) -> None:
        """Store an executed block that is not canonical (yet). Raises ForkchoiceError for an unknown block."""
        async with self.work:
            await self._head.store_block(block_hash, seal)

    async def prune(self, history: int) -> Pruned:
        """Delete states older than the last ``history`` final blocks, step by step between the calls from consensus.

        May be cancelled or killed at any point. Raises CorruptDatabase if a state that must be kept is incomplete.
        """
        async with self.work:
            first = max(self.store.state_from(), self.finalized.number - history)
            headers = (self.header_by_number(number) for number in range(first, self.head.number + 1))
            roots = [(header.number, header.state_root) for header in headers if header is not None]
            hashes = self._head.unfinalized_above(self.finalized.number)
            unfinalized = [header.state_root for header in map(self.store.header, hashes) if header is not None]
            pruner = StatePruner(
                self.store,
                kept=[root for number, root in roots if number >= self.finalized.number] + unfinalized,
                optional=[root for number, root in roots if number < self.finalized.number],
            )
            self.store.on_nodes = pruner.note_written
            self.store.named = {}  # the sweep deletes these, too, except those that are written from here on
        try:
            done = False
            while not done:
                done = await self._runtime.workers.run(pruner.mark)
                await asyncio.sleep(PRUNING_PAUSE_SECONDS)
            async with self.work:
                batch = Batch()
                self.store.stage_state_from(batch, first)
                # before the first node is deleted: reads of such a state must fail with the right error
                await self._runtime.workers.run(self.store.database.write, batch, durable=True)
                self._state_from = first
            done = False
            while not done:
                async with self.work:
                    done = await self._runtime.workers.run(pruner.sweep)
                await asyncio.sleep(PRUNING_PAUSE_SECONDS)
        finally:
            self.store.on_nodes = None
            self._root_found = EMPTY_TRIE_ROOT
        return Pruned(first, pruner.kept_nodes, pruner.deleted_nodes)

    # --- head, safe, finalized ---

    @property
    def head(self) -> Header:
        """The block that the next one builds on."""
        return self._head.head

    @property
    def safe(self) -> Header:
        """The newest block that no reorganisation is expected to revert."""
        return self._head.safe

    @property
    def finalized(self) -> Header:
        """The newest final block: no reorganisation can revert it."""
        return self._head.finalized

    @property
    def state_from(self) -> int:
        """The lowest height whose state is kept; 0 if none was pruned."""
        return max(self._state_from, self.first_number)

    @property
    def first_number(self) -> int:
        """The height of the chain's first block. After anvil_loadState it can differ from the genesis block's."""
        pin = self.pin
        return self._head.first_number if pin is None else pin[1] + 1

    @property
    def pin(self) -> tuple[PinnedFacts, int] | None:
        """The other chain's block that this chain starts from: its facts and its number."""
        return self._views.pin(self.head)

    @property
    def blocks_from(self) -> int:
        """The lowest height above 0 whose block is stored; 0 if no block is missing."""
        return self._blocks_from

    # --- reads ---

    def header_by_hash(self, block_hash: bytes) -> Header | None:
        """The header of a stored block or a candidate."""
        return self._views.header(block_hash)

    def header_by_number(self, number: int) -> Header | None:
        """The canonical header at a height."""
        return self.store.canonical_header(number)

    def block_by_hash(self, block_hash: bytes) -> Block | None:
        """A stored block, or a candidate."""
        return self._views.block(block_hash)

    def block_by_number(self, number: int) -> Block | None:
        """The canonical block at a height."""
        block_hash = self.store.canonical_hash(number)
        return None if block_hash is None else self.store.block(block_hash)

    def block_to_send(self, which: int | Hash32) -> Block | None:
        """The canonical block at a height, or the stored one with a hash. It may be packed."""
        block_hash = self.store.canonical_hash(which) if isinstance(which, int) else which
        return None if block_hash is None else self.store.packed_block(block_hash)

    def transactions_of(self, blocks: Iterable[Block]) -> Iterator[Transaction]:
        """Yield the transactions of these blocks with their stored senders. Packed blocks stay packed."""
        for block in blocks:
            stored = self.store.block(block.hash) if block.is_packed else None
            yield from (stored or block).transactions

    def canonical_hash(self, number: int) -> Hash32 | None:
        """The canonical block hash at a height."""
        return self.store.canonical_hash(number)

    def contents_of(self, block_hash: bytes) -> Contents | None:
        """The transactions and receipts of a stored block, for reading some of them."""
        return self.store.contents(block_hash)

    def receipts_of(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """All receipts of a stored block, decoded."""
        return self.store.receipts(block_hash)

    def access_list_of(self, block_hash: bytes) -> bytes | None:
        """RLP of the access list of a stored block or a candidate (EIP-7928); None where it has none."""
        candidate = self._candidates.get(block_hash)
        return self.store.access_list(block_hash) if candidate is None else candidate.access_list

    def transaction_location(self, transaction_hash: bytes) -> tuple[Hash32, int] | None:
        """(block hash, index) of a canonical transaction."""
        location = self.store.transactions.location(transaction_hash)
        if location is not None:
            header = self._views.header(location[0])
            if header is not None and header.number > self.head.number:
                return None  # already written, but not head yet: clients could not read its block
        return location

    def seal_of(self, block_hash: bytes) -> bytes | None:
        """The consensus engine's proof for a block, for example a certificate of votes."""
        return self.store.seal(block_hash)

    def operations_of(self, block_hash: bytes) -> tuple[Operation, ...]:
        """The state changes that consensus ordered in a stored block, applied before its transactions."""
        return self.store.operations(block_hash)

    def above_finalized(self) -> list[tuple[Block, bytes]]:
        """The finalized block and all stored blocks above it, parents first, with seals but without transactions."""
        return self._head.above_finalized()

    def view_at(self, header: Header) -> StateView:
        """The state after a block."""
        return self._views.view(header)

    def seconds_ahead(self, header: Header) -> int:
        """Seconds by which users have moved a development chain's clock forward up to this block; else 0."""
        rules = self.genesis.consensus
        return self.view_at(header).slot(ORDERS, TIME_SLOT) if rules.dev and not rules.facts.in_slots else 0

    def nodes_at(self, header: Header) -> NodeSource:
        """The trie nodes of the state after a block, for proofs."""
        return self._views.nodes_of(self._views.ground(header).root)

    def nodes_of(self, root: Hash32) -> NodeSource:
        """The trie nodes of the state with this root."""
        return self._views.nodes_of(root)

    def block_hashes(self, parent: Header) -> Callable[[int], Hash32]:
        """A function from height to block hash, for BLOCKHASH in a child of ``parent``."""
        return self._views.block_hashes(parent)

    def as_parent(self, header: Header) -> Parent:
        """What executing a child of this block needs to know of it."""
        return self._payloads.parent(header)

    def ground(self, header: Header) -> Ground:
        """What the next block on this one stands on."""
        return self._views.ground(header)

    def has_state(self, header: Header) -> bool:
        """Whether the state after a block is there. Blocks from anvil_loadState have none."""
        if not self._views.with_grounds or header.hash == self.head.hash:
            return True
        root = self.ground(header).root
        if root == EMPTY_TRIE_ROOT:  # anvil writes this root into its genesis block, although that has accounts
            return not self.genesis.alloc
        if root != self._root_found and self._views.is_state(root):
            self._root_found = root
        return root == self._root_found

    def view_of(self, root: Hash32) -> StateView:
        """The state with this root."""
        return self._views.view_of(root)

    def prices_after(self, header: Header, timestamp: int) -> tuple[int, int]:
        """Base fee and blob base fee (wei) of a child of this block at ``timestamp``."""
        spec, fields = self._rules.next_spec(header, timestamp), self._views.ground(header).fields
        known = self._priced
        if known is None or known[0] is not header or known[1] is not spec or known[2] is not fields:
            excess = excess_blob_gas(header, spec)
            fee = fields.base_fee if spec.has_base_fee else 0
            prices = (
                base_fee(header) if fee is None else fee,
                0 if excess is None or spec.blobs is None else blob_base_fee(excess, spec.blobs),
            )
            self._priced = known = (header, spec, fields, prices)
        return known[3]

    def next_gas_limit(self, parent: Header) -> int:
        """The gas limit that users have set for the block after ``parent``, else that of ``parent``."""
        return self.ground(parent).fields.gas_limit or parent.gas_limit

    def next_timestamp(self, parent: Header) -> int:
        """The timestamp that a block on ``parent`` would get now."""
        if self.time_of_next is not None:
            return self.time_of_next(parent)
        return max(parent.timestamp + 1, self._runtime.clock.now_ms() // 1000)

    def wants_block(self, transactions: bool) -> bool:
        """Whether consensus should make a block soon. ``transactions``: some that wait could stand in it."""
        return transactions

    def spec_for(self, header: Header) -> Spec:
        """The fork's rules for this block."""
        return self._rules.spec_of(header)

    def next_spec(self, parent: Header, timestamp: int) -> Spec:
        """The fork's rules for a child of ``parent`` at ``timestamp``."""
        return self._rules.next_spec(parent, timestamp)

    def pending_spec(self) -> Spec:
        """The fork's rules for a block that would be made on the head now."""
        return self._rules.next_spec(self.head, self.next_timestamp(self.head))

    def spec_named(self, name: str) -> Spec:
        """The rules of any known fork as this chain has them, or would. Raises LookupError naming those known."""
        return spec_named(self.schedule, name)

    def blocks_with_logs(self, first: int, last: int, wanted: LogFilter) -> Iterator[list[BlockSummary]]:
        """For each section of the canonical blocks ``first..last``, yield those that may have matching logs."""
        return self._blooms.find(first, last, wanted.groups())


def _open(store: ChainStore, genesis: Genesis, log: Log) -> tuple[Header, Header, Header]:
    """Read (head, safe, finalized) from the database. Writes the genesis block first if the database is empty."""
    block = genesis.block()
    if not store.check_schema():
        batch = Batch()
        store.stage_schema(batch)
        store.stage_state(batch, genesis.state.nodes, genesis.state.codes)
        header = block.header
        store.stage_block(
            batch, block, (), access_list=None if header.block_access_list_hash is None else rlp.EMPTY_LIST
        )
        store.stage_canonical(batch, block)
        for name in ("genesis", "head", "safe", "finalized"):
            store.stage_mark(batch, name, block.hash)
        store.database.write(batch, durable=True)
        log.info("new database", genesis=block.hash, state_root=block.header.state_root)
    stored = store.mark("genesis")
    if stored != block.hash:
        raise WrongGenesis(
            f"the database belongs to genesis 0x{(stored or b'').hex()}, the genesis file gives 0x{block.hash.hex()}; "
            "use the file that the database was made with, or a new data directory"
        )
    head, safe, finalized = (_marked_header(store, name) for name in ("head", "safe", "finalized"))
    root = store.ground(head).root  # users may have replaced the state after the head
    if root != block.header.state_root and store.node(root) is None:
        raise CorruptDatabase(f"the state of head {head.number} is missing from the database")
    return head, safe, finalized


def _marked_header(store: ChainStore, name: str) -> Header:
    block_hash = store.mark(name)
    header = None if block_hash is None else store.header(block_hash)
    if header is None:
        raise CorruptDatabase(f"the {name} block is not stored")
    return header
