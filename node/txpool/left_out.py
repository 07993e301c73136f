"""Remembers what refused and evicted transactions need, so that the pool knows when it can take them.

While a node counts such a transaction as seen, it fetches and checks it again only if the pool can take it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from evmesh.node.execution.validity import maximum_cost
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.pinned import NotHere
from evmesh.node.txpool.account_queue import AccountQueue, SenderAccount
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.transactions import BLOB, SET_CODE, Transaction

LEFT_OUT_MAX: Final = 16_384
_CANNOT_SEND: Final = SenderAccount(nonce=-1, balance=0, delegated=False)


class _Needs(NamedTuple):
    sender: Address
    nonce: int
    cost: int
    size: int


@dataclass(slots=True)
class _Share:
    """The nonce that a sender needs next, and the funds and places that it has left."""

    queue: AccountQueue
    nonce: int
    funds: int
    places: int


class LeftOut:
    """The transactions that a limit or their sender's balance has kept out of a pool."""

    def __init__(
        self,
        queues: dict[Address, AccountQueue],
        account: Callable[[Address], SenderAccount],
        slots_max: Callable[[Address, SenderAccount], int],
    ) -> None:
        """``account`` reads a sender's account at the head. ``slots_max``: how many transactions a sender may have."""
        self._queues = queues
        self._read_account = account
        self._slots_max = slots_max
        self._needs: BoundedCache[Hash32, _Needs] = BoundedCache(LEFT_OUT_MAX)
        self._accounts: BoundedCache[Address, SenderAccount] = BoundedCache(LEFT_OUT_MAX)
        """Announcing a hash is cheap, so it must not cause a read of the state each time."""

    def note(self, tx: Transaction) -> None:
        """Remember a transaction, unless it has blobs or authorizations: checking those takes too long to repeat it."""
        if tx.ordinary_type not in (BLOB, SET_CODE):
            self._needs.put(tx.hash, _Needs(tx.sender, tx.nonce, maximum_cost(tx), len(tx.encode())))

    def forget(self, tx_hash: Hash32) -> None:
        """Forget a transaction that the node is about to check again."""
        self._needs.drop(tx_hash)

    def on_new_head(self, changed: Iterable[Address] | None) -> None:
        """Forget the accounts that the new head may have changed, or all if ``changed`` is None."""
        if changed is None:
            self._accounts = BoundedCache(LEFT_OUT_MAX)
        elif self._accounts:
            for address in changed:
                self._accounts.drop(address)

    def fitting(self, hashes: Iterable[Hash32], places: int, size: int) -> list[Hash32]:
        """The hashes of those that would be executable if added in this order, and fit into ``places`` and ``size``."""
        if not self._needs:
            return []
        fitting: list[Hash32] = []
        shares: dict[Address, _Share] = {}
        for tx_hash in hashes:
            if len(fitting) >= places:
                break
            needs = self._needs.peek(tx_hash)
            if needs is None or needs.size > size:
                continue
            share = shares.get(needs.sender) or shares.setdefault(needs.sender, self._share(needs.sender))
            if needs.nonce != share.nonce or needs.cost > share.funds or share.places <= 0:
                continue
            if share.queue.get(needs.nonce) is not None:  # it would have to replace that one
                continue
            fitting.append(tx_hash)
            size -= needs.size
            share.funds -= needs.cost
            share.places -= 1
            share.nonce += 1
            while (waiting := share.queue.get(share.nonce)) is not None:
                share.funds -= waiting.cost
                share.nonce += 1
        return fitting

    def _share(self, sender: Address) -> _Share:
        queue = self._queues.get(sender)
        if queue is None:
            queue = AccountQueue(self._account(sender))
        return _Share(queue, queue.next_nonce, queue.free_funds, self._slots_max(sender, queue.account) - len(queue))

    def _account(self, sender: Address) -> SenderAccount:
        account = self._accounts.get(sender)
        if account is None:
            try:
                account = self._read_account(sender)
            except (PoolRejected, NotHere):
                account = _CANNOT_SEND
            self._accounts.put(sender, account)
        return account
