"""Checks the blocks of another chain that a development chain keeps without executing them."""

from __future__ import annotations

from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.types.blocks import Header
from evmesh.node.types.decisions import KeptBlock
from evmesh.node.types.invalid import InvalidTransaction

GAS_OF_SENDER: Final = 3000
"""Recovering a transaction's sender takes as long as ecrecover, which costs this much."""
EXCESS_BLOB_GAS_MAX: Final = 2**29
"""The blob base fee grows exponentially with the excess. Up to here it fits into 256 bits in every fork."""


def problem_with(kept: KeptBlock) -> str:
    """Why nodes cannot keep this block or build on it. Empty if they can."""
    header, transactions = kept.block.header, kept.block.transactions
    if header.gas_used and header.gas_limit < 2:  # the next base fee is divided by half of the gas limit
        return f"it has used gas, but its gas limit is {header.gas_limit}"
    blob_gas = (header.excess_blob_gas or 0) + (header.blob_gas_used or 0)
    for name, value, maximum in (
        ("number", header.number, 2**63 - 1),
        ("timestamp", header.timestamp, 2**63 - 1),
        ("excessBlobGas plus blobGasUsed", blob_gas, EXCESS_BLOB_GAS_MAX),
    ):
        if value > maximum:
            return f"{name} is {value}, more than {maximum}"
    if len(kept.receipts) != len(transactions):
        return f"it has {len(transactions)} transactions and {len(kept.receipts)} receipts"
    for index, tx in enumerate(transactions):
        try:
            _ = tx.sender
        except InvalidTransaction:
            return f"transaction {index} has no valid signature"
    return ""


def has_a_place(chain: Chain, header: Header) -> bool:
    """Whether a block has a known parent, or can be the chain's first block.

    On a forked network only a child of the pinned block can be the first. On other networks any block can.
    """
    if chain.pinned is None or chain.header_by_hash(header.parent_hash) is not None:
        return True
    first = chain.header_by_number(chain.first_number)
    return first is not None and (header.number, header.parent_hash) == (first.number, first.parent_hash)


def has_no_gaps(chain: Chain, head: Header) -> bool:
    """Whether the stored blocks from ``head`` back to the canonical chain, or to a first block, are consecutive."""
    header = head
    while (parent := chain.header_by_hash(header.parent_hash)) is not None:
        if header.number != parent.number + 1:
            return False
        if chain.store.canonical_hash(parent.number) == header.parent_hash:
            break
        header = parent
    return has_a_place(chain, header)
