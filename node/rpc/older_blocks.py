"""Answers questions about blocks up to the pinned one with the other chain's own responses.

Only used on chains on top of another chain's state.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from inspect import iscoroutine
from typing import Any, Final

import orjson

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.pinned_facts import CannotFetch, PinnedFacts
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.eth_state import get_proof
from evmesh.node.rpc.log_criteria import LogCriteria
from evmesh.node.rpc.log_search import Answer
from evmesh.node.rpc.methods import Json, Method, awaited
from evmesh.node.rpc.parameters import BlockHash, BlockId, BlockNumber, StorageKey, Tag
from evmesh.node.rpc.trace import TraceFilter
from evmesh.node.state.pinned import NotHere
from evmesh.node.state.view import account_key
from evmesh.node.trie.trie import Trie

_BLOCK_FIRST: Final = (
    "eth_getBlockByNumber eth_getHeaderByNumber eth_getHeaderByHash eth_getBlockTransactionCountByNumber "
    "eth_getUncleCountByBlockNumber eth_getUncleCountByBlockHash eth_getTransactionByBlockNumberAndIndex "
    "eth_getRawTransactionByBlockNumberAndIndex eth_getRawTransactionByBlockHashAndIndex eth_getBlockReceipts "
    "debug_getRawHeader debug_getRawBlock debug_getRawReceipts debug_traceBlockByNumber debug_traceBlockByHash "
    "trace_block trace_replayBlockTransactions eth_getBlockAccessList debug_getRawBlockAccessList"
)
_BLOCK_SECOND: Final = (
    "eth_getBalance eth_getTransactionCount eth_getCode eth_getAccount eth_getAccountInfo eth_getStorageValues "
    "eth_call eth_estimateGas eth_createAccessList eth_simulateV1 eth_feeHistory debug_traceCall"
)
BLOCK_AT: Final[Mapping[str, int]] = {
    **dict.fromkeys(_BLOCK_FIRST.split(), 0),
    **dict.fromkeys(_BLOCK_SECOND.split(), 1),
    **dict.fromkeys(("eth_getStorageAt", "eth_getProof", "trace_call"), 2),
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
"""Methods that return null for an unknown hash."""
OF_TRANSACTION: Final = (
    "eth_getRawTransactionByHash",
    "debug_getRawTransaction",
    "debug_traceTransaction",
    "trace_transaction",
    "trace_replayTransaction",
)
"""Methods whose answer does not show whether the transaction comes after the pinned block."""


@frozen
class _WithWords(Method):
    """Also passes the original parameters to its function."""

    def bind(self, params: object) -> list[Any]:
        """The original parameters, then the decoded ones."""
        read = Method.bind(self, params)
        words = params if isinstance(params, list) else []
        return [[*map(_with_0x, words, read)], *read]


def _with_0x(word: Any, argument: Any) -> Any:
    """Add the 0x that a hash or an address lacks, because the other chain may need it."""
    value = argument.hash if isinstance(argument, BlockHash) else argument
    return f"0x{word}" if isinstance(value, bytes) and isinstance(word, str) and len(word) == 2 * len(value) else word


def _with_block(words: list[Any], at: int, block: BlockId) -> list[Any]:
    """The parameters with a block's number in the form that every node takes. Development networks take others, too."""
    if not isinstance(block, int) or words[at] == {"blockNumber": hex(block)}:
        return words
    return [*words[:at], hex(block), *words[at + 1 :]]


def _earliest_as_0(block: BlockNumber | None) -> BlockNumber | None:
    return 0 if block is Tag.EARLIEST else block


