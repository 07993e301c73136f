"""Decides which messages are worth verifying, by cheap checks before any signature is verified."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from typing import Final

from evmesh.node.consensus.engine import WANTED, WANTED_HERE, ConsensusMessage, Triage
from evmesh.node.consensus.pos.block_tree import BlockTree
from evmesh.node.consensus.pos.exchange import Executing, WaitingBlocks
from evmesh.node.consensus.pos.messages import (
    Attestation,
    GetBlocksByRange,
    GetBlocksByRoot,
    SignedBlock,
    SignedHeader,
    Slashing,
    Status,
)
from evmesh.node.consensus.pos.statement_pool import StatementPool

SLOTS_AHEAD_MAX: Final = 1
"""Blocks and votes of the next slot are accepted, because clocks differ."""


def triage_message(
    message: ConsensusMessage, tree: BlockTree, pool: StatementPool, known: Callable[[SignedHeader], str]
) -> Triage:
    """Whether a message or claim is wanted. ``known`` returns why a block is not wanted, or an empty string."""
    if isinstance(message, SignedBlock):
        message = message.header
    if isinstance(message, SignedHeader):
        return _header(message, tree, known)
    if isinstance(message, Attestation):
        return triage_vote(message, tree, pool)
    if isinstance(message, Slashing):
        if message.validator not in tree.rules.validators:
            return Triage(False, "evidence against an address that is no validator", hostile=True)
        return Triage(False, "evidence already known") if message.validator in pool.evidence else WANTED
    if isinstance(message, Status | GetBlocksByRoot | GetBlocksByRange):
        return WANTED_HERE
    return Triage(False, "unknown message", hostile=True)


def why_unwanted(
    tree: BlockTree,
    pool: StatementPool,
    executing: Mapping[bytes, Executing],
    waiting: WaitingBlocks,
    invalid: Container[bytes],
    header: SignedHeader,
) -> str:
    """Why a block is not wanted, or an empty string."""
    root = header.block_hash
    if root in tree or root in executing or root in waiting:
        return "block already held"
    if root in invalid:
        return "block known to be invalid"
    if header.proposer in pool.evidence and not waiting.wants(root):
        # two blocks of a slot are evidence; a third is executed only if another block builds on it
        turn = (header.proposer, header.at_slot)
        same_slot = sum((held.signed.validator, held.signed.at_slot) == turn for held in executing.values())
        same_slot += tree.count_proposed(*turn)
        return "its proposer has two blocks in this slot" if same_slot > 1 else ""
    return ""


def _header(header: SignedHeader, tree: BlockTree, known: Callable[[SignedHeader], str]) -> Triage:
    if header.proposer not in tree.rules.validators:
        return Triage(False, "proposer is no validator", hostile=True)
    why = known(header)
    if why:
        return Triage(False, why)
    if header.at_slot > tree.store.slot + SLOTS_AHEAD_MAX:
        return Triage(False, "slot in the future")
    if header.at_slot <= tree.finalized().state.slot:
        return Triage(False, "slot already finalized")
    return WANTED


def triage_vote(vote: Attestation, tree: BlockTree, pool: StatementPool) -> Triage:
    """Whether a vote that did not arrive in a block is wanted."""
    if vote.validator not in tree.rules.validators:
        return Triage(False, "signer is no validator", hostile=True)
    if vote.target.epoch != tree.rules.epoch(vote.at_slot):
        return Triage(False, "target is not of the slot's epoch", hostile=True)
    if vote.at_slot > tree.store.slot + SLOTS_AHEAD_MAX:
        return Triage(False, "slot in the future")
    if tree.store.is_old(vote.target.epoch):
        return Triage(False, "target epoch is past")
    if vote.validator in pool.evidence and vote.validator in pool.votes(vote.target.epoch):
        return Triage(False, "its signer is convicted")
    return Triage(False, "vote already held") if pool.knows(vote) else WANTED
