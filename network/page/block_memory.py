"""The recent blocks of all nodes, collected while somebody watches. The tree and the charts use them.

A node forgets the branch that lost. Here it stays for a while, to show what a reorganisation has replaced. The number
of heights and blocks is limited.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final, NamedTuple

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.branches import TreeBlock
from evmesh.network.cluster.reports import Reports

DEPTH: Final = 64
"""The number of heights below each node's head."""
OVERLAP: Final = 8
"""The number of heights that are requested again after a change of the head. Most reorganisations are smaller."""
BLOCKS_MAX: Final = 1_024
_PER_CALL: Final = 32
_HEADER_AND_COUNT: Final = ("eth_getHeaderByHash", "eth_getBlockTransactionCountByHash")
"""The page asks for these instead of whole blocks, which have up to 400 KB of hashes each."""


class Mark(NamedTuple):
    """The block of one node at a height."""

    block_hash: str
    state_root: str


@dataclass(slots=True)
class SeenBlock:
    """A block. Its content is None if only its position in the tree is known. Times in monotonic seconds."""

    block_hash: str
    parent: str
    number: int
    slot: int | None = None
    proposer: str | None = None
    timestamp: int | None = None
    gas_used: int | None = None
    gas_limit: int | None = None
    transactions: int | None = None
    first_seen: float | None = None
    final_after: float | None = None
    """The seconds until all nodes that answer reported it as final."""
    final: bool = False


