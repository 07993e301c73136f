"""TxPool: validates and stores transactions, yields them to the block builder, updates itself at every new head.

Limits: transactions and bytes in total, transactions and queued transactions per sender, bytes per transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, replace
from itertools import filterfalse

from evmesh.node.crypto.hashes import EMPTY_KECCAK
from evmesh.node.evm.addresses import delegation_target
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.validity import StaticCheck, check_sender_code, check_static, nonce_mismatch
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.view import StateView
from evmesh.node.txpool.account_queue import AccountQueue, PooledTransaction, SenderAccount
from evmesh.node.txpool.delegations import WaitingAuthorizations, authorities_of, check_authorities, check_in_flight
from evmesh.node.txpool.forks import TimedForks
from evmesh.node.txpool.left_out import LeftOut
from evmesh.node.txpool.limbo import Limbo
from evmesh.node.txpool.ordering import best_first
from evmesh.node.txpool.rejection import PoolCode, PoolRejected, rejected_by_rules
from evmesh.node.txpool.replacement import EvictionKey, EvictionOrder, eviction_key, may_replace
from evmesh.node.types.blobs import Sidecar
from evmesh.node.types.invalid import InvalidTransaction, oversized_message
from evmesh.node.types.transactions import BLOB, Transaction


@frozen
class PoolConfig:
    """The pool's limits. Sizes in bytes, the tip in wei per gas."""

    _: KW_ONLY
    slots_max: int = 10_000
    """Transactions in the whole pool."""
    bytes_max: int = 64 * 2**20
    sender_slots_max: int = 1_024
    sender_gapped_max: int = 256
    """Queued transactions of one sender."""
    delegated_slots_max: int = 1
    """Transactions of a sender whose account has, or may soon have, delegated code (delegations.py). 0: no limit."""
    transaction_bytes_max: int = 128 * 1024
    price_bump_percent: int = 10
    tip_min: int = 0
    """The lowest priority fee cap of a remote transaction."""
    queued_heads_max: int = 10_000
    """The pool drops a remote transaction that is still queued after so many heads."""
    by_arrival: bool = False
    """Whether blocks get the transactions in the order in which they came, not by their fees."""


@frozen
class NextBlock:
    """Fees (wei) and gas limit of the block after the head."""

    base_fee: int
    gas_limit: int
    blob_base_fee: int = 0


@frozen
class PoolContent:
    """All transactions by sender and nonce (txpool_content)."""

    pending: dict[Address, dict[int, Transaction]]
    queued: dict[Address, dict[int, Transaction]]


