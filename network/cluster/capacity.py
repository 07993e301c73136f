"""How much gas of transactions this machine can execute for each block of a network.

A proposer only executes transactions for a part of the block time, because the other nodes must execute the block after
it. What does not fit waits for the next block. For the same gas, transfers take longer than calls that compute: each
needs a signature, its way through the network, and a change of the state root.
"""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from typing import Final

from evmesh.network.cluster.run_directory import NetworkFile
from evmesh.node.consensus.pos.slot_clock import BUILD_SHARE, WAIT_PERCENT
from evmesh.node.crypto import secp256k1
from evmesh.node.evm.native.choice import Evm

TRANSFER_GAS: Final = 21_000
RECOVERIES: Final = 5
"""The processor time of a transfer on one node (gossip, pool, execution, state root), in recoveries of a signer.

Measured with scripts/bench --only load on an idle machine."""
RECOVERIES_TO_BUILD: Final = 2
"""The part of it that the proposer needs to put the transfer into a block."""
GAS_IN_RECOVERY: Final[Mapping[str, int]] = {Evm.NATIVE: 40_000, Evm.PLAIN: 1_000}
"""The gas that each virtual machine executes in the same time, for calls of evmesh load compute."""
_TRIES: Final = 20
FULL: Final = 0.9
"""A block with this part of its gas limit counts as full, because the next transaction may not fit."""


def warning(network: NetworkFile, evm: str) -> str:
    """A text if blocks cannot become full on this machine, else empty. ``evm``: the nodes' virtual machine."""
    if network.mining in ("demand", "off"):  # no block has to be ready at a certain time
        return ""
    return _warning(network, evm, _recovery_seconds(), os.cpu_count() or 1)


def _warning(network: NetworkFile, evm: str, recovery_seconds: float, processors: int) -> str:
    nodes, available = len(network.nodes), network.block_time_ms / 1000 / recovery_seconds
    others = max(1, nodes - 1)
    transfers = min(
        available / BUILD_SHARE / RECOVERIES_TO_BUILD, available / RECOVERIES * min(processors, nodes) / nodes
    )
    turns = 1 + others / min(processors, others)  # the proposer's, then those of the others
    calls = min(available / BUILD_SHARE, available * WAIT_PERCENT / 100 / turns)
    fitting = [min(network.gas_limit, gas) for gas in (transfers * TRANSFER_GAS, calls * GAS_IN_RECOVERY[evm])]
    if min(fitting) >= FULL * network.gas_limit:
        return ""
    of_transfers, of_calls = (f"{gas / 1e6:.0f} M gas" for gas in fitting)
    return (
        f"blocks of {network.gas_limit / 1e6:g} M gas will not always be full: in {network.block_time_ms / 1000:g} s, "
        f"this machine has time for {of_transfers} of transfers, or {of_calls} of calls that compute"
    )


def _recovery_seconds() -> float:
    """The time for one signer, without the moments in which other programs had the processor."""
    digest, key = bytes(31) + b"\1", bytes(31) + b"\1"
    signature = secp256k1.sign(digest, key)
    fastest = float("inf")
    for _ in range(_TRIES):
        began = time.perf_counter()
        secp256k1.recover_address(digest, *signature)
        fastest = min(fastest, time.perf_counter() - began)
    return fastest
