"""The blocks after the finalized one, from the trees of all nodes, drawn as a tree."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from evmesh.network.cluster.reports import Reports, listed

BRANCH_BLOCKS_MAX: Final = 6
"""The maximum number of blocks for a branch without forks. The oldest ones are left out."""


@dataclass(slots=True)
class TreeBlock:
    """A block. ``weights``: its weights in the fork choices of the nodes."""

    block_hash: str
    parent: str
    number: int
    slot: int | None = None
    proposer: str | None = None
    weights: dict[str, int] = field(default_factory=dict)
    head_of: list[str] = field(default_factory=list)
    votes: list[str] = field(default_factory=list)
    marks: list[str] = field(default_factory=list)
    """finalized, justified, safe"""

    @property
    def weight(self) -> int:
        """The highest weight on any node."""
        return max(self.weights.values(), default=0)

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        fields = asdict(self)
        return {"hash": fields.pop("block_hash"), "weight": self.weight, **fields}

    def __str__(self) -> str:
        words = [f"#{self.number} {self.block_hash[:8]}…"]
        if self.slot is not None:
            words.append(f"slot {self.slot}")
        if self.proposer:
            words.append(f"by {self.proposer}")
        if self.weights:
            words.append(f"weight {self.weight}")
        if self.votes:
            words.append(f"votes {','.join(self.votes)}")
        words += self.marks
        if self.head_of:
            words.append(f"◀ head of {listed(self.head_of)}")
        return "  ".join(words)


def unfinalized(reports: Reports) -> dict[str, TreeBlock]:
    """All blocks after the finalized ones of the nodes, and these, by hash."""
    blocks: dict[str, TreeBlock] = {}
    for report in reports.answering:
        for tree_node in report.consensus.get("tree") or ():
            block = blocks.setdefault(
                tree_node["hash"],
                TreeBlock(
                    tree_node["hash"],
                    tree_node["parent"],
                    int(tree_node["number"]),
                    int(tree_node["slot"]),
                    reports.name_of(tree_node["proposer"]) if tree_node["proposer"] else None,
                ),
            )
            block.weights[report.name] = int(tree_node["weight"])
    for report in reports.answering:  # after all trees, because a head may only be in the tree of another node
        for mark in ("finalized", "safe", "head"):
            if mark == "safe" and report.hash("safe") == report.hash("finalized"):
                continue
            entry = report.status[mark]
            block = blocks.setdefault(entry["hash"], TreeBlock(entry["hash"], "", int(entry["number"], 16)))
            if mark == "head":
                block.head_of.append(report.name)
            elif mark not in block.marks:
                block.marks.append(mark)
        justified = (report.consensus.get("justified") or {}).get("root")
        if justified in blocks and "justified" not in blocks[justified].marks:
            blocks[justified].marks.append("justified")
    for voter, block_hash in _newest_votes(reports).items():
        if block_hash in blocks:
            blocks[block_hash].votes.append(voter)
    return _above_the_lowest_final(blocks)


def _newest_votes(reports: Reports) -> dict[str, str]:
    """The block for which the validator of each node voted last, if any node knows it (pos)."""
    newest: dict[str, tuple[int, str]] = {}
    for report in reports.answering:
        for vote in report.consensus.get("votes") or ():
            if "head" in vote:
                name, entry = reports.name_of(vote["validator"]), (int(vote["slot"]), str(vote["head"]))
                newest[name] = max(newest.get(name, entry), entry)
    return {name: block_hash for name, (_, block_hash) in sorted(newest.items())}


def _above_the_lowest_final(blocks: Mapping[str, TreeBlock]) -> dict[str, TreeBlock]:
    final = [block.number for block in blocks.values() if "finalized" in block.marks]
    lowest = min(final, default=0)
    return {key: block for key, block in blocks.items() if block.number >= lowest}


def draw(blocks: Mapping[str, TreeBlock]) -> list[str]:
    """Draw one line for each block, the oldest first. After a fork each branch is indented, the heaviest first."""
    children: dict[str, list[TreeBlock]] = {}
    roots = []
    for block in sorted(blocks.values(), key=lambda entry: (entry.number, -entry.weight, entry.block_hash)):
        if block.parent in blocks:
            children.setdefault(block.parent, []).append(block)
        else:
            roots.append(block)
    lines: list[str] = []
    for root in roots:
        lines += _branch(root, children, "")
    return lines


def _branch(start: TreeBlock, children: Mapping[str, list[TreeBlock]], indent: str) -> list[str]:
    run = [start]
    while len(children.get(run[-1].block_hash, [])) == 1:
        run.append(children[run[-1].block_hash][0])
    hidden = max(0, len(run) - BRANCH_BLOCKS_MAX)
    lines = []
    for position, block in enumerate(run):
        if 0 < position <= hidden and not block.head_of and not block.marks:
            if position == 1:
                lines.append(f"{indent}⋮")
            continue
        lines.append(f"{indent}{block}")
    forks = children.get(run[-1].block_hash, [])
    for position, child in enumerate(forks):
        last = position == len(forks) - 1
        inner = _branch(child, children, "")
        lines.append(f"{indent}{'└─' if last else '├─'} {inner[0]}")
        lines += [f"{indent}{'  ' if last else '│ '} {line}" for line in inner[1:]]
    return lines


def bft_tip(reports: Reports) -> list[str]:
    """The present vote above the finalized block (bft), with a line for each different view of it."""
    views: dict[str, list[str]] = {}
    for report in reports.answering:
        facts = report.consensus
        if "round" not in facts:
            continue
        proposal = facts.get("proposal")
        words = [
            f"└─ {reports.name_of_height(facts['height'])} round {facts['round']}",
            f"{str(proposal)[:8]}… by {reports.name_of(facts.get('proposer'))}"
            if proposal
            else f"nothing proposed yet by {reports.name_of(facts.get('proposer'))}",
        ]
        words += [f"{kind} {_voters(reports, facts.get(kind) or ())}" for kind in ("prevotes", "precommits")]
        views.setdefault("  ".join(words), []).append(report.name)
    return [f"{line}  (as {listed(names)} see{'s' if len(names) == 1 else ''} it)" for line, names in views.items()]


def _voters(reports: Reports, votes: Iterable[Mapping[str, Any]]) -> str:
    given: dict[str, list[str]] = {}
    for vote in votes:
        given.setdefault("nil" if vote["block"] is None else str(vote["block"])[:8] + "…", []).append(
            reports.name_of(vote["validator"])
        )
    if len(given) == 1 and "nil" not in given:
        return ",".join(sorted(next(iter(given.values()))))
    return "; ".join(f"{','.join(sorted(names))} for {block}" for block, names in given.items()) or "none"
