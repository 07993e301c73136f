"""Searches the canonical chain for logs, within the limits of one response."""

from __future__ import annotations

from collections.abc import Iterator

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.logs import FoundLog
from evmesh.node.rpc import encoding
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.block_lookup import BlockLookup
from evmesh.node.rpc.errors import LIMIT_EXCEEDED, RpcError, invalid_params, refused
from evmesh.node.rpc.log_criteria import LogCriteria
from evmesh.node.rpc.methods import Json
from evmesh.node.rpc.parameters import BlockNumber, Tag
from evmesh.node.rpc.work_lane import Deadline, WorkLane


def encoded_log(found: FoundLog, removed: bool = False) -> Json:
    """A log as JSON."""
    return encoding.log(
        found.log,
        found.block,
        found.transaction_hash,
        found.transaction_index,
        found.log_index,
        removed or found.removed,
    )


class LogSearch:
    """Finds the logs that match a filter object.

    ``on_demand``: a range may lie above the head, as in anvil and hardhat. Programs ask for new logs in that way, but
    without transactions there are no new blocks.
    """

    def __init__(self, chain: Chain, blocks: BlockLookup, lane: WorkLane, limits: RpcLimits, on_demand: bool) -> None:
        self._chain = chain
        self._blocks = blocks
        self._lane = lane
        self._limits = limits
        self._on_demand = on_demand

    async def find(self, criteria: LogCriteria) -> list[Json]:
        """The matching logs of one block or of a range, whose ends default to ``latest``. Raises RpcError."""
        if criteria.block_hash is not None:
            header = self._chain.header_by_hash(criteria.block_hash)
            if header is None or self._chain.contents_of(criteria.block_hash) is None:
                raise refused("unknown block")
            blocks: Iterator[list[FoundLog]] = map(self._chain.logs_of_block, [header], [criteria.wanted])
        elif self._on_demand and self._height(criteria.first) > min(
            self._height(criteria.last), self._chain.head.number
        ):
            return []
        else:
            blocks = self._chain.search_logs(*self.range_of(criteria), criteria.wanted)
        return await self._lane.run(self._encoded, blocks, self._lane.deadline())

    def range_of(self, criteria: LogCriteria) -> tuple[int, int]:
        """The first and last height to search. Raises RpcError."""
        head = self._chain.head.number
        first, last = self._height(criteria.first), self._height(criteria.last)
        if first > last:
            raise invalid_params("invalid block range params")
        if self._on_demand:
            last = min(last, head)
        if last > head:
            raise invalid_params("block range extends beyond current head block")
        lowest = self._chain.blocks_from
        if lowest and first < lowest and last > 0:
            # an empty result would be wrong
            raise refused(f"blocks below {lowest} are not available: this node joined by fast sync")
        if last - first >= self._limits.log_blocks_max:
            raise RpcError(LIMIT_EXCEEDED, f"block range is larger than {self._limits.log_blocks_max} blocks")
        return first, last

    def _height(self, end: BlockNumber | None) -> int:
        """The height of one end of the range. ``pending`` means the head: the pending block is not searched."""
        return self._blocks.number(Tag.LATEST if end is None or end is Tag.PENDING else end)

    def _encoded(self, blocks: Iterator[list[FoundLog]], deadline: Deadline) -> list[Json]:
        """The logs as JSON. ``blocks`` searches one block after the other."""
        answer: list[Json] = []
        size = 0
        for found in blocks:
            deadline.check()
            if len(answer) + len(found) > self._limits.logs_max:
                raise RpcError(LIMIT_EXCEEDED, f"query returned more than {self._limits.logs_max} results")
            size += sum(len(item.log.data) for item in found)
            if size > self._limits.log_bytes_max:
                problem = f"query returned more than {self._limits.log_bytes_max} bytes of log data"
                raise RpcError(LIMIT_EXCEEDED, problem)
            answer += map(encoded_log, found)
        return answer
