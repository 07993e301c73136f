"""testing_buildBlockV1: builds a block on any known parent. The block is not stored."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

from evmesh.node.execution.builder import BuiltBlock, PayloadAttributes, build_block
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.header import EXTRA_DATA_MAX
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import require_state
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.eth_calls import TimedMachine
from evmesh.node.rpc.eth_transactions import decode_transaction
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import data, fields, items
from evmesh.node.rpc.payloads import built_json, read_attributes
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blobs import Sidecar
from evmesh.node.types.blocks import Header
from evmesh.node.types.invalid import InvalidBlock
from evmesh.node.types.transactions import BLOB, Transaction

GAS_LIMIT_TARGET: Final = 60_000_000
"""Each block moves the gas limit towards this value, as in geth."""
TRANSACTIONS_MAX: Final = 4_096
TIP_MIN: Final = 1_000_000
"""The lowest tip (wei per gas) of a transaction that is taken from the pool, as in geth."""


def raw_transactions(value: object) -> tuple[bytes, ...]:
    """A list of encoded signed transactions; those with blobs include them. Raises ParameterError."""
    return tuple(data(item) for item in items(value, "transactions", TRANSACTIONS_MAX))


def payload_attributes(value: object) -> PayloadAttributes:
    """Parse the object. Raises ParameterError."""
    return replace(read_attributes(fields(value, "payload attributes")), gas_limit_target=GAS_LIMIT_TARGET)


@method("testing_buildBlockV1")
async def build(
    api: Api,
    parent_hash: Hash32,
    attributes: Annotated[PayloadAttributes, payload_attributes],
    transactions: Annotated[tuple[bytes, ...], raw_transactions] | None = None,
    extra_data: bytes = b"",
) -> Json:
    """Build a block with exactly these transactions, or without a list with those of the pool."""
    chain, pool = api.backend.chain, api.backend.pool
    parent = chain.header_by_hash(parent_hash)
    if parent is None:
        raise refused("unknown parent")
    require_state(chain, parent)
    if attributes.timestamp <= parent.timestamp:
        raise refused(f"invalid timestamp: {attributes.timestamp} <= {parent.timestamp}")
    if len(extra_data) > EXTRA_DATA_MAX:
        raise invalid_params(f"invalid argument 3: extra data of {len(extra_data)} bytes, at most {EXTRA_DATA_MAX}")
    sidecars: dict[Hash32, Sidecar | None] = {}
    candidates: list[Transaction] = []
    if transactions is not None:
        for raw in transactions:
            tx, sidecars[tx.hash] = decode_transaction(raw)
            candidates.append(tx)
    else:
        candidates = _with_minimum_tip(pool, api.fees.next_base_fee(parent))
    attributes = replace(attributes, extra_data=extra_data)
    built = await api.lane.run(_build, api, parent, attributes, candidates)
    if transactions is not None:
        if built.skipped:
            raise refused(geth_message(built.skipped[0][1]))
        if len(built.block.transactions) != len(candidates):
            raise refused("gas limit reached")
    blobs = [tx for tx in built.block.transactions if tx.type == BLOB]
    return built_json(built, [sidecars.get(tx.hash) or pool.sidecar(tx.hash) for tx in blobs])


def _with_minimum_tip(pool: TxPool, base_fee: int) -> list[Transaction]:
    """The pool's transactions without those below TIP_MIN and the later ones of the same senders, as geth's miner."""
    transactions: list[Transaction] = []
    skipped_senders: dict[Address, None] = {}
    for tx in pool.candidates(base_fee):
        if tx.effective_gas_price(base_fee) - base_fee < TIP_MIN:
            skipped_senders[tx.sender] = None
        elif tx.sender not in skipped_senders:
            transactions.append(tx)
    return transactions


def _build(api: Api, parent: Header, attributes: PayloadAttributes, candidates: list[Transaction]) -> BuiltBlock:
    """Build the block in the worker thread. Raises RpcError."""
    chain = api.backend.chain
    try:
        return build_block(
            chain.as_parent(parent),
            attributes,
            candidates,
            chain.next_spec(parent, attributes.timestamp),
            TimedMachine(api.backend.vm, api.lane.deadline()),
        )
    except InvalidBlock as error:
        raise refused(str(error)) from None
