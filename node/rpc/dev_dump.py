"""Methods of anvil that export and import state and blocks: gzipped JSON as hex, in anvil's format."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

import orjson

from evmesh.node.chain.chain import Chain
from evmesh.node.primitives import rlp
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import U64_MAX, Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dumped_blocks import block_entry, read_blocks, transaction_entries
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Json, dev_method
from evmesh.node.rpc.parameters import ParameterError, address, amount, data, fields
from evmesh.node.state.account import decode_account
from evmesh.node.state.view import account_key, slot_key
from evmesh.node.trie.trie import Trie
from evmesh.node.types.blocks import Header
from evmesh.node.types.decisions import Adopt, Keep, KeptBlock
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.operations import (
    OPERATIONS_MAX,
    Operation,
    SetBalance,
    SetCode,
    SetNonce,
    SetStorage,
)
from evmesh.node.types.receipts import encode_receipts

ORDER_BYTES: Final = 512 * 1024
"""Of blocks in one order, if there is more than one."""
DUMP_BYTES_MAX: Final = 256 * 1024 * 1024


# --- out ----------------------------------------------------------------------------------------


@dev_method("anvil_dumpState", "hardhat_dumpState")
async def dump_state(api: Api, with_history: bool = False) -> str:
    """The current state as hex, for anvil_loadState and ``anvil --load-state``."""
    api.dev.check()
    if api.backend.ledger is None:
        await api.dev.change()  # raises: the keys of such a state are not kept
    chain = api.backend.chain
    return str(await api.trace_lane.run(_dump, chain, chain.head))


def _dump(chain: Chain, head: Header) -> str:
    """Compress the JSON text piece by piece: the whole text can be larger than the rest of the node's memory."""
    compressed = io.BytesIO()
    with gzip.GzipFile(fileobj=compressed, mode="wb", mtime=0) as file:
        file.writelines(_text(chain, head))
    return to_data(compressed.getvalue())


def _text(chain: Chain, head: Header) -> Iterator[bytes]:
    environment = {
        "number": to_quantity(head.number),
        "beneficiary": to_data(head.coinbase),
        "timestamp": to_quantity(head.timestamp),
        "gas_limit": head.gas_limit,
        "basefee": min(head.base_fee_per_gas or 0, U64_MAX),  # anvil's field has 64 bits; headers have the true fee
        "difficulty": "0x0",
        "prevrandao": to_data(head.prev_randao),
        "blob_excess_gas_and_price": {"excess_blob_gas": head.excess_blob_gas or 0, "blob_gasprice": 1},
    }
    # list the blocks first, because users can go back to an earlier one during the dump
    hashes = [block_hash for _, block_hash in chain.store.canonical_hashes(chain.first_number, head.number)]
    with_transactions: list[Hash32] = []

    def blocks() -> Iterator[Json]:
        for block in filter(None, map(chain.block_by_hash, hashes)):
            if block.transactions:
                with_transactions.append(block.hash)
            yield block_entry(block)

    def transactions() -> Iterator[Json]:
        for block in filter(None, map(chain.block_by_hash, with_transactions)):
            yield from transaction_entries(chain, block)

    accounts = {to_data(address): account for address, account in _accounts(chain, head)}
    yield b'{"block":%b,"accounts":%b,' % (orjson.dumps(environment), orjson.dumps(accounts))
    yield b'"best_block_number":%d,"blocks":[' % head.number
    yield from _items(blocks())
    yield b'],"transactions":['
    yield from _items(transactions())
    yield b'],"historical_states":null}'


def _items(entries: Iterable[Json]) -> Iterator[bytes]:
    """The JSON text between the brackets of an array."""
    for index, entry in enumerate(entries):
        yield (b"," if index else b"") + orjson.dumps(entry)


