"""Sends the orders of users on a development chain to all nodes, so that each proposer knows them.

queue: an order of this node ─▶ ORDERS, gossiped ─▶ the queues of the other nodes
an order that still waits after REPEAT_MS is sent again, because some nodes may have been disconnected
"""

from __future__ import annotations

import asyncio
from typing import Final

from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.order_queue import first_that_fit
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.verdict import ACCEPT, IGNORE, REJECT, Verdict
from evmesh.node.types.decisions import MalformedDecision, Ordered, decode_order

ORDERS: Final = "dev/orders"
"""The topic. Each message is one encoded order."""
ORDER_BYTES_MAX: Final = 4 * 1024 * 1024
REPEAT_MS: Final = 500
REPEAT_MS_MAX: Final = 8000
REPEATED_BYTES_PER_MS: Final = 16
"""Sets the pause between copies of large orders, which would else leave no room for votes on a slow link."""
REPEAT_MAX: Final = 64


class OrderExchange:
    """Keeps the queues of all nodes equal."""

    def __init__(self, ledger: Ledger, switch: Switch) -> None:
        self._ledger = ledger
        self._queue = ledger.queue
        self._switch = switch
        switch.gossip.subscribe(ORDERS, self._on_order)

    def publish(self, ordered: Ordered) -> None:
        """Send an order of this node's client to the other nodes."""
        self._switch.gossip.publish(ORDERS, ordered.encode())

    async def repeat(self) -> None:
        """Repeat the oldest orders if they have waited for long. Never returns."""
        before: dict[bytes, None] = {}
        waited_ms = 0
        while True:
            await asyncio.sleep(REPEAT_MS / 1000)
            waiting = self._queue.waiting()
            overdue = [ordered for ordered in waiting if ordered.id in before][:REPEAT_MAX]
            payloads = [ordered.encode() for ordered in first_that_fit(overdue)]
            before = {ordered.id: None for ordered in waiting}
            waited_ms = waited_ms + REPEAT_MS if payloads else 0
            if waited_ms >= min(sum(map(len, payloads)) // REPEATED_BYTES_PER_MS, REPEAT_MS_MAX):
                waited_ms = 0
                self._send(payloads)

    def _send(self, payloads: list[bytes]) -> None:
        for peer in self._switch.peer_ids():
            if not self._switch.is_congested(peer):
                for payload in payloads:
                    self._switch.send(peer, ORDERS, payload)

    async def _on_order(self, peer: NodeId, payload: bytes) -> Verdict:
        if len(payload) > ORDER_BYTES_MAX:
            return REJECT(f"{len(payload)} bytes are no order")
        try:
            ordered = decode_order(payload)
        except MalformedDecision as error:
            return REJECT(str(error))
        if self._ledger.is_obsolete(ordered.id):  # a node that was cut off repeats it until it has caught up
            return IGNORE("decided already")
        return ACCEPT if self._queue.add_received(ordered, len(payload)) else IGNORE("known, decided, or no room")
