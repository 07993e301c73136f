"""Records in memory that compiled code and Python share. The arena (arena.py) creates them, the bridge fills them."""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.types import Struct, i64, ptr, u64, u256

# --- how a frame ended ---
RUNNING: Final = 0
SUCCEEDED: Final = 1
REVERTED: Final = 2
OUT_OF_GAS: Final = 3
INVALID_OPCODE: Final = 4
STACK_UNDERFLOW: Final = 5
STACK_OVERFLOW: Final = 6
INVALID_JUMP: Final = 7
STATIC_WRITE: Final = 8
RETURN_DATA_OUT_OF_BOUNDS: Final = 9
ADDRESS_COLLISION: Final = 10
CODE_SIZE_EXCEEDED: Final = 11
INITCODE_SIZE_EXCEEDED: Final = 12
INVALID_CODE_PREFIX: Final = 13
UNPAID_DEPOSIT: Final = 14
"""Not enough gas to store new code."""
UNPAID_STIPEND: Final = 15
"""SSTORE with no more gas than a call's stipend."""
SENDER_UNFIT: Final = 98
"""The transaction has not started: its sender has code, another nonce or too little ether."""
GIVEN_UP: Final = 99
"""A table or an area is full, or Python could not answer. The plain machine runs the message again."""

# --- what a frame is ---
CALL: Final = 0
CREATE: Final = 1

# --- flags of an account ---
EXISTS: Final = 1
WARM: Final = 2
TOUCHED: Final = 4
CREATED: Final = 8
DESTROYED: Final = 16
CODE_LOADED: Final = 32
CODE_CHANGED: Final = 64
PRECOMPILE: Final = 128
HAS_STORAGE: Final = 256
"""Has storage from before this message, which prevents a creation (EIP-7610)."""
TOUCH_SURVIVES: Final = 512
"""Stays touched even after a revert (see state/journal.py)."""
BORN: Final = 1024
"""Created since the tables were empty. CREATED is only for the current transaction."""
ALWAYS_WARM: Final = 2048
"""Warm at the start of each transaction."""
LASTING: Final = EXISTS | CODE_LOADED | CODE_CHANGED | PRECOMPILE | HAS_STORAGE | TOUCH_SURVIVES | BORN | ALWAYS_WARM
"""The flags of an account that the next transaction keeps."""

# --- flags of a slot; WARM is shared ---
TRANSIENT: Final = 1 << 32
"""Added to the account's number for transient slots (EIP-1153)."""

# --- bytes of a jump map; 0 is no landing place ---
LANDING: Final = 1

# --- questions to Python ---
ASK_ACCOUNT: Final = 1
ASK_CODE: Final = 2
ASK_SLOT: Final = 3
ASK_PRECOMPILE: Final = 4
ASK_BLOCK_HASH: Final = 5

ROW_BYTES: Final = 16
"""A row of the instruction table: the address of the handler, then the base gas in 32 bits."""
STACK_BYTES: Final = 1 << 16
"""Each stack starts at a multiple of this, so that the stack pointer shows the number of words."""
JOURNAL_RECORD: Final = 128
CHANGE_RECORD: Final = 56
"""Number of the transaction, kind of change, number of the account or slot, and the new value."""
BALANCE: Final = 1
NONCE: Final = 2
CODE: Final = 3
"""Has no value: the account has the code, and no later transaction in the tables can change it."""
SLOT: Final = 4
DIGESTS: Final = 4096
DIGEST_BYTES: Final = 104
"""1 if the record is in use, the 64 bytes, and their hash."""
HASH_BYTES: Final = 40
"""The number of a block, and its hash as a word."""
NO_LIMIT: Final = 2**62


