"""Starts a node. With fast sync it first fetches a state from peers, and then runs the node on the same ports.

    start ─▶ fast sync, and the database is at genesis? ── no ──────▶ Node
               │ yes: p2p, and JSON-RPC over the genesis block          ▲
               └─▶ FastSync ── done, or not possible ── both closed ────┘

During fast sync the head is the genesis block, eth_syncing returns the progress, the health check says why the node is
not ready, and transactions are rejected. The consensus log for the node's keys starts before the first block comes. A
new log means that the engine does not know what these keys have signed, so it asks or waits before they vote again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.genesis import Genesis
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.config import NodeConfig
from evmesh.node.consensus.bft.messages import ChainDomain
from evmesh.node.consensus.bft.pivot import BftPivot
from evmesh.node.consensus.journal import Journal
from evmesh.node.consensus.pos.pivot import PosPivot
from evmesh.node.crypto.secp256k1 import address_of_private_key
from evmesh.node.engine_rules import check_engine, genesis_validators, pos_rules
from evmesh.node.node import Node, http_config, machine_of, switch_of
from evmesh.node.pool_follows import follow_head
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.protocols.fast_sync import FastSync, PivotProof
from evmesh.node.protocols.sources import Claim, Sources
from evmesh.node.rpc.backend import Backend, RpcLimits
from evmesh.node.rpc.service import RpcService
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.storage.database import Database
from evmesh.node.telemetry.logs import Log
from evmesh.node.telemetry.metrics import Metrics
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.txpool.rejection import PoolCode, PoolRejected
from evmesh.node.types.blobs import Sidecar
from evmesh.node.types.engines import BFT, POS
from evmesh.node.types.transactions import Transaction
from evmesh.node.version import VERSION

BLOCKS_MIN: Final = 64
"""A shorter chain is executed: that is as fast, and keeps its history."""

MakeNode = Callable[[NodeConfig], Node]


def _bft_proof(genesis: Genesis, runtime: Runtime) -> PivotProof:
    return BftPivot(ChainDomain(genesis.chain_id, genesis.block().hash), genesis_validators(genesis))


def _pos_proof(genesis: Genesis, runtime: Runtime) -> PivotProof:
    rules = pos_rules(genesis)
    return PosPivot(rules, genesis.block().header, lambda: rules.slot_at(runtime.clock.now_ms()))


PROOFS: Final[Mapping[str, Callable[[Genesis, Runtime], PivotProof]]] = {BFT.name: _bft_proof, POS.name: _pos_proof}
"""By engine: makes the proof for the final block."""


class Joining:
    """Runs a node, after fast sync if it is needed. ``node`` is None until then."""

    def __init__(
        self,
        config: NodeConfig,
        genesis: Genesis,
        runtime: Runtime,
        database: Database,
        log: Log,
        node_key: bytes,
        validator_keys: Sequence[bytes],
        make_node: MakeNode,
        listen_http: bool = True,
        new_keys: bool = False,
        pinned: PinnedFacts | None = None,
    ) -> None:
        """``make_node(config)`` makes the node with the same database. Raises the same errors. Does not listen yet.

        ``new_keys``: the keys have certainly signed nothing. ``pinned``: see Node.
        """
        self.node: Node | None = None
        self._task: asyncio.Task[None] | None = None
        if config.node.sync == "full" or new_keys:
            self.node = make_node(config)  # new keys: the network is new, and no peer has a state yet
            return
        check_engine(config, genesis)
        self._listening = False
        self._config = config
        self._genesis = genesis
        self._runtime = runtime
        self._database = database
        self._log = log
        self._make_node = make_node
        self._listen_http = listen_http
        vm = machine_of(config, log)
        self._chain = Chain(database, genesis, vm, runtime, log, pinned)
        if self._chain.head.number > genesis.number:
            self.node = make_node(config)
            return
        addresses = [address_of_private_key(key) for key in validator_keys]
        members = genesis_validators(genesis)
        addresses = [
            address for address in addresses if genesis.consensus.facts.validators_in_state or address in members
        ]
        if addresses:
            Journal(database, self._chain.genesis_hash, addresses, 0)
        self._switch = switch_of(config, genesis, self._chain, node_key, runtime, log)
        sources = Sources(self._claims, self._switch.requests, runtime.clock, log, self._switch.penalise)
        proof = PROOFS[genesis.consensus.engine](genesis, runtime)
        peers = max(1, len(config.p2p.bootnodes))
        self._sync = FastSync(self._chain, proof, sources, runtime, log, peers, genesis.number + BLOCKS_MIN)
        pool = _NotYet(PoolConfig(), genesis.chain_id)
        follow_head(pool, self._chain, NewHead(self._chain.head, (), ()))
        metrics = Metrics()
        metrics.gauge("evmesh_fast_sync", "What fast sync has fetched.", ("what",), read=self._numbers)
        self._rpc = RpcService(
            Backend(
                chain=self._chain,
                pool=pool,
                peers=self._switch.peers,
                consensus=self,
                vm=vm,
                runtime=runtime,
                log=log,
                name=config.node.name,
                version=VERSION,
                health=lambda: "fast sync: fetching a state",
                limits=RpcLimits(gas_cap=config.rpc.gas_cap),
            ),
            http_config(config),
            metrics,
        )

    def _claims(self) -> list[Claim]:
        heights = [(peer.node_id, peer.hello.get("head_number")) for peer in self._switch.peers()]
        return [Claim(peer, height) for peer, height in heights if isinstance(height, int)]

    # --- information for clients during fast sync ---

    def inspect(self) -> Mapping[str, Any]:
        """The consensus information during fast sync, as JSON values."""
        return {
            "engine": self._genesis.consensus.engine,
            "role": "joining",
            "height": self._genesis.number + 1,
            "validators": [
                {"address": to_data(validator.address), "weight": validator.weight}
                for validator in self._genesis.consensus.validators
            ],
            "syncing": self._sync.progress(),
        }

    def _numbers(self) -> dict[tuple[str, ...], float]:
        sync = self._sync
        return {("pieces",): sync.pieces, ("bytes",): sync.bytes, ("pivots",): sync.pivots}

    # --- life ---

    async def start(self) -> None:
        """Listen, and start fast sync in a task. Raises OSError (PortBusy for HTTP) if an address is in use."""
        if self.node is not None:
            await self.node.start()
            return
        await self._switch.start()
        self._listening = True
        if self._listen_http:
            await self._rpc.start()
        self._task = asyncio.get_running_loop().create_task(self._run(), name="joining")

    async def _run(self) -> None:
        async with TaskScope("joining") as scope:
            scope.spawn(self._switch.wait_stopped(), "p2p")
            await self._sync.run()
            config = replace(self._config, p2p=replace(self._config.p2p, listen=self._switch.listen_address))
            if self._listen_http:
                config = replace(config, rpc=replace(config.rpc, port=self._rpc.address[1]))
            node = self._make_node(config)
            await self._close()
        self.node = node
        await node.start()
        await node.wait_failed()

    async def wait_failed(self) -> None:
        """Wait until the node has stopped by itself. Raises the error if there was one."""
        if self._task is not None:
            await asyncio.shield(self._task)
        else:
            assert self.node is not None, "not started"
            await self.node.wait_failed()

    async def stop(self) -> None:
        """Stop, and close the database. Does nothing if stopped."""
        if self._task is not None and self.node is None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
        if self.node is not None:
            await self.node.stop()
            if self._task is not None:
                await asyncio.gather(self._task, return_exceptions=True)
            return
        await self._close()
        self._runtime.workers.close()
        self._database.close()

    async def _close(self) -> None:
        """Close the ports, so that the node can use them."""
        await self._rpc.stop()
        if self._listening:
            self._listening = False
            await self._switch.stop()

    def ready_line(self) -> str:
        """The address, for standard output."""
        if self.node is not None:
            return self.node.ready_line()
        return f"ready http={self._rpc.url} p2p={self._switch.listen_address} id={self._switch.node_id.hex()}"


class _NotYet(TxPool):
    """A pool that rejects all transactions, because there is no state for checking them."""

    def add(self, tx: Transaction, local: bool, sidecar: Sidecar | None = None) -> None:
        """Raises PoolRejected."""
        raise PoolRejected(PoolCode.NO_HEAD, "this node does not accept transactions during fast sync")
