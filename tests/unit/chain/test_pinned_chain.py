"""A chain on another chain's state: what is not on this machine is fetched, and nobody takes its lack for a verdict."""

import asyncio
from dataclasses import replace

import pytest

from evmesh.node.chain.chain import Chain, WrongGenesis
from evmesh.node.chain.pinned_facts import CannotFetch, PinnedFacts
from evmesh.node.chain.reading_ahead import FETCHES_AT_ONCE
from evmesh.node.evm.addresses import create_address
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.native import choice
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import ETHER, Address
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.runtime.workers import InlineWorkers
from evmesh.node.state.genesis_state import GenesisAccount, state_from_alloc
from evmesh.node.state.pinned import PIN
from evmesh.node.state.view import TrieView
from evmesh.node.storage.database import MemoryDatabase
from tests.builders import (
    COINBASE,
    address,
    build,
    finalize,
    inline_runtime,
    key,
    make_genesis,
    system_contracts,
    transfer,
)
from tests.builders import test_log as quiet_log

ADDER = Address(b"\xad" * 20)
# slot 0 = slot 0 + slot 1
CODE = bytes.fromhex("6001546000540160005500")
# deploys a contract that reads the balance of the address in its input
DEPLOY_READER = bytes.fromhex("625f35315f526003601df3")
ALLOC = {
    address(0): GenesisAccount(balance=1000 * ETHER),
    address(1): GenesisAccount(balance=1000 * ETHER),
    ADDER: GenesisAccount(nonce=1, code=CODE, storage={0: 5, 1: 7}),
}


class Remote:
    """Facts of a state in memory. Each must be fetched before it can be read."""

    def __init__(self):
        state = state_from_alloc(ALLOC)
        self.view = TrieView(state.root, state.nodes.get, state.codes.get)
        self.codes = state.codes
        self.here = {}
        self.fetched = []
        self.away = False
        self.requests = []
        self.answering = asyncio.Event()
        self.answering.set()

    def get(self, key):
        return self.here.get(key)

    async def fetch(self, facts):
        self.requests.append(facts)
        await asyncio.sleep(0)
        await self.answering.wait()
        if self.away:
            raise CannotFetch("http://remote: eth_getProof: HTTP 503")
        for fact in facts:
            assert fact not in self.here, "fetched twice"
            self.fetched.append(fact)
            if len(fact) == 52:
                self.here[fact] = rlp.int_to_bytes(self.view.slot(Address(fact[:20]), int.from_bytes(fact[20:], "big")))
            else:
                account = self.view.account(Address(fact))
                self.here[fact] = b"" if account is None else account.encode()
                self.here.update(self.codes)


def chain_on(remote, vm):
    stop = {"code": "0x00", "nonce": 1, "balance": "0x0"}
    alloc = system_contracts() | {
        "0x000F3df6D732807Ef1319fB7B8bB8522d0Beac02": stop,
        "0x0000F90827F1C53a10cb7A02335B175320002935": stop,
        "0x" + PIN.hex(): {"balance": "0x0", "nonce": 1, "storage": {"0x00": "0x01", "0x01": "0x02", "0x02": "0x29"}},
        "0x" + COINBASE.hex(): {"balance": "0x0"},
    }
    genesis = make_genesis(alloc=alloc, number="0x2a", parentHash="0x" + "00" * 31 + "02")
    assert genesis.pin.number == 41
    return Chain(MemoryDatabase(), genesis, vm, inline_runtime(), quiet_log(), PinnedFacts(remote, remote))


@pytest.fixture(params=["plain", "native"])
def vm(request):
    if request.param == "plain":
        return Interpreter()
    try:
        return choice.machine(choice.Evm.NATIVE, lambda line: None)
    except choice.NoSuchMachine as error:
        pytest.skip(str(error))


async def ready(chain, *txs):
    told = asyncio.Event()
    chain.ahead.on_ready = told.set
    while any(chain.is_left_out(tx) for tx in txs):
        await told.wait()
        told.clear()


