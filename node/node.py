"""``Node``: makes all parts of a node, and starts and stops them.

The runtime and the database are arguments, so that the simulator can run the same node in virtual time, with a disk
that loses data in a power failure.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import Finalized, NewHead
from evmesh.node.chain.genesis import Genesis
from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.config import ConfigError, NodeConfig
from evmesh.node.consensus.assembly import bft_codec, bft_driver, instant_driver, pos_driver
from evmesh.node.consensus.bft.messages import ChainDomain
from evmesh.node.consensus.decided_log import log_decision
from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.driver import ConsensusDriver
from evmesh.node.consensus.engine import Engine
from evmesh.node.consensus.journal import mark_new_keys
from evmesh.node.consensus.proposer_settings import ProposerSettings
from evmesh.node.crypto.secp256k1 import address_of_private_key
from evmesh.node.driven_chain import DrivenChain
from evmesh.node.engine_rules import check_engine, genesis_validators, pos_rules
from evmesh.node.evm.machine import VirtualMachine
from evmesh.node.evm.native import choice
from evmesh.node.execution_client import ExecutionClient
from evmesh.node.p2p.identity import Identity
from evmesh.node.p2p.peer_set import HelloCheck, HelloSource, P2PConfig
from evmesh.node.p2p.switch import Switch
from evmesh.node.pool_follows import follow_clock, follow_head
from evmesh.node.pool_journal import PoolJournal
from evmesh.node.primitives.hexadecimal import HexError, from_data
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Address
from evmesh.node.protocols import status
from evmesh.node.protocols.compact_blocks import CompactBlocks
from evmesh.node.protocols.orders import OrderExchange
from evmesh.node.protocols.serving import DECIDED, Serving
from evmesh.node.protocols.state_serving import HEADERS, RECENT, STATE, StateServing
from evmesh.node.protocols.sync import Sync
from evmesh.node.protocols.transactions import TransactionExchange
from evmesh.node.rpc.backend import Backend, RpcLimits
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.rpc.setup_port import SetupPort
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.storage.append_file import AppendFile
from evmesh.node.storage.database import Database
from evmesh.node.telemetry.logs import Log
from evmesh.node.telemetry.metrics import Metrics
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.types.blocks import Header
from evmesh.node.types.decisions import Drop, Ordered
from evmesh.node.types.engines import BFT, INSTANT, POS
from evmesh.node.version import CLIENT, VERSION

DEMAND_PACE_MS: Final = 250
"""The block time that the timeouts are made for where blocks come on demand."""
PRUNING_LOOK_SECONDS: Final = 0.5
PRUNING_REST: Final = 9
"""After pruning, wait this many times as long as it took. So pruning takes at most a tenth of the time."""

WrapEngine = Callable[[Engine], Engine]
MakeSwitch = Callable[[P2PConfig, Identity, Runtime, Log, HelloSource, HelloCheck], Switch]


class Node:
    """Call ``start``, then ``wait_failed`` until it returns because of a failure, and ``stop``."""

    def __init__(
        self,
        config: NodeConfig,
        genesis: Genesis,
        runtime: Runtime,
        database: Database,
        log: Log,
        node_key: bytes,
        validator_key: bytes | None,
        wrap_engine: WrapEngine = lambda engine: engine,
        listen_http: bool = True,
        more_keys: Sequence[bytes] = (),
        dev_keys: Sequence[bytes] = (),
        new_keys: bool = False,
        pool_file: AppendFile | None = None,
        pinned: PinnedFacts | None = None,
        execution: ExecutionClient | None = None,
        make_switch: MakeSwitch = Switch,
        setup: bool = False,
    ) -> None:
        """Raises ConfigError, WrongGenesis or CorruptDatabase. Does not listen yet.

        ``more_keys``: further validators for which this node votes (engine pos). ``dev_keys``: accounts that it signs
        for, on a development chain. ``new_keys``: the keys have certainly signed nothing, even if this database is new.
        ``pool_file``: keeps waiting transactions during a restart.
        ``pinned``: the state of another chain, if this chain starts from it.
        ``execution``: another program that executes the blocks, too (driven_chain.py).
        ``setup``: clients and blocks at intervals wait until a program has set the chain up (rpc/setup_port.py).
        """
        check_engine(config, genesis)
        keys = [key for key in (validator_key, *more_keys) if key is not None]
        if len(keys) > 1 and not genesis.consensus.facts.many_keys:
            raise ConfigError(f"consensus.validator_key_files: engine {genesis.consensus.engine} has one key per node")
        self.config = config
        self.log = log
        self._runtime = runtime
        self._database = database
        self._listen_http = listen_http
        self.pool = TxPool(
            PoolConfig(
                slots_max=config.pool.slots_max,
                sender_slots_max=config.pool.slots_per_sender,
                # tests are no attackers
                delegated_slots_max=0 if genesis.consensus.on_demand else 1,
                price_bump_percent=0 if genesis.consensus.on_demand else 10,
                by_arrival=config.pool.order == "fifo",
            ),
            genesis.chain_id,
        )
        vm = machine_of(config, log)
        self.chain = Chain(database, genesis, vm, runtime, log, pinned)
        self.ledger = (
            Ledger(self.chain, runtime, config.consensus.max_transactions) if genesis.consensus.on_demand else None
        )
        self.driven = (
            None
            if execution is None
            else DrivenChain(self.chain, execution, config.execution.url, self.pool, runtime, log)
        )
        self.decided: ChainDoor = self.ledger or self.driven or self.chain
        """What consensus decides: blocks, or on a development chain with blocks on demand, decisions of the ledger."""
        self.switch = switch_of(config, genesis, self.chain, node_key, runtime, log, make_switch)
        ledger = self.ledger
        decided = None if ledger is None else lambda: ledger.head.number
        self._transactions = TransactionExchange(self.pool, self.switch, runtime, log, decided, self.chain.work)
        self._sync: Sync | None = None
        self._orders: OrderExchange | None = None
        if new_keys:
            mark_new_keys(database)
        self.driver = self._build_consensus(genesis, keys)
        self.driver.engine = wrap_engine(self.driver.engine)
        self._transactions.block_due_ms = (lambda: self.driver.block_due_ms) if ledger is None else ledger.block_due_ms
        alone = genesis.consensus.facts.alone
        self._compact = None if alone else CompactBlocks(self.decided, self.pool, self.switch, self.driver, runtime)
        self.chain.feed.subscribe(self._on_head, NewHead)
        self.chain.feed.subscribe(lambda news: self.pool.on_finalized(news.header.number), Finalized)
        follow_clock(self.pool, self.chain)
        follow_head(self.pool, self.chain, NewHead(self.chain.head, (), ()))
        ahead = self.chain.ahead
        if ahead is None:
            self.pool.on_added.append(self._tell_of_work)
        else:
            ahead.on_ready, ahead.is_wanted = self._tell_of_work, self.pool.__contains__
            self.pool.on_added.append(lambda tx, local: ahead.begin(self.pool.executable_from(tx)))
        if self.ledger is not None:
            self.ledger.queue.on_added = self._on_order
            self.ledger.on_dropped = lambda order: self.pool.drop(order.hash if isinstance(order, Drop) else None)
            self.ledger.on_undone = self._on_undone
            self.driver.log_decided = partial(log_decision, self.log, self.ledger, self.chain)
        self._journal = (
            PoolJournal(pool_file, self.pool, self.chain, runtime.workers, log) if pool_file is not None else None
        )
        metrics = Metrics()
        self.rpc = RpcService(
            Backend(
                chain=self.chain,
                pool=self.pool,
                peers=self.switch.peers,
                consensus=self.driven.beside(self.driver) if self.driven is not None else self.driver,
                vm=vm,
                runtime=runtime,
                log=log,
                name=config.node.name,
                version=VERSION,
                health=self._health,
                limits=RpcLimits(gas_cap=config.rpc.gas_cap),
                ledger=self.ledger,
                pending_hash=config.rpc.pending_hash or self.ledger is None,
                auto_impersonate=config.rpc.auto_impersonate,
                dev_keys={address_of_private_key(key): key for key in dev_keys} if genesis.consensus.dev else {},
            ),
            http_config(config),
            metrics,
        )
        self._setup = SetupPort(self.rpc) if setup else None
        self._task: asyncio.Task[None] | None = None
        self._stopping = asyncio.Event()

    # --- building ---

    def _build_consensus(self, genesis: Genesis, keys: Sequence[bytes]) -> ConsensusDriver:
        settings = self.config.consensus
        proposer = ProposerSettings(
            fee_recipient=_address(settings.fee_recipient),
            extra_data=settings.extra_data.encode() or CLIENT.encode(),
            gas_limit=settings.gas_limit or genesis.gas_limit,
        )
        if not genesis.consensus.facts.alone:
            self._serve_states()
        build = {INSTANT.name: self._instant, BFT.name: self._bft, POS.name: self._pos}[genesis.consensus.engine]
        return build(genesis, keys, proposer)

    def _serve_states(self) -> None:
        states = StateServing(self.chain, self._database, self._runtime)
        for name, server in ((HEADERS, states.headers), (STATE, states.state), (RECENT, states.recent)):
            self.switch.requests.serve(name, server)

    def _instant(self, genesis: Genesis, keys: Sequence[bytes], proposer: ProposerSettings) -> ConsensusDriver:
        block_time_ms = 0 if genesis.consensus.on_demand else self.config.consensus.block_time_ms
        return instant_driver(self.decided, self.pool, self._runtime, self.log, block_time_ms, proposer)

    def _pos(self, genesis: Genesis, keys: Sequence[bytes], proposer: ProposerSettings) -> ConsensusDriver:
        return pos_driver(
            pos_rules(genesis),
            self.decided,
            self.pool,
            self.switch,
            self._database,
            self._runtime,
            self.log,
            keys,
            proposer,
        )

    def _bft(self, genesis: Genesis, keys: Sequence[bytes], proposer: ProposerSettings) -> ConsensusDriver:
        validators = genesis_validators(genesis)
        if genesis.consensus.leader is not None:
            validators = validators.led_by(genesis.consensus.leader)
        domain = ChainDomain(genesis.chain_id, self.chain.genesis_hash)
        codec = bft_codec(domain, validators, self.decided)
        driver = bft_driver(
            domain,
            validators,
            codec,
            self.decided,
            self.pool,
            self.switch,
            self._database,
            self._runtime,
            self.log,
            keys[0] if keys else None,
            DEMAND_PACE_MS if self.ledger else self.config.consensus.block_time_ms or genesis.consensus.block_time_ms,
            proposer,
            on_demand=self.ledger is not None,
            first_height=genesis.number + 1,
        )
        if self.ledger is not None:
            self._orders = OrderExchange(self.ledger, self.switch)
        self.switch.requests.serve(DECIDED, Serving(self.decided).serve)
        # a codec of its own: sync checks certificates in a worker thread, the driver on the loop
        seals = bft_codec(domain, validators, self.decided)
        switch = self.switch
        sync = Sync(self.decided, switch.requests, driver, seals, self._runtime, self.log, switch.penalise)
        driver.on_peer_height = sync.note_height
        driver.on_decided = sync.note_decided
        driver.syncing = sync.progress
        self.switch.on_peer_down(sync.forget)
        self._sync = sync
        return driver

    # --- life ---

    async def start(self) -> None:
        """Connect to peers, then serve clients. Raises OSError (PortBusy for HTTP) if an address is in use."""
        if self._journal is not None:
            await self._journal.restore()
        await self.switch.start()
        try:
            if self._listen_http:
                await (self._setup or self.rpc).start()
        except BaseException:
            await self.switch.stop()
            raise
        self._task = asyncio.get_running_loop().create_task(self._run(), name="node")

    async def _run(self) -> None:
        async with TaskScope("node") as scope:
            scope.spawn(self.driver.run(), "consensus")
            if self._sync is not None:
                scope.spawn(self._sync.run(), "sync")
            scope.spawn(self.switch.wait_stopped(), "p2p")
            if self.ledger is not None or self._setup is not None:
                scope.spawn(self._make_blocks_after_setup(), "blocks at intervals")
            if self._orders is not None:
                scope.spawn(self._orders.repeat(), "repeat orders")
            if self.driven is not None:
                scope.spawn(self.driven.follow(), "execution client")
            self._transactions.start(scope)
            if self._compact is not None:
                self._compact.start(scope)
            if self.chain.ahead is not None:
                self.chain.ahead.start(scope)
            if self.config.node.state_history:
                scope.spawn(self._prune(self.config.node.state_history), "pruning")
            await self._stopping.wait()

    async def _make_blocks_after_setup(self) -> None:
        if self._setup is not None:
            await self._setup.serve_until_ended()
        if self.ledger is not None:
            await self.ledger.make_blocks_at_intervals()

    async def _prune(self, history: int) -> None:
        """Delete old states repeatedly, so that only about ``history`` final blocks have theirs."""
        clock = self._runtime.clock
        pruned_at = self.chain.state_from
        while True:
            await asyncio.sleep(PRUNING_LOOK_SECONDS)
            if self.chain.finalized.number - history < pruned_at + max(1, history // 2):
                continue
            began_ms = clock.monotonic_ms()
            done = await self.chain.prune(history)
            took_ms = clock.monotonic_ms() - began_ms
            pruned_at = done.state_from
            self.log.info(
                "state pruned",
                state_from=done.state_from,
                nodes_kept=done.kept_nodes,
                nodes_deleted=done.deleted_nodes,
                milliseconds=took_ms,
            )
            await asyncio.sleep(PRUNING_REST * took_ms / 1000)

    async def wait_failed(self) -> None:
        """Wait until the node has stopped by itself. Raises the error if there was one."""
        assert self._task is not None, "not started"
        await asyncio.shield(self._task)

    async def stop(self) -> None:
        """Stop serving clients, disconnect from peers and close the database. Does nothing if stopped."""
        if self._setup is not None:
            await self._setup.stop()
        await self.rpc.stop()
        self._stopping.set()
        if self._task is not None:
            await asyncio.gather(self._task, return_exceptions=True)
        await self.switch.stop()
        if self.driven is not None:
            await self.driven.close()
        self._runtime.workers.close()
        if self._journal is not None:
            self._journal.close()
        self._database.close()

    # --- news ---

    def _on_order(self, ordered: Ordered, own: bool) -> None:
        if own and self._orders is not None:
            self._orders.publish(ordered)
        self._tell_of_work()

    def _tell_of_work(self, *_: object) -> None:
        if self.decided.wants_block(True):
            self.driver.pool_has_work()

    def _on_head(self, news: NewHead) -> None:
        if news.removed:
            old, header = news.removed[0].header, news.header
            self.log.warning(
                "reorganisation",
                depth=len(news.removed),
                old_height=old.number,
                old_hash=old.hash,
                height=header.number,
                hash=header.hash,
                transactions_undone=sum(block.transaction_count for block in news.removed),
            )
        follow_head(self.pool, self.chain, news)
        self._transactions.on_new_head(news.header)

    def _on_undone(self) -> None:
        """Users have reverted or dropped transactions. Neither a peer nor a restart may bring them back."""
        self._transactions.forget()
        if self._journal is not None:
            self._journal.forget()

    def _health(self) -> str | None:
        if self._task is None:
            return "starting"
        return "stopping" if self._stopping.is_set() or self._task.done() else None

    def ready_line(self) -> str:
        """The address, for standard output."""
        url = (self._setup or self.rpc).url
        return f"ready http={url} p2p={self.switch.listen_address} id={self.switch.node_id.hex()}"

    @property
    def head(self) -> Header:
        """The head of this node's chain."""
        return self.chain.head


