"""Writes the JSON text of a dump in anvil's format, part by part.

The whole text can be larger than the rest of the node's memory, and can take longer than a request may.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import count
from typing import Final, NamedTuple

import orjson

from evmesh.node.chain.chain import Chain
from evmesh.node.primitives import rlp
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import U64_MAX, Address, Hash32
from evmesh.node.rpc.dumped_blocks import block_entry, transaction_entries
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Json
from evmesh.node.state.account import EMPTY_ACCOUNT, Account, decode_account
from evmesh.node.state.pinned import PIN, REST_KEY
from evmesh.node.state.view import StateView, account_key, slot_key
from evmesh.node.trie.trie import Trie
from evmesh.node.types.blocks import Header

PART_BYTES: Final = 2**20
OPEN_DUMPS_MAX: Final = 4


class Part(NamedTuple):
    """Up to PART_BYTES of the text. It is ASCII, so it can be cut anywhere."""

    text: bytes
    is_last: bool


class OpenDumps:
    """The dumps that clients have not read to their end, by cursor."""

    def __init__(self) -> None:
        self._dumps: dict[int, Iterator[Part]] = {}
        self._cursors = count(1)

    def keep(self, parts: Iterator[Part]) -> int:
        """Return a new cursor for the remaining parts. Forgets the oldest dump if there are too many."""
        if len(self._dumps) >= OPEN_DUMPS_MAX:
            del self._dumps[min(self._dumps)]
        cursor = next(self._cursors)
        self._dumps[cursor] = parts
        return cursor

    def take(self, cursor: int) -> Iterator[Part]:
        """The remaining parts. A cursor works once: a repeated request must fail, not skip a part. Raises RpcError."""
        if cursor not in self._dumps:
            raise refused("this cursor is unknown, used or too old; start the dump again without one")
        return self._dumps.pop(cursor)


def dump_parts(chain: Chain, head: Header) -> Iterator[Part]:
    """The state after ``head``, and the blocks up to it. Raises RpcError."""
    text = bytearray()
    for piece in _text(chain, head):
        text += piece
        while len(text) > PART_BYTES:
            part = Part(bytes(text[:PART_BYTES]), is_last=False)
            del text[:PART_BYTES]
            yield part
    yield Part(bytes(text), is_last=True)


def _text(chain: Chain, head: Header) -> Iterator[bytes]:
    environment = {
        "number": to_quantity(head.number),
        "beneficiary": to_data(head.coinbase),
        "timestamp": to_quantity(head.timestamp),
        "gas_limit": head.gas_limit,
        "basefee": min(head.base_fee_per_gas or 0, U64_MAX),  # anvil's field has 64 bits; headers have the true fee
        "difficulty": "0x0",
        "prevrandao": to_data(head.prev_randao),
        "blob_excess_gas_and_price": {"excess_blob_gas": head.excess_blob_gas or 0, "blob_gasprice": 1},
    }
    # choose the state and the blocks before the first part, because users can change both during the dump
    accounts = _accounts(chain, chain.view_at(head))
    hashes = _hashes_up_to(chain, head)
    with_transactions: list[Hash32] = []

    def blocks() -> Iterator[Json]:
        for block in filter(None, map(chain.block_by_hash, hashes)):
            if block.transactions:
                with_transactions.append(block.hash)
            yield block_entry(block)

    def transactions() -> Iterator[Json]:
        for block in filter(None, map(chain.block_by_hash, with_transactions)):
            yield from transaction_entries(chain, block)

    yield b'{"block":%b,"accounts":{' % orjson.dumps(environment)
    yield from accounts
    yield b'},"best_block_number":%d,"blocks":[' % head.number
    yield from _items(blocks())
    yield b'],"transactions":['
    yield from _items(transactions())
    yield b'],"historical_states":null}'


def _hashes_up_to(chain: Chain, head: Header) -> list[Hash32]:
    """The hashes of ``head`` and its ancestors, the oldest first.

    Users can revert blocks while the dump waits for its worker, or while it reads. Then ``head`` is no longer
    canonical, and the parent hashes lead back to a block that is.
    """
    reverted: list[Hash32] = []
    header: Header | None = head
    while header is not None:
        if chain.store.written_hash(header.number) == header.hash:
            hashes = [block_hash for _, block_hash in chain.store.canonical_hashes(chain.first_number, header.number)]
            if hashes[-1:] == [header.hash]:
                return hashes + reverted[::-1]
        reverted.append(header.hash)
        header = chain.header_by_hash(header.parent_hash)
    return reverted[::-1]


def _items(entries: Iterable[Json]) -> Iterator[bytes]:
    """The JSON text between the brackets of an array."""
    for index, entry in enumerate(entries):
        yield (b"," if index else b"") + orjson.dumps(entry)


def _accounts(chain: Chain, view: StateView) -> Iterator[bytes]:
    """The JSON text between the braces of ``accounts``. Slot by slot, because one contract can have millions."""
    nodes = chain.nodes_of(view.root)
    genesis_slots = {slot_key(slot): slot for account in chain.genesis.alloc.values() for slot in account.storage}

    def slots(address: Address, root: Hash32) -> Iterator[tuple[int, int]]:
        """Also those of the genesis block that are now zero, because a dump is loaded on top of that block."""
        missing = dict.fromkeys(chain.genesis.alloc[address].storage if address in chain.genesis.alloc else ())
        for key, value in Trie(root, nodes).items():
            if key == REST_KEY:  # it only links the changes to another chain's state
                continue
            slot = genesis_slots.get(Hash32(key))
            if slot is None:
                slot = int.from_bytes(chain.store.node(key) or b"", "big")
            missing.pop(slot, None)
            yield slot, rlp.as_int(rlp.decode(value), "storage value")
        yield from ((slot, 0) for slot in missing)

    for index, (address, account) in enumerate(_dumped_accounts(chain, Trie(view.root, nodes))):
        yield (b"," if index else b"") + orjson.dumps(to_data(address))
        yield b':{"nonce":%d,"balance":"0x%x",' % (account.nonce, account.balance)
        yield b'"code":%b,"storage":{' % orjson.dumps(to_data(view.code(account.code_hash)))
        for position, entry in enumerate(slots(address, account.storage_root)):
            yield (b"," if position else b"") + b'"0x%064x":"0x%064x"' % entry
        yield b"}}"


def _dumped_accounts(chain: Chain, state: Trie) -> Iterator[tuple[Address, Account]]:
    """The accounts of a state, and as empty ones those of the genesis block that are gone. Raises RpcError.

    On another chain's state these are the changes, without PIN: the network that loads them has its own.
    """
    missing = {account_key(address): address for address in chain.genesis.alloc}
    for key, encoded in state.items():
        address = missing.pop(Hash32(key), None) or chain.store.node(key)
        if address is None or len(address) != 20:
            raise refused(f"the address of the account with key {to_data(key)} is not known")
        if address != PIN or chain.pinned is None:
            yield Address(address), decode_account(encoded)
    if chain.pinned is None:  # there, an account without a leaf is as in the pinned block
        yield from ((address, EMPTY_ACCOUNT) for address in missing.values())
