"""eth_fillTransaction: fills in the nonce, gas limit and fees of a transaction."""

from __future__ import annotations

from dataclasses import replace

from evmesh.node.execution.calls import CallRequest
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.eth_calls import brief_estimate, check_chain, long_estimate
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import Tag
from evmesh.node.rpc.transaction_request import TransactionArgument
from evmesh.node.types.transactions import ACCESS_LIST, FEE_MARKET, LEGACY, Transaction


async def gas_on_pending(api: Api, request: CallRequest) -> int:
    """The gas limit that the transaction needs on the pending block. Raises RpcError."""
    outdated = api.pending.prepare([Tag.PENDING])
    if outdated is not None:
        await outdated
    block = api.call_blocks.get(Tag.PENDING)
    gas = brief_estimate(api, request, block)
    return await long_estimate(api, request, block) if gas is None else gas


async def filled_transaction(api: Api, request: CallRequest) -> Transaction:
    """The unsigned transaction, with defaults for its missing fields. Raises RpcError."""
    check_chain(request, api.backend.chain.chain_id)
    if request.to is None and not request.data:
        raise refused("contract creation without any data provided")
    if request.to is None and request.blob_versioned_hashes:
        raise refused('missing "to" in blob transaction')
    if request.authorization_list and request.blob_versioned_hashes:
        raise refused("both authorizationList and blobVersionedHashes specified; send them in two transactions")
    fees, chain = api.fees, api.backend.chain
    next_fee = fees.next_base_fee(chain.head)
    filled = request
    if request.gas_price is None:
        tip = request.max_priority_fee_per_gas
        if tip is None:
            tip = await fees.tip()
            if request.max_fee_per_gas is not None:
                tip = min(tip, request.max_fee_per_gas)
        cap = tip + 2 * next_fee if request.max_fee_per_gas is None else request.max_fee_per_gas
        if cap < tip:
            raise refused(f"maxFeePerGas ({cap}) < maxPriorityFeePerGas ({tip})")
        filled = replace(filled, max_fee_per_gas=cap, max_priority_fee_per_gas=tip)
    if request.blob_versioned_hashes and request.max_fee_per_blob_gas is None:
        _, blob_fee = chain.prices_after(chain.head, chain.next_timestamp(chain.head))
        filled = replace(filled, max_fee_per_blob_gas=2 * blob_fee)
    gas = await gas_on_pending(api, filled) if request.gas is None else request.gas
    # last, and without a pause before the transaction is sent: others may be sent at the same time
    nonce = api.backend.pool.pending_nonce(request.sender) if request.nonce is None else request.nonce
    kind = filled.type
    if filled.gas_price is not None and kind == FEE_MARKET:  # types 0 and 1 have no authorizations or blobs
        kind = ACCESS_LIST if filled.access_list else LEGACY
    return filled.transaction(kind, chain.chain_id, nonce, gas)


@method("eth_fillTransaction")
async def fill_transaction(api: Api, request: TransactionArgument) -> Json:
    """Fill in the missing fields of a transaction. Returns it unsigned, as RLP in ``raw`` and as JSON in ``tx``."""
    tx = (await filled_transaction(api, request.call)).sent_by(request.call.sender)
    next_fee = api.fees.next_base_fee(api.backend.chain.head)
    answer = encoding.pending_transaction(tx)
    for name in ("blockHash", "blockNumber", "blockTimestamp", "transactionIndex", "from"):
        del answer[name]
    answer["gasPrice"] = to_quantity(tx.effective_gas_price(next_fee))
    return {"raw": to_data(request.encoded(tx)), "tx": answer}
