"""Real pools that exchange transactions over simulated links."""

from __future__ import annotations

from typing import Any

import msgpack

from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.verdict import VerdictKind
from evmesh.node.protocols.transaction_messages import BATCH
from evmesh.node.protocols.transactions import TransactionExchange
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.transactions import Transaction
from tests.unit.execution.world import World as ChainWorld
from tests.unit.p2p.switch_world import Member, World
from tests.unit.txpool.pool_world import pool_on


class Pools:
    """Switches with real pools on them."""

    def __init__(self) -> None:
        self.decided: dict[str, int] = {}
        """The latest decision of each node, for blocks on demand."""
        self.world = World()
        self.chain = ChainWorld()
        self.pools: dict[str, TxPool] = {}
        self.exchanges: dict[str, TransactionExchange] = {}
        self.sent: list[tuple[str, str, str, bytes]] = []
        self._scopes: list[Any] = []

    def add(self, name: str, *bootnodes: str, **settings: Any) -> Member:
        world = self.world
        member = world.add(name, *bootnodes, up=False, **settings)
        pool = self.pools[name] = pool_on(self.chain)
        exchange = self.exchanges[name] = TransactionExchange(
            pool,
            member.switch,
            member.runtime,
            member.switch._log,
            (lambda: self.decided[name]) if self.decided else None,
        )
        send = member.switch.send

        def counted(node_id: NodeId, topic: str, payload: bytes) -> bool:
            self.sent.append((name, world.names[node_id], topic, payload))
            return send(node_id, topic, payload)

        member.switch.send = counted  # type: ignore[method-assign]

        async def run() -> None:
            async with TaskScope("transactions") as scope:
                exchange.start(scope)
                await member.switch.start()
                await member.switch.wait_stopped()

        self._scopes.append(world.task(name, run()))
        world.wait(1)
        return member

    def mesh(self, *names: str) -> None:
        for name in names:
            self.add(name, *names[: names.index(name)])
        self.world.full_mesh(*names)

    def line(self, *names: str) -> None:
        for before, name in zip(("", *names), names, strict=False):
            self.add(name, *([before] if before else []), discovery=False)
        self.world.wait(1000)

    def hand_in(self, name: str, *txs: Transaction) -> None:
        async def add() -> None:
            for tx in txs:
                self.pools[name].add(tx, True)

        self.world.do(name, add())

    def hashes(self, name: str) -> set[bytes]:
        return {tx.hash for tx in self.pools[name].transactions()}

    def all_have(self, *txs: Transaction) -> bool:
        wanted = {tx.hash for tx in txs}
        return all(wanted <= self.hashes(name) for name in self.pools)

    def batches(self, target: str | None = None) -> list[tuple[str, str, int]]:
        return [
            (source, to, len(msgpack.unpackb(payload)))
            for source, to, topic, payload in self.sent
            if topic == BATCH and target in (None, to)
        ]

    def judge(self, name: str, source: str, topic: str, payload: bytes) -> VerdictKind:
        """What ``name`` says of a message from ``source``."""
        member = self.world.members[name]
        handler = member.switch.gossip._handlers[topic]
        verdict = self.world.do(name, handler(self.world.identity(source).node_id, payload))  # type: ignore[arg-type]
        return verdict.kind  # type: ignore[no-any-return]
