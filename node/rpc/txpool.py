"""txpool: the transactions in this node's pool."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from evmesh.node.primitives.hexadecimal import to_quantity
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.methods import Json, method
from evmesh.node.txpool.pool import PoolContent
from evmesh.node.types.transactions import Transaction

ByNonce = Mapping[int, Transaction]


def _by_nonce(transactions: ByNonce, encode: Callable[[Transaction], Any]) -> Json:
    return {str(nonce): encode(tx) for nonce, tx in sorted(transactions.items())}


def _by_sender(senders: Mapping[Address, ByNonce], encode: Callable[[Transaction], Any]) -> Json:
    """Transactions by sender and nonce. The addresses have checksums, as in geth."""
    return {encoding.checksum_address(sender): _by_nonce(senders[sender], encode) for sender in sorted(senders)}


def _by_status(found: PoolContent, encode: Callable[[Transaction], Any]) -> Json:
    return {"pending": _by_sender(found.pending, encode), "queued": _by_sender(found.queued, encode)}


def _summary(tx: Transaction) -> str:
    """A transaction in one line of text."""
    target = "contract creation" if tx.to is None else "0x" + tx.to.hex()
    return f"{target}: {tx.value} wei + {tx.gas_limit} gas × {tx.max_fee_per_gas} wei"


@method("txpool_status")
def status(api: Api) -> Json:
    """The number of executable (``pending``) and of other (``queued``) transactions."""
    pending, queued = api.backend.pool.status()
    return {"pending": to_quantity(pending), "queued": to_quantity(queued)}


@method("txpool_content")
async def content(api: Api) -> Json:
    """All transactions by sender and nonce."""
    return await api.lane.run(_by_status, api.backend.pool.content(), encoding.pending_transaction)


@method("txpool_contentFrom")
def content_from(api: Api, address: Address) -> Json:
    """The transactions of a sender by nonce."""
    found = api.backend.pool.content()
    return {
        "pending": _by_nonce(found.pending.get(address, {}), encoding.pending_transaction),
        "queued": _by_nonce(found.queued.get(address, {}), encoding.pending_transaction),
    }


@method("txpool_inspect")
async def inspect(api: Api) -> Json:
    """All transactions by sender and nonce, each as a line of text."""
    return await api.lane.run(_by_status, api.backend.pool.content(), _summary)
