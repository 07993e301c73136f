"""Users of a simulated cluster: signed transactions, sent by JSON-RPC without a socket, and repeated until final.

    seed ──> Traffic: transfers, and calls of a counter ──> eth_sendRawTransaction at a live node
                      not included after a while: the same bytes again, at another node

Each account has one user, who sends with consecutive nonces and repeats what a crashed node lost. On another chain's
state, users also repeat the calls of its last block, so that real contracts run.

After a reorganisation the nodes must put a transaction back into their pools. So users repeat a transaction that was
in a block only after a restart, because the restarted node may have had the only copy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass
from typing import Final

from evmesh.network.abi import selector
from evmesh.network.load.contracts import bundled
from evmesh.network.remote.reader import StateReader
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.simulation import Simulation
from evmesh.network.wallet import Fees, build
from evmesh.node.evm.addresses import create_address
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.scalars import ETHER, GWEI, Address
from evmesh.node.types.transactions import Transaction

RESEND_MS: Final = 5_000
FEES: Final = Fees(100 * GWEI, GWEI)
REPEATED_MAX: Final = 500
REPEATED_BYTES_MAX: Final = 4096
REPEATED_GAS: Final = 1_000_000
REPEATED_VALUE_MAX: Final = ETHER // 10


def _calls_in(state: StateReader) -> list[tuple[Address, bytes, int]]:
    """What the transactions of the pinned block call: address, data and value."""
    block = state.answer("eth_getBlockByNumber", [hex(state.pinned.header.number), True])
    calls = [
        (Address(from_data(tx["to"], 20)), from_data(tx["input"]), min(int(tx["value"], 16), REPEATED_VALUE_MAX))
        for tx in block["transactions"][:REPEATED_MAX]
        if tx.get("to")
    ]
    return [call for call in calls if len(call[1]) <= REPEATED_BYTES_MAX]


@dataclass(slots=True)
class _Sent:
    transaction: Transaction
    at_ms: int
    """When its user last sent it, or last found it in a block."""
    starts: int
    """The number of node starts before it was last sent."""
    was_included: bool = False


class Traffic:
    """Sends ``per_second`` random transactions: transfers between accounts, and calls of a shared counter.

    New ones are sent ``until`` the condition holds. After that, only those not yet included are repeated.
    """

    def __init__(self, simulation: Simulation, per_second: float, until: Callable[[], bool] = lambda: False) -> None:
        self._simulation = simulation
        self._chance = seeded_random(simulation.seed, "traffic")
        self._chain_id = simulation.blueprint.genesis.chain_id
        self._accounts = simulation.blueprint.accounts
        self._interval_s = 1 / per_second
        genesis, state = simulation.blueprint.genesis, simulation.blueprint.state
        self._nonces = [genesis.alloc[account.address].nonce for account in self._accounts]
        self._fees = Fees(max(FEES.max_fee_per_gas, 10 * (genesis.base_fee_per_gas or 0)), GWEI)
        self._repeated = [] if state is None else _calls_in(state)
        self._waiting: dict[bytes, _Sent] = {}
        self._counter: Address | None = None
        self._increment = selector("increment()")
        self.sent: dict[bytes, Transaction] = {}
        simulation.keep(simulation.world.loop.create_task(self._run(until), name="traffic", context=Context()))

    @property
    def waiting(self) -> int:
        """Transactions that are not included yet."""
        return sum(1 for transaction_hash in self._waiting if not self._simulation.is_included(transaction_hash))

    async def _run(self, until: Callable[[], bool]) -> None:
        while True:
            if self._simulation.live() and not until():
                self._send(self._next())
            self._repeat()
            await asyncio.sleep(self._interval_s)

    def _draw(self, below: int) -> int:
        return int(self._chance.random() * below)

    def _next(self) -> Transaction:
        sender = self._draw(len(self._accounts))
        account, nonce = self._accounts[sender], self._nonces[sender]
        self._nonces[sender] += 1
        if self._counter is None:
            self._counter = create_address(account.address, nonce)
            return build(account, self._chain_id, nonce, self._fees, 2_000_000, None, data=bundled("Counter").bytecode)
        if self._draw(3) == 0:
            return build(account, self._chain_id, nonce, self._fees, 200_000, self._counter, data=self._increment)
        if self._repeated and self._draw(2) == 0:
            to, data, value = self._repeated[self._draw(len(self._repeated))]
            return build(account, self._chain_id, nonce, self._fees, REPEATED_GAS, to, value, data=data)
        to = self._accounts[self._draw(len(self._accounts))].address
        value, tip = 1 + self._draw(10**15), GWEI + self._draw(GWEI)
        return build(account, self._chain_id, nonce, Fees(self._fees.max_fee_per_gas, tip), 21_000, to, value)

    def _send(self, transaction: Transaction) -> None:
        self.sent[transaction.hash] = transaction
        self._waiting[transaction.hash] = _Sent(transaction, self._simulation.now_ms, self._starts())
        live = self._simulation.live()
        if live:
            self._simulation.submit(live[self._draw(len(live))], transaction)

    def _repeat(self) -> None:
        now_ms, starts = self._simulation.now_ms, self._starts()
        for transaction_hash, entry in list(self._waiting.items()):
            if now_ms - entry.at_ms < RESEND_MS:
                continue
            if self._simulation.judge.is_final(transaction_hash):
                del self._waiting[transaction_hash]
            elif self._simulation.is_included(transaction_hash):
                entry.was_included, entry.at_ms = True, now_ms
            elif not entry.was_included or starts > entry.starts:
                self._send(entry.transaction)

    def _starts(self) -> int:
        return sum(machine.runs for machine in self._simulation.world.machines.values())
