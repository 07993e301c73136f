"""A transaction that makes its block invalid does not keep a node from building blocks."""

from dataclasses import replace

import pytest

from evmesh.node.chain import payloads
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.execution.system_calls import DEPOSIT_EVENT_TOPIC
from evmesh.node.forks import prague
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.types.invalid import InvalidBlock
from tests.builders import build, genesis_json, key, make_chain, transfer

DEPOSITS = prague.DEPOSITS.address
WITHDRAWALS = prague.WITHDRAWAL_REQUESTS.address
EMITS_EMPTY_DEPOSIT = "0x7f" + DEPOSIT_EVENT_TOPIC.hex() + "5f5fa1"
FAILS_WITH_ETHER = "0x47600557005bfe"


def chain_with(contract, code):
    document = genesis_json(4)
    document["alloc"] = {key: value for key, value in document["alloc"].items() if contract.hex() not in key.lower()}
    document["alloc"][to_data(contract)] = {"nonce": "0x1", "balance": "0x0", "code": code}
    return make_chain(genesis=genesis_from_json(document))


def call(sender, contract):
    return transfer(sender, 0, contract, gas_limit=100_000)


@pytest.mark.parametrize("position", range(4))
async def test_a_malformed_deposit_is_left_out(position):
    chain = chain_with(DEPOSITS, EMITS_EMPTY_DEPOSIT)
    others, deposit = [transfer(sender, 0) for sender in range(3)], call(3, DEPOSITS)
    block = await build(chain, chain.head, *others[:position], deposit, *others[position:])
    assert list(block.transactions) == others
    assert [tx for tx in (*others, deposit) if chain.is_left_out(tx)] == [deposit]


async def test_a_block_is_built_with_more_malformed_deposits_than_the_node_remembers(monkeypatch):
    monkeypatch.setattr(payloads, "LEFT_OUT_MAX", 1)
    chain = chain_with(DEPOSITS, EMITS_EMPTY_DEPOSIT)
    block = await build(chain, chain.head, call(0, DEPOSITS), transfer(1, 0), call(2, DEPOSITS), call(3, DEPOSITS))
    assert block.transactions == (transfer(1, 0),)


async def test_a_transaction_after_which_a_request_contract_fails_is_left_out():
    chain = chain_with(WITHDRAWALS, FAILS_WITH_ETHER)
    selfdestruct_to_it = b"\x73" + WITHDRAWALS + b"\xff"
    pays = replace(transfer(0, 0), to=None, data=selfdestruct_to_it, gas_limit=200_000).signed_by(key(0))
    assert (await build(chain, chain.head, pays, transfer(1, 0))).transactions == (transfer(1, 0),)


async def test_no_transaction_is_blamed_if_an_empty_block_is_invalid():
    chain = chain_with(WITHDRAWALS, "0xfe")
    with pytest.raises(InvalidBlock, match="SYSTEM_CONTRACT_CALL_FAILED"):
        await build(chain, chain.head, transfer(0, 0))
    assert not chain.is_left_out(transfer(0, 0))
