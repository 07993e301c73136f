"""Finds the accounts, addresses, nodes, contracts and functions that arguments mean."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import Account, checksum_address, parse_address
from evmesh.network.amounts import unquoted
from evmesh.network.client import NodeClient
from evmesh.network.cluster.observer import refuse_paused, states_of
from evmesh.network.cluster.run_directory import NetworkFile, RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.load.contracts import Function, bundled, find_function, functions_of, parse_signature
from evmesh.network.misplaced_secrets import looks_like_key, quoted
from evmesh.network.provision import funded_accounts
from evmesh.network.user_files import read_text
from evmesh.node.crypto.secp256k1 import ORDER, address_of_private_key
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address

KEY_FILE_BYTES_MAX: Final = 1024


def account_of(network: NetworkFile, text: str, key_file: Path | None = None) -> Account:
    """The signer: a funded account by index or address, or the key in a file. Raises BadInput."""
    given = str(key_file or text)
    if looks_like_key(given) and not os.path.exists(given):
        raise BadInput(
            "the signer looks like a private key, which evmesh does not take on the command line",
            "save the key in a file, and give the file's name with --key-file",
        )
    if key_file is not None:
        return _account_from_file(key_file)
    accounts = funded_accounts(network)
    if text.isascii() and text.isdigit() and len(text) < 20:
        if int(text) < len(accounts):
            return accounts[int(text)]
        raise BadInput(
            f"there is no account {text}", f"accounts are 0 to {len(accounts) - 1}; evmesh accounts lists them"
        )
    address = parse_address(text)
    for account in accounts:
        if account.address == address:
            return account
    raise BadInput(
        f"{text} is not one of this network's accounts, so its key is not known",
        "use an index from evmesh accounts, or give its key with --key-file",
    )


def _account_from_file(path: Path) -> Account:
    try:
        key = bytes.fromhex(unquoted(read_text(path, KEY_FILE_BYTES_MAX)).removeprefix("0x"))
    except ValueError:  # the content is secret, so it must not be in the message
        key = b""
    if len(key) != 32 or not 0 < int.from_bytes(key, "big") < ORDER:
        raise BadInput(f"{path} does not hold a private key", "it must hold 64 hex digits")
    return Account(-1, address_of_private_key(key), key)


def target_of(run: RunDirectory, network: NetworkFile, text: str) -> Address:
    """An address: an account's index, hexadecimal with 0x, or the name of a deployed contract. Raises BadInput."""
    if text.isascii() and text.isdigit() and len(text) < 10:
        return account_of(network, text).address
    contract = run.contracts().get(text)
    if contract is not None:
        return parse_address(str(contract["address"]))
    if not text.startswith(("0x", "0X")):
        raise BadInput(
            f"{quoted(text)} is no account index, address or deployed contract",
            f"deployed: {', '.join(run.contracts()) or 'none'}; accounts: evmesh accounts",
        )
    return parse_address(text)


def client_of(run: RunDirectory, network: NetworkFile, name: str | None) -> NodeClient:
    """The client of a node, by default the first running one. Raises BadInput, or Failure for a paused node."""
    if name is None:
        states = states_of(run)
        node = next((node for node in network.nodes if states[node.name] == "running"), network.nodes[0])
    else:
        node = run.node(name)
        refuse_paused(run, name)
    return NodeClient(node.url, node.name)


@frozen
class FunctionCall:
    """A function of a contract at an address."""

    label: str
    address: Address
    function: Function
    data: bytes
    abi: Sequence[dict[str, Any]]


def function_call(run: RunDirectory, text: str, arguments: Sequence[str]) -> FunctionCall:
    """Parse ``Counter.increment`` or ``0xADDRESS.balanceOf(address)(uint256)`` with its arguments. Raises BadInput.

    The functions of tokens (ERC-20) need no types.
    """
    contract, separator, wanted = text.partition(".")
    if not separator or not wanted:
        raise BadInput(
            f"{text!r} does not name a function", "write Contract.function, or 0xADDRESS.name(types)(result types)"
        )
    if contract.startswith("0x"):
        address = parse_address(contract)
        token = functions_of(bundled("DemoToken").abi) if "(" not in wanted else []
        function = next((known for known in token if known.name == wanted), None) or parse_signature(wanted)
        label = f"{checksum_address(address)}.{function.name}"
        return FunctionCall(label, address, function, function.call_data_from_text(arguments), ())
    deployed = run.contracts().get(contract)
    if deployed is None:
        known = ", ".join(run.contracts())
        raise BadInput(
            f"no contract called {contract} was deployed on network {run.name}",
            f"deployed: {known}" if known else f"deploy it first: evmesh deploy {contract}",
        )
    function = find_function(functions_of(deployed["abi"]), wanted, len(arguments), contract)
    return FunctionCall(
        f"{contract}.{function.name}",
        parse_address(str(deployed["address"])),
        function,
        function.call_data_from_text(arguments),
        deployed["abi"],
    )
