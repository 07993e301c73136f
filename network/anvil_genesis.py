"""Reads the genesis file of ``evmesh anvil --init`` as anvil does.

For anvil such a file adds accounts to the usual development chain, and options replace its values. anvil ignores the
file's forks and gas limit, so files that were written for it often have old ones or none.
"""

from __future__ import annotations

from typing import Any

from evmesh.network.foreign_genesis import HEADER_SETTINGS, ForeignGenesis
from evmesh.network.manifest import Manifest
from evmesh.network.user_files import number_of


def as_in_anvil(genesis: ForeignGenesis, usual: dict[str, Any], manifest: Manifest) -> ForeignGenesis:
    """A copy with the options and the accounts of ``usual``, the genesis that the network would have without a file."""
    document, notes = dict(genesis.document), list(genesis.notes)
    document |= {key: hex(getattr(manifest, name)) for name, key in HEADER_SETTINGS.items() if name in manifest.given}
    if 0 < number_of(document.get("gasLimit"), 0) < manifest.gas_limit:
        document["gasLimit"] = hex(manifest.gas_limit)
        notes.append(f"gasLimit is raised to {manifest.gas_limit}; --gas-limit sets another one")
    own = document.get("alloc", {})
    present = {address.lower().removeprefix("0x") for address in own}
    added = {address: account for address, account in usual["alloc"].items() if address[2:].lower() not in present}
    config = _config(genesis.config, usual["config"], manifest, notes)
    return ForeignGenesis(genesis.path, document | {"alloc": added | own, "config": config}, notes)


def _config(own: dict[str, Any], usual: dict[str, Any], manifest: Manifest, notes: list[str]) -> dict[str, Any]:
    """Unlike anvil, keeps the file's forks if it has some after the Merge: it may plan one that a user wants to try."""
    config = own | ({"chainId": manifest.chain_id} if "chain_id" in manifest.given else {})
    if "hardfork" in manifest.given or not _timed_forks(own):
        return _without(config, {*_timed_forks(own), "blobSchedule"}) | _without(usual, {"chainId", "evmesh"})
    if _timed_forks(usual) - _timed_forks(own):
        notes.append(f"its forks apply, although anvil ignores them; --hardfork {manifest.hardfork} replaces them")
    return config


def _timed_forks(config: dict[str, Any]) -> set[str]:
    return {key for key in config if key.endswith("Time")}


def _without(config: dict[str, Any], keys: set[str]) -> dict[str, Any]:
    return {key: value for key, value in config.items() if key not in keys}
