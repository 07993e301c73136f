"""A running network as an object: send, deploy, split, kill, lie, and wait until the nodes agree again.

The subclasses cause faults and let time pass. Everything else is here and uses the JSON-RPC of the nodes.
"""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final, Self

from evmesh.network.accounts import Account, checksum_address
from evmesh.network.client import Ask, NodeClient, RpcError, ask_all
from evmesh.network.cluster.catching_up import measure_for
from evmesh.network.cluster.diagnosis import why
from evmesh.network.cluster.fault_words import action
from evmesh.network.cluster.nonces import wait_for_gossip
from evmesh.network.cluster.observer import Comparison, block_seconds, compare, finality_seconds
from evmesh.network.cluster.pending import why_waits
from evmesh.network.cluster.reports import Reports
from evmesh.network.failures import BadInput, Failure, TimedOut
from evmesh.network.faults.kinds import KINDS, Value, lie_named
from evmesh.network.faults.link_faults import partitions
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.lab.arguments import (
    Amount,
    AnyArtifact,
    Who,
    address_of,
    artifact_of,
    checked_block,
    data_of,
    hash_of,
    wei_of,
    whole_number,
)
from evmesh.network.lab.members import Node
from evmesh.network.load.contracts import Artifact, find_function, functions_of
from evmesh.network.page.decoding import Contracts
from evmesh.network.wallet import build, estimate_gas, reverted, suggest_fees
from evmesh.node.primitives.scalars import Address

Which = Node | int | str
"""A node, its number or its name."""
OneOrMore = Iterable[Which] | Which
"""Several nodes, or one."""

CLOSED: Final = "the network is closed"
CLOSED_HINT: Final = "use it inside its with block, or before close()"


