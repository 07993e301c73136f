"""Finds where two nodes of a development network start to differ. There the nodes agree on decisions (node/README.md).

    decisions ─▶ the first that differs, or that the other node does not accept
              ─▶ its blocks on the state before it: bisect.py finds transaction and instruction
              ─▶ its orders from users: the state roots after them

The chain can return to earlier blocks, so block numbers alone would compare different things.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, Final

from evmesh.network.bisect_client import NO_OPERATIONS
from evmesh.network.failures import Failure
from evmesh.network.findings import Ask, Finding, Json, Kind
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.decisions import Mine, TakeSnapshot, read_content

Compare = Callable[[Sequence[Ask], str, str], Finding | None]
"""``compare(asks, block, operations)``: how the two execute a block; None if the results are equal."""
_ON_A_STATE: Final = ("evmesh_replayBlock", "evmesh_traceInBlock", "evmesh_computeAccessList")
"""Methods whose last parameter is the root of the state to begin with."""


def find_in_decisions(asks: Sequence[Ask], statuses: Sequence[Json], compare: Compare) -> Finding:
    """Compare two nodes of a development network. Raises Failure."""
    heads = [int(status["decided"]["number"], 16) for status in statuses]
    common = min(heads)
    parted = first_different(asks, 0, common, _hash)
    if parted is not None:
        return _different(asks, parted, compare)
    if heads[0] == heads[1]:
        block = asks[0]("eth_getBlockByNumber", "latest", False)
        return Finding(Kind.NONE, int(block["number"], 16), (block["hash"],) * 2, decision=common)
    ahead = heads.index(max(heads))
    return _that_one_lacks(asks, ahead, common + 1, compare)


def has_only_blocks(ask: Ask, last: int, genesis_number: int = 0) -> bool:
    """Whether no user has changed anything between the blocks, up to this decision."""
    for number in range(genesis_number + 1, last + 1):
        transactions = decode_block(bytes.fromhex(ask("evmesh_decision", hex(number))["raw"][2:])).transactions
        orders = read_content(transactions).orders if transactions else ()
        if not all(isinstance(ordered.order, Mine | TakeSnapshot) for ordered in orders):
            return False
    return True


def _hash(ask: Ask, number: int) -> str | None:
    found = ask("evmesh_decisions", hex(number), hex(number))
    return str(found[0]["hash"]) if found else None


def first_different(asks: Sequence[Ask], same: int, last: int, hash_at: Callable[[Ask, int], str | None]) -> int | None:
    """The lowest height above ``same`` with different hashes, or None if those at ``last`` are equal. Raises Failure.

    ``hash_at`` returns None for a height below those that a node has.
    """

    def differ(height: int) -> bool:
        one, other = (hash_at(ask, height) for ask in asks)
        if None not in (one, other):
            return one != other
        if height == last:
            raise missing(height)
        return False

    return same + 1 + bisect_left(range(same + 1, last), True, key=differ) if differ(last) else None


def missing(height: int) -> Failure:
    """The error for a height that a node should have."""
    return Failure(
        f"#{height} is missing: the chain was reorganised, or the node has started with fast sync after it",
        "try again, or use another node",
    )


def _different(asks: Sequence[Ask], number: int, compare: Compare) -> Finding:
    """Each node has another decision, as in two runs with the same genesis file."""
    decisions = [ask("evmesh_decision", hex(number)) for ask in asks]
    hashes = (decisions[0]["hash"], decisions[1]["hash"])
    for decision in decisions:
        found = _in_blocks(asks, decision, number, compare)
        if found is not None:
            return replace(found, hashes=hashes)
    return Finding(Kind.INPUT, hashes=hashes, decision=number)


def _that_one_lacks(asks: Sequence[Ask], ahead: int, number: int, compare: Compare) -> Finding:
    decision = asks[ahead]("evmesh_decision", hex(number))
    blocks = _blocks(decision)
    block = blocks[0] if blocks else None
    there, refused_by = None if block is None else to_data(block.hash), 1 - ahead
    hashes = (there, None) if ahead == 0 else (None, there)
    found = _in_blocks(asks, decision, number, compare)
    if found is not None:
        return replace(found, hashes=hashes, refused_by=refused_by)
    check = asks[refused_by]("evmesh_checkDecision", decision["raw"])
    kind = Kind.NONE if check["valid"] else Kind.EXECUTION
    return Finding(
        kind,
        None if block is None else block.number,
        hashes,
        refused_by=refused_by,
        refusal="" if check["valid"] else f"{check['reason']} {check['facts']}",
        decision=number,
    )


def _blocks(decision: Json) -> tuple[Block, ...]:
    transactions = decode_block(bytes.fromhex(decision["raw"][2:])).transactions
    return read_content(transactions).blocks if transactions else ()


def _in_blocks(asks: Sequence[Ask], decision: Json, number: int, compare: Compare) -> Finding | None:
    """The first block of a decision that the two execute differently."""
    state = decision["stateBefore"]
    for block in _blocks(decision):
        raw = to_data(block.encode())
        try:
            found = compare([_on(ask, state) for ask in asks], raw, NO_OPERATIONS)
        except Failure:
            if state == decision["stateBefore"]:
                raise
            return None  # only one node has the block before this one
        if found is not None:
            return replace(found, number=block.number, raw_block=raw, operations=NO_OPERATIONS, decision=number)
        state = to_data(block.header.state_root)
    return None


def _on(ask: Ask, state: str) -> Ask:
    """The same node, which begins blocks with this state."""

    def asked(method: str, *parameters: Any) -> Any:
        return ask(method, *parameters, *((state,) if method in _ON_A_STATE else ()))

    return asked
