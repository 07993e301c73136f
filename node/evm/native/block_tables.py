"""Runs a block's transactions on native tables: reads each account and slot once from Python, and writes at the end.

open_block ─▶ run_if_payable, or payer and run_transaction … ─▶ settle (write all changes) or abandon
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable
from typing import Final

from evmesh.node.evm.machine import BlockTables, Included, TransactionResult, block_gas
from evmesh.node.evm.message import BlockEnvironment
from evmesh.node.evm.native.arena import KEPT_BYTES, get
from evmesh.node.evm.native.bridge import Bridge, Content
from evmesh.node.evm.native.endings import outcome_of
from evmesh.node.evm.native.object_functions import OrderResults, RunOrder
from evmesh.node.evm.native.rules import GAS_MAX
from evmesh.node.evm.native.runtime import records
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.spec import Spec
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.transactions import BLOB, SET_CODE, UNSIGNED, AccessListEntry, Transaction

SHORT_GAS: Final = 500_000
"""Messages up to this gas keep Python's lock. Releasing it and getting it back takes longer than they do."""
MUCH_GAS: Final = 5_000_000
"""Transactions that used more than this gas may have used much memory."""
TABLE_GAS: Final = 2**24
"""Transactions with more gas could fill the journal, which has the changes of earlier transactions."""
ACCOUNTS_READ: Final = 256
SLOTS_READ: Final = 4_096
CODES_READ: Final = 4_096
_NOT_HERE: Final = (BLOB, SET_CODE, UNSIGNED)


