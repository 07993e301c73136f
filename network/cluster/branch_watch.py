"""Finds where the chains of nodes separate, and records which blocks each node replaces when they join again.

A node forgets a branch when finality rejects it, so all blocks that are not final are read while they are canonical.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Any, Final

from evmesh.network.client import NodeClient, RpcError, ask_all
from evmesh.network.failures import Failure
from evmesh.node.primitives.frozen import frozen

MARKS_MAX: Final = 1024
"""The maximum number of blocks in one answer of a node."""
BATCH: Final = 50


@frozen
class Result:
    """A transaction in one block, with its result."""

    hash: str
    sender: str
    nonce: int
    block: int
    succeeded: bool
    gas_used: int
    contract: str | None
    logs: tuple[tuple[str, tuple[str, ...], str], ...]
    """Address, topics, data."""


class BranchWatch:
    """The chains of several nodes above their last common block."""

    def __init__(self, clients: Sequence[NodeClient], fork: int) -> None:
        self.clients = clients
        self.fork = fork
        self.results: dict[str, tuple[Result, ...]] = {}
        """The results by block, for each block that ``look`` found on a node before it was final anywhere."""
        self._now: dict[str, dict[int, str]] = {client.name: {} for client in clients}
        self._left: dict[str, dict[int, str]] = {client.name: {} for client in clients}

    def look(self) -> None:
        """Read the chains of all nodes up to their heads. Nodes that do not answer are unchanged."""
        answers = ask_all(self.clients, lambda client: (client.block_number("finalized"), self._chain(client)))
        chosen: dict[str, list[str]] = {}
        new: dict[str, None] = {}
        heard = [(one, answer) for one, answer in zip(self.clients, answers, strict=True) if isinstance(answer, tuple)]
        final = {block for _, (finalized, chain) in heard for number, block in chain.items() if number <= finalized}
        for client, (_, chain) in heard:
            before = self._now[client.name]
            replaced = {number: block for number, block in before.items() if chain.get(number, block) != block}
            if replaced and not self._left[client.name]:
                # all later blocks are replaced, too, even if the new chain is shorter
                self._left[client.name] = {number: block for number, block in before.items() if number >= min(replaced)}
            self._now[client.name] = chain
            for block in chain.values():
                if block not in final and block not in self.results and block not in new:
                    new[block] = None
                    chosen.setdefault(client.name, []).append(block)
        for results in ask_all(self.clients, lambda client: _results(client, chosen.get(client.name, ()))):
            if isinstance(results, dict):
                self.results |= results

    def on_one_branch(self) -> bool:
        """Whether the last ``look`` found only one block directly above the fork. A fast-synced node may lack it."""
        first = self.fork + 1
        return len({chain[first] for chain in self._now.values() if first in chain}) <= 1

    def length(self, name: str) -> int:
        """How many blocks above the fork the last ``look`` found on a node."""
        return len(self._now.get(name, ()))

    def left(self, name: str) -> dict[int, str]:
        """The blocks that a node has replaced, by number."""
        now = self._now[name]
        return {number: block for number, block in sorted(self._left[name].items()) if now.get(number) != block}

    def present(self, name: str) -> dict[str, Result]:
        """Results by transaction hash, from the blocks of a node's present chain that ``look`` has read."""
        return {result.hash: result for block in self._now[name].values() for result in self.results.get(block, ())}

    def _chain(self, client: NodeClient) -> dict[int, str]:
        known = self._now[client.name]
        head = client.block("latest")
        number = int(head["number"], 16)
        if known.get(number) == head["hash"]:
            return {height: known[height] for height in known if height <= number}
        if known.get(number - 1) == head["parentHash"]:
            return {**{height: known[height] for height in known if height < number}, number: str(head["hash"])}
        return hashes(client, self.fork + 1, number)


def hashes(client: NodeClient, first: int, last: int) -> dict[int, str]:
    """The hashes of a node's canonical blocks, by number."""
    found = {}
    for start in range(first, last + 1, MARKS_MAX):
        for mark in client.call("evmesh_stateRoots", hex(start), hex(min(last, start + MARKS_MAX - 1))):
            found[int(mark["number"], 16)] = str(mark["hash"])
    return found


def fork_of(clients: Sequence[NodeClient]) -> int | None:
    """The last height with the same block on all nodes that answer, or None if their chains do not differ above it."""
    heads = ask_all(clients, lambda client: client.block_number())
    heard = [(head, client) for head, client in zip(heads, clients, strict=True) if isinstance(head, int)]
    if not heard:
        return None
    highest, tallest = max(heard, key=lambda item: item[0])
    forks = [
        _last_common(tallest, client, min(highest, head)) for head, client in heard if client is not tallest and head
    ]
    return min((fork for fork in forks if fork is not None), default=None)


def _last_common(first: NodeClient, second: NodeClient, shared: int) -> int | None:
    """The last common height of two nodes, by binary search. None if their chains do not differ."""

    def differ(number: int) -> bool:
        one, other = _hash_at(first, number), _hash_at(second, number)
        return None not in (one, other) and one != other

    return bisect_left(range(1, shared), True, key=differ) if differ(shared) else None


def _hash_at(client: NodeClient, number: int) -> str | None:
    """None for a block before the node's first one, or one that fast sync has left out. These are final.

    eth_getBlockByNumber would fetch older blocks from the chain whose state the network starts from.
    """
    try:
        return hashes(client, number, number).get(number)
    except RpcError:  # a reorganisation has just shortened the chain
        return None


def _results(client: NodeClient, blocks: Sequence[str]) -> dict[str, tuple[Result, ...]]:
    found: dict[str, tuple[Result, ...]] = {}
    for start in range(0, len(blocks), BATCH):
        part = blocks[start : start + BATCH]
        counts = client.batch_outcomes([("eth_getBlockTransactionCountByHash", [block_hash]) for block_hash in part])
        found |= dict.fromkeys(part, ())
        for block_hash, count in zip(part, counts, strict=True):
            if isinstance(count, str) and int(count, 16):
                found[block_hash] = _results_of_block(client, block_hash)
    return found


def _results_of_block(client: NodeClient, block_hash: str) -> tuple[Result, ...]:
    """Request one block at a time, because the answer for a single full block has several megabytes."""
    body, receipts = client.batch_outcomes(
        [("eth_getBlockByHash", [block_hash, True]), ("eth_getBlockReceipts", [block_hash])]
    )
    if not isinstance(body, dict) or not isinstance(receipts, list):
        return ()
    pairs = zip(body["transactions"], receipts, strict=True)
    return tuple(result_of(transaction, receipt) for transaction, receipt in pairs)


def result_of(transaction: dict[str, Any], receipt: dict[str, Any]) -> Result:
    """The result in a receipt, without values that depend on the block."""
    return Result(
        str(transaction["hash"]),
        str(transaction["from"]),
        int(transaction["nonce"], 16),
        int(receipt["blockNumber"], 16),
        int(receipt.get("status") or "0x1", 16) == 1,
        int(receipt["gasUsed"], 16),
        receipt.get("contractAddress"),
        tuple((log["address"], tuple(log["topics"]), log["data"]) for log in receipt["logs"]),
    )


def watch(clients: Sequence[NodeClient]) -> BranchWatch | None:
    """Watch the nodes that answer from their last common block on. None if their chains do not differ."""
    fork = fork_of(clients)
    if fork is None:
        return None
    heard = [
        client
        for client, head in zip(clients, ask_all(clients, lambda client: client.block_number()), strict=True)
        if not isinstance(head, Failure)
    ]
    found = BranchWatch(heard, fork)
    found.look()
    return found