async def test_a_transaction_waits_for_what_it_reads(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    call, plain = transfer(0, 0, ADDER, gas_limit=100_000), transfer(1, 0)
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        assert (await build(chain, chain.head)).transactions == ()
        assert remote.fetched == [], "an empty block reads nothing of the other chain"
        assert (await build(chain, chain.head, call, plain)).transactions == (), "the block does not wait"
        await ready(chain, call, plain)
        block = await build(chain, chain.head, call, plain)
        assert block.transactions == (call, plain)
    await finalize(chain, block)
    assert chain.view_at(chain.head).slot(ADDER, 0) == 12

    voter = chain_on(remote, vm)
    before = len(remote.fetched)
    assert (await voter.new_payload(block)).valid
    assert len(remote.fetched) == before, "a voter finds what the proposer has read"

    late = Remote()
    assert (await chain_on(late, vm).new_payload(block)).valid, "it fetches what it lacks, and then agrees"


async def test_what_cannot_be_had_keeps_one_transaction_only(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        plain, call = transfer(1, 0), transfer(0, 0, ADDER, gas_limit=100_000)
        await remote.fetch([address(1), address(9)])
        remote.away = True
        assert (await build(chain, chain.head, call, plain)).transactions == (plain,)
        await chain.ahead.prepare_block([call], chain.view_at(chain.head), COINBASE, 60_000)  # ends with the failure
        remote.away = False
        assert (await build(chain, chain.head, call, plain)).transactions == (plain,)
        await ready(chain, call)
        assert (await build(chain, chain.head, call, plain)).transactions == (call, plain)


async def test_a_voter_reports_that_a_block_waits_until_it_has_the_facts(vm, monkeypatch):
    monkeypatch.setattr("evmesh.node.chain.reading_ahead.FETCH_PAUSE_SECONDS", 0)
    proposer, remote = chain_on(Remote(), vm), Remote()
    block = await build(proposer, proposer.head, transfer(1, 0))
    remote.away = True
    voter = chain_on(remote, vm)
    verdict = asyncio.create_task(voter.new_payload(block))
    for _ in range(100):
        await asyncio.sleep(0)
    assert list(voter.ahead.waiting()) == [(None, "http://remote: eth_getProof: HTTP 503")]
    remote.away = False
    assert (await verdict).valid
    assert list(voter.ahead.waiting()) == []


async def test_transactions_that_depend_on_each_other_are_ready_for_the_second_block(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    reader = create_address(address(0), 0)
    deploy = replace(transfer(0, 0, value=0), to=None, gas_limit=200_000, data=DEPLOY_READER).signed_by(key(0))
    calls = [transfer(0, nonce, reader, 0, gas_limit=100_000, data=bytes([nonce] * 32)) for nonce in range(1, 11)]
    await remote.fetch([address(0), reader])
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        assert (await build(chain, chain.head, deploy, *calls)).transactions == (deploy,)
        await ready(chain, *calls)
        assert (await build(chain, chain.head, deploy, *calls)).transactions == (deploy, *calls)


async def test_a_transaction_does_not_wait_for_the_facts_of_later_ones(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    plain, call = transfer(0, 0), transfer(0, 1, ADDER, gas_limit=100_000)
    await remote.fetch([address(0), address(9)])
    remote.answering.clear()
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        chain.ahead.begin([plain, call])
        await ready(chain, plain)
        assert chain.is_left_out(call)
        remote.answering.set()
        await ready(chain, call)
        assert (await build(chain, chain.head, plain, call)).transactions == (plain, call)


async def test_a_burst_is_rehearsed_in_a_few_calls_of_a_worker(vm, monkeypatch):
    remote = Remote()
    chain = chain_on(remote, vm)
    await remote.fetch([address(0), address(9)])
    burst = [transfer(0, nonce, gas_limit=1_000_000) for nonce in range(100)]
    sizes = []

    async def run(workers, function, transactions):
        sizes.append(len(transactions))
        return function(transactions)

    monkeypatch.setattr(InlineWorkers, "run", run)
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        for tx in burst:
            chain.ahead.begin([tx])
        await ready(chain, *burst)
    assert sizes == [30, 30, 30, 10]


async def test_a_slow_remote_gets_only_a_few_requests_at_once(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    await remote.fetch([address(0), address(9)])
    remote.requests.clear()
    remote.answering.clear()
    burst = [transfer(0, nonce, Address(bytes([0xB0, nonce] * 10))) for nonce in range(100)]
    last = transfer(0, 100)
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        for tx in (*burst, last):
            chain.ahead.begin([tx])
        await ready(chain, last)
        assert len(remote.requests) == FETCHES_AT_ONCE
        remote.answering.set()
        await ready(chain, *burst)
        assert (await build(chain, chain.head, *burst, last)).transactions == (*burst, last)


async def test_a_rehearsal_has_a_limit_of_gas(vm):
    remote = Remote()
    chain = chain_on(remote, vm)
    await remote.fetch([address(0)])
    large = [transfer(0, nonce, Address(bytes([0xB0 + nonce] * 20)), gas_limit=10_000_000) for nonce in range(10)]
    async with TaskScope("test") as scope:
        chain.ahead.start(scope)
        chain.ahead.begin(large)
        await ready(chain, *large)
    assert remote.requests[1] == tuple(tx.to for tx in large[:3])
    assert remote.fetched[1:] == [tx.to for tx in large], "later rounds get further"


def test_nobody_else_can_read_such_a_chain():
    genesis = chain_on(Remote(), Interpreter()).genesis
    with pytest.raises(WrongGenesis, match="another chain"):
        Chain(MemoryDatabase(), genesis, Interpreter(), inline_runtime(), quiet_log())
