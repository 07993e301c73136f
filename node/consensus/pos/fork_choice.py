"""The fork choice store of Gasper: computes the head from blocks, latest votes and checkpoints.

It follows consensus-specs, phase0/fork-choice.md, including unrealized justification ("pull up"), the proposer boost
for the first timely block with the head's dependent root, and the exclusion of equivocating validators.

Roots are bytes, validators are numbers. The caller computes the checkpoints on a block's chain. Weights are not cached,
so they are never outdated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import field

from evmesh.node.consensus.pos.ancestry import Ancestry
from evmesh.node.consensus.pos.checkpoints import GENESIS_EPOCH, Checkpoint, Finality, epoch_of, first_slot
from evmesh.node.primitives.frozen import frozen


class Refused(ValueError):
    """The store refuses a block or vote. ``early``: it may accept it later."""

    def __init__(self, why: str, early: bool = False) -> None:
        super().__init__(why)
        self.early = early


@frozen
class BlockNode:
    """A valid block."""

    root: bytes
    parent: bytes
    slot: int
    realized: Finality
    """The checkpoints in the state after the block."""
    unrealized: Finality
    """The checkpoints that the state would have if the epoch ended with this block."""
    timely: bool = False
    """The block arrived in its own slot, before attestations were due."""


@frozen
class Weights:
    """The weights of active, unslashed validators in the state of the justified checkpoint, and the proposer boost."""

    balances: Mapping[int, int] = field(default_factory=dict)
    boost: int = 0


@frozen
class LatestVote:
    """A validator's newest vote: its target epoch and its head."""

    epoch: int
    root: bytes


