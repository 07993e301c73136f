"""Public networks: their chain ids, and the times of their newest forks, to find the fork of a block."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from evmesh.network.manifest import DEFAULT_HARDFORK
from evmesh.node.types.blocks import Header

CHAIN_IDS: Final = {"mainnet": 1, "sepolia": 11155111, "hoodi": 560048}
FORK_TIMES: Final[Mapping[int, Mapping[str, int]]] = {
    CHAIN_IDS["mainnet"]: {"osaka": 1764798551, "bpo1": 1765290071, "bpo2": 1767747671},
    CHAIN_IDS["sepolia"]: {"osaka": 1760427360, "bpo1": 1761017184, "bpo2": 1761607008},
    CHAIN_IDS["hoodi"]: {"osaka": 1761677592, "bpo1": 1762365720, "bpo2": 1762955544},
}
"""By chain id, oldest first, in Unix seconds."""


def hardfork_of(chain_id: int, header: Header) -> str:
    """The fork of a block. For unknown chains, the newest fork with such headers."""
    if header.block_access_list_hash is not None:
        return "amsterdam"
    if header.requests_hash is not None:
        times = FORK_TIMES.get(chain_id)
        if times is None:
            return DEFAULT_HARDFORK
        passed = [name for name, begins in times.items() if begins <= header.timestamp]
        return passed[-1] if passed else "prague"
    if header.blob_gas_used is not None:
        return "cancun"
    return "shanghai" if header.withdrawals_root is not None else "paris"