class Rules(Struct):
    """Prices and switches of a fork, with the names from ``gas_schedule.GasSchedule`` and ``spec.Spec``."""

    memory_word: u64
    memory_quadratic_divisor: u64
    copy_word: u64
    keccak_word: u64
    exp_byte: u64
    log_data_byte: u64
    cold_account: i64
    warm_access: i64
    cold_slot: i64
    sstore_noop: i64
    sstore_set: i64
    sstore_reset: i64
    sstore_clear_refund: i64
    sstore_cold_discount: i64
    sstore_stipend_guard: i64
    call_value: i64
    call_stipend: i64
    new_account: i64
    self_destruct_new_account: i64
    code_deposit_byte: u64
    code_deposit_word: u64
    state_account: i64
    state_slot: i64
    state_code_byte: i64
    tx_recipient: i64
    self_destruct_refund: i64
    initcode_word: u64
    initcode_size_max: u64
    code_size_max: u64
    contract_nonce: u64
    keeps_64th: u64
    new_account_needs_value: u64
    self_destruct_pays_new_account: u64
    unpaid_deposit_fails: u64
    rejects_ef_code: u64
    self_destruct_only_created: u64
    delegations: u64
    storage_collides: u64
    transfer_logs: u64
    self_destruct_burns: u64


class Surroundings(Struct):
    """Values of the block and the transaction as words."""

    origin: u256
    gas_price: u256
    coinbase: u256
    timestamp: u256
    number: u256
    difficulty: u256
    prev_randao: u256
    gas_limit: u256
    chain_id: u256
    base_fee: u256
    blob_base_fee: u256
    slot_number: u256


class Run(Struct):
    """A message with all its calls. Areas have a start, a size in use in bytes, and a capacity.

    Python sets the fields up to ``answer`` before each message, and reads them after it.
    """

    given_up: u64
    refund: i64
    accounts_count: u64
    slots_count: u64
    journal_length: u64
    journal_mark: u64
    """The position of the newest checkpoint: the running frame's, or that of a call that is about to start."""
    logs_length: u64
    logs_count: u64
    returned_size: u64
    init_codes_length: u64
    deployed_length: u64
    blob_hashes: ptr
    blob_count: u64
    answer: u256
    """Python's answer. At the start it is the target of the message."""
    hashes: ptr
    """256 pairs of block number and hash. The position is the low byte of the number."""
    question_gas: i64
    callback: ptr
    rules: ptr
    surroundings: ptr
    rows: ptr
    transaction: u64
    """The number of the transaction. Accounts of earlier ones are reset when this one first uses them."""
    active: ptr
    """The numbers of the accounts that this transaction has used, 32 bits each."""
    active_count: u64
    destroys: u64
    """Not 0 if this transaction has marked an account for deletion, even if that was reverted."""
    modulus: u256
    """The modulus of the latest MULMOD, followed by values computed from it (``runtime/moduli``)."""
    modulus_shifted: u256
    modulus_inverse: u256
    modulus_bits: u256
    modulus_known: u64
    digests: ptr
    """Known hashes of 64 bytes: see ``runtime/digests``."""
    seed: u64
    """A random number in all hashes, so that nobody can choose keys that collide."""
    frames: ptr
    stacks: ptr
    memory_end: ptr
    accounts: ptr
    accounts_capacity: u64
    accounts_index: ptr
    accounts_mask: u64
    slots: ptr
    slots_capacity: u64
    slots_index: ptr
    slots_mask: u64
    journal: ptr
    journal_capacity: u64
    logs: ptr
    logs_capacity: u64
    returned: ptr
    returned_capacity: u64
    init_codes: ptr
    init_codes_capacity: u64
    deployed: ptr
    deployed_capacity: u64
    changes: ptr
    """The changes of each transaction, for the block's access list: see ``runtime/changes``."""
    changes_length: u64
    changes_capacity: u64
    is_system_call: u64
    """Not 0 while no account is always warm."""


