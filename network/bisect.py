"""Finds where two nodes start to differ: the first block, then its transaction and instruction, and the changed state.

    heads ─▶ the first height with different hashes, or the block after the head of the node that has stopped,
             or if the heads are equal, the proposals that a node has refused (debug_getBadBlocks)
          ─▶ execute that block on both (evmesh_replayBlock): the first transaction with different results
          ─▶ its steps on both (bisect_steps.py): the first instruction with a different effect
          ─▶ the accounts and slots that differ after it

Both nodes must have the parent of the block. All requests use JSON-RPC and change nothing. Clients of others lack these
methods; bisect_client.py compares with what they have.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import Any, Final

from evmesh.network.bisect_client import CHANGES, NO_OPERATIONS, compare_with_client, is_evmesh
from evmesh.network.bisect_decisions import find_in_decisions, first_different, missing
from evmesh.network.bisect_steps import find_step
from evmesh.network.failures import Failure
from evmesh.network.findings import Ask, Change, Finding, Json, Kind, differences, skip_if_refused, state_changes
from evmesh.node.types.blocks import HEADER_FIELDS, decode_block

_RESULTS: Final = ("error", "status", "gasUsed", "logs", "stateRoot")
_INPUTS: Final = (
    "parentHash", "timestamp", "transactionsRoot", "gasLimit", "baseFeePerGas", "mixHash", "parentBeaconBlockRoot",
    "extraData", "miner",
)  # fmt: skip
"""The fields that the proposer or consensus chooses. All others follow from them."""
_HEADER: Final = (*_INPUTS, *(field.json for field in HEADER_FIELDS.values() if field.json not in _INPUTS))


def find_difference(first: Ask, second: Ask) -> Finding:
    """Compare two nodes of a network. Raises Failure if that is not possible."""
    asks = (first, second)
    statuses = [_status(ask) for ask in asks]
    if statuses[0]["genesisHash"] != statuses[1]["genesisHash"]:
        raise Failure("the two nodes belong to different networks: their genesis blocks differ")
    if all(status.get("decided") for status in statuses):
        found = find_in_decisions(asks, statuses, compare_block)
    else:
        found = _in_chains(asks, max(int(status.get("firstBlock", "0x0"), 16) for status in statuses))
    if found.kind is Kind.NONE and found.refused_by is None and all(map(is_evmesh, asks)):
        return _in_proposals(asks, found)
    return found


def _status(ask: Ask) -> Json:
    """The result of evmesh_status. For another client, only the fields about its first block.

    Nodes of evmesh are not asked for ``earliest``: on another chain's state they would fetch that chain's block 0.
    """
    try:
        status: Json = ask("evmesh_status")
    except Failure:
        block = ask("eth_getBlockByNumber", "earliest", False)
        if block is None:
            raise missing(0) from None
        return {"genesisHash": block["hash"], "firstBlock": block["number"]}
    return status


def _in_chains(asks: Sequence[Ask], first_number: int) -> Finding:
    heads = [int(ask("eth_blockNumber"), 16) for ask in asks]
    common = min(heads)
    parted = first_different(asks, first_number, common, _hash)
    if parted is not None:
        return _different_blocks(asks, parted)
    if heads[0] == heads[1]:
        return Finding(Kind.NONE, common, (_hash(asks[0], common),) * 2)
    ahead = heads.index(max(heads))
    return _block_that_one_lacks(asks, ahead, common + 1)


def _in_proposals(asks: Sequence[Ask], same: Finding) -> Finding:
    """Compare the blocks that either node has refused after their common head. Without a quorum no chain has them."""
    unseen: list[str] = []
    for refused_by, ask in enumerate(asks):
        for bad in ask("debug_getBadBlocks"):
            if bad["block"]["parentHash"] != same.hashes[0]:
                continue
            found = None
            with skip_if_refused(f"the refused proposal {bad['hash']}", unseen):  # a lying node can propose anything
                found = compare_block(asks, bad["rlp"], bad["operations"])
            if found is not None:
                return replace(
                    found,
                    number=int(bad["block"]["number"], 16),
                    hashes=(bad["hash"], None) if refused_by else (None, bad["hash"]),
                    refused_by=refused_by,
                    raw_block=bad["rlp"],
                    operations=bad["operations"],
                    decision=same.decision,
                    is_proposal=True,
                )
    return replace(same, unseen=tuple(unseen))


def _hash(ask: Ask, number: int) -> str | None:
    block = ask("eth_getBlockByNumber", hex(number), False)
    return None if block is None else str(block["hash"])


def _different_blocks(asks: Sequence[Ask], number: int) -> Finding:
    blocks = [ask("eth_getBlockByNumber", hex(number), False) for ask in asks]
    header = differences(blocks[0], blocks[1], _HEADER)
    hashes = (blocks[0]["hash"], blocks[1]["hash"])
    raw = [_raw(ask, number) for ask in asks]
    # both blocks may be valid, so look for one that the nodes execute differently; clients show more of their own
    for _, block in sorted(zip(map(is_evmesh, asks), raw, strict=True), key=lambda pair: pair[0]):
        found = compare_block(asks, *block)
        if found is not None:
            raw_block, operations = block
            return replace(
                found, number=number, hashes=hashes, header=header, raw_block=raw_block, operations=operations
            )
    kind = (
        Kind.INPUT
        if {"transactionsRoot", "parentHash", "timestamp", "miner", "extraData"} & set(header)
        else Kind.HASHING
    )
    return Finding(kind, number, hashes, header=header, raw_block=raw[0][0], operations=raw[0][1])


def _raw(ask: Ask, number: int) -> tuple[str, str]:
    """A block, and the state changes that consensus prescribed for it."""
    operations = ask("evmesh_blockOperations", hex(number)) if is_evmesh(ask) else NO_OPERATIONS
    return ask("debug_getRawBlock", hex(number)), operations


def _block_that_one_lacks(asks: Sequence[Ask], ahead: int, number: int) -> Finding:
    block = asks[ahead]("eth_getBlockByNumber", hex(number), False)
    raw, operations = _raw(asks[ahead], number)
    hashes = (block["hash"], None) if ahead == 0 else (None, block["hash"])
    found = compare_block(asks, raw, operations)
    if found is None:
        return Finding(Kind.NONE, number, hashes, refused_by=1 - ahead, raw_block=raw, operations=operations)
    return replace(found, number=number, hashes=hashes, refused_by=1 - ahead, raw_block=raw, operations=operations)


def compare_block(asks: Sequence[Ask], raw: str, operations: str) -> Finding | None:
    """Compare how two nodes execute a block on the same state. None if the results are equal. Raises Failure.

    ``operations``: the state changes that consensus prescribed, as from evmesh_blockOperations.
    """
    if not all(map(is_evmesh, asks)):
        return compare_with_client(asks, raw)
    found = _from_access_lists(asks, raw, operations)
    if found is not None:
        return found
    runs = [ask("evmesh_replayBlock", raw, operations) for ask in asks]
    if runs[0]["rules"] != runs[1]["rules"]:
        return Finding(Kind.RULES, results={"rules": (runs[0]["rules"], runs[1]["rules"])})
    for name in ("parentStateRoot", "stateRootBefore"):
        if runs[0][name] != runs[1][name]:
            return Finding(Kind.EXECUTION, results={name: (runs[0][name], runs[1][name])})
    for index, (first, second) in enumerate(zip_longest(*(run["transactions"] for run in runs), fillvalue={})):
        results = differences(first, second, _RESULTS)
        if results:
            return _in_transaction(asks, (raw, operations), index, first.get("hash") or second.get("hash"), results)
    return None


def _from_access_lists(asks: Sequence[Ask], raw: str, operations: str) -> Finding | None:
    """The first change in which the block access lists (EIP-7928) of the two differ.

    None for a block without a list, and if the lists are equal: gas and logs may still differ.
    """
    lists = []
    for ask in asks:
        try:
            answer = ask("evmesh_computeAccessList", raw, operations)
        except Failure:  # a version without this method
            answer = None
        if answer is None:
            return None
        lists.append(_changes_by_index(answer))
    first, second = lists
    indexes = [index for index in sorted({*first, *second}) if first.get(index) != second.get(index)]
    if not indexes:
        return None
    index = indexes[0]
    one, other = first.get(index, {}), second.get(index, {})
    changes = tuple(
        Change(account, what, (one.get((account, what)), other.get((account, what))))
        for account, what in sorted({*one, *other})
        if one.get((account, what)) != other.get((account, what))
    )
    transactions = decode_block(bytes.fromhex(raw[2:])).transactions
    if not 1 <= index <= len(transactions):  # system calls, withdrawals, requests
        return Finding(Kind.EXECUTION, changes=changes)
    at = index - 1
    return _in_transaction(asks, (raw, operations), at, "0x" + transactions[at].hash.hex(), {}, changes)


def _changes_by_index(access_list: Sequence[Json]) -> dict[int, dict[tuple[str, str], str]]:
    """For each index of a block access list the values that it leaves, by account and part."""
    found: dict[int, dict[tuple[str, str], str]] = {}
    for entry in access_list:
        parts = [("balance", entry["balanceChanges"]), ("nonce", entry["nonceChanges"]), ("code", entry["codeChanges"])]
        parts += [(f"slot {slot['key']}", slot["changes"]) for slot in entry["storageChanges"]]
        for what, changes in parts:
            for change in changes:
                value = change["code" if what == "code" else "value"]
                found.setdefault(int(change["index"], 16), {})[entry["address"], what] = value
    return found


def _in_transaction(
    asks: Sequence[Ask],
    block: tuple[str, str],
    index: int,
    transaction_hash: str | None,
    results: Mapping[str, tuple[Any, Any]],
    changes: tuple[Change, ...] = (),
) -> Finding:
    """Trace the transaction on both. ``changes``: how their states differ after it, if that is known."""
    found = Finding(Kind.EXECUTION, transaction=index, transaction_hash=transaction_hash, results=results)
    if "error" in results:
        return found
    raw, operations = block

    def trace(options: Json) -> list[Any]:
        return [ask("evmesh_traceInBlock", raw, hex(index), options, operations) for ask in asks]

    step = None
    unseen: list[str] = []
    with skip_if_refused("the instruction", unseen):
        step = find_step(trace, results.get("logs"))
    with skip_if_refused("the changed state", unseen):
        changes = changes or state_changes(*(each["post"] for each in trace(CHANGES)))
    only_the_root = set(results) == {"stateRoot"} and not changes and step is None and not unseen
    kind = Kind.HASHING if only_the_root else Kind.EXECUTION
    return replace(found, kind=kind, step=step, changes=changes, unseen=tuple(unseen))
