"""Reads the state at one root."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, Protocol

from evmesh.node.crypto.hashes import EMPTY_KECCAK, EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import Account, decode_account
from evmesh.node.trie.compiled import KEY_BYTES
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.trie.nodes import MalformedNode, MissingNode, NodeSource
from evmesh.node.trie.trie import Trie


class StateView(Protocol):
    """Reads accounts, code and storage at one state root. Threads can share it."""

    @property
    def root(self) -> Hash32:
        """The state root of this view."""
        ...

    def account(self, address: Address) -> Account | None:
        """The account, or None."""
        ...

    def code(self, code_hash: Hash32) -> bytes:
        """The code; empty for the hash of no code. Raises KeyError if it is missing, which means a corrupt database."""
        ...

    def slot(self, address: Address, slot: int) -> int:
        """The value of a storage slot, 0 if it is not set."""
        ...


class EmptyView:
    """The state without accounts, on which a genesis is built."""

    @property
    def root(self) -> Hash32:
        """The root of an empty trie."""
        return EMPTY_TRIE_ROOT

    def account(self, address: Address) -> Account | None:
        """Always None."""
        return None

    def code(self, code_hash: Hash32) -> bytes:
        """Empty for the hash of no code, KeyError for all others."""
        if code_hash != EMPTY_KECCAK:
            raise KeyError(f"no code with hash 0x{code_hash.hex()}")
        return b""

    def slot(self, address: Address, slot: int) -> int:
        """Always 0."""
        return 0


def account_key(address: Address) -> Hash32:
    """The key of an account in the state trie. It is a hash, so that nobody can choose keys that make the trie deep."""
    return keccak256(address)


def slot_key(slot: int) -> Hash32:
    """The key of a slot in a storage trie."""
    return keccak256(slot.to_bytes(32, "big"))


def is_state_root(root: Hash32, nodes: NodeSource) -> bool:
    """Whether ``root`` is that of a stored state with accounts, and not the hash of another entry among the nodes.

    Check a root from outside before you read at it, because compiled code takes each entry for a valid node. Only from
    the root of a state does a whole key lead to an account.
    """
    try:
        key, value = next(Trie(root, nodes).items(), (b"", b""))
        decode_account(value)
    except (MissingNode, MalformedNode, rlp.RLPError):
        return False
    return len(key) == KEY_BYTES


class TrieView:
    """Reads the state at ``root`` from the trie. Threads can share it.

    ``nodes`` returns the RLP of a node for its hash. A shared NodeCache keeps nodes and results for other views.
    ``codes`` returns the code for its hash. Reads raise MissingNode if the state at this root is pruned.
    """

    __slots__ = ("_accounts", "_codes", "_nodes", "_root", "_trie")

    def __init__(self, root: Hash32, nodes: NodeSource, codes: Callable[[bytes], bytes | None]) -> None:
        self._root = root
        self._nodes = nodes if isinstance(nodes, NodeCache) else NodeCache(nodes)
        self._codes = codes
        self._trie = Trie(root, self._nodes)
        self._accounts: dict[Address, Account | Literal[False]] = self._nodes.known.at(root)

    @property
    def root(self) -> Hash32:
        """The state root of this view."""
        return self._root

    def account(self, address: Address) -> Account | None:
        """The account, or None."""
        known = self._accounts.get(address)
        if known is None:
            encoded = self._trie.get(account_key(address))
            known = False if encoded is None else decode_account(encoded)
            self._nodes.known.add(self._accounts, address, known)
        return known or None

    def code(self, code_hash: Hash32) -> bytes:
        """The code; empty for the hash of no code. Raises KeyError if it is missing, which means a corrupt database."""
        if code_hash == EMPTY_KECCAK:
            return b""
        code = self._codes(code_hash)
        if code is None:
            raise KeyError(f"no code with hash 0x{code_hash.hex()}")
        return code

    def slot(self, address: Address, slot: int) -> int:
        """The value of a storage slot, 0 if it is not set."""
        account = self._accounts.get(address) or self.account(address)
        if account is None or account.storage_root == EMPTY_TRIE_ROOT:
            return 0
        known = self._nodes.known
        slots: dict[int, int] = known.at(account.storage_root)
        value = slots.get(slot)
        if value is None:
            encoded = Trie(account.storage_root, self._nodes).get(slot_key(slot))
            value = 0 if encoded is None else rlp.as_int(rlp.decode(encoded), "storage value")
            known.add(slots, slot, value)
        return value