class Frame(Struct):
    """A call frame. ``gas``, ``pc`` and ``sp`` are only current while another frame runs, and at the end."""

    gas: i64
    pc: ptr
    sp: ptr
    run: ptr
    stack: ptr
    memory: ptr
    memory_size: u64
    code: ptr
    code_size: u64
    jumps: ptr
    data: ptr
    data_size: u64
    account: ptr
    caller: u256
    value: u256
    is_static: u64
    depth: u64
    kind: u64
    status: u64
    output: ptr
    output_size: u64
    wanted_offset: u64
    wanted_size: u64
    """The position in this frame's memory for the output of its child, and the maximum size there."""
    journal_mark: u64
    logs_mark: u64
    logs_count_mark: u64
    refund_mark: i64
    init_codes_mark: u64
    account_paid: i64
    """The state gas for the account that the latest child creates.

    The frame gets it back if the child fails (EIP-8037).
    """
    is_outermost: u64
    state_gas: i64
    """See ``evm/state_gas.py``."""
    withheld: i64
    """Gas that the frame has but may not use, because the call must be short. ``gas`` is without it.

    If ``gas`` falls below 0, the call is given up. Code sees the sum, so it cannot notice the limit.
    """


class Account(Struct):
    """An account. The journal has copies of the fields from ``balance`` to ``flags``."""

    address: u256
    balance: u256
    code_hash: u256
    nonce: u64
    code: ptr
    code_size: u64
    jumps: ptr
    flags: u64
    position: u64
    number: u64
    kept_at: u64
    """The position of the newest copy in the journal. It is outdated if the journal is shorter now.

    LISTED after the changes of the transaction were added to ``Run.changes``.
    """
    wrote: u64
    """Not 0 if the account has written storage since the tables were empty, even if that was reverted."""
    transaction: u64
    """The last transaction that used it."""
    looked_at: u64
    """Not 0 if code has accessed the account and paid for that, even if it was reverted (EIP-7928)."""


LISTED: Final = 2**64 - 1
ACCOUNT_JOURNALED: Final = 104
"""The size of the fields from ``balance`` to ``flags``."""


class Slot(Struct):
    """A storage slot. The journal has copies of ``value`` and ``flags``."""

    key: u256
    value: u256
    flags: u64
    original: u256
    loaded: u256
    """The value that Python returned."""
    loaded_flags: u64
    owner: u64
    """The number of the account, plus TRANSIENT."""
    position: u64
    kept_at: u64
    transaction: u64
    looked_at: u64


class Order(Struct):
    """A transaction and its results. Wei are words, gas is i64."""

    sender: u256
    target: u256
    value: u256
    cost: u256
    """The price of its gas and its blobs."""
    price: u256
    tip: u256
    """The coinbase's part of the gas price."""
    funds: u256
    """With ``checks_sender``: the balance that the sender needs."""
    gas_limit: i64
    gas: i64
    """The gas for the message."""
    state_gas: i64
    """The gas for new state only (EIP-8037)."""
    floor: i64
    refund_quotient: u64
    warm_coinbase: u64
    removes_empty: u64
    lists_changes: u64
    """0, or the number for the transaction's changes in the list."""
    call_gas: i64
    """0 for a transaction. For a call that must be short, the gas that it may use; its changes are reverted."""
    checks_sender: u64
    """Not 0 if the caller has not compared the sender's account with ``nonce`` and ``funds``."""
    nonce: u64
    is_system_call: u64
    is_long: u64
    """Not 0 if other threads of Python may run meanwhile."""
    access_list: ptr
    """(address, number of slots, slots) as words."""
    access_list_size: u64
    data_size: u64
    status: u64
    gas_used: i64
    gas_used_before_refund: i64
    gas_left: i64
    state_gas_left: i64
    """The state gas at the end of the outermost frame."""


SLOT_JOURNALED: Final = 40
"""The size of ``value`` and ``flags``."""
EMPTY_KECCAK: Final = 0xC5D2460186F7233C927E7DB2DCC703C0E500B653CA82273B7BFAD8045D85A470
