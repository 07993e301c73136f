"""The driver's jobs: each executes or builds a block, and returns the result as an input for the engine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import accumulate
from typing import Final

from evmesh.node.chain.payloads import UnknownParent
from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.engine import BuildPayload, ExecutePayload, Moment, PayloadBuilt, PayloadStatus
from evmesh.node.consensus.proposer_settings import ProposerSettings
from evmesh.node.consensus.validator_contract import InvalidValidatorState, ValidatorReader
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.runtime.clock import Clock
from evmesh.node.trie.nodes import MissingNode
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Header
from evmesh.node.types.invalid import InvalidBlock
from evmesh.node.types.transactions import Transaction

PRUNED: Final = "the state of its parent was pruned"


class BlockJobs:
    """Executes and builds blocks for an engine. ``now``: the time as the engine sees it."""

    def __init__(
        self,
        chain: ChainDoor,
        pool: TxPool,
        clock: Clock,
        now: Callable[[], Moment],
        proposer: ProposerSettings,
        validators: ValidatorReader | None,
    ) -> None:
        self._chain = chain
        self._pool = pool
        self._clock = clock
        self._now = now
        self._proposer = proposer
        self._validators = validators

    async def execute(self, effect: ExecutePayload) -> PayloadStatus:
        """Execute a block and say whether it is valid."""
        block_hash = effect.block.hash
        try:
            answer = await self._chain.new_payload(effect.block, effect.operations)
        except MissingNode:
            if self._must_have_state(effect.block.header.parent_hash):
                raise
            return PayloadStatus(self._now(), block_hash, False, PRUNED)
        if not answer.valid:
            return PayloadStatus(self._now(), block_hash, False, answer.reason, answer.facts)
        try:
            validators = self.validators_after(effect.block.header)
        except InvalidValidatorState as problem:
            return PayloadStatus(self._now(), block_hash, False, "VALIDATORS", {"why": str(problem)})
        return PayloadStatus(self._now(), block_hash, True, validators=validators)

    def validators_after(self, header: Header) -> ValidatorSet | None:
        """The validator set in the state after a block. None for engines whose set cannot change."""
        try:
            return self._validators.after(header) if self._validators else None
        except MissingNode:
            return None  # a faulty proposer changed the header after execution; the block is invalid anyway

    async def build(self, effect: BuildPayload) -> PayloadBuilt:
        """Build a block with transactions from the pool."""
        parent = self._chain.header_by_hash(effect.parent_hash)
        if parent is None or parent.number < self._chain.finalized.number:
            # engines with branches may build on any block that is not below the finalized one
            return PayloadBuilt(self._now(), effect.request, None, "the head has changed")
        attributes = self._proposer.attributes(effect)
        deadline_ms = self._clock.monotonic_ms() + effect.budget_ms
        candidates = list(self.candidates(parent, effect.timestamp))
        if effect.bytes_max is not None:
            sizes = accumulate(len(tx.encode()) for tx in candidates)
            candidates = [tx for tx, size in zip(candidates, sizes, strict=True) if size <= effect.bytes_max]
        try:
            built = await self._chain.build_payload(effect.parent_hash, attributes, candidates, deadline_ms)
            validators = self.validators_after(built.block.header)
        except (UnknownParent, InvalidBlock, InvalidValidatorState) as refusal:
            return PayloadBuilt(self._now(), effect.request, None, str(refusal))
        except MissingNode:
            if self._must_have_state(effect.parent_hash):
                raise
            return PayloadBuilt(self._now(), effect.request, None, PRUNED)
        return PayloadBuilt(self._now(), effect.request, built.block, validators=validators)

    def _must_have_state(self, block_hash: Hash32) -> bool:
        """Whether pruning never deletes this block's state. Finality can pass a block while a job on it waits."""
        header, finalized = self._chain.header_by_hash(block_hash), self._chain.finalized
        return block_hash == finalized.hash or (header is not None and header.number > finalized.number)

    def candidates(self, parent: Header, timestamp: int) -> Iterator[Transaction]:
        """The pool's transactions that can pay for a child of ``parent``, best first."""
        if not len(self._pool):
            return iter(())
        return self._pool.candidates(*self._chain.prices_after(parent, timestamp))
