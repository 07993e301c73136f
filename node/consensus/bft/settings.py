"""Settings in milliseconds, which may differ between validators. They affect the speed of consensus, not its safety."""

from __future__ import annotations

from dataclasses import field
from typing import Final

from evmesh.node.primitives.frozen import frozen

BUILD_MS_MAX: Final = 333
"""The longest time that a proposer executes transactions."""
SLOW_SHARE_MAX: Final = 4
"""Slow execution lengthens the propose timer by at most this many times its base."""
RETRY_BYTES_MAX: Final = 512 * 1024
"""The size limit for a new block's transactions in round 1."""
RETRY_BYTES_MIN: Final = 128 * 1024
"""The lowest limit. The largest transaction must fit, because with a long delay only late rounds succeed."""


@frozen
class Timeouts:
    """Timeouts in milliseconds. They grow by ``delta_ms`` with each round of a height, without limit.

    ``execute_ms``: extends the propose timer, once per round, if the proposed block is still executing.
    """

    propose_ms: int = 1000
    prevote_ms: int = 250
    precommit_ms: int = 250
    delta_ms: int = 250
    execute_ms: int = 0

    @staticmethod
    def paced(block_time_ms: int, on_demand: bool = False) -> Timeouts:
        """Timeouts for a block time: a round without a proposer and the next block fit into two block times."""
        vote_ms = max(100, min(250, block_time_ms // 4))
        # a block that a user orders can take a second to build, and voters that share few cores need longer
        execute_ms = 5000 if on_demand else 1000
        return Timeouts(max(200, min(1000, block_time_ms * 45 // 100)), vote_ms, vote_ms, 250, execute_ms)

    def after_ms(self, kind: str, round_number: int) -> int:
        """The timeout of ``kind`` ("propose", "prevote", "precommit") in a round."""
        base = {"propose": self.propose_ms, "prevote": self.prevote_ms, "precommit": self.precommit_ms}[kind]
        return base + round_number * self.delta_ms

    def lengthened(self, execution_ms: int) -> Timeouts:
        """With a longer propose timer on a slow machine: building and executing a block must fit into it."""
        more_ms = min(2 * execution_ms, SLOW_SHARE_MAX * self.propose_ms)
        return Timeouts(self.propose_ms + more_ms, self.prevote_ms, self.precommit_ms, self.delta_ms, self.execute_ms)

    def build_ms(self, execution_ms: int, alone: bool) -> int:
        """How long a proposer executes transactions: longer after full blocks, and if no other validator waits.

        ``execution_ms``: the time for executing a recent block.
        """
        return min(BUILD_MS_MAX, self.propose_ms * 3 // 4 if alone else self.propose_ms // 2 + 2 * execution_ms)


@frozen
class BftSettings:
    """How long a validator waits."""

    block_time_ms: int = 1000
    on_demand: bool = False
    """A height starts when something waits (PoolHasWork), or others have started it."""
    timeouts: Timeouts = field(default_factory=Timeouts)
    gossip_ms: int = 500
    """Time between two STATUS broadcasts, randomly varied by an eighth."""
    boot_wait_ms: int = 200
    """After a restart: time to receive the status of peers before voting."""
    first_height: int = 1
    """The height after the genesis block. If the others are there too, a validator with a new log may vote."""

    def block_bytes_max(self, round_number: int) -> int | None:
        """The size limit for a new block's transactions: a round may have failed because the links are too slow.

        Blocks on demand have none, because a user who mines a block expects all waiting transactions in it.
        """
        if round_number == 0 or self.on_demand:
            return None
        return max(RETRY_BYTES_MIN, RETRY_BYTES_MAX >> (round_number - 1))
