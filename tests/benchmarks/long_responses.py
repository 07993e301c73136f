"""How much memory a node needs for a response with many logs. Prints JSON. Linux only.

python -m tests.benchmarks.long_responses
"""

from __future__ import annotations

import asyncio
import json
import re
from pathlib import Path
from typing import Any, Final

import aiohttp

from evmesh.network.accounts import derive_accounts, seed_of
from evmesh.network.client import NodeClient
from evmesh.network.load.workloads import FEES
from evmesh.network.wallet import build, wait_included
from scripts.networks import network, own_state
from tests.benchmarks.heavy_loads import EMIT_1000_LOGS, NETWORK, PATIENCE_SECONDS

TRANSACTIONS: Final = 60
"""With 1,000 logs each. They are sent twice: for one block, and for a block each."""
REST_SECONDS: Final = 2.5
"""In this time a node returns its free memory to the system."""


def fill(started: dict[str, Any]) -> dict[str, Any]:
    """Make the logs. Returns the requests that read them, by name."""
    client = NodeClient(started["nodes"][0]["url"])
    (sender,) = derive_accounts(seed_of(started["mnemonic"]), 1)
    signed = [
        build(sender, started["chain_id"], nonce, FEES, 2_000_000, None, data=EMIT_1000_LOGS).encode()
        for nonce in range(2 * TRANSACTIONS)
    ]

    def block_of(raw: bytes) -> str:
        return str(wait_included(client, client.send_raw(raw), PATIENCE_SECONDS).receipt["blockNumber"])

    for raw in signed[1:TRANSACTIONS]:  # they wait for the first nonce
        client.send_raw(raw)
    full = block_of(signed[0])
    small = [block_of(raw) for raw in signed[TRANSACTIONS:]]
    return {
        "receipts of a block": request("eth_getBlockReceipts", full),
        "logs of a block": request("eth_getLogs", {"fromBlock": full, "toBlock": full}),
        "logs of many blocks": request("eth_getLogs", {"fromBlock": small[0], "toBlock": small[-1]}),
        "a batch of receipts": [request("eth_getBlockReceipts", number) for number in small[: TRANSACTIONS // 2]],
    }


def request(method: str, argument: Any) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": [argument]}


async def ask(url: str, way: str, body: Any) -> int:
    """The size of the response. A node leaves requests with a cookie to aiohttp."""
    async with aiohttp.ClientSession(headers={"Cookie": "a=b"} if way == "aiohttp" else {}) as session:
        if way != "websocket":
            return len(await (await session.post(url, json=body)).read())
        async with session.ws_connect(url, max_msg_size=0) as socket:
            await socket.send_json(body)
            return len(await socket.receive_str())


async def measure(node: dict[str, Any], way: str, body: Any) -> dict[str, float]:
    process = Path(f"/proc/{node['pid']}")

    def peak_mb() -> float:
        return int(re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())[0]) / 1024

    await ask(node["url"], way, body)  # imports aiohttp, and fills the cache of blocks
    await asyncio.sleep(REST_SECONDS)
    (process / "clear_refs").write_text("5")  # resets the peak
    before = peak_mb()
    size = await ask(node["url"], way, body)
    return {"response_mb": round(size / 2**20, 1), "more_memory_mb": round(peak_mb() - before, 1)}


def main() -> None:
    with own_state(), network(*NETWORK, "--nodes", "1", "--block-time", "0.2") as started:
        for name, body in fill(started).items():
            for way in ("plain", "aiohttp", "websocket"):
                found = asyncio.run(measure(started["nodes"][0], way, body))
                print(json.dumps({"request": name, "way": way, **found}), flush=True)


if __name__ == "__main__":
    main()
