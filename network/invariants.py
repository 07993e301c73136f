"""The rules that a network must never break. The simulator and real networks use the same checks.

The caller reports what each node says, and ``Judge`` raises an error at the first broken rule. It remembers all
reports, so it also detects a node that has lost something after a restart.

    agreement   two nodes never finalize different blocks or state roots at the same height
    memory      what a node has finalized stays finalized, also after restarts
    linkage     the parent of each block is the block before it
    order       finalized <= safe <= head
    validity    a chain has no unknown or repeated transaction, and those of a sender are in the order of their nonces
    supply      the sum of all balances is the initial one minus the burnt base fees
    honesty     no honest node is convicted (reported by ``on_convicted``)
    progress    after the faults all running nodes finalize blocks again (see ``check_progress``)

Level 1 of the simulator also checks these:

    durability  a validator stores what it signs before it sends it
    bounds      a node keeps a limited number of other nodes' messages
    latency     after the faults, there is no long time without a newly finalized block
    self-incrimination   no honest validator signs evidence against itself
    unaccountable fork   if nodes finalize different blocks, the signatures convict enough validators to explain it
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum

from evmesh.node.primitives.frozen import frozen


class Invariant(Enum):
    """The broken rule."""

    AGREEMENT = "agreement"
    MEMORY = "memory"
    LINKAGE = "linkage"
    ORDER = "order"
    VALIDITY = "validity"
    SUPPLY = "supply"
    HONESTY = "honesty"
    PROGRESS = "progress"
    DURABILITY = "durability"
    BOUNDS = "bounds"
    LATENCY = "latency"
    SELF_INCRIMINATION = "self-incrimination"
    UNACCOUNTABLE_FORK = "unaccountable fork"


class InvariantViolated(AssertionError):
    """The network has broken a rule."""

    def __init__(self, invariant: Invariant, what: str) -> None:
        super().__init__(f"{invariant.value}: {what}")
        self.invariant = invariant

    @property
    def exit_code(self) -> int:
        """128 for no progress, 129 for everything else."""
        return 128 if self.invariant is Invariant.PROGRESS else 129


@frozen
class BlockFacts:
    """A block as a node reports it. ``transactions`` are hashes in the order of the block."""

    number: int
    block_hash: bytes
    parent_hash: bytes
    state_root: bytes
    transactions: tuple[bytes, ...] = ()
    senders: tuple[tuple[bytes, int], ...] = ()
    """The sender and nonce of each transaction if they are known, else empty."""
    gas_used: int = 0

    def without_transactions(self) -> BlockFacts:
        """A copy that takes little memory."""
        return replace(self, transactions=(), senders=())

    def __str__(self) -> str:
        return f"#{self.number} {self.block_hash.hex()[:12]} root {self.state_root.hex()[:12]}"


@dataclass(slots=True)
class _NodeFacts:
    chain: dict[int, BlockFacts] = field(default_factory=dict)
    included_at: dict[bytes, int] = field(default_factory=dict)
    next_nonce: dict[bytes, int] = field(default_factory=dict)
    head: int = 0
    safe: int = 0
    finalized: int = 0
    bare_through: int = 0
    """The blocks up to this height have lost their transactions (``forget_transactions``)."""


class Judge:
    """Checks reports. Raises InvariantViolated."""

    def __init__(
        self,
        genesis_hash: bytes,
        known_transactions: Container[bytes] | None = None,
        state_may_return: bool = False,
        first: int = 0,
    ) -> None:
        """``known_transactions``: all sent transactions, which can grow, or None if they are unknown.

        ``first``: the number of the genesis block.
        ``state_may_return``: on a development network, users can set nonces and restore earlier states, so a
        transaction can be included twice.
        """
        self._genesis_hash = genesis_hash
        self.first = first
        self._state_may_return = state_may_return
        self._known = known_transactions
        self._nodes: dict[str, _NodeFacts] = {}
        self._final: dict[int, tuple[BlockFacts, str]] = {}
        self.checks = 0

    def _at_start(self) -> _NodeFacts:
        return _NodeFacts(head=self.first, safe=self.first, finalized=self.first, bare_through=self.first)

    # ---- reports

    def on_joined(self, node: str, block: BlockFacts) -> None:
        """A new node has finalized ``block``. Earlier blocks are not checked."""
        facts = self._nodes[node] = _NodeFacts(head=block.number - 1, bare_through=block.number - 1)
        if block.number:
            facts.chain[block.number] = block
            self._finalize(node, block)
        facts.head = facts.safe = facts.finalized = block.number

    def on_lost_disk(self, node: str) -> None:
        """A node has lost its disk. Its earlier reports no longer count."""
        self._nodes.pop(node, None)

    def on_convicted(self, node: str, by: str, what: str) -> None:
        """``by`` has evidence against ``node``, which is honest."""
        raise InvariantViolated(Invariant.HONESTY, f"{by} convicts {node} of {what}, and {node} is honest")

    def forget_blocks(self, distance: int) -> set[int]:
        """Remove final blocks that are further than ``distance`` from each node's finalized one. Returns their heights.

        A network can run for weeks, also with a dead node. If that node returns and finalizes a wrong block at a
        forgotten height, its later blocks differ, too, and the judge compares those.
        """
        for facts in self._nodes.values():
            for height in [height for height in facts.chain if height < facts.finalized - distance]:
                for transaction in facts.chain.pop(height).transactions:
                    facts.included_at.pop(transaction, None)
        marks = set(self.finalized().values()) or {self.first}
        forgotten = {height for height in self._final if all(abs(height - mark) > distance for mark in marks)}
        for height in forgotten:
            del self._final[height]
        return forgotten

    def forget_transactions(self, depth: int) -> None:
        """Remove the transactions of blocks that are at least ``depth`` below a node's finalized one.

        If one of them comes again, its nonce shows that.
        """
        for facts in self._nodes.values():
            for height in range(facts.bare_through + 1, facts.finalized - depth + 1):
                block = facts.chain.get(height)
                if block is not None and block.transactions:
                    for transaction in block.transactions:
                        facts.included_at.pop(transaction, None)
                    facts.chain[height] = block.without_transactions()
                facts.bare_through = height

    def chain_of(self, node: str) -> Mapping[int, BlockFacts] | None:
        """The blocks that a node has reported and still has, by height. None if it has never reported."""
        facts = self._nodes.get(node)
        return facts.chain if facts is not None else None

    def on_head(
        self, node: str, added: Iterable[BlockFacts], removed: Iterable[BlockFacts] = (), safe: int | None = None
    ) -> None:
        """The head of a node has changed. ``removed``: old blocks, descending; ``added``: new blocks, ascending."""
        facts = self._nodes.setdefault(node, self._at_start())
        for block in removed:
            if block.number <= facts.finalized:
                raise InvariantViolated(Invariant.MEMORY, f"{node} removed {block}, finalized {facts.finalized}")
            gone = facts.chain.pop(block.number, None)
            if gone is None or gone.block_hash != block.block_hash:
                raise InvariantViolated(Invariant.LINKAGE, f"{node} removed {block}, which it did not have")
            for transaction in gone.transactions:
                facts.included_at.pop(transaction, None)
            for sender, nonce in reversed(gone.senders):
                facts.next_nonce[sender] = nonce
            facts.head = block.number - 1
        for block in added:
            self._add(node, facts, block)
        facts.safe = min(facts.safe, facts.head) if safe is None else safe
        self._check_order(node, facts)

    def _add(self, node: str, facts: _NodeFacts, block: BlockFacts) -> None:
        self.checks += 1
        if block.number != facts.head + 1:
            raise InvariantViolated(Invariant.LINKAGE, f"{node} put {block} on height {facts.head}")
        below = facts.chain[facts.head].block_hash if facts.head > self.first else self._genesis_hash
        if block.parent_hash != below:
            raise InvariantViolated(
                Invariant.LINKAGE, f"{node} put {block}, child of {block.parent_hash.hex()[:12]}, on {below.hex()[:12]}"
            )
        for transaction in block.transactions:
            if transaction in facts.included_at and not self._state_may_return:
                raise InvariantViolated(
                    Invariant.VALIDITY,
                    f"{node} has {transaction.hex()[:12]} at {facts.included_at[transaction]} and again in {block}",
                )
            if self._known is not None and transaction not in self._known:
                raise InvariantViolated(
                    Invariant.VALIDITY,
                    f"{node} has transaction {transaction.hex()[:12]} in {block}, which was never sent",
                )
            facts.included_at[transaction] = block.number
        for sender, nonce in block.senders:
            # a higher nonce is possible: a delegation can increase it (EIP-7702)
            if nonce < facts.next_nonce.get(sender, 0) and not self._state_may_return:
                raise InvariantViolated(
                    Invariant.VALIDITY,
                    f"{node} has nonce {nonce} of 0x{sender.hex()} in {block}, after {facts.next_nonce[sender] - 1}",
                )
            facts.next_nonce[sender] = nonce + 1
        facts.chain[block.number] = block
        facts.head = block.number

    def on_finalized(self, node: str, number: int, block_hash: bytes) -> None:
        """A node has finalized more blocks, which it has reported before."""
        facts = self._nodes.setdefault(node, self._at_start())
        if number < facts.finalized:
            raise InvariantViolated(
                Invariant.MEMORY, f"{node} finalized {number} after it had finalized {facts.finalized}"
            )
        if number > self.first:
            block = facts.chain.get(number)
            if block is None or block.block_hash != block_hash:
                raise InvariantViolated(
                    Invariant.ORDER, f"{node} finalized {number} {block_hash.hex()[:12]}, its chain has {block}"
                )
        for height in range(facts.finalized + 1, number + 1):
            self._finalize(node, facts.chain[height])
        facts.finalized = number
        facts.safe = max(facts.safe, number)
        self._check_order(node, facts)

    def _finalize(self, node: str, block: BlockFacts) -> None:
        self.checks += 1
        first = self._final.get(block.number)
        if first is None:
            self._final[block.number] = block.without_transactions(), node
        elif first[0].block_hash != block.block_hash or first[0].state_root != block.state_root:
            raise InvariantViolated(
                Invariant.AGREEMENT, f"at height {block.number} {first[1]} finalized {first[0]} and {node} {block}"
            )

    def on_restart(self, node: str, chain: Iterable[BlockFacts], finalized: int) -> None:
        """A node is back and reports its canonical chain from block 1. Blocks that were not final can be missing."""
        before = self._nodes.pop(node, self._at_start())
        reported = list(chain)
        if finalized < before.finalized:
            raise InvariantViolated(
                Invariant.MEMORY, f"{node} restarted with {finalized} finalized, and had finalized {before.finalized}"
            )
        for block in reported[: before.finalized - self.first]:
            had = before.chain[block.number]
            if had != block:
                raise InvariantViolated(Invariant.MEMORY, f"{node} restarted with {block}, and had finalized {had}")
        self.on_head(node, reported)
        if finalized > self.first:
            self.on_finalized(node, finalized, self._nodes[node].chain[finalized].block_hash)

    def _check_order(self, node: str, facts: _NodeFacts) -> None:
        if not facts.finalized <= facts.safe <= facts.head:
            raise InvariantViolated(
                Invariant.ORDER, f"{node}: finalized {facts.finalized}, safe {facts.safe}, head {facts.head}"
            )

    # ---- information

    def heights(self) -> dict[str, int]:
        """The head of each node that has reported."""
        return {name: facts.head for name, facts in self._nodes.items()}

    def finalized(self) -> dict[str, int]:
        """The finalized height of each node that has reported."""
        return {name: facts.finalized for name, facts in self._nodes.items()}

    def inclusion_of(self, transaction: bytes) -> int | None:
        """The lowest height at which a node has this transaction."""
        found = [facts.included_at[transaction] for facts in self._nodes.values() if transaction in facts.included_at]
        return min(found, default=None)

    def is_final(self, transaction: bytes) -> bool:
        """Whether a node has this transaction in a finalized block."""
        return any(facts.included_at.get(transaction, math.inf) <= facts.finalized for facts in self._nodes.values())

    def check_progress(self, before: Mapping[str, int], nodes: Iterable[str], blocks: int, within_ms: int) -> None:
        """Check that each node has finalized ``blocks`` more than in ``before``.

        Call it ``within_ms`` after the last fault.
        """
        behind = [
            f"{node} {before.get(node, 0)} -> {self._nodes[node].finalized if node in self._nodes else 0}"
            for node in nodes
            if node not in self._nodes or self._nodes[node].finalized < before.get(node, 0) + blocks
        ]
        if behind:
            raise InvariantViolated(
                Invariant.PROGRESS, f"{within_ms} ms after the last fault, {blocks} more expected: {', '.join(behind)}"
            )
