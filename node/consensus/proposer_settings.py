"""The header fields that a proposer chooses for its blocks."""

from __future__ import annotations

from evmesh.node.consensus.engine import BuildPayload
from evmesh.node.execution.builder import PayloadAttributes
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Address


@frozen
class ProposerSettings:
    """The header fields that this node chooses for its blocks."""

    fee_recipient: Address = ZERO_ADDRESS
    extra_data: bytes = b"evmesh"
    gas_limit: int = 36_000_000

    def attributes(self, request: BuildPayload) -> PayloadAttributes:
        """The builder's attributes: these fields, and those that the engine prescribes."""
        return PayloadAttributes(
            timestamp=request.timestamp,
            prev_randao=request.prev_randao,
            coinbase=self.fee_recipient,
            parent_beacon_block_root=request.parent_beacon_block_root,
            extra_data=self.extra_data,
            gas_limit_target=self.gas_limit,
            slot_number=request.slot_number,
            operations=request.operations,
        )
