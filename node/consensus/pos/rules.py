"""The constants of a pos chain, and the times of its slots."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from evmesh.node.consensus.pos.checkpoints import epoch_of
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.engines import POS

SLOT_MS_MIN: Final = POS.block_time_ms_min
SLOT_MS_MAX: Final = POS.block_time_ms_max
SLOTS_PER_EPOCH_MIN: Final = 2
SLOTS_PER_EPOCH_MAX: Final = 64
BOOST_PERCENT: Final = 40
"""The proposer boost, in percent of the weight that attests in one slot."""


@dataclass(frozen=True)
class PosRules:
    """The constants of a chain, also used as the domain of its signatures. Raises ValueError if out of range."""

    chain_id: int
    genesis_hash: Hash32
    validators: ValidatorSet
    genesis_time_ms: int
    """Wall clock at the start of slot 0."""
    slot_ms: int = 1000
    slots_per_epoch: int = 2

    def __post_init__(self) -> None:
        if not SLOT_MS_MIN <= self.slot_ms <= SLOT_MS_MAX:
            raise ValueError(f"slotMs {self.slot_ms} is not in {SLOT_MS_MIN}..{SLOT_MS_MAX}")
        if not SLOTS_PER_EPOCH_MIN <= self.slots_per_epoch <= SLOTS_PER_EPOCH_MAX:
            limits = f"{SLOTS_PER_EPOCH_MIN}..{SLOTS_PER_EPOCH_MAX}"
            raise ValueError(f"slotsPerEpoch {self.slots_per_epoch} is not in {limits}")

    def slot_at(self, wall_ms: int) -> int:
        """The slot at this time; 0 before genesis."""
        return max(0, wall_ms - self.genesis_time_ms) // self.slot_ms

    def start_ms(self, slot: int) -> int:
        """The time at the start of a slot."""
        return self.genesis_time_ms + slot * self.slot_ms

    def timestamp(self, slot: int) -> int:
        """The timestamp (seconds) of a block in this slot."""
        return self.start_ms(slot) // 1000

    def epoch(self, slot: int) -> int:
        """The epoch of a slot."""
        return epoch_of(slot, self.slots_per_epoch)

    def index_of(self, validator: Address) -> int | None:
        """A validator's index in address order; None for other addresses."""
        return self._numbers().get(validator)

    def _numbers(self) -> dict[Address, int]:
        cached: dict[Address, int] | None = self.__dict__.get("_by_address")
        if cached is None:
            cached = {address: index for index, address in enumerate(self.validators.addresses)}
            object.__setattr__(self, "_by_address", cached)
        return cached