class BlockMemory:
    """The blocks that have been seen."""

    def __init__(self) -> None:
        self.blocks: dict[str, SeenBlock] = {}
        self._marks: dict[str, dict[int, Mark]] = {}
        self._heads: dict[str, str] = {}
        self._live = False

    def mark(self, node: str, number: int) -> Mark | None:
        """The block of a node at a height, or None if it is unknown."""
        return self._marks.get(node, {}).get(number)

    def head(self, node: str) -> str:
        """The last head of a node; empty if there is none yet."""
        return self._heads.get(node, "")

    def nobody_looked(self) -> None:
        """Called after a pause, so that no times are measured across it."""
        self._live = False
        for block in self.blocks.values():
            block.first_seen = None

    # ---- adding blocks

    def follow(self, node: str, client: NodeClient, head: str, number: int) -> None:
        """Get the blocks of a node between the known ones and its head. Raises NodeUnreachable."""
        if self._heads.get(node) == head:
            return
        marks = self._marks.setdefault(node, {})
        lowest = max(0, number - DEPTH + 1)
        first = max(lowest, min(max(marks, default=-1), number) + 1 - OVERLAP) if marks else lowest
        try:
            fresh = _ask_marks(client, first, number)
            self._learn_content(client, fresh.values())
            below = marks.get(first - 1)
            if first > lowest and (below is None or not self._stands_on(fresh.get(first), below)):
                fresh = _ask_marks(client, lowest, number)  # the reorganisation is larger than the overlap
                self._learn_content(client, fresh.values())
                first = lowest
        except (RpcError, KeyError, ValueError, TypeError):
            return  # its chain changed between two requests; the next round asks again
        kept = {height: mark for height, mark in marks.items() if lowest <= height < first}
        self._marks[node] = kept | fresh
        if fresh.get(number, Mark("", "")).block_hash == head:
            self._heads[node] = head

    def _stands_on(self, mark: Mark | None, below: Mark) -> bool:
        block = self.blocks.get(mark.block_hash) if mark is not None else None
        return block is not None and block.parent == below.block_hash

    def _learn_content(self, client: NodeClient, marks: Iterable[Mark]) -> None:
        wanted = [
            mark.block_hash
            for mark in marks
            if mark.block_hash not in self.blocks or self.blocks[mark.block_hash].timestamp is None
        ]
        for start in range(0, len(wanted), _PER_CALL):
            portion = wanted[start : start + _PER_CALL]
            answers = client.batch([(method, [block_hash]) for block_hash in portion for method in _HEADER_AND_COUNT])
            for content, count in zip(answers[::2], answers[1::2], strict=True):
                if isinstance(content, dict) and count is not None:
                    block = self._block(str(content["hash"]), str(content["parentHash"]), int(content["number"], 16))
                    block.timestamp = int(content["timestamp"], 16)
                    block.gas_used = int(content["gasUsed"], 16)
                    block.gas_limit = int(content["gasLimit"], 16)
                    block.transactions = int(count, 16)

    def note_tree(self, tree: Iterable[TreeBlock]) -> None:
        """Add the positions of blocks in the nodes' own trees."""
        for entry in tree:
            if entry.parent or entry.block_hash in self.blocks:
                block = self._block(entry.block_hash, entry.parent, entry.number)
                block.slot, block.proposer = entry.slot, entry.proposer

    def _block(self, block_hash: str, parent: str, number: int) -> SeenBlock:
        block = self.blocks.setdefault(block_hash, SeenBlock(block_hash, parent, number))
        block.parent = block.parent or parent
        return block

    # ---- time

    def note_look(self, reports: Reports, now: float) -> None:
        """Record the time for new blocks and new final blocks. Remove old ones."""
        for block in self.blocks.values():
            if block.first_seen is None and self._live and block.final_after is None:
                block.first_seen = now
        if not self._live:  # blocks from before the first look have no start time
            for block in self.blocks.values():
                block.final_after = block.final_after if block.final_after is not None else -1.0
            self._live = True
        finals = [(report.number("finalized"), report.hash("finalized")) for report in reports.answering]
        for _, block_hash in finals:
            for block in self.ancestry(block_hash):
                if block.final:
                    break
                block.final = True
        lowest = min((number for number, _ in finals), default=-1)
        for block in self.blocks.values():
            if block.final and block.number <= lowest and block.final_after is None and block.first_seen is not None:
                block.final_after = now - block.first_seen
        highest = max((report.number("head") for report in reports.answering), default=-1)
        if highest >= 0:
            self._forget(highest)

    def _forget(self, highest: int) -> None:
        self.blocks = {key: block for key, block in self.blocks.items() if block.number > highest - 2 * DEPTH}
        if len(self.blocks) > BLOCKS_MAX:
            newest = sorted(self.blocks.values(), key=lambda block: block.number)[-BLOCKS_MAX:]
            self.blocks = {block.block_hash: block for block in newest}

    # ---- reading

    def ancestry(self, block_hash: str) -> Iterator[SeenBlock]:
        """Yield a block and its ancestors, as far as they are known."""
        block = self.blocks.get(block_hash)
        while block is not None:
            yield block
            above, block = block, self.blocks.get(block.parent)
            if block is not None and block.number >= above.number:
                return  # a lying node could make a loop with wrong numbers

    def fork_point(self, first: str, second: str) -> SeenBlock | None:
        """The last common ancestor of two blocks."""
        below = {block.block_hash for block in self.ancestry(first)}
        return next((block for block in self.ancestry(second) if block.block_hash in below), None)

    def chart(self, head: str, points: int, block_time_ms: int) -> list[dict[str, Any]]:
        """The last blocks up to ``head``, oldest first.

        Each has its number, gas and transactions, the seconds since the previous block, and those until it was final.

        ``seconds`` is measured if the block came while somebody watched. Otherwise it comes from the timestamps.
        """
        chain = [block for block, _ in zip(self.ancestry(head), range(points + 1), strict=False)][::-1]
        rows = []
        for parent, block in pairwise(chain):
            if block.timestamp is None or parent.timestamp is None:
                continue
            if block.first_seen is not None and parent.first_seen is not None:
                seconds = block.first_seen - parent.first_seen
            else:
                seconds = float(block.timestamp - parent.timestamp)
            rows.append(
                {
                    "number": block.number,
                    "gas": block.gas_used,
                    "txs": block.transactions,
                    "seconds": round(seconds if seconds > 0 else block_time_ms / 1000, 3),
                    "final_after": None if (block.final_after or -1) < 0 else round(block.final_after or 0, 2),
                }
            )
        return rows


def _ask_marks(client: NodeClient, first: int, last: int) -> dict[int, Mark]:
    roots = client.call("evmesh_stateRoots", hex(first), hex(last))
    return {int(root["number"], 16): Mark(str(root["hash"]), str(root["stateRoot"])) for root in roots}
