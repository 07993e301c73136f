"""Overrides for eth_call and eth_simulateV1: block fields, and precompiles at other addresses."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY, replace
from typing import Any

from evmesh.node.evm.message import BlockEnvironment
from evmesh.node.evm.spec import Spec
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32


class OverrideError(ValueError):
    """The overrides contradict each other. The message is geth's."""


@frozen
class BlockOverrides:
    """The block fields to override; None keeps the block's own. Fees in wei per gas, ``time`` in seconds."""

    _: KW_ONLY
    number: int | None = None
    difficulty: int | None = None
    time: int | None = None
    gas_limit: int | None = None
    fee_recipient: Address | None = None
    prev_randao: Hash32 | None = None
    base_fee_per_gas: int | None = None
    blob_base_fee: int | None = None

    def applied_to(self, environment: BlockEnvironment) -> BlockEnvironment:
        """The environment with the overrides."""
        fields: dict[str, Any] = {
            "number": self.number,
            "difficulty": self.difficulty,
            "timestamp": self.time,
            "gas_limit": self.gas_limit,
            "coinbase": self.fee_recipient,
            "prev_randao": self.prev_randao,
            "base_fee_per_gas": self.base_fee_per_gas,
            "blob_base_fee": self.blob_base_fee,
        }
        return replace(environment, **{name: value for name, value in fields.items() if value is not None})


def with_moved_precompiles(spec: Spec, overridden: Mapping[Address, Address | None]) -> Spec:
    """``spec`` without the precompiles at overridden accounts, and with moved precompiles at their new addresses.

    ``overridden`` has for each overridden account the new address of its precompile, or None. Raises OverrideError.
    """
    precompiles = dict(spec.precompiles)
    taken: dict[Address, bool] = {}
    changed = False
    for address, target in overridden.items():
        if address in taken:
            raise OverrideError(f"account 0x{address.hex()} has already been overridden by a precompile")
        precompile = precompiles.get(address)
        if target is not None:
            if precompile is None:
                raise OverrideError(f"account 0x{address.hex()} is not a precompile")
            if target in overridden:
                raise OverrideError(f"account 0x{target.hex()} is already overridden")
            precompiles[target] = precompile
            taken[target] = True
        if precompile is not None:
            del precompiles[address]
            changed = True
    return spec.evolve(precompiles=precompiles, warm_at_start=tuple(spec.precompiles)) if changed else spec
