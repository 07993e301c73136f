"""Block access lists (EIP-7928): the accounts and slots that a block accesses, and their changes by transaction."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32

GAS_PER_ITEM: Final = 2_000
"""The gas for each account and slot of the list. Together they must not exceed the block's gas limit."""
LOW_GAS_LIMIT: Final = 2_000_000
"""Below this gas limit a list can get too long, because no gas pays for the items of system calls.

Transactions pay at least 2,100 gas for an item, so a higher limit leaves room for some 50 more.
"""

Changes: TypeAlias = list[tuple[int, int]]
"""(index, new value) pairs: index 0 for changes before the transactions, n for the n-th transaction, the last after."""

BALANCE: Final = -1
NONCE: Final = -2
CODE: Final = -3
Change: TypeAlias = tuple[int, Address, int, int | bytes]
"""(number of the transaction from 1, account, storage slot or one of the three constants above, new value)."""


@dataclass(slots=True)
class AccountAccess:
    """One account of the list. The indexes of each value are unique and ascending."""

    slots: dict[int, Changes] = field(default_factory=dict)
    """All accessed slots. A slot without changes was only read."""
    balances: Changes = field(default_factory=list)
    nonces: Changes = field(default_factory=list)
    codes: list[tuple[int, bytes]] = field(default_factory=list)

    def fields(self, address: Address) -> rlp.Encodable:
        """The encoded values: address, changed slots, read slots, balances, nonces, codes."""
        slots = sorted(self.slots.items())
        changed = [(slot, changes) for slot, changes in slots if changes]
        return (
            address,
            changed,
            [slot for slot, changes in slots if not changes],
            self.balances,
            self.nonces,
            self.codes,
        )


@frozen
class BlockAccessList:
    """The accounts, sorted by address."""

    accounts: Sequence[tuple[Address, AccountAccess]]
    _encoded: bytes | None = field(default=None, init=False, repr=False, compare=False)

    def encode(self) -> bytes:
        """RLP. Long lists take a while, so they are encoded once: nothing may be added afterwards."""
        found = self._encoded
        if found is None:
            found = rlp.encode([access.fields(address) for address, access in self.accounts])
            object.__setattr__(self, "_encoded", found)
        return found

    @property
    def hash(self) -> Hash32:
        """The hash in the header."""
        return Hash32(keccak256(self.encode()))

    @property
    def items(self) -> int:
        """The number of accounts and slots. The block's gas limit limits it."""
        return len(self.accounts) + sum(len(access.slots) for _, access in self.accounts)


def decode_access_list(data: bytes) -> BlockAccessList:
    """A list from its RLP. Raises RLPError."""
    accounts: list[tuple[Address, AccountAccess]] = []
    for item in rlp.decode_list(data):
        address, changed, read, balances, nonces, codes = rlp.as_list(item, "account", 6)
        slots: dict[int, Changes] = {}
        for entry in rlp.as_list(changed, "storageChanges"):
            slot, changes = rlp.as_list(entry, "slot", 2)
            slots[rlp.as_int(slot, "slot")] = _changes(changes)
        slots |= {rlp.as_int(slot, "slot"): [] for slot in rlp.as_list(read, "storageReads")}
        pairs = [rlp.as_list(entry, "code", 2) for entry in rlp.as_list(codes, "codeChanges")]
        access = AccountAccess(
            slots,
            _changes(balances),
            _changes(nonces),
            [(rlp.as_int(index, "index", 32), rlp.as_bytes(code, "code")) for index, code in pairs],
        )
        accounts.append((Address(rlp.as_bytes(address, "address", 20)), access))
    return BlockAccessList(accounts)


def _changes(item: rlp.Item) -> Changes:
    pairs = [rlp.as_list(entry, "change", 2) for entry in rlp.as_list(item, "changes")]
    return [(rlp.as_int(index, "index", 32), rlp.as_int(value, "value")) for index, value in pairs]
