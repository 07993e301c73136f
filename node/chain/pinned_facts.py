"""Facts about the pinned block's state, which one process of the network fetches for all nodes.

That process answers a node after it has written the fact to a database that all nodes read. So the other nodes find all
facts of a proposer there, and all nodes have the same ones. The length of a fact's key shows its kind:

    number (8 bytes)             hash of the block at this height
    address (20)                 account as in the state trie, empty for none
    code hash (32)               code
    address and slot (20 + 32)   value at the slot, without leading zeros
    a call (64 and more)         the other chain's response as JSON, stored under the call's hash;
                                 for a call that reverts, REVERTED and its output;
                                 for a call that halts or is invalid, FAILED and [code, message] as JSON
    CHAIN_ID                     the other chain's id, always there
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, Protocol

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.transport import ConnectionLost
from evmesh.node.state.account import Account, decode_account
from evmesh.node.state.pinned import AS_PINNED, NotHere
from evmesh.node.storage.database import DatabaseError
from evmesh.node.storage.shared_database import SharedDatabase
from evmesh.node.types.decisions import Start, decode_start

DOOR_FILE: Final = "door.json"
"""Has the port of the fetching process, and the secret for requests."""
FACTS_FOLDER: Final = "facts"
CHAIN_ID: Final = b"chain"
DIAL_MS: Final = 2_000
ANSWER_SECONDS: Final = 120
ANSWER_BYTES_MAX: Final = 64 * 1024
CALL_BYTES_MIN: Final = 64
"""Shorter calls are padded with spaces, so that no other fact has their length."""
REVERTED: Final = b"!"
"""Marks the stored output of a call that has reverted. No JSON begins with this byte."""
FAILED: Final = b"?"
"""The same for the error of a call that has halted or is invalid."""


def call_fact(method: str, parameters: list[Any]) -> bytes:
    """The key of the other chain's response to a call."""
    return json.dumps([method, parameters], sort_keys=True).encode().ljust(CALL_BYTES_MIN)


def stored_as(fact: bytes) -> bytes:
    """The key of a fact in the database: calls are stored under their hash."""
    return fact if len(fact) < CALL_BYTES_MIN else keccak256(fact)


class CannotFetch(RuntimeError):
    """The fact is not available now. The text has the host, the method and the cause."""


class CallReverted(Exception):
    """A call has reverted on the other chain. Unlike a failed request, this is a result, so it is stored."""

    def __init__(self, output: bytes) -> None:
        super().__init__("execution reverted")
        self.output = output


class CallFailed(Exception):
    """A call has halted on the other chain, or is invalid there. Like a revert, this is a result."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


def encode_answer(answer: Any) -> bytes:
    """The stored form of a call's result, which may be a CallReverted or a CallFailed."""
    if isinstance(answer, CallReverted):
        return REVERTED + answer.output
    if isinstance(answer, CallFailed):
        return FAILED + json.dumps([answer.code, answer.message]).encode()
    return json.dumps(answer).encode()


def _decode_answer(stored: bytes) -> Any:
    if stored.startswith(REVERTED):
        raise CallReverted(stored.removeprefix(REVERTED))
    if stored.startswith(FAILED):
        raise CallFailed(*json.loads(stored.removeprefix(FAILED)))
    return json.loads(stored)


class Facts(Protocol):
    """Stored facts, by key."""

    def get(self, key: bytes) -> bytes | None:
        """The value, or None."""
        ...


class Fetcher(Protocol):
    """Fetches facts to this machine."""

    async def fetch(self, facts: tuple[bytes, ...]) -> None:
        """Return when the facts are stored. Raises CannotFetch."""
        ...


