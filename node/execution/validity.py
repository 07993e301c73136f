"""Checks whether a transaction is valid as the next one in a block. Changes nothing.

    check_static       checks that need only the transaction, the fork and the gas limit; the pool uses them too
    check_transaction  check_static + fees, gas left in the block, nonce, balance, sender's code -> CheckedTransaction

EIP-155, 1559, 2681, 2930, 3607, 3860, 4844, 7594, 7623, 7702, 7825.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.crypto.secp256k1 import HALF_ORDER
from evmesh.node.evm.addresses import delegation_target
from evmesh.node.evm.machine import BlockTables
from evmesh.node.evm.spec import GAS_PER_BLOB, BlobRules, Spec
from evmesh.node.execution.intrinsic import intrinsic_gas
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.scalars import U64_MAX, Address
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.operations import ORDERS, MalformedOperations, Operation, RestoreState, decode_operations
from evmesh.node.types.transactions import ACCESS_LIST, BLOB, FEE_MARKET, LEGACY, SET_CODE, UNSIGNED, Transaction

VERSIONED_HASH_VERSION_KZG: Final = 1
"""First byte of a blob's versioned hash (EIP-4844)."""

_PRE_FORK: Final = {
    ACCESS_LIST: TransactionReason.TYPE_1_TX_PRE_FORK,
    FEE_MARKET: TransactionReason.TYPE_2_TX_PRE_FORK,
    BLOB: TransactionReason.TYPE_3_TX_PRE_FORK,
    SET_CODE: TransactionReason.TYPE_4_TX_PRE_FORK,
}


@frozen
class StaticCheck:
    """The results of ``check_static``, and the rules and the chain for which they hold."""

    spec: Spec
    chain_id: int
    sender: Address
    intrinsic_gas: int
    floor_gas: int
    blob_gas: int
    cost: int
    """Its ``maximum_cost``."""


@frozen
class CheckedTransaction:
    """A valid transaction, ready for ``apply_transaction``. Prices in wei."""

    tx: Transaction
    sender: Address
    intrinsic_gas: int
    floor_gas: int
    blob_gas: int
    effective_gas_price: int
    blob_base_fee: int


def check_static(tx: Transaction, spec: Spec, chain_id: int, gas_limit: int) -> StaticCheck:
    """The checks that do not depend on state or fees. ``gas_limit``: of the block. Raises InvalidTransaction."""
    known = tx.static_check  # the pool has checked most transactions of a block
    if type(known) is StaticCheck and known.spec is spec and known.chain_id == chain_id and tx.gas_limit <= gas_limit:
        return known
    if tx.type not in spec.transaction_types:
        raise InvalidTransaction(_PRE_FORK.get(tx.type, TransactionReason.TYPE_NOT_SUPPORTED), type=tx.type)
    if tx.chain_id is not None and tx.chain_id != chain_id:
        raise InvalidTransaction(TransactionReason.INVALID_CHAINID, have=tx.chain_id, want=chain_id)
    if tx.chain_id is not None and tx.type == LEGACY and not spec.chain_id_in_signature:
        raise InvalidTransaction(TransactionReason.INVALID_SIGNATURE_VRS, v=tx.v)
    if spec.low_s and tx.s > HALF_ORDER:
        raise InvalidTransaction(TransactionReason.INVALID_SIGNATURE_VRS, r=tx.r, s=tx.s)
    gas_max = spec.transaction_gas_limit_max
    if gas_max is not None and tx.gas_limit > gas_max:
        raise InvalidTransaction(TransactionReason.GAS_LIMIT_EXCEEDS_MAXIMUM, gas_limit=tx.gas_limit, maximum=gas_max)
    intrinsic, floor = check_gas_limit(tx, spec)
    if tx.gas_limit > gas_limit:
        raise InvalidTransaction(TransactionReason.GAS_ALLOWANCE_EXCEEDED, gas_limit=tx.gas_limit, available=gas_limit)
    check_initcode(tx, spec)
    sender = tx.sender
    if tx.nonce >= U64_MAX:
        raise InvalidTransaction(TransactionReason.NONCE_IS_MAX, sender=sender, tx_nonce=tx.nonce)
    check_tip(tx, sender)
    blob_gas = 0
    if tx.type == BLOB:
        assert spec.blobs is not None, "a fork with blob transactions has blob rules"
        blob_gas = check_blobs(tx, spec.blobs)
    elif tx.type == UNSIGNED and tx.to == ORDERS:
        orders_of(tx)
    if tx.ordinary_type == SET_CODE:
        if SET_CODE not in spec.transaction_types:
            raise InvalidTransaction(_PRE_FORK[SET_CODE], type=SET_CODE)
        if tx.to is None:
            raise InvalidTransaction(TransactionReason.TYPE_4_TX_CONTRACT_CREATION, sender=sender)
        if not tx.authorization_list:
            raise InvalidTransaction(TransactionReason.TYPE_4_EMPTY_AUTHORIZATION_LIST, sender=sender)
    known = StaticCheck(spec, chain_id, sender, intrinsic, floor, blob_gas, maximum_cost(tx))
    remember(tx, "static_check", known)
    return known


