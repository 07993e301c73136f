"""A state on top of another chain's state. It only stores the changes since the pinned block.

The root is that of an ordinary trie of the changes, with Ethereum's keys and encodings:

    no leaf                             the account is as in the pinned block
    a leaf with an empty account        the account is gone (EIP-161 leaves no such leaf in a state)
    a storage trie with REST_KEY        slots without a leaf are as in the pinned block, and zero is written
    any other storage trie              all of the storage, as on Ethereum

The account PIN has the pinned block's state root, hash and number in slots 0 to 2, so the root commits to them. Slot 3:
see ``Pin`` in chain/genesis.py. With ``anvil_reset`` a development chain can start again from another block, so each
state is read on top of the block that its own PIN has (``pin_of``).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, Protocol

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.primitives import rlp
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import EMPTY_ACCOUNT, Account, decode_account
from evmesh.node.state.view import TrieView, account_key, slot_key
from evmesh.node.trie.batch_update import update
from evmesh.node.trie.node_cache import NODES_MAX, NodeCache
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.trie.trie import Trie

PIN: Final = Address(b"\x00" * 17 + b"\x0d\xe7\x5f")
"""The address after ORDERS (types/operations.py)."""
GONE: Final = EMPTY_ACCOUNT.encode()
ACCOUNTS_MAX: Final = 20_000
SLOTS_MAX: Final = 50_000
"""The number of results that a PinnedView caches."""
REST_KEY: Final = bytes(32)
"""A key that is not hashed. No slot has this hash."""


def _only_rest() -> tuple[Hash32, bytes]:
    root, nodes = update(EMPTY_TRIE_ROOT, NodeCache(lambda node_hash: None, 1), [(REST_KEY, rlp.encode_int(1))])
    return root, nodes[root]


AS_PINNED, AS_PINNED_NODE = _only_rest()
"""The storage trie of a contract whose slots are all unchanged, and its only node."""


class NotHere(BaseException):
    """A fact of the pinned block is not on this machine yet: fetch it, then begin the run again.

    It is not an ``Exception``, so that no code takes it for an invalid transaction or block.
    """

    def __init__(self, *facts: bytes, block: bytes = b"") -> None:
        """``block``: the hash of the pinned block, if it is not that of the genesis file."""
        super().__init__(", ".join(fact.hex() for fact in facts))
        self.facts = facts
        self.block = block

    @staticmethod
    def together(missing: Sequence[NotHere]) -> NotHere:
        """All these facts of one pinned block, for one fetch."""
        return NotHere(*dict.fromkeys(fact for one in missing for fact in one.facts), block=missing[0].block)


class Pinned(Protocol):
    """The state of the pinned block, as far as this machine has it. All methods raise NotHere."""

    def account(self, address: Address) -> Account | None:
        """The account; its storage root is AS_PINNED or that of an empty trie."""
        ...

    def slot(self, address: Address, slot: int) -> int:
        """The value at a storage slot."""
        ...

    def code(self, code_hash: Hash32) -> bytes | None:
        """The code of an account that was read before."""
        ...


class ChangedNodes(NodeCache):
    """The trie nodes of the changes. They refer to the pinned block's state for the rest."""

    __slots__ = ("pinned",)

    def __init__(self, source: NodeSource, pinned: Pinned, nodes_max: int = NODES_MAX) -> None:
        def with_pinned(node_hash: bytes) -> bytes | None:
            return AS_PINNED_NODE if node_hash == AS_PINNED else source(node_hash)

        super().__init__(with_pinned, nodes_max)
        self.pinned = pinned

    def storage_root(self, address: Address) -> Hash32:
        """The storage root of an account without a leaf."""
        account = self.pinned.account(address)
        return EMPTY_TRIE_ROOT if account is None else account.storage_root

    def has_rest(self, storage_root: Hash32) -> bool:
        """Whether slots without a leaf are as in the pinned block."""
        if storage_root in (EMPTY_TRIE_ROOT, AS_PINNED):
            return storage_root == AS_PINNED
        return Trie(storage_root, self).get(REST_KEY) is not None


def pin_of(root: Hash32, nodes: NodeSource) -> tuple[Hash32, int]:
    """The hash and the number of the pinned block that the state with this root starts from."""
    view = TrieView(root, nodes, nodes)
    return Hash32(view.slot(PIN, 1).to_bytes(32, "big")), view.slot(PIN, 2)


class PinnedView(TrieView):
    """The state with this root: the changes on top of the pinned block's state. Reads raise NotHere."""

    __slots__ = ("_changed", "_read_accounts", "_read_slots")

    def __init__(self, root: Hash32, nodes: ChangedNodes, codes: NodeSource) -> None:
        super().__init__(root, nodes, codes)
        self._changed = nodes
        self._read_accounts: BoundedCache[Address, Account | Literal[False]] = BoundedCache(ACCOUNTS_MAX)
        self._read_slots: BoundedCache[tuple[Address, int], int] = BoundedCache(SLOTS_MAX)

    def account(self, address: Address) -> Account | None:
        """The account, or None if it does not exist."""
        known = self._read_accounts.get(address)
        if known is None:
            encoded = self._trie.get(account_key(address))
            if encoded is None:
                known = self._changed.pinned.account(address) or False
            else:
                known = False if encoded == GONE else decode_account(encoded)
            self._read_accounts.put(address, known)
        return None if known is False else known

    def code(self, code_hash: Hash32) -> bytes:
        """Contract code; empty for the empty hash. A missing code is a broken database: KeyError."""
        try:
            return super().code(code_hash)
        except KeyError:
            code = self._changed.pinned.code(code_hash)
            if code is None:
                raise
            return code

    def slot(self, address: Address, slot: int) -> int:
        """The value of a storage slot, 0 if it is not set."""
        key = (address, slot)
        value = self._read_slots.get(key)
        if value is None:
            value = self._read_slot(address, slot)
            self._read_slots.put(key, value)
        return value

    def _read_slot(self, address: Address, slot: int) -> int:
        account = self.account(address)
        if account is None or account.storage_root == EMPTY_TRIE_ROOT:
            return 0
        if account.storage_root != AS_PINNED:
            encoded = Trie(account.storage_root, self._changed).get(slot_key(slot))
            if encoded is not None:
                return rlp.as_int(rlp.decode(encoded), "storage value")
            if not self._changed.has_rest(account.storage_root):
                return 0
        return self._changed.pinned.slot(address, slot)
