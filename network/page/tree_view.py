"""The recent blocks with a lane for each branch. The page draws them from left to right."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from evmesh.network.cluster.branches import TreeBlock
from evmesh.network.cluster.reports import Reports
from evmesh.network.page.block_memory import BlockMemory, SeenBlock

HEIGHTS: Final = 24
LANES_MAX: Final = 8
"""The maximum number of branches. The page says if there are more."""


def tree_view(reports: Reports, memory: BlockMemory, tree: Mapping[str, TreeBlock]) -> dict[str, Any]:
    """The blocks as JSON values, the lowest first. Lane 0 is the leading branch.

    ``tree``: the blocks in the nodes' fork choice.
    """
    heads: dict[str, list[str]] = {}
    for report in reports.answering:
        heads.setdefault(report.hash("head"), []).append(report.name)
    highest = max((block.number for block in memory.blocks.values()), default=0)
    lowest = max(0, highest - HEIGHTS + 1)
    shown = {key: block for key, block in memory.blocks.items() if block.number >= lowest}
    shown |= _landmarks(memory, heads)
    lanes = _lanes(shown, memory, heads)
    finalized = max((report.number("finalized") for report in reports.answering), default=0)
    blocks = []
    drawn = {key for key in shown if lanes.get(key, LANES_MAX) < LANES_MAX}
    # not by lane: branches swap lanes, and the page fades a block in again if its place in this list changes
    for block in sorted(shown.values(), key=lambda block: (block.number, block.block_hash)):
        if block.block_hash not in drawn:
            continue
        entry = tree.get(block.block_hash)
        blocks.append(
            {
                "hash": block.block_hash,
                "parent": block.parent,
                "stands_on": next((ancestor for ancestor in _below(memory, block) if ancestor in drawn), None),
                "number": block.number,
                "lane": lanes[block.block_hash],
                "slot": block.slot,
                "proposer": block.proposer,
                "txs": block.transactions,
                "gas": block.gas_used,
                "gas_limit": block.gas_limit,
                "state": _state(block, entry, finalized),
                "weight": entry.weight if entry is not None and entry.weights else None,
                "votes": entry.votes if entry is not None else [],
                "head_of": heads.get(block.block_hash, []),
            }
        )
    return {
        "blocks": blocks,
        "lowest": lowest,
        "highest": highest,
        "finalized": finalized,
        "left_out": len(shown) - len(drawn),
    }


def _landmarks(memory: BlockMemory, heads: Mapping[str, list[str]]) -> dict[str, SeenBlock]:
    """The heads and the first blocks of their branches, which are always shown."""
    newest = max(memory.blocks.values(), key=lambda block: block.number, default=None)
    found: dict[str, SeenBlock] = {}
    for head in heads:
        if newest is not None and head in memory.blocks:
            fork = memory.fork_point(newest.block_hash, head)
            found |= {block.block_hash: block for block in (memory.blocks[head], fork) if block is not None}
    return found


def _below(memory: BlockMemory, block: SeenBlock) -> Iterator[str]:
    return (ancestor.block_hash for ancestor in memory.ancestry(block.parent))


def _state(block: SeenBlock, entry: TreeBlock | None, finalized: int) -> str:
    """finalized, lost (on a branch that can never be final), justified, safe, or open."""
    if block.final:
        return "finalized"
    if block.number <= finalized:
        return "lost"
    marks = entry.marks if entry is not None else []
    return "justified" if "justified" in marks else "safe" if "safe" in marks else "open"


def _lanes(shown: Mapping[str, SeenBlock], memory: BlockMemory, heads: Mapping[str, list[str]]) -> dict[str, int]:
    """The lane of each block. The branch with the most nodes, then the longest, has lane 0.

    Others get the nearest free lane.
    """
    parents = {block.parent for block in shown.values()}
    tips = [block for block in shown.values() if block.block_hash not in parents or block.block_hash in heads]
    tips.sort(key=lambda tip: (-_nodes_on(tip, memory, heads), -tip.number, tip.block_hash))
    lanes: dict[str, int] = {}
    taken: list[list[tuple[int, int]]] = []
    for tip in tips:
        branch = []
        for block in memory.ancestry(tip.block_hash):
            if block.block_hash in lanes:
                break
            if block.block_hash in shown:
                branch.append(block)
        if not branch:
            continue
        # one more column on the left, where the branch starts
        span = (branch[-1].number - 1, branch[0].number)
        lane = next((n for n, spans in enumerate(taken) if not any(_meet(span, other) for other in spans)), len(taken))
        if lane == len(taken):
            taken.append([])
        taken[lane].append(span)
        lanes.update((block.block_hash, lane) for block in branch)
    return lanes


def _nodes_on(tip: SeenBlock, memory: BlockMemory, heads: Mapping[str, list[str]]) -> int:
    return sum(len(heads.get(block.block_hash, ())) for block in memory.ancestry(tip.block_hash) if not block.final)


def _meet(first: tuple[int, int], second: tuple[int, int]) -> bool:
    return first[0] <= second[1] and second[0] <= first[1]
