"""Connects compiled code with the host: answers its questions, and writes its changes after a successful message.

The answers only read from the host. Nothing changes before ``write_back``, so a message can be given up at any time.
"""

from __future__ import annotations

import ctypes
import functools
import struct
from collections.abc import Iterator, Sequence
from typing import Final

from evmesh.node.evm.message import BlockEnvironment, TransactionEnvironment
from evmesh.node.evm.native.accesses import changes, looked_at
from evmesh.node.evm.native.arena import Arena, Counters, get, get_signed, put
from evmesh.node.evm.native.codes import CodeCache
from evmesh.node.evm.native.compiler.types import layout, size_of
from evmesh.node.evm.native.runtime import records
from evmesh.node.evm.native.runtime.records import Account, Run, Slot
from evmesh.node.evm.spec import Spec
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.receipts import Log

CALLBACK: Final = ctypes.CFUNCTYPE(ctypes.c_int64, ctypes.c_void_p, ctypes.c_uint64, ctypes.c_uint64, ctypes.c_uint64)
EMPTY_HASH: Final = records.EMPTY_KECCAK.to_bytes(32, "big")
RIPEMD160: Final = Address(bytes(19) + b"\x03")
"""This account stays touched after a revert, because of the main network's block 2,675,119 (EIP-161)."""
_STATE: Final = struct.Struct("<32s32sQQQQQ")
"""The fields of an account from ``balance`` to ``flags``."""
_FLAGS: Final = struct.Struct("<Q")
_LOG_HEAD: Final = struct.Struct("<QQQ")
_SLOT: Final = struct.Struct("<32s32sQ32x32sQQ32x")
"""The fields key, value, flags, loaded, loaded_flags and owner of a slot."""
_ANSWERED_SLOT: Final = struct.Struct("<32sQ32s32sQ")
"""The fields of a slot from ``value`` to ``loaded_flags``."""
_ACCOUNT_BYTES: Final = size_of(Account)
_SLOT_BYTES: Final = size_of(Slot)
_BALANCE_AT: Final = layout(Account)["balance"].offset
_CODE_AT: Final = layout(Account)["code"].offset
_FLAGS_AT: Final = layout(Account)["flags"].offset
_ANSWER_AT: Final = layout(Run)["answer"].offset
_LOADED_AT: Final = layout(Slot)["loaded"].offset
ACCOUNTS_KEPT: Final = 24
SLOTS_KEPT: Final = 128
"""With more in the tables, looking through them takes longer than reading again what the next block needs."""
_TWELVE_ZEROS: Final = bytes(12)


class Content:
    """What the tables have after a block: accounts and slots of the state with this root. None: of no known state."""

    __slots__ = ("root", "spec")

    def __init__(self, spec: Spec | None = None) -> None:
        self.root: Hash32 | None = None
        self.spec = spec


