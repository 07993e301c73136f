"""The blocks, transactions and receipts in a dump of the state, in anvil's format (rpc/dump_parts.py, rpc/dev_dump.py).

{"blocks": [{"header": {…}, "transactions": [{"transaction": {…}, "impersonated_sender": null}, …]}, …],
 "transactions": [{"info": {…}, "receipt": {…}, "block_hash": "0x…", "block_number": 1}, …]}
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.kept_blocks import problem_with
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.addresses import create_address
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.call_parameters import access_list, authorizations, blob_hashes
from evmesh.node.rpc.dumped_chain import BLOCKS_MAX, DumpedBlock, chain_of
from evmesh.node.rpc.methods import Json
from evmesh.node.rpc.parameters import ParameterError, address, count, data, fields, hash32, items, quantity
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.decisions import KeptBlock
from evmesh.node.types.invalid import InvalidBlock
from evmesh.node.types.receipts import Log, Receipt
from evmesh.node.types.transactions import (
    ACCESS_LIST,
    BLOB,
    FEE_MARKET,
    LEGACY,
    SET_CODE,
    UNSIGNED,
    Transaction,
    join_v,
    split_v,
)

LOGS_MAX: Final = 1_000_000
_TYPE_NAMES: Final = {
    "Legacy": LEGACY,
    "EIP2930": ACCESS_LIST,
    "EIP1559": FEE_MARKET,
    "EIP4844": BLOB,
    "EIP7702": SET_CODE,
}


# --- out ----------------------------------------------------------------------------------------


def block_entry(block: Block) -> Json:
    """An entry of ``blocks``."""
    header = encoding.header(block.header)
    del header["hash"]
    transactions = []
    for tx in block.transactions:
        # the entry has no sender, so do not recover it
        known = encoding.pending_transaction(tx.sent_by(ZERO_ADDRESS, tx.encode()))
        unused = ["blockHash", "blockNumber", "blockTimestamp", "transactionIndex", "from"]
        if tx.type not in (LEGACY, ACCESS_LIST):
            unused.append("gasPrice")
        entry = {name: value for name, value in known.items() if name not in unused}
        sender = to_data(tx.sender) if tx.type == UNSIGNED else None
        transactions.append({"transaction": entry, "impersonated_sender": sender})
    return {"header": header, "transactions": transactions, "ommers": [], "withdrawals": None}


def transaction_entries(chain: Chain, block: Block) -> Iterator[Json]:
    """The entries of ``transactions`` for a block."""
    gas_before = 0
    receipts = chain.receipts_of(block.hash) or ()
    for index, (tx, receipt) in enumerate(zip(block.transactions, receipts, strict=True)):
        created = create_address(tx.sender, tx.nonce) if tx.to is None else None
        entry: Json = {
            "info": {
                "transaction_hash": to_data(tx.hash),
                "transaction_index": index,
                "from": to_data(tx.sender),
                "to": encoding.optional_data(tx.to),
                "contract_address": encoding.optional_data(created),
                "traces": [],
                "exit": "Stop" if receipt.succeeded else "Revert",
                "out": None,
                "nonce": tx.nonce,
                "gas_used": receipt.cumulative_gas_used - gas_before,
            },
            "receipt": {
                "type": to_quantity(tx.ordinary_type),
                "status": to_quantity(int(receipt.succeeded)),
                "cumulativeGasUsed": to_quantity(receipt.cumulative_gas_used),
                "logs": [
                    {
                        "address": to_data(log.address),
                        "topics": [to_data(topic) for topic in log.topics],
                        "data": to_data(log.data),
                    }
                    for log in receipt.logs
                ],
                "logsBloom": to_data(receipt.bloom),
            },
            "block_hash": to_data(block.hash),
            "block_number": block.number,
        }
        yield entry
        if tx.type == UNSIGNED:
            yield entry | {"info": entry["info"] | {"transaction_hash": to_data(_hash_in_anvil(tx))}}
        gas_before = receipt.cumulative_gas_used


def _hash_in_anvil(tx: Transaction) -> Hash32:
    """anvil's hash of an unsigned transaction. It covers the fields that JSON-RPC shows, and the sender.

    anvil looks for the receipt under this hash. Without it, anvil shows no logs or receipts for the whole block.
    """
    shown = replace(tx, type=tx.ordinary_type, origin=None, r=encoding.SHOWN_SIGNATURE, s=encoding.SHOWN_SIGNATURE)
    return keccak256(shown.block_item() + tx.sender)


# --- in -----------------------------------------------------------------------------------------


def read_blocks(dump: Mapping[str, Any]) -> tuple[list[KeptBlock], str]:
    """The result of ``chain_of``, with transactions and receipts. Raises ParameterError."""
    receipts = {}
    for value in items(dump.get("transactions") or [], "transactions", BLOCKS_MAX):
        entry = fields(value, "transaction")
        info = fields(entry.get("info"), "info")
        receipts[hash32(entry.get("block_hash")), count(info.get("transaction_index"))] = _receipt(entry.get("receipt"))
    chain, warning = chain_of(dump)
    kept = []
    for block in map(_block, chain):
        places = [(block.hash, index) for index in range(len(block.transactions))]
        if any(place not in receipts for place in places):
            raise ParameterError(f"block {block.number} has transactions without receipts")
        kept.append(KeptBlock(block, tuple(receipts[place] for place in places)))
        if problem := problem_with(kept[-1]):
            raise ParameterError(f"block {block.number}: {problem}")
    return kept, warning


def _block(dumped: DumpedBlock) -> Block:
    header, entry = dumped
    transactions = tuple(_transaction(item) for item in items(entry.get("transactions") or [], "transactions"))
    block = Block(header, transactions, (), None if header.withdrawals_root is None else ())
    try:
        return decode_block(block.encode())  # the nodes agree on its bytes
    except InvalidBlock as error:
        raise ParameterError(f"block {header.number}: {error}") from None


def _transaction(value: object) -> Transaction:
    entry = fields(value, "transaction")
    given = _in_current_form(fields(entry.get("transaction"), "transaction"))
    kind, sender = _type(given.get("type")), entry.get("impersonated_sender")
    price = given.get("gasPrice")
    v = quantity(given.get("v") or given.get("yParity") or "0x0")
    unsigned = sender is not None
    if kind == LEGACY and not unsigned:
        chain_id, y_parity = split_v(v)
    else:
        chain_id, y_parity = quantity(given.get("chainId")), v
    target = given.get("to")
    return Transaction(
        type=UNSIGNED if unsigned else kind,
        nonce=quantity(given.get("nonce")),
        gas_limit=quantity(given.get("gas")),
        to=None if target is None else address(target),
        value=quantity(given.get("value")),
        data=data(given.get("input")),
        max_fee_per_gas=quantity(given.get("maxFeePerGas") if price is None else price),
        max_priority_fee_per_gas=quantity(given.get("maxPriorityFeePerGas") if price is None else price),
        chain_id=chain_id,
        access_list=access_list(given.get("accessList") or []),
        max_fee_per_blob_gas=quantity(given.get("maxFeePerBlobGas") or "0x0"),
        blob_versioned_hashes=blob_hashes(given.get("blobVersionedHashes") or []),
        authorization_list=authorizations(given.get("authorizationList") or []),
        origin=address(sender) if unsigned else None,
        y_parity=0 if unsigned else y_parity,
        r=0 if unsigned else quantity(given.get("r")),
        s=0 if unsigned else quantity(given.get("s")),
    )


def _type(value: object) -> int:
    kind = quantity(value)
    if kind not in _TYPE_NAMES.values():
        raise ParameterError(f"Ethereum has no transactions of type {kind:#x}")
    return kind


def _in_current_form(given: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert the form of anvil up to 1.5: {"Legacy": {…}}, in which ``v`` is always the y parity."""
    name = next(iter(given), "")
    if name not in _TYPE_NAMES:
        return given
    inner = {**fields(given[name], name), "type": to_quantity(_TYPE_NAMES[name])}
    if _TYPE_NAMES[name] == LEGACY and inner.get("v") in ("0x0", "0x1"):
        chain_id = None if inner.get("chainId") is None else quantity(inner["chainId"])
        inner["v"] = to_quantity(join_v(chain_id, quantity(inner["v"])))
    return inner


def _receipt(value: object) -> Receipt:
    given = fields(value, "receipt")
    logs = []
    for item in items(given.get("logs") or [], "logs", LOGS_MAX):
        log = fields(item, "log")
        topics = tuple(data(topic, 32) for topic in items(log.get("topics"), "topics", 4))
        logs.append(Log(address(log.get("address")), topics, data(log.get("data"))))
    return Receipt(
        _type(given.get("type") or "0x0"),
        quantity(given.get("status")),
        quantity(given.get("cumulativeGasUsed")),
        data(given.get("logsBloom"), 256),
        tuple(logs),
    )