class Net(ABC):
    """A running network, as a context manager.

    Its end stops all nodes, and raises an error if the network has broken a rule.
    """

    wait_seconds: float = 30.0
    """The default time limit of methods that wait. Unless you set it, they wait longer where blocks are slow."""
    _ask: Ask = staticmethod(ask_all)
    _closed = False
    _keep = False
    """Whether its files stay after ``close``."""

    def __init__(
        self, nodes: Sequence[Node], accounts: Sequence[Account], chain_id: int, block_time_ms: int = 0
    ) -> None:
        self.nodes = tuple(nodes)
        self.accounts = tuple(accounts)
        self.chain_id = chain_id
        self._block_time_ms = block_time_ms
        self.contracts = Contracts.of_the_package()
        """The known contracts: those from ``deploy``, and those that all networks have."""
        self._sending = threading.Lock()
        self._last_sent_to: dict[bytes, str] = {}
        """For each account, the node that got its last transaction."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        self.close(check=error is None)

    def __getitem__(self, which: Which) -> Node:
        if isinstance(which, Node):
            return which
        if isinstance(which, int) and -len(self.nodes) <= which < len(self.nodes):
            return self.nodes[which]
        for node in self.nodes:
            if node.name == which:
                return node
        raise BadInput(f"there is no node {which!r}", f"the nodes are {', '.join(node.name for node in self.nodes)}")

    def __len__(self) -> int:
        return len(self.nodes)

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes)

    def _group(self, nodes: OneOrMore) -> tuple[Node, ...]:
        if isinstance(nodes, str) or not isinstance(nodes, Iterable):
            return (self[nodes],)
        return tuple(self[node] for node in nodes)

    # ---- implemented by subclasses

    @property
    @abstractmethod
    def running(self) -> tuple[Node, ...]:
        """The nodes that can answer, without killed and paused ones."""

    def wait_until(
        self, condition: Callable[[], bool], seconds: float | None = None, what: str = "the condition"
    ) -> None:
        """Let time pass until the condition is true. Raises TimedOut with the output of ``evmesh why``."""
        self._wait_or_say(condition, seconds, what)

    def _wait_or_say(
        self, condition: Callable[[], bool], seconds: float | None, what: str, transaction_hash: str | None = None
    ) -> None:
        self._check_open()
        try:
            self._wait(condition, self._limit(seconds), what)
        except TimedOut as late:
            raise TimedOut(late.sentence, late.hint, [*late.log, *self._why(transaction_hash)], **late.facts) from None

    def _limit(self, seconds: float | None, blocks: int = 1) -> float:
        """The time limit of a wait for so many blocks."""
        if seconds is not None:
            return seconds
        if "wait_seconds" in vars(self):
            return self.wait_seconds
        return block_seconds(self._block_time_ms, self.wait_seconds, blocks)

    @abstractmethod
    def _wait(self, condition: Callable[[], bool], seconds: float, what: str) -> None:
        """Let time pass until the condition is true. Raises TimedOut."""

    def _reports(self) -> Reports | None:
        """The consensus information of all nodes, or None if it is not available."""
        return None

    def _faults(self) -> Sequence[FaultAction]:
        """The active faults, or at least the cuts among them."""
        return ()

    def _why(self, transaction_hash: str | None) -> list[str]:
        """Why the network does not work, or why a transaction is in no block."""
        reports = self._reports()
        if reports is None:
            return []
        heard = [node.client for node in self.nodes if reports.node(node.name).answers]
        if transaction_hash is None or not heard:
            return why(reports).lines()
        with suppress(Failure):  # the nodes may have ended meanwhile
            return why_waits(reports, heard, transaction_hash, self._ask).lines()
        return []

    @abstractmethod
    def sleep(self, seconds: float) -> None:
        """Let time pass."""

    @abstractmethod
    def begin(self, fault: FaultAction) -> None:
        """Start a fault. Raises Failure."""

    @abstractmethod
    def end(self, fault: FaultAction) -> None:
        """End a fault. Raises Failure."""

    @abstractmethod
    def _cut(self, faults: Sequence[FaultAction]) -> None:
        """Replace all cuts between nodes by these."""

    @abstractmethod
    def heal(self) -> None:
        """End all faults of connections: cuts, delays, losses. For killed nodes use ``restart``."""

    def restart(self, which: Which, wait: bool = True) -> None:
        """Restart a node, after killing it if it runs. With ``wait`` wait until it has caught up with the others."""
        self._check_open()
        node = self[which]
        self._restart(node)
        others = [other for other in self.running if other is not node]
        if wait and others:
            measure = measure_for(node.client)
            target = max(measure.of(other.client) for other in others)
            self.wait_until(lambda: measure.of(node.client) >= target, what=f"{measure.unit} {target} on {node.name}")

    @abstractmethod
    def _restart(self, node: Node) -> None:
        """Restart a node, after killing it if it runs."""

    @abstractmethod
    def honest(self, which: Which) -> None:
        """Make a lying node honest again."""

    @abstractmethod
    def newest(self, lines: int = 15) -> str:
        """The latest events or log lines, for error messages."""

    def close(self, check: bool = True) -> None:
        """Stop everything. With ``check`` raises Disagreement if the network has broken a rule."""
        if not self._closed:
            self._closed = True
            if not self._keep:
                for node in self.nodes:
                    node.client.hint = f"{CLOSED}; {CLOSED_HINT}"
            self._close(check)

    def _check_open(self) -> None:
        """Raises Failure after ``close``. With ``keep`` the nodes can be started again."""
        if self._closed and not self._keep:
            raise Failure(CLOSED, CLOSED_HINT)

    @abstractmethod
    def _close(self, check: bool) -> None:
        """Stop everything. Called once."""

    # ---- faults

    def split(self, *groups: OneOrMore) -> tuple[tuple[Node, ...], ...]:
        """Cut all connections between the groups. Nodes in no group are another group. Returns all groups.

        Replaces an earlier split. Raises BadInput.
        """
        sides = [self._group(group) for group in groups]
        named = [node.name for side in sides for node in side]
        if len(dict.fromkeys(named)) != len(named):
            raise BadInput(f"a node is in two groups: {', '.join(named)}")
        rest = tuple(node for node in self.nodes if node.name not in named)
        if rest:
            sides.append(rest)
        if len(sides) < 2 or not all(sides):
            raise BadInput("a split has two groups or more, none of them empty", "for example: net.split([0, 1])")
        self._cut(partitions([[node.name for node in side] for side in sides]))
        return tuple(sides)

    def fault(self, kind: str, *targets: Which, **parameters: Value) -> FaultAction:
        """Start any fault (``evmesh inject --help`` lists them). ``end`` ends it. Raises BadInput.

        ``net.fault("delay", "n0", delay_ms=200)``, ``net.fault("clock-offset", 2, offset_ms=-3000)``
        """
        self._check_open()
        fault = action(kind, [self[target].name for target in targets], **parameters)
        self.begin(fault)
        return fault

    def kill(self, which: Which) -> None:
        """Kill a node as in a crash (SIGKILL): it writes nothing to disk and sends no goodbye."""
        self.fault("crash", which)

    def pause(self, which: Which) -> None:
        """Pause a node (SIGSTOP). Its connections stay open, but it does not answer."""
        self.fault("pause", which)

    def resume(self, which: Which) -> None:
        """Continue a paused node."""
        self._check_open()
        self.end(action("pause", [self[which].name]))

    def byz(self, which: Which, kind: str, share: float = 1.0) -> None:
        """Make a node lie on this share of occasions, until ``honest``: equivocate, double-vote, silent, …

        Raises BadInput.
        """
        name = lie_named(kind)
        shares = any(parameter.name == "share" for parameter in KINDS[name].parameters)
        self.fault(name, which, **({"share": share} if shares else {}))

    # ---- transactions

    def account(self, who: Who) -> Account:
        """A funded account. Raises BadInput."""
        if isinstance(who, Account):
            return who
        address = address_of(who, self.accounts)
        for account in self.accounts:
            if account.address == address:
                return account
        raise BadInput(f"{checksum_address(address)} is not one of the {len(self.accounts)} funded accounts")

    def send(
        self,
        sender: Who = 0,
        to: Who | None = 1,
        value: Amount = 0,
        data: bytes | str = b"",
        *,
        node: Which | None = None,
        nonce: int | None = None,
        gas: int | None = None,
        abi: Sequence[dict[str, Any]] = (),
    ) -> str:
        """Send a transaction with ``value`` wei to a node (default: the first running one). Returns its hash.

        Raises Failure with the reason of a revert, or RpcError if the node rejects it.
        """
        account, client = self.account(sender), self._node(node).client
        target = None if to is None else address_of(to, self.accounts)
        wei, content = wei_of(value), data_of(data)
        with self._sending_through(client, account.address, needs_nonce=nonce is None):
            limit = whole_number("gas", gas) if gas else estimate_gas(client, account, target, wei, content, abi)
            position = client.nonce(account.address) if nonce is None else whole_number("nonce", nonce)
            signed = build(account, self.chain_id, position, suggest_fees(client), limit, target, wei, content)
            return client.send_raw(signed.encode())

    @contextmanager
    def _sending_through(self, node: NodeClient, address: bytes, needs_nonce: bool) -> Iterator[None]:
        """As ``nonces.sending_through``, for a network that only this object sends to."""
        with self._sending:
            last = self._last_sent_to.get(address, node.name)
            if needs_nonce and last != node.name:
                wait_for_gossip(address, last, node, [one.client for one in self.running], self._faults(), self._wait)
            yield
            self._last_sent_to[address] = node.name

    def deploy(self, artifact: AnyArtifact, *arguments: Any, sender: Who = 0, node: Which | None = None) -> Contract:
        """Deploy a bundled contract by name, an artifact file, or its JSON. Waits until it is in a block."""
        compiled = artifact_of(artifact)
        sent = self.send(sender, None, 0, compiled.creation_data(arguments), node=node, abi=compiled.abi)
        receipt = self.wait_included(sent, node=node)
        address = str(receipt["contractAddress"])
        self.contracts.add(address, compiled.name, compiled.abi, compiled.layout)
        if compiled.place is not None:
            self.contracts.places.append(compiled.place)
        return Contract(self, Address(bytes.fromhex(address[2:])), compiled)

    def _node(self, which: Which | None) -> Node:
        return self._chosen(None)[0] if which is None else self[which]

    # ---- waiting

    def wait_included(
        self, transaction_hash: str | bytes, node: Which | None = None, seconds: float | None = None
    ) -> dict[str, Any]:
        """Wait until the node has the transaction in a block, and return the receipt.

        Raises TimedOut, or Failure if it failed.
        """
        transaction_hash = hash_of(transaction_hash)
        client = self._node(node).client
        found: list[dict[str, Any]] = []

        def has_receipt() -> bool:
            receipt = client.receipt(transaction_hash)
            if receipt is not None:
                found.append(receipt)
            return receipt is not None

        self._wait_or_say(has_receipt, seconds, f"{transaction_hash} in a block of {client.name}", transaction_hash)
        receipt = found[-1]
        if int(receipt["status"], 16) != 1:
            raise Failure(f"{transaction_hash} failed in block #{int(receipt['blockNumber'], 16)}", receipt=receipt)
        return receipt

    def wait_height(
        self, number: int, nodes: OneOrMore | None = None, tag: str = "latest", seconds: float | None = None
    ) -> None:
        """Wait until the nodes (default: all running ones) have a latest (or finalized) block of this height."""
        chosen = self._chosen(nodes)
        names = ", ".join(node.name for node in chosen)

        def reached() -> bool:
            return all(node.block_number(tag) >= number for node in chosen)

        self.wait_until(reached, seconds, f"{tag} block {number} on {names}")

    def wait_blocks(self, count: int, nodes: OneOrMore | None = None, seconds: float | None = None) -> int:
        """Wait for ``count`` blocks after the present highest head. Returns the number of the last one."""
        chosen = self._chosen(nodes)
        target = max(node.block_number() for node in chosen) + count
        self.wait_height(target, chosen, seconds=self._limit(seconds, count))
        return target

    def wait_finalized(
        self, what: int | str | bytes | None = None, nodes: OneOrMore | None = None, seconds: float | None = None
    ) -> int:
        """Wait until a block (by number), a transaction (by hash) or the present head is final on the nodes.

        The default is all running nodes. Returns the number of the block. Raises TimedOut, but not before five epochs
        unless you set ``seconds`` or ``net.wait_seconds``.
        """
        chosen = self._chosen(nodes)
        if seconds is None and "wait_seconds" not in vars(self):
            with suppress(Failure):  # the wait itself reports a node that does not answer
                seconds = finality_seconds(chosen[0].client, self._limit(None))
        if what is None or isinstance(what, int | float):
            number = max(node.block_number() for node in chosen) if what is None else what
            self.wait_height(number, chosen, "finalized", seconds)
            return number
        sent = hash_of(what)
        self.wait_included(sent, chosen[0], seconds)

        def final() -> bool:
            finalized = min(node.block_number("finalized") for node in chosen)
            # read the receipt last, because its block may have been replaced meanwhile
            receipt = chosen[0].client.receipt(sent)
            return receipt is not None and int(receipt["blockNumber"], 16) <= finalized

        self._wait_or_say(final, seconds, f"{sent} final on {', '.join(node.name for node in chosen)}", sent)
        receipt = chosen[0].client.receipt(sent)
        assert receipt is not None
        return int(receipt["blockNumber"], 16)

    # ---- agreement

    def compare(self, nodes: OneOrMore | None = None, tag: str = "latest") -> Comparison:
        """The block hash and state root of all nodes, at the highest block that all of them have."""
        return compare([node.client for node in self._chosen(nodes)], [], checked_block(tag), self._ask)

    def same_state(self, nodes: OneOrMore | None = None, tag: str = "latest", seconds: float | None = None) -> bool:
        """Whether the nodes reach the same block and state root in this time.

        ``seconds=0``: whether they have them now. It compares the highest block that all nodes have, so a node that is
        only behind passes; ``wait_finalized`` waits for such a node.

        The default is all running nodes.
        """
        chosen = list(self._chosen(nodes))
        try:
            if seconds == 0:
                return self.compare(chosen, tag).agree
            self._wait(lambda: self.compare(chosen, tag).agree, self._limit(seconds), "the same state on all nodes")
        except TimedOut:
            return False
        return True

    def _chosen(self, nodes: OneOrMore | None) -> tuple[Node, ...]:
        chosen = self.running if nodes is None else self._group(nodes)
        if not chosen and nodes is not None:
            raise BadInput("the list of nodes is empty", "leave it out for all running nodes")
        if not chosen:
            self._check_open()
            raise Failure("no node runs", "start one with restart()")
        return chosen


class Contract:
    """A deployed contract."""

    def __init__(self, net: Net, address: Address, artifact: Artifact) -> None:
        self.address = address
        self.artifact = artifact
        self._net = net

    def __repr__(self) -> str:
        return f"<{self.artifact.name} at {checksum_address(self.address)}>"

    def read(self, function: str, *arguments: Any, node: Which | None = None, tag: int | str = "latest") -> Any:
        """Call a function on a node without a transaction. Returns its value, or a list of several.

        Raises Failure for a revert.
        """
        wanted = find_function(functions_of(self.artifact.abi), function, len(arguments), self.artifact.name)
        client = self._net._node(node).client
        try:
            data = client.eth_call(self.address, wanted.call_data(arguments), checked_block(tag))
        except RpcError as error:
            raise reverted(error, self.artifact.abi) from None
        if not data and wanted.outputs:
            raise Failure(f"{self!r} answers nothing on {client.name}", "does that node have its block?")
        values = wanted.result(data) if wanted.outputs else []
        return values[0] if len(values) == 1 else values

    def send(
        self, function: str, *arguments: Any, sender: Who = 0, value: Amount = 0, node: Which | None = None
    ) -> str:
        """Call a function in a transaction and return its hash. Raises Failure if it would revert."""
        wanted = find_function(functions_of(self.artifact.abi), function, len(arguments), self.artifact.name)
        data = wanted.call_data(arguments)
        return self._net.send(sender, self.address, value, data, node=node, abi=self.artifact.abi)
