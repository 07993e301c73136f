"""Blocks of one fork, looked at under the rules of another."""

from __future__ import annotations

from itertools import pairwise
from typing import Any

from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Halt, HaltReason
from evmesh.node.evm.transfer_logs import EMITTER
from evmesh.node.execution.other_rules import Comparison, compare_block
from evmesh.node.execution.tracing import Replay
from evmesh.node.forks import amsterdam, berlin, istanbul, osaka, prague
from evmesh.node.primitives.scalars import Address
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.types.invalid import TransactionReason
from tests.garbage import no_cycles
from tests.unit.evm.program import call_operation, operation, program, push, returning
from tests.unit.execution.world import COINBASE, SENDERS, World, contract, transaction

KEEPER, CALLER, CLOCK, TRIER, PUSHER, COUNTER = (contract(index) for index in range(1, 7))
CODES = {
    KEEPER: program(operation(Opcode.SSTORE, 1, 7)),
    # a fixed amount that paid for a new slot until Amsterdam
    CALLER: program(call_operation(Opcode.CALL, KEEPER, gas=30_000), Opcode.POP),
    TRIER: program(call_operation(Opcode.CALL, CALLER), Opcode.POP),
    CLOCK: program(Opcode.GAS, push(0), Opcode.SSTORE),
    PUSHER: program(Opcode.PUSH0, Opcode.POP),
    COUNTER: program(push(0), Opcode.SLOAD, push(1), Opcode.ADD, push(0), Opcode.SSTORE),
}


def a_world() -> World:
    return World({address: GenesisAccount(nonce=1, code=code) for address, code in CODES.items()})


def compared(*transactions: Any, spec: Any = amsterdam.SPEC, first: int = 0) -> list[Comparison]:
    world = a_world()
    built = world.build(transactions)
    assert not built.skipped
    replay = Replay(built.block, world.view(), world.context(built.block.header))
    found = list(compare_block(replay, spec, first))
    gas = [one.before.gas_used for one in found]
    receipts = built.result.receipts
    sums = [0, *(receipt.cumulative_gas_used for receipt in receipts)]
    used = [after - before for before, after in pairwise(sums)]
    assert gas == used[first:], "what a transaction did is what its receipt says"
    assert [one.before.logs for one in found] == [receipt.logs for receipt in receipts[first:]]
    return found


def to(target: Address | None, sender: int = 0, **fields: Any) -> Any:
    return transaction(sender, to=target, **{"gas_limit": 1_000_000, "value": 0, **fields})


def test_ether_to_a_new_account_needs_ten_times_the_gas() -> None:
    new, known = compared(transaction(0), transaction(1))
    assert new.before.succeeded
    assert new.before.gas_used == 21_000
    assert new.after is not None
    assert new.after.outcome == Halt(HaltReason.OUT_OF_GAS, "before the first instruction")
    assert new.sufficient_gas_limit == 204_600
    # the account is there when the second one comes, for the first went well in its block
    assert known.after is not None
    assert (known.after.succeeded, known.after.gas_used) == (True, 21_000)
    assert known.new_logs == {EMITTER: 1}
    assert not known.differences


def test_the_same_rules_change_nothing() -> None:
    for one in compared(to(CALLER), to(CLOCK, 1), to(None, 2, data=returning(b"\x01")), spec=osaka.SPEC):
        assert one.after == one.before
        assert one.refusal is None
        assert not [*one.differences, *one.new_logs, *one.missing_logs, *one.failed_calls]


def test_a_limit_below_what_is_paid_before_code_runs_cannot_be_sent() -> None:
    data = b"\x00" * 1_000
    (found,) = compared(to(SENDERS[1], data=data, gas_limit=31_000))
    assert found.after is None
    assert found.refusal is not None
    assert found.refusal.reason is TransactionReason.INTRINSIC_GAS_BELOW_FLOOR_GAS_COST
    assert found.sufficient_gas_limit == 12_000 + 3_000 + 64 * 1_000


def test_a_refusal_does_not_keep_the_states_in_memory() -> None:
    world = a_world()
    block = world.build([to(SENDERS[1], data=bytes(1_000), gas_limit=31_000)]).block
    replay = Replay(block, world.view(), world.context(block.header))
    with no_cycles():
        assert [found.refusal is not None for found in compare_block(replay, amsterdam.SPEC)] == [True]


def test_a_limit_that_no_longer_suffices() -> None:
    (found,) = compared(to(KEEPER, gas_limit=60_000))
    assert found.after is not None
    assert not found.after.succeeded
    limit = found.sufficient_gas_limit
    assert limit is not None
    (enough,) = compared(to(KEEPER, gas_limit=limit))
    (less,) = compared(to(KEEPER, gas_limit=limit - 1))
    assert enough.after is not None
    assert less.after is not None
    assert (enough.after.succeeded, less.after.succeeded) == (True, False)


def test_the_gas_that_is_foretold_is_used_under_the_fork() -> None:
    accounts = {address: GenesisAccount(nonce=1, code=code) for address, code in CODES.items()}
    spec = amsterdam.SPEC.evolve(requests=())
    for tx in (to(KEEPER, gas_limit=60_000), to(None, data=returning(bytes(2_000)), gas_limit=600_000)):
        (found,) = compared(tx)
        assert found.sufficient_gas_limit is not None
        built = World(accounts, spec).build([to(tx.to, data=tx.data, gas_limit=found.sufficient_gas_limit)])
        assert [receipt.cumulative_gas_used for receipt in built.result.receipts] == [found.gas_used_then]


