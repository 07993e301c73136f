"""Fast sync's last step: store the pivot and the blocks below it, and make the pivot the head without executing them.

Each block is written when it arrives; no index points to it yet. The final write is one durable batch of indexes and
of the head, safe and finalized hashes. If the node stops before that write, it restarts at the genesis block.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from evmesh.node.chain.store import ChainStore
from evmesh.node.chain.transaction_index import stage_listed
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.block import check_body, receipts_root
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.storage.database import Batch
from evmesh.node.types.blocks import Block, Header, decode_body, decode_header
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.receipts import Receipt, decode_receipts

RECENT_BLOCKS: Final = 257
"""The pivot and the 256 blocks below it, which BLOCKHASH can read in the pivot's child."""


class BadBlock(ValueError):
    """A peer sent a block that is invalid or not the one that was requested."""


class Adoption:
    """Pass each block to ``take``, from the pivot downwards, then call ``finish``."""

    def __init__(
        self, store: ChainStore, pivot: Header, spec_of: Callable[[Header], Spec], first_number: int = 0
    ) -> None:
        """``first_number``: the height of the genesis block, which is stored already."""
        self._store = store
        self._pivot = pivot
        self._spec_of = spec_of
        self._first_number = first_number
        self._expected_hash: Hash32 = pivot.hash
        self._blocks: list[Block] = []
        self.next_number = pivot.number
        """The height of the block that ``take`` expects next."""

    @property
    def lowest(self) -> int:
        """The height of the last block that ``take`` expects."""
        return max(self._first_number + 1, self._pivot.number - RECENT_BLOCKS + 1)

    @property
    def is_complete(self) -> bool:
        """Whether ``take`` has stored all blocks."""
        return self.next_number < self.lowest

    def take(self, header: bytes, body: bytes, receipts: bytes, access_list: bytes | None = None) -> Header:
        """Check and store one RLP-encoded block. Raises BadBlock, and then writes nothing."""
        try:
            block = decode_body(decode_header(header), body)
            decoded = decode_receipts(receipts)
            if block.hash != self._expected_hash or block.number != self.next_number:
                raise BadBlock(f"block {block.number} is not the requested block {self.next_number}")
            check_body(block, self._spec_of(block.header))
        except (rlp.RLPError, InvalidBlock, InvalidTransaction) as error:
            raise BadBlock(str(error)) from error
        self._check_receipts(block, decoded)
        if (None if access_list is None else keccak256(access_list)) != block.header.block_access_list_hash:
            raise BadBlock(f"the access list of block {block.number} does not match the hash in its header")
        batch = Batch()
        self._store.stage_block(batch, block, decoded, access_list=access_list)
        self._store.database.write(batch, durable=False)
        self._expected_hash = block.header.parent_hash
        self.next_number -= 1
        self._blocks.append(block.without_transactions())  # their transactions could take gigabytes
        return block.header

    def _check_receipts(self, block: Block, receipts: tuple[Receipt, ...]) -> None:
        if len(receipts) != len(block.transactions) or receipts_root(receipts) != block.header.receipts_root:
            raise BadBlock(f"receipts of block {block.number} do not match the receipts root in its header")

    def finish(self, seals: dict[Hash32, bytes]) -> None:
        """Make the stored blocks canonical, and the pivot head, safe and finalized, in one durable write."""
        assert self.is_complete, "blocks are missing"
        batch = Batch()
        for block in self._blocks:
            self._store.stage_canonical(batch, block)
        # The node then opens a new Chain, which reads these blocks one at a time to index their transactions.
        stage_listed(batch, [block.hash for block in self._blocks if block.header.transactions_root != EMPTY_TRIE_ROOT])
        for block_hash, seal in seals.items():
            self._store.stage_seal(batch, block_hash, seal)
        self._store.stage_state_from(batch, self._pivot.number)
        self._store.stage_blocks_from(batch, self.lowest)
        for name in ("head", "safe", "finalized"):
            self._store.stage_mark(batch, name, self._pivot.hash)
        self._store.database.write(batch, durable=True)
