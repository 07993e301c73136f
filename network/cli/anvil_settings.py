"""``anvil``: turns its options, as users write them for anvil, into the settings of a network."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from evmesh.network.accounts import random_mnemonic
from evmesh.network.failures import BadInput
from evmesh.network.manifest_values import MIXED, READERS
from evmesh.network.remote.known_networks import CHAIN_IDS
from evmesh.node.execution.header import GAS_LIMIT_MAX
from evmesh.node.types.engines import BFT, INSTANT
from evmesh.node.types.operations import CODE_BYTES_MAX


def settings_of(flags: dict[str, Any], warn: Callable[[str], None]) -> dict[str, Any]:
    """The values for a manifest. Most options have the name of a setting. Raises BadInput."""
    given = {key: value for key, value in flags.items() if key in READERS and value not in (None, ())}
    given |= _limits(flags, warn)
    if flags["fork_url"]:
        given |= _other_chain(flags["fork_url"])
    if flags["chain_id"] is not None:
        given["chain_id"] = _chain_id(flags["chain_id"])
    if flags["hardfork"] is not None and flags["hardfork"].lower() == "latest":
        del given["hardfork"]
    if flags["order"] is not None:
        given["order"] = flags["order"].lower()
    if flags["no_mining"]:
        given["mining"] = False
    elif flags["mixed_mining"] and flags["block_time"] is not None:
        given["mining"] = MIXED
    if flags["mnemonic_random"] is not None:
        given["mnemonic"] = random_mnemonic(flags["mnemonic_random"])
    if flags["no_storage_caching"]:
        given["fork_cache"] = False
    if flags["allow_origin"] is not None:
        given["cors"] = [flags["allow_origin"]]
    engine = INSTANT if flags["nodes"] == 1 else BFT
    fixed = {"consensus": engine.name, "dev": True, "page": False, "pending_hash": True, "p2p_port": 0, "port": 0}
    return given | fixed


def _limits(flags: dict[str, Any], warn: Callable[[str], None]) -> dict[str, int]:
    """Users write huge numbers for "no limit". They get the largest limit."""
    limits = {}
    for key, most, disabled in (
        ("gas_limit", GAS_LIMIT_MAX, flags["disable_block_gas_limit"]),
        ("code_size_limit", CODE_BYTES_MAX, flags["disable_code_size_limit"]),
    ):
        too_large = (flags[key] or 0) > most
        if too_large:
            warn(f"note: --{key.replace('_', '-')} is lowered to its maximum, {most}")
        if too_large or disabled:
            limits[key] = most
    return limits


def _other_chain(texts: tuple[str, ...]) -> dict[str, Any]:
    """Each text is ``URL``, ``URL@NUMBER`` or ``URL@latest``."""
    urls: list[str] = []
    found: dict[str, Any] = {"fork_url": urls}
    for text in texts:
        url, separator, block = text.rpartition("@")
        urls.append(url if separator and (block.isdecimal() or block == "latest") else text)
        if separator and block.isdecimal():
            found["fork_block_number"] = int(block[:30])
    return found


def _chain_id(text: str) -> int:
    try:
        return CHAIN_IDS.get(text.lower()) or int(text)
    except ValueError:
        raise BadInput(
            f"--chain-id: no chain is called {text[:40]!r}", f"give its number, or one of {', '.join(CHAIN_IDS)}"
        ) from None