def test_an_inner_call_with_a_fixed_limit() -> None:
    (found,) = compared(to(TRIER))
    assert found.after is not None
    assert found.after.succeeded
    (call,) = found.failed_calls
    assert (call.caller, call.target, call.gas) == (CALLER, KEEPER, 30_000)
    assert found.fixed_calls == {call.path}
    assert found.sufficient_gas_limit is None
    assert [(one.address, one.part, one.slot, one.after) for one in found.differences] == [(KEEPER, "storage", 1, 0)]


def test_a_transaction_that_fails_for_a_fixed_limit_inside() -> None:
    """Only gas that is for new state alone reaches such a call, and that begins above 2^24."""
    insisting = program(
        call_operation(Opcode.CALL, KEEPER, gas=30_000), push(100), Opcode.JUMPI, operation(Opcode.REVERT, 0, 0)
    )
    insisting += bytes(100 - len(insisting)) + bytes((Opcode.JUMPDEST,))
    world = World({TRIER: GenesisAccount(nonce=1, code=insisting), KEEPER: GenesisAccount(nonce=1, code=CODES[KEEPER])})
    block = world.build([to(TRIER)]).block
    (found,) = compare_block(Replay(block, world.view(), world.context(block.header)), amsterdam.SPEC)
    assert found.after is not None
    assert not found.after.succeeded
    assert [(call.target, call.gas) for call in found.failed_calls] == [(KEEPER, 30_000)]
    assert found.sufficient_gas_limit == 2**24 + 97_920


def test_an_inner_call_that_more_gas_would_help() -> None:
    """The caller goes on without it, so nobody sees it fail."""
    generous = program(call_operation(Opcode.CALL, KEEPER), Opcode.POP)
    world = World({TRIER: GenesisAccount(nonce=1, code=generous), KEEPER: GenesisAccount(nonce=1, code=CODES[KEEPER])})
    block = world.build([to(TRIER, gas_limit=120_000)]).block
    (found,) = compare_block(Replay(block, world.view(), world.context(block.header)), amsterdam.SPEC)
    assert found.after is not None
    assert found.after.succeeded
    assert [call.target for call in found.failed_calls] == [KEEPER]
    assert not found.fixed_calls


def test_a_result_that_follows_from_gas_alone_is_shown() -> None:
    (found,) = compared(to(CLOCK))
    (difference,) = found.differences
    assert (difference.address, difference.slot) == (CLOCK, 0)
    assert difference.before != difference.after


def test_fees_are_no_difference() -> None:
    """Sender and coinbase pay and get other sums for the same result."""
    world = a_world()
    world.extend(transaction(0, to=COINBASE))
    block = world.build([transaction(0, to=COINBASE, nonce=1)]).block
    (found,) = compare_block(
        Replay(block, world.view(), world.context(block.header)),
        istanbul.SPEC.evolve(transaction_types=(0, 2), gas=istanbul.SPEC.gas.__class__(tx_base=15_000)),
    )
    assert found.after is not None
    assert found.after.gas_used < found.before.gas_used
    assert not found.differences


def test_older_forks() -> None:
    new_type, unknown = compared(to(PUSHER), to(PUSHER, 1, gas_price=3 * 10**9), spec=berlin.SPEC)
    assert new_type.refusal is not None
    assert new_type.refusal.reason is TransactionReason.TYPE_2_TX_PRE_FORK
    assert new_type.sufficient_gas_limit is None
    assert unknown.after is not None
    assert isinstance(unknown.after.outcome, Halt)
    assert unknown.after.outcome.reason is HaltReason.INVALID_OPCODE
    assert unknown.sufficient_gas_limit is None


def test_a_limit_above_the_highest_allowed() -> None:
    world = World(spec=prague.SPEC)
    block = world.build([transaction(0, gas_limit=20_000_000)]).block
    (found,) = compare_block(Replay(block, world.view(), world.context(block.header)), osaka.SPEC)
    assert found.refusal is not None
    assert found.refusal.reason is TransactionReason.GAS_LIMIT_EXCEEDS_MAXIMUM
    assert found.sufficient_gas_limit == 21_000


def test_a_deployment_for_which_no_block_has_room() -> None:
    """New state has its own gas, and a network's blocks may be too small for it."""
    (found,) = compared(to(None, data=returning(bytes(20_000)), gas_limit=6_000_000))
    limit = found.sufficient_gas_limit
    assert limit is not None
    assert 30_000_000 < limit < 33_000_000


def test_a_deployment() -> None:
    (found,) = compared(to(None, data=returning(bytes(2_000)), gas_limit=600_000))
    limit = found.sufficient_gas_limit
    assert limit is not None
    assert limit > 2_000 * 1_530 + 183_600
    assert found.before.contract_address is not None


def test_one_goes_on_in_the_middle() -> None:
    transactions = [to(COUNTER, nonce=nonce) for nonce in range(4)]
    whole, rest = compared(*transactions), compared(*transactions, first=2)
    assert [one.index for one in rest] == [2, 3]
    assert rest == whole[2:]
    assert not any(one.differences for one in whole)


def test_it_ends_when_told() -> None:
    world = a_world()
    block = world.build([to(COUNTER, nonce=nonce) for nonce in range(4)]).block
    replay = Replay(block, world.view(), world.context(block.header))
    assert [one.index for one in compare_block(replay, amsterdam.SPEC, 1, lambda: True)] == [1]


def test_a_fixed_limit_is_told_though_less_was_left_for_the_call() -> None:
    (found,) = compared(to(CALLER, gas_limit=47_000))
    assert found.after is not None
    (call,) = found.failed_calls
    assert call.gas == 30_000
    assert found.fixed_calls == {call.path}
