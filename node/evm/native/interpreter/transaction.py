"""Runs a whole transaction on a block's tables: buys gas, warms up, runs the message, settles gas, deletes accounts.

All results stay in the tables. A transaction that is given up leaves no changes, so that another machine can run it.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    apart,
    call_handler,
    inline,
    is_null,
    load8,
    load32,
    load256,
    load_pointer,
    swap_bytes,
    unlikely,
)
from evmesh.node.evm.native.compiler.types import i64, ptr, size_of, u64, u256
from evmesh.node.evm.native.interpreter.calls import is_delegated
from evmesh.node.evm.native.runtime.changes import list_changes
from evmesh.node.evm.native.runtime.logs import transfer
from evmesh.node.evm.native.runtime.records import (
    CALL,
    CODE_LOADED,
    EXISTS,
    GIVEN_UP,
    HAS_STORAGE,
    PRECOMPILE,
    ROW_BYTES,
    RUNNING,
    SENDER_UNFIT,
    SUCCEEDED,
    TOUCHED,
    WARM,
    Account,
    Frame,
    Order,
    Rules,
    Run,
    Surroundings,
)
from evmesh.node.evm.native.runtime.state_gas import pay_state
from evmesh.node.evm.native.runtime.world import (
    find_account,
    find_slot,
    give_up,
    is_alive,
    keep_account,
    load_code,
    roll_back,
    touch,
)

REACHES: Final = EXISTS | TOUCHED


@apart
def begin_transaction(run: Run) -> None:
    """Reset warm marks, journal, logs and refunds. Accounts and slots keep the values after the last transaction."""
    run.transaction += 1
    run.given_up = 0
    run.refund = 0
    run.journal_length = 0
    run.journal_mark = 0
    run.logs_length = 0
    run.logs_count = 0
    run.returned_size = 0
    run.init_codes_length = 0
    run.active_count = 0
    run.destroys = 0


@apart
def warm_up_list(run: Run, order: Order) -> None:
    """Mark the accounts and slots of the access list as warm (EIP-2930)."""
    at: u64 = 0
    while at < order.access_list_size:
        account = find_account(run, load256(order.access_list, at))
        if unlikely(is_null(account)):
            return
        account.flags |= WARM
        slots: u64 = u64(load256(order.access_list, at + 32))
        at = at + 64
        while slots != 0:
            slot = find_slot(run, account, u64(0), load256(order.access_list, at))
            if unlikely(is_null(slot)):
                return
            slot.flags |= WARM
            at = at + 32
            slots = slots - 1


@apart
def open_message(run: Run, frame: Frame, order: Order, target: Account, data: ptr) -> None:
    """Open the outermost frame, with the code of the target or of its delegate (EIP-7702).

    Since Amsterdam it pays for the delegate, and for an account that its transfer creates (EIP-2780, EIP-8037). Gives
    up if it cannot.
    """
    rules = Rules(run.rules)
    gas: i64 = order.gas
    frame.state_gas = order.state_gas
    if rules.state_account != 0 and order.value != 0 and not is_alive(target):
        gas = pay_state(frame, gas, rules.state_account)
    load_code(run, target)
    if unlikely(run.given_up != 0):
        return
    source = target
    if rules.delegations != 0 and is_delegated(target):
        # the address is after the three bytes of the designator, which the shift removes
        source = find_account(run, swap_bytes(load256(target.code, 3)) >> 96)
        if unlikely(is_null(source)):
            return
        if rules.tx_recipient != 0:
            gas = gas - (rules.cold_account if (source.flags & WARM) == 0 else rules.warm_access)
        source.flags |= WARM
        if gas >= 0:
            load_code(run, source)
    if unlikely(gas < 0):
        give_up(run)
        return
    frame.withheld = 0
    if order.call_gas != 0 and gas > order.call_gas:
        frame.withheld = gas - order.call_gas
    frame.gas = gas - frame.withheld
    frame.pc = source.code
    frame.sp = frame.stack
    frame.run = ptr(run)
    frame.memory_size = 0
    frame.code = source.code
    frame.code_size = source.code_size
    frame.jumps = source.jumps
    frame.data = data
    frame.data_size = order.data_size
    frame.account = ptr(target)
    frame.caller = order.sender
    frame.value = order.value
    frame.is_static = 0
    frame.depth = 0
    frame.kind = CALL
    frame.status = RUNNING
    frame.output = frame.memory
    frame.output_size = 0
    frame.logs_mark = 0
    frame.logs_count_mark = 0
    frame.refund_mark = 0
    frame.init_codes_mark = 0
    frame.is_outermost = 1


@apart
def settle_gas(run: Run, frame: Frame, order: Order, sender: Account, coinbase: Account) -> None:
    """Apply refunds (EIP-3529) and the floor (EIP-7623), return the rest to the sender, pay the tip to the coinbase."""
    used: i64 = order.gas_limit - frame.gas
    left: i64 = frame.state_gas if frame.status == SUCCEEDED else order.state_gas
    if left > 0:
        used = used - left
    order.gas_used_before_refund = used if used > order.floor else order.floor
    refund: i64 = run.refund
    cap: i64 = i64(u64(used) // order.refund_quotient)
    if refund > cap:
        refund = cap
    used = used - refund
    if used < order.floor:
        used = order.floor
    order.gas_used = used
    sender.balance += u256(order.gas_limit - used) * order.price
    coinbase.balance += u256(used) * order.tip
    coinbase.flags |= REACHES
    coinbase.looked_at = 1


@inline
def goes(account: Account) -> bool:
    """Whether the account is deleted: touched, existing and empty."""
    return (account.flags & REACHES) == REACHES and not is_alive(account)


@inline
def active_account(run: Run, at: u64) -> Account:
    """An account that this transaction has used."""
    return Account(run.accounts + u64(load32(run.active, at << 2)) * size_of(Account))


@apart
def remove_empty(run: Run) -> None:
    """Delete touched empty accounts (EIP-161). Gives up if one has storage, as only the host knows all its slots."""
    at: u64 = 0
    while at < run.active_count:
        account = active_account(run, at)
        if goes(account) and unlikely((account.flags & HAS_STORAGE) != 0):
            give_up(run)
            return
        at = at + 1
    at = u64(0)
    while at < run.active_count:
        account = active_account(run, at)
        if goes(account):
            account.flags &= ~u64(EXISTS)
        at = at + 1


@inline
def run_code(run: Run, frame: Frame) -> None:
    """Run the code of an open message, if there is some."""
    if frame.code_size == 0:
        frame.gas += frame.withheld
        frame.status = SUCCEEDED
    else:
        first: ptr = load_pointer(run.rows, u64(load8(frame.pc)) * ROW_BYTES)
        call_handler(first, frame, frame.pc, frame.sp, frame.gas, run.rows)


@inline
def is_fit(sender: Account, order: Order) -> bool:
    """Whether the account has the order's nonce and funds, and is known to have no code."""
    has_no_code: bool = (sender.flags & CODE_LOADED) != 0 and sender.code_size == 0
    return has_no_code and sender.nonce == order.nonce and sender.balance >= order.funds


