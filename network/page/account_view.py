"""One account: balance, code, the values that its contract returns, and its storage by variable."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from evmesh.network.abi import selector
from evmesh.network.accounts import Account, checksum_address
from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster.run_directory import NetworkFile, RunDirectory
from evmesh.network.page.decoding import Contract, Contracts, decoded, printable, signature_of
from evmesh.network.page.portions import portion
from evmesh.network.page.storage_layout import StorageReader
from evmesh.network.provision import funded_accounts
from evmesh.network.reverts import canonical_type
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.hexadecimal import to_data

GETTERS_MAX: Final = 16
FUNCTIONS_MAX: Final = 256
KEYS_MAX: Final = 24
LOG_BLOCKS: Final = 512
LOG_BLOCKS_PER_CALL: Final = 16
LOGS_READ: Final = 500
FUNDED_MAX: Final = 10


def account_view(
    client: NodeClient, run: RunDirectory, network: NetworkFile, address: bytes, keys: Sequence[str]
) -> dict[str, Any]:
    """All information about an address at the node's head. ``keys``: more keys to try in mappings. Raises Failure."""
    name = to_data(address)
    head = client.block_number()
    tag = hex(head)
    balance, nonce, code = client.batch(
        [("eth_getBalance", [name, tag]), ("eth_getTransactionCount", [name, tag]), ("eth_getCode", [name, tag])]
    )
    contracts = Contracts.read(run)
    contract = contracts.of(name, code)
    code_bytes = bytes.fromhex(code[2:])
    delegated = code_bytes[3:] if code_bytes.startswith(b"\xef\x01\x00") and len(code_bytes) == 23 else b""
    funded = senders(network)
    view: dict[str, Any] = {
        "address": checksum_address(address),
        "head": head,
        "labels": _labels(address, network, funded),
        "balance": str(int(balance, 16)),
        "nonce": int(nonce, 16),
        "code_bytes": len(code_bytes),
        "code_hash": to_data(keccak256(code_bytes)) if code_bytes else None,
        "delegates_to": checksum_address(delegated) if delegated else None,
        "contract": {"name": contract.name, "origin": contract.origin} if contract is not None else None,
        "functions": _functions(contract) if contract is not None else [],
        "takes_ether": contract is None or not contract.abi or any(map(_takes_ether, contract.abi)),
        "senders": [account.checksummed for account in funded],
        "getters": _getters(client, contract, name, tag) if contract is not None else [],
        "storage": None,
    }
    if contract is not None and contract.layout is not None:
        tried = [
            *keys,
            *_likely_keys(client, contracts, contract, name, head, [account.checksummed for account in funded]),
        ]
        view["storage"] = _storage(client, contract.layout, name, tag, tried)
    return view


@lru_cache(maxsize=4)
def senders(network: NetworkFile) -> list[Account]:
    """The first funded accounts. The page shows their names and signs with them."""
    return funded_accounts(replace(network, accounts=min(network.accounts, FUNDED_MAX)))


def _labels(address: bytes, network: NetworkFile, funded: Sequence[Account]) -> list[str]:
    labels = [f"funded account {account.index}" for account in funded if account.address == address]
    text = to_data(address)
    voters = {
        (validator or "").lower(): node.name
        for node in network.nodes
        for validator in (node.validator, *node.more_validators)
    }
    return labels + ([f"validator of {voters[text]}"] if text in voters else [])


def _functions(contract: Contract) -> list[dict[str, Any]]:
    """The data for the contract's form."""
    return [
        {
            "signature": signature_of(entry),
            "name": printable(str(entry.get("name", "")), 128),
            "inputs": [
                {"name": printable(str(item.get("name", "")), 128), "type": canonical_type(item)}
                for item in entry.get("inputs") or ()
            ],
            "reads_only": entry.get("stateMutability") in ("view", "pure"),
            "payable": entry.get("stateMutability") == "payable",
        }
        for entry in contract.abi
        if entry.get("type") == "function"
    ][:FUNCTIONS_MAX]


def _takes_ether(entry: Mapping[str, Any]) -> bool:
    return entry.get("type") in ("receive", "fallback") and entry.get("stateMutability") == "payable"


def _getters(client: NodeClient, contract: Contract, address: str, tag: str) -> list[dict[str, Any]]:
    """The results of all functions without arguments that change nothing."""
    wanted = [
        entry
        for entry in contract.abi
        if entry.get("type") == "function"
        and entry.get("stateMutability") in ("view", "pure")
        and not entry.get("inputs")
        and entry.get("outputs")
    ][:GETTERS_MAX]
    calls = []
    for entry in wanted:
        data = to_data(selector(signature_of(entry)))
        calls.append(("eth_call", [{"to": address, "data": data, "gas": hex(1_000_000)}, tag]))
    results = []
    for entry, answer in zip(wanted, client.batch_outcomes(calls), strict=True):
        fields = decoded(entry["outputs"], bytes.fromhex(answer[2:])) if isinstance(answer, str) else None
        if fields:
            results.append({"name": str(entry["name"])[:128], "values": fields})
    return results


def _likely_keys(
    client: NodeClient,
    contracts: Contracts,
    contract: Contract,
    address: str,
    head: int,
    funded: Sequence[str],
) -> list[str]:
    """Addresses that may be keys of mappings: those in the contract's last events, and the funded accounts."""
    found: dict[str, None] = {}
    read = 0
    unread = range(head, max(-1, head - LOG_BLOCKS), -1)
    while unread:
        numbers = portion(client, unread[:LOG_BLOCKS_PER_CALL])
        unread = unread[len(numbers) :]
        query = {"address": address, "fromBlock": hex(numbers[-1]), "toBlock": hex(numbers[0])}
        try:
            logs = client.call("eth_getLogs", query)
        except RpcError:
            break
        read += len(logs)
        for log in reversed(logs[-LOGS_READ:]):
            event = contracts.event(contract, log["topics"], bytes.fromhex(log["data"][2:]))
            for argument in event["arguments"] if event is not None else ():
                if argument["type"] == "address":
                    found[argument["value"]] = None
            if len(found) >= KEYS_MAX:
                break
        if len(found) >= KEYS_MAX or read >= LOGS_READ:
            break
    return list(dict.fromkeys([*found, *funded]))[:KEYS_MAX]


def _storage(
    client: NodeClient, layout: Mapping[str, Any], address: str, tag: str, keys: Sequence[str]
) -> dict[str, Any]:
    def fetch(slots: Sequence[int]) -> list[int]:
        return [int(word, 16) for word in client.batch([("eth_getStorageAt", [address, hex(s), tag]) for s in slots])]

    reader = StorageReader(layout, fetch, keys)
    rows = reader.read()
    return {"rows": rows, "complete": reader.complete, "keys": len(keys)}