# --- one function for each rule; execution/calls.py uses those that also apply to calls ---


def check_gas_limit(tx: Transaction, spec: Spec, sender: Address | None = None) -> tuple[int, int]:
    """Check that the gas limit covers intrinsic gas and floor (EIP-7623); return both. Raises InvalidTransaction."""
    intrinsic, floor = intrinsic_gas(tx, spec, sender)
    if tx.gas_limit < intrinsic:
        raise InvalidTransaction(TransactionReason.INTRINSIC_GAS_TOO_LOW, gas_limit=tx.gas_limit, needed=intrinsic)
    if tx.gas_limit < floor:
        raise InvalidTransaction(
            TransactionReason.INTRINSIC_GAS_BELOW_FLOOR_GAS_COST, gas_limit=tx.gas_limit, needed=floor
        )
    most = spec.execution_gas_max
    if most is not None and max(intrinsic, floor) > most:
        raise InvalidTransaction(
            TransactionReason.GAS_LIMIT_EXCEEDS_MAXIMUM, gas_limit=max(intrinsic, floor), maximum=most
        )
    return intrinsic, floor


def check_initcode(tx: Transaction, spec: Spec) -> None:
    """Check the size of the init code (EIP-3860). Raises InvalidTransaction."""
    size_max = spec.evm.initcode_size_max
    if tx.to is None and size_max is not None and len(tx.data) > size_max:
        raise InvalidTransaction(TransactionReason.INITCODE_SIZE_EXCEEDED, size=len(tx.data), maximum=size_max)


def check_tip(tx: Transaction, sender: Address) -> None:
    """Check that the priority fee is not above the maximum fee (EIP-1559). Raises InvalidTransaction."""
    if tx.max_priority_fee_per_gas > tx.max_fee_per_gas:
        raise InvalidTransaction(
            TransactionReason.PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS,
            sender=sender,
            max_priority_fee_per_gas=tx.max_priority_fee_per_gas,
            max_fee_per_gas=tx.max_fee_per_gas,
        )


def check_fee(tx: Transaction, sender: Address, base_fee: int) -> None:
    """Check that the maximum fee covers the block's base fee. Raises InvalidTransaction."""
    if tx.max_fee_per_gas < base_fee:
        raise InvalidTransaction(
            TransactionReason.INSUFFICIENT_MAX_FEE_PER_GAS,
            sender=sender,
            max_fee_per_gas=tx.max_fee_per_gas,
            base_fee=base_fee,
        )


def check_blob_fee(tx: Transaction, sender: Address, blob_base_fee: int) -> None:
    """Check that the maximum blob fee covers the block's blob base fee (EIP-4844). Raises InvalidTransaction."""
    if tx.max_fee_per_blob_gas < blob_base_fee:
        raise InvalidTransaction(
            TransactionReason.INSUFFICIENT_MAX_FEE_PER_BLOB_GAS,
            sender=sender,
            max_fee_per_blob_gas=tx.max_fee_per_blob_gas,
            blob_base_fee=blob_base_fee,
        )


def orders_of(tx: Transaction) -> tuple[Operation, ...]:
    """The state changes in an unsigned transaction to ORDERS. Raises InvalidTransaction."""
    try:
        orders = decode_operations(tx.data)
    except MalformedOperations as error:
        raise InvalidTransaction(TransactionReason.RLP_INVALID, problem=str(error)) from error
    if any(isinstance(order, RestoreState) for order in orders[:-1]):
        raise InvalidTransaction(TransactionReason.RLP_INVALID, problem="a restored state must be the last order")
    return orders