def _block_question(block_hash: Hash32) -> tuple[str, list[Any]]:
    return "eth_getBlockByHash", [to_data(block_hash), False]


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
        functions: dict[str, Callable[..., Any]] = {
            **dict.fromkeys(BLOCK_AT, self._of_block),
            **dict.fromkeys(BY_HASH, self._by_hash),
            **dict.fromkeys(OF_TRANSACTION, self._of_transaction),
            "eth_getProof": self._proof,
            "eth_getLogs": self._logs,
            "eth_getFilterLogs": self._filter_logs,
            "trace_filter": self._traces,
        }
        wrapped = {
            name: _WithWords(name, partial(function, methods[name]), methods[name].parameters)
            for name, function in functions.items()
        }
        return {**methods, **wrapped}

    def _of_block(self, method: Method, api: Api, words: list[Any], *arguments: Any) -> Any:
        at = BLOCK_AT[method.name]
        block = arguments[at]
        if block is Tag.EARLIEST or (isinstance(block, int) and block <= self._number):
            return self._pinned.answer(method.name, _with_block(words, at, block))
        own = partial(method.function, api, *arguments)
        if isinstance(block, BlockHash) and self._chain.header_by_hash(block.hash) is None:
            return self._theirs_if_known(_block_question(block.hash), method.name, words, own)
        return own()

    def _by_hash(self, method: Method, api: Api, words: list[Any], *arguments: Any) -> Any:
        value = method.function(api, *arguments)
        if not iscoroutine(value) and (value is not None or arguments[0] in api.backend.pool):
            return value
        return self._or_older(value, arguments[0] in api.backend.pool, method.name, words)

    def _of_transaction(self, method: Method, api: Api, words: list[Any], wanted: Hash32, *others: Any) -> Any:
        own = partial(method.function, api, wanted, *others)
        if wanted in api.backend.pool or self._chain.transaction_location(wanted) is not None:
            return own()
        return self._theirs_if_known(("eth_getTransactionByHash", [to_data(wanted)]), method.name, words, own)

    def _proof(self, method: Method, api: Api, words: list[Any], *arguments: Any) -> Any:
        return self._of_block(replace(method, function=partial(self._newer_proof, words)), api, words, *arguments)

    async def _newer_proof(
        self, words: list[Any], api: Api, address: Address, keys: tuple[StorageKey, ...], block: BlockId
    ) -> Any:
        """For an account that is as in the pinned block, the other chain's proof if it gives one."""
        ours = await get_proof(api, address, keys, block)
        _, view = api.blocks.committed(block)
        if Trie(view.root, self._chain.nodes_at(self._chain.head)).get(account_key(address)) is None:
            with suppress(CannotFetch):  # not all nodes can prove their state
                return await self._fetched("eth_getProof", [*words[:2], hex(self._number)])
        return ours

    def _logs(self, method: Method, api: Api, words: list[Any], criteria: LogCriteria) -> Any:
        name, own = "eth_getLogs", partial(api.log_search.find, criteria)
        if criteria.block_hash is not None and self._chain.header_by_hash(criteria.block_hash) is None:
            return self._theirs_if_known(_block_question(criteria.block_hash), name, words, own)
        first, last = _earliest_as_0(criteria.first), _earliest_as_0(criteria.last)
        if not isinstance(first, int) or first > self._number:
            return own()
        asked = words[0] if criteria.first is Tag.EARLIEST else {**words[0], "fromBlock": hex(first)}
        if isinstance(last, int) and last <= self._number:
            return self._pinned.answer(name, [{**asked, "toBlock": hex(last)}])
        older = self._pinned.answer(name, [{**asked, "toBlock": hex(self._number)}])
        return self._joined(older, api.log_search.find(replace(criteria, first=self._number + 1)))

    def _traces(self, method: Method, api: Api, words: list[Any], wanted: TraceFilter) -> Any:
        """Ask the other chain only if it has the whole range, because many servers lack trace_filter."""
        first, last = _earliest_as_0(wanted.first), _earliest_as_0(wanted.last)
        if isinstance(first, int) and isinstance(last, int) and last <= self._number:
            return self._pinned.answer(method.name, [{**words[0], "fromBlock": hex(first), "toBlock": hex(last)}])
        return method.function(api, wanted)

    def _filter_logs(self, method: Method, api: Api, words: list[Any], filter_id: str) -> Any:
        criteria = api.filters.criteria(filter_id)
        written: Json = {
            "address": [to_data(address) for address in criteria.wanted.addresses],
            "topics": [[to_data(topic) for topic in topics] or None for topics in criteria.wanted.topics],
            **({"fromBlock": "0x0"} if criteria.block_hash is None else {"blockHash": to_data(criteria.block_hash)}),
        }
        return self._logs(method, api, [written], criteria)

    async def _theirs_if_known(
        self, question: tuple[str, list[Any]], name: str, words: list[Any], own: Callable[[], Any]
    ) -> Any:
        """The other chain's answer if it has the block or transaction of ``question`` up to the pinned block."""
        with suppress(NotHere):  # an older --fork-cache folder may have this answer, but none for ``question``
            return self._pinned.answer(name, words)
        known = None
        with suppress(CannotFetch):
            known = await self._fetched(*question)
        if known is not None:
            return await self._fetched(name, words)
        return await awaited(own())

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
    async def _joined(older: list[Json], ours: Answer) -> list[Any]:
        return [*older, *map(orjson.Fragment, await awaited(ours))]
