"""Loads that need more memory than token transfers (``scripts/bench --only heavy``), each for a new network."""

from __future__ import annotations

import asyncio
from typing import Any, Final, NamedTuple

from evmesh.network.accounts import Account, derive_accounts, seed_of
from evmesh.network.client import NodeClient
from evmesh.network.load.generator import Pace, Target
from evmesh.network.load.run import carry_out
from evmesh.network.load.workloads import FEES, Draw, Order
from evmesh.network.wallet import build, wait_included
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.scalars import Address

SENDERS: Final = 32
NETWORK: Final = ("--block-time", "1", "--gas-limit", "200000000", "--accounts", str(SENDERS), "--balance", "1000000")
"""The options for ``evmesh up``."""
SECONDS: Final = 25
PATIENCE_SECONDS: Final = 180

WRITE_200_SLOTS: Final = bytes.fromhex("60c8 5b 6001 81 5f35 01 55 6001 90 03 80 6002 57")
"""for i in 200..1: storage[calldata + i] = 1"""
EMIT_1000_LOGS: Final = bytes.fromhex("6103e8 5b 33 81 5f35 6020 5f a3 6001 90 03 80 6003 57")
"""for i in 1000..1: a log with the topics calldata, i and caller, and one word of data"""


class Load(NamedTuple):
    """Transactions that call ``code``, or else send a wei to a new account. Their data is a random word, then zeros."""

    per_second: int
    gas: int
    code: bytes = b""
    data_bytes: int = 0


LOADS: Final = {
    "accounts": Load(1200, 21_000),
    "data": Load(20, 1_100_000, data_bytes=100_000),
    "slots": Load(20, 4_600_000, WRITE_200_SLOTS, 32),
    "logs": Load(60, 1_900_000, EMIT_1000_LOGS, 32),
    "flood": Load(86, 1_100_000, data_bytes=100_000),  # more than blocks can hold, so that the pools fill
}


def _deploy(clients: list[NodeClient], sender: Account, chain_id: int, code: bytes) -> Address:
    creation = bytes.fromhex(f"60{len(code):02x} 80 6009 5f 39 5f f3") + code
    sent = clients[0].send_raw(build(sender, chain_id, 0, FEES, 200_000, None, data=creation).encode())
    receipts = [wait_included(client, sent, PATIENCE_SECONDS).receipt for client in clients]
    return Address(from_data(receipts[0]["contractAddress"]))


def _draw(load: Load, contract: Address | None) -> Draw:
    return lambda chance, senders: Order(
        contract or Address(chance.randbytes(20)),
        load.gas,
        0 if contract else 1,
        chance.randbytes(min(32, load.data_bytes)).ljust(load.data_bytes, b"\0"),
    )


def measure(started: dict[str, Any], name: str) -> dict[str, Any]:
    """Send one of LOADS. ``started``: a network with the options NETWORK."""
    load, chain_id = LOADS[name], started["chain_id"]
    senders = derive_accounts(seed_of(started["mnemonic"]), SENDERS)
    clients = [NodeClient(node["url"]) for node in started["nodes"]]
    draw = _draw(load, _deploy(clients, senders[0], chain_id, load.code) if load.code else None)
    targets = [Target(node["name"], node["url"]) for node in started["nodes"]]
    pace = Pace(load.per_second, SECONDS)
    report = asyncio.run(carry_out(targets, senders, [(name, draw)], chain_id, pace, PATIENCE_SECONDS))
    return {
        "sent": report.sent,
        "final": report.final,
        "failed": report.failed,
        "refusals": report.refusals,
        "final_p50_ms": report.final_ms.p50,
    }
