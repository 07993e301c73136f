"""The index of accounts: complete, bounded, and right after reorganisations. The chain is a list of blocks here."""

import sqlite3

import pytest

from evmesh.network.client import NodeUnreachable
from evmesh.network.failures import Failure
from evmesh.network.page import portions
from evmesh.network.page.account_index import AccountIndex
from evmesh.node.evm.addresses import create_address
from evmesh.node.primitives.scalars import Address

ANN, BEN, CAT, PROPOSER = (bytes([mark]) * 20 for mark in (0xA, 0xB, 0xC, 0xD))


def transfer(sender, to, nonce=0):
    return {"from": "0x" + sender.hex(), "to": to and "0x" + to.hex(), "nonce": hex(nonce)}


class Chain:
    """What a node says of its blocks. ``branch`` makes hashes differ; ``from_block``: older ones are gone."""

    def __init__(self, blocks, branch=0, fork=0, from_block=0):
        self.blocks, self.branch, self.fork, self.from_block = blocks, branch, fork, from_block
        self.first = self.asked = 0
        self.tokens = {}
        self.ether = {}

    def hash_of(self, number):
        return "0x" + (number + 1).to_bytes(16).hex() + (self.branch if number >= self.fork else 0).to_bytes(16).hex()

    def block_number(self):
        return len(self.blocks) - 1

    def logs(self, wanted):
        """Transfers of tokens, which ``tokens`` has by block and place."""
        number = int(wanted["fromBlock"], 16)
        assert wanted["toBlock"] == wanted["fromBlock"]
        topic = wanted["topics"][0][0]
        return [
            {
                "blockHash": self.hash_of(number),
                "transactionIndex": hex(position),
                "topics": [topic, *("0x" + one.rjust(32, b"\0").hex() for one in parties)],
            }
            for (block, position), parties in self.tokens.items()
            if block == number
        ]

    def call(self, method, number=None, full=None):
        if method == "evmesh_status":
            return {"firstBlock": hex(self.first)}
        if method == "eth_getLogs":
            return self.logs(number)
        if method == "evmesh_balanceChanges":
            height = next(height for height in self.ether if self.hash_of(height) == number)
            return [["0x" + one.hex() for one in changed] for changed in self.ether[height]]
        if method == "eth_getHeaderByNumber":
            return {"gasUsed": hex(21_000 * len(self.blocks[int(number, 16)]))}
        assert method == "eth_getBlockByNumber"
        self.asked += 1
        height = int(number, 16)
        if not self.from_block <= height < len(self.blocks):
            return None
        parent = self.hash_of(height - 1) if height else "0x" + "00" * 32
        told = self.blocks[height] if full else []
        block = {"number": number, "hash": self.hash_of(height), "parentHash": parent, "transactions": told}
        gas = 21_000 * len(told) + (height in self.ether)
        return block | {"miner": "0x" + PROPOSER.hex(), "gasUsed": hex(gas)}

    def batch_outcomes(self, calls):
        return [self.call(method, *parameters) for method, parameters in calls]


@pytest.fixture
def index(tmp_path):
    one = AccountIndex(tmp_path / "accounts.db")
    yield one
    one.close()


def blocks_of(index, chain, address, before=None, most=100):
    places, _ = index.places(chain, address, before, most, 60)
    return [(int(place.block_hash[2:34], 16) - 1, place.position) for place in places]


def test_senders_receivers_and_created_contracts_are_found_in_the_whole_chain(index):
    blocks = [[] for _ in range(300)]
    blocks[1] = [transfer(ANN, BEN), transfer(BEN, BEN), transfer(ANN, None, nonce=1)]
    blocks[299] = [transfer(CAT, ANN)]
    chain = Chain(blocks)
    assert blocks_of(index, chain, ANN) == [(299, 0), (1, 2), (1, 0)]
    assert blocks_of(index, chain, BEN) == [(1, 1), (1, 0)]
    assert blocks_of(index, chain, create_address(Address(ANN), 1)) == [(1, 2)]
    assert blocks_of(index, chain, bytes(20)) == []


def test_who_gets_ether_from_a_contract_is_found(index):
    blocks = [[] for _ in range(9)]
    blocks[3] = [transfer(ANN, BEN), transfer(ANN, BEN)]
    chain = Chain(blocks)
    chain.ether[3] = [[ANN, BEN, PROPOSER], [ANN, CAT, PROPOSER]]
    assert blocks_of(index, chain, CAT) == [(3, 1)]
    assert blocks_of(index, chain, ANN) == [(3, 1), (3, 0)]
    assert blocks_of(index, chain, PROPOSER) == [], "fees are no transfers"


def test_older_ones_come_page_by_page_while_new_blocks_arrive(index):
    blocks = [[transfer(ANN, BEN), transfer(BEN, ANN)] for _ in range(10)]
    chain, seen, before = Chain(blocks), [], None
    while True:
        places, _ = index.places(chain, ANN, before, 3, 60)
        if not places:
            break
        seen += [place.mark for place in places]
        before = places[-1].mark
        blocks.append([transfer(ANN, CAT)])
    assert len(seen) == len(set(seen)) == 20
    assert seen == sorted(seen, reverse=True)


