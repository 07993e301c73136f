"""Blocks with an access list and two sums of gas: built, and applied with the same result."""

from dataclasses import replace

import pytest

from evmesh.node.crypto.hashes import EMPTY_LIST_KECCAK
from evmesh.node.forks import amsterdam
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.state.listing_journal import ListingJournal
from evmesh.node.state.view import EmptyView
from evmesh.node.types.blocks import decode_block
from evmesh.node.types.invalid import BlockReason, InvalidBlock
from tests.builders import address
from tests.unit.execution.world import NOBODY, World, contract, transaction

STORES_CALLER, READS_SLOTS, READS_FEWER = contract(1), contract(2), contract(3)
A, B = address(1), address(2)
ALLOC = {
    STORES_CALLER: GenesisAccount(nonce=1, code=bytes.fromhex("335f5500")),
    READS_SLOTS: GenesisAccount(nonce=1, code=b"".join(bytes((0x60, slot, 0x54)) for slot in range(40))),
    READS_FEWER: GenesisAccount(nonce=1, code=b"".join(bytes((0x60, slot, 0x54)) for slot in range(38))),
    # they ask for nothing: real ones need a network whose genesis has them
    amsterdam.BUILDER_DEPOSITS.address: GenesisAccount(nonce=1, code=b"\x00"),
    amsterdam.BUILDER_EXITS.address: GenesisAccount(nonce=1, code=b"\x00"),
}


def test_a_built_block_is_a_valid_one():
    world = World(ALLOC, spec=amsterdam.SPEC)
    first = world.extend().block.header
    assert (first.slot_number, first.gas_used) == (1, 0)
    assert first.block_access_list_hash != EMPTY_LIST_KECCAK, "system calls are in the list"
    stores = transaction(gas_limit=200_000, to=STORES_CALLER, value=0)
    built = world.extend(stores, transaction(1, gas_limit=204_600), slot_number=9)
    header = built.block.header
    assert header.slot_number == 9
    assert header.gas_used == 97_920 + 183_600, "the larger sum: that for new state"
    assert built.result.receipts[-1].cumulative_gas_used == 15_000 + 12_100 + 4 + 97_920 + 204_600
    assert decode_block(built.block.encode()) == built.block


def test_another_list_is_refused():
    world = World(ALLOC, spec=amsterdam.SPEC)
    block = world.build([transaction(gas_limit=204_600)]).block
    wrong = replace(block, header=replace(block.header, block_access_list_hash=EMPTY_LIST_KECCAK))
    with pytest.raises(InvalidBlock) as caught:
        world.apply(wrong)
    assert caught.value.reason is BlockReason.INVALID_BLOCK_ACCESS_LIST


def test_the_builder_leaves_out_a_transaction_that_makes_the_list_too_long():
    world = World(ALLOC, spec=amsterdam.SPEC, gas_limit=115_000)  # for 57 items
    reads = transaction(0, gas_limit=100_000, to=READS_SLOTS, value=0)
    behind_it = transaction(0, nonce=1, value=0)
    fits, fits_without_it = (transaction(sender, gas_limit=15_000, value=0) for sender in (1, 2))
    built = world.extend(reads, fits, behind_it, fits_without_it)
    assert built.block.transactions == (fits, fits_without_it)
    assert [tx for tx, _ in built.skipped] == [reads, behind_it]


def test_transactions_whose_lists_only_fit_alone_get_a_block_each():
    world = World(ALLOC, spec=amsterdam.SPEC, gas_limit=196_000)
    first = transaction(nonce=0, gas_limit=100_000, to=READS_SLOTS, value=0)
    second = transaction(nonce=1, gas_limit=96_000, to=READS_FEWER, value=0)
    assert world.extend(first, second).block.transactions == (first,)
    assert world.extend(second).block.transactions == (second,)


def test_no_block_can_be_built_if_the_system_calls_make_the_list_too_long():
    with pytest.raises(InvalidBlock) as caught:
        World(ALLOC, spec=amsterdam.SPEC, gas_limit=21_000).build()
    assert caught.value.reason is BlockReason.BLOCK_ACCESS_LIST_GAS_LIMIT_EXCEEDED


def test_what_is_listed():
    journal = ListingJournal(EmptyView())
    journal.balance(NOBODY)
    assert journal.access_list().accounts == [], "between transactions nothing counts"
    journal.begin_transaction()
    journal.add_balance(B, 5)
    journal.set_storage(A, 2, 7)
    mark = journal.checkpoint()
    journal.set_storage(A, 1, 7)
    journal.balance(NOBODY)
    journal.rollback(mark)
    journal.end_transaction(remove_empty=False)
    journal.index = 1
    for amount in (3, -3):  # an index that ends twice: what it told first is replaced
        journal.begin_transaction()
        journal.set_balance(B, journal.balance(B) + amount)
        journal.end_transaction()
    listed = dict(journal.access_list().accounts)
    assert list(listed) == sorted((A, B, NOBODY))
    assert listed[A].slots == {1: [], 2: [(0, 7)]}
    assert listed[B].balances == [(0, 5)]
    assert journal.access_list().items == 5
