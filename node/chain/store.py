"""Blocks, receipts, states and indexes in the database, and the hashes of the head, safe and finalized block (marks).

``stage_*`` methods add entries to a Batch. Its owner (head.py) gives it to ``write``, and a crash never leaves half a
block.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from evmesh.node.chain.contents import Contents, PackedContents, empty_contents, packed_weight, weight
from evmesh.node.chain.excerpts import Excerpt, encode_offsets, read_excerpt
from evmesh.node.chain.ground import Ground, decode_ground
from evmesh.node.chain.transaction_index import TransactionIndex
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, Database
from evmesh.node.types.blocks import EMPTY_BODIES, Block, Header, decode_body, decode_header, packed_block
from evmesh.node.types.operations import MalformedOperations, Operation, decode_operations, encode_operations
from evmesh.node.types.receipts import Receipt, encode_receipts
from evmesh.node.types.transactions import known_senders, restore_senders

CACHED_HEADERS: Final = 1024
CANONICAL_KEPT: Final = 256
"""The newest canonical headers, which can be found by number without the database."""
NAMED_KEPT: Final = 4_096
CACHED_TRANSACTIONS: Final = 4_096
"""Transactions in all cached blocks, and as many in all cached contents. Large ones count as several (``weight``)."""
REMEMBERED_TRANSACTIONS_MAX: Final = CACHED_TRANSACTIONS // 2
"""Nodes cache a larger block only if somebody reads it. Decoded, two such blocks can take 25 MB."""
UNPACKED_TRANSACTIONS_MAX: Final = 512
"""A block up to this size is decoded as a whole. That takes a few milliseconds, and later reads are quicker."""
EXCERPTS_IN_A_ROW_MAX: Final = 32
"""After so many excerpts of one block in a row, the client probably wants all of it. Then caching is quicker."""
NODES_AT_ONCE_MAX: Final = 2_048
"""Trie nodes in one database write. Each can change another page, and LMDB keeps the memory of its largest write."""
STATE_FROM: Final = "state-from"
BLOCKS_FROM: Final = "blocks-from"


class CorruptDatabase(RuntimeError):
    """Data that must be in the database is missing or malformed. The node must stop."""


def _weight_of_block(block: Block) -> int:
    return weight(block.transactions) + 4


def _weight_of_contents(contents: Contents) -> int:
    """A block's size in the cache, in transfers. Its header counts as four."""
    return contents.weight + 4


def _damaged_senders(block_hash: bytes) -> CorruptDatabase:
    return CorruptDatabase(f"the senders of block 0x{block_hash.hex()} are damaged")


