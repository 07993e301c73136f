"""prestateTracer: the accounts and slots that a transaction accesses, before it; with ``diffMode`` also after it.

The tracer reads each account before the transaction can change it: sender, recipient, coinbase and authorities before
gas is bought, all others before the instruction that accesses them.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from evmesh.node.crypto.hashes import EMPTY_KECCAK
from evmesh.node.evm.addresses import create2_address, create_address, delegation_target
from evmesh.node.evm.frame import Frame
from evmesh.node.evm.message import Message
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Outcome
from evmesh.node.evm.tracers.transaction_tracer import Budget, Json, TransactionStart, TransactionTracer
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32, word_to_address
from evmesh.node.state.journal import JournaledState

_SLOT_BYTES: Final = 140
_ACCOUNT_BYTES: Final = 200
_SLOTS: Final = (int(Opcode.SLOAD), int(Opcode.SSTORE))
_ACCOUNTS: Final = (
    int(Opcode.BALANCE),
    int(Opcode.EXTCODECOPY),
    int(Opcode.EXTCODEHASH),
    int(Opcode.EXTCODESIZE),
    int(Opcode.SELFDESTRUCT),
)
_CALLS: Final = (int(Opcode.CALL), int(Opcode.CALLCODE), int(Opcode.DELEGATECALL), int(Opcode.STATICCALL))
_WATCHED: Final = frozenset((*_SLOTS, *_ACCOUNTS, *_CALLS, int(Opcode.CREATE), int(Opcode.CREATE2)))


@frozen
class PrestateTracerConfig:
    """geth's options."""

    diff_mode: bool = False
    disable_code: bool = False
    disable_storage: bool = False
    include_empty: bool = False


@dataclass(slots=True)
class _Before:
    """An account before the transaction."""

    balance: int
    nonce: int
    code_hash: Hash32
    code: bytes
    storage: dict[int, int] = field(default_factory=dict)

    @property
    def is_empty(self) -> bool:
        return not (self.balance or self.nonce or self.code_hash != EMPTY_KECCAK)


class PrestateTracer(TransactionTracer):
    """Reads each account and slot from the host once, before its first change."""

    def __init__(self, config: PrestateTracerConfig, budget: Budget) -> None:
        self._config = config
        self._budget = budget
        self._before: dict[Address, _Before] = {}
        self._result: Json = {}
        self._host: JournaledState | None = None

    def begin(self, start: TransactionStart) -> None:
        """Start a new trace, and read the accounts that the transaction itself accesses."""
        self._before = {}
        self._result = {}
        host = self._host = start.host
        if not start.is_create:
            delegate = delegation_target(host.code(start.target))
            if delegate is not None:
                self._read(host, delegate)
        for address in (start.sender, start.target, start.coinbase, *start.authorities):
            self._read(host, address)

    def enter(self, message: Message) -> None:
        """Read the account whose code the transaction runs: one of its own authorizations can have named it."""
        if message.depth == 0 and self._host is not None:
            self._read(self._host, message.code_address)

    def step(self, frame: Frame, opcode: int) -> None:
        """Read the accounts and slots that the instruction accesses."""
        self._budget.step()
        if opcode not in _WATCHED:
            return
        stack, host = frame.stack, frame.host
        size = len(stack)
        if opcode in _SLOTS:
            if size >= 1:
                self._read_slot(host, frame.address, stack[-1])
        elif opcode in _ACCOUNTS:
            if size >= 1:
                self._read(host, word_to_address(stack[-1]))
        elif opcode in _CALLS:
            if size >= 5:
                called = word_to_address(stack[-2])
                self._read(host, called)
                delegate = delegation_target(host.code(called))
                if delegate is not None:
                    self._read(host, delegate)
        elif opcode == Opcode.CREATE:
            self._read(host, create_address(frame.address, host.nonce(frame.address)))
        elif size >= 4:
            self._read_created(frame)

    def _read_created(self, frame: Frame) -> None:
        offset, length, salt = frame.stack[-2], frame.stack[-3], frame.stack[-4]
        if length * max(frame.prices.initcode_word, frame.prices.keccak_word) > 32 * frame.gas:
            return  # there is not enough gas
        init_code = bytes(frame.memory[offset : offset + length]).ljust(length, b"\x00") if length else b""
        self._read(frame.host, create2_address(frame.address, salt.to_bytes(32, "big"), init_code))

    def _read(self, host: JournaledState, address: Address) -> None:
        if address in self._before:
            return
        code = b"" if self._config.disable_code else host.code(address)
        self._budget.hold(_ACCOUNT_BYTES + 2 * len(code))
        self._before[address] = _Before(host.balance(address), host.nonce(address), host.code_hash(address), code)

    def _read_slot(self, host: JournaledState, address: Address, slot: int) -> None:
        if self._config.disable_storage:
            return
        self._read(host, address)
        storage = self._before[address].storage
        if slot not in storage:
            self._budget.hold(_SLOT_BYTES)
            storage[slot] = host.storage(address, slot)

    def end(self, gas_used: int, outcome: Outcome, host: JournaledState) -> None:
        """Make the result. In diff mode, compare with the state after the transaction."""
        shown = {
            address: before
            for address, before in self._before.items()
            if self._config.include_empty or not before.is_empty
        }
        if not self._config.diff_mode:
            self._result = {to_data(address): _account(before) for address, before in shown.items()}
            return
        pre: Json = {}
        post: Json = {}
        for address, before in self._before.items():
            if host.is_destroyed(address) and not host.account_exists(address):  # with EIP-8246 a balance stays
                changed = dict(before.storage)
            else:
                after, changed = self._after(address, before, host)
                if not after and not changed:
                    continue
                post[to_data(address)] = after
            if address in shown:
                pre[to_data(address)] = _account(
                    _Before(before.balance, before.nonce, before.code_hash, before.code, changed)
                )
        self._result = {"post": post, "pre": pre}

    def _after(self, address: Address, before: _Before, host: JournaledState) -> tuple[Json, dict[int, int]]:
        """(changed fields with their new values, changed slots with their old values). Omits slots with value 0."""
        after: Json = {}
        balance, nonce, code_hash = host.balance(address), host.nonce(address), host.code_hash(address)
        if balance != before.balance:
            after["balance"] = hex(balance)
        if nonce != before.nonce:
            after["nonce"] = nonce
        if code_hash != before.code_hash:
            after["codeHash"] = to_data(code_hash if code_hash != EMPTY_KECCAK else bytes(32))
            if not self._config.disable_code:
                code = host.code(address)
                if code:
                    after["code"] = to_data(code)
        storage: dict[int, int] = {}
        changed: dict[int, int] = {}
        for slot, old in before.storage.items():
            new = host.storage(address, slot)
            if new != old:
                storage[slot] = new
                if old:
                    changed[slot] = old
        written = {slot: value for slot, value in storage.items() if value}
        if written:
            after["storage"] = _storage(written)
        return after, changed

    def result(self) -> Json:
        """geth's object: accounts by address, or ``{pre, post}``."""
        return self._result


def _account(before: _Before) -> Json:
    shown: Json = {"balance": hex(before.balance)}
    if before.code:
        shown["code"] = to_data(before.code)
    if before.code_hash != EMPTY_KECCAK:
        shown["codeHash"] = to_data(before.code_hash)
    if before.nonce:
        shown["nonce"] = before.nonce
    if before.storage:
        shown["storage"] = _storage(before.storage)
    return shown


def _storage(slots: dict[int, int]) -> dict[str, str]:
    return {f"0x{slot:064x}": f"0x{value:064x}" for slot, value in slots.items()}
