"""eth: sending and reading transactions."""

from __future__ import annotations

from collections.abc import Coroutine
from inspect import iscoroutine
from typing import Any, Final

from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dev_shown import after_sending, show_when_included
from evmesh.node.rpc.errors import RpcError, refused
from evmesh.node.rpc.methods import Json, block_method, method
from evmesh.node.rpc.parameters import BlockNumber
from evmesh.node.txpool.rejection import PoolRejected
from evmesh.node.types import transactions
from evmesh.node.types.blobs import InvalidSidecar, Sidecar, decode_wrapped
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason, oversized_message
from evmesh.node.types.transactions import BLOB, Transaction

TRANSACTION_BYTES_MAX: Final = 5 * 512 * 1024
"""The limit for transactions that do not go to the pool. As hex, one of this size fills an HTTP body."""
_BLOB_PREFIX: Final = bytes((BLOB,))


def decode_transaction(raw: bytes, bytes_max: int = TRANSACTION_BYTES_MAX) -> tuple[Transaction, Sidecar | None]:
    """Decode a signed transaction; one of type 3 comes with its blobs (EIP-4844). Raises RpcError.

    ``bytes_max``: of the transaction without its blobs. A larger one is not decoded.
    """
    try:
        inner, sidecar = decode_wrapped(raw) if raw[:1] == _BLOB_PREFIX else (raw, None)
        if len(inner) > bytes_max:
            raise refused(oversized_message(len(inner), bytes_max))
        return transactions.decode(inner), sidecar
    except InvalidSidecar as error:
        raise refused(str(error)) from error
    except InvalidTransaction as error:
        raise refused(_decoding_message(error)) from error


def _decoding_message(error: InvalidTransaction) -> str:
    if error.reason is TransactionReason.TYPE_NOT_SUPPORTED:
        return "transaction type not supported"
    if error.reason is TransactionReason.INVALID_SIGNATURE_VRS:
        return "invalid transaction v, r, s values"
    problem = error.facts.get("problem")
    return f"rlp: {problem}" if problem else f"rlp: {error}"


@method("eth_sendRawTransaction")
def send_raw_transaction(api: Api, raw: bytes) -> str | Coroutine[Any, Any, str]:
    """Add a signed transaction to this node's pool, which gossips it. Returns the hash."""
    if raw[:1] == _BLOB_PREFIX or api.dev.mines_at_once():
        return send_encoded(api, raw)
    if api.backend.chain.work.holds_back(1):
        return _add_after_block(api, raw)
    return _add_now(api, raw)  # without a task, because there is nothing to wait for


async def _add_after_block(api: Api, raw: bytes) -> str:
    await api.backend.chain.work.wait()
    return _add_now(api, raw)


def _add_now(api: Api, raw: bytes) -> str:
    tx, _ = decode_transaction(raw, api.backend.pool.transaction_bytes_max)
    transaction_hash = _add(api, tx, None)
    show_when_included(api, tx)
    return transaction_hash


async def send_encoded(api: Api, raw: bytes) -> str:
    """The same, with a check of the blobs. Waits for the block, if one comes at once."""
    if api.backend.chain.work.holds_back(1):
        await api.backend.chain.work.wait()
    tx, sidecar = decode_transaction(raw, api.backend.pool.transaction_bytes_max)
    if tx.hash not in api.backend.pool:
        await check_proofs(api, sidecar)
    return await send_checked(api, tx, sidecar)


async def check_proofs(api: Api, sidecar: Sidecar | None) -> None:
    """Check the blobs, if there are any, in a worker thread. Raises RpcError."""
    if sidecar is not None and not await api.backend.runtime.workers.run(sidecar.holds):
        raise refused("invalid blob: its proofs do not hold")


async def send_checked(api: Api, tx: Transaction, sidecar: Sidecar | None) -> str:
    """Add a transaction to the pool, after ``check_proofs``. Waits for the block, if one comes at once."""
    transaction_hash = _add(api, tx, sidecar)
    await after_sending(api, tx)
    return transaction_hash