class ForkChoice:
    """The store. ``weights_of`` returns the weights in the state of a justified checkpoint."""

    def __init__(
        self, anchor: BlockNode, slots_per_epoch: int, weights_of: Callable[[Checkpoint], Weights], slot: int = 0
    ) -> None:
        """``anchor``: the first block, which is trusted. The store starts with its ``realized`` checkpoints."""
        self.slots_per_epoch = slots_per_epoch
        self.slot = max(slot, anchor.slot)
        self.finality = anchor.realized
        self.unrealized = anchor.unrealized
        self.boost_root: bytes | None = None
        self.equivocating: set[int] = set()
        self.latest_votes: dict[int, LatestVote] = {}
        self.nodes: dict[bytes, BlockNode] = {anchor.root: anchor}
        """Blocks by root. Each parent comes before its children."""
        self.ancestry = Ancestry(anchor.root, anchor.slot)
        self._weights_of = weights_of

    # --- time --------------------------------------------------------------------------------------

    @property
    def epoch(self) -> int:
        """The current epoch."""
        return epoch_of(self.slot, self.slots_per_epoch)

    def tick(self, slot: int) -> None:
        """Advance the store to the start of ``slot``."""
        if slot <= self.slot:
            return
        # skipped slots and epochs need no steps of their own: without blocks they only reset the boost
        crosses = epoch_of(slot, self.slots_per_epoch) > self.epoch
        self.slot = slot
        self._on_new_slot()
        if crosses:
            self._on_new_epoch()

    def _on_new_slot(self) -> None:
        self.boost_root = None

    def _on_new_epoch(self) -> None:
        self._adopt(self.unrealized)

    def _adopt(self, finality: Finality) -> None:
        self.finality = self.finality.raised_by(finality)

    # --- tree --------------------------------------------------------------------------------------

    def __contains__(self, root: object) -> bool:
        return root in self.nodes

    def ancestor(self, root: bytes, slot: int) -> bytes:
        """The last block at or before ``slot`` on the chain that ends in ``root``, but at least the anchor."""
        return self.ancestry.at_slot(root, slot)

    def checkpoint_block(self, root: bytes, epoch: int) -> bytes:
        """The block of the checkpoint of ``epoch`` on the chain that ends in ``root``."""
        return self.ancestor(root, first_slot(epoch, self.slots_per_epoch))

    def is_ancestor(self, root: bytes, descendant: bytes) -> bool:
        """Whether ``root`` is ``descendant`` or one of its ancestors."""
        return self.ancestor(descendant, self.nodes[root].slot) == root

    def dependent_root(self, root: bytes) -> bytes:
        """The block that determines the current epoch's duties on the chain that ends in ``root``."""
        epoch = self.epoch
        if epoch <= GENESIS_EPOCH + 1:
            return self.ancestor(root, 0)
        return self.ancestor(root, first_slot(epoch - 1, self.slots_per_epoch) - 1)

    # --- blocks ------------------------------------------------------------------------------------

    def check_block(self, parent: bytes, slot: int) -> None:
        """Check whether the store can add a child of ``parent`` at ``slot`` now. Raises Refused."""
        if parent not in self.nodes:
            raise Refused("its parent is not known", early=True)
        if slot > self.slot:
            raise Refused(f"slot {slot} is in the future; now is {self.slot}", early=True)
        if slot <= self.nodes[parent].slot:
            raise Refused(f"slot {slot} is not after its parent's, {self.nodes[parent].slot}")
        finalized = self.finality.finalized
        if slot <= first_slot(finalized.epoch, self.slots_per_epoch):
            raise Refused(f"slot {slot} is not after the finalized epoch {finalized.epoch} began")
        if self.checkpoint_block(parent, finalized.epoch) != finalized.root:
            raise Refused("it does not descend from the finalized block")

    def add_block(self, node: BlockNode) -> None:
        """Add a valid block, unless it is known. Raises Refused, and then changes nothing."""
        if node.root in self.nodes:
            return
        self.check_block(node.parent, node.slot)
        self._check_checkpoints(node)
        wants_boost = self._is_timely(node) and self._boost_is_free()
        head = self.head() if wants_boost else node.root
        self.nodes[node.root] = node
        self.ancestry.add(node.root, node.parent, node.slot)
        if wants_boost and self._same_duties(head, node.root):
            self.boost_root = node.root
        self._adopt(node.realized)
        self.unrealized = self.unrealized.raised_by(node.unrealized)
        if self._epoch_is_past(node):
            self._adopt(node.unrealized)

    def _check_checkpoints(self, node: BlockNode) -> None:
        """Check that the checkpoints that the store may adopt are in its tree. Raises Refused."""
        known = self.finality
        for finality in (node.realized, node.unrealized):
            for checkpoint, ours in (
                (finality.justified, known.justified),
                (finality.finalized, known.finalized),
            ):
                if checkpoint.epoch > ours.epoch and checkpoint.root not in self.nodes:
                    raise Refused(f"its checkpoint of epoch {checkpoint.epoch} is not known")

    def _is_timely(self, node: BlockNode) -> bool:
        return node.timely

    def _boost_is_free(self) -> bool:
        return self.boost_root is None

    def _same_duties(self, head: bytes, root: bytes) -> bool:
        return self.dependent_root(head) == self.dependent_root(root)

    def _epoch_is_past(self, node: BlockNode) -> bool:
        return epoch_of(node.slot, self.slots_per_epoch) < self.epoch

    def prune(self) -> list[bytes]:
        """Drop all blocks that do not descend from the finalized one. Returns their roots."""
        root = self.finality.finalized.root
        if root == self.ancestry.anchor or root not in self.nodes:
            return []
        kept = {root: self.nodes[root]}
        self.ancestry = Ancestry(root, kept[root].slot)
        for node in self.nodes.values():
            if node.parent in kept:
                kept[node.root] = node
                self.ancestry.add(node.root, node.parent, node.slot)
        dropped = [old for old in self.nodes if old not in kept]
        self.nodes = kept
        return dropped

    # --- votes -------------------------------------------------------------------------------------

    def is_old(self, target_epoch: int) -> bool:
        """Whether a vote for this epoch is older than the previous epoch."""
        return target_epoch + 1 < self.epoch

    def check_attestation(self, slot: int, head: bytes, target: Checkpoint, in_block: bool = False) -> None:
        """Check whether an attestation of ``slot`` may be counted now. Raises Refused.

        An attestation from a block (``in_block``) may be older than the previous epoch.
        """
        epoch = target.epoch
        if epoch != epoch_of(slot, self.slots_per_epoch):
            raise Refused("its target is not of its slot's epoch")
        if not in_block and self.is_old(epoch):
            raise Refused(f"target epoch {epoch} is too old; now is {self.epoch}")
        if head not in self.nodes:
            raise Refused("its head is not known", early=True)
        if target.root not in self.nodes:
            raise Refused("its target is not known", early=True)
        if self.nodes[head].slot > slot:
            raise Refused("its head is of a later slot")
        if self.checkpoint_block(head, epoch) != target.root:
            raise Refused("its target is not on its head's chain")
        if self.slot < slot + 1:
            raise Refused(f"it counts from slot {slot + 1} on", early=True)

    def count_votes(self, validators: Iterable[int], head: bytes, target_epoch: int) -> None:
        """Count valid attestations of ``validators`` for ``head``."""
        for validator in validators:
            if validator in self.equivocating:
                continue
            latest = self.latest_votes.get(validator)
            if latest is None or self._replaces(target_epoch, latest):
                self.latest_votes[validator] = LatestVote(target_epoch, head)

    def _replaces(self, target_epoch: int, latest: LatestVote) -> bool:
        return target_epoch > latest.epoch

    def forget_old_votes(self) -> None:
        """Stop counting old votes. The specification has no such step (included_votes.py)."""
        self.latest_votes = {index: vote for index, vote in self.latest_votes.items() if not self.is_old(vote.epoch)}

    def discard_equivocators(self, validators: Iterable[int]) -> None:
        """Ignore all votes of these validators from now on."""
        self.equivocating.update(validators)

    # --- head --------------------------------------------------------------------------------------

    def head(self) -> bytes:
        """The head by LMD-GHOST: from the justified block on, always the viable child with the greatest weight.

        This method gets the same result by comparing leaves, which stays fast on long chains. Of two viable leaves, the
        one whose branch is heavier at their fork wins.
        """
        start, leaves = self._start(), self.ancestry.leaves

        def may_be_head(leaf: bytes) -> bool:
            return start in self.nodes and self._is_viable_leaf(self.nodes[leaf]) and self.is_ancestor(start, leaf)

        head = next(filter(may_be_head, reversed(leaves)), None)
        if head is None or len(leaves) == 1:  # most of the time there is no fork, and no need for weights
            return head or start
        support = self._support()
        settled_slot = self.nodes[self._settled(head, support)].slot
        for leaf in [leaf for leaf, slot in leaves.items() if slot >= settled_slot and leaf != head]:
            ours, theirs = (self._rank(self._weight(root, support), root) for root in self.ancestry.parting(head, leaf))
            if theirs > ours and may_be_head(leaf):
                head = leaf
        return head

    def _settled(self, leaf: bytes, support: Mapping[bytes, int]) -> bytes:
        """Go back from a viable leaf to a block that outweighs all earlier side branches together.

        The head is this block or descends from it, so older leaves need no comparison.
        """
        block, back = leaf, 1
        while block != self.ancestry.anchor:
            parent = self.nodes[block].parent
            # a vote for an ancestor helps no branch
            contested = sum(weight for voted, weight in support.items() if not self.is_ancestor(voted, parent))
            if 2 * self._weight(block, support) > contested:
                break
            block, back = self.ancestor(block, self.nodes[block].slot - back), 2 * back
        return block

    def _weight(self, root: bytes, support: Mapping[bytes, int]) -> int:
        return sum(weight for voted, weight in support.items() if self.is_ancestor(root, voted))

    def _start(self) -> bytes:
        return self.finality.justified.root

    def _rank(self, weight: int, root: bytes) -> tuple[int, bytes]:
        return weight, root

    def subtree_weights(self) -> dict[bytes, int]:
        """For every block: the weight of the latest votes for it and its descendants, with the proposer boost."""
        totals = dict.fromkeys(self.nodes, 0) | self._support()
        for node in reversed(self.nodes.values()):
            if node.parent in totals:
                totals[node.parent] += totals[node.root]
        return totals

    def _support(self) -> dict[bytes, int]:
        """The weight of latest votes and proposer boost by block, without that of its descendants."""
        weights = self._weights_of(self.finality.justified)
        support: dict[bytes, int] = {}
        if self.boost_root is not None and self.boost_root in self.nodes:
            support[self.boost_root] = self._boost(weights)
        for validator, vote in self.latest_votes.items():
            if vote.root in self.nodes and self._counts(validator):
                support[vote.root] = support.get(vote.root, 0) + weights.balances.get(validator, 0)
        return support

    def _counts(self, validator: int) -> bool:
        return validator not in self.equivocating

    def _boost(self, weights: Weights) -> int:
        return weights.boost

    def _is_viable_leaf(self, node: BlockNode) -> bool:
        """Whether a leaf agrees with the store's checkpoints (``filter_block_tree``)."""
        return self._agrees_on_justified(node) and self._agrees_on_finalized(node)

    def _agrees_on_justified(self, node: BlockNode) -> bool:
        justified = self.finality.justified
        source = self._voting_source(node)
        return (
            justified.epoch == GENESIS_EPOCH or source.epoch == justified.epoch or self._is_recent_source(source.epoch)
        )

    def _is_recent_source(self, epoch: int) -> bool:
        return epoch + 2 >= self.epoch

    def _voting_source(self, node: BlockNode) -> Checkpoint:
        """The source of a vote for this block in the current epoch."""
        return node.unrealized.justified if self._epoch_is_past(node) else node.realized.justified

    def _agrees_on_finalized(self, node: BlockNode) -> bool:
        finalized = self.finality.finalized
        return finalized.epoch == GENESIS_EPOCH or self.checkpoint_block(node.root, finalized.epoch) == finalized.root
