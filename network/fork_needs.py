"""Checks before the start of a network that its genesis file has all contracts that its forks need.

Since Prague each block calls certain contracts (EIP-7002, EIP-7251). Without them no block is valid, so a working chain
would stop at the fork. This module adds missing ones, and then builds an empty block with the rules of each fork in the
file.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import checksum_address
from evmesh.network.failures import BadInput
from evmesh.network.genesis import system_contracts
from evmesh.node.chain.genesis import Genesis, genesis_from_json
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.builder import PayloadAttributes, build_block
from evmesh.node.execution.context import Parent
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.primitives.scalars import ZERO_ADDRESS, ZERO_HASH, Address, Hash32
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.state.view import TrieView
from evmesh.node.types.access_lists import GAS_PER_ITEM
from evmesh.node.types.invalid import BlockReason, InvalidBlock

_ADD_THEM: Final = "without --no-system-contracts (system_contracts = false) they are added"


def with_needs(
    document: dict[str, Any], path: Path, add: bool = True, report: Callable[[str], None] = lambda text: None
) -> dict[str, Any]:
    """The user's genesis file with the contracts that its forks call. Calls ``report`` with the added ones.

    Without ``add`` it changes nothing, and the contracts may only be missing for a later fork, before which users can
    deploy them. Raises GenesisError, and BadInput, which names a fork for which no block can be built.
    """
    genesis = genesis_from_json(document)
    missing = [contract for contract in _missing(genesis) if add or contract.is_called]
    named = ", ".join(f"{contract.name} for {contract.fork}" for contract in missing)
    if missing and add:
        document = _completed(document, missing)
        report(f"note: {path}: alloc got contracts that its forks need, so block 0 has another hash: {named}")
    elif any(contract.timestamp <= genesis.timestamp + 1 for contract in missing):
        raise BadInput(f"{path}: alloc lacks contracts that every block calls: {named}", _ADD_THEM)
    elif missing:
        report(f"warning: {path}: the chain will stop at the fork unless these contracts are deployed before: {named}")
    whole = replace(genesis, alloc={**genesis.alloc, **{contract.address: contract.account for contract in missing}})
    for fork, timestamp, spec in _forks(genesis):
        try:
            _try_block(whole, path, fork, timestamp, spec)
        except GasLimitTooLow as error:  # a network without blocks can still answer calls on the file's state
            report(f"warning: {path}: {error.message}; {error.hint}")
    return document


class GasLimitTooLow(BadInput):
    """The gas limit does not cover the access list of an empty block."""


def check_gas_limit(document: dict[str, Any], path: Path) -> None:
    """Raise GasLimitTooLow if a fork can have no block. For genesis files that evmesh has made."""
    genesis = genesis_from_json(document)
    for fork, timestamp, spec in _forks(genesis):
        _try_block(genesis, path, fork, timestamp, spec)


@frozen
class _Missing:
    """A contract that a fork needs, and that has no code in the first state."""

    address: Address
    name: str
    fork: str
    """The first fork that needs it: its key in the configuration."""
    timestamp: int
    account: GenesisAccount
    is_called: bool
    """Without it no block of the fork is valid."""


def _completed(document: dict[str, Any], missing: Sequence[_Missing]) -> dict[str, Any]:
    alloc = dict(document.get("alloc") or {})
    keys = {key.lower().removeprefix("0x"): key for key in alloc}
    for contract in missing:
        key = keys.get(contract.address.hex(), checksum_address(contract.address))
        added = {"nonce": hex(contract.account.nonce), "code": to_data(contract.account.code)}
        alloc[key] = {"balance": "0x0"} | (alloc.get(key) or {}) | added
    return document | {"alloc": alloc}


def _forks(genesis: Genesis) -> Iterator[tuple[str, int, Spec]]:
    """All forks that will be active, as (key in the configuration, first possible timestamp, rules)."""
    times = {
        max(activation.timestamp, genesis.timestamp + 1): activation for activation in genesis.schedule.activations
    }
    for timestamp, activation in times.items():  # if several start at the same time, the last one counts
        yield f"{activation.key}Time", timestamp, activation.spec


def _required(spec: Spec) -> list[Address]:
    """The contracts without which no block of the fork is valid."""
    return [source.address for source in spec.requests if not source.from_logs]


def _missing(genesis: Genesis) -> list[_Missing]:
    known = {from_data(address): account for address, account in system_contracts().items()}
    found: dict[Address, _Missing] = {}
    for activation in genesis.schedule.activations:
        required = _required(activation.spec)
        for address in (*required, *activation.spec.contracts):
            present = genesis.alloc.get(address, GenesisAccount())
            if address in known and address not in found and not present.code:
                account = replace(present, nonce=1, code=from_data(known[address]["code"]))
                name, fork = known[address]["name"], f"{activation.key}Time"
                found[address] = _Missing(address, name, fork, activation.timestamp, account, address in required)
    return list(found.values())


def _try_block(genesis: Genesis, path: Path, fork: str, timestamp: int, spec: Spec) -> None:
    """Build an empty block with the rules of a fork, on a state that only has the contracts that it calls."""
    called = [*_required(spec), *(call.address for call in spec.system_calls)]
    alloc = {address: genesis.alloc[address] for address in called if address in genesis.alloc}
    small = replace(genesis, alloc=alloc)
    state = small.state

    def node(node_hash: bytes) -> bytes | None:
        return state.nodes.get(Hash32(node_hash))

    def code(code_hash: bytes) -> bytes | None:
        return state.codes.get(Hash32(code_hash))

    parent = Parent(
        header=small.block().header,
        view=TrieView(state.root, node, code),
        nodes=node,
        chain_id=genesis.chain_id,
        block_hash=lambda number: ZERO_HASH,
    )
    try:
        attributes = PayloadAttributes(timestamp=timestamp, prev_randao=ZERO_HASH, coinbase=ZERO_ADDRESS)
        build_block(parent, attributes, (), spec, Interpreter())
    except InvalidBlock as refusal:
        contract, items = refusal.facts.get("contract"), refusal.facts.get("items")
        if isinstance(items, int):
            raise GasLimitTooLow(
                f"a gas limit of {genesis.gas_limit} allows no block under {fork.removesuffix('Time')}: "
                f"even an empty one has {items} items in its access list, and each needs {GAS_PER_ITEM} gas (EIP-7928)",
                f"set a gas limit of at least {items * GAS_PER_ITEM}",
            ) from None
        if not isinstance(contract, bytes):
            raise BadInput(f"{path}: no block can be made under {fork}: {refusal}", f"leave out {fork}") from None
        name = checksum_address(Address(contract))
        raise BadInput(
            f"{path}: every block under {fork} calls the contract {name}, and what alloc has there "
            + ("is no code" if refusal.reason is BlockReason.SYSTEM_CONTRACT_EMPTY else "fails"),
            f"correct it, or leave out {fork}",
        ) from None
