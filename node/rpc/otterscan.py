"""ots: the methods that the block explorer Otterscan needs (level 8 of its API)."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable
from functools import partial
from typing import Annotated, Final, TypeVar

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.contents import Contents
from evmesh.node.evm.addresses import create_address
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import can_replay
from evmesh.node.rpc.debug import find_transaction, trace_deadline, traced_transaction
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.methods import Json, block_method, method
from evmesh.node.rpc.parameters import Amount, BlockId, Tag, amount_or_tag
from evmesh.node.rpc.trace import CALL_TREE, depth_first, sender_and_receiver, trace_block
from evmesh.node.state.account import EMPTY_ACCOUNT
from evmesh.node.state.view import StateView
from evmesh.node.types.transactions import Transaction

T = TypeVar("T")

API_LEVEL: Final = 8
PAGE_MAX: Final = 100
BLOCKS_SEARCHED_MAX: Final = 10_000
_SKIPPED_MAX: Final = 10_000
_OPERATIONS: Final = {"CALL": 0, "SELFDESTRUCT": 1, "CREATE": 2, "CREATE2": 3}


@method("ots_getApiLevel")
def get_api_level(api: Api) -> int:
    """The level of Otterscan's API that this node supports."""
    return API_LEVEL


@method("ots_hasCode")
def has_code(api: Api, address: Address, block: BlockId = Tag.LATEST) -> bool:
    """Whether the account is a contract."""
    _, view = api.blocks.state(block)
    return _is_contract(address, view)


def _is_contract(address: Address, view: StateView) -> bool:
    account = view.account(address)
    return account is not None and bool(view.code(account.code_hash))


async def _from_calls(api: Api, transaction_hash: Hash32, shape: Callable[[Json], T]) -> T:
    return await traced_transaction(api, *find_transaction(api, transaction_hash), CALL_TREE, shape)


@method("ots_traceTransaction")
async def trace_transaction(api: Api, transaction_hash: Hash32) -> list[Json]:
    """All calls of a mined transaction in order, each with its depth."""
    return await _from_calls(api, transaction_hash, _with_depths)


def _with_depths(tree: Json) -> list[Json]:
    return [
        {
            "type": call["type"],
            "depth": len(path),
            "from": call["from"],
            "to": call["to"],
            "value": call.get("value"),
            "input": call["input"],
            "output": call.get("output", "0x"),
        }
        for call, path in depth_first(tree)
    ]


@method("ots_getInternalOperations")
async def get_internal_operations(api: Api, transaction_hash: Hash32) -> list[Json]:
    """Transfers of ether, new contracts and self-destructions inside a mined transaction."""
    return await _from_calls(api, transaction_hash, _internal_operations)


def _internal_operations(tree: Json) -> list[Json]:
    return [
        {
            "type": _OPERATIONS[call["type"]],
            "from": call["from"],
            "to": call["to"],
            "value": call.get("value", "0x0"),
        }
        for call, path in depth_first(tree)
        if path and call["type"] in _OPERATIONS and (call["type"] != "CALL" or call.get("value", "0x0") != "0x0")
    ]


@method("ots_getTransactionError")
async def get_transaction_error(api: Api, transaction_hash: Hash32) -> str:
    """The data that a reverted transaction returned; "0x" if it succeeded."""
    return await _from_calls(api, transaction_hash, _error_data)


def _error_data(tree: Json) -> str:
    return str(tree.get("output", "0x")) if tree.get("error") else "0x"


# --- blocks -------------------------------------------------------------------------------------


def _described(block: Contents) -> Json:
    answer = encoding.block(block, False)
    del answer["transactions"]
    return answer | {"transactionCount": len(block.transactions)}


@block_method("ots_getBlockDetails", "ots_getBlockDetailsByHash")
async def get_block_details(api: Api, block: Annotated[Tag | int, amount_or_tag] = Tag.LATEST) -> Json:
    """A block without its transactions, but with their total fees."""
    found = api.blocks.mined(block)
    fees = await api.blocks.from_receipts(found.header, _total_fees) or 0
    return {
        "block": _described(Contents(found)),
        "issuance": {"blockReward": "0x0", "uncleReward": "0x0", "issuance": "0x0"},
        "totalFees": to_quantity(fees),
    }


