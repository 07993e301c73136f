"""eth: blocks and their receipts."""

from __future__ import annotations

import io
from collections.abc import Coroutine, Iterable
from functools import partial
from typing import Any, Final

import orjson

from evmesh.node.chain.contents import Contents
from evmesh.node.consensus.summary import summary_of
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import INLINE_TRANSACTIONS_MAX
from evmesh.node.rpc.errors import response_too_large
from evmesh.node.rpc.methods import Json, block_method, method
from evmesh.node.rpc.parameters import BlockId, BlockNumber, Tag
from evmesh.node.rpc.responses import EncodedList
from evmesh.node.types.access_lists import decode_access_list

_UNDECIDED: Final = dict.fromkeys(("hash", "nonce", "miner"))
"""Null in geth's pending block, which suites for development rely on. The schema of the execution-apis wants text."""


@method("eth_chainId")
def chain_id(api: Api) -> str:
    """The chain id (EIP-695)."""
    return to_quantity(api.backend.chain.chain_id)


@method("eth_blockNumber")
def block_number(api: Api) -> str:
    """The height of the head."""
    return to_quantity(api.backend.chain.head.number)


@method("eth_coinbase")
def coinbase(api: Api) -> str:
    """The fee recipient of the head block, or that of anvil_setCoinbase. All nodes return the same address."""
    return to_data(api.pending.settings.coinbase_or(api.backend.chain.head.coinbase))


@method("eth_syncing")
def syncing(api: Api) -> bool | Json:
    """False, or the progress of the sync."""
    facts = summary_of(api.backend.consensus).get("syncing")
    if not isinstance(facts, dict):
        return False
    return {
        "startingBlock": to_quantity(int(facts.get("from", 0))),
        "currentBlock": to_quantity(api.backend.chain.head.number),
        "highestBlock": to_quantity(int(facts.get("to", api.backend.chain.head.number))),
    }


@block_method("eth_getBlockByNumber", "eth_getBlockByHash")
def get_block(api: Api, block: BlockNumber, full: bool = False) -> Json | Coroutine[Any, Any, Json] | None:
    """A block; null if there is none. With ``evmesh up --dev`` the pending one has no hash yet."""
    found = api.blocks.contents(block)
    if found is None:
        return None
    encode = _undecided_block if block is Tag.PENDING and not api.backend.pending_hash else encoding.block
    if full and len(found.transactions) > INLINE_TRANSACTIONS_MAX:
        return api.lane.run(encode, found, True)
    return encode(found, full)


def _undecided_block(found: Contents, full: bool) -> Json:
    return encoding.block(found, full) | _UNDECIDED


@block_method("eth_getHeaderByNumber", "eth_getHeaderByHash")
def get_header(api: Api, block: BlockNumber) -> Json | None:
    """A header; null if there is none."""
    header = api.blocks.find(block)
    return None if header is None else encoding.header(header)


@block_method("eth_getBlockTransactionCountByNumber", "eth_getBlockTransactionCountByHash")
def transaction_count(api: Api, block: BlockNumber) -> str | None:
    """The number of transactions in a block."""
    found = api.blocks.contents(block)
    return None if found is None else to_quantity(len(found.transactions))


@method("eth_getBlockAccessList")
async def get_block_access_list(api: Api, block: BlockId) -> list[Json] | None:
    """The accounts and slots that a block accessed, and its changes by transaction (EIP-7928).

    Null for blocks of earlier forks.
    """
    header = api.blocks.find(block)
    found = None if header is None else api.backend.chain.access_list_of(header.hash)
    return None if found is None else await api.lane.run(_access_list, found)


def _access_list(encoded: bytes) -> list[Json]:
    return encoding.block_access_list(decode_access_list(encoded))


@block_method("eth_getUncleCountByBlockNumber", "eth_getUncleCountByBlockHash")
def uncle_count(api: Api, block: BlockNumber) -> str | None:
    """The number of uncles of a block (0 since the Merge)."""
    found = api.blocks.contents(block)
    return None if found is None else to_quantity(len(found.ommers))


@block_method("eth_getUncleByBlockNumberAndIndex", "eth_getUncleByBlockHashAndIndex")
def uncle(api: Api, block: BlockNumber, index: int) -> Json | None:
    """An uncle of a block; null if there is none."""
    found = api.blocks.contents(block)
    return None if found is None or index >= len(found.ommers) else encoding.uncle(found.ommers[index])


@method("eth_getBlockReceipts")
async def get_block_receipts(api: Api, block: BlockId) -> EncodedList | None:
    """All receipts of a block; null if there is no such block."""
    if block is Tag.PENDING:
        return EncodedList()
    header = api.blocks.find(block)
    as_text = partial(_as_text, api.backend.limits.response_bytes_max)
    return None if header is None else await api.blocks.from_receipts(header, as_text)


def _as_text(bytes_max: int, receipts: Iterable[Json]) -> EncodedList:
    """A list whose one item is the JSON text of all receipts. Raises RpcError as soon as that is too long."""
    text = io.BytesIO()  # not a list of texts: orjson reserves three times their size
    for receipt in receipts:
        text.writelines((b"," if text.tell() else b"", orjson.dumps(receipt)))
        if text.tell() > bytes_max:
            raise response_too_large()
    return EncodedList([text.getvalue()] if text.tell() else [])
