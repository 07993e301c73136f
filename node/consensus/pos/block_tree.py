"""The unfinalized blocks with their consensus states, and the fork choice over them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

from evmesh.node.consensus.pos.checkpoints import Checkpoint, Finality, first_slot
from evmesh.node.consensus.pos.committees import Duties
from evmesh.node.consensus.pos.fork_choice import BlockNode, ForkChoice, Refused, Weights
from evmesh.node.consensus.pos.included_votes import IncludedVotes
from evmesh.node.consensus.pos.messages import Attestation, SignedBlock
from evmesh.node.consensus.pos.rules import BOOST_PERCENT, PosRules
from evmesh.node.consensus.pos.state import ChainState, Transition
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.types.blocks import Header

BYTES_MAX_AFTER_MISSED_SLOT: Final = 2 * 1024 * 1024
"""The size limit for a block's transactions. 200 M gas of token transfers need half of it."""


@frozen
class TreeBlock:
    """A valid block. ``signed`` is None for the first block of the tree.

    ``signed`` lacks the transactions, which only the database has: while finality stalls, the tree keeps growing.
    """

    header: Header
    state: ChainState
    signed: SignedBlock | None = None


class BlockTree:
    """The finalized block and its descendants. All of them are executed and valid."""

    def __init__(self, rules: PosRules, header: Header, state: ChainState, slot: int) -> None:
        root = header.hash
        self.rules = rules
        self.transition = Transition(rules)
        self.blocks: dict[bytes, TreeBlock] = {root: TreeBlock(header, state)}
        checkpoint = Checkpoint(rules.epoch(state.slot), root)
        finality = Finality(checkpoint, checkpoint)
        anchor = BlockNode(root, header.parent_hash, state.slot, finality, finality)
        self.store = ForkChoice(anchor, rules.slots_per_epoch, self._weights_of, slot)
        self.reported_final: bytes = root
        """The finalized block that the engine has reported to the chain. It can be newer than the store's."""
        self._abandoned_root, self._abandoned_blocks = b"", 0
        """The longest branch that the head has left: its first block, and its length."""
        self._proposed: Counter[tuple[Address, int]] = Counter()
        """The number of blocks for each proposer and slot, so that triage need not walk the tree."""
        self._included = IncludedVotes()

    def __contains__(self, root: object) -> bool:
        return root in self.blocks

    # --- reads -------------------------------------------------------------------------------------

    def head(self) -> TreeBlock:
        """The block to build on."""
        return self.blocks[self.store.head()]

    def justified(self) -> TreeBlock:
        """The justified checkpoint's block."""
        return self.blocks[self.store.finality.justified.root]

    def finalized(self) -> TreeBlock:
        """The finalized checkpoint's block."""
        return self.blocks[self.store.finality.finalized.root]

    def newest_final(self, head: bytes) -> bytes:
        """The block to report as finalized with this head. It is never lower than the one reported before.

        The store adopts a finalized checkpoint only at the end of an epoch. It is final as soon as it has the votes, so
        this method uses it earlier if it is an ancestor of the head.
        """
        adopted, ahead = self.store.finality.finalized, self.store.unrealized.finalized
        final = ahead.root if ahead.epoch > adopted.epoch and self.store.is_ancestor(ahead.root, head) else adopted.root
        last = self.reported_final
        is_higher = last in self.blocks and self.blocks[last].header.number > self.blocks[final].header.number
        return last if is_higher else final

    def excludes_child_of(self, parent: bytes) -> bool:
        """Whether a new child of ``parent`` would not descend from the reported finalized block."""
        final = self.reported_final
        return parent in self.blocks and final in self.blocks and not self.store.is_ancestor(final, parent)

    def chain(self, root: bytes) -> Iterator[TreeBlock]:
        """The block ``root`` and its ancestors in the tree, newest first."""
        while root in self.blocks:
            block = self.blocks[root]
            yield block
            root = block.header.parent_hash

    def count_proposed(self, proposer: Address, slot: int) -> int:
        """How many blocks of this proposer and slot the tree has."""
        return self._proposed[proposer, slot]

    def has_room_after(self, parent: bytes, side_blocks_max: int) -> bool:
        """Whether the tree has room for a child of ``parent``. It always has room for a child of the head.

        The head's chain does not count, nor the longest branch that the head has left. Else a node's own branch could
        fill the tree during a long split.
        """
        if len(self.blocks) <= side_blocks_max:
            return True
        head = self.store.head()
        own_blocks = 1 + self.store.ancestry.depth(head) + self._abandoned_blocks
        return parent == head or len(self.blocks) - own_blocks < side_blocks_max

    def block_bytes_max(self, parent: TreeBlock, slot: int) -> int | None:
        """The size limit for a new block's transactions. None if its chain has missed no slot since the final block.

        A large block can miss its slot, because the proposer's time limit does not cover hashing, sending and storing.
        """
        final = self.finalized()
        missed = (slot - 1 - final.state.slot) - (parent.header.number - final.header.number)
        return BYTES_MAX_AFTER_MISSED_SLOT if missed else None

    def state_at(self, root: bytes, slot: int) -> ChainState:
        """The state after a block, advanced to a later slot."""
        block = self.blocks[root]
        return self.transition.advance(block.state, block.header.hash, max(slot, block.state.slot))

    def duties(self, root: bytes, epoch: int) -> Duties:
        """The proposers and committees of ``epoch`` on the chain that ends in ``root``."""
        return self.transition.duties(self.blocks[root].state, epoch)

    def checkpoint(self, root: bytes, epoch: int) -> Checkpoint:
        """The checkpoint of ``epoch`` on the chain that ends in ``root``."""
        return Checkpoint(epoch, self.store.checkpoint_block(root, epoch))

    def vote(self, head: bytes, slot: int) -> Attestation:
        """The attestation for this head and slot. The caller sets its validator and signature."""
        state = self.state_at(head, slot)
        target = self.checkpoint(head, self.rules.epoch(slot))
        placeholder = self.rules.validators.addresses[0]
        return Attestation(slot, Hash32(head), state.justification.current, target, placeholder)

    def blocks_of_old_votes(self) -> set[Hash32]:
        """The blocks that a peer needs to count the same old votes: those that include them, and their heads."""
        old = [(root, vote.head) for vote, root in self._included if self.store.is_old(vote.target.epoch)]
        return {root for pair in old for root in pair if root in self.blocks}

    def _weights_of(self, justified: Checkpoint) -> Weights:
        # scaled so that the proposer boost, 40 % of a slot's weight, is an integer
        scale = 100 * self.rules.slots_per_epoch
        if justified.root not in self.blocks:
            return Weights()
        state = self.state_at(justified.root, first_slot(justified.epoch, self.rules.slots_per_epoch))
        balances = self.transition.unslashed_balances(state)
        total = self.transition.duties(state, self.rules.epoch(state.slot)).total_weight
        return Weights({index: weight * scale for index, weight in balances.items()}, total * BOOST_PERCENT)

    # --- writes ------------------------------------------------------------------------------------

    def tick(self, slot: int) -> None:
        """Advance to the start of ``slot``. An old vote gives way to its validator's latest vote in a block."""
        epoch = self.store.epoch
        self.store.tick(slot)
        if self.store.epoch > epoch:
            self.store.forget_old_votes()
            counted, index_of = self.store.latest_votes, self.rules.index_of
            self._count_included([vote for vote, _ in self._included if index_of(vote.validator) not in counted])

    def check(self, signed: SignedBlock) -> ChainState:
        """The state after a block whose parent is in the tree. Raises Refused or InvalidTransition."""
        header = signed.block.header
        self.store.check_block(header.parent_hash, signed.at_slot)
        parent = self.blocks[header.parent_hash]
        return self.transition.apply(parent.state, parent.header, signed)

    def insert(self, signed: SignedBlock, state: ChainState, timely: bool) -> None:
        """Add a checked and executed block. Raises Refused, and then changes nothing."""
        header = signed.block.header
        root = header.hash
        if root not in self.blocks and self.excludes_child_of(header.parent_hash):
            # the chain may have dropped the result of its execution
            raise Refused("it does not descend from the finalized block")
        unrealized = self.transition.unrealized(state, root)
        self.store.add_block(BlockNode(root, header.parent_hash, signed.at_slot, state.finality, unrealized, timely))
        if root not in self.blocks:
            self._proposed[signed.validator, signed.at_slot] += 1
        self.blocks[root] = TreeBlock(header, state, replace(signed, block=signed.block.without_transactions()))
        for slashing in signed.body.slashings:
            if isinstance(slashing.first, Attestation):
                self.discard(slashing.validator)
        self._included.add(signed)
        self._count_included(signed.body.attestations)

    def _count_included(self, attestations: Iterable[Attestation]) -> None:
        for attestation in attestations:
            with suppress(Refused):
                self.count(attestation, in_block=True)

    def count(self, attestation: Attestation, in_block: bool = False) -> None:
        """Count an attestation in the fork choice. Raises Refused."""
        index = self.rules.index_of(attestation.validator)
        target = attestation.target
        self.store.check_attestation(attestation.at_slot, attestation.head, target, in_block)
        if index is None or index not in self.duties(target.root, target.epoch).committee(attestation.at_slot):
            raise Refused("its signer is not in the slot's committee")
        self.store.count_votes([index], attestation.head, target.epoch)

    def discard(self, validator: Address) -> None:
        """Ignore all votes of a validator that has voted twice."""
        index = self.rules.index_of(validator)
        if index is not None:
            self.store.discard_equivocators([index])

    def on_head_moved(self, old: bytes, new: bytes) -> None:
        """Note the branch that the head has left, if it is the longest so far."""
        store, depth = self.store, self.store.ancestry.depth
        if self._abandoned_blocks and store.is_ancestor(self._abandoned_root, new):
            self._abandoned_blocks = 0  # the head has returned
        if old in self.blocks and not store.is_ancestor(old, new) and not store.is_ancestor(new, old):
            first, _ = store.ancestry.parting(old, new)
            length = 1 + depth(old) - depth(first)
            if length > self._abandoned_blocks:
                self._abandoned_root, self._abandoned_blocks = first, length

    def prune(self) -> list[bytes]:
        """Drop all blocks that do not descend from the finalized one. Returns their roots."""
        dropped = self.store.prune()
        for root in dropped:
            self.blocks.pop(root, None)
        if dropped:
            kept = [block.signed for block in self.blocks.values() if block.signed is not None]
            self._proposed = Counter((signed.validator, signed.at_slot) for signed in kept)
            self._included = IncludedVotes(kept)
        if self._abandoned_root not in self.blocks:
            self._abandoned_blocks = 0
        return dropped
