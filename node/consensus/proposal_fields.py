"""Header fields that consensus prescribes: timestamp, prev_randao, parent_beacon_block_root, withdrawals, slot_number.

Timestamp: it must exceed the parent's by at least a second, but blocks may come faster than that. So a proposer uses
max(parent + 1, its clock), and a voter accepts a *new* block up to max(parent + 1, its clock + drift). Chain time thus
follows the wall clock if blocks take longer than a second; otherwise it advances by one second per block. The clock
does not matter for a block that is proposed again with a polka, because all nodes must agree on its validity.

prev_randao: keccak256("evmesh/prev-randao" ‖ parent hash). The proposer cannot influence it; everybody knows it one
block ahead. parent_beacon_block_root (EIP-4788): the parent hash, or a commitment to the block's consensus body if it
has one, because there is no separate beacon chain. Withdrawals: none. slot_number (EIP-7843): the parent's plus one,
because this consensus has no slots. The proposer chooses coinbase, extra data and gas limit within the header rules.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.consensus.engine import Codec, ConsensusMessage, MalformedMessage
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution.block import transactions_root
from evmesh.node.execution.header import next_slot_number
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import Block, Header

CLOCK_DRIFT_MS_MAX: Final = 10_000
"""How far the timestamp of a new block may be ahead of a voter's clock."""

HEADER_BYTES_MAX: Final = 2048
BLOCK_PARTS_MAX: Final = 4
_RANDAO_DOMAIN: Final = b"evmesh/prev-randao"


def header_hash_of(block: rlp.Data) -> Hash32:
    """The hash of an encoded block's header, computed without decoding the block. Raises RLPError."""
    parts = rlp.split_list(block, BLOCK_PARTS_MAX)
    if not parts or len(parts[0]) > HEADER_BYTES_MAX:
        raise rlp.RLPError("block: no header, or one that is too long")
    return keccak256(bytes(parts[0]))


def has_its_body(block: Block) -> bool:
    """Whether a block has the transactions of its header, and no ommers or withdrawals, which no engine allows.

    Signatures cover the header only. Each block from a peer must pass this check before an engine gets it. Otherwise
    the peer could change the body, and this node would take the real block for invalid.
    """
    header = block.header
    if block.ommers or block.withdrawals != (None if header.withdrawals_root is None else ()):
        return False
    return transactions_root(block) == header.transactions_root


def decode_whole(codec: Codec, payload: bytes) -> ConsensusMessage:
    """Decode a message, and check the body of its block. Raises MalformedMessage."""
    message = codec.decode(payload)
    block: Block | None = getattr(message, "block", None)
    if block is not None and not has_its_body(block):
        raise MalformedMessage("the block's body does not belong to its header")
    return message


def prev_randao(parent_hash: Hash32) -> Hash32:
    """The prev_randao of a child of ``parent_hash``."""
    return keccak256(_RANDAO_DOMAIN + parent_hash)


def next_timestamp(parent: Header, wall_ms: int) -> int:
    """The timestamp (seconds) that an honest proposer uses."""
    return max(parent.timestamp + 1, wall_ms // 1000)


def latest_timestamp(parent: Header, wall_ms: int) -> int:
    """The highest timestamp (seconds) that a voter accepts in a new block."""
    return max(parent.timestamp + 1, (wall_ms + CLOCK_DRIFT_MS_MAX) // 1000)


def prescribed_problem(
    block: Block, parent: Header, beacon_root: Hash32 | None = None
) -> tuple[str, object, object] | None:
    """The first wrong field as (name, value in the header, expected value), or None if all are right.

    ``beacon_root``: the commitment to the consensus body, or None without a body. Headers before Cancun do not have
    this field, so their blocks have no body.
    """
    header = block.header
    parent_hash = parent.hash
    if header.number != parent.number + 1:
        return "number", header.number, parent.number + 1
    if header.parent_hash != parent_hash:
        return "parentHash", header.parent_hash, parent_hash
    if header.timestamp <= parent.timestamp:
        return "timestamp", header.timestamp, f"> {parent.timestamp}"
    expected = prev_randao(parent_hash)
    if header.prev_randao != expected:
        return "prevRandao", header.prev_randao, expected
    root = parent_hash if beacon_root is None else beacon_root
    if header.parent_beacon_block_root != root and (beacon_root or header.parent_beacon_block_root is not None):
        return "parentBeaconBlockRoot", header.parent_beacon_block_root, root
    if block.withdrawals:
        return "withdrawals", len(block.withdrawals), 0
    slot = next_slot_number(parent)
    if header.slot_number not in (None, slot):  # execution knows whether this fork's headers have one
        return "slotNumber", header.slot_number, slot
    return None
