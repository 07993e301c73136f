"""Log records: account, number of topics and size of the data, then topics and data, encoded as Python reads them."""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    apart,
    inline,
    is_null,
    store64,
    store256,
    swap_bytes,
    unlikely,
)
from evmesh.node.evm.native.compiler.types import ptr, u64, u256
from evmesh.node.evm.native.runtime.records import Account, Rules, Run
from evmesh.node.evm.native.runtime.world import find_account, give_up, keep_account, touch
from evmesh.node.evm.transfer_logs import EMITTER, TRANSFER_TOPIC

HEAD: Final = 24
EMITTER_WORD: Final = int.from_bytes(EMITTER, "big")
TOPIC_WORD: Final = int.from_bytes(TRANSFER_TOPIC, "big")


@inline
def record_size(topics: u64, size: u64) -> u64:
    """The bytes of a record with so many topics and bytes of data."""
    return ((size + 7) & ~u64(7)) + HEAD + 32 * topics


@inline
def add_log(run: Run, account: Account, topics: u64, size: u64) -> ptr:
    """Reserve room for a log. Its topics start after ``HEAD`` bytes.

    If there is no room, return 0 and give the message up.
    """
    used: u64 = record_size(topics, size)
    if unlikely(used > run.logs_capacity - run.logs_length):
        give_up(run)
        return ptr(0)
    record: ptr = run.logs + run.logs_length
    store64(record, 0, account.number)
    store64(record, 8, topics)
    store64(record, 16, size)
    run.logs_length += used
    run.logs_count += 1
    return record


@apart
def log_transfer(run: Run, sender: Account, recipient: Account, value: u256) -> None:
    """Add the log for a transfer of wei between two accounts (EIP-7708)."""
    if ptr(sender) == ptr(recipient):
        return
    emitter = find_account(run, u256(EMITTER_WORD))
    if unlikely(is_null(emitter)):
        return
    record: ptr = add_log(run, emitter, u64(3), u64(32))
    if unlikely(is_null(record)):
        return
    store256(record, 24, swap_bytes(u256(TOPIC_WORD)))
    store256(record, 56, swap_bytes(sender.address))
    store256(record, 88, swap_bytes(recipient.address))
    store256(record, 120, swap_bytes(value))


def transfer(run: Run, sender: Account, recipient: Account, value: u256) -> None:
    """Transfer wei from an account that has enough, and log it if the fork has such logs.

    Touches both accounts, also for 0.
    """
    touch(run, sender)
    touch(run, recipient)
    if value != 0:
        keep_account(run, sender)
        sender.balance -= value
        keep_account(run, recipient)
        recipient.balance += value
        if Rules(run.rules).transfer_logs != 0:
            log_transfer(run, sender, recipient, value)