def _total_fees(receipts: Iterable[Json]) -> int:
    return sum(int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16) for receipt in receipts)


@method("ots_getBlockTransactions")
async def get_block_transactions(api: Api, number: Amount, page: Amount, size: Amount) -> Json:
    """One page of a block's transactions with their receipts; page 0 has the last ones."""
    if not 0 < size <= PAGE_MAX:
        raise invalid_params(f"invalid argument 2: 1 to {PAGE_MAX} transactions a page")
    block = Contents(api.blocks.mined(number))
    end = max(0, len(block.transactions) - page * size)
    chosen = range(max(0, end - size), end)
    full = _described(block) | {"transactions": [encoding.mined_transaction(block, index) for index in chosen]}
    return {"fullblock": full, "receipts": await api.blocks.receipts(block.header, chosen) or []}


# --- accounts -----------------------------------------------------------------------------------


async def _search(api: Api, account: Address, numbers: range, size: int, newest_first: bool) -> Json:
    """Search whole blocks until there are ``size`` transactions of the account. Raises RpcError.

    BLOCKS_SEARCHED_MAX does not count the empty blocks that are skipped, because anvil_mine makes very many of them.
    """
    if not 0 < size <= PAGE_MAX:
        raise invalid_params(f"invalid argument 2: 1 to {PAGE_MAX} transactions a page")
    found: list[tuple[Json, Json]] = []
    searched, deadline = 0, trace_deadline(api)
    while numbers := await api.trace_lane.run(_skip_empty_blocks, api.backend.chain, numbers):
        if len(found) >= size or searched >= BLOCKS_SEARCHED_MAX or deadline.passed():
            break
        found += await _transactions_of(api, account, numbers[0])
        numbers, searched = numbers[1:], searched + 1
    if numbers and not found:  # clients ask for the next page by the last transaction, so a page cannot be empty
        again = numbers.start - numbers.step
        raise refused(f"the search found nothing and stopped at its limit; continue with block number {again}")
    if not newest_first:
        found.sort(
            key=lambda pair: (int(pair[0]["blockNumber"], 16), int(pair[0]["transactionIndex"], 16)), reverse=True
        )
    return {"txs": [pair[0] for pair in found], "receipts": [pair[1] for pair in found], "complete": not numbers}


def _skip_empty_blocks(chain: Chain, numbers: range) -> range:
    """Remove the empty blocks at the start of the range: at most _SKIPPED_MAX, so that other traces get a turn."""
    for index, header in enumerate(map(chain.header_by_number, numbers[:_SKIPPED_MAX])):
        if header is not None and header.gas_used:
            return numbers[index:]
    return numbers[_SKIPPED_MAX:]


async def _transactions_of(api: Api, account: Address, number: int) -> list[tuple[Json, Json]]:
    """A block's transactions that involve the account, with their receipts, the last one first."""
    chosen = sorted(await _involving(api, account, number), reverse=True)
    if not chosen:
        return []
    block = Contents(api.blocks.mined(number))
    receipts, time = await api.blocks.receipts(block.header, chosen), to_quantity(block.header.timestamp)
    return [
        (encoding.mined_transaction(block, index), receipt | {"timestamp": time})
        for index, receipt in zip(chosen, receipts or (), strict=False)
    ]


async def _involving(api: Api, account: Address, number: int) -> Iterable[int]:
    """The indexes of a block's transactions that involve the account. Inner calls count if the block can be traced."""

    def by_sender_and_receiver() -> list[int]:
        block = api.backend.chain.block_by_number(number)
        transactions = block.transactions if block else ()
        return [index for index, tx in enumerate(transactions) if account in (tx.sender, _receiver(tx))]

    if not can_replay(api.backend.chain, number):
        return await api.trace_lane.run(by_sender_and_receiver)
    text, traces = to_data(account), await trace_block(api, number) or []
    return {trace["transactionPosition"]: None for trace in traces if text in sender_and_receiver(trace)}


