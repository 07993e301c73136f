"""The base fee (EIP-1559), the excess blob gas and the blob base fee (EIP-4844, 7691, 7918). Fees in wei per gas."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from evmesh.node.evm.spec import GAS_PER_BLOB, BlobRules, Spec
from evmesh.node.primitives.scalars import U256_MAX
from evmesh.node.types.blocks import Header

BASE_FEE_CHANGE_DENOMINATOR: Final = 8
ELASTICITY_MULTIPLIER: Final = 2
INITIAL_BASE_FEE: Final = 1_000_000_000
"""The base fee of the first block that has one (EIP-1559)."""
BLOB_FEE_EXPONENT_MAX: Final = 178
"""e to this power has more than 256 bits."""


def base_fee(parent: Header) -> int:
    """The base fee of the block after ``parent``."""
    fee = parent.base_fee_per_gas
    if fee is None:
        return INITIAL_BASE_FEE
    target = parent.gas_limit // ELASTICITY_MULTIPLIER
    if parent.gas_used == target:
        return fee
    if parent.gas_used > target:
        change = fee * (parent.gas_used - target) // target // BASE_FEE_CHANGE_DENOMINATOR
        # a header holds no more; only the free transactions of a development chain can fill a block at that fee
        return min(fee + max(change, 1), U256_MAX)
    change = fee * (target - parent.gas_used) // target // BASE_FEE_CHANGE_DENOMINATOR
    return max(fee - change, 0)


def fake_exponential(factor: int, numerator: int, denominator: int) -> int:
    """factor * e ** (numerator / denominator) by its Taylor series in integers (EIP-4844)."""
    term = factor * denominator
    total = 0
    step = 1
    while term > 0:
        total += term
        term = term * numerator // (denominator * step)
        step += 1
    return total // denominator


@lru_cache(maxsize=256)
def blob_base_fee(excess: int, rules: BlobRules) -> int:
    """The price of blob gas in a block with this excess blob gas, in wei.

    It is capped at 2^256 - 1. No chain gets there, because nobody could pay for the blobs. But a genesis file or an
    unchecked header can have any excess, and the series for a huge one would take years.
    """
    fraction = rules.base_fee_update_fraction
    if excess > BLOB_FEE_EXPONENT_MAX * fraction:
        return U256_MAX
    return min(fake_exponential(rules.min_base_fee, excess, fraction), U256_MAX)


def excess_blob_gas(parent: Header, spec: Spec) -> int | None:
    """The excess blob gas of the block after ``parent``, or None if the fork has no blobs.

    With EIP-7918, while the blob base fee is below the reserve price (a share of the base fee), the excess also grows
    when a block uses fewer blobs than the target.
    """
    rules = spec.blobs
    if rules is None:
        return None
    excess = parent.excess_blob_gas or 0
    used = parent.blob_gas_used or 0
    target = rules.target * GAS_PER_BLOB
    if excess + used < target:
        return 0
    if rules.reserve_base_cost is not None:
        reserve = rules.reserve_base_cost * (parent.base_fee_per_gas or 0)
        if reserve > GAS_PER_BLOB * blob_base_fee(excess, rules):
            return excess + used * (rules.max - rules.target) // rules.max
    return excess + used - target


def block_blob_base_fee(header: Header, spec: Spec) -> int:
    """The blob base fee in the block with this header; 0 if the fork has no blobs."""
    if spec.blobs is None or header.excess_blob_gas is None:
        return 0
    return blob_base_fee(header.excess_blob_gas, spec.blobs)
