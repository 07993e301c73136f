"""Transactions in a row on native tables leave what they leave on the journal: same receipts, same state, same root."""

from __future__ import annotations

import dataclasses
import gc
import sys
from random import Random
from typing import Any

import pytest

from evmesh.node.evm.native.block_tables import NativeTables
from evmesh.node.evm.native.bridge import Bridge
from evmesh.node.evm.native.machine import NativeMachine
from evmesh.node.evm.native.runtime.records import SENDER_UNFIT
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.block import apply_block, transactions_root
from evmesh.node.execution.builder import build_block
from evmesh.node.forks import amsterdam, cancun, osaka, petersburg
from evmesh.node.primitives.scalars import GWEI, Address, Hash32
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.state.view import TrieView
from evmesh.node.trie.nodes import MissingNode
from evmesh.node.types.invalid import InvalidBlock
from evmesh.node.types.operations import ORDERS, SetBalance, encode_operations
from evmesh.node.types.transactions import ACCESS_LIST, UNSIGNED, Transaction
from tests.unit.evm.program import call_operation, operation, program, push, returning, store_code
from tests.unit.execution.world import (
    BEACON_ROOTS,
    CHAIN_ID,
    COINBASE,
    NOBODY,
    SENDERS,
    World,
    authorization,
    contract,
    set_code,
    transaction,
)

COUNTER, TRANSIENT, CLEARING, PROBE, MAKER, BURNER, FAILING, DELEGATE = (contract(number) for number in range(1, 9))
GAS_SEEN = program(Opcode.GAS, push(9), Opcode.SSTORE)
"""Keeps what is left of the gas, so that every price shows in the state."""
CODES = {
    COUNTER: program(push(1), push(0), Opcode.SLOAD, Opcode.ADD, push(0), Opcode.SSTORE, GAS_SEEN),
    TRANSIENT: program(
        push(1), push(0), Opcode.TLOAD, Opcode.ADD, Opcode.DUP1, push(0), Opcode.TSTORE, push(3), Opcode.SSTORE
    ),
    CLEARING: program(
        *(operation(Opcode.SSTORE, slot, 0) for slot in (0, 1, 2, 3, 4)), operation(Opcode.SSTORE, 8, 7), GAS_SEEN
    ),
    PROBE: program(
        operation(Opcode.BALANCE, int.from_bytes(COINBASE, "big")),
        operation(Opcode.BALANCE, int.from_bytes(DELEGATE, "big")),
        operation(Opcode.EXTCODEHASH, int.from_bytes(NOBODY, "big")),
        push(5),
        Opcode.SSTORE,
        GAS_SEEN,
        operation(Opcode.LOG1, 0, 40, 77),
    ),
    MAKER: program(
        store_code(returning(CODE := bytes.fromhex("600160005500"))),
        operation(Opcode.CREATE, 1, 0, len(returning(CODE))),
        Opcode.DUP1,
        push(0),
        Opcode.SSTORE,
        *(push(0),) * 5,
        Opcode.DUP6,
        push(100_000),
        Opcode.CALL,
    ),
    BURNER: operation(Opcode.SELFDESTRUCT, int.from_bytes(NOBODY, "big")),
    FAILING: program(
        operation(Opcode.SSTORE, 1, 2), call_operation(Opcode.CALL, NOBODY, value=1), operation(Opcode.REVERT, 0, 32)
    ),
    DELEGATE: program(operation(Opcode.BALANCE, int.from_bytes(DELEGATE, "big")), push(1), Opcode.SSTORE, GAS_SEEN),
}
ALLOC = {
    address: GenesisAccount(balance=10**6, nonce=1, code=code, storage={0: 5, 1: 6, 2: 7, 3: 8, 4: 9})
    for address, code in CODES.items()
}
ALLOC |= {source.address: GenesisAccount(nonce=1, code=b"\0") for source in amsterdam.SPEC.requests[-2:]}
"""Amsterdam's blocks call these two; here they ask for nothing."""