def machine_of(config: NodeConfig, log: Log) -> VirtualMachine:
    """The EVM that the configuration selects, or else EVMESH_EVM. Raises ConfigError."""
    try:
        wanted = choice.read_choice(config.node.evm, "node.evm") if config.node.evm else choice.from_environment()
        vm = choice.machine(wanted, lambda line: log.info(line))
    except choice.NoSuchMachine as error:
        raise ConfigError(str(error)) from None
    if outdated := choice.without_effect(config.node.evm, config.node.hot):
        log.info(outdated)
    return vm


def switch_of(
    config: NodeConfig,
    genesis: Genesis,
    chain: Chain,
    node_key: bytes,
    runtime: Runtime,
    log: Log,
    make_switch: MakeSwitch = Switch,
) -> Switch:
    """The peer-to-peer network for this chain; it does not listen yet. Raises ValueError for an invalid bootnode."""
    own = status.Status(
        status.ChainIdentity(genesis.chain_id, chain.genesis_hash, genesis.rules_hash()),
        config.node.name,
        CLIENT,
        lambda: (chain.head.number, chain.head.hash),
    )
    places = P2PConfig(
        listen_address=config.p2p.listen,
        advertise_address=config.p2p.advertise,
        bootnodes=config.p2p.bootnodes,
        peers_max=config.p2p.peers_max,
    )
    return make_switch(places, Identity(node_key), runtime, log, own.hello, own.check_hello)


def http_config(config: NodeConfig) -> ServerConfig:
    """The settings of the HTTP server."""
    return ServerConfig(
        host=config.rpc.host,
        port=config.rpc.port,
        cors_origins=config.rpc.cors_origins,
        allowed_hosts=config.rpc.allowed_hosts,
    )


def _address(text: str) -> Address:
    if not text:
        return ZERO_ADDRESS
    try:
        return Address(from_data(text, 20))
    except HexError as error:
        raise ConfigError(f"consensus.fee_recipient: {error}") from None
