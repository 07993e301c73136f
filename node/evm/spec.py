"""``Spec``: the rules of one fork. ``node/forks`` has one for each; other code uses its fields, never its name."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, fields, replace
from typing import Any, Final

from evmesh.node.evm.gas_schedule import PAID_BEFORE_CODE, GasSchedule
from evmesh.node.evm.instruction import InstructionSet
from evmesh.node.primitives.frozen import guarded
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.blocks import LATER_FIELDS, later_fields

GAS_PER_BLOB: Final = 2**17
"""EIP-4844."""


@guarded
class Precompile:
    """A precompiled contract.

    ``gas(data)``: the price of a call. ``run(data)``: the output, or None for a failure, which uses all gas.
    """

    name: str
    gas: Callable[[bytes], int]
    run: Callable[[bytes], bytes | None]


@guarded
class BlobRules:
    """Blob parameters (EIP-4844, EIP-7840); counts of blobs, not gas."""

    target: int
    max: int
    base_fee_update_fraction: int
    min_base_fee: int = 1
    max_per_transaction: int | None = None
    """EIP-7594: 6 from Osaka."""
    reserve_base_cost: int | None = None
    """EIP-7918: 8192 from Osaka; None if the blob base fee has no reserve price."""


@guarded
class SystemCall:
    """A call by SYSTEM_ADDRESS at the start of a block. ``input``: the header field that it passes."""

    address: Address
    input: str
    """``parent_beacon_block_root`` (EIP-4788) or ``parent_hash`` (EIP-2935)."""


@guarded
class RequestSource:
    """The contract that the execution requests of one type come from (EIP-7685)."""

    request_type: int
    address: Address
    from_logs: bool = False
    """Deposits come from logs (EIP-6110), other requests from a system call (EIP-7002, EIP-7251)."""
    may_fail: bool = False
    """A missing or faulty contract gives no requests, but the block is valid. Only development chains set it."""


@guarded
class DifficultyRule:
    """How to compute the difficulty of a mined block from its parent's."""

    gradual: bool = True
    """EIP-2: the later a block, the more the difficulty falls. Before: one step up below 13 seconds, else one down."""
    counts_ommers: bool = True
    """EIP-100: steps of 9 seconds instead of 10, and one step more if the parent has ommers."""
    bomb_delay: int = 0
    """The number of blocks by which the difficulty bomb is delayed (EIP-649, 1234, 2384, 3554, 4345, 5133)."""


@guarded
class EvmRules:
    """A fork's rules for the EVM. Each machine lists the fields that it implements and refuses forks with others."""

    _: KW_ONLY
    gas: GasSchedule
    instructions: InstructionSet
    precompiles: Mapping[Address, Precompile]
    keeps_64th: bool = True
    """EIP-150: a frame keeps 1/64 of its gas at a call. Before, a call with more gas than is left halts."""
    new_account_needs_value: bool = True
    """EIP-161: a call pays for a new account only if it sends a value. Before, each call to a missing account did."""
    self_destruct_pays_new_account: bool = True
    """EIP-150."""
    contract_nonce: int = 1
    """The nonce of a new contract: 1 since EIP-161, 0 before."""
    unpaid_deposit_fails: bool = True
    """EIP-2: a creation that cannot pay for its code fails. Before, it created an account without code."""
    rejects_ef_code: bool = True
    """EIP-3541."""
    code_size_max: int | None = 24_576
    """In bytes (EIP-170); None for no limit."""
    initcode_size_max: int | None = None
    """In bytes (EIP-3860: 49,152 from Shanghai)."""
    self_destruct_only_created: bool = False
    """EIP-6780."""
    delegations: bool = False
    """EIP-7702: a call to an account with a delegation runs the delegated code."""
    storage_collides: bool = True
    """EIP-7610: creating a contract fails if the address has storage. Otherwise the contract keeps that storage."""
    transfer_logs: bool = False
    """EIP-7708: each transfer of ether emits a log."""
    self_destruct_burns: bool = True
    """Deleting a contract burns its balance. With EIP-8246 the account keeps it."""


class UnknownRule(Exception):
    """The machine does not implement a rule of the fork."""