def check_blobs(tx: Transaction, rules: BlobRules) -> int:
    """Check the blob hashes and their number; return the blob gas. Raises InvalidTransaction."""
    hashes = tx.blob_versioned_hashes
    if tx.to is None:
        raise InvalidTransaction(TransactionReason.TYPE_3_TX_CONTRACT_CREATION)
    if not hashes:
        raise InvalidTransaction(TransactionReason.TYPE_3_TX_ZERO_BLOBS)
    count_max = rules.max if rules.max_per_transaction is None else min(rules.max, rules.max_per_transaction)
    if len(hashes) > count_max:
        raise InvalidTransaction(TransactionReason.TYPE_3_TX_BLOB_COUNT_EXCEEDED, blobs=len(hashes), maximum=count_max)
    for index, versioned_hash in enumerate(hashes):
        if len(versioned_hash) != 32 or versioned_hash[0] != VERSIONED_HASH_VERSION_KZG:
            raise InvalidTransaction(
                TransactionReason.TYPE_3_TX_INVALID_BLOB_VERSIONED_HASH, index=index, hash=versioned_hash
            )
    return len(hashes) * GAS_PER_BLOB


def check_transaction(
    tx: Transaction,
    *,
    accounts: JournaledState | BlockTables,
    spec: Spec,
    chain_id: int,
    base_fee: int,
    blob_base_fee: int,
    gas_available: int,
    blob_gas_available: int,
    any_nonce: bool = False,
) -> CheckedTransaction:
    """Check whether ``tx`` is valid as the next transaction in a block. Fees in wei. Raises InvalidTransaction.

    ``any_nonce``: only for a rehearsal, whose results nobody keeps.
    """
    static = check_static(tx, spec, chain_id, gas_available)
    sender = static.sender
    if not tx.is_free:
        check_fee(tx, sender, base_fee)
    if static.blob_gas:
        if static.blob_gas > blob_gas_available:
            raise InvalidTransaction(
                TransactionReason.TYPE_3_TX_MAX_BLOB_GAS_ALLOWANCE_EXCEEDED,
                blob_gas=static.blob_gas,
                available=blob_gas_available,
            )
        check_blob_fee(tx, sender, blob_base_fee)
    nonce, balance, code = accounts.payer(sender)
    if tx.nonce != nonce and not any_nonce:
        raise nonce_mismatch(sender, tx.nonce, nonce)
    check_funds(sender, balance, static.cost)
    if code and tx.type != UNSIGNED:
        check_sender_code(sender, code, spec)
    price = tx.effective_gas_price(base_fee)
    return CheckedTransaction(tx, sender, static.intrinsic_gas, static.floor_gas, static.blob_gas, price, blob_base_fee)


def maximum_cost(tx: Transaction) -> int:
    """The balance that the sender needs, in wei: gas and blob gas at their maximum fees, and the value."""
    cost = tx.gas_limit * tx.max_fee_per_gas + tx.value
    if tx.blob_versioned_hashes:
        cost += len(tx.blob_versioned_hashes) * GAS_PER_BLOB * tx.max_fee_per_blob_gas
    return cost


def nonce_mismatch(sender: Address, tx_nonce: int, state_nonce: int) -> InvalidTransaction:
    """The error for a nonce that is too low or too high."""
    reason = (
        TransactionReason.NONCE_MISMATCH_TOO_LOW
        if tx_nonce < state_nonce
        else TransactionReason.NONCE_MISMATCH_TOO_HIGH
    )
    return InvalidTransaction(reason, sender=sender, tx_nonce=tx_nonce, state_nonce=state_nonce)


def check_funds(sender: Address, balance: int, cost: int) -> None:
    """Check that ``balance`` covers ``cost`` (wei). Raises InvalidTransaction."""
    if balance < cost:
        raise InvalidTransaction(
            TransactionReason.INSUFFICIENT_ACCOUNT_FUNDS, sender=sender, balance=balance, cost=cost
        )


def check_sender_code(sender: Address, code: bytes, spec: Spec) -> None:
    """Reject senders with code (EIP-3607), except delegations (EIP-7702). Raises InvalidTransaction.

    On development chains every account may send, as in anvil and hardhat.
    """
    if UNSIGNED in spec.transaction_types:
        return
    if code and not (spec.evm.delegations and delegation_target(code) is not None):
        raise InvalidTransaction(TransactionReason.SENDER_NOT_EOA, sender=sender, code_size=len(code))
