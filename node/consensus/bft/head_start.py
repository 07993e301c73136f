"""After a burst of transactions, a block is built, sent and executed shortly before it is due. The votes wait.

    ── look ──── look ──── look ──── the height starts: all prevote
                  └─ many transactions wait, and none has come since the last look: build, propose, execute

So a large block is final almost as soon as an empty one, and the block interval stays the same.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.consensus.bft.candidates import Candidates
from evmesh.node.consensus.bft.messages import NONE
from evmesh.node.consensus.bft.vote_keeper import VoteKeeper
from evmesh.node.types.blocks import Block

LOOK_MS: Final = 110
"""The time between two looks at the pool: longer than the pause between two batches of a peer under load."""
LEAD_MS: Final = 3 * LOOK_MS
"""The proposer first looks at its pool this long before the height starts."""
TRANSACTIONS_MIN: Final = 256
"""A block with fewer transactions is usually so quick that it needs no head start."""
GAS_MIN: Final = 3_000_000
"""TRANSACTIONS_MIN transactions use more than this under every fork."""


def next_look_ms(remaining_ms: int, first: bool) -> int | None:
    """The time until the next look at the pool. None if the height, due in ``remaining_ms``, starts too soon."""
    after_ms = max(0 if first else LOOK_MS, remaining_ms - LEAD_MS)
    return after_ms if remaining_ms - after_ms > LOOK_MS // 2 else None


def is_large(block: Block) -> bool:
    """Whether the block may be proposed before its height starts. Any other proposal starts the height."""
    return block.header.gas_used >= GAS_MIN


def early_block(candidates: Candidates, votes: VoteKeeper, remaining_ms: int) -> Block | None:
    """The proposed block, if it has a head start. None: the proposal or the votes of others start the height now."""
    proposals = candidates.proposals(0)
    if not proposals or not is_large(proposals[0].block) or not 0 < remaining_ms <= LEAD_MS:
        return None
    return proposals[0].block if votes.round_to_skip_to(NONE) is None else None
