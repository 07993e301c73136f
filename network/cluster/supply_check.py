"""Checks that no ether is created or lost: the changes of all balances in a block must equal the burnt fees.

The prestate tracer with diffMode returns all changed balances. Their sum must be minus base fee times paid gas. The
check uses one small block every few seconds, each time on another node, because tracing executes the block again, and
much more slowly. SELFDESTRUCT can also burn ether, so a block with it may lose more.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.invariants import BlockFacts, Invariant, InvariantViolated
from evmesh.node.primitives.scalars import U256_MOD

TRANSACTIONS_MAX: Final = 16
GAS_MAX: Final = 3_000_000
"""Tracing a full block of calls would keep a node busy for longer than a block time."""


def worth_checking(block: BlockFacts) -> bool:
    """Whether a block has something to check, but not too much."""
    return 0 < len(block.transactions) <= TRANSACTIONS_MAX and block.gas_used <= GAS_MAX


def check_supply(client: NodeClient, block: BlockFacts) -> bool:
    """Compare the balance changes with the burnt fees. False if that is not possible. Raises InvariantViolated."""
    block_hash = "0x" + block.block_hash.hex()
    diff = {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}}
    try:
        header, traces, receipts = client.batch(
            [
                ("eth_getBlockByHash", [block_hash, False]),
                ("debug_traceBlockByHash", [block_hash, diff]),
                ("eth_getBlockReceipts", [block_hash]),
            ]
        )
    except RpcError:
        return False
    if not isinstance(header, dict) or int(header.get("blobGasUsed") or "0x0", 16):
        return False  # blobs also burn fees, and the header does not have their price
    # since EIP-7778 the header's gasUsed is not the sum of the receipts
    paid = int(receipts[-1]["cumulativeGasUsed"], 16) if receipts else 0
    burnt = int(header.get("baseFeePerGas") or "0x0", 16) * paid
    changed = sum(change_of(trace["result"]) for trace in traces)
    if changed < -burnt and _may_destroy(client, block):
        return False
    if (changed + burnt) % U256_MOD:  # a balance wraps around at 2^256
        raise InvariantViolated(
            Invariant.SUPPLY,
            f"in {block}, as {client.name} executes it, all balances together change by {changed} wei, "
            f"and {-burnt} is what its transactions burn",
        )
    return True


def _may_destroy(client: NodeClient, block: BlockFacts) -> bool:
    """Whether a transaction of the block executes SELFDESTRUCT. True if the node cannot tell."""
    try:
        traces = client.batch([("trace_transaction", ["0x" + one.hex()]) for one in block.transactions])
    except RpcError:
        return True
    return any(call["type"] == "suicide" for calls in traces for call in calls or ())


def change_of(diff: Mapping[str, Any]) -> int:
    """The sum of the balance changes of a transaction in wei. A deleted account has a balance of 0."""
    before, after = diff["pre"], diff["post"]
    change = 0
    for address, account in after.items():
        if "balance" in account:
            change += int(account["balance"], 16) - _balance(before.get(address))
    return change - sum(_balance(account) for address, account in before.items() if address not in after)


def _balance(account: Mapping[str, Any] | None) -> int:
    return int((account or {}).get("balance", "0x0"), 16)
