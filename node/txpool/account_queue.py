"""One sender's transactions in nonce order: first the executable ones, then the queued ones."""

from __future__ import annotations

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.txpool.rejection import insufficient_funds
from evmesh.node.types.blobs import Sidecar
from evmesh.node.types.transactions import Transaction


@frozen
class PooledTransaction:
    """A transaction in the pool, with values that are computed once. ``cost`` in wei, ``size`` in bytes."""

    tx: Transaction
    sender: Address
    cost: int
    size: int
    arrival: int
    """Sequence number in this pool. Of two transactions with equal fees, the earlier one comes first."""
    head: int
    """How many heads the pool had seen when the transaction was added."""
    sidecar: Sidecar | None = None
    """The blobs of a blob transaction."""
    authorities: tuple[Address, ...] = ()
    """Accounts that signed its authorization list (EIP-7702)."""


@frozen
class SenderAccount:
    """The sender's account at the head. ``balance`` in wei."""

    nonce: int
    balance: int
    delegated: bool
    """The account has delegated code (EIP-7702), so that a call can spend its balance without raising its nonce."""


class AccountQueue:
    """Transactions of one sender by nonce. The first ``executable_count`` are executable."""

    __slots__ = ("_by_nonce", "_executable_cost", "account", "executable_count", "local")

    def __init__(self, account: SenderAccount) -> None:
        self.account = account
        self.local = False
        """At least one of the transactions was submitted to this node, not received from a peer."""
        self.executable_count = 0
        self._executable_cost = 0
        self._by_nonce: dict[int, PooledTransaction] = {}

    def __len__(self) -> int:
        return len(self._by_nonce)

    @property
    def next_nonce(self) -> int:
        """The nonce after the last executable transaction."""
        return self.account.nonce + self.executable_count

    @property
    def free_funds(self) -> int:
        """The balance that the executable transactions leave, in wei."""
        return self.account.balance - self._executable_cost

    def check_funds(self, nonce: int, cost: int) -> None:
        """Raise PoolRejected unless the balance covers ``cost`` and the cost of the executable transactions.

        An executable transaction with the same nonce is not counted: the new one replaces it.
        """
        balance, spent = self.account.balance, self._executable_cost
        if balance >= spent + cost:
            return
        if balance < cost:
            raise insufficient_funds(balance, None, "tx cost", cost)
        replaced = self._by_nonce[nonce].cost if self.is_executable(nonce) else 0
        if balance < spent + cost - replaced:
            raise insufficient_funds(balance, spent, "tx bumped" if replaced else "tx cost", cost - replaced)

    @property
    def queued_count(self) -> int:
        """How many transactions are not executable."""
        return len(self._by_nonce) - self.executable_count

    def get(self, nonce: int) -> PooledTransaction | None:
        """The transaction with this nonce."""
        return self._by_nonce.get(nonce)

    def is_executable(self, nonce: int) -> bool:
        """Whether the transaction with this nonce is executable."""
        return self.account.nonce <= nonce < self.next_nonce

    def would_execute(self, entry: PooledTransaction) -> bool:
        """Whether a transaction with a new nonce would be executable after ``put``."""
        return entry.tx.nonce == self.next_nonce and entry.cost <= self.free_funds

    def executable(self, first: int = 0) -> list[PooledTransaction]:
        """The executable transactions in nonce order, from the nonce ``first`` on."""
        return list(map(self._by_nonce.__getitem__, range(max(first, self.account.nonce), self.next_nonce)))

    def queued(self) -> list[PooledTransaction]:
        """The queued transactions in nonce order."""
        next_nonce = self.next_nonce
        return [self._by_nonce[nonce] for nonce in sorted(self._by_nonce) if nonce >= next_nonce]

    def in_nonce_order(self) -> list[PooledTransaction]:
        """All transactions, executable and queued."""
        return [self._by_nonce[nonce] for nonce in sorted(self._by_nonce)]

    def put(self, entry: PooledTransaction) -> PooledTransaction | None:
        """Insert a transaction. Returns the one with the same nonce that it replaces."""
        nonce = entry.tx.nonce
        assert nonce >= self.account.nonce, "the pool refuses used nonces"
        replaced = self._by_nonce.get(nonce)
        self._by_nonce[nonce] = entry
        if replaced is None:
            self._extend()
        elif nonce < self.next_nonce:
            self._recount()
        return replaced

    def append(self, entry: PooledTransaction, slots_max: int) -> bool:
        """As ``put``, if the transaction is executable and comes last, and the queue has fewer than ``slots_max``.

        Returns False for any other, and changes nothing then.
        """
        count, account, spent = self.executable_count, self.account, self._executable_cost + entry.cost
        nonce = account.nonce + count
        if entry.tx.nonce != nonce or spent > account.balance or not len(self._by_nonce) == count < slots_max:
            return False
        self._by_nonce[nonce] = entry
        self.executable_count, self._executable_cost = count + 1, spent
        return True

    def remove(self, nonce: int) -> PooledTransaction | None:
        """Remove and return a transaction. Those with higher nonces become queued."""
        entry = self._by_nonce.pop(nonce, None)
        if entry is not None and nonce < self.next_nonce:
            self._recount()
        return entry

    def update_account(self, account: SenderAccount) -> list[PooledTransaction]:
        """Set the account of a new head. Removes and returns transactions with used nonces or too high costs."""
        self.account = account
        dropped = [
            entry for nonce, entry in self._by_nonce.items() if nonce < account.nonce or entry.cost > account.balance
        ]
        for entry in dropped:
            del self._by_nonce[entry.tx.nonce]
        self._recount()
        return dropped

    def _recount(self) -> None:
        self.executable_count = 0
        self._executable_cost = 0
        self._extend()

    def _extend(self) -> None:
        balance = self.account.balance
        while True:
            entry = self._by_nonce.get(self.account.nonce + self.executable_count)
            if entry is None or self._executable_cost + entry.cost > balance:
                return
            self.executable_count += 1
            self._executable_cost += entry.cost
