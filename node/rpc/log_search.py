"""Searches the canonical chain for logs, within the limits of one response."""

from __future__ import annotations

from collections.abc import Coroutine, Iterable, Iterator
from operator import attrgetter
from typing import Any, Final, TypeAlias

from evmesh.node.chain.blooms import BlockSummary
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.logs import LogFilter, stored_blocks
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.block_lookup import BlockLookup
from evmesh.node.rpc.errors import LIMIT_EXCEEDED, RpcError, invalid_params, refused
from evmesh.node.rpc.log_criteria import LogCriteria
from evmesh.node.rpc.log_reader import LogReader
from evmesh.node.rpc.parameters import BlockNumber, Tag
from evmesh.node.rpc.responses import EncodedList
from evmesh.node.rpc.work_lane import Deadline, WorkLane
from evmesh.node.storage import schema
from evmesh.node.types.blocks import Header
from evmesh.node.types.receipts import EMPTY_BLOOM

INLINE_POLL_BLOCKS_MAX: Final = 16
"""The most blocks that a poll looks at on the event loop, however small they are."""
SORTED_BLOCKS: Final = 16_384
"""A search reads so many blocks in any order. Their summaries take 3 MB."""

Sections: TypeAlias = Iterable[Iterable[Header | BlockSummary]]
Answer: TypeAlias = EncodedList | Coroutine[Any, Any, EncodedList]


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

    def find(self, criteria: LogCriteria) -> Answer:
        """The matching logs of one block or of a range, whose ends default to ``latest``. Raises RpcError."""
        chain, wanted = self._chain, criteria.wanted
        if criteria.block_hash is not None:
            header = chain.header_by_hash(criteria.block_hash)
            if header is None or chain.store.database.get_part(schema.receipts(header.hash), 0, 0) is None:
                raise refused("unknown block")
            return self._in_few([header], wanted)
        first, last = self._height(criteria.first), self._height(criteria.last)
        if self._on_demand:
            last = min(last, chain.head.number)
            if first > last:
                return EncodedList()
        earliest = chain.first_number
        if first <= last < earliest:
            return EncodedList()
        first = max(first, earliest)
        self._check_range(first, last)
        if last - first < INLINE_POLL_BLOCKS_MAX:
            return self._in_few(filter(None, map(chain.header_by_number, range(first, last + 1))), wanted)
        return self._in_lane(chain.blocks_with_logs(first, last, wanted), wanted)

    def _check_range(self, first: int, last: int) -> None:
        if first > last:
            raise invalid_params("invalid block range params")
        if last > self._chain.head.number:
            raise invalid_params("block range extends beyond current head block")
        lowest = self._chain.blocks_from
        if lowest and first < lowest and last > self._chain.first_number:
            # an empty result would be wrong
            raise refused(f"blocks below {lowest} are not available: this node joined by fast sync")
        if last - first >= self._limits.log_blocks_max:
            raise RpcError(LIMIT_EXCEEDED, f"block range is larger than {self._limits.log_blocks_max} blocks")

    def _height(self, end: BlockNumber | None) -> int:
        """The height of one end of the range. ``pending`` means the head: the pending block is not searched."""
        return self._blocks.number(Tag.LATEST if end is None or end is Tag.PENDING else end)

    def _in_few(self, headers: Iterable[Header], wanted: LogFilter) -> Answer:
        """Search a few blocks. If their headers show that they have no logs, this needs no worker."""
        with_logs = [header for header in headers if header.logs_bloom != EMPTY_BLOOM]
        blocks = filter(wanted.may_be_in, with_logs)  # lazy, so that the worker tests the bloom filters
        return self._in_lane([blocks], wanted) if with_logs else EncodedList()

    async def _in_lane(self, sections: Sections, wanted: LogFilter) -> EncodedList:
        return await self._lane.run(self._search, sections, wanted, self._lane.deadline())

    def _search(self, sections: Sections, wanted: LogFilter, deadline: Deadline) -> EncodedList:
        """The matching logs of these blocks. Raises RpcError above the limit for logs, bytes or time."""
        answer = EncodedList()
        database, limits = self._chain.store.database, self._limits
        reader = LogReader(database, wanted)
        logs_left, bytes_left = limits.logs_max, limits.log_bytes_max
        for blocks in _in_portions(sections, deadline):
            texts: dict[int, bytes] = {}
            # In the order of the database's keys, so that reads share pages. Otherwise mapping a page, and releasing it
            # again, takes longer than all else.
            for stored in stored_blocks(database, sorted(blocks, key=attrgetter("hash"))):
                deadline.check()
                count, size, text = reader.read(stored, logs_left, bytes_left)
                logs_left, bytes_left = logs_left - count, bytes_left - size
                if logs_left < 0:
                    raise RpcError(LIMIT_EXCEEDED, f"query returned more than {limits.logs_max} results")
                if bytes_left < 0:
                    raise RpcError(LIMIT_EXCEEDED, f"query returned more than {limits.log_bytes_max} bytes of log data")
                if count:
                    texts[stored[0].number] = text
            answer += map(texts.__getitem__, sorted(texts))
        return answer


def _in_portions(sections: Sections, deadline: Deadline) -> Iterator[list[Header | BlockSummary]]:
    """Join sections until they have SORTED_BLOCKS blocks. Raises RpcError after the deadline."""
    blocks: list[Header | BlockSummary] = []
    for section in sections:
        deadline.check()
        blocks += section
        if len(blocks) >= SORTED_BLOCKS:
            yield blocks
            blocks = []
    yield blocks
