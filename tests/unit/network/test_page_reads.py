"""The page asks a node for large blocks in small portions. The node is a real one, without a socket."""

import asyncio
import json

import pytest

from evmesh.network.client import NodeClient
from evmesh.network.local_node import LocalNode
from evmesh.network.page import portions
from evmesh.network.page.account_view import _likely_keys
from evmesh.network.page.block_memory import BlockMemory
from evmesh.network.page.decoding import Contracts
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.scalars import Address
from evmesh.node.storage.lmdb_database import LmdbDatabase
from tests.builders import address, advance, genesis_json, make_chain, transfer

TOKEN = Address(b"\xaa" * 20)
CODE = "0x5f35337f" + keccak256(b"Transfer(address,address,uint256)").hex() + "60205fa3"
"""Emits Transfer(caller, the first argument, 0)."""
COUNTS = (2, 0, 3, 1)
"""The transactions of the blocks."""


def receiver(nonce):
    return bytes([0x10 + nonce]) * 20


class Client(NodeClient):
    def __init__(self, node):
        super().__init__("http://127.0.0.1")
        self.node, self.answers = node, []

    def _post(self, request):
        body = json.dumps(request).encode()
        self.answers.append(json.loads(self.node.run(self.node._server.rpc.dispatcher.call(body))))
        return self.answers[-1]


@pytest.fixture
def client(tmp_path):
    document = genesis_json()
    document["alloc"]["0x" + TOKEN.hex()] = {"code": CODE, "balance": "0x0"}
    genesis = genesis_from_json(document)
    calls = [transfer(0, n, TOKEN, data=receiver(n).rjust(32, b"\0"), gas_limit=50_000) for n in range(sum(COUNTS))]

    async def fill(chain):
        for count in COUNTS:
            await advance(chain, *(calls.pop(0) for _ in range(count)))

    with LmdbDatabase(tmp_path / "db") as database:
        asyncio.run(fill(make_chain(database, genesis)))
    node = LocalNode("n0", tmp_path, genesis)
    yield Client(node)
    node.close()


def test_the_chart_counts_transactions_without_reading_their_hashes(client):
    memory, head = BlockMemory(), "0x" + client.node.chain.head.hash.hex()
    memory.follow("n0", client, head, len(COUNTS))
    assert tuple(row["txs"] for row in memory.chart(head, 10, 1000)) == COUNTS
    assert client.node.chain.block_by_number(1).transactions[0].hash.hex() not in json.dumps(client.answers)


def test_keys_of_mappings_come_from_the_newest_events_in_portions(client, monkeypatch):
    monkeypatch.setattr(portions, "GAS_PER_CALL", 80_000)
    keys = _likely_keys(client, Contracts.of_the_package(), None, "0x" + TOKEN.hex(), len(COUNTS), ["0xfunded"])
    accounts = [address(0), *map(receiver, range(5, -1, -1))]
    assert [key.lower() for key in keys] == [*("0x" + account.hex() for account in accounts), "0xfunded"]
    assert [len(answer["result"]) for answer in client.answers if isinstance(answer, dict)] == [1, 3, 2]
