"""A node of a network for programs: its address, its JSON-RPC methods, a web3.py object."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from evmesh.network.accounts import Account
from evmesh.network.client import NodeClient
from evmesh.network.failures import Failure
from evmesh.network.lab.arguments import Who, address_of, checked_block
from evmesh.network.lab.web3_door import web3_of


class Node:
    """A node. Methods of the network that need a node also accept its name or number."""

    def __init__(self, index: int, name: str, url: str | None, client: NodeClient, accounts: Sequence[Account]) -> None:
        self.index = index
        self.name = name
        self.client = client
        self._url = url
        self._accounts = accounts
        self._web3: Any = None

    def __repr__(self) -> str:
        return f"<Node {self.name}{' ' + self._url if self._url else ''}>"

    @property
    def url(self) -> str:
        """The URL of its JSON-RPC, for any tool. Raises Failure in the simulator, where nodes have no address."""
        if self._url is None:
            raise Failure(
                f"{self.name} runs under virtual time and has no address",
                "use rpc() or w3, or run the test with --evmesh-on=processes",
            )
        return self._url

    @property
    def w3(self) -> Any:
        """A ``web3.Web3`` for this node that can sign for the funded accounts. Raises Failure without web3.py."""
        if self._web3 is None:
            self._web3 = web3_of(self._url, self.client, self._accounts)
        return self._web3

    def rpc(self, method: str, *parameters: Any) -> Any:
        """Make a JSON-RPC call and return its result. Raises RpcError, NodeUnreachable."""
        return self.client.call(method, *parameters)

    def block_number(self, tag: str = "latest") -> int:
        """The number of its latest, safe or finalized block."""
        return self.client.block_number(checked_block(tag))

    def block(self, number: int | str = "latest") -> dict[str, Any]:
        """A block in JSON-RPC's format, with the hashes of its transactions."""
        return self.client.block(checked_block(number))

    def balance(self, account: Who, tag: int | str = "latest") -> int:
        """The balance in wei of an address, or of a funded account by its number."""
        return self.client.balance(address_of(account, self._accounts), checked_block(tag))

    def nonce(self, account: Who, tag: str = "latest") -> int:
        """The next nonce of an account."""
        return self.client.nonce(address_of(account, self._accounts), checked_block(tag))
