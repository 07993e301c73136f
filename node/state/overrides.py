"""State overrides: a state with some accounts changed, for eth_call and its like.

overridden(view, overrides) -> OverlayView, which is read like any other view
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY
from typing import Final

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import Account
from evmesh.node.state.diff import StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.view import StateView

_SOME_STORAGE: Final = Hash32(keccak256(b"storage that no trie holds"))
"""Used as the storage root of changed accounts. Callers only compare it with the root of empty storage."""


@frozen
class AccountOverride:
    """The changes of an account; None keeps a field. ``state`` replaces all slots, ``state_diff`` only those in it."""

    _: KW_ONLY
    balance: int | None = None
    nonce: int | None = None
    code: bytes | None = None
    state: Mapping[int, int] | None = None
    state_diff: Mapping[int, int] | None = None


def override_accounts(journal: JournaledState, overrides: Mapping[Address, AccountOverride]) -> None:
    """Change the accounts in a transaction of the journal's own. This ends the journal's present transaction."""
    journal.begin_transaction()
    for address, override in overrides.items():
        if override.nonce is not None:
            journal.set_nonce(address, override.nonce)
        if override.code is not None:
            journal.touch(address)
            journal.set_code(address, override.code)
        if override.balance is not None:
            journal.set_balance(address, override.balance)
        if override.state is not None:
            journal.replace_storage(address, override.state)
        for slot, value in (override.state_diff or {}).items():
            journal.set_storage(address, slot, value)
    journal.end_transaction(remove_empty=False)


def overridden(view: StateView, overrides: Mapping[Address, AccountOverride]) -> StateView:
    """``view`` with ``overrides``, or ``view`` itself if there are none."""
    if not overrides:
        return view
    journal = JournaledState(view)
    override_accounts(journal, overrides)
    return OverlayView(view, journal.diff())


class OverlayView:
    """A view with changes on top. ``root`` is that of the view without the changes."""

    __slots__ = ("_below", "_diff")

    def __init__(self, below: StateView, diff: StateDiff) -> None:
        self._below = below
        self._diff = diff

    @property
    def root(self) -> Hash32:
        """The root of the view without the changes."""
        return self._below.root

    def account(self, address: Address) -> Account | None:
        """The account. Its storage root only tells whether the storage is empty."""
        accounts = self._diff.accounts
        if address not in accounts:
            return self._below.account(address)
        change = accounts[address]
        if change is None:
            return None
        base = None if change.storage_cleared else self._below.account(address)
        root = EMPTY_TRIE_ROOT if base is None else base.storage_root
        if root == EMPTY_TRIE_ROOT and any(change.slots.values()):
            root = _SOME_STORAGE
        return Account(change.nonce, change.balance, root, change.code_hash)

    def code(self, code_hash: Hash32) -> bytes:
        """Contract code."""
        code = self._diff.codes.get(code_hash)
        return self._below.code(code_hash) if code is None else code

    def slot(self, address: Address, slot: int) -> int:
        """The value at a storage slot."""
        accounts = self._diff.accounts
        if address not in accounts:
            return self._below.slot(address, slot)
        change = accounts[address]
        if change is None:
            return 0
        value = change.slots.get(slot)
        if value is not None:
            return value
        return 0 if change.storage_cleared else self._below.slot(address, slot)
