"""eth: balances, nonces, code, storage and proofs in the state after a block."""

from __future__ import annotations

from typing import Annotated, Final

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockId, ParameterError, StorageKey, StorageKeys, Tag, fields, items, storage_key
from evmesh.node.rpc.parameters import address as parse_address
from evmesh.node.state.account import EMPTY_ACCOUNT
from evmesh.node.state.view import StateView
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.trie.proofs import proof

STORAGE_VALUES_MAX: Final = 1_024
"""Slots in one eth_getStorageValues (geth)."""


def storage_requests(value: object) -> dict[Address, list[StorageKey]]:
    """Parse {address: [slot, …]}. The limit holds for the slots of all accounts together."""
    given = {
        parse_address(text): items(keys, "slots", STORAGE_VALUES_MAX)
        for text, keys in fields(value, "requests").items()
    }
    total = sum(len(keys) for keys in given.values())
    if not total:
        raise ParameterError("empty request")
    if total > STORAGE_VALUES_MAX:
        raise ParameterError(f"too many slots (max {STORAGE_VALUES_MAX})")
    return {account: [storage_key(key) for key in keys] for account, keys in given.items()}


@method("eth_getBalance")
def get_balance(api: Api, address: Address, block: BlockId = Tag.LATEST) -> str:
    """An account's balance in wei."""
    _, view = api.blocks.state(block)
    return to_quantity((view.account(address) or EMPTY_ACCOUNT).balance)


@method("eth_getTransactionCount")
def get_transaction_count(api: Api, address: Address, block: BlockId = Tag.LATEST) -> str:
    """An account's nonce. With ``pending`` it includes the account's transactions in the pool."""
    _, view = api.blocks.state(block)
    nonce = (view.account(address) or EMPTY_ACCOUNT).nonce
    if block is Tag.PENDING:
        nonce = max(nonce, api.backend.pool.pending_nonce(address))
    return to_quantity(nonce)


@method("eth_getAccount")
def get_account(api: Api, address: Address, block: BlockId = Tag.LATEST) -> Json:
    """An account as the state trie has it: nonce, balance, storageRoot and codeHash."""
    _, view = api.blocks.committed(block)
    account = view.account(address) or EMPTY_ACCOUNT
    return {
        "nonce": to_quantity(account.nonce),
        "balance": to_quantity(account.balance),
        "storageRoot": to_data(account.storage_root),
        "codeHash": to_data(account.code_hash),
    }


@method("eth_getAccountInfo")
def get_account_info(api: Api, address: Address, block: BlockId = Tag.LATEST) -> Json:
    """An account's balance, nonce and code."""
    _, view = api.blocks.state(block)
    account = view.account(address) or EMPTY_ACCOUNT
    return {
        "balance": to_quantity(account.balance),
        "nonce": to_quantity(account.nonce),
        "code": to_data(view.code(account.code_hash)),
    }


@method("eth_getCode")
def get_code(api: Api, address: Address, block: BlockId = Tag.LATEST) -> str:
    """An account's code; for a delegated account the delegation designator (EIP-7702)."""
    _, view = api.blocks.state(block)
    account = view.account(address)
    return "0x" if account is None else to_data(view.code(account.code_hash))


@method("evmesh_codeByHash")
def code_by_hash(api: Api, code_hash: Hash32) -> str | None:
    """Code with this hash that a contract has or had; null if the node does not have it."""
    code = api.backend.chain.store.code(code_hash)
    return None if code is None else to_data(code)


@method("eth_getStorageAt")
def get_storage_at(api: Api, address: Address, key: StorageKey, block: BlockId = Tag.LATEST) -> str:
    """The value of a storage slot, as 32 bytes."""
    _, view = api.blocks.state(block)
    return encoding.word(view.slot(address, key.slot))


@method("eth_getStorageValues")
def get_storage_values(
    api: Api, requests: Annotated[dict[Address, list[StorageKey]], storage_requests], block: BlockId = Tag.LATEST
) -> Json:
    """The values of several storage slots of several accounts."""
    _, view = api.blocks.state(block)
    return {
        to_data(address): [encoding.word(view.slot(address, key.slot)) for key in keys]
        for address, keys in requests.items()
    }


@method("eth_getProof")
async def get_proof(api: Api, address: Address, keys: StorageKeys, block: BlockId = Tag.LATEST) -> Json:
    """Merkle proofs of an account and its storage slots against the block's state root (EIP-1186)."""
    header, view = api.blocks.committed(block)
    source = api.backend.chain.nodes_at(api.backend.chain.head if block is Tag.PENDING else header)
    return await api.lane.run(_proof, view, source, view.root, address, keys)


def _proof(
    view: StateView, source: NodeSource, state_root: Hash32, address: Address, keys: tuple[StorageKey, ...]
) -> Json:
    account = view.account(address) or EMPTY_ACCOUNT
    return {
        "address": to_data(address),
        "accountProof": [to_data(node) for node in _nodes(state_root, source, keccak256(address))],
        "balance": to_quantity(account.balance),
        "codeHash": to_data(account.code_hash),
        "nonce": to_quantity(account.nonce),
        "storageHash": to_data(account.storage_root),
        "storageProof": [
            {
                "key": encoding.word(key.slot) if key.is_word else to_quantity(key.slot),
                "value": to_quantity(view.slot(address, key.slot)),
                "proof": [
                    to_data(node)
                    for node in _nodes(account.storage_root, source, keccak256(key.slot.to_bytes(32, "big")))
                ],
            }
            for key in keys
        ],
    }


def _nodes(root: Hash32, source: NodeSource, key: bytes) -> list[bytes]:
    """The trie nodes on the path from the root to ``key``; none for an empty trie, as in geth."""
    return [] if root == EMPTY_TRIE_ROOT else proof(root, source, key)
