"""The state of the pos engine in JSON types, for evmesh_consensus and for diagnosis."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from evmesh.node.consensus.engine import REFUSALS_SHOWN
from evmesh.node.consensus.pos.block_tree import BlockTree
from evmesh.node.consensus.pos.checkpoints import Checkpoint
from evmesh.node.consensus.pos.exchange import Refusal
from evmesh.node.consensus.pos.messages import conviction
from evmesh.node.consensus.pos.rules import PosRules
from evmesh.node.consensus.pos.slot_clock import SlotClock
from evmesh.node.consensus.pos.statement_pool import StatementPool
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address


def inspect_settings(rules: PosRules, keys: Sequence[Address], watch_only: str) -> dict[str, object]:
    """The validators, the length of slots and epochs, and what is shown before the start."""
    validators = [
        {"address": to_data(validator.address), "weight": validator.weight} for validator in rules.validators.validators
    ]
    return {
        "engine": "pos",
        "validator": to_data(keys[0]) if keys else None,
        "keys": [to_data(key) for key in keys],
        "watchOnly": watch_only or None,
        "validators": validators,
        "slotMs": rules.slot_ms,
        "slotsPerEpoch": rules.slots_per_epoch,
        "height": 0,
        "step": "not started",
    }


def inspect_tree(tree: BlockTree, pool: StatementPool, clock: SlotClock, wall_ms: int) -> dict[str, object]:
    """Slot, epoch, head, checkpoints, and the votes of this epoch."""
    rules = tree.rules
    slot, epoch, head = tree.store.slot, tree.store.epoch, tree.head()
    state = tree.state_at(head.header.hash, slot)
    duties = tree.transition.duties(state, epoch)
    addresses = rules.validators.addresses
    votes = pool.votes(epoch)
    first = epoch * rules.slots_per_epoch
    voting_slots = {index: at for at in range(first, first + rules.slots_per_epoch) for index in duties.committee(at)}
    # until a validator's slot in this epoch has ended, its vote of the previous epoch counts
    due = [
        addresses[index]
        for index, at in sorted(voting_slots.items())
        if at < slot or (epoch > 0 and addresses[index] not in pool.votes(epoch - 1))
    ]
    return {
        "height": head.header.number + 1,
        "step": "running",
        "slot": slot,
        "epoch": epoch,
        "wallClockAheadMs": clock.off_ms,
        "nextSlotInMs": max(0, rules.start_ms(slot + 1) - wall_ms),
        "proposer": to_data(addresses[duties.proposer(slot)]),
        "head": {"hash": to_data(head.header.hash), "number": head.header.number, "slot": head.state.slot},
        "justified": _checkpoint(tree.store.finality.justified),
        "finalized": _checkpoint(tree.store.finality.finalized),
        "boosted": to_data(tree.store.boost_root) if tree.store.boost_root else None,
        "votes": [
            {
                "validator": to_data(vote.validator),
                "slot": vote.at_slot,
                "head": to_data(vote.head),
                "source": _checkpoint(vote.source),
                "target": _checkpoint(vote.target),
            }
            for vote in votes.values()
        ],
        "missing": [to_data(validator) for validator in due if validator not in votes],
        "slashed": [to_data(addresses[index]) for index, _ in state.exits],
        "evidence": [
            {"validator": to_data(validator), "kind": conviction(found)} for validator, found in pool.evidence.items()
        ],
    }


def inspect_refusals(tree: BlockTree, refusals: Mapping[bytes, Refusal]) -> list[dict[str, object]]:
    """The oldest invalid blocks that finality has not excluded yet."""
    current = [(root, refusal) for root, refusal in refusals.items() if refusal.parent in tree]
    return [{"hash": to_data(root), "number": one.number, "why": one.why} for root, one in current[:REFUSALS_SHOWN]]


def _checkpoint(checkpoint: Checkpoint) -> dict[str, object]:
    return {"epoch": checkpoint.epoch, "root": to_data(checkpoint.root)}


def inspect_blocks(tree: BlockTree) -> list[dict[str, object]]:
    """The blocks of the tree. Their weights are sums of validator weights, without the scale of the fork choice."""
    weights = tree.store.subtree_weights()
    scale = 100 * tree.rules.slots_per_epoch
    return [
        {
            "hash": to_data(block.header.hash),
            "parent": to_data(block.header.parent_hash),
            "number": block.header.number,
            "slot": block.state.slot,
            "proposer": to_data(block.signed.validator) if block.signed else None,
            "weight": weights[root] // scale,
            "justifiedEpoch": block.state.justification.current.epoch,
        }
        for root, block in tree.blocks.items()
    ]
