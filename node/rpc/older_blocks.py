"""Answers questions about blocks up to the pinned one with the other chain's own responses.

Only used on chains on top of another chain's state.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from dataclasses import replace
from inspect import iscoroutine
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.pinned_facts import CannotFetch, PinnedFacts
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.eth_state import get_proof
from evmesh.node.rpc.log_criteria import LogCriteria
from evmesh.node.rpc.methods import Json, Method
from evmesh.node.rpc.parameters import BlockId, StorageKey, Tag
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import account_key
from evmesh.node.trie.trie import Trie

BLOCK_AT: Final[Mapping[str, int]] = {
    "eth_getBlockByNumber": 0,
    "eth_getBlockTransactionCountByNumber": 0,
    "eth_getUncleCountByBlockNumber": 0,
    "eth_getTransactionByBlockNumberAndIndex": 0,
    "eth_getBlockReceipts": 0,
    "eth_getBalance": 1,
    "eth_getTransactionCount": 1,
    "eth_getCode": 1,
    "eth_getStorageAt": 2,
    "eth_getProof": 2,
    "eth_call": 1,
    "eth_estimateGas": 1,
    "eth_createAccessList": 1,
}
"""The index of the parameter with the block."""
HASH_SECONDS: Final = 1.0
"""The time to wait for the other chain. It is short, because most unknown hashes are new transactions of this chain. A
later response is stored for the next call."""
BY_HASH: Final = (
    "eth_getBlockByHash",
    "eth_getBlockTransactionCountByHash",
    "eth_getTransactionByHash",
    "eth_getTransactionReceipt",
    "eth_getTransactionByBlockHashAndIndex",
)


@frozen
class _WithWords(Method):
    """Also passes the original parameters to its function."""

    def bind(self, params: object) -> list[Any]:
        """The original parameters, then the decoded ones."""
        read = Method.bind(self, params)
        return [params or [], *read]


def _with_block(words: list[Any], at: int, block: BlockId) -> list[Any]:
    """The parameters with a block's number in the form that every node takes. Development networks take others, too."""
    if not isinstance(block, int) or words[at] == {"blockNumber": hex(block)}:
        return words
    return [*words[:at], hex(block), *words[at + 1 :]]


class OlderBlocks:
    """Wraps the methods of a chain on top of another chain's state."""

    def __init__(self, chain: Chain) -> None:
        self._chain = chain

    @property
    def _pinned(self) -> PinnedFacts:
        return self._pin[0]

    @property
    def _number(self) -> int:
        return self._pin[1]

    @property
    def _pin(self) -> tuple[PinnedFacts, int]:
        """The pinned block. Users can start again from another one."""
        pin = self._chain.pin
        assert pin is not None, "only used on a pinned block's state"
        return pin

    def over(self, methods: Mapping[str, Method]) -> dict[str, Method]:
        """The same methods; those that may be about older blocks ask the other chain for these."""
        found = dict(methods)
        for name in (*BLOCK_AT, *BY_HASH, "eth_getLogs"):
            method = methods[name]
            found[name] = _WithWords(name, self._wrapped(method), method.parameters)
        return found

    def _wrapped(self, method: Method) -> Any:
        name = method.name

        def by_number(api: Api, words: list[Any], *arguments: Any) -> Any:
            at = BLOCK_AT[name]
            if self._is_older(arguments[at]):
                return self._pinned.answer(name, _with_block(words, at, arguments[at]))
            return method.function(api, *arguments)

        async def proof(
            api: Api, words: list[Any], address: Address, keys: tuple[StorageKey, ...], block: BlockId = Tag.LATEST
        ) -> Any:
            if self._is_older(block):
                return await self._fetched(name, _with_block(words, 2, block))
            ours = await get_proof(api, address, keys, block)
            _, view = api.blocks.committed(block)
            if Trie(view.root, api.backend.chain.nodes_at(api.backend.chain.head)).get(account_key(address)) is None:
                with suppress(CannotFetch):  # not all nodes can prove their state
                    return await self._fetched(name, [*words[:2], hex(self._number)])
            return ours

        def by_hash(api: Api, words: list[Any], *arguments: Any) -> Any:
            value = method.function(api, *arguments)
            if not iscoroutine(value) and (value is not None or arguments[0] in api.backend.pool):
                return value
            return self._or_older(value, arguments[0] in api.backend.pool, name, words)

        def logs(api: Api, words: list[Any], criteria: LogCriteria) -> Any:
            first = 0 if criteria.first is Tag.EARLIEST else criteria.first
            if criteria.block_hash is not None and api.backend.chain.header_by_hash(criteria.block_hash) is None:
                return self._pinned.answer(name, words)
            if not isinstance(first, int) or first > self._number:
                return method.function(api, criteria)
            asked = words[0] if criteria.first is Tag.EARLIEST else {**words[0], "fromBlock": hex(first)}
            if isinstance(criteria.last, int) and criteria.last <= self._number:
                return self._pinned.answer(name, [{**asked, "toBlock": hex(criteria.last)}])
            older = self._pinned.answer(name, [{**asked, "toBlock": hex(self._number)}])
            return self._joined(older, method.function(api, replace(criteria, first=self._number + 1)))

        if name == "eth_getProof":
            return proof
        return logs if name == "eth_getLogs" else by_hash if name in BY_HASH else by_number

    def _is_older(self, block: BlockId) -> bool:
        return block is Tag.EARLIEST or (isinstance(block, int) and block <= self._number)

    async def _or_older(self, value: Any, waits: bool, name: str, words: list[Any]) -> Any:
        """Our own answer; else the other chain's, where it can be had."""
        if iscoroutine(value):
            value = await value
        if value is not None or waits:
            return value
        try:
            async with asyncio.timeout(HASH_SECONDS):
                return await self._fetched(name, words)
        except (CannotFetch, TimeoutError):
            return None  # as for any hash that nobody knows

    async def _fetched(self, name: str, words: list[Any]) -> Any:
        """The other chain's response. Raises CannotFetch."""
        try:
            return self._pinned.answer(name, words)
        except NotHere as missing:
            await self._pinned.fetch(missing)
            return self._pinned.answer(name, words)

    @staticmethod
    async def _joined(older: list[Json], ours: Awaitable[list[Json]]) -> list[Json]:
        return [*older, *await ours]
