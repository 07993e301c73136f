"""Errors for invalid transactions and blocks. Each has a reason, named as in the official test suite, and the facts.

Invalid input raises an error. A failure of code in the EVM is a value (evm/outcome.py). An assertion fails only for a
bug in evmesh.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

SHOWN_BYTES_MAX: Final = 64
"""The maximum length of a fact in a message."""


class TransactionReason(StrEnum):
    """Why a transaction is invalid (TransactionException of execution-spec-tests)."""

    TYPE_NOT_SUPPORTED = "TYPE_NOT_SUPPORTED"
    RLP_INVALID = "RLP_INVALID"
    RLP_LEADING_ZEROS = "RLP_LEADING_ZEROS"
    RLP_ERROR_SIZE = "RLP_ERROR_SIZE"
    ADDRESS_TOO_LONG = "ADDRESS_TOO_LONG"
    ADDRESS_TOO_SHORT = "ADDRESS_TOO_SHORT"
    INVALID_CHAINID = "INVALID_CHAINID"
    INVALID_SIGNATURE_VRS = "INVALID_SIGNATURE_VRS"
    EC_RECOVERY_FAIL = "EC_RECOVERY_FAIL"
    NONCE_IS_MAX = "NONCE_IS_MAX"
    NONCE_MISMATCH_TOO_LOW = "NONCE_MISMATCH_TOO_LOW"
    NONCE_MISMATCH_TOO_HIGH = "NONCE_MISMATCH_TOO_HIGH"
    INTRINSIC_GAS_TOO_LOW = "INTRINSIC_GAS_TOO_LOW"
    INTRINSIC_GAS_BELOW_FLOOR_GAS_COST = "INTRINSIC_GAS_BELOW_FLOOR_GAS_COST"
    INSUFFICIENT_ACCOUNT_FUNDS = "INSUFFICIENT_ACCOUNT_FUNDS"
    INSUFFICIENT_MAX_FEE_PER_GAS = "INSUFFICIENT_MAX_FEE_PER_GAS"
    PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS = "PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS"
    GAS_ALLOWANCE_EXCEEDED = "GAS_ALLOWANCE_EXCEEDED"
    GAS_LIMIT_EXCEEDS_MAXIMUM = "GAS_LIMIT_EXCEEDS_MAXIMUM"
    GASLIMIT_PRICE_PRODUCT_OVERFLOW = "GASLIMIT_PRICE_PRODUCT_OVERFLOW"
    INITCODE_SIZE_EXCEEDED = "INITCODE_SIZE_EXCEEDED"
    SENDER_NOT_EOA = "SENDER_NOT_EOA"
    TYPE_1_TX_PRE_FORK = "TYPE_1_TX_PRE_FORK"
    TYPE_2_TX_PRE_FORK = "TYPE_2_TX_PRE_FORK"
    TYPE_3_TX_PRE_FORK = "TYPE_3_TX_PRE_FORK"
    TYPE_3_TX_ZERO_BLOBS = "TYPE_3_TX_ZERO_BLOBS"
    TYPE_3_TX_BLOB_COUNT_EXCEEDED = "TYPE_3_TX_BLOB_COUNT_EXCEEDED"
    TYPE_3_TX_MAX_BLOB_GAS_ALLOWANCE_EXCEEDED = "TYPE_3_TX_MAX_BLOB_GAS_ALLOWANCE_EXCEEDED"
    TYPE_3_TX_INVALID_BLOB_VERSIONED_HASH = "TYPE_3_TX_INVALID_BLOB_VERSIONED_HASH"
    TYPE_3_TX_CONTRACT_CREATION = "TYPE_3_TX_CONTRACT_CREATION"
    INSUFFICIENT_MAX_FEE_PER_BLOB_GAS = "INSUFFICIENT_MAX_FEE_PER_BLOB_GAS"
    TYPE_4_TX_PRE_FORK = "TYPE_4_TX_PRE_FORK"
    TYPE_4_TX_CONTRACT_CREATION = "TYPE_4_TX_CONTRACT_CREATION"
    TYPE_4_EMPTY_AUTHORIZATION_LIST = "TYPE_4_EMPTY_AUTHORIZATION_LIST"
    TYPE_4_INVALID_AUTHORIZATION_FORMAT = "TYPE_4_INVALID_AUTHORIZATION_FORMAT"


class BlockReason(StrEnum):
    """Why a block is invalid (BlockException of execution-spec-tests)."""

    RLP_STRUCTURES_ENCODING = "RLP_STRUCTURES_ENCODING"
    INCORRECT_BLOCK_FORMAT = "INCORRECT_BLOCK_FORMAT"
    INVALID_BLOCK_HASH = "INVALID_BLOCK_HASH"
    UNKNOWN_PARENT = "UNKNOWN_PARENT"
    INVALID_BLOCK_NUMBER = "INVALID_BLOCK_NUMBER"
    INVALID_BLOCK_TIMESTAMP_OLDER_THAN_PARENT = "INVALID_BLOCK_TIMESTAMP_OLDER_THAN_PARENT"
    INVALID_GASLIMIT = "INVALID_GASLIMIT"
    INVALID_BASEFEE_PER_GAS = "INVALID_BASEFEE_PER_GAS"
    EXTRA_DATA_TOO_BIG = "EXTRA_DATA_TOO_BIG"
    IMPORT_IMPOSSIBLE_UNCLES_OVER_PARIS = "IMPORT_IMPOSSIBLE_UNCLES_OVER_PARIS"
    IMPORT_IMPOSSIBLE_DIFFICULTY_OVER_PARIS = "IMPORT_IMPOSSIBLE_DIFFICULTY_OVER_PARIS"
    INVALID_DIFFICULTY = "INVALID_DIFFICULTY"
    INVALID_UNCLES_HASH = "INVALID_UNCLES_HASH"
    TOO_MANY_UNCLES = "TOO_MANY_UNCLES"
    UNCLE_IN_CHAIN = "UNCLE_IN_CHAIN"
    UNCLE_IS_ANCESTOR = "UNCLE_IS_ANCESTOR"
    UNCLE_IS_BROTHER = "UNCLE_IS_BROTHER"
    UNCLE_UNKNOWN_PARENT = "UNCLE_UNKNOWN_PARENT"
    UNCLE_INVALID = "UNCLE_INVALID"
    INVALID_TRANSACTION = "INVALID_TRANSACTION"
    INVALID_TRANSACTIONS_ROOT = "INVALID_TRANSACTIONS_ROOT"
    INVALID_RECEIPTS_ROOT = "INVALID_RECEIPTS_ROOT"
    INVALID_STATE_ROOT = "INVALID_STATE_ROOT"
    INVALID_LOG_BLOOM = "INVALID_LOG_BLOOM"
    INVALID_GAS_USED = "INVALID_GAS_USED"
    GAS_USED_OVERFLOW = "GAS_USED_OVERFLOW"
    INVALID_WITHDRAWALS_ROOT = "INVALID_WITHDRAWALS_ROOT"
    INCORRECT_BLOB_GAS_USED = "INCORRECT_BLOB_GAS_USED"
    BLOB_GAS_USED_ABOVE_LIMIT = "BLOB_GAS_USED_ABOVE_LIMIT"
    INCORRECT_EXCESS_BLOB_GAS = "INCORRECT_EXCESS_BLOB_GAS"
    INVALID_REQUESTS = "INVALID_REQUESTS"
    INVALID_BLOCK_ACCESS_LIST = "INVALID_BLOCK_ACCESS_LIST"
    BLOCK_ACCESS_LIST_GAS_LIMIT_EXCEEDED = "BLOCK_ACCESS_LIST_GAS_LIMIT_EXCEEDED"
    INVALID_DEPOSIT_EVENT_LAYOUT = "INVALID_DEPOSIT_EVENT_LAYOUT"
    SYSTEM_CONTRACT_EMPTY = "SYSTEM_CONTRACT_EMPTY"
    SYSTEM_CONTRACT_CALL_FAILED = "SYSTEM_CONTRACT_CALL_FAILED"
    RLP_BLOCK_LIMIT_EXCEEDED = "RLP_BLOCK_LIMIT_EXCEEDED"


def worded(reason: str, facts: Mapping[str, object]) -> str:
    """A refusal in one line."""
    shown = ", ".join(f"{key}={_shown(value)}" for key, value in facts.items())
    return f"{reason} ({shown})" if shown else reason


def _shown(value: object) -> str:
    """The value for a message. Long ones, such as a bloom filter or code, are cut."""
    if not isinstance(value, bytes):
        return str(value)
    return "0x" + (value.hex() if len(value) <= SHOWN_BYTES_MAX else f"{value[:8].hex()}… ({len(value)} bytes)")


class InvalidTransaction(Exception):
    """The transaction is invalid. ``facts`` has the values that the message shows."""

    def __init__(self, reason: TransactionReason, **facts: object) -> None:
        super().__init__(worded(reason, facts))
        self.reason = reason
        self.facts = facts


class InvalidBlock(Exception):
    """The block is invalid. ``facts`` has the header's value and the correct one."""

    def __init__(self, reason: BlockReason, **facts: object) -> None:
        super().__init__(worded(reason, facts))
        self.reason = reason
        self.facts = facts


def check_equal(reason: BlockReason, header: object, ours: object) -> None:
    """Compare a value in a header with the correct one. Raises InvalidBlock."""
    if header != ours:
        raise InvalidBlock(reason, header=header, ours=ours)


def oversized_message(size: int, size_max: int) -> str:
    """geth's message for a transaction with too many bytes."""
    return f"oversized data: transaction size {size}, limit {size_max}"