class PinnedFacts:
    """Reads facts. Can fetch missing ones."""

    def __init__(
        self,
        facts: Facts,
        fetcher: Fetcher,
        block: bytes = b"",
        open_other: Callable[[Hash32], PinnedFacts | None] = lambda block_hash: None,
    ) -> None:
        """``block``: the hash of the pinned block, if it is not that of the genesis file.

        ``open_other``: the facts about another pinned block; None if it is that of the genesis file.
        """
        self._facts = facts
        self._fetcher = fetcher
        self._block = block
        self._open_other = open_other
        self._others: dict[Hash32, PinnedFacts] = {}

    @classmethod
    def shared(cls, folder: Path, runtime: Runtime) -> PinnedFacts:
        """The facts in ``folder``, which the nodes of a network share."""

        def open_other(block_hash: Hash32) -> PinnedFacts | None:
            facts = folder / block_hash.hex() / FACTS_FOLDER
            if not facts.is_dir():
                return None
            return cls(_open_facts(facts), FetchingProcess(folder, runtime, block_hash), block_hash)

        return cls(_open_facts(folder / FACTS_FOLDER), FetchingProcess(folder, runtime), open_other=open_other)

    def of(self, block_hash: Hash32) -> PinnedFacts:
        """The facts about the pinned block with this hash.

        The chain calls this before worker threads read them, because a database must not be opened twice.
        """
        if block_hash not in self._others:
            self._others[block_hash] = self._open_other(block_hash) or self
        return self._others[block_hash]

    def _get(self, key: bytes) -> bytes:
        value = self._facts.get(key)
        if value is None:
            raise NotHere(key, block=self._block)
        return value

    def account(self, address: Address) -> Account | None:
        """The account; its storage root is AS_PINNED or that of an empty trie. Raises NotHere."""
        raw = self._get(address)
        if not raw:
            return None
        account = decode_account(raw)
        root = EMPTY_TRIE_ROOT if account.storage_root == EMPTY_TRIE_ROOT else AS_PINNED
        return Account(account.nonce, account.balance, root, account.code_hash)

    def slot(self, address: Address, slot: int) -> int:
        """The value at a storage slot. Raises NotHere."""
        return int.from_bytes(self._get(address + slot.to_bytes(32, "big")), "big")

    def code(self, code_hash: Hash32) -> bytes | None:
        """The code of an account that was read before. It is stored together with the account."""
        return self._facts.get(code_hash)

    def block_hash(self, number: int) -> Hash32:
        """The hash of a block up to the pinned one. Raises NotHere."""
        return Hash32(self._get(number.to_bytes(8, "big")))

    def chain_id(self) -> int:
        """The id of the other chain. This chain can have another one."""
        return int.from_bytes(self._facts.get(CHAIN_ID) or b"", "big")

    def answer(self, method: str, parameters: list[Any]) -> Any:
        """The other chain's response to a call about a block up to the pinned one.

        Raises NotHere, CallReverted, CallFailed.
        """
        call = call_fact(method, parameters)
        value = self._facts.get(stored_as(call))
        if value is None:
            raise NotHere(call, block=self._block)
        return _decode_answer(value)

    async def fetch(self, missing: NotHere) -> None:
        """Fetch the facts, also those about another pinned block. Raises CannotFetch."""
        facts = self if missing.block == self._block else self.of(Hash32(missing.block))
        await facts._fetcher.fetch(missing.facts)

    async def start_again(self, url: str, number: int | None) -> Start:
        """Pin another block for ``anvil_reset``. Raises CannotFetch.

        ``url``: empty for the network's own. ``number``: None for the latest block.
        """
        if not isinstance(self._fetcher, FetchingProcess):
            raise CannotFetch("no process can pin another block here")
        return await self._fetcher.start_again(url, number)


def _open_facts(folder: Path) -> SharedDatabase:
    try:
        return SharedDatabase(folder)
    except DatabaseError as error:  # all nodes share these facts, so none can sync them from another
        advice = "If the folder is lost or damaged, restore it from a backup, or start a new network"
        raise DatabaseError(f"{error}. {advice}") from None


def read_door(folder: Path) -> dict[str, Any]:
    """Where the fetching process listens; empty if it has not said so yet."""
    try:
        door: dict[str, Any] = json.loads((folder / DOOR_FILE).read_text("utf-8"))
        return door
    except (OSError, ValueError):
        return {}


class FetchingProcess:
    """The connection to the network's fetching process. ``folder``: the folder of its files."""

    def __init__(self, folder: Path, runtime: Runtime, block: bytes = b"") -> None:
        """``block``: the hash of the pinned block, if it is not that of the genesis file."""
        self._folder = folder
        self._network = runtime.network
        self._block = block

    async def fetch(self, facts: tuple[bytes, ...]) -> None:
        """Return when the facts are stored. Raises CannotFetch."""
        if facts:
            await self.ask([list(facts), self._block])

    async def start_again(self, url: str, number: int | None) -> Start:
        """Pin another block. Raises CannotFetch."""
        block = [] if number is None else [rlp.int_to_bytes(number)]
        return decode_start(await self.ask([url.encode(), block]))

    async def ask(self, question: list[rlp.Encodable], answer_bytes_max: int = ANSWER_BYTES_MAX) -> bytes:
        """The response (see network/remote/process.py). Raises CannotFetch."""
        try:
            door = read_door(self._folder)
            connection = await self._network.dial(str(door["address"]), DIAL_MS)
        except (OSError, ValueError, KeyError) as error:
            raise CannotFetch(f"the process that fetches the state of the pinned block is away: {error}") from None
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                await connection.send(rlp.encode([bytes.fromhex(door["token"]), *question]))
                problem, answer = rlp.as_list(rlp.decode(await connection.receive(answer_bytes_max)), "answer", 2)
        except (ConnectionLost, TimeoutError) as error:
            raise CannotFetch(f"the process that fetches the state of the pinned block is gone: {error}") from None
        finally:
            await connection.close()
        if problem:
            raise CannotFetch(rlp.as_bytes(problem, "problem").decode("utf-8", "replace"))
        return rlp.as_bytes(answer, "answer")
