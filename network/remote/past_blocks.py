"""Compares blocks of another chain under two forks (``evmesh whatif --fork-url``).

    state before the first block ─▶ execute the block as there ─▶ state before the next block ─▶ …
                                 └▶ execute each transaction under the other fork, and compare

State comes from the other chain when it is read. ``PastBlocks.ask`` answers the methods that the command asks a node.
"""

from __future__ import annotations

import asyncio
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, Self

from evmesh.network import interrupts
from evmesh.network.failures import BadInput, Failure
from evmesh.network.fork_source import Source
from evmesh.network.remote.answers import WrongAnswer, block_of
from evmesh.network.remote.fetching import Fetching, NotFetched
from evmesh.network.remote.known_networks import hardfork_of
from evmesh.network.remote.pinning import find_block
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.crypto.hashes import EMPTY_KECCAK, EMPTY_TRIE_ROOT
from evmesh.node.evm.native import choice
from evmesh.node.execution.block import receipts_root
from evmesh.node.execution.context import execution_context
from evmesh.node.execution.tracing import Replay
from evmesh.node.forks.names import KNOWN, fork_named
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.other_rules import compared_transactions
from evmesh.node.runtime.addresses import place_of
from evmesh.node.state.diff import StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.overrides import AccountOverride, OverlayView, overridden
from evmesh.node.state.pinned import ChangedNodes, NotHere, PinnedView
from evmesh.node.state.view import StateView
from evmesh.node.storage.shared_database import SharedDatabase
from evmesh.node.types.blocks import Block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction

PLENTY: Final = 2**200
"""Wei for a transaction that is executed before those that come first."""

Json = dict[str, Any]


