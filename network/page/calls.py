"""The forms of the explorer: calls a function on several nodes, or sends a transaction of a funded account.

    {"address": "0x…", "function": "transfer(address,uint256)", "arguments": ["0x…", "5"], "from": 0, "value": "1eth"}

``call`` also has ``"nodes": ["n0", "n3"]``, and changes nothing. ``send`` without a function is a plain transfer.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from evmesh.network.accounts import Account, parse_address
from evmesh.network.amounts import is_bare, parse_amount
from evmesh.network.client import NodeClient, NodeUnreachable, RpcError, ask_all, call_request
from evmesh.network.cluster.nonces import sending_through
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure
from evmesh.network.load.contracts import functions_of
from evmesh.network.page.account_view import senders
from evmesh.network.page.actions import check_fields
from evmesh.network.page.decoding import Contract, Contracts, decoded, printable, signature_of
from evmesh.network.page.explorer import Explorer
from evmesh.network.wallet import build, estimate_gas, suggest_fees
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address

_FIELDS: Final = ("address", "function", "arguments", "from", "value")


class Calls:
    """The forms of one network. Several threads can use it."""

    def __init__(self, run: RunDirectory, explorer: Explorer) -> None:
        self._run = run
        self._network = run.network()
        self._explorer = explorer

    def call(self, wanted: Mapping[str, Any]) -> dict[str, Any]:
        """The results of a call on all chosen nodes. Raises BadInput and Failure."""
        check_fields(wanted, (*_FIELDS, "nodes"))
        names = wanted.get("nodes")
        if not isinstance(names, list) or not names or not all(isinstance(name, str) for name in names):
            raise BadInput("nodes: expected the names of those to ask", "choose at least one node")
        clients = [self._explorer.client(name) for name in dict.fromkeys(names)]
        address, account, value = _address(wanted), self._sender(wanted), _value(wanted)
        contracts = Contracts.read(self._run)
        contract = self._contract(contracts, address)
        if contract is None:
            raise BadInput(f"no known functions of {to_data(address)}", "add its artifact first")
        entry, data = _call_data(contract, wanted)
        request = call_request(address, data, value, account.address)

        def ask(client: NodeClient) -> dict[str, Any]:
            head = client.block_number()
            try:
                output = client.simulate(request, head)
            except RpcError as error:
                return {"block": head, "error": _reason(contracts, contract, error)}
            values = decoded(entry.get("outputs"), output)
            if values is None:
                return {"block": head, "error": f"returned data that does not match the ABI: 0x{output[:64].hex()}"}
            return {"block": head, "values": values}

        awake = [client for client in clients if client in self._explorer.awake()]
        by_node = {client.name: answer for client, answer in zip(awake, ask_all(awake, ask), strict=True)}
        silent = {"error": "is stopped or paused"}
        answers = [(client.name, by_node.get(client.name, silent)) for client in clients]
        return {
            "answers": [
                {"node": name, **(answer if isinstance(answer, dict) else {"error": str(answer)})}
                for name, answer in answers
            ]
        }

    def send(self, wanted: Mapping[str, Any]) -> dict[str, Any]:
        """Sign and send a transaction, and return its hash at once.

        Raises BadInput, or Failure with the reason of a revert.
        """
        check_fields(wanted, _FIELDS)
        address, account, value = _address(wanted), self._sender(wanted), _value(wanted)
        client = self._explorer.client(None)
        contracts, contract, data = Contracts.read(self._run), None, b""
        if wanted.get("function") is not None:
            contract = self._contract(contracts, address)
            if contract is None:
                raise BadInput(f"no known functions of {to_data(address)}", "add its artifact first")
            _, data = _call_data(contract, wanted)
        with sending_through(self._run, client, account.address):
            try:
                gas = estimate_gas(client, account, address, value, data, contracts.errors(contract))
                nonce = client.nonce(account.address)
                fees = suggest_fees(client)
                signed = build(account, self._network.chain_id, nonce, fees, gas, address, value, data)
                return {"hash": client.send_raw(signed.encode()), "node": client.name}
            except NodeUnreachable:
                raise
            except Failure as refused:  # the message may contain text from the contract
                raise Failure(f"not sent: {printable(refused.message)}", refused.hint) from None

    def _contract(self, contracts: Contracts, address: Address) -> Contract | None:
        name = to_data(address)
        found = contracts.of(name, str(self._explorer.client(None).call("eth_getCode", name, "latest")))
        return found if found is not None and found.abi else None

    def _sender(self, wanted: Mapping[str, Any]) -> Account:
        accounts, index = senders(self._network), wanted.get("from", 0)
        if isinstance(index, bool) or not isinstance(index, int) or not 0 <= index < len(accounts):
            raise BadInput("from: expected the number of a funded account", f"they are 0 to {len(accounts) - 1}")
        return accounts[index]


def _address(wanted: Mapping[str, Any]) -> Address:
    text = wanted.get("address")
    if not isinstance(text, str):
        raise BadInput("address: expected an address")
    return parse_address(text[:80].strip())


def _value(wanted: Mapping[str, Any]) -> int:
    text = wanted.get("value", "0wei")
    if not isinstance(text, str) or (is_bare(text) and text.strip() != "0"):
        raise BadInput("value: expected an amount with its unit", "write it like 1eth, 20gwei or 7wei")
    return parse_amount(text)


def _call_data(contract: Contract, wanted: Mapping[str, Any]) -> tuple[Mapping[str, Any], bytes]:
    """The ABI entry of the function, and the call data."""
    signature, texts = wanted.get("function"), wanted.get("arguments", [])
    if not isinstance(texts, list) or not all(isinstance(text, str) for text in texts):
        raise BadInput("arguments: expected a list of texts")
    for entry in contract.abi:
        if entry.get("type") == "function" and signature_of(entry) == signature:
            function = functions_of([dict(entry)])[0]
            return entry, function.call_data_from_text(texts)
    raise BadInput(f"{contract.name} has no function {printable(str(signature), 256)}")


def _reason(contracts: Contracts, contract: Contract | None, error: RpcError) -> str:
    data = error.revert_data
    return printable(error.message) if data is None else f"reverted: {contracts.revert(contract, data)}"
