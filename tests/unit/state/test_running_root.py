"""The root after each transaction is that of a commit of all changes so far."""

import random

import pytest

from evmesh.node.primitives.scalars import Address
from evmesh.node.state import running_root
from evmesh.node.state.commit import commit
from evmesh.node.state.genesis_state import GenesisAccount, state_from_alloc
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.running_root import RunningRoot
from evmesh.node.state.view import TrieView
from tests.unit.state.test_pinned import ADDRESSES, CODES, SLOTS, Both

ALLOC = {
    address: GenesisAccount(balance=number, nonce=1, code=CODES[number % 3], storage={1: 10, number % 6: 20})
    for number, address in enumerate(ADDRESSES[:8])
}


def transaction(journal, chance):
    journal.begin_transaction()
    for address in chance.sample(ADDRESSES, 3):
        match chance.randrange(6):
            case 0:
                journal.add_balance(address, chance.randrange(2))
            case 1:
                journal.mark_destroyed(address)
            case 2 if journal.can_create_at(address):
                journal.mark_created(address)
                journal.set_nonce(address, 1)
                journal.set_code(address, chance.choice(CODES))
            case _ if journal.nonce(address):
                value = journal.storage(address, chance.choice(SLOTS)) + len(journal.code(address))
                journal.set_storage(address, chance.choice(SLOTS), chance.choice((0, 10, 20, value)))
            case _:
                journal.set_balance(address, chance.randrange(2))
    journal.end_transaction()


@pytest.mark.parametrize("spare", [4, 1_000])
@pytest.mark.parametrize("pinned", [False, True])
@pytest.mark.parametrize("seed", range(25))
def test_it_agrees_with_a_commit_of_everything(seed, pinned, spare, monkeypatch):
    monkeypatch.setattr(running_root, "SPARE_NODES", spare)
    both = Both(ALLOC, {ADDRESSES[-1]: GenesisAccount(balance=1)})
    view, nodes = (both.views()[1], both.source) if pinned else (both.views()[0], both.nodes.get)
    whole, running = JournaledState(view), RunningRoot(view, nodes)
    assert running.root() == view.root
    for number in range(40):
        for journal in (whole, running.journal):
            transaction(journal, random.Random(f"{seed} {number}"))
        assert running.root() == commit(view.root, whole.diff(), nodes).root


def test_a_value_that_is_changed_and_changed_back_leaves_no_leaf():
    both = Both(ALLOC, {ADDRESSES[-1]: GenesisAccount(balance=1)})
    view = both.views()[1]
    running = RunningRoot(view, both.source)
    for value in (11, 0, 10):
        running.journal.set_storage(ADDRESSES[2], 1, value)
        running.journal.set_balance(ADDRESSES[0], value % 10)
        running.journal.set_balance(ADDRESSES[-1], 1 + value % 10)
        assert (running.root() == view.root) == (value == 10)


@pytest.mark.parametrize("pinned", [False, True])
def test_a_root_only_commits_what_the_last_transaction_has_changed(pinned, monkeypatch):
    slots = []

    def counted(root, diff, nodes):
        slots.extend(slot for change in diff.accounts.values() for slot in change.slots)
        return commit(root, diff, nodes)

    monkeypatch.setattr(running_root, "commit", counted)
    both = Both(ALLOC, {ADDRESSES[-1]: GenesisAccount(balance=1)})
    running = RunningRoot(*((both.views()[1], both.source) if pinned else (both.views()[0], both.nodes.get)))
    for slot in range(100, 200):
        running.journal.set_storage(ADDRESSES[2], slot, 1)
        running.root()
    assert slots == list(range(100, 200))


def test_replaced_nodes_do_not_pile_up(monkeypatch):
    monkeypatch.setattr(running_root, "SPARE_NODES", 20)
    state = state_from_alloc(ALLOC)
    running = RunningRoot(TrieView(state.root, state.nodes.get, state.codes.get), state.nodes.get)
    for _ in range(500):
        running.journal.add_balance(Address(bytes(20)), 1)
        running.root()
    assert len(running._new_nodes) < 40