def _accounts(chain: Chain, head: Header) -> Iterator[tuple[Address, Json]]:
    view, nodes = chain.view_at(head), chain.nodes_at(head)
    first = {account_key(account): account for account in chain.genesis.alloc}
    slots = {slot_key(slot): slot for account in chain.genesis.alloc.values() for slot in account.storage}
    for key, encoded in Trie(view.root, nodes).items():
        found = first.get(Hash32(key)) or chain.store.node(key)
        if found is None or len(found) != 20:
            raise refused(f"the address of the account with key {to_data(key)} is not known")
        account = decode_account(encoded)
        storage: dict[str, str] = {}
        for slot_hash, value in Trie(account.storage_root, nodes).items():
            slot = slots.get(Hash32(slot_hash))
            if slot is None:
                slot = int.from_bytes(chain.store.node(slot_hash) or b"", "big")
            storage[encoding.word(slot)] = encoding.word(rlp.as_int(rlp.decode(value), "storage value"))
        yield (
            Address(found),
            {
                "nonce": account.nonce,
                "balance": to_quantity(account.balance),
                "code": to_data(view.code(account.code_hash)),
                "storage": storage,
            },
        )


# --- in -----------------------------------------------------------------------------------------


@dev_method("anvil_loadState", "hardhat_loadState")
async def load_state(api: Api, dump: bytes) -> bool:
    """Write all accounts of a dump to the state, and continue after its last block. The dump can come from anvil.

    Its blocks, transactions and receipts replace those of this chain. States before its last block are not available.
    A large dump can come in parts, the oldest blocks first. All but the last part then have ``"more_parts": true``.
    """
    api.dev.check()
    writes, blocks, problem, more_parts = await api.trace_lane.run(_read, dump)
    if problem:
        api.backend.log.warning("the blocks of the dump are left out", why=problem)
    operations = iter(writes)
    while portion := tuple(islice(operations, OPERATIONS_MAX)):
        await api.dev.change_state(*portion)
    if blocks and api.backend.ledger is not None and api.backend.chain.pinned is None:
        for some in _portions(blocks):
            await api.dev.order(Keep(some))
        if not more_parts:
            await api.dev.order(Adopt(blocks[-1].block.hash))
    return True


def _read(dump: bytes) -> tuple[list[Operation], list[KeptBlock], str, bool]:
    """The changes of the state, the blocks, why there are none if they cannot be used, and whether parts follow."""
    try:
        text = dump
        if dump[:2] == b"\x1f\x8b":
            with gzip.GzipFile(fileobj=io.BytesIO(dump)) as file:
                text = file.read(DUMP_BYTES_MAX + 1)
        if len(text) > DUMP_BYTES_MAX:
            raise refused(f"the dump is larger than {DUMP_BYTES_MAX} bytes")
        document = fields(orjson.loads(text), "dump")
        accounts = fields(document.get("accounts"), "accounts")
        operations = [operation for name, account in accounts.items() for operation in _writes(name, account)]
    except (OSError, EOFError, zlib.error, orjson.JSONDecodeError, ParameterError) as error:
        raise refused(f"this is no dump of anvil_dumpState: {error}") from None
    more_parts = document.get("more_parts") is True
    try:
        return operations, read_blocks(document), "", more_parts
    except (ParameterError, InvalidTransaction) as error:  # other versions of anvil have other forms
        return operations, [], str(error), more_parts


def _portions(blocks: Sequence[KeptBlock]) -> Iterator[tuple[KeptBlock, ...]]:
    """Parts that fit into an order."""
    some: list[KeptBlock] = []
    size = 0
    for kept in blocks:
        own = len(kept.block.encode()) + len(encode_receipts(kept.receipts))
        if some and size + own > ORDER_BYTES:
            yield tuple(some)
            some, size = [], 0
        some.append(kept)
        size += own
    yield tuple(some)


def _writes(name: str, value: object) -> Iterator[Operation]:
    account, target = fields(value, name), address(name)
    yield SetNonce(target, amount(account.get("nonce", 0)))
    yield SetBalance(target, amount(account.get("balance", 0)))
    code = data(account.get("code") or "0x")
    if code:
        yield SetCode(target, code)
    for slot, word in fields(account.get("storage") or {}, "storage").items():
        yield SetStorage(target, amount(slot), amount(word))
