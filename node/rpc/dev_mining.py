"""Methods of anvil and hardhat that control when blocks are made, set their header fields, or remove blocks.

They need blocks on demand (dev_ledger.py). On development networks with regular blocks they are errors.
"""

from __future__ import annotations

from typing import Annotated

from evmesh.node.chain.pinned_facts import CannotFetch
from evmesh.node.execution.header import GAS_LIMIT_MAX, GAS_LIMIT_MIN
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dev_accounts import send_transaction
from evmesh.node.rpc.dev_state import ANY_TIME, MomentArgument, mine
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.eth_blocks import get_block
from evmesh.node.rpc.eth_transactions import send_encoded
from evmesh.node.rpc.methods import Json, awaited, cheat, dev_method
from evmesh.node.rpc.parameters import Amount, AnyJson, ParameterError, amount, data, fields, items, named, parse
from evmesh.node.rpc.transaction_request import TransactionRequest, transaction_request
from evmesh.node.types.decisions import Drop, Reset, Rollback, Start


def new_transactions(value: object) -> tuple[tuple[TransactionRequest | bytes, int], ...]:
    """[[call or raw transaction, index of its block], …]. Raises ParameterError."""
    found = []
    for item in items(value, "transactions", 1_024):
        pair = items(item, "transaction with its block", 2)
        if len(pair) != 2:
            raise ParameterError("a transaction comes with the index of its block: [transaction, 0]")
        parser = data if isinstance(pair[0], str) else transaction_request
        found.append((parser(pair[0]), amount(pair[1])))
    return tuple(found)


# --- when blocks come ---------------------------------------------------------------------------


@dev_method("anvil_getAutomine", "hardhat_getAutomine")
def get_automine(api: Api) -> bool:
    """Whether each transaction gets a block at once."""
    return bool(api.dev.settings().automine)


@dev_method("evm_setAutomine", "anvil_setAutomine")
async def set_automine(api: Api, enabled: bool) -> None:
    """Enable or disable a block at once for each transaction. Enabling it stops blocks at intervals."""
    if enabled:
        await api.dev.change(automine=1, interval_ms=None)
    else:
        await api.dev.change(automine=0)


@dev_method("evm_setIntervalMining", "anvil_setIntervalMining")
async def set_interval_mining(api: Api, seconds: Amount) -> None:
    """Make a block every so many seconds, and no others for transactions. 0: only evm_mine makes blocks."""
    if seconds > 2**32:
        raise invalid_params("invalid argument 0: the interval must be at most 2^32 seconds")
    await api.dev.change(automine=0, interval_ms=1000 * seconds or None)


@dev_method("anvil_getIntervalMining")
def get_interval_mining(api: Api) -> int | None:
    """Seconds between two blocks; null without blocks at intervals."""
    interval_ms = api.dev.settings().interval_ms
    return None if interval_ms is None else interval_ms // 1000


@dev_method("evm_mine_detailed", "anvil_mine_detailed")
async def mine_detailed(api: Api, moment: MomentArgument = ANY_TIME) -> list[Json | None]:
    """As evm_mine. Returns the new blocks with their transactions."""
    before = api.backend.chain.head.number
    await mine(api, moment)
    made = range(before + 1, api.backend.chain.head.number + 1)
    return [await awaited(get_block(api, number, True)) for number in made]


# --- headers ------------------------------------------------------------------------------------


@dev_method("anvil_setBlockTimestampInterval")
async def set_timestamp_interval(api: Api, seconds: Amount) -> None:
    """Set the number of seconds between the timestamps of further blocks, independent of the clock."""
    if not 0 < seconds < 2**32:
        raise invalid_params("invalid argument 0: the interval must be 1 to 2^32 - 1 seconds")
    await api.dev.change(time_step=seconds)


@dev_method("anvil_removeBlockTimestampInterval")
async def remove_timestamp_interval(api: Api) -> bool:
    """Undo anvil_setBlockTimestampInterval. Returns whether it was set."""
    was = api.dev.settings().time_step is not None
    await api.dev.change(time_step=None)
    return was


@cheat("setNextBlockBaseFeePerGas")
async def set_next_base_fee(api: Api, wei: Amount) -> None:
    """Set the next block's base fee."""
    await api.dev.change(base_fee=wei)


@cheat("setMinGasPrice")
def set_min_gas_price(api: Api, wei: Amount) -> None:
    """Always an error: blocks have a base fee (EIP-1559)."""
    raise invalid_params("a minimum gas price is not supported when EIP-1559 is active; set the base fee instead")


@dev_method("anvil_setBlockGasLimit", "evm_setBlockGasLimit")
async def set_gas_limit(api: Api, gas: Amount) -> bool:
    """Set the gas limit of all further blocks. One above 2^63 - 1 is lowered to that."""
    if gas < GAS_LIMIT_MIN:
        raise invalid_params(f"invalid argument 0: a gas limit is at least {GAS_LIMIT_MIN}")
    await api.dev.change(gas_limit=min(gas, GAS_LIMIT_MAX))
    return True