def _receiver(tx: Transaction) -> Address:
    return tx.to or create_address(tx.sender, tx.nonce)


def _lowest_searched(api: Api) -> int:
    """The lowest block that can have transactions. A genesis block has none, but the first block of a dump can."""
    first = api.blocks.header_of_tag(Tag.EARLIEST)
    return first.number if first.gas_used else first.number + 1


@method("ots_searchTransactionsBefore")
async def search_before(api: Api, account: Address, number: Amount, size: Amount) -> Json:
    """Transactions that involve an account, backwards from the block before ``number``; 0: from the head."""
    head = api.backend.chain.head.number
    start = min(number - 1, head) if number else head
    result = await _search(api, account, range(start, _lowest_searched(api) - 1, -1), size, newest_first=True)
    complete = result.pop("complete")
    return result | {"firstPage": start >= head, "lastPage": complete}


@method("ots_searchTransactionsAfter")
async def search_after(api: Api, account: Address, number: Amount, size: Amount) -> Json:
    """Transactions that involve an account, forwards from the block after ``number``, newest first."""
    numbers = range(max(number + 1, _lowest_searched(api)), api.backend.chain.head.number + 1)
    result = await _search(api, account, numbers, size, newest_first=False)
    complete = result.pop("complete")
    return result | {"firstPage": complete, "lastPage": not number}


@method("ots_getTransactionBySenderAndNonce")
async def get_transaction_by_sender_and_nonce(api: Api, sender: Address, nonce: Amount) -> str | None:
    """The hash of the mined transaction with this nonce; null if there is none."""
    number = _first_state(api, lambda view: (view.account(sender) or EMPTY_ACCOUNT).nonce > nonce)
    if number is None:
        return None
    found = await _search_back(api, number, lambda tx: tx.nonce == nonce and tx.sender == sender)
    return None if found is None else to_data(found.hash)


@method("ots_getContractCreator")
async def get_contract_creator(api: Api, address: Address) -> Json | None:
    """The transaction that created a contract, and its sender; null if there is none."""
    number = _first_state(api, partial(_is_contract, address))
    if number is None:
        return None
    if not can_replay(api.backend.chain, number):
        found = await _search_back(api, number, lambda tx: tx.to is None and _receiver(tx) == address)
        return None if found is None else {"hash": to_data(found.hash), "creator": to_data(found.sender)}
    for trace in reversed(await trace_block(api, number) or []):  # earlier creations at this address were reverted
        if trace["type"] == "create" and (trace.get("result") or {}).get("address") == to_data(address):
            return {"hash": trace["transactionHash"], "creator": trace["action"]["from"]}
    return None


def _first_state(api: Api, holds: Callable[[StateView], bool]) -> int | None:
    """The number of the first block whose state is here and meets the condition. None if the head's does not."""
    chain = api.backend.chain

    def holds_after(number: int) -> bool:
        header = chain.header_by_number(number)
        return header is not None and chain.has_state(header) and holds(chain.view_at(header))

    low, high = chain.state_from, chain.head.number
    return low + bisect_left(range(low, high), True, key=holds_after) if holds_after(high) else None


async def _search_back(api: Api, number: int, is_wanted: Callable[[Transaction], bool]) -> Transaction | None:
    """Find the transaction that changed the state at block ``number``. Raises RpcError.

    If the node lacks the state before that block, the change may be older, so it searches earlier blocks, too.
    """
    chain = api.backend.chain
    lowest = number if can_replay(chain, number) else max(chain.first_number, chain.blocks_from)
    numbers = range(number, lowest - 1, -1)
    searched, deadline = numbers[:BLOCKS_SEARCHED_MAX], trace_deadline(api)

    def search() -> Transaction | None:
        for header in map(chain.header_by_number, searched):
            deadline.check()
            block = chain.block_by_hash(header.hash) if header is not None and header.gas_used else None
            for tx in filter(is_wanted, block.transactions if block else ()):
                return tx
        return None

    found = await api.trace_lane.run(search)
    if found is None and searched != numbers:
        raise refused(
            f"the transaction is not in blocks {searched[-1]} to {number}, and this node has no states to search "
            "earlier ones"
        )
    return found
