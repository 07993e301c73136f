"""Converts blocks, transactions, receipts and logs to the JSON objects that geth returns.

Fields of later forks are left out of older blocks. ``to`` of a contract creation is null, and so are the block fields
of a pending transaction. Addresses are lower-case; only the keys of txpool_content have checksums.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from evmesh.node.chain.blooms import BlockSummary
from evmesh.node.chain.contents import Contents
from evmesh.node.chain.excerpts import Excerpt
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.addresses import create_address
from evmesh.node.evm.spec import GAS_PER_BLOB
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.methods import Json
from evmesh.node.types.access_lists import BlockAccessList, Changes
from evmesh.node.types.blocks import HEADER_FIELDS, Block, Header, Withdrawal, values_of
from evmesh.node.types.compiled_logs import pack_template
from evmesh.node.types.receipts import Log
from evmesh.node.types.transactions import (
    BLOB,
    FEE_MARKET,
    LEGACY,
    SET_CODE,
    UNSIGNED,
    AccessListEntry,
    Authorization,
    Transaction,
)

SHOWN_SIGNATURE: Final = 1
"""r and s of an unsigned transaction, because client libraries refuse a transaction without a signature."""


def optional_data(value: bytes | None) -> str | None:
    """Hex, or null."""
    return None if value is None else to_data(value)


def word(value: int) -> str:
    """A 256-bit number as 32 bytes of data (storage keys and values)."""
    return f"0x{value:064x}"


def checksum_address(address: Address) -> str:
    """Mixed-case hex (EIP-55)."""
    digits = address.hex()
    digest = keccak256(digits.encode()).hex()
    return "0x" + "".join(
        digit.upper() if int(nibble, 16) > 7 else digit for digit, nibble in zip(digits, digest, strict=False)
    )


# --- blocks -------------------------------------------------------------------------------------


_HEADER_JSON: Final = tuple((known.json, known.form.is_number) for known in HEADER_FIELDS.values())
"""For each field of a header: its name in JSON, and whether it is a number."""
_HEADERS: Final[BoundedCache[Hash32, Json]] = BoundedCache(8)
"""The JSON of recent headers, because clients ask for the newest block before each transaction."""


def header(value: Header) -> Json:
    """A header, as in newHeads: a block without size, uncles and transactions."""
    block_hash = value.hash
    answer = _HEADERS.get(block_hash)
    if answer is None:
        answer = {"hash": to_data(block_hash)}
        for (name, is_number), content in zip(_HEADER_JSON, values_of(value), strict=True):
            if content is not None:  # without to_data, because indexers read all blocks
                answer[name] = to_quantity(content) if is_number else "0x" + content.hex()
        _HEADERS.put(block_hash, answer)
    return answer.copy()


def block(value: Contents, full_transactions: bool) -> Json:
    """A block with transaction hashes, or with whole transactions."""
    answer = header(value.header)
    answer["size"] = to_quantity(value.size)
    answer["uncles"] = [to_data(ommer.hash) for ommer in value.ommers]
    if full_transactions:
        answer["transactions"] = [mined_transaction(value, index) for index in range(len(value.transactions))]
    else:
        answer["transactions"] = list(map(to_data, value.transaction_hashes))
    if value.withdrawals is not None:
        answer["withdrawals"] = [withdrawal(item) for item in value.withdrawals]
    return answer


def uncle(value: Header) -> Json:
    """An uncle: a block without transactions."""
    return {**header(value), "size": to_quantity(len(Block(value, ()).encode())), "uncles": []}


def withdrawal(value: Withdrawal) -> Json:
    """A withdrawal, with ``amount`` in gwei (EIP-4895)."""
    return {
        "index": to_quantity(value.index),
        "validatorIndex": to_quantity(value.validator_index),
        "address": to_data(value.address),
        "amount": to_quantity(value.amount_gwei),
    }


# --- transactions -------------------------------------------------------------------------------


def access_list(entries: Sequence[AccessListEntry]) -> list[Json]:
    """An access list (EIP-2930)."""
    return [{"address": to_data(address), "storageKeys": [word(slot) for slot in slots]} for address, slots in entries]


def block_access_list(value: BlockAccessList) -> list[Json]:
    """A block access list (EIP-7928). Slots and their values have 32 bytes."""

    def changes(pairs: Changes, write: Callable[[int], str] = to_quantity) -> list[Json]:
        return [{"index": to_quantity(index), "value": write(value)} for index, value in pairs]

    return [
        {
            "address": to_data(address),
            "storageChanges": [
                {"key": word(slot), "changes": changes(pairs, word)} for slot, pairs in access.slots.items() if pairs
            ],
            "storageReads": [word(slot) for slot, pairs in access.slots.items() if not pairs],
            "balanceChanges": changes(access.balances),
            "nonceChanges": changes(access.nonces),
            "codeChanges": [{"index": to_quantity(index), "code": to_data(code)} for index, code in access.codes],
        }
        for address, access in value.accounts
    ]


def authorization(value: Authorization) -> Json:
    """An authorization (EIP-7702)."""
    return {
        "chainId": to_quantity(value.chain_id),
        "address": to_data(value.address),
        "nonce": to_quantity(value.nonce),
        "yParity": to_quantity(value.y_parity),
        "r": to_quantity(value.r),
        "s": to_quantity(value.s),
    }


def _transaction(tx: Transaction, gas_price: int) -> Json:
    answer: Json = {
        "blockHash": None,
        "blockNumber": None,
        "blockTimestamp": None,
        "from": to_data(tx.sender),
        "gas": to_quantity(tx.gas_limit),
        "gasPrice": to_quantity(gas_price),
        "hash": to_data(tx.hash),
        "input": to_data(tx.data),
        "nonce": to_quantity(tx.nonce),
        "to": optional_data(tx.to),
        "transactionIndex": None,
        "value": to_quantity(tx.value),
        "type": to_quantity(tx.ordinary_type),  # client libraries do not know the type UNSIGNED
    }
    if tx.type >= FEE_MARKET:
        answer["maxFeePerGas"] = to_quantity(tx.max_fee_per_gas)
        answer["maxPriorityFeePerGas"] = to_quantity(tx.max_priority_fee_per_gas)
    if tx.type == BLOB:
        answer["maxFeePerBlobGas"] = to_quantity(tx.max_fee_per_blob_gas)
        answer["blobVersionedHashes"] = [to_data(item) for item in tx.blob_versioned_hashes]
    if tx.ordinary_type == SET_CODE:
        answer["authorizationList"] = [authorization(item) for item in tx.authorization_list]
    if tx.chain_id is not None:
        answer["chainId"] = to_quantity(tx.chain_id)
    if tx.type == UNSIGNED:
        answer |= {"v": "0x0", "r": to_quantity(SHOWN_SIGNATURE), "s": to_quantity(SHOWN_SIGNATURE)}
    else:
        answer |= {"v": to_quantity(tx.v), "r": to_quantity(tx.r), "s": to_quantity(tx.s)}
    if tx.type != LEGACY:
        answer["accessList"] = access_list(tx.access_list)
        answer["yParity"] = to_quantity(tx.y_parity)
    return answer


def pending_transaction(tx: Transaction) -> Json:
    """A transaction in the pool. ``gasPrice`` is the fee cap."""
    return _transaction(tx, tx.max_fee_per_gas)


def mined_transaction(where: Contents | Excerpt, index: int) -> Json:
    """A transaction in a block. ``gasPrice`` is the effective gas price."""
    tx = where.transactions[index]
    answer = _transaction(tx, tx.effective_gas_price(where.header.base_fee_per_gas or 0))
    answer["blockHash"] = to_data(where.header.hash)
    answer["blockNumber"] = to_quantity(where.header.number)
    answer["blockTimestamp"] = to_quantity(where.header.timestamp)
    answer["transactionIndex"] = to_quantity(index)
    return answer


# --- receipts and logs --------------------------------------------------------------------------


def log(
    value: Log,
    where: Header | BlockSummary,
    transaction_hash: Hash32,
    index: int,
    log_index: int,
    removed: bool = False,
) -> Json:
    """A log. ``log_index`` is its index in the block."""
    address, topics, data = value
    return {  # without to_data, because a search could call it 700,000 times
        "address": "0x" + address.hex(),
        "topics": ["0x" + topic.hex() for topic in topics],
        "data": "0x" + data.hex(),
        "blockNumber": to_quantity(where.number),
        "transactionHash": "0x" + transaction_hash.hex(),
        "transactionIndex": to_quantity(index),
        "blockHash": "0x" + where.hash.hex(),
        "blockTimestamp": to_quantity(where.timestamp),
        "logIndex": to_quantity(log_index),
        "removed": removed,
    }


_LOG_FIELDS: Final = (
    b'{"address":%,"topics":[%],"data":%,"blockNumber":%,"transactionHash":%,"transactionIndex":%,"blockHash":%,'
    b'"blockTimestamp":%,"logIndex":%,"removed":'
)
LOG_TEMPLATES: Final = {False: pack_template(_LOG_FIELDS + b"false}"), True: pack_template(_LOG_FIELDS + b"true}")}
"""The JSON of ``log`` for each value of ``removed``. The compiled search relies on the order of the fields."""


def receipt(block: Contents | Excerpt, index: int, blob_base_fee: Callable[[Header], int | None]) -> Json:
    """A receipt, with fields of its transaction. ``blob_base_fee`` returns a block's price of blob gas in wei."""
    where, tx, value = block.header, block.transactions[index], block.receipts[index]
    tx_hash, sender = tx.hash, tx.sender
    logs = enumerate(value.logs, block.logs_before[index])
    answer: Json = {  # without to_data, because clients ask for the receipt of every transaction
        "blockHash": "0x" + where.hash.hex(),
        "blockNumber": to_quantity(where.number),
        "contractAddress": to_data(create_address(sender, tx.nonce)) if tx.to is None else None,
        "cumulativeGasUsed": to_quantity(value.cumulative_gas_used),
        "effectiveGasPrice": to_quantity(tx.effective_gas_price(where.base_fee_per_gas or 0)),
        "from": "0x" + sender.hex(),
        "gasUsed": to_quantity(block.gas_used(index)),
        "logs": [log(item, where, tx_hash, index, log_index) for log_index, item in logs],
        "logsBloom": "0x" + value.bloom.hex(),
        "to": None if tx.to is None else "0x" + tx.to.hex(),
        "transactionHash": "0x" + tx_hash.hex(),
        "transactionIndex": to_quantity(index),
        "type": to_quantity(tx.ordinary_type),
    }
    if isinstance(value.status_or_root, bytes):
        answer["root"] = to_data(value.status_or_root)
    else:
        answer["status"] = to_quantity(value.status_or_root)
    if tx.type == BLOB:
        answer["blobGasUsed"] = to_quantity(GAS_PER_BLOB * len(tx.blob_versioned_hashes))
        if (price := blob_base_fee(where)) is not None:
            answer["blobGasPrice"] = to_quantity(price)
    return answer