class Bridge:
    """Connects an arena with the host of its running message."""

    def __init__(self, codes: CodeCache, seed: int) -> None:
        self._callback = CALLBACK(self._answer)
        self.arena = Arena(ctypes.cast(self._callback, ctypes.c_void_p).value or 0, seed)
        self.codes = codes
        """The source of codes. Set it before a message or a block."""
        self.kept: list[object] = []
        """Objects that must exist until the next message."""
        self.addresses: list[Address] = []
        """The addresses of the accounts in the table, in the same order."""
        self.numbers: dict[Address, int] = {}
        """The positions of the addresses in the table."""
        self._loaded: list[tuple[bytes, int, int]] = []
        self.content = Content()
        self._block: BlockEnvironment | None = None
        """The block whose values are in ``Surroundings``."""
        self.interrupt: BaseException | None = None

    def begin(
        self, target: Address, host: JournaledState, block: BlockEnvironment, tx: TransactionEnvironment, spec: Spec
    ) -> None:
        """Prepare a message and set its host. Raises OverflowError if a value of the block does not fit into a word."""
        self._forget()
        self._ask_from_now_on(host, block, spec)
        hashes = b"".join(tx.blob_versioned_hashes)
        place = 0
        if hashes:
            self.kept.append(hashes)
            place = address_of(hashes)
        self.arena.begin(target[::-1] + _TWELVE_ZEROS, place, len(tx.blob_versioned_hashes))
        self.arena.surroundings.view[:64] = tx.origin[::-1] + _TWELVE_ZEROS + tx.gas_price.to_bytes(32, "little")

    def begin_block(self, host: JournaledState, block: BlockEnvironment, spec: Spec, unchanged: bool) -> None:
        """Prepare the tables for many transactions. They keep their content if it belongs to the host's state.

        ``unchanged``: the host's state is the one with the root of its view. Raises OverflowError if a value of the
        block does not fit into a word.
        """
        content = self.content
        if (
            not unchanged
            or content.root != host.view.root
            or content.spec is not spec
            or len(self.addresses) > ACCOUNTS_KEPT
            or self.arena.counters().slots_count > SLOTS_KEPT
        ):
            self._forget()
            self.arena.begin(bytes(32), 0, 0)
        self.content = Content(spec)
        self._ask_from_now_on(host, block, spec)

    def _forget(self) -> None:
        self.content = Content()
        self.kept.clear()
        self.addresses.clear()
        self.numbers.clear()
        self._loaded.clear()

    def _ask_from_now_on(self, host: JournaledState, block: BlockEnvironment, spec: Spec) -> None:
        self._host = host
        self._precompiles = spec.precompiles
        self._lists = spec.access_lists
        self._storage_collides = spec.evm.storage_collides
        self._burns = spec.evm.self_destruct_burns
        self.interrupt = None
        if block is not self._block:
            self._block = None
            self.arena.surroundings.view[64:] = block_words(block)
            self._block = block
            self.arena.forget_hashes()

    def state_of(self, number: int) -> tuple[bytes, bytes, int, int, int, int, int]:
        """The fields from ``balance`` to ``flags`` of the account at a position in the table."""
        return _STATE.unpack_from(self.arena.accounts.view, number * _ACCOUNT_BYTES + _BALANCE_AT)

    def keep(self, thing: object) -> None:
        """Keep an object until the next message."""
        self.kept.append(thing)

    # --- questions ---

    def _answer(self, run: int, question: int, a: int, b: int) -> int:
        try:
            if question == records.ASK_SLOT:
                return self._slot(a, b)
            if question == records.ASK_ACCOUNT:
                return self._account(a)
            if question == records.ASK_CODE:
                return self._code(a)
            if question == records.ASK_PRECOMPILE:
                return self._precompile(a, b)
            assert self._block is not None
            number = int.from_bytes(self._block.block_hash(a), "big")
            self.arena.run.view[_ANSWER_AT : _ANSWER_AT + 32] = number.to_bytes(32, "little")
            return 0
        except BaseException as error:
            # exceptions cannot pass compiled code; the plain machine gets the same one, interrupts are raised later
            if not isinstance(error, Exception):
                self.interrupt = error
            put(self.arena.run, Run, "given_up", 1)
            return -1

    def _account(self, place: int) -> int:
        view = self.arena.accounts.view
        at = place - self.arena.accounts.address
        address = Address(view[at : at + 20].tobytes()[::-1])
        exists, nonce, balance, code_hash, warm, created, destroyed = self._host.account_facts(address)
        flags = exists * records.EXISTS | created * records.CREATED | destroyed * records.DESTROYED
        if warm:
            flags |= records.WARM | records.ALWAYS_WARM
        if address in self._precompiles:
            flags |= records.PRECOMPILE
        if address == RIPEMD160:
            flags |= records.TOUCH_SURVIVES
        code = jumps = 0
        if code_hash == EMPTY_HASH:
            flags |= records.CODE_LOADED
            code, _, jumps = self.codes.empty
            if nonce == 0 and not self._host.can_create_at(address):
                flags |= records.HAS_STORAGE
        word = balance.to_bytes(32, "little")
        _STATE.pack_into(view, at + _BALANCE_AT, word, code_hash[::-1], nonce, code, 0, jumps, flags)
        self.numbers[address] = len(self.addresses)
        self.addresses.append(address)
        self._loaded.append((word, nonce, flags))
        return 0

    def _code(self, place: int) -> int:
        at = place - self.arena.accounts.address
        view = self.arena.accounts.view
        address = Address(view[at : at + 20].tobytes()[::-1])
        ready = self.codes.get(self._host.code(address))
        self.kept.append(ready)
        struct.pack_into("<QQQ", view, at + _CODE_AT, ready.address, ready.size, ready.jumps_address)
        return 0

    def _slot(self, place: int, account: int) -> int:
        view = self.arena.slots.view
        at = place - self.arena.slots.address
        account -= self.arena.accounts.address
        owner = account // _ACCOUNT_BYTES
        key = int.from_bytes(view[at : at + 32], "little")
        number, before, is_warm = self._host.slot_facts(self.addresses[owner], key)
        (flags,) = _FLAGS.unpack_from(self.arena.accounts.view, account + _FLAGS_AT)
        if flags & records.BORN and self._storage_collides:
            number = before = 0  # for this message the account is new, whatever the host has
        value = number.to_bytes(32, "little")
        original = value if before == number else before.to_bytes(32, "little")
        warm = records.WARM if is_warm else 0
        _ANSWERED_SLOT.pack_into(view, at + 32, value, warm, original, value, warm)
        return 0

    def _precompile(self, place: int, data: int) -> int:
        arena = self.arena
        number = (place - arena.accounts.address) // _ACCOUNT_BYTES
        precompile = self._precompiles[self.addresses[number]]
        size = get(arena.run, Run, "returned_size")
        text = ctypes.string_at(data, size) if size else b""
        left = get_signed(arena.run, Run, "question_gas") - precompile.gas(text)
        if left < 0:
            return -1
        output = precompile.run(text)
        if output is None:
            return -1
        if len(output) > arena.returned.size:
            put(arena.run, Run, "given_up", 1)
            return -1
        arena.returned.view[: len(output)] = output
        put(arena.run, Run, "returned_size", len(output))
        return left

    # --- the result ---

    def write_back(self, counters: Counters) -> None:
        """Write the changes of the message to the host: accounts, code, slots, refund, logs."""
        host = self._host
        arena = self.arena
        accounts = arena.accounts.view
        for number, (old_balance, old_nonce, old_flags) in enumerate(self._loaded):
            at = number * _ACCOUNT_BYTES + _BALANCE_AT
            balance, _, nonce, code, code_size, _, flags = _STATE.unpack_from(accounts, at)
            address = self.addresses[number]
            fresh = flags & ~old_flags
            if fresh & records.CREATED:
                host.mark_created(address, self._storage_collides)
            if balance != old_balance:
                host.set_balance(address, int.from_bytes(balance, "little"))
            if nonce != old_nonce:
                host.set_nonce(address, nonce)
            if flags & records.CODE_CHANGED:
                host.set_code(address, ctypes.string_at(code, code_size))
            if flags & records.TOUCHED:
                if flags & records.EXISTS:
                    host.touch(address)
                else:
                    self._touch_and_undo(address)
            if fresh & records.WARM:
                host.access_address(address)
            if fresh & records.DESTROYED:
                host.mark_destroyed(address, self._burns)
        slots = arena.slots.view[: counters.slots_count * _SLOT_BYTES]
        addresses, number_of = self.addresses, int.from_bytes
        for key, value, flags, loaded, loaded_flags, owner in _SLOT.iter_unpack(slots):
            if owner & records.TRANSIENT:
                if value != loaded:
                    address = addresses[owner ^ records.TRANSIENT]
                    host.set_transient_storage(address, number_of(key, "little"), number_of(value, "little"))
            elif value != loaded:
                slot = number_of(key, "little")
                host.set_storage(addresses[owner], slot, number_of(value, "little"))
                if flags != loaded_flags:
                    host.access_slot(addresses[owner], slot)
            elif flags != loaded_flags:
                host.access_slot(addresses[owner], number_of(key, "little"))
        if counters.refund:
            host.add_refund(counters.refund)
        if counters.logs_count:
            host.emit_logs(LaterLogs(self.arena.logs.view[: counters.logs_length], self.addresses))
        self._tell_what_was_looked_at()

    def settle(self) -> None:
        """Write the changes of all transactions since ``begin_block`` to the host, within one transaction there.

        A deleted account becomes a touched empty one. The end of that transaction deletes it. Then the tables have the
        host's state, unless it has new contracts: these have their code in memory that the next block uses again.
        """
        host = self._host
        self._tell_what_was_looked_at()
        if self._lists:
            host.changed(changes(self.arena, self.addresses))
        accounts = self.arena.accounts.view
        for number, (old_balance, old_nonce, old_flags) in enumerate(self._loaded):
            at = number * _ACCOUNT_BYTES + _BALANCE_AT
            balance, _, nonce, code, code_size, _, flags = _STATE.unpack_from(accounts, at)
            address = self.addresses[number]
            if flags & records.BORN:
                host.mark_created(address, self._storage_collides)
            if balance != old_balance:
                host.set_balance(address, int.from_bytes(balance, "little"))
            if nonce != old_nonce:
                host.set_nonce(address, nonce)
            if flags & records.CODE_CHANGED:
                host.set_code(address, ctypes.string_at(code, code_size))
            if (flags ^ old_flags) & records.EXISTS:
                host.touch(address)
            if flags & (records.BORN | records.CODE_CHANGED):
                self.content = Content()
            self._loaded[number] = balance, nonce, flags
        slots = self.arena.slots.view[: self.arena.counters().slots_count * _SLOT_BYTES]
        addresses, number_of = self.addresses, int.from_bytes
        for number, (key, value, _, loaded, _, owner) in enumerate(_SLOT.iter_unpack(slots)):
            if value != loaded and not owner & records.TRANSIENT:
                host.set_storage(addresses[owner], number_of(key, "little"), number_of(value, "little"))
                at = number * _SLOT_BYTES + _LOADED_AT
                slots[at : at + 32] = value

    def write_back_failure(self) -> None:
        """Revert everything except the touch that survives."""
        for number, (_, _, flags) in enumerate(self._loaded):
            if flags & records.TOUCH_SURVIVES:
                now = view_u64(self.arena.accounts.view, number * _ACCOUNT_BYTES + _FLAGS_AT)
                if now & records.TOUCHED:
                    self._touch_and_undo(self.addresses[number])
        self._tell_what_was_looked_at()

    def _tell_what_was_looked_at(self) -> None:
        if self._lists:
            self._host.looked_at(*looked_at(self.arena, self.addresses))

    def _touch_and_undo(self, address: Address) -> None:
        """Touch an account without creating it."""
        checkpoint = self._host.checkpoint()
        self._host.touch(address)
        self._host.rollback(checkpoint)


