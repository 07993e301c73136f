"""The state of one block while it executes: changes on top of a ``StateView``, with rollback to checkpoints.

Every change appends one entry ``(container, key, old)`` to an undo log, and ``rollback`` undoes the entries from the
last to the first. A checkpoint is a length of that log, so it costs nothing.

    view --first read--> JournaledAccount records --begin_transaction .. end_transaction, per transaction--> diff()

It also has what the EIPs define per transaction: accessed accounts and slots (2929), transient storage (1153), original
storage values (2200), created (6780), touched (161) and destroyed accounts, the refund counter and logs.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import chain
from typing import Any, Final

from evmesh.node.crypto.hashes import EMPTY_KECCAK, EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives.scalars import U256_MAX, Address, Hash32
from evmesh.node.state.diff import StateDiff, difference
from evmesh.node.state.journaled_account import JournaledAccount
from evmesh.node.state.view import StateView
from evmesh.node.types.access_lists import Change
from evmesh.node.types.receipts import Log

_ABSENT: Final = object()
"""The old value of a key that did not exist."""


TOUCH_SURVIVES: Final = Address(bytes(19) + b"\x03")
"""The account of RIPEMD160 stays touched after the rollback of a call to it.

In mainnet block 2,675,119 clients deleted this empty account after such a call, so EIP-161 includes the exception.
"""


class JournaledState:
    """The state as the EVM reads and changes it. Only one thread may use it.

    A checkpoint is valid until the next ``begin_transaction``. ``end_transaction`` can be rolled back, too.
    """

    __slots__ = (
        "_accounts",
        "_codes",
        "_created",
        "_destroyed",
        "_logs",
        "_refund",
        "_touched",
        "_transient",
        "_undo",
        "_view",
        "_warm",
        "_warm_slots",
        "_written",
    )

    def __init__(self, view: StateView) -> None:
        self._view = view
        self._accounts: dict[Address, JournaledAccount] = {}
        self._codes: dict[Hash32, bytes] = {}
        # Containers in the undo log are dicts, lists and objects; the log itself is what makes this fast.
        self._undo: list[tuple[Any, Any, Any]] = []
        self._written: list[JournaledAccount] = []
        self._warm: dict[Address, bool] = {}
        self._warm_slots: dict[Address, dict[int, bool]] = {}
        self._transient: dict[Address, dict[int, int]] = {}
        self._created: dict[Address, bool] = {}
        self._destroyed: dict[Address, bool] = {}
        self._touched: dict[Address, bool] = {}
        self._refund = {"gas": 0}  # in a dict, so that the undo log needs no reference to the journal (a cycle)
        self._logs: list[Iterable[Log]] = []

    # --- transactions ---

    def begin_transaction(self, warm: Iterable[Address] = ()) -> None:
        """Start a transaction, with original storage = current storage, and all else that is per transaction empty.

        The accounts in ``warm`` stay warm after a rollback, all others start cold. Earlier checkpoints become invalid.
        """
        self._undo.clear()
        for account in self._written:
            account.original = {}
        self._written = []
        self._warm = dict.fromkeys(warm, True)
        self._warm_slots = {}
        self._transient = {}
        self._created = {}
        self._destroyed = {}
        self._touched = {}
        self._refund["gas"] = 0
        self._logs = []

    def end_transaction(self, remove_empty: bool = True) -> None:
        """Delete the destroyed accounts, and with ``remove_empty`` the touched accounts that are empty (EIP-161)."""
        accounts = self._accounts
        for address, burns in self._destroyed.items():
            account = accounts[address]
            self._remove(account, 0 if burns else account.balance)
        if remove_empty:
            for address in self._touched:
                account = accounts[address]
                if account.exists and account.is_empty:
                    self._remove(account)

    def _remove(self, account: JournaledAccount, balance_kept: int = 0) -> None:
        undo = self._undo
        undo.append((account, "exists", account.exists))
        undo.append((account, "nonce", account.nonce))
        undo.append((account, "balance", account.balance))
        account.exists = balance_kept > 0
        account.nonce = 0
        account.balance = balance_kept
        self._replace_code(account, EMPTY_KECCAK, b"")
        self._clear_storage(account)

    def _clear_storage(self, account: JournaledAccount) -> None:
        undo = self._undo
        undo.append((account, "slots", account.slots))
        undo.append((account, "original", account.original))
        undo.append((account, "cleared", account.cleared))
        account.slots = {}
        account.original = {}
        account.cleared = True

    def _replace_code(self, account: JournaledAccount, code_hash: Hash32, code: bytes) -> None:
        undo = self._undo
        undo.append((account, "code_hash", account.code_hash))
        undo.append((account, "code", account.code))
        account.code_hash = code_hash
        account.code = code

    # --- accounts: reads ---

    def _load(self, address: Address) -> JournaledAccount:
        account = self._accounts[address] = JournaledAccount(self._view.account(address))
        return account

    def account_facts(self, address: Address) -> tuple[bool, int, int, bytes, bool, bool, bool]:
        """(exists, nonce, balance, code hash, is warm, is created, is destroyed)."""
        account = self._accounts.get(address) or self._load(address)
        return (
            account.exists,
            account.nonce,
            account.balance,
            account.code_hash,
            address in self._warm,
            address in self._created,
            address in self._destroyed,
        )

    def account_exists(self, address: Address) -> bool:
        """Whether the account exists, in the view or since it was touched. It may be empty."""
        return (self._accounts.get(address) or self._load(address)).exists

    def is_alive(self, address: Address) -> bool:
        """Whether the account exists and is not empty (EIP-161)."""
        return not (self._accounts.get(address) or self._load(address)).is_empty

    def balance(self, address: Address) -> int:
        """The balance in wei."""
        return (self._accounts.get(address) or self._load(address)).balance

    def nonce(self, address: Address) -> int:
        """The number of transactions that the account has sent, or of contracts that it has created."""
        return (self._accounts.get(address) or self._load(address)).nonce

    def code(self, address: Address) -> bytes:
        """The account's code. For an account with a delegation that is the designator (EIP-7702)."""
        account = self._accounts.get(address) or self._load(address)
        code = account.code
        if code is None:
            code = self._codes.get(account.code_hash)
            if code is None:
                code = self._view.code(account.code_hash)
            account.code = code
        return code

    def payer(self, address: Address) -> tuple[int, int, bytes]:
        """The nonce, balance and code of the sender of a transaction."""
        return self.nonce(address), self.balance(address), self.code(address)

    def code_hash(self, address: Address) -> Hash32:
        """keccak256 of the code. Without code, or without an account, that of the empty string."""
        return (self._accounts.get(address) or self._load(address)).code_hash

    def can_create_at(self, address: Address, storage_collides: bool = True) -> bool:
        """Whether the address has no nonce, no code and (``storage_collides``) no storage (EIP-684, EIP-7610)."""
        account = self._accounts.get(address) or self._load(address)
        if account.nonce != 0 or account.code_hash != EMPTY_KECCAK:
            return False
        if not storage_collides:
            return True
        if not account.cleared and account.base is not None and account.base.storage_root != EMPTY_TRIE_ROOT:
            return False
        return not any(account.slots.values())

    # --- accounts: writes ---

    def touch(self, address: Address) -> None:
        """Mark the account as touched (EIP-161). It exists at least until the end of the transaction."""
        account = self._accounts.get(address) or self._load(address)
        touched = self._touched
        if address not in touched:
            if address != TOUCH_SURVIVES:
                self._undo.append((touched, address, _ABSENT))
            touched[address] = True
        if not account.exists:
            self._undo.append((account, "exists", False))
            account.exists = True

    def set_balance(self, address: Address, balance: int) -> None:
        """Set the balance in wei. Touches the account."""
        assert 0 <= balance <= U256_MAX, "balances are 256-bit"
        self.touch(address)
        account = self._accounts[address]
        self._undo.append((account, "balance", account.balance))
        account.balance = balance

    def add_balance(self, address: Address, amount: int) -> None:
        """Add wei to the balance, modulo 2^256 as in geth and the native machine. Touches the account, also for 0."""
        self.touch(address)
        if amount:
            account = self._accounts[address]
            self._undo.append((account, "balance", account.balance))
            account.balance = (account.balance + amount) & U256_MAX

    def sub_balance(self, address: Address, amount: int) -> None:
        """Subtract wei; the caller has checked the balance. Touches the account, also for 0."""
        self.touch(address)
        if amount:
            account = self._accounts[address]
            assert account.balance >= amount, "the caller checks the balance"
            self._undo.append((account, "balance", account.balance))
            account.balance -= amount

    def transfer(self, sender: Address, recipient: Address, value: int) -> None:
        """Transfer wei; the caller has checked the balance. Touches both accounts, also for 0 (EIP-161)."""
        self.sub_balance(sender, value)
        self.add_balance(recipient, value)

    def set_nonce(self, address: Address, nonce: int) -> None:
        """Set the nonce. Touches the account."""
        self.touch(address)
        account = self._accounts[address]
        self._undo.append((account, "nonce", account.nonce))
        account.nonce = nonce

    def increment_nonce(self, address: Address) -> None:
        """Add 1 to the nonce. Touches the account."""
        self.touch(address)
        account = self._accounts[address]
        self._undo.append((account, "nonce", account.nonce))
        account.nonce += 1

    def set_code(self, address: Address, code: bytes) -> None:
        """Set the code. Touches the account."""
        self.touch(address)
        code_hash = keccak256(code) if code else EMPTY_KECCAK
        if code:
            self._codes[code_hash] = code
        self._replace_code(self._accounts[address], code_hash, code)

    def mark_created(self, address: Address, clears_storage: bool = True) -> None:
        """Make the account a contract that this transaction created. It keeps its balance. Touches the account.

        ``clears_storage``: the contract starts with empty storage. Otherwise it keeps what is there, with 0 as original
        values. A SELFDESTRUCT in the same transaction deletes the contract (EIP-6780).
        """
        self.touch(address)
        created = self._created
        if address not in created:
            self._undo.append((created, address, _ABSENT))
            created[address] = True
        if clears_storage:
            self._clear_storage(self._accounts[address])

    def replace_storage(self, address: Address, slots: Mapping[int, int]) -> None:
        """Replace the whole storage by ``slots``. Touches the account. For overrides: no instruction can do this."""
        self.touch(address)
        self._clear_storage(self._accounts[address])
        for slot, value in slots.items():
            self.set_storage(address, slot, value)

    def is_created(self, address: Address) -> bool:
        """Whether this transaction created the account."""
        return address in self._created

    def self_destruct(self, address: Address, beneficiary: Address, only_created: bool, burns: bool = True) -> None:
        """Transfer the balance to the beneficiary and delete the account at the end of the transaction.

        ``only_created``: delete it only if this transaction created it (EIP-6780). If the account is its own
        beneficiary, deletion burns the balance, unless ``burns`` is False (EIP-8246).
        """
        account = self._accounts.get(address) or self._load(address)
        self.transfer(address, beneficiary, account.balance)
        if only_created and address not in self._created:
            return
        if burns and account.balance:  # the account is its own beneficiary
            self._undo.append((account, "balance", account.balance))
            account.balance = 0
        self.mark_destroyed(address, burns)

    def mark_destroyed(self, address: Address, burns: bool = True) -> None:
        """Delete the account at the end of the transaction, with its balance (``burns``) or without."""
        destroyed = self._destroyed
        if address not in destroyed:
            if address not in self._accounts:
                self._load(address)
            self._undo.append((destroyed, address, _ABSENT))
            destroyed[address] = burns

    def is_destroyed(self, address: Address) -> bool:
        """Whether the end of the transaction will delete the account."""
        return address in self._destroyed

    # --- storage ---

    def storage(self, address: Address, slot: int) -> int:
        """The current value of the slot."""
        account = self._accounts.get(address) or self._load(address)
        value = account.slots.get(slot)
        return self._load_slot(account, address, slot) if value is None else value

    def slot_facts(self, address: Address, slot: int) -> tuple[int, int, bool]:
        """(value, value at the start of the transaction, whether it is warm)."""
        account = self._accounts.get(address) or self._load(address)
        value = account.slots.get(slot)
        if value is None:
            value = self._load_slot(account, address, slot)
        warm = self._warm_slots.get(address)
        return value, account.original.get(slot, value), warm is not None and slot in warm

    def _load_slot(self, account: JournaledAccount, address: Address, slot: int) -> int:
        if account.cleared:
            value = 0
        else:
            value = account.loaded[slot] = self._view.slot(address, slot)
        account.slots[slot] = value
        return value

    def original_storage(self, address: Address, slot: int) -> int:
        """The value at the start of the transaction (EIP-2200); 0 for a contract that the transaction created."""
        if address in self._created:
            return 0
        account = self._accounts.get(address) or self._load(address)
        value = account.original.get(slot)
        return self.storage(address, slot) if value is None else value

    def set_storage(self, address: Address, slot: int, value: int) -> None:
        """Set a slot of an existing account."""
        account = self._accounts.get(address) or self._load(address)
        slots = account.slots
        old = slots.get(slot)
        if old is None:
            old = self._load_slot(account, address, slot)
        if old == value:
            return
        if not account.exists:
            self.touch(address)
        original = account.original
        if slot not in original:
            if not original:
                self._written.append(account)
            original[slot] = old
        self._undo.append((slots, slot, old))
        slots[slot] = value

    def transient_storage(self, address: Address, slot: int) -> int:
        """The value of a transient slot (EIP-1153)."""
        slots = self._transient.get(address)
        return slots.get(slot, 0) if slots is not None else 0

    def set_transient_storage(self, address: Address, slot: int, value: int) -> None:
        """Set a transient slot. The end of the transaction clears it (EIP-1153)."""
        slots = self._transient.get(address)
        if slots is None:
            slots = self._transient[address] = {}
        self._undo.append((slots, slot, slots.get(slot, 0)))
        slots[slot] = value

    @property
    def has_transient_storage(self) -> bool:
        """Whether this transaction has written transient storage."""
        return bool(self._transient)

    # --- access, refunds, logs ---

    def access_address(self, address: Address) -> bool:
        """Make the account warm. Returns whether it was cold (EIP-2929)."""
        warm = self._warm
        if address in warm:
            return False
        warm[address] = True
        self._undo.append((warm, address, _ABSENT))
        return True

    def is_warm_address(self, address: Address) -> bool:
        """Whether the account is warm."""
        return address in self._warm

    def access_slot(self, address: Address, slot: int) -> bool:
        """Make the slot warm. Returns whether it was cold (EIP-2929)."""
        warm = self._warm_slots.get(address)
        if warm is None:
            warm = self._warm_slots[address] = {}
        elif slot in warm:
            return False
        warm[slot] = True
        self._undo.append((warm, slot, _ABSENT))
        return True

    def is_warm_slot(self, address: Address, slot: int) -> bool:
        """Whether the slot is warm."""
        warm = self._warm_slots.get(address)
        return warm is not None and slot in warm

    @property
    def refund(self) -> int:
        """The refund counter of the transaction, without the limit at its end."""
        return self._refund["gas"]

    def add_refund(self, amount: int) -> None:
        """Add to the refund counter; ``amount`` can be negative."""
        self._undo.append((self._refund, "gas", self._refund["gas"]))
        self._refund["gas"] += amount

    @property
    def logs(self) -> tuple[Log, ...]:
        """The logs of this transaction."""
        return tuple(chain.from_iterable(self._logs))

    @property
    def last_log(self) -> Log:
        """The log that ``emit_log`` has just added."""
        return list(self._logs[-1])[-1]

    def emit_log(self, log: Log) -> None:
        """Add a log."""
        self.emit_logs((log,))

    def emit_logs(self, logs: Iterable[Log]) -> None:
        """Add logs. The iterable is only read when ``logs`` is, which most callers of calls never do."""
        held = self._logs
        self._undo.append((held, len(held), None))
        held.append(logs)

    def looked_at(self, accounts: Iterable[Address], slots: Iterable[tuple[Address, int]]) -> None:
        """What a machine with its own tables has accessed. Only ``ListingJournal`` records it."""

    def changed(self, changes: Iterable[Change]) -> None:
        """What it has changed, for the same list. The first transaction has the current block access index."""

    # --- undo ---

    def checkpoint(self) -> int:
        """A checkpoint for ``rollback``. Checkpoints can be nested, and one that is not needed can be ignored."""
        return len(self._undo)

    def rollback(self, checkpoint: int) -> None:
        """Undo all changes since the checkpoint."""
        undo = self._undo
        assert 0 <= checkpoint <= len(undo), "a checkpoint of an earlier transaction, or one already undone"
        while len(undo) > checkpoint:
            container, key, old = undo.pop()
            kind = type(container)
            if kind is dict:
                if old is _ABSENT:
                    del container[key]
                else:
                    container[key] = old
            elif kind is list:
                del container[key:]
            else:
                setattr(container, key, old)

    # --- the result ---

    @property
    def view(self) -> StateView:
        """The view without the changes."""
        return self._view

    def diff(self) -> StateDiff:
        """All differences from the view. Does not end the journal."""
        return difference(self._accounts, self._codes)

    def take_diff(self) -> StateDiff:
        """As ``diff``, but the journal forgets the changes. The caller adds them to the view before the next read."""
        diff = self.diff()
        self._accounts, self._codes = {}, {}
        self.begin_transaction()
        return diff