class ChainStore:
    """Reads the database and stages writes. Caches blocks and receipts by block hash, so that entries never change."""

    def __init__(self, database: Database, use_backlog: bool = False) -> None:
        """``use_backlog``: whether the transactions of large blocks are indexed little by little."""
        self.database = database
        self.transactions = TransactionIndex(database, use_backlog)
        self.on_nodes: Callable[[Iterable[bytes]], None] | None = None
        """Called with the hashes of trie nodes that are about to be written."""
        self._canonical: dict[int, Header] = {}
        """Only ``note_canonical`` changes it, so that no reader can bring back what a reorganisation removed."""
        self._headers: BoundedCache[bytes, Header] = BoundedCache(CACHED_HEADERS)
        self._blocks: BoundedCache[bytes, Block] = BoundedCache(CACHED_TRANSACTIONS, _weight_of_block)
        self._contents: BoundedCache[bytes, Contents] = BoundedCache(CACHED_TRANSACTIONS, _weight_of_contents)
        self._excerpts = b"", 0
        """The hash of the block that clients last asked for an excerpt, and the number of such requests in a row."""
        self.named: dict[Address, None] = {}
        """Accounts whose addresses the database has by their hashes (``preimages``), so they need not be written."""
        self._steps = 0
        self._ground: tuple[int, Header, Ground] | None = None
        """The ground that was read last: the value of ``_steps`` at that time, the block, and what was found."""

    # --- reads ---

    def header(self, block_hash: bytes) -> Header | None:
        """A stored header."""
        header = self._headers.get(block_hash)
        if header is None:
            raw = self.database.get(schema.header(block_hash))
            if raw is None:
                return None
            header = decode_header(raw)
            self._headers.put(block_hash, header)
        return header

    def block(self, block_hash: bytes) -> Block | None:
        """A stored block. Raises CorruptDatabase."""
        block = self._blocks.get(block_hash)
        if block is None:
            header = self.header(block_hash)
            raw = self.database.get(schema.body(block_hash))
            if header is None or raw is None:
                return None
            self._blocks.make_room()
            block = decode_body(header, raw)
            if block.transactions and (senders := self.database.get(schema.senders(block_hash))) is not None:
                try:
                    restore_senders(block.transactions, senders)
                except ValueError:
                    raise _damaged_senders(block_hash) from None
            self._blocks.put(block_hash, block)
        return block

    def packed_block(self, block_hash: bytes) -> Block | None:
        """A stored block, packed unless it is cached. Reading many blocks this way displaces nothing in the cache."""
        block = self._blocks.get(block_hash)
        if block is not None:
            return block
        header, raw = self.header(block_hash), self.database.get(schema.body(block_hash))
        return None if header is None or raw is None else packed_block(header, raw)

    def contents(self, block_hash: bytes) -> Contents | None:
        """The transactions and receipts of a stored block. Raises CorruptDatabase."""
        contents = self._contents.get(block_hash)
        if contents is None and (contents := self._read_contents(block_hash)) is not None:
            self._contents.put(block_hash, contents)
        return contents

    def _read_contents(self, block_hash: bytes) -> Contents | None:
        get = self.database.get
        header, body = self.header(block_hash), get(schema.body(block_hash))
        if header is None or body is None:
            return None
        if body in EMPTY_BODIES:  # most blocks of a quiet network; each further read would take time
            return empty_contents(header, body)
        receipts = get(schema.receipts(block_hash))
        if receipts is None:
            return None
        self._contents.make_room(packed_weight(body, receipts))
        senders, offsets = get(schema.senders(block_hash)), get(schema.offsets(block_hash))
        packed = PackedContents(header, body, senders, receipts, offsets)
        if not packed.senders_fit:
            raise _damaged_senders(block_hash)
        return packed if packed.weight > UNPACKED_TRANSACTIONS_MAX else packed.unpacked()

    def excerpt(self, header: Header, index: int) -> Contents | Excerpt | None:
        """Contents with the item at this index. None: the caller must read the whole block. Raises CorruptDatabase."""
        block_hash = header.hash
        cached = self._contents.get(block_hash)
        if cached is not None:
            return cached
        count = self._excerpts[1] if self._excerpts[0] == block_hash else 0
        self._excerpts = block_hash, count + 1
        try:
            return read_excerpt(self.database, header, index) if count < EXCERPTS_IN_A_ROW_MAX else None
        except ValueError as error:
            raise CorruptDatabase(f"block 0x{header.hash.hex()} is damaged: {error}") from error

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """All receipts of a stored block, decoded."""
        contents = self.contents(block_hash)
        return None if contents is None else tuple(contents.receipts)

    def is_cached(self, block_hash: bytes) -> bool:
        """Whether the contents of a block are in memory."""
        return self._contents.get(block_hash) is not None

    def access_list(self, block_hash: bytes) -> bytes | None:
        """RLP of the access list of a stored block; None before EIP-7928."""
        return self.database.get(schema.access_list(block_hash))

    def seal(self, block_hash: bytes) -> bytes | None:
        """The consensus engine's proof for a block, for example a certificate of votes."""
        return self.database.get(schema.seal(block_hash))

    def operations(self, block_hash: bytes) -> tuple[Operation, ...]:
        """The state changes that consensus ordered before the block's transactions. Raises CorruptDatabase."""
        raw = self.database.get(schema.operations(block_hash))
        if raw is None:
            return ()
        try:
            return decode_operations(raw)
        except MalformedOperations as error:
            raise CorruptDatabase(f"operations of block 0x{block_hash.hex()}: {error}") from error

    def unfinalized(self) -> list[tuple[int, Hash32]]:
        """(height, hash) of every block that was stored before it was final, lowest first."""
        start = len(schema.UNFINALIZED)
        return [
            (int.from_bytes(key[start : start + 8], "big"), Hash32(key[start + 8 :]))
            for key, _ in self.database.iterate(schema.UNFINALIZED)
        ]

    def canonical_header(self, number: int) -> Header | None:
        """The canonical header at a height."""
        known = self._canonical.get(number)
        if known is not None:
            return known
        block_hash = self.canonical_hash(number)
        return None if block_hash is None else self.header(block_hash)

    def canonical_hash(self, number: int) -> Hash32 | None:
        """The canonical block at a height."""
        known = self._canonical.get(number)
        return self.written_hash(number) if known is None else known.hash

    def written_hash(self, number: int) -> Hash32 | None:
        """As ``canonical_hash``, but during a write of a reorganisation as soon as the database has changed."""
        if number < 0 or number >= 2**64:
            return None
        raw = self.database.get(schema.canonical(number))
        return None if raw is None else Hash32(raw)

    def canonical_hashes(self, first: int, last: int) -> Iterator[tuple[int, Hash32]]:
        """Yield number and hash of the canonical blocks ``first..last``."""
        for key, block_hash in self.database.iterate(schema.CANONICAL, first.to_bytes(8, "big")):
            number = int.from_bytes(key[1:], "big")
            if number > last:
                return
            yield number, Hash32(block_hash)

    def first_header(self) -> Header:
        """The lowest canonical header. Raises CorruptDatabase."""
        lowest = next(self.canonical_hashes(0, 2**64), None)
        header = None if lowest is None else self.header(lowest[1])
        if header is None:
            raise CorruptDatabase("the first block is not stored")
        return header

    def mark(self, name: str) -> Hash32 | None:
        """The block hash that is stored as "genesis", "head", "safe" or "finalized"."""
        raw = self.database.get(schema.mark(name))
        return None if raw is None else Hash32(raw)

    def ground(self, header: Header) -> Ground:
        """The ground for the block after this one. Raises CorruptDatabase."""
        steps = self._steps
        kept = self._ground
        if kept is not None and kept[0] == steps and kept[1] is header:
            return kept[2]
        raw = self.database.get(schema.ground(header.hash))
        try:
            found = Ground(header.state_root) if raw is None else decode_ground(raw)
        except rlp.RLPError as error:
            raise CorruptDatabase(f"ground of block 0x{header.hash.hex()}: {error}") from error
        self._ground = steps, header, found
        return found

    def ground_written(self, header: Header, ground: Ground) -> None:
        """Note the ground for the block after this one. A thread cannot bring back what it read before the write."""
        self._steps += 1
        self._ground = self._steps, header, ground

    def note_named(self, accounts: Iterable[Address]) -> None:
        """Note that a write has stored these addresses by their hashes."""
        if len(self.named) > NAMED_KEPT:
            self.named = {}
        self.named.update(dict.fromkeys(accounts))

    def note_canonical(self, added: Iterable[Block], removed: Iterable[Block]) -> None:
        """Keep the canonical headers in memory as they are in the database after a write."""
        canonical = self._canonical
        for block in removed:
            canonical.pop(block.number, None)
        for block in added:
            number = block.header.number
            canonical[number] = block.header
            canonical.pop(number - CANONICAL_KEPT, None)

    def node(self, node_hash: bytes) -> bytes | None:
        """RLP of a trie node. Its hash is checked, because compiled code that reads nodes relies on their form."""
        found = self.database.get(schema.NODE + node_hash)
        if found is not None and keccak256(found) != node_hash:
            raise CorruptDatabase(f"trie node 0x{node_hash.hex()} is damaged")
        return found

    def code(self, code_hash: bytes) -> bytes | None:
        """Contract code."""
        return self.database.get(schema.CODE + code_hash)

    # --- staging ---

    def stage_block(
        self,
        batch: Batch,
        block: Block,
        receipts: tuple[Receipt, ...],
        operations: tuple[Operation, ...] = (),
        access_list: bytes | None = None,
    ) -> None:
        """Store a block's header, body, senders, receipts, offsets, operations and access list."""
        entries, header = batch.entries, block.header
        block_hash = header.hash
        entries[schema.HEADER + block_hash] = header.encode()
        entries[schema.BODY + block_hash] = body = block.encode_body()
        block.forget_encoding()
        if senders := known_senders(block.transactions):
            entries[schema.SENDERS + block_hash] = senders
        entries[schema.RECEIPTS + block_hash] = encoded_receipts = encode_receipts(receipts)
        for receipt in receipts:
            receipt.forget_encoding()
        if offsets := encode_offsets(body, encoded_receipts, receipts):
            entries[schema.OFFSETS + block_hash] = offsets
        if operations:
            entries[schema.OPERATIONS + block_hash] = encode_operations(operations)
        if access_list is not None:
            entries[schema.ACCESS_LIST + block_hash] = access_list

    def stage_unfinalized(self, batch: Batch, block: Block) -> None:
        """Add the block to the list of ``unfinalized`` blocks."""
        batch.put(schema.unfinalized(block.number, block.hash), b"")

    def stage_settled(self, batch: Batch, number: int, block_hash: bytes) -> None:
        """Remove a block from the list of ``unfinalized`` blocks."""
        batch.delete(schema.unfinalized(number, block_hash))

    def stage_forgotten(self, batch: Batch, block_hash: bytes) -> None:
        """Delete a block that can no longer become canonical. Its trie nodes stay: other states may share them."""
        for name in (schema.header, schema.body, schema.receipts, schema.access_list, schema.seal, schema.operations):
            batch.delete(name(block_hash))
        batch.delete(schema.senders(block_hash))
        batch.delete(schema.offsets(block_hash))

    def forget(self, block_hash: bytes) -> None:
        """Drop a deleted block from the caches."""
        self._headers.drop(block_hash)
        self._blocks.drop(block_hash)
        self._contents.drop(block_hash)

    def remember(self, block: Block, receipts: tuple[Receipt, ...]) -> None:
        """Cache a block that was just written. A very large one is only cached if somebody reads it."""
        block_hash = block.header.hash
        self._headers.put(block_hash, block.header)
        contents = Contents(block, receipts)
        if contents.weight <= REMEMBERED_TRANSACTIONS_MAX:
            self._blocks.put(block_hash, block)
            self._contents.put(block_hash, contents)

    def stage_state(self, batch: Batch, nodes: dict[Hash32, bytes], codes: dict[Hash32, bytes]) -> None:
        """Store new trie nodes and contract codes."""
        if self.on_nodes is not None:
            self.on_nodes(nodes)
        entries = batch.entries
        for node_hash, node in nodes.items():
            entries[schema.NODE + node_hash] = node
        for code_hash, code in codes.items():
            entries[schema.CODE + code_hash] = code

    def stage_canonical(self, batch: Batch, block: Block) -> None:
        """Index the block by its number."""
        batch.entries[schema.canonical(block.header.number)] = block.header.hash

    def stage_uncanonical(self, batch: Batch, block: Block) -> None:
        """Delete the entry of ``stage_canonical``. Call it before staging the blocks that replace this one."""
        batch.delete(schema.canonical(block.number))

    def stage_seal(self, batch: Batch, block_hash: bytes, seal: bytes) -> None:
        """Store the consensus engine's proof for a block."""
        batch.put(schema.seal(block_hash), seal)

    def state_from(self) -> int:
        """The lowest height whose state may be complete: older states are pruned, or were never fetched."""
        raw = self.database.get(schema.mark(STATE_FROM))
        return 0 if raw is None else int.from_bytes(raw, "big")

    def stage_state_from(self, batch: Batch, number: int) -> None:
        """Record that states below this height are pruned or incomplete."""
        batch.put(schema.mark(STATE_FROM), number.to_bytes(8, "big"))

    def blocks_from(self) -> int:
        """The lowest height above 0 whose block is stored. After fast sync, older blocks are missing."""
        raw = self.database.get(schema.mark(BLOCKS_FROM))
        return 0 if raw is None else int.from_bytes(raw, "big")

    def stage_blocks_from(self, batch: Batch, number: int) -> None:
        """Record that fast sync fetched no block below this height except the genesis block."""
        batch.put(schema.mark(BLOCKS_FROM), number.to_bytes(8, "big"))

    def stage_mark(self, batch: Batch, name: str, block_hash: bytes) -> None:
        """Store a block hash as "genesis", "head", "safe" or "finalized"."""
        batch.entries[schema.mark(name)] = block_hash

    # --- writing ---

    def write(self, batch: Batch) -> None:
        """Write a batch durably. If it has many trie nodes, most of them go first, in portions.

        A crash or an error leaves either the whole batch, or only trie nodes that no block needs yet.
        """
        entries = batch.entries
        if len(entries) > NODES_AT_ONCE_MAX:
            nodes = sorted(key for key in entries if key.startswith(schema.NODE))  # sorted keys share pages
            batch = Batch()
            batch.entries.update(entries)
            for stop in range(NODES_AT_ONCE_MAX, len(nodes), NODES_AT_ONCE_MAX):
                portion = Batch()
                portion.entries = {key: batch.entries.pop(key) for key in nodes[stop - NODES_AT_ONCE_MAX : stop]}
                self.database.write(portion, durable=True)
        self.database.write(batch, durable=True)

    # --- opening ---

    def check_schema(self) -> bool:
        """Whether the database has been initialised. Raises CorruptDatabase if its layout has another version."""
        raw = self.database.get(schema.mark("schema"))
        if raw is None:
            if next(self.database.iterate(b""), None) is not None:
                raise CorruptDatabase("the directory has a database of another program")
            return False
        try:
            version = rlp.as_int(rlp.decode(raw), "schema version")
        except rlp.RLPError as error:
            raise CorruptDatabase(f"schema version is unreadable: {error}") from error
        if version not in (schema.SCHEMA_VERSION, schema.VERSION_WITH_BACKLOG):
            raise CorruptDatabase(
                f"the database has layout {version}, this version supports up to {schema.VERSION_WITH_BACKLOG};"
                " upgrade evmesh or use a new directory"
            )
        return True

    def restore_backlog(self) -> None:
        """Rebuild the backlog of the index of transactions. Raises CorruptDatabase."""
        for block_hash in self.transactions.listed():
            block = self.packed_block(block_hash)
            if block is None:
                raise CorruptDatabase(f"block 0x{block_hash.hex()}, whose transactions are not indexed yet, is missing")
            self.transactions.restore(block)

    def stage_schema(self, batch: Batch) -> None:
        """Record the version of the database layout."""
        batch.put(schema.mark("schema"), rlp.encode_int(schema.SCHEMA_VERSION))
