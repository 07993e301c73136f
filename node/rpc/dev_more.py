"""Further methods of anvil: seldom used ones, and those that a network of several nodes cannot have."""

from __future__ import annotations

from typing import NoReturn

from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dev_accounts import send_transaction
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.eth_blocks import get_block
from evmesh.node.rpc.eth_transactions import get_transaction_by_hash, receipt_when_mined
from evmesh.node.rpc.methods import Json, awaited, dev_method
from evmesh.node.rpc.otterscan import get_transaction_by_sender_and_nonce
from evmesh.node.rpc.parameters import Amount, AnyJson, BlockId, BlockNumber
from evmesh.node.rpc.transaction_request import TransactionArgument
from evmesh.node.types.decisions import Drop


@dev_method("eth_hashrate")
def hashrate(api: Api) -> str:
    """Always 0x0: these networks have no miners."""
    return "0x0"


@dev_method("eth_protocolVersion")
def protocol_version(api: Api) -> int:
    """Always 1, as in anvil."""
    return 1


@dev_method("eth_getTransactionBySenderAndNonce")
async def get_by_sender_and_nonce(api: Api, sender: Address, nonce: Amount) -> Json | None:
    """The mined transaction with this nonce; null if there is none."""
    found = await get_transaction_by_sender_and_nonce(api, sender, nonce)
    return None if found is None else get_transaction_by_hash(api, Hash32(bytes.fromhex(found[2:])))


@dev_method("eth_sendTransactionSync")
async def send_transaction_sync(api: Api, request: TransactionArgument) -> Json:
    """As eth_sendTransaction, but returns the receipt."""
    return await receipt_when_mined(api, await send_transaction(api, request))


@dev_method("erigon_getHeaderByNumber")
async def get_header_by_number(api: Api, block: BlockNumber) -> Json | None:
    """A block with the hashes of its transactions, as Otterscan reads it."""
    return await awaited(get_block(api, block))


@dev_method("debug_codeByHash")
def code_by_hash(api: Api, code_hash: Hash32, block: BlockId | None = None) -> str | None:
    """The code with this hash; null if no contract has had it."""
    return encoding.optional_data(api.backend.chain.store.code(code_hash))


@dev_method("anvil_getGenesisTime")
def genesis_time(api: Api) -> int:
    """The Unix time of the first block."""
    chain = api.backend.chain
    first = chain.header_by_number(chain.first_number)
    assert first is not None, "the first block is never deleted"
    return first.timestamp


@dev_method("anvil_getBlobByHash")
def blob_by_hash(api: Api, versioned_hash: Hash32) -> str | None:
    """The blob with this hash while its transaction waits for a block; else null."""
    pool = api.backend.pool
    for tx in pool.transactions():
        sidecar = pool.sidecar(tx.hash) if versioned_hash in tx.blob_versioned_hashes else None
        if sidecar is not None:
            return to_data(sidecar.blobs[tx.blob_versioned_hashes.index(versioned_hash)])
    return None


@dev_method("anvil_removePoolTransactions")
async def remove_pool_transactions(api: Api, sender: Address) -> None:
    """Drop all waiting transactions of an account from the pools of all nodes."""
    for tx in [tx for tx in api.backend.pool.transactions() if tx.sender == sender]:
        await api.dev.order(Drop(tx.hash))


# --- what a network of several nodes cannot do --------------------------------------------------


@dev_method("anvil_setChainId")
def set_chain_id(api: Api, chain_id: Amount) -> None:
    """Refused, unless it is the network's chain id: all nodes have it from the genesis file."""
    if chain_id != api.backend.chain.chain_id:
        _refuse("the chain id of a running network cannot change: start one with --chain-id")


@dev_method("anvil_setRpcUrl")
def set_rpc_url(api: Api, url: str) -> None:
    """Refused: anvil_reset takes another URL."""
    _refuse("use anvil_reset with {forking: {jsonRpcUrl}} to read the other chain from another URL")


@dev_method("anvil_impersonateSignature")
def impersonate_signature(api: Api, signature: AnyJson, account: AnyJson) -> None:
    """Refused: anvil_impersonateAccount sends transactions without a signature."""
    _refuse("ecrecover gives the same result on all nodes and cannot be changed; sign with a development account")


def _refuse(why: str) -> NoReturn:
    raise refused(why)