class LaterLogs:
    """Logs that are decoded when they are first read. Before, they only cost a copy of their bytes."""

    def __init__(self, records: memoryview, addresses: Sequence[Address]) -> None:
        self._records = bytes(records)
        self._addresses = tuple(addresses)

    def __iter__(self) -> Iterator[Log]:
        return iter(read_logs(memoryview(self._records), self._addresses))


def read_logs(view: memoryview, addresses: Sequence[Address]) -> list[Log]:
    """Decode log records. ``addresses`` are in the order of the table."""
    logs: list[Log] = []
    at = 0
    ahead = 1
    while at < len(view):
        _, topics, size = _LOG_HEAD.unpack_from(view, at)
        record = 24 + 32 * topics + ((size + 7) & ~7)
        # contracts often write many logs of the same form, so try twice as many at once as the last time
        rows = view[at : at + min(ahead, (len(view) - at) // record) * record]
        alike = 1 if ahead == 1 else _alike(rows, record, topics, size)
        end = 3 + topics
        logs += [
            _NEW_LOG(Log, (addresses[row[0]], row[3:end], row[end]))
            for row in _log_shape(topics, size).iter_unpack(rows[: alike * record])
        ]
        at += alike * record
        ahead = 2 * ahead if alike * record == len(rows) else 1
    return logs


_NEW_LOG: Final = tuple.__new__
"""Creates a named tuple without its own constructor, which is slow."""


def _alike(rows: memoryview, record: int, topics: int, size: int) -> int:
    """The number of records at the start with these topics and this size."""
    words = rows.cast("Q")
    heads = zip(words[1 :: record // 8].tolist(), words[2 :: record // 8].tolist(), strict=True)
    wanted = topics, size
    return next((place for place, head in enumerate(heads) if head != wanted), len(rows) // record)


@functools.lru_cache(maxsize=256)
def _log_shape(topics: int, size: int) -> struct.Struct:
    """The format of a log's record: account, number of topics, size, then topics and data."""
    return struct.Struct(f"<QQQ{'32s' * topics}{size}s{-size % 8}x")


def block_words(block: BlockEnvironment) -> bytes:
    """The fields of ``Surroundings`` after those of the transaction."""
    words = (
        int.from_bytes(block.coinbase, "big"),
        block.timestamp,
        block.number,
        block.difficulty,
        int.from_bytes(block.prev_randao, "big"),
        block.gas_limit,
        block.chain_id,
        block.base_fee_per_gas,
        block.blob_base_fee,
        block.slot_number,
    )
    return b"".join([word.to_bytes(32, "little") for word in words])


def view_u64(view: memoryview, at: int) -> int:
    """Read eight bytes as a number."""
    return int.from_bytes(view[at : at + 8], "little")


def address_of(data: bytes) -> int:
    """The memory address of the bytes. The caller must keep them alive."""
    return ctypes.cast(ctypes.c_char_p(data), ctypes.c_void_p).value or 0
