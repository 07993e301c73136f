"""How long real nodes need for a block that is full of ERC-20 transfers (``scripts/bench --only full``).

The transfers are in all pools before the clock starts: each sender's first one is held back, so that the others are
queued. The clock runs from sending these first ones until all nodes report the block with the last transfer as final.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from evmesh.network import abi
from evmesh.network.accounts import Account, derive_accounts, seed_of
from evmesh.network.client import NodeClient
from evmesh.network.load.contracts import bundled
from evmesh.network.wallet import TOKEN_GAS, Fees, build, wait_included
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.transactions import Transaction

GAS_LIMIT: Final = 200_000_000
SENDERS: Final = 25
"""Enough for a full block, because a pool queues 256 transactions of each sender."""
FEES: Final = Fees(10**12, 10**9)
BLOCKS: Final = 5
LEAD_SECONDS: Final = 0.2
"""So long before a block is due, the first transfers are sent. They need a part of it to reach the proposer."""
PATIENCE_SECONDS: Final = 120


class Token:
    """A token of which all senders have some."""

    def __init__(self, client: NodeClient, accounts: Sequence[Account], chain_id: int) -> None:
        self._client, self._chain_id = client, chain_id
        self._nonces = {account.address: 0 for account in accounts}
        code = bundled("DemoToken").bytecode + abi.encode(["uint256"], [10**24])
        deployed = self._included([self._signed(accounts[0], TOKEN_GAS, None, code)])
        self._address = Address(from_data(deployed["contractAddress"]))
        gifts = [self.transfer(accounts[0], account, 10**18) for account in accounts[1:]]
        self.gas = int(self._included([*gifts, self.transfer(accounts[0], accounts[1])])["gasUsed"], 16)
        """What a transfer between two holders uses."""

    def transfer(self, sender: Account, receiver: Account, amount: int = 1) -> Transaction:
        """The sender's next transaction."""
        arguments = abi.encode(["address", "uint256"], [receiver.address, amount])
        return self._signed(sender, 70_000, self._address, abi.selector("transfer(address,uint256)") + arguments)

    def _signed(self, sender: Account, gas: int, to: Address | None, data: bytes) -> Transaction:
        self._nonces[sender.address] += 1
        return build(sender, self._chain_id, self._nonces[sender.address] - 1, FEES, gas, to, data=data)

    def _included(self, transactions: Sequence[Transaction]) -> dict[str, Any]:
        return wait_included(self._client, _send(self._client, transactions)[-1], PATIENCE_SECONDS).receipt


def _send(client: NodeClient, transactions: Sequence[Transaction]) -> list[str]:
    return client.batch([("eth_sendRawTransaction", [to_data(tx.encode())]) for tx in transactions])


def _wait(condition: Callable[[], bool]) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > until:
            raise TimeoutError("the nodes make no progress")
        time.sleep(0.02)


def _one_block(clients: Sequence[NodeClient], accounts: Sequence[Account], token: Token) -> dict[str, Any]:
    each = GAS_LIMIT // token.gas // len(accounts)
    queues = [
        [token.transfer(sender, accounts[index - 1]) for _ in range(each)] for index, sender in enumerate(accounts)
    ]
    for index, queue in enumerate(queues):
        _send(clients[index % len(clients)], queue[1:])
    queued = hex((each - 1) * len(queues))
    _wait(lambda: all(client.call("txpool_status")["queued"] == queued for client in clients))
    first = clients[0]
    before = first.block_number() + 2  # by then the nodes are idle
    _wait(lambda: first.block_number() >= before)
    time.sleep(1 - LEAD_SECONDS)
    began = time.monotonic()
    _send(first, [queue[0] for queue in queues])
    _wait(lambda: first.call("txpool_status")["pending"] == "0x0")
    last = first.block_number()
    _wait(lambda: all(client.block_number("finalized") >= last for client in clients))
    seconds = time.monotonic() - began
    gas = [int(first.block(number)["gasUsed"], 16) for number in range(before + 1, last + 1)]
    return {
        "transfers": each * len(queues),
        "mgas_of_blocks": [round(used / 1e6, 1) for used in gas],
        "final_on_all_s": round(seconds, 2),
    }


def measure(started: dict[str, Any]) -> list[dict[str, Any]]:
    """A row for each attempt. ``started``: a network with SENDERS accounts, GAS_LIMIT and a block each second."""
    clients = [NodeClient(node["url"], timeout_seconds=PATIENCE_SECONDS) for node in started["nodes"]]
    accounts = derive_accounts(seed_of(started["mnemonic"]), SENDERS)
    token = Token(clients[0], accounts, started["chain_id"])
    return [_one_block(clients, accounts, token) for _ in range(BLOCKS)]
