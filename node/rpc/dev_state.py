"""Methods of anvil and hardhat that change the state, the time or the sender of transactions on a development network.

With blocks on demand a change needs no block (dev_ledger.py); else it takes effect in the next (dev_transactions.py).
The method returns when the nodes have agreed on it. Without --dev it is an error.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_quantity
from evmesh.node.primitives.scalars import U64_MAX, U256_MAX, Address
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.methods import cheat, dev_method
from evmesh.node.rpc.parameters import Amount, StorageKey, amount, fields, storage_key
from evmesh.node.state.account import EMPTY_ACCOUNT, Account
from evmesh.node.types.operations import (
    CODE_BYTES_MAX,
    SetBalance,
    SetCode,
    SetNonce,
    SetStorage,
)


@frozen
class Moment:
    """The time and number of blocks for evm_mine."""

    timestamp: int | None = None
    blocks: int = 1


def moment(value: object) -> Moment:
    """A Unix time, or {timestamp, blocks} with both optional."""
    if not isinstance(value, dict):
        return Moment(amount(value))
    given = {name: item for name, item in fields(value, "options").items() if item is not None}
    return Moment(
        amount(given["timestamp"]) if "timestamp" in given else None,
        amount(given["blocks"]) if "blocks" in given else 1,
    )


MomentArgument: TypeAlias = Annotated[Moment, moment]


def slot(value: object) -> StorageKey:
    """A storage key, also as a number."""
    return StorageKey(amount(value), False) if isinstance(value, int) else storage_key(value)


ANY_TIME: Final = Moment()
SECONDS_MAX: Final = 10**12
"""anvil reads a larger time as milliseconds, which ganache's users send."""


def _account_at_head(api: Api, address: Address) -> Account | None:
    chain = api.backend.chain
    return chain.view_at(chain.head).account(address)


async def _set_field(api: Api, operation: SetBalance | SetNonce | SetCode, is_zero: bool) -> None:
    """Set an account's balance, nonce or code.

    An account that has only storage is empty (EIP-161). Writing a zero to it would remove it, so that write is skipped.
    """
    api.dev.check()
    account = _account_at_head(api, operation.address) if is_zero else None
    if account is None or not account.is_empty:
        await api.dev.change_state(operation)


@cheat("setBalance", "tenderly_setBalance")
async def set_balance(api: Api, address: Address, balance: Amount) -> None:
    """Set an account's balance in wei."""
    await _set_field(api, SetBalance(address, balance), is_zero=not balance)


@cheat("setNonce", "evm_setAccountNonce")
async def set_nonce(api: Api, address: Address, nonce: Amount) -> None:
    """Set an account's nonce."""
    if nonce > U64_MAX - 1:
        raise invalid_params("invalid argument 1: a nonce is below 2^64 - 1")
    await _set_field(api, SetNonce(address, nonce), is_zero=not nonce)


@cheat("setCode")
async def set_code(api: Api, address: Address, code: bytes) -> None:
    """Set an account's code. Empty code turns a contract into an ordinary account."""
    if len(code) > CODE_BYTES_MAX:
        raise invalid_params(f"invalid argument 1: {len(code)} bytes of code, at most {CODE_BYTES_MAX}")
    await _set_field(api, SetCode(address, code), is_zero=not code)


@dev_method("anvil_setStorageAt", "hardhat_setStorageAt")
async def set_storage_at(api: Api, address: Address, key: Annotated[StorageKey, slot], value: bytes) -> bool:
    """Set a storage slot. The value has 32 bytes."""
    if len(value) != 32:
        raise invalid_params(f"invalid argument 2: a slot's value has 32 bytes, not {len(value)}")
    await api.dev.change_state(SetStorage(address, key.slot, int.from_bytes(value, "big")))
    if api.backend.ledger is None and any(value) and _account_at_head(api, address) is None:
        raise refused("the account is empty, so the block has removed it with this slot (EIP-161): set its code first")
    return True


@cheat("addBalance", "tenderly_addBalance")
async def add_balance(api: Api, address: Address, wei: Amount) -> None:
    """Add wei to an account's balance at the head."""
    async with api.dev.adding:
        balance = (_account_at_head(api, address) or EMPTY_ACCOUNT).balance + wei
        if balance > U256_MAX:
            raise invalid_params("invalid argument 1: the balance would be above 2^256 - 1")
        await api.dev.change_state(SetBalance(address, balance))


# --- impersonation ------------------------------------------------------------------------------


@cheat("impersonateAccount")
def impersonate(api: Api, address: Address) -> None:
    """Let eth_sendTransaction of this node send transactions from this account without a signature."""
    api.dev.check()
    api.dev.impersonated[address] = None


@cheat("stopImpersonatingAccount")
def stop_impersonating(api: Api, address: Address) -> bool:
    """Undo anvil_impersonateAccount. Returns whether the account was impersonated."""
    api.dev.check()
    was = address in api.dev.impersonated
    api.dev.impersonated.pop(address, None)
    return was


@cheat("autoImpersonateAccount")
def impersonate_all(api: Api, enabled: bool) -> None:
    """Let eth_sendTransaction of this node send transactions from any account, or stop that."""
    api.dev.check()
    api.dev.impersonates_all = enabled


# --- blocks and time ----------------------------------------------------------------------------


@cheat("mine")
async def mine_many(api: Api, blocks: Amount = 1, interval: Amount = 0) -> None:
    """Make this many blocks, ``interval`` seconds apart. On a network with regular blocks, wait for them."""
    await api.dev.mine(blocks, interval)


@dev_method("evm_mine")
async def mine(api: Api, moment: MomentArgument = ANY_TIME) -> str:
    """Make a block, at this Unix time if given. Returns "0x0", like ganache."""
    if moment.timestamp is not None:
        await api.dev.set_next_time(moment.timestamp)
    await api.dev.mine(moment.blocks, 0)
    return "0x0"


@dev_method("evm_snapshot", "anvil_snapshot")
async def snapshot(api: Api) -> str:
    """Take a snapshot of the chain. Returns its id for evm_revert, on any node."""
    return to_quantity(await api.dev.take_snapshot())


@dev_method("evm_revert", "anvil_revert")
async def revert(api: Api, mark: Amount) -> bool:
    """Return to a snapshot: blocks, receipts, logs, accounts and time. False if there is none with this id.

    A network with regular blocks keeps its blocks, and restores the state in a new one.
    """
    return await api.dev.revert(mark)


@dev_method("evm_increaseTime", "anvil_increaseTime")
async def increase_time(api: Api, seconds: Amount) -> int:
    """Move the chain's clock forward. Returns how many seconds it is ahead of the node's clock."""
    async with api.dev.adding:
        return await api.dev.increase_time(seconds)


@dev_method("evm_setNextBlockTimestamp", "anvil_setNextBlockTimestamp")
async def set_next_timestamp(api: Api, timestamp: Amount) -> None:
    """Set the next block's Unix time. The chain's clock continues from there."""
    await api.dev.set_next_time(timestamp)


@dev_method("evm_setTime", "anvil_setTime")
async def set_time(api: Api, timestamp: Amount) -> int:
    """Set the chain's clock to this Unix time, in seconds or milliseconds. Returns how many seconds it has gained."""
    if timestamp > SECONDS_MAX:
        timestamp //= 1000
    before = api.dev.time()
    await api.dev.set_time(timestamp)
    return max(0, timestamp - before)
