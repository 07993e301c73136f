"""The state and the block context in which a call runs, with the client's overrides."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from evmesh.node.chain.chain import Chain
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.calls import CallSetup, without_base_fee
from evmesh.node.execution.context import ExecutionContext, execution_context
from evmesh.node.execution.overrides import BlockOverrides, OverrideError, with_moved_precompiles
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ZERO_HASH, Hash32
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.block_lookup import BlockLookup
from evmesh.node.rpc.call_parameters import StateOverrides
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.parameters import BlockId
from evmesh.node.state.overrides import overridden
from evmesh.node.types.blocks import Header


@frozen
class CallBlock:
    """The block on which a call runs. With overrides, no other call has the same setup."""

    header: Header
    setup: CallSetup
    free_context: ExecutionContext
    """The context for calls that pay no fees."""
    has_overrides: bool
    """Such calls never run on the event loop, because overrides can cause work that no gas pays for."""


class CallBlocks:
    """Keeps the last block without its overrides, because most calls read the same one."""

    def __init__(self, backend: Backend, blocks: BlockLookup) -> None:
        self._backend = backend
        self._blocks = blocks
        self._last: CallBlock | None = None

    def get(
        self, block: BlockId, state: StateOverrides | None = None, changes: BlockOverrides | None = None
    ) -> CallBlock:
        """The block for a call. Raises RpcError."""
        header, view = self._blocks.state(block)
        last = self._last
        # the header of an empty pending block is a new object each time
        if last is None or last.setup.view is not view or (last.header is not header and last.header != header):
            context = self._context(header, self._backend.chain.spec_for(header))
            setup = CallSetup(view, context, self._backend.limits.gas_cap)
            last = self._last = CallBlock(header, setup, without_base_fee(context), has_overrides=False)
        return last if state is None and changes is None else self._overridden(last, state, changes)

    def _overridden(self, block: CallBlock, state: StateOverrides | None, changes: BlockOverrides | None) -> CallBlock:
        """A copy with overrides. Most only change accounts, and then the copy shares the block's contexts."""
        view, context, free_context = block.setup.view, block.setup.context, block.free_context
        spec = context.spec if changes is None else _rules(self._backend.chain, block.header, changes)
        if state is not None:
            spec = _with_moves(spec, state)
            view = overridden(view, state.accounts)
        if changes is not None or spec is not context.spec:
            context = self._context(block.header, spec)
            if changes is not None:
                context = replace(context, block=changes.applied_to(context.block))
            free_context = without_base_fee(context)
        return CallBlock(block.header, CallSetup(view, context, block.setup.gas_cap), free_context, has_overrides=True)

    def _context(self, header: Header, spec: Spec) -> ExecutionContext:
        chain = self._backend.chain
        return execution_context(header, spec, self._backend.vm, chain.chain_id, _known_hashes(chain, header))


def _rules(chain: Chain, header: Header, changes: BlockOverrides) -> Spec:
    """The fork's rules for the block, with overridden number and time."""
    if changes.number is not None or changes.time is not None:
        header = replace(
            header,
            number=header.number if changes.number is None else changes.number,
            timestamp=header.timestamp if changes.time is None else changes.time,
        )
    return chain.spec_for(header)


def _with_moves(spec: Spec, state: StateOverrides) -> Spec:
    """The rules with moved precompiles. Raises RpcError."""
    try:
        return with_moved_precompiles(spec, state.moves)
    except OverrideError as error:
        raise refused(str(error)) from None


def _known_hashes(chain: Chain, header: Header) -> Callable[[int], Hash32]:
    """A function for BLOCKHASH in this block. It returns 0 for blocks that only exist through an overridden number."""
    parent = chain.header_by_hash(header.parent_hash) or header
    block_hash = chain.block_hashes(parent)
    return lambda number: block_hash(number) if number <= parent.number else ZERO_HASH