def _add(api: Api, tx: Transaction, sidecar: Sidecar | None) -> str:
    try:
        api.backend.pool.add(tx, local=True, sidecar=sidecar)
    except PoolRejected as error:
        raise refused(error.message) from error
    return to_data(tx.hash)


SYNC_TIMEOUT_MS: Final = 20_000
SYNC_TIMEOUT_MS_MAX: Final = 25_000
"""Less than the time limit of a request, so that the error can contain the hash."""
NOT_YET_INCLUDED: Final = 4
"""EIP-7966: the transaction is in the pool, but no block has included it in time."""


@method("eth_sendRawTransactionSync")
async def send_raw_transaction_sync(api: Api, raw: bytes, timeout_ms: int | None = None) -> Json:
    """Add a transaction to the pool and return its receipt (EIP-7966). After a timeout the error's data is the hash."""
    return await receipt_when_mined(api, await send_encoded(api, raw), timeout_ms)


async def receipt_when_mined(api: Api, transaction_hash: str, timeout_ms: int | None = None) -> Json:
    """Wait for the receipt of a transaction in the pool."""
    wait_ms = min(timeout_ms or SYNC_TIMEOUT_MS, SYNC_TIMEOUT_MS_MAX)
    key = Hash32(bytes.fromhex(transaction_hash[2:]))
    if not await api.dev.wait_for(lambda: api.backend.chain.transaction_location(key) is not None, wait_ms):
        problem = f"the transaction was added to the transaction pool but wasn't processed in {wait_ms}ms"
        raise RpcError(NOT_YET_INCLUDED, problem, transaction_hash)
    receipt = get_transaction_receipt(api, key)
    found = await receipt if iscoroutine(receipt) else receipt
    assert isinstance(found, dict), "a block has the transaction"
    return found


@method("eth_getTransactionByHash")
def get_transaction_by_hash(api: Api, transaction_hash: Hash32) -> Json | None:
    """A transaction, mined or in the pool; null if it is unknown."""
    mined = api.blocks.transaction(transaction_hash)
    if mined is not None:
        return encoding.mined_transaction(*mined)
    waiting = api.backend.pool.get(transaction_hash)
    return None if waiting is None else encoding.pending_transaction(waiting)


@method("eth_getRawTransactionByHash")
def get_raw_transaction_by_hash(api: Api, transaction_hash: Hash32) -> str | None:
    """An encoded transaction, mined or in the pool; null if it is unknown."""
    mined = api.blocks.transaction(transaction_hash)
    found = mined[0].transactions[mined[1]] if mined is not None else api.backend.pool.get(transaction_hash)
    return None if found is None else to_data(found.encode())


@block_method("eth_getTransactionByBlockNumberAndIndex", "eth_getTransactionByBlockHashAndIndex")
def get_transaction_at(api: Api, block: BlockNumber, index: int) -> Json | None:
    """A transaction by its index in a block; null if there is none."""
    found = api.blocks.transaction_at(block, index)
    return None if found is None else encoding.mined_transaction(found, index)


@block_method("eth_getRawTransactionByBlockNumberAndIndex", "eth_getRawTransactionByBlockHashAndIndex")
def get_raw_transaction_at(api: Api, block: BlockNumber, index: int) -> str | None:
    """An encoded transaction by its index in a block; null if there is none."""
    found = api.blocks.transaction_at(block, index)
    return None if found is None else to_data(found.transactions[index].encode())


@method("eth_getTransactionReceipt")
def get_transaction_receipt(api: Api, transaction_hash: Hash32) -> Json | Coroutine[Any, Any, Json | None] | None:
    """The receipt of a mined transaction; null if it is in the pool or unknown."""
    location = api.backend.chain.transaction_location(transaction_hash)
    header = None if location is None else api.backend.chain.header_by_hash(location[0])
    return None if location is None or header is None else api.blocks.receipt(header, location[1])
