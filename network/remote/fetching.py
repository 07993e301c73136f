"""Fetches facts about the pinned block, each once, and stores them before it reports success."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, Final, TypeVar

from evmesh.network.fork_source import Source
from evmesh.network.remote.answers import Facts, WrongAnswer, calls_for, check_proof, header_of, read_answers
from evmesh.network.remote.endpoint import Call, Endpoint, RemoteFailed
from evmesh.node.chain.pinned_facts import CALL_BYTES_MIN, encode_answer, stored_as
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.storage.shared_database import SharedDatabase, taking_turns

ADDRESS_BYTES: Final = 20
SLOT_FACT_BYTES: Final = 52
NUMBER_BYTES: Final = 8
HISTORY: Final = Address(from_data("0x0000f90827f1c53a10cb7a02335b175320002935", 20))
"""The contract with the hashes of the last blocks (EIP-2935), so the pinned state root also proves these."""
HISTORY_BLOCKS: Final = 8191

T = TypeVar("T")


class NotFetched(Exception):
    """No URL returned the facts. The text has the host of each URL, the method and the cause."""


class Fetching:
    """Fetches facts into ``facts``, which the nodes read, and into the cache that networks share."""

    def __init__(self, source: Source, facts: SharedDatabase) -> None:
        self._source = source
        self._facts = facts
        self._cache = Path(source.cache) if source.cache else None
        self._endpoints = [Endpoint(url, source) for url in source.urls]
        self._root = Hash32(bytes.fromhex(source.state_root[2:]))
        self._tag = hex(source.number)
        self._wanted: dict[bytes, asyncio.Task[str]] = {}
        """The task that fetches each fact."""

    async def close(self) -> None:
        """Stop all requests, and close the connections."""
        for task in self._wanted.values():
            task.cancel()
        for endpoint in self._endpoints:
            await endpoint.close()

    async def get(self, keys: Iterable[bytes]) -> None:
        """Return when the facts are stored. Raises NotFetched."""
        unknown = [key for key in keys if self._facts.get(stored_as(key)) is None]
        cached = self._from_cache(unknown)
        missing = [key for key in unknown if stored_as(key) not in cached]
        fresh = list(dict.fromkeys(key for key in missing if key not in self._wanted))
        if fresh:
            task = asyncio.create_task(self._fetch(fresh))
            task.add_done_callback(lambda _: self._forget(fresh))
            self._wanted.update(dict.fromkeys(fresh, task))
        for task in dict.fromkeys(self._wanted[key] for key in missing):
            await asyncio.wait([task])  # a caller that is cancelled must not cancel it, because others may wait
            problem = "the request was cancelled" if task.cancelled() else task.result()
            if problem:
                raise NotFetched(problem)

    def _forget(self, keys: Sequence[bytes]) -> None:
        for key in keys:
            del self._wanted[key]

    async def read(self, keys: Sequence[bytes]) -> Facts:
        """The facts as they are stored; for an account also its code. Raises NotFetched."""
        await self.get(keys)
        return _stored(self._facts, keys)

    def _from_cache(self, keys: Sequence[bytes]) -> Facts:
        """Copy the cached facts for these keys to this network's database, and return them."""
        if self._cache is None or not keys:
            return {}
        with taking_turns(self._cache) as cache:
            facts = _stored(cache, keys)
        if facts:
            self._facts.add(facts)
        return facts

    async def _fetch(self, keys: Sequence[bytes]) -> str:
        """Fetch and store the facts. Returns why that failed, or an empty text."""
        # a proof shows by itself that it is about the pinned block
        checks = not self._source.proven or any(len(key) not in (ADDRESS_BYTES, SLOT_FACT_BYTES) for key in keys)
        try:
            facts = await self._from_somebody(lambda endpoint: self._from(endpoint, keys), checks)
            if self._cache is not None:
                with taking_turns(self._cache) as cache:
                    cache.add(facts)
            self._facts.add(facts)
        except Exception as error:
            return str(error) or type(error).__name__
        return ""

    async def ask(self, calls: Sequence[Call]) -> list[Any]:
        """The results of these calls, which are not stored. Raises NotFetched."""
        return await self._from_somebody(lambda endpoint: endpoint.ask(calls))

    async def _from_somebody(self, question: Callable[[Endpoint], Awaitable[T]], checks: bool = True) -> T:
        """The answer of the first URL that gives one. ``checks``: whether it must first show that it has the block."""
        problems = []
        for endpoint in list(self._endpoints):
            try:
                if checks:
                    await self._check(endpoint)
                try:
                    return await question(endpoint)
                except WrongAnswer:
                    await self._check(endpoint)  # another chain is a better explanation
                    raise
            except RemoteFailed as failed:
                problems.append(str(failed))
            except WrongAnswer as wrong:
                problems.append(f"{endpoint.place}: {wrong}")
        if not self._endpoints:
            problems.append("this network has no URL to ask: start it with --fork-url")
        raise NotFetched("; ".join(problems))

    async def _check(self, endpoint: Endpoint) -> None:
        """Check that the URL has the pinned block of the same chain. Raises WrongAnswer, RemoteFailed."""
        if endpoint.checked:
            return
        source = self._source
        chain_id, block = await endpoint.ask([("eth_chainId", []), ("eth_getBlockByNumber", [self._tag, False])])
        if not isinstance(chain_id, str) or int(chain_id, 16) != source.chain_id:
            raise WrongAnswer(f"eth_chainId: it serves chain {chain_id}, not {source.chain_id}")
        if not isinstance(block, dict) or block.get("hash") != source.block_hash:
            advice = "; if that chain has started again, use --no-fork-cache" if source.cache else ""
            raise WrongAnswer(f"eth_getBlockByNumber: its block {source.number} is not {source.block_hash}{advice}")
        endpoint.checked = True

    async def _from(self, endpoint: Endpoint, keys: Sequence[bytes]) -> Facts:
        accounts: dict[Address, list[int]] = {Address(key): [] for key in keys if len(key) == ADDRESS_BYTES}
        slots: dict[Address, list[int]] = {}
        for key in keys:
            if len(key) == SLOT_FACT_BYTES:
                slots.setdefault(Address(key[:20]), []).append(int.from_bytes(key[20:], "big"))
        numbers = [key for key in keys if len(key) == NUMBER_BYTES]
        calls = [key for key in keys if len(key) >= CALL_BYTES_MIN]
        proven = self._source.proven
        for number in (*(int.from_bytes(key, "big") for key in numbers), *map(_block_in, calls)):
            if proven and self._source.number - HISTORY_BLOCKS <= number < self._source.number:
                slots.setdefault(HISTORY, []).append(number % HISTORY_BLOCKS)
        of_accounts, of_slots = calls_for(accounts, self._tag, proven), calls_for(slots, self._tag, proven)
        blocks = [("eth_getBlockByNumber", [hex(int.from_bytes(key, "big")), False]) for key in numbers]
        blocks += [(method, parameters) for method, parameters in map(json.loads, calls)]
        results = await endpoint.ask([*of_accounts, *of_slots, *blocks])
        first, last = len(of_accounts), len(of_accounts) + len(of_slots)
        facts = read_answers(accounts, results[:first], self._root, proven)
        facts |= read_answers(slots, results[first:last], self._root, proven)
        for key, answer in zip(calls, results[last + len(numbers) :], strict=True):
            method, parameters = json.loads(key)
            if method == "eth_getProof" and parameters[2] == self._tag:
                check_proof(parameters, answer, self._root)
            if _block_in(key) >= 0 and isinstance(answer, dict):
                self._check_ancestor(_block_in(key), answer, facts)
            facts[stored_as(key)] = encode_answer(self._up_to_pin(answer))
        for key, block in zip(numbers, results[last : last + len(numbers)], strict=True):
            facts[key] = self._check_ancestor(int.from_bytes(key, "big"), block, facts)
        return facts

    def _check_ancestor(self, number: int, block: Any, facts: Facts) -> Hash32:
        """The block's hash. Raises WrongAnswer if it is not that of an ancestor of the pinned block."""
        found = header_of(block).hash
        history = facts.get(HISTORY + (number % HISTORY_BLOCKS).to_bytes(32, "big"), b"").rjust(32, b"\0")
        known = from_data(self._source.block_hash) if number == self._source.number else history
        if any(known) and found != known:
            raise WrongAnswer(f"eth_getBlockByNumber: its block {number} is no ancestor of the pinned block")
        return found

    def _up_to_pin(self, answer: Any) -> Any:
        """Null for a block or transaction after the pinned block, because this chain does not have it."""
        if isinstance(answer, dict):
            number = answer.get("number" if "transactions" in answer else "blockNumber", "0x0")
            if number is None or (isinstance(number, str) and int(number, 16) > self._source.number):
                return None
        return answer


def _stored(database: SharedDatabase, keys: Sequence[bytes]) -> Facts:
    """The stored facts for these keys; for an account also its code."""
    facts: Facts = {}
    for key in map(stored_as, keys):
        value = database.get(key)
        if value is None:
            continue
        facts[key] = value
        if len(key) == ADDRESS_BYTES and value:
            code_hash = value[-32:]  # the last item of an account
            code = database.get(code_hash)
            if code is not None:
                facts[code_hash] = code
    return facts


def _block_in(call: bytes) -> int:
    """The number of the block that a call asks for; -1 for other calls."""
    method, parameters = json.loads(call)
    number = parameters[0] if method == "eth_getBlockByNumber" else ""
    return int(number, 16) if number.startswith("0x") else -1