@cheat("setCoinbase")
async def set_coinbase(api: Api, address: Address) -> None:
    """Set the address that gets the tips of further blocks."""
    await api.dev.change(coinbase=int.from_bytes(address, "big"))


@cheat("setPrevRandao", "anvil_setNextBlockPrevRandao")
async def set_prev_randao(api: Api, value: Amount) -> None:
    """Set the next block's prevRandao."""
    await api.dev.change(prev_randao=value)


# --- undoing ------------------------------------------------------------------------------------


@dev_method("anvil_rollback")
async def rollback(api: Api, depth: Amount = 1) -> None:
    """Return to the block this many heights below the head."""
    if depth > api.backend.chain.head.number:
        raise invalid_params(f"invalid argument 0: the chain has {api.backend.chain.head.number} blocks")
    if depth:
        await _remove_blocks(api, depth)


async def _remove_blocks(api: Api, depth: int) -> None:
    if not await api.dev.order(Rollback(depth)):
        raise refused(f"the state of block {api.backend.chain.head.number - depth} is not available")


@dev_method("anvil_reorg")
async def reorg(
    api: Api,
    depth: Amount,
    transactions: Annotated[tuple[tuple[TransactionRequest | bytes, int], ...], new_transactions] = (),
) -> None:
    """Replace the latest blocks by the same number of new ones.

    ``transactions``: [[call or raw transaction, block index]].
    """
    if not 0 < depth <= api.backend.chain.head.number:
        raise invalid_params(f"invalid argument 0: 1 to {api.backend.chain.head.number} blocks can be replaced")
    if any(index >= depth for _, index in transactions):
        raise invalid_params(f"invalid argument 1: a transaction's block is 0 to {depth - 1}")
    settings = api.dev.settings()
    await api.dev.change(automine=0, interval_ms=None)
    try:
        await _remove_blocks(api, depth)
        for block in range(depth):
            for transaction in [tx for tx, index in transactions if index == block]:
                if isinstance(transaction, bytes):
                    await send_encoded(api, transaction)
                else:
                    await send_transaction(api, transaction)
            await api.dev.mine(1, 0)
    finally:
        await api.dev.change(automine=settings.automine, interval_ms=settings.interval_ms)


@cheat("reset")
async def reset(api: Api, forking: AnyJson = None) -> None:
    """Return to the genesis block, and delete the waiting transactions and the snapshots.

    ``forking``: {forking: {jsonRpcUrl, blockNumber}} starts again from another block of another chain. Without the URL
    it is that of the network; without the number it is the latest block. Only on networks with --fork-url.
    """
    await api.dev.order(Reset(await _start(api, forking) if forking else None))


def _forking(value: object) -> tuple[str, int | None]:
    """Parse the options of anvil_reset: (URL or empty, block number or None)."""
    options = fields(fields(value, "options").get("forking") or {}, "forking")
    url, number = options.get("jsonRpcUrl") or "", options.get("blockNumber")
    if not isinstance(url, str) or (url and not url.startswith(("http://", "https://"))):
        raise ParameterError("forking.jsonRpcUrl is not an http:// or https:// URL")
    return url, None if number is None else named(amount, number, "forking.blockNumber")


async def _start(api: Api, forking: object) -> Start | None:
    """The block that the user names; None for that of the genesis file. Raises RpcError."""
    pinned, pin = api.backend.chain.pinned, api.backend.chain.genesis.pin
    if pinned is None or pin is None:
        raise refused("only a network that was started with --fork-url can start again from a block of another chain")
    url, chosen = parse(_forking, forking, 0)
    if not url and chosen == pin.number:
        return None
    try:
        start = await pinned.start_again(url, chosen)
    except CannotFetch as problem:
        raise refused(str(problem)) from None
    return None if start.block_hash == pin.block_hash else start


@dev_method("hardhat_dropTransaction")
async def drop_hardhat_transaction(api: Api, transaction_hash: Hash32) -> bool:
    """As anvil_dropTransaction. Returns whether the transaction was there."""
    return await drop_transaction(api, transaction_hash) is not None


@dev_method("anvil_dropTransaction")
async def drop_transaction(api: Api, transaction_hash: Hash32) -> str | None:
    """Drop a waiting transaction from the pools of all nodes. Returns its hash, or null if it is not there."""
    if transaction_hash not in api.backend.pool:
        return None
    await api.dev.order(Drop(transaction_hash))
    return to_data(transaction_hash)


@dev_method("anvil_dropAllTransactions", "hardhat_dropAllTransactions")
async def drop_all_transactions(api: Api) -> None:
    """Drop all waiting transactions from the pools of all nodes."""
    await api.dev.order(Drop())


@cheat("setLoggingEnabled")
def set_logging(api: Api, enabled: bool) -> None:
    """Whether this node logs what contracts say with console.log, and where calls fail."""
    api.dev.check()
    api.dev.logs_calls = enabled