class Nonces:
    """Transactions of each sender in the order of their coming."""

    def __init__(self) -> None:
        self._next = dict.fromkeys(range(6), 0)

    def call(self, sender: int, to: Address | None, gas_limit: int = 300_000, **fields: object) -> Transaction:
        nonce, self._next[sender] = self._next[sender], self._next[sender] + 1
        return transaction(sender, nonce=nonce, to=to, gas_limit=gas_limit, **fields)


def same(machine: NativeMachine, txs: list[Transaction], spec: Spec = osaka.SPEC, **fields: object) -> World:
    """Build on plain, apply on native; the world after it."""
    world = World(ALLOC, spec)
    built = world.build(txs, **fields)
    assert built.skipped == []
    assert world.apply(built.block, machine) == built.result
    world.accept(built.block, built.result)
    return world


@pytest.mark.parametrize("spec", [osaka.SPEC, amsterdam.SPEC], ids=lambda spec: spec.name)
@pytest.mark.parametrize(("to", "value"), [(NOBODY, 1), (NOBODY, 5), (BURNER, 5)], ids=["to 0", "to 4", "burner"])
def test_a_balance_wraps_around(native_machine: NativeMachine, spec: Spec, to: Address, value: int) -> None:
    """Tests give accounts the largest balance. A transfer, SELFDESTRUCT or the tip then adds to it."""
    world = World(ALLOC | dict.fromkeys((NOBODY, COINBASE), GenesisAccount(balance=2**256 - 1)), spec)
    built = world.build([transaction(to=to, value=value, gas_limit=300_000)])
    assert world.apply(built.block, native_machine) == built.result
    world.accept(built.block, built.result)
    assert world.view().account(COINBASE).balance == built.result.receipts[0].cumulative_gas_used * 2 * GWEI - 1


def test_what_an_order_changes_is_listed_under_its_transaction(native_machine: NativeMachine) -> None:
    world = World(ALLOC, amsterdam.SPEC.evolve(transaction_types=(UNSIGNED,)))
    fields = {"type": UNSIGNED, "gas_limit": 100_000, "to": ORDERS, "value": 0, "origin": SENDERS[0]}
    fields |= {"max_fee_per_gas": 0, "max_priority_fee_per_gas": 0, "chain_id": CHAIN_ID}
    txs = [Transaction(nonce=n, data=encode_operations([SetBalance(NOBODY, 5 + n)]), **fields) for n in range(2)]
    built = world.build(txs)
    assert dict(built.result.access_list.accounts)[NOBODY].balances == [(1, 5), (2, 6)]
    assert world.apply(built.block, native_machine) == built.result