class PastBlocks:
    """The blocks of the other chain from one on, as a context manager."""

    def __init__(self, source: Source, first: int | None) -> None:
        """``first``: the first block; None for the newest one. Raises BadInput, Failure."""
        self.name = place_of(source.urls[0])
        self._runner = asyncio.Runner()
        self._folder = TemporaryDirectory(prefix="evmesh-whatif-")
        try:
            if first is None:
                first = interrupts.run(self._runner, find_block(source, None, fork_cache=False))[1].number
            if first == 0:
                raise BadInput(f"{self.name} has no block after its genesis block")
            self._source, self._parent = interrupts.run(
                self._runner, find_block(source, first - 1, fork_cache=True, ask_again=True)
            )
        except BaseException:
            self._runner.close()
            self._folder.cleanup()
            raise
        self.first = first
        self._facts = SharedDatabase(Path(self._folder.name, "facts"), writable=True)
        self._fetching = Fetching(self._source, self._facts)
        self._vm = choice.machine(choice.from_environment(), lambda line: None)
        self._changes = StateDiff()
        """What the blocks up to ``_parent`` have changed since the state that the other chain gives."""
        self._hashes = {self._parent.number: self._parent.hash}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        with self._folder, closing(self._facts), self._runner:  # these close even if Ctrl-C cuts this short
            interrupts.run(self._runner, self._fetching.close())

    def ask(self, method: str, *parameters: Any) -> Any:
        """A response as from a node. Raises Failure, which names the other chain's node."""
        try:
            if method == "evmesh_whatIf":
                return self._what_if(*parameters)
            if method == "eth_getCode":
                return self._code(*parameters)
            return interrupts.run(self._runner, self._fetching.ask([(method, list(parameters))]))[0]
        except NotFetched as problem:
            raise Failure(f"the other chain cannot be read: {problem}") from None

    def _what_if(self, fork: str, first: str, last: str, index: str) -> Json:
        """The transactions of block ``first``, and the next block."""
        number = int(first, 16)
        name = fork_named(fork)
        assert name is not None, "the command has checked it"
        block = self._block(number)
        replay = self._replay(block)
        self._read_ahead(replay)
        changes = self._execute(replay)
        transactions, _ = compared_transactions(replay, KNOWN[name])
        self._changes.add(changes)
        self._parent = block.header
        self._hashes[number] = block.hash
        return {
            "fork": KNOWN[name].name,
            "from": first,
            "transactions": transactions,
            "next": {"block": to_quantity(number + 1), "index": "0x0"} if number < int(last, 16) else None,
        }

    def _block(self, number: int) -> Block:
        answer = interrupts.run(self._runner, self._fetching.ask([("eth_getBlockByNumber", [hex(number), True])]))[0]
        try:
            block = block_of(answer, self._source.chain_id)
        except WrongAnswer as wrong:
            raise Failure(f"{self.name}: {wrong}") from None
        if block.header.parent_hash != self._parent.hash:
            raise Failure(f"{self.name}: block {number} has been replaced meanwhile", "run the command again")
        return block

    def _replay(self, block: Block) -> Replay:
        view = self._view(PinnedFacts(self, self))
        spec = KNOWN[hardfork_of(self._source.chain_id, block.header)]
        # some development chains lack the contracts that blocks call at their end
        spec = spec.evolve(requests=tuple(request for request in spec.requests if _has_code(view, request.address)))
        context = execution_context(block.header, spec, self._vm, self._source.chain_id, self._block_hash)
        return Replay(block, view, context)

    def _view(self, pinned: PinnedFacts) -> StateView:
        below = PinnedView(EMPTY_TRIE_ROOT, ChangedNodes(lambda node_hash: None, pinned), lambda code_hash: None)
        return OverlayView(below, self._changes)

    def _block_hash(self, number: int) -> Hash32:
        known = self._hashes.get(number)
        return PinnedFacts(self, self).block_hash(number) if known is None else known

    async def fetch(self, facts: tuple[bytes, ...]) -> None:
        """Return when the facts are stored. Raises NotFetched."""
        await self._fetching.get(facts)

    def get(self, key: bytes) -> bytes | None:
        """The fact, which is fetched if it is missing; None for an unknown code. Raises NotFetched."""
        value = self._facts.get(key)
        if value is None and len(key) != len(EMPTY_TRIE_ROOT):
            interrupts.run(self._runner, self.fetch((key,)))
            value = self._facts.get(key)
        return value

    def _read_ahead(self, replay: Replay) -> None:
        """Fetch in few requests what the transactions read, each executed alone as far as its state is here."""
        view = self._view(PinnedFacts(self._facts, self))
        waiting = list(replay.block.transactions)
        while waiting:
            missing: dict[bytes, None] = {}
            still = []
            for tx in waiting:
                try:
                    with suppress(InvalidTransaction):
                        able = overridden(view, {tx.sender: AccountOverride(nonce=tx.nonce, balance=PLENTY)})
                        Replay(replay.block, able, replay.context).start()[0].apply(tx)
                except NotHere as lacking:
                    missing.update(dict.fromkeys(lacking.facts))
                    still.append(tx)
            interrupts.run(self._runner, self.fetch(tuple(missing)))
            waiting = still

    def _execute(self, replay: Replay) -> StateDiff:
        """Execute the block as the other chain did. Returns its changes. Raises Failure for other results."""
        header = replay.block.header
        journal = JournaledState(replay.view)
        run, _ = replay.start(journal)
        try:
            for tx in replay.block.transactions:
                run.apply(tx)
            executed = run.finish(replay.block.withdrawals)
            problem = "" if receipts_root(executed.receipts) == header.receipts_root else "other receipts"
        except (InvalidTransaction, InvalidBlock) as refusal:
            problem = str(refusal)
        finally:
            run.abandon()
        if problem:
            raise Failure(
                f"block {header.number} of {self.name} gives other results here than there: {problem}",
                f"evmesh executes it as {replay.context.spec.name}; only chains with Ethereum's rules can be compared",
            )
        return journal.diff()

    def _code(self, address: str, block: str) -> str:
        view = self._view(PinnedFacts(self, self))
        account = view.account(Address(bytes.fromhex(address[2:])))
        return to_data(b"" if account is None else view.code(account.code_hash))


def _has_code(view: StateView, address: Address) -> bool:
    account = view.account(address)
    return account is not None and account.code_hash != EMPTY_KECCAK