class TxPool:
    """Transactions that wait for a block. Used from one thread; ``candidates`` may be read on another."""

    def __init__(self, config: PoolConfig, chain_id: int) -> None:
        self._config = config
        self._chain_id = chain_id
        self._by_hash: dict[Hash32, PooledTransaction] = {}
        self._queues: dict[Address, AccountQueue] = {}
        self._bytes = 0
        self._arrivals = 0
        self._heads = 0
        self._view: StateView | None = None
        self._spec: Spec | None = None
        self._next = NextBlock(base_fee=0, gas_limit=0)
        self._eviction: EvictionOrder | None = None
        self._limbo = Limbo()
        self._authorizations = WaitingAuthorizations()
        self._left_out = LeftOut(self._queues, self._account, self._sender_slots_max)
        self.forks: TimedForks | None = None
        """If set, the pool changes its rules at the time of a fork, and does not wait for the fork's first block."""
        self.on_added: list[Callable[[Transaction, bool], object]] = []
        """Called with each transaction that was added, and whether it is local."""
        self.on_returned: list[Callable[[Sequence[Transaction]], object]] = []
        """Called with the transactions of reverted blocks that were added again, after ``on_added`` for each."""
        self.on_evicted: list[Callable[[Transaction], object]] = []
        """Called with each transaction that had to make room for another."""

    # --- reads ---

    def __contains__(self, transaction_hash: bytes) -> bool:
        return transaction_hash in self._by_hash

    @property
    def is_half_full(self) -> bool:
        """Whether at least half of the places or bytes are taken."""
        return 2 * len(self._by_hash) >= self._config.slots_max or 2 * self._bytes >= self._config.bytes_max

    def __len__(self) -> int:
        return len(self._by_hash)

    def get(self, transaction_hash: bytes) -> Transaction | None:
        """The transaction with this hash, or None."""
        entry = self._by_hash.get(Hash32(transaction_hash))
        return None if entry is None else entry.tx

    def known(self, hashes: Iterable[Hash32]) -> list[Hash32]:
        """Those of the hashes whose transactions are in the pool."""
        return list(filter(self._by_hash.__contains__, hashes))

    def unknown(self, hashes: Iterable[Hash32]) -> list[Hash32]:
        """Those of the hashes whose transactions are not in the pool."""
        return list(filterfalse(self._by_hash.__contains__, hashes))

    def fitting_now(self, hashes: Iterable[Hash32]) -> list[Hash32]:
        """Those of the hashes whose transactions the pool has refused or evicted, and would now take in this order."""
        config = self._config
        return self._left_out.fitting(hashes, config.slots_max - len(self._by_hash), config.bytes_max - self._bytes)

    def by_short_hash(self, size: int) -> dict[bytes, Transaction]:
        """All transactions by the first ``size`` bytes of their hashes."""
        return {transaction_hash[:size]: entry.tx for transaction_hash, entry in self._by_hash.items()}

    def sidecar(self, transaction_hash: bytes) -> Sidecar | None:
        """The blobs of a waiting blob transaction."""
        entry = self._by_hash.get(Hash32(transaction_hash))
        return None if entry is None else entry.sidecar

    def pending_nonce(self, address: Address) -> int:
        """The nonce that the account's next transaction needs, after its executable ones."""
        queue = self._queues.get(address)
        if queue is not None:
            return queue.next_nonce
        account = None if self._view is None else self._view.account(address)
        return 0 if account is None else account.nonce

    def executable_from(self, tx: Transaction) -> list[Transaction]:
        """The executable transactions of this one's sender, from its nonce on."""
        queue = self._queues.get(tx.sender)
        return [] if queue is None else [entry.tx for entry in queue.executable(tx.nonce)]

    def transactions(self) -> list[Transaction]:
        """All transactions in order of arrival."""
        return [entry.tx for entry in self._by_hash.values()]

    def candidates(self, base_fee: int | None = None, blob_base_fee: int = 0) -> Iterator[Transaction]:
        """Yield transactions that cover the base fee (wei; by default the next block's), in the order for a block.

        Works on a snapshot taken at the call: the pool may change while a block is built.
        """
        snapshot = [queue.executable() for queue in self._queues.values()]
        base_fee = self._next.base_fee if base_fee is None else base_fee
        return best_first(snapshot, base_fee, blob_base_fee, self.by_arrival)

    @property
    def by_arrival(self) -> bool:
        """Whether ``candidates`` ignores the tips."""
        return self._config.by_arrival

    def covers_fees(self, tx: Transaction, base_fee: int, blob_base_fee: int) -> bool:
        """Whether the transaction is executable, and it and its sender's first one cover these fees (wei)."""
        entry = self._by_hash.get(tx.hash)
        if entry is None or not (queue := self._queues[entry.sender]).is_executable(tx.nonce):
            return False
        first = queue.get(queue.account.nonce) or entry
        return len(list(best_first([(first, entry)], base_fee, blob_base_fee))) == 2

    @property
    def revision(self) -> int:
        """A number that grows when a transaction is added or the head changes. Callers compare it to cache results."""
        return self._arrivals + self._heads

    def status(self) -> tuple[int, int]:
        """(number of executable transactions, number of queued ones)."""
        executable = sum(queue.executable_count for queue in self._queues.values())
        return executable, len(self._by_hash) - executable

    def content(self) -> PoolContent:
        """All transactions, grouped as in txpool_content."""
        content = PoolContent(pending={}, queued={})
        for address, queue in self._queues.items():
            if queue.executable_count:
                content.pending[address] = {entry.tx.nonce: entry.tx for entry in queue.executable()}
            if queue.queued_count:
                content.queued[address] = {entry.tx.nonce: entry.tx for entry in queue.queued()}
        return content

    def is_local(self, address: Address) -> bool:
        """Whether a waiting transaction of this sender was submitted to this node."""
        queue = self._queues.get(address)
        return queue is not None and queue.local

    # --- adding a transaction ---

    @property
    def transaction_bytes_max(self) -> int:
        """The size of the largest transaction that ``add`` takes, without its blobs."""
        return self._config.transaction_bytes_max

    def add(self, tx: Transaction, local: bool, sidecar: Sidecar | None = None) -> None:
        """Validate and add ``tx``. Raises PoolRejected and leaves the pool unchanged if it is refused.

        ``local``: submitted to this node, not received from a peer. ``sidecar``: the blobs of a blob transaction; the
        caller has verified their proofs.
        """
        tx_hash, size = tx.hash, len(tx.encode())
        if tx_hash in self._by_hash:
            raise PoolRejected(PoolCode.ALREADY_KNOWN, "already known")
        if (tx.type == BLOB) != (sidecar is not None):
            raise PoolRejected(PoolCode.BLOBS_WITHOUT_SIDECAR, "missing sidecar in blob transaction")
        if self.forks is not None and (spec := self.forks.now()) is not self._spec:
            self._spec = spec
            self._drop_invalid(spec, rules_changed=True)
        static = self._check(tx, size, local)
        sender = static.sender
        queue = self._queues.get(sender)
        if queue is None:
            queue = AccountQueue(self._account(sender))
        if tx.nonce < queue.account.nonce:
            raise rejected_by_rules(nonce_mismatch(sender, tx.nonce, queue.account.nonce))
        size += sidecar.size if sidecar else 0
        entry = PooledTransaction(tx, sender, static.cost, size, self._arrivals, self._heads, sidecar)
        if not self._append(entry, queue):
            try:
                entry = self._insert(entry, queue, local)
            except PoolRejected:
                if not local:
                    self._left_out.note(tx)
                raise
        self._queues[sender] = queue
        queue.local |= local
        self._by_hash[tx_hash] = entry
        self._bytes += size
        if self._eviction is not None:
            # the keys of other transactions can only have grown: EvictionOrder corrects these when it pops them
            self._eviction.add(entry)
        self._arrivals += 1
        for listener in self.on_added:
            listener(tx, local)

    def use_second_chance(self, tx_hash: Hash32) -> bool:
        """Whether ``add`` would now take a refused or evicted transaction. If so, the pool forgets the refusal."""
        if not self.fitting_now([tx_hash]):
            return False
        self._left_out.forget(tx_hash)
        return True

    def _counts_as_delegated(self, sender: Address, account: SenderAccount) -> bool:
        return self._config.delegated_slots_max > 0 and (account.delegated or sender in self._authorizations)

    def _sender_slots_max(self, sender: Address, account: SenderAccount) -> int:
        if self._counts_as_delegated(sender, account):
            return min(self._config.delegated_slots_max, self._config.sender_slots_max)
        return self._config.sender_slots_max

    def _check(self, tx: Transaction, size: int, local: bool) -> StaticCheck:
        """Check all rules that need no account state. Raises PoolRejected."""
        config = self._config
        spec = self._spec
        if spec is None:
            raise PoolRejected(PoolCode.NO_HEAD, "transaction pool has no head yet")
        if size > config.transaction_bytes_max:
            raise PoolRejected(PoolCode.OVERSIZED, oversized_message(size, config.transaction_bytes_max))
        try:
            static = check_static(tx, spec, self._chain_id, self._next.gas_limit)
        except InvalidTransaction as refusal:
            raise rejected_by_rules(refusal, bool(self.forks and self.forks.suits_another(tx, refusal))) from refusal
        if not local and tx.max_priority_fee_per_gas < config.tip_min:
            raise PoolRejected(
                PoolCode.UNDERPRICED,
                f"transaction underpriced: gas tip cap {tx.max_priority_fee_per_gas}, minimum needed {config.tip_min}",
            )
        return static

    def _account(self, address: Address) -> SenderAccount:
        """The sender's account at the head. Raises PoolRejected for a contract account (EIP-3607)."""
        assert self._view is not None, "checked: there is a head"
        assert self._spec is not None, "checked: there is a head"
        account = self._view.account(address)
        if account is None:
            return SenderAccount(nonce=0, balance=0, delegated=False)
        delegated = False
        if account.code_hash != EMPTY_KECCAK:
            code = self._view.code(account.code_hash)
            try:
                check_sender_code(address, code, self._spec)
            except InvalidTransaction as refusal:
                raise rejected_by_rules(refusal) from refusal
            delegated = delegation_target(code) is not None
        return SenderAccount(nonce=account.nonce, balance=account.balance, delegated=delegated)

    def _append(self, entry: PooledTransaction, queue: AccountQueue) -> bool:
        """Put ``entry`` at the end of its sender's queue. False, without a change, if it needs ``_insert``."""
        config = self._config
        return (
            len(self._by_hash) < config.slots_max
            and self._bytes + entry.size <= config.bytes_max
            and not entry.tx.authorization_list
            and not self._counts_as_delegated(entry.sender, queue.account)
            and queue.append(entry, config.sender_slots_max)
        )

    def _insert(self, entry: PooledTransaction, queue: AccountQueue, local: bool) -> PooledTransaction:
        """Put ``entry`` anywhere into its sender's queue, and return it with its authorities.

        Raises PoolRejected, before any change, where a limit forbids it.
        """
        tx = entry.tx
        queue.check_funds(tx.nonce, entry.cost)
        if self._counts_as_delegated(entry.sender, queue.account):
            check_in_flight(tx.nonce, queue, self._config.delegated_slots_max)
        if tx.authorization_list:
            entry = replace(entry, authorities=authorities_of(tx))
            check_authorities(entry.authorities, self._queues)
        old = queue.get(tx.nonce)
        local = local or queue.local
        if old is not None:
            if not may_replace(old.tx, tx, self._config.price_bump_percent):
                raise PoolRejected(PoolCode.REPLACEMENT_UNDERPRICED, "replacement transaction underpriced")
            self._make_room(entry, queue, local, places=0, size=entry.size - old.size)
        else:
            self._check_sender_bounds(entry, queue)
            self._make_room(entry, queue, local, places=1, size=entry.size)
        queue.put(entry)
        if old is not None:
            self._remove_from_index(old)
        if entry.authorities:
            self._authorizations.add(entry)
        return entry

    def _check_sender_bounds(self, entry: PooledTransaction, queue: AccountQueue) -> None:
        config = self._config
        if len(queue) >= config.sender_slots_max:
            raise PoolRejected(PoolCode.ACCOUNT_LIMIT, f"account limit exceeded: {config.sender_slots_max}")
        if queue.queued_count >= config.sender_gapped_max and not queue.would_execute(entry):
            raise PoolRejected(
                PoolCode.ACCOUNT_LIMIT, f"account limit exceeded: {config.sender_gapped_max} not executable"
            )

    # --- eviction ---

    def _make_room(self, entry: PooledTransaction, queue: AccountQueue, local: bool, *, places: int, size: int) -> None:
        """Evict cheaper transactions until ``entry`` fits. Raises PoolRejected if there are not enough of them."""
        count = len(self._by_hash) + places - self._config.slots_max
        excess = self._bytes + size - self._config.bytes_max
        if count <= 0 and excess <= 0:
            return
        order = self._eviction
        if order is None or len(order) > 2 * len(self._by_hash) + 1_024:
            order = self._eviction = EvictionOrder(self._by_hash.values(), self._current_key)
        executable = queue.would_execute(entry) or queue.is_executable(entry.tx.nonce)
        key = eviction_key(entry, self._next.base_fee, local, executable)
        victims = order.victims(entry, key, self._queues, max(count, 0), max(excess, 0))
        if victims is None:
            if executable:
                raise PoolRejected(PoolCode.UNDERPRICED, "transaction underpriced")
            raise PoolRejected(PoolCode.POOL_FULL, "txpool is full")
        for victim in victims:
            self._drop(victim)
            self._left_out.note(victim.tx)
            for listener in self.on_evicted:
                listener(victim.tx)

    def _current_key(self, entry: PooledTransaction) -> EvictionKey | None:
        if entry.tx.hash not in self._by_hash:
            return None
        queue = self._queues[entry.sender]
        return eviction_key(entry, self._next.base_fee, queue.local, queue.is_executable(entry.tx.nonce))

    def _drop(self, entry: PooledTransaction) -> None:
        queue = self._queues[entry.sender]
        queue.remove(entry.tx.nonce)
        self._remove_from_index(entry)
        if not len(queue):
            del self._queues[entry.sender]

    def _remove_from_index(self, entry: PooledTransaction) -> None:
        del self._by_hash[entry.tx.hash]
        self._bytes -= entry.size
        if entry.authorities:
            self._authorizations.remove(entry)

    # --- a new head ---

    def on_new_head(
        self,
        view: StateView,
        spec: Spec,
        next_block: NextBlock,
        included: Iterable[Transaction] = (),
        reverted: Iterable[Transaction] = (),
        changed: Iterable[Address] | None = None,
        number: int = 0,
    ) -> None:
        """Update the pool for the new head at height ``number``, with state ``view``. ``spec``: the next block's rules.

        ``included`` and ``reverted``: transactions of the blocks that were added to and removed from the canonical
        chain. ``changed``: accounts that may differ from the last head's; by default all senders' accounts are read.
        If ``forks`` is set, its rules replace ``spec``.
        """
        included_senders: dict[Address, None] = {}
        included_hashes: dict[Hash32, None] = {}
        included_blobs: dict[Hash32, Sidecar | None] = {}
        for tx in included:
            included_senders[tx.sender] = None
            included_hashes[tx.hash] = None
            if tx.type == BLOB:
                included_blobs[tx.hash] = self.sidecar(tx.hash)
        spec = spec if self.forks is None else self.forks.now()
        rules_changed = self._spec is not spec
        gas_limit_fell = next_block.gas_limit < self._next.gas_limit
        self._view = view
        self._spec = spec
        self._next = next_block
        self._heads += 1
        self._eviction = None
        touched = None if changed is None else included_senders | dict.fromkeys(changed)
        self._left_out.on_new_head(touched)
        for address in list(self._queues) if touched is None else touched:
            if address in self._queues:
                self._update_sender(address)
        # an included transaction is only still here if its block restored an earlier state (evm_revert)
        for tx_hash in self.known(included_hashes):
            self._drop(self._by_hash[tx_hash])
        if rules_changed or gas_limit_fell:
            self._drop_invalid(spec, rules_changed)
        self._drop_expired()
        self._take_back(tx for tx in reverted if tx.hash not in included_hashes)
        # last, because keeping new blobs may drop the oldest, which the reverted transactions needed
        for tx_hash, sidecar in included_blobs.items():
            self._limbo.keep(tx_hash, sidecar, number)

    def drop(self, transaction_hash: Hash32 | None) -> None:
        """Drop one waiting transaction, or all: users of a development chain want that."""
        chosen = list(self._by_hash) if transaction_hash is None else [transaction_hash]
        for entry in [self._by_hash[tx_hash] for tx_hash in chosen if tx_hash in self._by_hash]:
            self._drop(entry)

    def on_finalized(self, number: int) -> None:
        """Drop the blobs that were kept for a reorganisation of blocks up to height ``number``."""
        self._limbo.drop_final(number)

    def _take_back(self, reverted: Iterable[Transaction]) -> None:
        added = []
        for tx in reverted:
            with suppress(PoolRejected):  # it is in the pool already, has become invalid, or finds no room
                self.add(tx, local=False, sidecar=self._limbo.take(tx.hash))
                added.append(tx)
        if returned := [tx for tx in added if tx.hash in self._by_hash]:  # later ones may have evicted earlier ones
            for listener in self.on_returned:
                listener(returned)

    def _update_sender(self, address: Address) -> None:
        """Read a sender's account at the new head and drop the transactions that it can no longer send."""
        queue = self._queues[address]
        try:
            account = self._account(address)
        except PoolRejected:  # the account has become a contract
            dropped: Sequence[PooledTransaction] = queue.in_nonce_order()
            del self._queues[address]
        else:
            dropped = queue.update_account(account)
            if not len(queue):
                del self._queues[address]
        for entry in dropped:
            self._remove_from_index(entry)

    def _drop_invalid(self, spec: Spec, rules_changed: bool) -> None:
        """Drop transactions that the new rules or gas limit make invalid."""
        for entry in list(self._by_hash.values()):
            if entry.tx.gas_limit > self._next.gas_limit:
                self._drop(entry)
            elif rules_changed:
                try:
                    check_static(entry.tx, spec, self._chain_id, self._next.gas_limit)
                except InvalidTransaction:
                    self._drop(entry)

    def _drop_expired(self) -> None:
        """Drop remote transactions that have been queued for too many heads."""
        oldest = self._heads - self._config.queued_heads_max
        if oldest <= 0:
            return
        for entry in list(self._by_hash.values()):
            if entry.head > oldest:
                break  # ``_by_hash`` is in order of arrival: all others are newer
            queue = self._queues[entry.sender]
            if not queue.local and not queue.is_executable(entry.tx.nonce):
                self._drop(entry)
