"""Makes the genesis file of a network, in geth's format."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import Account, checksum_address
from evmesh.network.failures import BadInput
from evmesh.network.hardfork import parse_hardfork
from evmesh.network.manifest import Manifest
from evmesh.network.manifest_values import FIRST_NUMBER_MAX
from evmesh.network.user_files import number_of, read_json
from evmesh.node.consensus.validator_contract import VALIDATOR_CONTRACT, initial_storage
from evmesh.node.consensus.validators import Validator, ValidatorSet
from evmesh.node.primitives.foreign_json import GENESIS_BYTES_MAX
from evmesh.node.primitives.scalars import U63_MAX, ZERO_ADDRESS, Address
from evmesh.node.types.engines import ENGINES

BEACON_ROOTS: Final = "0x000F3df6D732807Ef1319fB7B8bB8522d0Beac02"
"""The system contract of Cancun (EIP-4788)."""
FACTORY: Final = "0x4e59b44847b379578588920cA78FbF26c0B4956C"
"""The deterministic deployer. Of these contracts only this one is also used by other chains' transactions."""

_CONTRACTS: Final = Path(__file__).with_name("contracts")
_BLOCK_FORKS: Final = (
    "homesteadBlock eip150Block eip155Block eip158Block byzantiumBlock constantinopleBlock petersburgBlock "
    "istanbulBlock berlinBlock londonBlock mergeNetsplitBlock"
)


@lru_cache(maxsize=1)
def system_contracts() -> dict[str, dict[str, Any]]:
    """System contracts that blocks call, and the deployer that tools expect (address -> account, with its name)."""
    text = _CONTRACTS.joinpath("predeployed.json").read_text("utf-8")
    accounts: dict[str, dict[str, Any]] = json.loads(text)
    return accounts


@lru_cache(maxsize=1)
def predeployed() -> dict[str, dict[str, Any]]:
    """The same contracts as accounts of a genesis file."""
    return {
        address: {key: value for key, value in account.items() if key != "name"}
        for address, account in system_contracts().items()
    }


def validator_account(owner: Address, validators: Sequence[tuple[Address, int]]) -> dict[str, Any]:
    """The validator contract as a genesis account. ``owner`` can change the validators by transaction."""
    text = _CONTRACTS.joinpath("Validators.json").read_text("utf-8")
    members = ValidatorSet(Validator(address, weight) for address, weight in validators)
    storage = initial_storage(owner, members)
    return {
        "balance": "0x0",
        "nonce": "0x1",
        "code": json.loads(text)["deployedBytecode"],
        "storage": {f"0x{slot:064x}": f"0x{value:064x}" for slot, value in storage.items() if value},
    }


def build_genesis(
    manifest: Manifest, accounts: Sequence[Account], validators: Sequence[tuple[Address, int]], timestamp: int
) -> dict[str, Any]:
    """Make a genesis file with funded accounts, system contracts and validators ``(address, weight)``.

    The time is in Unix seconds.
    """
    began = timestamp if manifest.timestamp is None else manifest.timestamp
    alloc: dict[str, dict[str, Any]] = dict(predeployed())
    funded = [(account.address, manifest.balance) for account in accounts] + list(manifest.fund)
    for address, wei in funded:
        key = checksum_address(address)
        if key in predeployed() or address == VALIDATOR_CONTRACT:
            raise BadInput(f"{key} is a system contract and cannot be funded")
        alloc[key] = {"balance": hex(wei)}
    if ENGINES[manifest.consensus].validators_in_state:
        owner = accounts[0].address if accounts else ZERO_ADDRESS
        alloc[checksum_address(VALIDATOR_CONTRACT)] = validator_account(owner, validators)
    return {
        "config": {
            "chainId": manifest.chain_id,
            **dict.fromkeys(_BLOCK_FORKS.split(), 0),
            "terminalTotalDifficulty": 0,
            **parse_hardfork(manifest.hardfork, manifest.consensus).config(began),
            "evmesh": _consensus(manifest, validators),
        },
        "nonce": "0x0",
        **({"number": hex(manifest.number)} if manifest.number else {}),
        "timestamp": hex(began),
        "extraData": "0x",
        "gasLimit": hex(manifest.gas_limit),
        "difficulty": "0x0",
        "mixHash": "0x" + "00" * 32,
        "coinbase": "0x" + "00" * 20,
        "baseFeePerGas": hex(manifest.base_fee),
        "blobGasUsed": "0x0",
        "excessBlobGas": "0x0",
        "alloc": alloc,
    }


