"""Finds the chain among the blocks of a dump in anvil's format.

anvil saves all blocks that it has stored, in any order. Each of its runs adds another genesis block, and
anvil_loadState leaves the blocks that it has replaced. The dump has the number of the head, but not its hash.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final, NamedTuple

from evmesh.node.primitives import rlp
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import ZERO_HASH
from evmesh.node.rpc.parameters import ParameterError, data, fields, items, quantity
from evmesh.node.types.blocks import HEADER_FIELDS, HEADER_ITEM_COUNTS, Header

BLOCKS_MAX: Final = 1_000_000


class DumpedBlock(NamedTuple):
    """An entry of the dump's ``blocks``, and its header."""

    header: Header
    entry: Mapping[str, Any]


def chain_of(dump: Mapping[str, Any]) -> tuple[list[DumpedBlock], str]:
    """The head and its ancestors, the oldest first, and a warning if older blocks are lost. Raises ParameterError."""
    entries = (fields(value, "block") for value in items(dump.get("blocks") or [], "blocks", BLOCKS_MAX))
    by_hash = {block.header.hash: block for block in (DumpedBlock(_header(entry), entry) for entry in entries)}
    if not by_hash:
        return [], ""
    chain = [_head(by_hash.values(), dump)]
    first = chain[0].header
    while (parent := by_hash.get(first.parent_hash)) is not None:
        if first.number != parent.header.number + 1:
            raise ParameterError(f"block {first.number} does not follow the block before it")
        chain.append(parent)
        first = parent.header
    if first.parent_hash == ZERO_HASH and not _fits_a_fork(first):
        chain.pop()  # before Cancun, anvil's genesis header has blob fields, and nodes cannot decode such a header
    chain.reverse()
    mined = (header for header, _ in by_hash.values() if header.parent_hash != ZERO_HASH)
    if first.parent_hash != ZERO_HASH and any(header.number < first.number for header in mined):
        return chain, f"the parent of block {first.number} is missing, so the state's older blocks are left out"
    return chain, ""


def _head(blocks: Collection[DumpedBlock], dump: Mapping[str, Any]) -> DumpedBlock:
    """The block with the dump's best number, or else the highest one.

    If several have that number, prefer the one with the timestamp and prevrandao of the dump's ``block``. Siblings from
    the same second share both; then prefer one without a child.
    """
    best = [block for block in blocks if block.header.number == dump.get("best_block_number")]
    described = dump["block"] if isinstance(dump.get("block"), dict) else {}
    parents = {block.header.parent_hash for block in blocks}

    def rank(block: DumpedBlock) -> tuple[int, bool, bool, bool]:
        header = block.header
        return (
            header.number,
            to_quantity(header.timestamp) == described.get("timestamp"),
            to_data(header.prev_randao) == described.get("prevrandao"),
            header.hash not in parents,
        )

    return max(best or blocks, key=rank)


def _fits_a_fork(header: Header) -> bool:
    return len(rlp.decode_list(header.encode())) in HEADER_ITEM_COUNTS


def _header(entry: Mapping[str, Any]) -> Header:
    given = fields(entry.get("header"), "header")
    known: dict[str, Any] = {}
    for name, field in HEADER_FIELDS.items():
        content = given.get(field.json)
        if content is not None:
            known[name] = quantity(content) if field.form.is_number else data(content)
    try:
        return Header(**known)
    except TypeError as error:
        raise ParameterError(f"header: {error}") from None
