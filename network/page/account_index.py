"""An index of the transactions of each account in the whole chain.

The account is sender, receiver or created contract, or the transaction moves tokens from or to it, or ether by an inner
call. The fees that a block's proposer gets do not count.

    blocks    number -> hash            to find blocks that a reorganisation has replaced, and remove their entries
    touched   place in the chain -> address, sorted, and the same by address
    moved     the same for transfers of tokens and of ether inside; a transaction can have any number of them

It is in a file next to the page's log, so that a long chain does not fill the memory. All data comes from the nodes. If
the file is damaged or belongs to another chain, it is made again.
"""

from __future__ import annotations

import sqlite3
import threading
import time
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

from evmesh.network.client import NodeClient
from evmesh.network.cluster.capacity import TRANSFER_GAS
from evmesh.network.failures import Failure
from evmesh.network.page.portions import portion
from evmesh.network.page.token_moves import WANTED, parties
from evmesh.node.evm.addresses import create_address
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.scalars import Address

BLOCKS_PER_CALL: Final = 64
_PLACE_BITS: Final = 24
_SCHEMA: Final = """
    CREATE TABLE IF NOT EXISTS blocks (number INTEGER PRIMARY KEY, hash BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS touched (place INTEGER PRIMARY KEY, address BLOB NOT NULL);
    CREATE INDEX IF NOT EXISTS by_address ON touched (address);
    CREATE TABLE IF NOT EXISTS moved (place INTEGER, address BLOB, PRIMARY KEY (place, address)) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS moved_by_address ON moved (address, place);
"""
_FORMAT: Final = 2
"""A file that holds less is built again."""
_TABLES: Final = ("blocks", "touched", "moved")
_START_AGAIN: Final = (
    "".join(f"DROP TABLE IF EXISTS {table}; " for table in _TABLES) + f"PRAGMA user_version = {_FORMAT};"
)
_PLACES: Final = """
    WITH own AS (SELECT place FROM touched WHERE address = :who AND place < :before ORDER BY place DESC LIMIT :most),
        tokens AS (SELECT place FROM moved WHERE address = :who AND place < :before ORDER BY place DESC LIMIT :most)
    SELECT DISTINCT place & -2 AS at, hash FROM (SELECT * FROM own UNION SELECT * FROM tokens)
        JOIN blocks ON number = place >> :bits ORDER BY at DESC LIMIT :most
"""


class Place(NamedTuple):
    """The position of a transaction. ``mark``: all older ones have lower marks."""

    mark: int
    block_hash: str
    position: int