def test_a_reorganisation_takes_away_what_it_replaced(index):
    common = [[transfer(ANN, BEN)] for _ in range(50)]
    old = Chain([*common, *([transfer(ANN, CAT)] for _ in range(30))], branch=1, fork=50)
    new = Chain([*common, [], [transfer(BEN, CAT)]], branch=2, fork=50)
    assert len(blocks_of(index, old, CAT)) == 30
    assert blocks_of(index, new, CAT) == [(51, 0)]
    assert len(blocks_of(index, new, ANN)) == 50
    assert new.asked < 20  # from the fork on, not from the beginning
    assert len(blocks_of(index, old, CAT)) == 30  # as a node of the other branch has it
    shorter = Chain(common[:10])
    assert len(blocks_of(index, shorter, ANN)) == 10
    assert blocks_of(index, Chain([[], []], branch=9), ANN) == []  # another chain altogether


def test_a_node_without_old_blocks_adds_new_ones_and_takes_none_away(index):
    blocks = [[transfer(ANN, BEN)] for _ in range(40)]
    late = Chain(blocks, from_block=30)
    assert index.follow(late, 60) is False
    assert index.follow(Chain(blocks[:35]), 60) is True
    assert len(blocks_of(index, late, ANN)) == 40


def test_a_loaded_chain_with_another_first_block_replaces_what_was_read(index):
    own = Chain([[transfer(ANN, BEN)]] * 5)
    loaded = Chain([[transfer(ANN, CAT)]] * 33, branch=1, fork=0, from_block=30)
    loaded.first = 30
    for chain, count in ((own, 5), (loaded, 3), (own, 5)):
        assert len(blocks_of(index, chain, ANN)) == count


def test_what_was_read_outlives_the_process_and_damage_is_repaired(tmp_path):
    chain, path = Chain([[transfer(ANN, BEN)] for _ in range(100)]), tmp_path / "accounts.db"
    first = AccountIndex(path)
    assert len(blocks_of(first, chain, ANN)) == 100
    first.close()
    chain.asked = 0
    again = AccountIndex(path)
    assert len(blocks_of(again, chain, ANN)) == 100
    assert chain.asked == 1
    again.close()
    path.write_bytes(b"no database " * 1000)
    with pytest.raises(Failure, match="built again"):
        again.follow(chain, 60)
    assert len(blocks_of(again, chain, ANN)) == 100
    again.close()


def test_a_node_that_goes_away_half_way_leaves_the_index_whole(index):
    chain = Chain([[transfer(ANN, BEN)] for _ in range(500)])
    answer = chain.batch_outcomes

    def gone(calls):
        if chain.asked > 100:
            raise NodeUnreachable("gone")
        return answer(calls)

    chain.batch_outcomes = gone
    with pytest.raises(NodeUnreachable):
        index.follow(chain, 60)
    chain.batch_outcomes = answer
    assert len(blocks_of(index, chain, ANN, most=1000)) == 500


def test_portions_are_bounded_by_their_transactions(index, monkeypatch):
    monkeypatch.setattr(portions, "GAS_PER_CALL", 40 * 21_000)
    chain, most = Chain([[]] * 100 + [[transfer(ANN, BEN)] * 10] * 60), 0
    answer = chain.batch_outcomes

    def counted(calls):
        nonlocal most
        answers = answer(calls)
        most = max(most, sum(len(one.get("transactions", ())) for one in answers if isinstance(one, dict)))
        return answers

    chain.batch_outcomes = counted
    assert index.follow(chain, 60)
    assert most == 40, "also where full blocks follow empty ones"


def test_whoever_gives_or_gets_tokens_is_part_of_the_transaction(index):
    blocks = [[transfer(ANN, CAT), transfer(ANN, CAT)] for _ in range(5)]
    chain = Chain(blocks)
    chain.tokens = {(1, 1): (ANN, BEN), (3, 0): (BEN, ANN), (4, 0): (BEN,)}
    assert blocks_of(index, chain, BEN) == [(3, 0), (1, 1)]
    assert blocks_of(index, chain, ANN, most=3) == [(4, 1), (4, 0), (3, 1)]
    assert len(blocks_of(index, chain, ANN)) == 10, "once, however it is part of it"
    other = Chain([*blocks[:2], [transfer(ANN, CAT)]], branch=1, fork=2)
    assert blocks_of(index, other, BEN) == [(1, 1)]


def test_a_file_without_tokens_is_built_again(tmp_path):
    path = tmp_path / "accounts.db"
    old = sqlite3.connect(path)
    old.executescript(
        "CREATE TABLE blocks (number INTEGER PRIMARY KEY, hash BLOB NOT NULL);"
        "CREATE TABLE touched (place INTEGER PRIMARY KEY, address BLOB NOT NULL);"
    )
    chain = Chain([[transfer(ANN, CAT)]] * 3)
    chain.tokens = {(0, 0): (ANN, BEN)}
    old.executemany("INSERT INTO blocks VALUES (?, ?)", [(at, bytes.fromhex(chain.hash_of(at)[2:])) for at in range(3)])
    old.commit()
    old.close()
    index = AccountIndex(path)
    assert blocks_of(index, chain, BEN) == [(0, 0)]
    index.close()