@apart
def run_transaction(run: Run, frame: Frame, order: Order, data: ptr) -> None:
    """Run a transaction. Afterwards ``order.status`` is the status of the message, SENDER_UNFIT or GIVEN_UP.

    ``frame`` needs its memory and stack.
    """
    begin_transaction(run)
    order.status = GIVEN_UP
    sender = find_account(run, order.sender)
    if unlikely(is_null(sender)):
        return
    if order.checks_sender != 0 and unlikely(not is_fit(sender, order)):
        order.status = SENDER_UNFIT
        return
    target = find_account(run, order.target)
    if unlikely(is_null(target)):
        return
    coinbase = find_account(run, Surroundings(run.surroundings).coinbase)
    if unlikely(is_null(coinbase)):
        return
    if unlikely((target.flags & PRECOMPILE) != 0):
        return
    keep_account(run, coinbase)
    touch(run, sender)
    keep_account(run, sender)
    sender.balance -= order.cost
    sender.nonce += 1
    sender.flags |= WARM
    target.flags |= WARM
    if order.warm_coinbase != 0:
        coinbase.flags |= WARM
    if order.access_list_size != 0:
        warm_up_list(run, order)
    mark: u64 = run.journal_length
    run.journal_mark = mark
    frame.journal_mark = mark
    if run.given_up == 0:
        open_message(run, frame, order, target, data)
    if run.given_up == 0:
        transfer(run, sender, target, order.value)
        run_code(run, frame)
    # a deleted account loses all its slots, and only the host knows them
    if run.given_up == 0 and frame.status != GIVEN_UP and run.destroys == 0:
        order.gas_left = frame.gas
        order.state_gas_left = frame.state_gas
        settle_gas(run, frame, order, sender, coinbase)
        if order.removes_empty != 0:
            remove_empty(run)
        if order.lists_changes != 0:
            list_changes(run, order.lists_changes)
        if run.given_up == 0:
            order.status = frame.status
            if order.call_gas == 0:
                return
    run.logs_count = 0  # nobody reads a call's logs, and making objects of them would hold Python's lock
    roll_back(run, u64(0))


@apart
def run_system_call(run: Run, frame: Frame, order: Order, data: ptr) -> None:
    """As ``run_transaction``, for a call by the rules of the block. Nobody pays, and all accounts start cold.

    ``order.call_gas`` is the gas that it may use here. Its changes stay.
    """
    run.is_system_call = 1
    make_system_call(run, frame, order, data)
    run.is_system_call = 0


@apart
def make_system_call(run: Run, frame: Frame, order: Order, data: ptr) -> None:
    """Run the message, while all accounts start cold."""
    begin_transaction(run)
    order.status = GIVEN_UP
    target = find_account(run, order.target)
    if unlikely(is_null(target)):
        return
    frame.journal_mark = 0
    load_code(run, target)
    if run.given_up != 0 or (target.flags & PRECOMPILE) != 0 or is_delegated(target):
        return
    open_message(run, frame, order, target, data)
    if run.given_up == 0:
        run_code(run, frame)
    if run.given_up == 0 and frame.status != GIVEN_UP and run.destroys == 0:
        order.gas_left = frame.gas
        order.state_gas_left = frame.state_gas
        remove_empty(run)
        if run.given_up == 0:
            order.status = frame.status
            return
    roll_back(run, u64(0))