class AccountIndex:
    """The index of one network, for the chain of the node that was read last. Several threads can use it."""

    def __init__(self, path: Path, first: int = 0) -> None:
        """``first``: the network's first block."""
        self._path = path
        self._first = first
        self._lock = threading.Lock()
        self._database: sqlite3.Connection | None = None

    def close(self) -> None:
        """Close the file."""
        with self._lock:
            self._close()

    def follow(self, client: NodeClient, seconds: float) -> bool:
        """Read further blocks of the node's chain for at most this time. False if the node has no answer.

        Raises Failure.
        """
        with self._opened() as database:
            return self._follow(database, client, seconds)

    def places(
        self, client: NodeClient, address: bytes, before: int | None, most: int, seconds: float
    ) -> tuple[list[Place], int]:
        """The last transactions of an account in a node's chain, newest first, and the last block number in the index.

        ``before``: the mark of the oldest transaction that the caller has. Raises Failure.
        """
        with self._opened() as database:
            self._follow(database, client, seconds)
            last = 2**63 - 1 if before is None else before
            found = database.execute(_PLACES, {"bits": _PLACE_BITS, "who": address, "before": last, "most": most})
            places = [Place(mark, "0x" + block.hex(), (mark % (1 << _PLACE_BITS)) >> 1) for mark, block in found]
            return places, _tip(database, self._first)[0]

    # ---- the file

    @contextmanager
    def _opened(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            try:
                if self._database is None:
                    self._database = sqlite3.connect(self._path, check_same_thread=False)
                    _prepare(self._database)
                with self._database:  # one database transaction
                    yield self._database
            except sqlite3.Error as error:
                self._close()
                self._path.unlink(missing_ok=True)
                raise Failure(f"the index of accounts has to be built again: {error}", "ask again") from None

    def _close(self) -> None:
        if self._database is not None:
            self._database.close()
            self._database = None

    # ---- the chain

    def _follow(self, database: sqlite3.Connection, client: NodeClient, seconds: float) -> bool:
        until = time.monotonic() + seconds
        head = client.block_number()
        if self._first:  # at once, because all blocks below may be those of another chain
            self._follow_first(database, client)
        tip = _tip(database, self._first)[0]
        common = _common(database, client, min(head, tip))
        if common < tip:
            for table in ("touched", "moved"):
                database.execute(f"DELETE FROM {table} WHERE place >= ?", (common + 1 << _PLACE_BITS,))
            database.execute("DELETE FROM blocks WHERE number > ?", (common,))
        while _tip(database, self._first)[0] < head:
            if not self._read_on(database, client, head) and not self._follow_first(database, client):
                return False
            database.commit()
            if time.monotonic() > until:
                break
        return True

    def _follow_first(self, database: sqlite3.Connection, client: NodeClient) -> bool:
        """Empty the index if anvil_reset or anvil_loadState has moved the first block. Returns whether it has."""
        before, self._first = self._first, int(client.call("evmesh_status")["firstBlock"], 16)
        if self._first != before:
            for table in _TABLES:
                database.execute(f"DELETE FROM {table}")
        return self._first != before

    def _read_on(self, database: sqlite3.Connection, client: NodeClient, head: int) -> bool:
        """Add the next blocks. False if the node does not have them, or if its chain has changed meanwhile."""
        tip, parent = _tip(database, self._first)
        numbers = portion(client, range(tip + 1, min(head, tip + BLOCKS_PER_CALL) + 1))
        calls: list[tuple[str, list[Any]]] = [("eth_getBlockByNumber", [hex(number), True]) for number in numbers]
        calls += [("eth_getLogs", [{**WANTED, "fromBlock": hex(number), "toBlock": hex(number)}]) for number in numbers]
        answers = client.batch_outcomes(calls)
        inner = _moved_by_inner_calls(client, answers[: len(numbers)])
        taken = False
        for number, block, logs in zip(numbers, answers, answers[len(numbers) :], strict=False):
            if not isinstance(block, dict) or (parent and from_data(block["parentHash"]) != parent):
                break  # also if the node ended the batch early because it was too large
            parent = from_data(block["hash"])
            database.execute("INSERT INTO blocks VALUES (?, ?)", (number, parent))
            database.executemany("INSERT INTO touched VALUES (?, ?)", _touched(number, block["transactions"]))
            moved = [*_moved(number, block["hash"], logs)] if isinstance(logs, list) else []  # an error if too many
            database.executemany("INSERT OR IGNORE INTO moved VALUES (?, ?)", [*moved, *inner.get(number, ())])
            taken = True
        return taken


def _touched(number: int, transactions: list[Mapping[str, Any]]) -> Iterator[tuple[int, bytes]]:
    """Yield (place, address) for all addresses in a block's transactions. Each transaction has two places."""
    for index, transaction in enumerate(transactions):
        place = (number << _PLACE_BITS) + (index << 1)
        sender = from_data(transaction["from"])
        other = (
            from_data(transaction["to"])
            if transaction.get("to")
            else create_address(Address(sender), int(transaction["nonce"], 16))
        )
        yield place, sender
        if other != sender:
            yield place + 1, bytes(other)


def _moved(number: int, block_hash: str, logs: list[Mapping[str, Any]]) -> Iterator[tuple[int, bytes]]:
    """Yield (place, address) for each sender and recipient of tokens in a block."""
    for log in logs:
        if log["blockHash"] == block_hash:
            for account in parties(log) or ():
                yield (number << _PLACE_BITS) + (int(log["transactionIndex"], 16) << 1), account


def _moved_by_inner_calls(client: NodeClient, blocks: Sequence[Any]) -> dict[int, list[tuple[int, bytes]]]:
    """For each block number, (place, address) of all accounts whose ether an inner call has changed."""
    calling = [  # transactions that need no more gas call no contract
        block
        for block in blocks
        if isinstance(block, dict) and int(block["gasUsed"], 16) > TRANSFER_GAS * len(block["transactions"])
    ]
    answers = client.batch_outcomes([("evmesh_balanceChanges", [block["hash"]]) for block in calling])
    found = {}
    for block, answer in zip(calling, answers, strict=False):
        number, proposer = int(block["number"], 16), from_data(block["miner"])
        if isinstance(answer, list):  # an error if the node has removed the state
            found[number] = [
                ((number << _PLACE_BITS) + (index << 1), account)
                for index, changed in enumerate(answer)
                for account in map(from_data, changed)
                if account != proposer
            ]
    return found


def _prepare(database: sqlite3.Connection) -> None:
    """Create the tables, or empty those of an earlier format. Raises sqlite3.Error."""
    database.execute("PRAGMA synchronous = OFF")  # after a power cut it may be built again
    if database.execute("PRAGMA user_version").fetchone() != (_FORMAT,):
        database.executescript(_START_AGAIN)
    database.executescript(_SCHEMA)


def _tip(database: sqlite3.Connection, first: int) -> tuple[int, bytes]:
    """The number and hash of the last block in the index; the number before ``first`` if there is none."""
    found = database.execute("SELECT number, hash FROM blocks ORDER BY number DESC LIMIT 1").fetchone()
    return (int(found[0]), bytes(found[1])) if found else (first - 1, b"")


def _common(database: sqlite3.Connection, client: NodeClient, top: int) -> int:
    """The highest number up to ``top`` for which node and index have the same block; -1 for none."""

    def same(number: int) -> bool:
        block = client.call("eth_getBlockByNumber", hex(number), False)
        known = database.execute("SELECT hash FROM blocks WHERE number = ?", (number,)).fetchone()
        # a node with fast sync does not have old blocks, so they do not count as different
        return not isinstance(block, dict) or (known is not None and from_data(block["hash"]) == known[0])

    if top < 0 or same(top):
        return top
    return bisect_left(range(top), True, key=lambda number: not same(number)) - 1
