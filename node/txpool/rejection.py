"""Why the pool rejects a transaction, with geth's error messages."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from evmesh.node.execution.geth_words import geth_message
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason


class PoolCode(StrEnum):
    """Reasons that concern the pool. A transaction that is invalid for the EVM has a TransactionReason instead."""

    ALREADY_KNOWN = "ALREADY_KNOWN"
    REPLACEMENT_UNDERPRICED = "REPLACEMENT_UNDERPRICED"
    UNDERPRICED = "UNDERPRICED"
    POOL_FULL = "POOL_FULL"
    ACCOUNT_LIMIT = "ACCOUNT_LIMIT"
    DELEGATED_ACCOUNT_LIMIT = "DELEGATED_ACCOUNT_LIMIT"
    AUTHORITY_RESERVED = "AUTHORITY_RESERVED"
    OVERSIZED = "OVERSIZED"
    BLOBS_WITHOUT_SIDECAR = "BLOBS_WITHOUT_SIDECAR"
    NO_HEAD = "NO_HEAD"
    OTHER_FORK = "OTHER_FORK"


_NEVER_VALID: Final = frozenset(
    {
        TransactionReason.INVALID_CHAINID,
        TransactionReason.INVALID_SIGNATURE_VRS,
        TransactionReason.EC_RECOVERY_FAIL,
        TransactionReason.NONCE_IS_MAX,
        TransactionReason.INTRINSIC_GAS_TOO_LOW,
        TransactionReason.PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS,
        TransactionReason.TYPE_3_TX_CONTRACT_CREATION,
        TransactionReason.TYPE_3_TX_ZERO_BLOBS,
        TransactionReason.TYPE_3_TX_INVALID_BLOB_VERSIONED_HASH,
        TransactionReason.TYPE_4_TX_CONTRACT_CREATION,
        TransactionReason.TYPE_4_EMPTY_AUTHORIZATION_LIST,
    }
)


class PoolRejected(Exception):
    """The pool did not add the transaction. ``code`` is the reason, ``message`` is geth's text for it."""

    def __init__(self, code: PoolCode | TransactionReason, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message

    @property
    def permanent(self) -> bool:
        """Whether the transaction is invalid at every head, so that a peer that relayed it did not validate it."""
        return self.code in _NEVER_VALID


def rejected_by_rules(refusal: InvalidTransaction, for_other_fork: bool = False) -> PoolRejected:
    """Turn a validity error into a PoolRejected. ``for_other_fork``: its gas is enough there, so no peer is blamed."""
    return PoolRejected(PoolCode.OTHER_FORK if for_other_fork else refusal.reason, geth_message(refusal))


def insufficient_funds(balance: int, spent: int | None, what: str, cost: int) -> PoolRejected:
    """The error for a transaction that the sender cannot pay. All amounts in wei.

    ``spent`` is the cost of the sender's executable transactions, or None if ``cost`` alone exceeds the balance.
    """
    queued = "" if spent is None else f"queued cost {spent}, "
    return PoolRejected(
        TransactionReason.INSUFFICIENT_ACCOUNT_FUNDS,
        f"insufficient funds for gas * price + value: balance {balance}, {queued}{what} {cost}, "
        f"overshot {(spent or 0) + cost - balance}",
    )
