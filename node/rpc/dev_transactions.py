"""Sends unsigned transactions on a development chain: state changes (anvil_setBalance …) and impersonated accounts.

These transactions (types/transactions.py UNSIGNED) are gossiped and included like any other, so that all nodes agree on
their effects.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution.intrinsic import intrinsic_gas
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.errors import RpcError, invalid_params, refused
from evmesh.node.runtime.clock import Clock
from evmesh.node.txpool.pool import TxPool
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types.decisions import Change, Order, Settings
from evmesh.node.types.operations import ORDERS, TIME_SLOT, Operation, RestoreState, SetStorage, encode_operations
from evmesh.node.types.transactions import UNSIGNED, Transaction

NOT_DEV: Final = (
    "this network was started without --dev, so its state cannot be changed and accounts cannot be impersonated"
)
AT_ITS_OWN_PACE: Final = (
    "this network makes blocks at its own pace, but this method needs blocks on demand: evmesh up --dev --consensus bft"
)
INCLUDED_WITHIN_MS: Final = 25_000
BLOCKS_MAX: Final = 256
"""Blocks that one call of anvil_mine may wait for."""


class DevTransactions:
    """Creates unsigned transactions. ``keys``: private keys of the accounts that the node signs for."""

    def __init__(self, chain: Chain, pool: TxPool, name: str, keys: Mapping[Address, bytes], clock: Clock) -> None:
        self._chain = chain
        self._pool = pool
        self._clock = clock
        self._sender = Address(keccak256(b"evmesh/dev/" + name.encode())[12:])
        self._nonce_lock = asyncio.Lock()
        self.adding = asyncio.Lock()
        """Held by methods that read a value and then set it to a sum, so that calls at the same time all count."""
        self.keys = dict(keys)
        self.impersonated: dict[Address, None] = {}
        self.impersonates_all = False
        self.unshown: dict[Hash32, None] = {}
        """Transactions from this node's clients whose block has not come yet (dev_shown.py)."""
        self.logs_calls = True
        """Whether to log what calls say and where they fail (dev_shown.py)."""
        self.console_is_used = False
        """Whether a contract of this chain uses console.log (dev_console.py)."""

    def check(self) -> None:
        """Raise RpcError unless this is a development network."""
        if UNSIGNED not in self._chain.spec_for(self._chain.head).transaction_types:
            raise refused(f"{NOT_DEV}; start one with: evmesh up --dev")

    def may_impersonate(self, account: Address) -> bool:
        """Whether a client has enabled unsigned transactions of this account."""
        return self.impersonates_all or account in self.impersonated

    async def change_state(self, *operations: Operation) -> Hash32:
        """Send state changes in a transaction and wait until a block includes it. Returns its hash; raises RpcError."""
        self.check()
        async with self._nonce_lock:  # two calls at once must not use the same nonce
            tx = self._state_change(operations)
            self._submit(tx)
        await self.included(tx.hash)
        return tx.hash

    # --- blocks and time ---

    async def mine(self, blocks: int, step: int) -> None:
        """Wait for new blocks. Raises RpcError."""
        if not 0 < blocks <= BLOCKS_MAX:
            raise invalid_params(f"invalid argument 0: 1 to {BLOCKS_MAX} blocks can be waited for")
        if step > 1:
            raise invalid_params("invalid argument 1: blocks come at the network's own pace")
        for _ in range(blocks):
            await self.change_state()

    async def take_snapshot(self) -> int:
        """The number of a snapshot of the current state: the height of the head."""
        self.check()
        return self._chain.head.number

    async def revert(self, snapshot: int) -> bool:
        """Restore the state of a snapshot in a new block; older blocks stay. False if there is no such snapshot."""
        self.check()
        if snapshot > self._chain.head.number:
            return False
        await self.change_state(RestoreState(snapshot))
        return True

    async def increase_time(self, seconds: int) -> int:
        """Move the chain's clock forward. Returns the sum of all increases."""
        ahead = self._chain.view_at(self._chain.head).slot(ORDERS, TIME_SLOT) + seconds
        await self._set_seconds_ahead(ahead)
        return ahead

    def time(self) -> int:
        """The chain's clock."""
        return self._clock.now_ms() // 1000 + self._chain.seconds_ahead(self._chain.head)

    async def set_time(self, timestamp: int) -> None:
        """Set the chain's clock."""
        await self._set_seconds_ahead(timestamp - self._clock.now_ms() // 1000)

    async def set_next_time(self, timestamp: int) -> None:
        """Set the chain's clock, so that the next blocks have this timestamp or a later one."""
        if timestamp <= self._chain.head.timestamp:
            raise refused(f"timestamp {timestamp} is not after the head's, {self._chain.head.timestamp}")
        await self.set_time(timestamp)

    async def _set_seconds_ahead(self, seconds: int) -> None:
        self.check()
        if self._chain.genesis.consensus.facts.in_slots:
            raise refused(
                "under pos the time of blocks follows from their slots and cannot be moved; "
                "start the network with --consensus bft, or instant"
            )
        if seconds < 0:
            raise refused("the chain's time cannot go back")
        if seconds >= 2**40:
            raise refused("too far ahead: the chain's clock must be less than 2^40 seconds ahead of the node's")
        await self.change_state(SetStorage(ORDERS, TIME_SLOT, seconds))

    async def order(self, order: Order) -> int:
        """Wait until an order for the ledger is executed. Raises RpcError: this needs blocks on demand."""
        self.check()
        raise refused(AT_ITS_OWN_PACE)

    async def change(self, **settings: int | None) -> None:
        """Change settings of the chain (types/decisions.py). Raises RpcError."""
        await self.order(Change(tuple(settings.items())))

    def settings(self) -> Settings:
        """The chain's settings."""
        self.check()
        return Settings(automine=0)

    def mines_at_once(self) -> bool:
        """Whether each transaction gets a block at once. Not on this chain, which has regular blocks."""
        return False

    async def wait_for_block(self, tx: Transaction) -> None:
        """Wait until a transaction is in a block, if one comes at once."""

    # --- transactions ---

    pays_for_all = False
    """Whether impersonated accounts pay for their gas, as in anvil."""

    def send_unsigned(self, account: Address, filled: Transaction, pays: bool) -> Transaction:
        """Add a transaction of this account to the pool, without a signature. Raises RpcError.

        ``pays``: whether the account pays for the gas.
        """
        self.check()
        tx = replace(filled, type=UNSIGNED, origin=account)
        if not pays:
            tx = replace(tx, max_fee_per_gas=0, max_priority_fee_per_gas=0)
        self._submit(tx)
        return tx

    def _state_change(self, operations: Sequence[Operation]) -> Transaction:
        tx = Transaction(
            type=UNSIGNED,
            nonce=self._pool.pending_nonce(self._sender),
            gas_limit=0,
            to=ORDERS,
            value=0,
            data=encode_operations(operations),
            max_fee_per_gas=0,
            max_priority_fee_per_gas=0,
            chain_id=self._chain.chain_id,
            origin=self._sender,
        )
        head = self._chain.head
        specs = self._chain.schedule.specs_from(head.number, head.timestamp)  # a fork may come before its block
        needed = max(max(intrinsic_gas(tx, spec)) for spec in specs)
        # The height makes the hash unique: after evm_revert the same state change may be sent with the same nonce.
        return replace(tx, gas_limit=needed + head.number)

    def _submit(self, tx: Transaction) -> None:
        try:
            self._pool.add(tx, local=True)
        except PoolRejected as error:
            raise refused(error.message) from error

    async def included(self, transaction_hash: Hash32) -> None:
        """Wait until a canonical block includes the transaction. Raises RpcError after INCLUDED_WITHIN_MS."""
        if not await self.wait_for(lambda: self._chain.transaction_location(transaction_hash) is not None):
            raise RpcError(
                -32000,
                f"0x{transaction_hash.hex()} is in no block after {INCLUDED_WITHIN_MS} ms: does the chain go on?",
            )

    async def wait_for(self, condition: Callable[[], bool], time_ms: int = INCLUDED_WITHIN_MS) -> bool:
        """Check ``condition`` now and whenever the chain changes. False if it is not met within this time."""
        chain_changed = asyncio.Event()

        def on_news(news: NewHead) -> None:
            chain_changed.set()

        unsubscribe = self._chain.feed.subscribe(on_news, NewHead)
        try:
            async with asyncio.timeout(time_ms / 1000):
                while not condition():
                    await chain_changed.wait()
                    chain_changed.clear()
            return True
        except TimeoutError:
            return False
        finally:
            unsubscribe()
