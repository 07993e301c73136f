"""N whole nodes in one process under virtual time: the same ``Node`` that ``evmesh.node`` runs, on simulated I/O.

    with Simulation(seed=7) as simulation:
        simulation.start()
        simulation.run_until_height(10)
        simulation.crash("n3")
        ...
        simulation.trace.hash

Every new head is reported to the checks of network/invariants.py, which end the run at the first violation. On a
development network they check decisions instead, because its chain can return to earlier blocks. Requests go directly
to a node's JSON-RPC dispatcher, as part of that node's process.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from typing import Any, Final, Self

from evmesh.network.failures import BadInput
from evmesh.network.faults.link_policy import LinkCondition, LinkPolicy
from evmesh.network.invariants import BlockFacts, Invariant, InvariantViolated, Judge
from evmesh.network.simulator.blueprint import Blueprint, NodePlan, make_blueprint
from evmesh.network.simulator.disk import SimulatedDatabase
from evmesh.network.simulator.event_loop import NODE
from evmesh.network.simulator.remote import SimulatedRemote
from evmesh.network.simulator.trace import Trace
from evmesh.network.simulator.world import Machine, World
from evmesh.node.chain.feed import Finalized, NewHead, News
from evmesh.node.chain.ledger import Ledger
from evmesh.node.config import NodeConfig
from evmesh.node.consensus.engine import Engine
from evmesh.node.evm.native import choice
from evmesh.node.joining import Joining
from evmesh.node.node import MakeSwitch, Node
from evmesh.node.p2p.switch import Switch
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.errors import SERVER_ERROR
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.state.pinned import NotHere
from evmesh.node.telemetry.logs import Log
from evmesh.node.types.blocks import Block
from evmesh.node.types.transactions import Transaction

QUIET_LINKS: Final = LinkCondition(delay_ms=5, jitter_ms=5)
"""Links without faults: those of a local network."""


class RequestRefused(RuntimeError):
    """A node answered a JSON-RPC request with an error."""

    def __init__(self, node: str, error: dict[str, Any]) -> None:
        super().__init__(f"{node}: {error.get('code')} {error.get('message')}")
        self.error = error


def facts_of(block: Block) -> BlockFacts:
    """A block as the checks need it."""
    header = block.header
    transactions = tuple(bytes(transaction.hash) for transaction in block.transactions)
    senders = tuple((bytes(transaction.sender), transaction.nonce) for transaction in block.transactions)
    return BlockFacts(header.number, block.hash, header.parent_hash, header.state_root, transactions, senders)


def _decisions(ledger: Ledger, after: int) -> list[BlockFacts]:
    """The decisions after this one, without transactions: a development chain that went back may include one again."""
    found = (ledger.block_by_number(number) for number in range(after + 1, ledger.head.number + 1))
    headers = [block.header for block in found if block is not None]
    return [BlockFacts(header.number, header.hash, header.parent_hash, header.state_root) for header in headers]


def _check_evm() -> None:
    """Raises BadInput if EVMESH_EVM names no machine that can run. In a node, that would look like a bug."""
    try:
        choice.machine(choice.from_environment(), lambda line: None)
    except choice.NoSuchMachine as error:
        raise BadInput(str(error), f"unset {choice.VARIABLE}") from None


class Simulation:
    """A cluster under one seed. A context manager: leaving it ends all nodes."""

    def __init__(
        self,
        seed: int,
        nodes: int = 4,
        *,
        blueprint: Blueprint | None = None,
        links: LinkCondition = QUIET_LINKS,
        shuffle: bool = True,
        trace_to: Callable[[str], object] | None = None,
        log_to: Callable[[str], object] | None = None,
    ) -> None:
        _check_evm()
        self.seed = seed
        self.blueprint = blueprint or make_blueprint(seed, nodes)
        self.world = World(seed, LinkPolicy(links), shuffle, trace_to)
        self._plans = {plan.name: plan for plan in self.blueprint.nodes}
        self._log_to = log_to or (lambda line: None)
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self.nodes: dict[str, Node] = {}
        self.sent: dict[bytes, Transaction] = {}
        self.refused: list[str] = []
        self.wrap_engine: Callable[[str, Engine], Engine] = lambda name, engine: engine
        """Wraps a node's engine, from its next start on."""
        genesis, state = self.blueprint.genesis, self.blueprint.state
        self.judge = Judge(genesis.block().hash, self.sent, genesis.consensus.dev, first=genesis.number)
        self.remote = None if state is None else SimulatedRemote(state, self.world)
        """Fetches the state of another chain, if the network starts from it."""
        self._touched: dict[Address, None] = dict.fromkeys(genesis.alloc)
        for plan in self.blueprint.nodes:
            self.world.add_machine(plan.name)
        self._first_disks = {name: machine.disk for name, machine in self.world.machines.items()}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End everything."""
        self.world.close()

    @property
    def trace(self) -> Trace:
        """The events so far, and their hash."""
        return self.world.trace

    @property
    def names(self) -> list[str]:
        """All nodes, running or not."""
        return list(self._plans)

    @property
    def now_ms(self) -> int:
        """Virtual milliseconds since the start."""
        return self.world.now_ms

    def live(self) -> list[str]:
        """Nodes that run and are not paused."""
        return [name for name, machine in self.world.machines.items() if name in self.nodes and not machine.paused]

    # ---- processes

    def make_switch(self, name: str) -> MakeSwitch:
        """The switch that connects a node to its peers."""
        return Switch

    def start(self, *names: str) -> None:
        """Start these nodes, or all that are down; returns at once."""
        for name in names or [name for name, machine in self.world.machines.items() if not machine.is_up]:
            self.world.start(name, self._program(self._plans[name]))

    def _program(self, plan: NodePlan) -> Callable[[Machine, Runtime, SimulatedDatabase], Any]:
        async def run(machine: Machine, runtime: Runtime, database: SimulatedDatabase) -> None:
            name = machine.name
            genesis = self.blueprint.genesis
            log = Log(runtime.clock, name, plan.config.node.log_level, write=self._log_to)
            runtime = replace(runtime, clock=genesis.clock(runtime.clock))
            new_keys = machine.disk is self._first_disks[name]

            def made(config: NodeConfig) -> Node:
                node = Node(
                    config,
                    genesis,
                    runtime,
                    database,
                    log,
                    plan.node_key,
                    plan.validator_key,
                    lambda engine: self.wrap_engine(name, engine),
                    listen_http=False,
                    new_keys=new_keys,
                    pool_file=machine.disk.pool_file,
                    more_keys=plan.more_keys,
                    dev_keys=[user.private_key for user in self.blueprint.accounts] if genesis.consensus.dev else (),
                    pinned=None if self.remote is None else self.remote.facts(),
                    make_switch=self.make_switch(name),
                )
                self._report_start(name, node)
                node.chain.feed.subscribe(lambda news: self._on_news(name, news))
                node.pool.on_added.append(self._on_added)
                self.nodes[name] = node
                return node

            keys = [key for key in (plan.validator_key, *plan.more_keys) if key is not None]
            service = Joining(plan.config, genesis, runtime, database, log, plan.node_key, keys, made, False, new_keys)
            try:
                await service.start()
                await service.wait_failed()
            finally:
                self.nodes.pop(name, None)
                await service.stop()

        return run

    def stop(self, *names: str) -> None:
        """Stop these nodes cleanly, or all."""
        for name in names or list(self.nodes):
            self.world.stop(name)

    def crash(self, name: str) -> None:
        """SIGKILL."""
        self.nodes.pop(name, None)
        self.world.crash(name)

    def cut_power(self, name: str) -> int:
        """The machine loses power; returns how many writes it lost."""
        self.nodes.pop(name, None)
        return self.world.cut_power(name)

    def restart(self, name: str) -> None:
        """SIGKILL where it runs, then start."""
        if self.world.machines[name].is_up:
            self.crash(name)
        self.start(name)

    def pause(self, name: str) -> None:
        """SIGSTOP."""
        self.world.pause(name)

    def resume(self, name: str) -> None:
        """SIGCONT."""
        self.world.resume(name)

    def partition(self, *groups: Sequence[str]) -> None:
        """Cut every link between the groups."""
        self.world.partition(*(list(group) for group in groups))

    def heal(self) -> None:
        """Undo every cut."""
        self.world.heal()

    # ---- what nodes report

    def _report_start(self, name: str, node: Node) -> None:
        if node.ledger is not None:
            decisions = _decisions(node.ledger, self.judge.first)
            last = node.ledger.head.number
            self._judged(lambda: self.judge.on_restart(name, decisions, last))
            return
        chain = node.chain
        blocks = [facts_of(block) for block in self._blocks(node)]
        self._judged(lambda: self.judge.on_restart(name, blocks, chain.finalized.number))

    def _on_added(self, transaction: Transaction, local: bool) -> None:
        """The judge rejects blocks with transactions that no client has sent, or has asked a node to make."""
        if local:
            self.sent[transaction.hash] = transaction

    def _on_news(self, name: str, news: News) -> None:
        if isinstance(news, NewHead):
            header = news.header
            self.trace.record(f"head {name} {header.number} {header.hash.hex()} {header.state_root.hex()}")
            if self.blueprint.genesis.consensus.on_demand:
                # the ledger moves on when all have heard of the chain's new head
                self.world.loop.call_soon(self._on_decision, name, context=Context())
                return
            added, removed = [facts_of(block) for block in news.added], [facts_of(block) for block in news.removed]
            self._judged(lambda: self.judge.on_head(name, added, removed))
            self._touched.update(dict.fromkeys(news.changed or ()))
            for block in news.added:
                self._touched[block.header.coinbase] = None
                for transaction in block.transactions:
                    self._touched.update(dict.fromkeys((transaction.sender, transaction.to or transaction.sender)))
        elif isinstance(news, Finalized) and not self.blueprint.genesis.consensus.on_demand:
            header = news.header
            self.trace.record(f"final {name} {header.number}")
            self._judged(lambda: self.judge.on_finalized(name, header.number, header.hash))

    def _on_decision(self, name: str) -> None:
        ledger = self.nodes[name].ledger if name in self.nodes else None
        added = [] if ledger is None else _decisions(ledger, self.judge.finalized().get(name, self.judge.first))
        if added:
            last = added[-1]
            self.trace.record(f"decided {name} {last.number} {last.block_hash.hex()}")
            self._judged(lambda: self.judge.on_head(name, added))
            self._judged(lambda: self.judge.on_finalized(name, last.number, last.block_hash))

    def _judged(self, report: Callable[[], None]) -> None:
        try:
            report()
        except InvariantViolated as violation:
            self.world.fail(violation)  # ends the run; the node that reported knows nothing of judges

    def _blocks(self, node: Node) -> Iterable[Block]:
        for number in range(self.blueprint.genesis.number + 1, node.chain.head.number + 1):
            block = node.chain.block_by_number(number)
            assert block is not None, f"canonical block {number} is missing"
            yield block

    def check_same_chains(self, final: bool = False) -> int:
        """All live nodes have byte-equal blocks and receipts up to the lowest head; returns that height.

        ``final``: up to the lowest finalized block instead; heads may differ for a moment.
        """
        height: int = min((node.chain.finalized if final else node.chain.head).number for node in self.nodes.values())
        for number in range(self.blueprint.genesis.number + 1, height + 1):
            seen: dict[tuple[bytes, tuple[bytes, ...]], str] = {}
            for name, node in self.nodes.items():
                block = node.chain.block_by_number(number)
                assert block is not None, f"{name} lacks block {number}"
                receipts = node.chain.receipts_of(block.hash)
                assert receipts is not None, f"{name} lacks the receipts of block {number}"
                seen.setdefault((block.encode(), tuple(receipt.encode() for receipt in receipts)), name)
            assert len(seen) == 1, f"block {number} differs: {list(seen.values())}"
        return height

    def check_supply(self, name: str) -> int:
        """All accounts that ever changed hold what genesis gave less what was burnt, at a node's finalized block.

        Wei. Raises InvariantViolated: wei came from nowhere, or went where no account is known.
        """
        chain = self.nodes[name].chain
        genesis = self.blueprint.genesis
        expected = sum(account.balance for account in genesis.alloc.values())
        for number in range(genesis.number + 1, chain.finalized.number + 1):
            header = chain.header_by_number(number)
            assert header is not None, f"{name} lacks block {number}"
            receipts = chain.receipts_of(header.hash) if header.gas_used else ()
            assert receipts is not None, f"{name} lacks the receipts of block {number}"
            # what was paid for; the header's gas used is another sum from EIP-7778 on
            expected -= (header.base_fee_per_gas or 0) * (receipts[-1].cumulative_gas_used if receipts else 0)
        view = chain.view_at(chain.finalized)
        total = 0
        for address in self._touched:
            with suppress(NotHere):  # nobody has read this account of the other chain, so it has not changed
                held = view.account(address)
                before = None if chain.pinned is None or address in genesis.alloc else chain.pinned.account(address)
                total += 0 if held is None else held.balance
                expected += 0 if before is None else before.balance
        if total != expected:
            number = chain.finalized.number
            raise InvariantViolated(Invariant.SUPPLY, f"{name} has {total} wei at block {number}, not {expected}")
        return expected

    # ---- time

    def height(self, name: str) -> int:
        """A running node's head; -1 while it is down."""
        node = self.nodes.get(name)
        return node.chain.head.number if node else -1

    def run_until(self, condition: Callable[[], bool], timeout_ms: int = 60_000) -> bool:
        """Let time pass until the condition holds; False when the timeout comes first."""
        return self.world.run_until(condition, timeout_ms)

    def run_for(self, duration_ms: int) -> None:
        """Let time pass."""
        self.world.run_for(duration_ms)

    def run_until_height(self, height: int, timeout_ms: int = 60_000, names: Sequence[str] = ()) -> bool:
        """Until every named node (or every one that is up) has a head of at least ``height``."""

        def reached() -> bool:
            wanted = names or [name for name, machine in self.world.machines.items() if machine.is_up]
            return all(self.height(name) >= height for name in wanted)

        return self.run_until(reached, timeout_ms)

    # ---- requests

    async def ask(self, name: str, method: str, *params: Any) -> Any:
        """A node's answer to a JSON-RPC request. Raises RequestRefused."""
        if name not in self.nodes:
            raise RequestRefused(name, {"code": SERVER_ERROR, "message": "the node has stopped"})
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        answer = json.loads(await self.nodes[name].rpc.dispatcher.call(body))
        if "error" in answer:
            raise RequestRefused(name, answer["error"])
        return answer["result"]

    def rpc(self, name: str, method: str, *params: Any) -> Any:
        """As ``ask``, from outside the event loop: the simulation runs until the answer is there."""
        return self.world.run(self.ask(name, method, *params), on=name)

    def submit(self, name: str, transaction: Transaction) -> None:
        """eth_sendRawTransaction, without waiting for the answer; refusals are kept in ``refused``."""
        self.begin(name, self.ask(name, "eth_sendRawTransaction", "0x" + transaction.encode().hex()))

    def begin(self, name: str, requests: Coroutine[Any, Any, Any]) -> None:
        """Make requests to a node without waiting for the answers; refusals are kept in ``refused``."""

        async def make() -> None:
            try:
                await requests
            except RequestRefused as refusal:
                self.refused.append(str(refusal))

        context = Context()
        context.run(NODE.set, self.world.machines[name].owner)
        task = self.world.loop.create_task(make(), name=f"requests/{name}", context=context)
        # a task that is cancelled before its first step never awaits the requests, and Python would warn of that
        task.add_done_callback(lambda _: requests.close(), context=Context())
        self.keep(task)

    def is_included(self, transaction_hash: bytes) -> bool:
        """Whether some node's chain has the transaction."""
        return self.judge.inclusion_of(transaction_hash) is not None

    def keep(self, task: asyncio.Task[Any]) -> None:
        """End the run if the task fails."""
        self._tasks[task] = None
        task.add_done_callback(self._ended, context=Context())

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self._tasks.pop(task, None)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.world.fail(error)
