"""Makes the genesis state from an allocation."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field

from evmesh.node.crypto.hashes import EMPTY_KECCAK, EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import Account
from evmesh.node.state.commit import CommitResult
from evmesh.node.state.view import account_key, slot_key
from evmesh.node.trie import compiled
from evmesh.node.trie.batch_update import update
from evmesh.node.trie.sorted_build import build_sorted


@frozen
class GenesisAccount:
    """An account of the allocation. ``balance`` in wei. Slots with value 0 are ignored."""

    balance: int = 0
    nonce: int = 0
    code: bytes = b""
    storage: Mapping[int, int] = field(default_factory=dict)


def state_from_alloc(alloc: Mapping[Address, GenesisAccount]) -> CommitResult:
    """The state with exactly these accounts. Includes empty accounts, as geth does."""
    nodes: dict[Hash32, bytes] = {}
    codes: dict[Hash32, bytes] = {}
    leaves: list[tuple[bytes, bytes]] = []
    for address, entry in alloc.items():
        slots = [(slot_key(slot), rlp.encode_int(value)) for slot, value in entry.storage.items() if value]
        storage_root = _new_trie(slots, nodes) if slots else EMPTY_TRIE_ROOT
        code_hash = EMPTY_KECCAK
        if entry.code:
            code_hash = keccak256(entry.code)
            codes[code_hash] = entry.code
        account = Account(entry.nonce, entry.balance, storage_root, code_hash)
        leaves.append((account_key(address), account.encode()))
    return CommitResult(_new_trie(leaves, nodes), nodes, codes)


def _new_trie(pairs: Iterable[tuple[bytes, bytes]], nodes: dict[Hash32, bytes]) -> Hash32:
    """Add the trie's nodes to ``nodes``, and return its root."""
    if not compiled.functions:
        return build_sorted(sorted(pairs), nodes.__setitem__)  # in Python this is the quicker way
    root, made = update(EMPTY_TRIE_ROOT, lambda node_hash: None, pairs)
    nodes.update(made)
    return root
