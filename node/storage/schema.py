"""All key prefixes of the database. Only this module makes keys.

| prefix | key | value |
|---|---|---|
| n | keccak256(node) | RLP of a trie node (state, storage) |
| c | code hash | contract code |
| h | block hash | RLP of the header |
| b | block hash | RLP of the body (transactions, ommers, withdrawals) |
| r | block hash | receipts: RLP list of consensus encodings |
| f | block hash | the senders of its transactions, 20 bytes each; where it is missing, they are recovered |
| p | block hash | offsets of its transactions and receipts (chain/excerpts.py); may be missing |
| l | block hash | bloom filters of the section of blocks that ends with this one (chain/blooms.py); may be missing |
| a | block hash | RLP of the block access list (EIP-7928) |
| s | block hash | seal: the proof that consensus decided the block (certificate) |
| o | block hash | state changes that consensus prescribed for the block |
| u | number, 8 bytes ‖ block hash | empty: the block was stored before it was final |
| N | number, 8 bytes | canonical block hash |
| t | transaction hash | canonical block hash ‖ index, 4 bytes; may be missing for the blocks of the backlog |
| B | block hash | development: state and header fields with which the next block starts, if users have changed them |
| L | number, 8 bytes | development: a decision, with its seal and the position after it |
| O | order id | development: empty: a decision has executed the order; missing for decisions of earlier versions |
| S | number, 8 bytes | development: the position at a snapshot |
| m | mark name | head, safe, finalized, genesis: block hash; schema version; state-from, blocks-from: lowest height |
| w | sequence, 8 bytes | consensus log record |
| e | sequence, 8 bytes | evidence against a validator |

The mark "backlog" has the hashes of the canonical blocks whose transactions are not all in table t yet.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Final

SCHEMA_VERSION: Final = 1
VERSION_WITH_BACKLOG: Final = 2
"""The version while table t has a backlog, so that releases that would miss these transactions refuse the database."""

NODE: Final = b"n"
CODE: Final = b"c"
HEADER: Final = b"h"
BODY: Final = b"b"
RECEIPTS: Final = b"r"
SENDERS: Final = b"f"
OFFSETS: Final = b"p"
BLOOMS: Final = b"l"
ACCESS_LIST: Final = b"a"
SEAL: Final = b"s"
OPERATIONS: Final = b"o"
UNFINALIZED: Final = b"u"
CANONICAL: Final = b"N"
TRANSACTION: Final = b"t"
GROUND: Final = b"B"
DECISION: Final = b"L"
ORDER: Final = b"O"
SNAPSHOT: Final = b"S"
MARK: Final = b"m"
CONSENSUS_LOG: Final = b"w"
EVIDENCE: Final = b"e"


def _by_hash(prefix: bytes) -> Callable[[bytes], bytes]:
    return prefix.__add__  # quicker than a function in Python


def _by_number(prefix: bytes) -> Callable[[int], bytes]:
    return lambda number: prefix + number.to_bytes(8, "big")


trie_node, code = _by_hash(NODE), _by_hash(CODE)
header, body, receipts, access_list = _by_hash(HEADER), _by_hash(BODY), _by_hash(RECEIPTS), _by_hash(ACCESS_LIST)
seal, operations, ground, senders = _by_hash(SEAL), _by_hash(OPERATIONS), _by_hash(GROUND), _by_hash(SENDERS)
transaction, offsets, blooms, order = _by_hash(TRANSACTION), _by_hash(OFFSETS), _by_hash(BLOOMS), _by_hash(ORDER)
canonical, decision, snapshot = _by_number(CANONICAL), _by_number(DECISION), _by_number(SNAPSHOT)
consensus_log, evidence = _by_number(CONSENSUS_LOG), _by_number(EVIDENCE)
"""Functions that make the keys in the table above."""


def unfinalized(number: int, block_hash: bytes) -> bytes:
    """Key of the entry for a block that was stored before it was final. Sorted by block number."""
    return UNFINALIZED + number.to_bytes(8, "big") + block_hash


@cache
def mark(name: str) -> bytes:
    """Key of a named mark."""
    return MARK + name.encode()