def check_known(rules: EvmRules, known: frozenset[str], machine: str) -> None:
    """Check that a machine that implements the fields in ``known`` can follow ``rules``. Raises UnknownRule.

    Other fields may have their default value, which means the rule from before the field existed.
    """
    values = [(rule, getattr(part, rule.name)) for part in (rules, rules.gas) for rule in fields(part)]
    known |= PAID_BEFORE_CODE
    if unknown := [rule.name for rule, value in values if rule.name not in known and value != rule.default]:
        raise UnknownRule(f"the {machine} EVM has no code for {', '.join(unknown)}")


@guarded
class Spec:
    """The rules of one fork. Defaults are today's rules; old forks override them."""

    _: KW_ONLY
    name: str
    evm: EvmRules
    transaction_types: tuple[int, ...]
    last_header_field: str | None
    """The last field of ``types.blocks.LATER_FIELDS`` that headers have, or None if they have none."""
    warm_coinbase: bool = False
    """EIP-3651."""
    low_s: bool = True
    """EIP-2: signatures of transactions must have the lower of the two possible values of s."""
    chain_id_in_signature: bool = True
    """EIP-155: the signature of a legacy transaction can include the chain id."""
    removes_empty: bool = True
    """EIP-161: delete touched accounts that are empty at the end of a transaction."""
    receipt_has_root: bool = False
    """Before EIP-658 a receipt has the state root after its transaction instead of a status."""
    has_base_fee: bool = True
    """EIP-1559."""
    difficulty: DifficultyRule | None = None
    """None since the Merge (EIP-3675): then difficulty and nonce are 0."""
    block_reward: int = 0
    """In wei, for the coinbase. The rewards for ommers are shares of it."""
    ommers: bool = False
    """Blocks can have ommers."""
    blobs: BlobRules | None = None
    system_calls: tuple[SystemCall, ...] = ()
    requests: tuple[RequestSource, ...] = ()
    contracts: tuple[Address, ...] = ()
    """Contracts that the chain needs from this fork on, although no block calls them (EIP-7997)."""
    access_lists: bool = False
    """EIP-7928: the header has the hash of the block access list."""
    access_list_items_min: int = 0
    """The list may have this many accounts and slots with any gas limit. Only development chains set it."""
    transaction_gas_limit_max: int | None = None
    """EIP-7825: 2**24 from Osaka."""
    execution_gas_max: int | None = None
    """EIP-8037: the highest regular gas of a transaction. The rest of its gas limit is state gas."""
    warm_at_start: tuple[Address, ...] | None = None
    """Addresses that are warm at the start of each transaction (EIP-2929). None: the precompiles.

    A simulation that moves precompiles sets it.
    """
    block_rlp_size_max: int | None = None
    """In bytes (EIP-7934: 8 MiB from Osaka)."""

    @property
    def gas(self) -> GasSchedule:
        """The gas prices, including those of transactions."""
        return self.evm.gas

    @property
    def instructions(self) -> InstructionSet:
        """The instruction table."""
        return self.evm.instructions

    @property
    def precompiles(self) -> Mapping[Address, Precompile]:
        """The precompiled contracts by address."""
        return self.evm.precompiles

    @property
    def later_field_count(self) -> int:
        """How many of ``types.blocks.LATER_FIELDS`` headers have."""
        return 0 if self.last_header_field is None else 1 + LATER_FIELDS.index(self.last_header_field)

    def has_in_header(self, name: str) -> bool:
        """Whether headers have this field of ``types.blocks.LATER_FIELDS``."""
        return LATER_FIELDS.index(name) < self.later_field_count

    def later_fields(self, **known: int | bytes | None) -> dict[str, Any]:
        """This fork's fields of ``types.blocks.LATER_FIELDS``, from ``known`` or else as in an empty block."""
        return later_fields(self.last_header_field, known)

    def evolve(self, **changes: Any) -> Spec:
        """A copy with changes, for the next fork. The changes can be fields of ``Spec`` or of ``EvmRules``."""
        for_evm = {rule.name: changes.pop(rule.name) for rule in fields(self.evm) if rule.name in changes}
        return replace(self, evm=replace(self.evm, **for_evm) if for_evm else self.evm, **changes)
