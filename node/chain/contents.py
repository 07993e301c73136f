"""A block's transactions and receipts, for those who read only some of them.

Decoding a full block takes a tenth of a second and 12 MB, but most clients want one receipt, or the hashes.
So a large block from the database stays encoded, and each item is decoded when it is read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate
from typing import Final, TypeVar, overload

from evmesh.node.chain.excerpts import logs_before_each
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution.block import block_size, item_size
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import EMPTY_BODIES, Block, Header, split_body
from evmesh.node.types.receipts import PackedReceipt, Receipt, decode_own_receipt, gas_and_log_count, split_own_receipts
from evmesh.node.types.transaction_lists import size_of_all
from evmesh.node.types.transactions import Transaction, encoding_in, from_block_item, restore_senders

TRANSFER_BYTES: Final = 1_024
"""The memory of a decoded transfer."""
LOG_BYTES: Final = 300
"""The memory of a decoded log without its data."""

T = TypeVar("T")


def weight(transactions: Sequence[Transaction], receipts: Sequence[Receipt] = ()) -> int:
    """The size of a block in a cache, in transfers. A block with much data or many logs counts by its bytes."""
    size = 2 * size_of_all(transactions)  # a transaction has its fields and its encoding
    for receipt in receipts:
        if type(receipt) is PackedReceipt:  # counted as if decoded, because each reader decodes it
            size += LOG_BYTES * receipt.log_count + len(receipt.encode())
        else:
            for log in receipt.logs:
                size += LOG_BYTES + len(log.data)
    return max(len(transactions), size // TRANSFER_BYTES)


def packed_weight(body: bytes, receipts: bytes, transaction_count: int = 0) -> int:
    """The size of an encoded block in a cache, in transfers. Without ``transaction_count`` it is a lower bound."""
    return max(transaction_count, (len(body) + len(receipts)) // TRANSFER_BYTES)


class Contents:
    """The contents of a decoded block. ``receipts`` is empty if the block is not stored."""

    def __init__(self, block: Block, receipts: Sequence[Receipt] = ()) -> None:
        self._block = block
        self.header = block.header
        self.ommers = block.ommers
        self.withdrawals = block.withdrawals
        self.transactions: Sequence[Transaction] = block.transactions
        self.receipts = receipts

    @cached_property
    def weight(self) -> int:
        """The size of these contents in a cache, in transfers."""
        return weight(self.transactions, self.receipts)

    @cached_property
    def size(self) -> int:
        """The length of the block's encoding."""
        return block_size(self._block)

    @cached_property
    def transaction_hashes(self) -> list[Hash32]:
        """The hashes of the transactions, in their order."""
        return self._block.transaction_hashes()

    def gas_used(self, index: int) -> int:
        """The gas that one transaction has used."""
        gas_before = self._before[0]
        return gas_before[index + 1] - gas_before[index]

    @cached_property
    def logs_before(self) -> list[int]:
        """For each receipt the number of logs in the earlier ones."""
        return self._before[1]

    @cached_property
    def _before(self) -> tuple[list[int], list[int]]:
        """The gas and the number of logs before each receipt, and after the last one."""
        pairs = [(0, 0), *self._gas_and_log_counts()]
        return [gas for gas, _ in pairs], list(accumulate(count for _, count in pairs))

    def _gas_and_log_counts(self) -> Iterable[tuple[int, int]]:
        return ((receipt.cumulative_gas_used, receipt.log_count) for receipt in self.receipts)


def empty_contents(header: Header, body: bytes) -> Contents:
    """The contents of a block whose body is one of EMPTY_BODIES. Quicker than decoding the body."""
    contents = Contents(Block(header, (), (), None if body == EMPTY_BODIES[0] else ()))
    contents.weight, contents.size = 0, _size(header, body)
    return contents


def _size(header: Header, body: bytes) -> int:
    """As ``block_size``, from the body's encoding."""
    start, stop, _ = rlp.payload_span(body, 0, len(body))
    return item_size(len(header.encode()) + stop - start)


class PackedContents(Contents):
    """The contents of a block as the database has them."""

    def __init__(
        self, header: Header, body: bytes, senders: bytes | None, receipts: bytes, offsets: bytes | None = None
    ) -> None:
        """``senders`` and ``offsets``: from ``known_senders`` and ``encode_offsets``, if stored. Raises RLPError."""
        without_transactions, transactions = split_body(header, body)
        super().__init__(without_transactions)
        self.size = _size(header, body)
        self._transactions = transactions
        self._receipts = encoded_receipts = split_own_receipts(receipts)
        self.weight = packed_weight(body, receipts, len(transactions))
        self._offsets = offsets
        self.senders_fit = senders is None or len(senders) == 20 * len(transactions)

        # not methods: a reference cycle would keep the bytes in memory until the next garbage collection
        def transaction(index: int) -> Transaction:
            tx = from_block_item(transactions[index])
            if senders is not None:
                restore_senders((tx,), senders[20 * index : 20 * index + 20])
            return tx

        self.transactions = _Decoding(len(transactions), transaction)
        self.receipts = _Decoding(len(encoded_receipts), lambda index: decode_own_receipt(encoded_receipts[index]))

    def unpacked(self) -> Contents:
        """A decoded copy."""
        block = Block(self.header, tuple(self.transactions), self.ommers, self.withdrawals)
        contents = Contents(block, tuple(self.receipts))
        contents.size = self.size  # computing it again would encode the transactions
        return contents

    @cached_property
    def transaction_hashes(self) -> list[Hash32]:
        """The hashes of the transactions, in their order."""
        return [keccak256(encoding_in(item)) for item in self._transactions]

    @cached_property
    def logs_before(self) -> list[int]:
        """For each receipt the number of logs in the earlier ones. Without offsets this decodes all receipts."""
        return self._before[1] if self._offsets is None else logs_before_each(self._offsets)

    def _gas_and_log_counts(self) -> Iterable[tuple[int, int]]:
        return map(gas_and_log_count, self._receipts)


class _Decoding(Sequence[T]):
    """A sequence that decodes an item each time it is read."""

    def __init__(self, length: int, decode: Callable[[int], T]) -> None:
        self._indexes = range(length)
        self._decode = decode

    def __len__(self) -> int:
        return len(self._indexes)

    def __iter__(self) -> Iterator[T]:
        return map(self._decode, self._indexes)

    @overload
    def __getitem__(self, which: int) -> T: ...

    @overload
    def __getitem__(self, which: slice) -> list[T]: ...

    def __getitem__(self, which: int | slice) -> T | list[T]:
        if isinstance(which, slice):
            return list(map(self._decode, self._indexes[which]))
        return self._decode(self._indexes[which])
