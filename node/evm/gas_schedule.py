"""All gas prices that a fork can change.

Names follow the Yellow Paper's appendix G and the EIPs. Defaults are those of Paris. A comment below a price names the
EIP that set it, and what the price is for.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.primitives.frozen import guarded

PAID_BEFORE_CODE: Final = frozenset(
    (
        "tx_base", "tx_create", "tx_data_zero", "tx_data_nonzero", "tx_access_list_address", "tx_access_list_slot",
        "tx_floor_per_token", "authorization_new_account", "authorization_base", "refund_quotient",
        "tx_recipient", "tx_value", "tx_floor_per_byte", "account_write", "state_delegation",
    )
)  # fmt: skip
"""Prices that execution/ charges or refunds. Virtual machines do not use them."""


@guarded
class GasSchedule:
    """The prices of one fork."""

    # transactions
    tx_base: int = 21_000
    tx_create: int = 32_000
    tx_recipient: int = 0
    """EIP-2780: for a recipient other than the sender. Before, ``tx_base`` included it."""
    tx_value: int = 0
    """EIP-2780: for a value above 0 to such a recipient. Before, ``tx_base`` included it."""
    tx_data_zero: int = 4
    tx_data_nonzero: int = 16
    """EIP-2028."""
    tx_access_list_address: int = 2_400
    tx_access_list_slot: int = 1_900
    """EIP-2930."""
    tx_floor_per_token: int = 0
    """EIP-7623: 10 from Prague; 0 if there is no floor. A zero byte is 1 token, another byte 4."""
    tx_floor_per_byte: int = 0
    """EIP-7976, 7981: for each byte of data and access list, on top of the price of the recipient. 0 before."""
    initcode_word: int = 0
    """EIP-3860: 2 from Shanghai."""
    authorization_new_account: int = 25_000
    """EIP-7702: part of the intrinsic gas, for each authorization."""
    authorization_base: int = 12_500
    """EIP-7702: the price if the authority exists. The difference is refunded."""
    account_write: int = 0
    """EIP-2780: for an authority that the transaction has not changed yet."""
    refund_quotient: int = 5
    """EIP-3529."""
    # memory and copies
    memory_word: int = 3
    memory_quadratic_divisor: int = 512
    copy_word: int = 3
    keccak_word: int = 6
    exp_byte: int = 50
    log_topic: int = 375
    log_data_byte: int = 8
    # state access
    cold_account: int = 2_600
    warm_access: int = 100
    cold_slot: int = 2_100
    """EIP-2929. Before it all three are 0: the instruction table has the fixed prices of that time."""
    sstore_noop: int = 100
    """For a write of the same value, or to a slot that the transaction has changed already (EIP-1283, 2200, 2929)."""
    sstore_set: int = 20_000
    sstore_reset: int = 2_900
    """5,000 minus the price of a cold slot."""
    sstore_clear_refund: int = 4_800
    """EIP-3529."""
    sstore_cold_discount: int = 0
    """EIP-8038: 100. A cold slot does not also pay the warm price."""
    sstore_stipend_guard: int = 2_300
    """EIP-2200: SSTORE halts if no more gas than this is left. 0 without that rule."""
    # calls and creation
    call_value: int = 9_000
    call_stipend: int = 2_300
    new_account: int = 25_000
    create: int = 32_000
    code_deposit_byte: int = 200
    self_destruct: int = 5_000
    self_destruct_new_account: int = 25_000
    """If the beneficiary is a new account."""
    self_destruct_refund: int = 0
    """24,000 for each destroyed account before EIP-3529."""
    # state gas, for new state (EIP-8037)
    state_account: int = 0
    state_slot: int = 0
    state_code_byte: int = 0
    state_delegation: int = 0
    code_deposit_word: int = 0
    """EIP-8037: for hashing the code, paid in regular gas."""