class NativeTables(BlockTables):
    """The tables for one block, in one arena."""

    def __init__(
        self,
        bridge: Bridge,
        run_order: RunOrder,
        host: JournaledState,
        block: BlockEnvironment,
        spec: Spec,
        give_back: Callable[[Bridge], None],
    ) -> None:
        self._bridge = bridge
        self._run_order = run_order
        self._host = host
        self._spec = spec
        self._precompiles = spec.precompiles
        self._refund_quotient = spec.gas.refund_quotient
        self._lists = spec.access_lists
        self._base_fee = block.base_fee_per_gas
        self._give_back = give_back
        self._content = Content()
        self._listed = 0
        """The number of transactions so far."""
        self._declined: Transaction | None = None
        """The last that ``run_if_payable`` could not run. A second try would only repeat the work."""

    def payer(self, address: Address) -> tuple[int, int, bytes]:
        """The nonce, balance and code after the transactions so far."""
        number = self._bridge.numbers.get(address)
        if number is None:
            return self._host.payer(address)
        balance, _, nonce, code_at, code_size, _, flags = self._bridge.state_of(number)
        if flags & records.CODE_LOADED:
            code = ctypes.string_at(code_at, code_size) if code_size else b""
        else:
            code = self._host.code(address)
        return nonce, int.from_bytes(balance, "little"), code

    def run_transaction(
        self, tx: Transaction, sender: Address, price: int, gas: int, floor: int, call_gas: int = 0
    ) -> TransactionResult | None:
        """Apply a valid transaction. Returns None, without any effect, if only the plain machine can run it."""
        ran = None if tx is self._declined else self._run(tx, sender, price, gas, floor, call_gas, None)
        if ran is None:
            return None
        (status, gas_used, before_refund, left, state_left, output, logs), for_block = ran
        outcome = outcome_of(self._bridge, status, left, state_left, output, self._spec)
        if gas_used > MUCH_GAS:
            self._bridge.arena.shrink_transaction()
        return TransactionResult(gas_used, before_refund, outcome, logs, None, price, for_block)

    def run_if_payable(self, tx: Transaction, sender: Address, gas: int, floor: int, funds: int) -> Included | None:
        """Apply a transaction if compiled code finds that its sender can send it. Else None, without any effect."""
        if tx.max_fee_per_gas < self._base_fee:
            return None
        ran = self._run(tx, sender, tx.effective_gas_price(self._base_fee), gas, floor, 0, funds)
        if ran is None:
            self._declined = tx
            return None
        (status, gas_used, _, _, _, _, logs), for_block = ran
        if status == records.SENDER_UNFIT:
            return None
        if gas_used > MUCH_GAS:
            self._bridge.arena.shrink_transaction()
        return status == records.SUCCEEDED, gas_used, logs, for_block

    def _run(
        self, tx: Transaction, sender: Address, price: int, gas: int, floor: int, call_gas: int, funds: int | None
    ) -> tuple[OrderResults, tuple[int, int] | None] | None:
        """The results of the order, and its ``block_gas``. With ``funds`` compiled code checks the sender."""
        target = tx.to
        gas_limit = tx.gas_limit
        spec = self._spec
        state_gas = 0
        if spec.execution_gas_max is not None:  # EIP-8037
            state_gas = max(0, gas_limit - spec.execution_gas_max)
            gas -= state_gas
        used_max = min(call_gas, gas) if call_gas else gas
        has_too_much_gas = gas_limit >= GAS_MAX if call_gas else gas > TABLE_GAS
        if target is None or tx.type in _NOT_HERE or has_too_much_gas or target in self._precompiles:
            return None
        bridge = self._bridge
        results = self._run_order(
            bridge.arena.run.address,
            bridge.addresses,
            sender,
            target,
            tx.data,
            _as_words(tx.access_list) if tx.access_list else b"",
            tx.value,
            gas_limit * price,
            price,
            price - self._base_fee if price > self._base_fee else 0,
            funds or 0,
            gas_limit,
            gas,
            state_gas,
            floor,
            self._refund_quotient,
            spec.warm_coinbase,
            spec.removes_empty,
            self._listed + 1 if self._lists and not call_gas else 0,
            call_gas,
            funds is not None,
            0 if funds is None else tx.nonce,
            False,
            used_max > SHORT_GAS,
        )
        if results is None and used_max > MUCH_GAS:
            bridge.arena.shrink_transaction()
        if bridge.interrupt is not None:
            raise bridge.interrupt
        if results is None:
            return None
        status, _, before_refund, _, state_left, _, _ = results
        self._listed += status != records.SENDER_UNFIT
        for_state = state_gas - state_left if status == records.SUCCEEDED else 0
        return results, block_gas(before_refund, for_state, floor, spec)

    def run_system_call(self, caller: Address, target: Address, data: bytes, gas: int) -> Outcome | None:
        """Call ``target`` without value or fees. Returns None, without any effect, if the call must run on the host."""
        spec = self._spec
        if spec.access_lists or spec.execution_gas_max is not None:
            return None
        bridge = self._bridge
        results = self._run_order(
            bridge.arena.run.address, bridge.addresses, caller, target, data, b"",
            0, 0, self._base_fee, 0, 0, gas, gas, 0, 0, 1, False, True, 0, SHORT_GAS, False, 0, True, False,
        )  # fmt: skip
        if bridge.interrupt is not None:
            raise bridge.interrupt
        if results is None:
            return None
        status, _, _, left, state_left, output, _ = results
        return outcome_of(bridge, status, left, state_left, output, spec)

    @property
    def is_large(self) -> bool:
        """Whether the tables have many accounts or slots, or much code. Reverted calls leave their code behind."""
        arena = self._bridge.arena
        counters = arena.counters()
        return (
            counters.accounts_count > ACCOUNTS_READ
            or counters.slots_count > SLOTS_READ
            or len(self._bridge.kept) > CODES_READ
            or get(arena.run, records.Run, "deployed_length") > KEPT_BYTES
        )

    def settle(self) -> None:
        """Write all changes to the host and release the tables."""
        self._bridge.settle()
        self._content = self._bridge.content
        self.abandon()

    def committed(self, root: Hash32) -> None:
        """Name the state that the tables had after ``settle``. Does nothing if they have been used since."""
        self._content.root = root

    def abandon(self) -> None:
        """Release the tables without writing changes."""
        arena = self._bridge.arena
        arena.end(arena.counters())
        if self._spec.access_lists:
            arena.forget_changes()
        self._give_back(self._bridge)


def _as_words(access_list: tuple[AccessListEntry, ...]) -> bytes:
    """Encode an access list for compiled code: address, number of slots, slots."""
    words = []
    for address, slots in access_list:
        words += [int.from_bytes(address, "big"), len(slots), *slots]
    return b"".join([word.to_bytes(32, "little") for word in words])