def adopt_genesis(
    path: Path,
    manifest: Manifest,
    accounts: Sequence[Account],
    validators: Sequence[tuple[Address, int]],
    report: Callable[[str], None] = lambda text: None,
) -> dict[str, Any]:
    """A user's genesis file with the network's validators. Header and other accounts are unchanged.

    Adds accounts only if they are requested (``--accounts``, ``--balance`` or ``--fund``), so that otherwise the state
    root stays the same. Calls ``report`` for all other changes. ``evmesh anvil`` changes more (anvil_genesis.py).
    Raises BadInput.
    """
    # imported here, because they are slow to load, and only --genesis needs them
    from evmesh.network.anvil_genesis import as_in_anvil
    from evmesh.network.foreign_genesis import after_the_merge, header_warnings, read_foreign, without_signers

    given = without_signers(read_foreign(path, needs_config=not manifest.like_anvil))
    if manifest.like_anvil:
        given = as_in_anvil(given, build_genesis(manifest, accounts, validators, int(time.time())), manifest)
    genesis = after_the_merge(given, manifest.consensus)
    document, config = genesis.document, genesis.config
    if "evmesh" in config:
        raise BadInput(
            f"{path} already has validators (config.evmesh), and this network does not have their keys",
            "remove config.evmesh from it, or continue that network with: evmesh up --resume",
        )
    if number_of(document.get("number"), 0) > FIRST_NUMBER_MAX:
        raise BadInput(f"{path}: number is {document['number']}, more than {FIRST_NUMBER_MAX}", "use a lower one")
    if number_of(document.get("gasUsed"), 0) and number_of(document.get("gasLimit"), 0) == 1:
        # the next base fee is divided by half of the gas limit
        raise BadInput(f"{path}: it has gasUsed, but its gasLimit is 1", "raise gasLimit")
    for note in genesis.notes:
        report(f"note: {path}: {note}")
    for warning in header_warnings(document, manifest):
        report(f"warning: {path}: {warning}")
    if config.get("chainId", 0) == 0:
        report(f"note: {path}: it has no chain id, so the network gets chain id {manifest.chain_id}")
        config = config | {"chainId": manifest.chain_id}
    chain_id = config["chainId"]
    if isinstance(chain_id, bool) or not isinstance(chain_id, int) or chain_id < 1:
        raise BadInput(f"{path}: config.chainId is {chain_id!r}, not a positive whole number")
    if chain_id > U63_MAX and manifest.nodes > 1:
        raise BadInput(
            f"{path}: config.chainId is {chain_id}, and nodes cannot connect with one above 2^63 - 1", "use a lower one"
        )
    if "chain_id" in manifest.given and chain_id != manifest.chain_id:
        raise BadInput(f"{path} is for chain {chain_id}, --chain-id says {manifest.chain_id}", "leave out --chain-id")
    alloc = dict(document.get("alloc", {}))
    present = {key.lower().removeprefix("0x") for key in alloc}
    if config.get("cancunTime") != given.config.get("cancunTime") and BEACON_ROOTS[2:].lower() not in present:
        alloc[BEACON_ROOTS] = predeployed()[BEACON_ROOTS]
    asked = not manifest.like_anvil and {"accounts", "balance", "mnemonic"} & manifest.given
    for address, wei in [*((account.address, manifest.balance) for account in accounts if asked), *manifest.fund]:
        if address.hex() in present:
            raise BadInput(f"{checksum_address(address)} is already in {path}", "fund it there, or leave it out here")
        alloc[checksum_address(address)] = {"balance": hex(wei)}
    if not any(isinstance(account, dict) and number_of(account.get("balance", 0), 1) for account in alloc.values()):
        report(f"note: {path} has no accounts with ether; --accounts 10 funds those of the mnemonic")
    return document | {"config": config | {"evmesh": _consensus(manifest, validators)}, "alloc": alloc}


def read_genesis(path: Path) -> dict[str, Any]:
    """Read a network's own genesis file. Raises BadInput."""
    document = read_json(path, GENESIS_BYTES_MAX)
    if not isinstance(document, dict) or not isinstance(document.get("alloc", {}), dict):
        raise BadInput(f"{path} is not a genesis file")
    return document


def _consensus(manifest: Manifest, validators: Sequence[tuple[Address, int]]) -> Mapping[str, Any]:
    pace = (
        {"slotMs": manifest.block_time, "slotsPerEpoch": manifest.slots_per_epoch}
        if ENGINES[manifest.consensus].in_slots
        else {"blockTimeMs": manifest.block_time}
    )
    return {
        "engine": manifest.consensus,
        **pace,
        **({"dev": True} if manifest.dev else {}),
        **({"mining": manifest.blocks_come} if manifest.blocks_come else {}),
        **({"codeSizeLimit": manifest.code_size_limit} if manifest.code_size_limit else {}),
        **({} if manifest.tx_gas_cap else {"txGasCap": False}),
        "validators": [{"address": checksum_address(address), "weight": weight} for address, weight in validators],
    }
