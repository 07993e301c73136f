"""What execution needs besides the block, transaction or call: ``ExecutionContext`` and ``Parent``, one per block."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY
from typing import Final, Protocol

from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.message import BlockEnvironment
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.fees import block_blob_base_fee
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state.view import StateView
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.types.blocks import Block, Header

BlockHashes = Callable[[int], Hash32]
"""Returns the hash of an ancestor by number. Only called for the 256 blocks before the current one."""
RootAfter = Callable[[int], Hash32 | None]
"""Returns the state root after an ancestor by number, or None if it is unknown."""


class Ancestry(Protocol):
    """Looks up ancestors of a block, to check its ommers."""

    def block(self, block_hash: Hash32) -> Block | None:
        """The block with this hash, or None."""
        ...

    def spec_of(self, header: Header) -> Spec:
        """The rules of the fork that is active at this header."""
        ...


def nowhere(number: int) -> None:
    """A ``RootAfter`` for chains that never restore an earlier state."""


@frozen
class ExecutionContext:
    """What all executions in one block share: the block's fields, the fork's rules and the virtual machine."""

    block: BlockEnvironment
    spec: Spec
    vm: VirtualMachine


@frozen
class NextFields:
    """Header fields that users of a development chain have set for the next block; None: as the rules say."""

    base_fee: int | None = None
    gas_limit: int | None = None


AS_RULED: Final = NextFields()


@frozen
class Parent:
    """The parent of a new block, the state after it, and access to older blocks."""

    _: KW_ONLY
    header: Header
    view: StateView
    nodes: NodeSource
    chain_id: int
    block_hash: BlockHashes
    root_after: RootAfter = nowhere
    """Used by transactions that restore an earlier state."""
    ancestry: Ancestry | None = None
    """Used for mined blocks with ommers."""
    next_fields: NextFields = AS_RULED


def execution_context(
    header: Header, spec: Spec, vm: VirtualMachine, chain_id: int, block_hash: BlockHashes
) -> ExecutionContext:
    """The context for the block with this header."""
    block = BlockEnvironment(
        chain_id=chain_id,
        number=header.number,
        timestamp=header.timestamp,
        coinbase=header.coinbase,
        gas_limit=header.gas_limit,
        prev_randao=header.prev_randao,
        base_fee_per_gas=header.base_fee_per_gas or 0,
        blob_base_fee=block_blob_base_fee(header, spec),
        block_hash=block_hash,
        difficulty=header.difficulty,
        slot_number=header.slot_number or 0,
    )
    return ExecutionContext(block, spec, vm)