def counted(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Whether each transaction ran on the tables."""
    seen: list[bool] = []
    run = NativeTables._run

    def watched(self, *args):
        ran = run(self, *args)
        if ran is None or ran[0][0] != SENDER_UNFIT:
            seen.append(ran is not None)
        return ran

    monkeypatch.setattr(NativeTables, "_run", watched)
    return seen


def test_what_one_leaves_the_next_finds(native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    """Values stay; warmth, originals and transient slots do not."""
    seen = counted(monkeypatch)
    a = Nonces()
    txs = [a.call(n % 3, to) for n, to in enumerate((COUNTER, TRANSIENT, CLEARING, PROBE, FAILING) * 3)]
    txs += [a.call(4, NOBODY, 21_000), a.call(4, SENDERS[0], 21_000, value=5), a.call(4, COINBASE, 21_000)]
    txs += [a.call(5, NOBODY, 200_000, data=b"\x01" * 3_000), a.call(5, CLEARING)]  # the floor; nothing left to refund
    world = same(native_machine, txs)
    assert seen == [True] * len(txs)
    assert world.view().slot(COUNTER, 0) == 8
    assert world.view().slot(TRANSIENT, 3) == 1


@pytest.mark.parametrize("spec", [osaka.SPEC, cancun.SPEC, petersburg.SPEC], ids=lambda spec: spec.name)
def test_what_tables_do_not_do_comes_between(
    native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch, spec: Spec
) -> None:
    """Creations by transaction, deletions and authorizations run on the journal, the rest around them on tables."""
    seen = counted(monkeypatch)
    a = Nonces()
    fees = {} if spec.has_base_fee else {"gas_price": 100 * GWEI}
    txs = [a.call(0, COUNTER, **fields) for fields in ({}, {"value": 3}) for fields in [{**fields, **fees}]]
    txs += [a.call(1, MAKER, **fees), a.call(0, COUNTER, **fees), a.call(1, BURNER, **fees), a.call(0, BURNER, **fees)]
    txs += [a.call(2, None, data=returning(CODES[COUNTER]), value=0, **fees), a.call(0, COUNTER, **fees)]
    if spec.evm.delegations:
        a._next[3] += 2
        txs += [set_code(3, authorization(3, DELEGATE, nonce=1), to=SENDERS[3]), a.call(0, SENDERS[3])]
    same(native_machine, txs, spec)
    assert not all(seen)
    assert any(seen)


def test_amsterdam_runs_on_tables(native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    """With state gas from the reservoir and from the rest, and an access list that a row of transactions fills."""
    seen = counted(monkeypatch)
    a = Nonces()
    txs = [a.call(0, to, 20_000_000) for to in (COUNTER, MAKER, PROBE)]
    txs += [a.call(1, to, 1_000_000) for to in (COUNTER, TRANSIENT, CLEARING, CLEARING, FAILING, MAKER, PROBE)]
    txs += [a.call(2, NOBODY, gas, value=1) for gas in (204_599, 204_600, 21_000)]
    on_tables = len(txs)
    txs += [a.call(2, None, 2_000_000, data=returning(CODES[COUNTER]), value=0), a.call(0, COUNTER, 1_000_000)]
    world = same(native_machine, txs, amsterdam.SPEC)
    assert world.balance(NOBODY) == 2
    assert seen == [True] * (on_tables - 3) + [False] + [True] * 2 + [False, True]


def test_access_lists_and_delegations_are_warm(native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = counted(monkeypatch)
    world = World(ALLOC | {SENDERS[5]: GenesisAccount(balance=10**20, nonce=1, code=b"\xef\x01\x00" + DELEGATE)})
    a = Nonces()
    listed = ((COUNTER, (0, 9)), (PROBE, (5,)), (SENDERS[5], ()))
    txs = [a.call(0, SENDERS[5]), a.call(0, COUNTER, type=ACCESS_LIST, gas_price=50 * GWEI, access_list=listed)]
    txs += [a.call(0, SENDERS[5], access_list=listed), a.call(0, COUNTER)]
    built = world.build(txs)
    assert world.apply(built.block, native_machine) == built.result
    assert seen == [True] * 4


def test_empty_accounts_go_and_come_back(native_machine: NativeMachine) -> None:
    """A coinbase without a tip, an account that is paid after it was removed, the precompile that stays touched."""
    empty = Address(b"\x66" * 20)
    a = Nonces()
    free = {"max_priority_fee_per_gas": 0, "value": 0}
    txs = [a.call(0, empty, **free), a.call(0, COUNTER, **free), a.call(1, empty, value=1), a.call(1, empty, **free)]
    world = World(ALLOC | {empty: GenesisAccount(), Address(b"\x67" * 20): GenesisAccount()})
    for count in (1, 2, 3, 4):
        built = world.build(txs[:count], coinbase=Address(b"\x67" * 20))
        result = world.apply(built.block, native_machine)
        assert (result.receipts, result.commit) == (built.result.receipts, built.result.commit)
        assert (result.diff.accounts[empty] is None) == (count < 3)


IDENTITY = Address(bytes(19) + b"\x04")
READS_PRECOMPILES = program(
    operation(Opcode.BALANCE, 4), call_operation(Opcode.CALL, IDENTITY), push(6), Opcode.SSTORE, GAS_SEEN
)
LOOP = program(push(40_000), Opcode.JUMPDEST, push(1), Opcode.SWAP1, Opcode.SUB, Opcode.DUP1, push(3), Opcode.JUMPI)
"""Takes more gas than tables give to a system call."""


@pytest.mark.parametrize(
    ("code", "on_tables"),
    [
        (READS_PRECOMPILES, True),
        (program(operation(Opcode.SSTORE, 1, 2), operation(Opcode.REVERT, 0, 32)), True),
        (CODES[DELEGATE], True),
        (b"", True),
        (CODES[MAKER], True),
        (program(LOOP, GAS_SEEN), False),
        (CODES[BURNER], True),
        (b"\xef\x01\x00" + COUNTER, False),
    ],
)
def test_system_calls_see_and_leave_the_same(
    code: bytes, on_tables: bool, native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also the gas: in a system call no account is warm at first, but in the transaction after it precompiles are."""
    answers = []

    def run_system_call(self: NativeTables, *call: Any) -> Any:
        answers.append(real(self, *call))
        return answers[-1]

    real = NativeTables.run_system_call
    monkeypatch.setattr(NativeTables, "run_system_call", run_system_call)
    system = {BEACON_ROOTS: GenesisAccount(nonce=1, balance=9, code=code)}
    world = World(ALLOC | system | {TRANSIENT: GenesisAccount(nonce=1, code=READS_PRECOMPILES)})
    for nonce in range(2):
        built = world.build([transaction(to=TRANSIENT, nonce=nonce, gas_limit=300_000)])
        assert world.apply(built.block, native_machine) == built.result
        world.accept(built.block, built.result)
    assert (answers[0] is not None) == on_tables


AND_BACK = contract(9)
GOES_AND_COMES_BACK = program(
    *(push(0),) * 4, Opcode.SELFBALANCE, push(1), Opcode.AND, push(2), Opcode.MUL,
    push(int.from_bytes(NOBODY, "big")), Opcode.GAS, Opcode.CALL,
    push(0), Opcode.SLOAD, push(1), Opcode.SUB, push(0), Opcode.SSTORE,
)  # fmt: skip
"""Called with 1 wei, its balance and its slot have the same values after every second call."""


@pytest.mark.parametrize("seed", range(6))
def test_blocks_on_any_branch_can_use_the_tables_of_the_last_one(
    seed: int, native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also after blocks with new contracts, deletions, changes by the consensus, and a block that was refused."""
    kept: list[bool] = []
    begin = Bridge.begin_block

    def begin_block(self: Bridge, *given: Any) -> None:
        begin(self, *given)
        kept.append(bool(self.addresses))

    monkeypatch.setattr(Bridge, "begin_block", begin_block)
    draw = Random(seed)
    world = World(ALLOC | {AND_BACK: GenesisAccount(nonce=1, balance=10**6, code=GOES_AND_COMES_BACK)})
    heads = [world.head]
    for _ in range(30):
        world.head = draw.choice(heads[-2:])
        txs = []
        for sender in draw.sample(range(6), draw.randrange(4)):
            to = draw.choice([AND_BACK, AND_BACK, COUNTER, CLEARING, PROBE, FAILING, MAKER, BURNER, NOBODY, COINBASE])
            txs.append(transaction(sender, nonce=world.nonce(SENDERS[sender]), to=to, gas_limit=300_000))
        operations = (SetBalance(NOBODY, draw.randrange(3)),) if draw.random() < 0.1 else ()
        built = world.build(txs, operations=operations)
        assert built.skipped == []
        if draw.random() < 0.1:
            wrong = dataclasses.replace(built.block.header, state_root=Hash32(bytes(32)))
            with pytest.raises(InvalidBlock):
                world.apply(dataclasses.replace(built.block, header=wrong), native_machine)
        applied = apply_block(built.block, world.parent(), world.spec, native_machine, operations)
        assert applied == built.result
        world.accept(built.block, built.result)
        heads.append(world.head)
    assert any(kept)
    assert not all(kept)


def test_every_gas_limit_of_a_row(native_machine: NativeMachine) -> None:
    """Halts with every reason, between transactions that succeed."""
    a = Nonces()
    txs = []
    for gas in range(21_000, 76_000, 1_111):
        txs += [a.call(gas % 3, (COUNTER, PROBE, FAILING, MAKER)[gas % 4], gas)]
    same(native_machine, txs)


def test_a_block_that_is_refused_gives_its_tables_back(native_machine: NativeMachine) -> None:
    world = World(ALLOC)
    good = world.build([transaction(0, to=COUNTER, gas_limit=100_000)])
    twice = good.block.transactions * 2
    root = dataclasses.replace(good.block, transactions=twice)
    idle = len(native_machine._idle)
    header = dataclasses.replace(good.block.header, transactions_root=transactions_root(root))
    with pytest.raises(InvalidBlock, match="INVALID_TRANSACTION"):
        world.apply(dataclasses.replace(root, header=header), native_machine)
    assert len(native_machine._idle) >= idle
    assert world.apply(good.block, native_machine) == good.result


def test_a_block_whose_state_is_not_there_gives_its_tables_back(
    native_machine: NativeMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The host fails while the second sender is looked at, again and again: no memory is left behind."""
    world = World(ALLOC)
    block = world.build(
        [transaction(0, to=COUNTER, gas_limit=100_000), transaction(1, to=PROBE, gas_limit=200_000)]
    ).block
    expected = world.apply(block, native_machine)
    idle = len(native_machine._idle)
    account = TrieView.account

    def missing(view: TrieView, address: Address) -> object:
        if address == SENDERS[1]:
            raise MissingNode(b"\0" * 32)
        return account(view, address)

    with monkeypatch.context() as patched:
        patched.setattr(TrieView, "account", missing)
        for _ in range(3):
            with pytest.raises(MissingNode):
                world.apply(block, native_machine)
    assert len(native_machine._idle) == idle
    assert world.apply(block, native_machine) == expected


def test_results_and_logs_leave_nothing_in_memory(native_machine: NativeMachine) -> None:
    nonces, world = Nonces(), World(ALLOC, osaka.SPEC)
    block = world.build([nonces.call(0, to) for to in (PROBE, FAILING) * 50]).block

    def allocated_after(blocks: int) -> int:
        for _ in range(blocks):
            assert len(world.apply(block, native_machine).receipts[0].logs) == 1
        gc.collect()
        return sys.getallocatedblocks()

    before = allocated_after(3)
    assert allocated_after(40) - before < 1000  # each leak would be 2000


def valid_or_not(chance: Random, world: World, count: int) -> list[Transaction]:
    """Transactions at and beyond the edges of what their senders can send after the earlier ones."""
    txs: list[Transaction] = []
    for _ in range(count):
        sender, built = chance.randrange(5), world.build(txs)
        after = built.result.diff.accounts.get(SENDERS[sender])
        nonce = sum(tx.sender == SENDERS[sender] for tx in built.block.transactions)
        balance = world.balance(SENDERS[sender]) if after is None else after.balance
        price = chance.choice((0, 0, 0, 0, 5 * GWEI, -1)) + (built.block.header.base_fee_per_gas or 1)
        most = max(0, balance - 300_000 * price)
        fees = {"max_fee_per_gas": price, "max_priority_fee_per_gas": min(price, GWEI)}
        txs.append(
            transaction(
                sender,
                nonce=max(0, nonce + chance.choice((0,) * 8 + (-1, 1, 2**63))),
                to=chance.choice((COUNTER, PROBE, FAILING, BURNER, SENDERS[chance.randrange(4)])),
                gas_limit=300_000,
                value=chance.choice((0, 0, 0, 1, most, most + 1, 2**256 - 1)),
                **(fees if world.spec.has_base_fee else {"gas_price": price}),
            )
        )
    return txs


@pytest.mark.parametrize("spec", [amsterdam.SPEC, osaka.SPEC, petersburg.SPEC], ids=lambda spec: spec.name)
@pytest.mark.parametrize("seed", range(4))
def test_compiled_code_takes_and_skips_the_same_transactions(
    native_machine: NativeMachine, spec: Spec, seed: int
) -> None:
    with_code = {
        SENDERS[3]: GenesisAccount(balance=10**19, code=b"\xef\x01\x00" + DELEGATE),
        SENDERS[4]: GenesisAccount(balance=10**19, code=b"\0"),
    }
    world = World(ALLOC | with_code, spec)
    txs = valid_or_not(Random(seed), world, 40)
    plain, native = world.build(txs), build_block(world.parent(), world.attributes(), txs, spec, native_machine)
    assert min(len(plain.skipped), len(plain.block.transactions)) >= 3
    assert (native.block, native.result) == (plain.block, plain.result)
    assert [(tx, str(why)) for tx, why in native.skipped] == [(tx, str(why)) for tx, why in plain.skipped]
