"""Reads geth's ``genesis.json`` and creates the genesis block and its state.

Consensus settings are in ``config.evmesh``, which other clients ignore:

    "evmesh": {"engine": "bft", "blockTimeMs": 1000, "validators": [{"address": "0x…", "weight": 1}]}
    "evmesh": {"engine": "pos", "slotMs": 1000, "slotsPerEpoch": 2, "validators": [{"address": "0x…"}]}

Numbers in text without 0x are read as decimal, also in storage, because existing chains are stored so. geth reads
storage as hex with or without 0x; ``network/foreign_genesis`` therefore adds the 0x when it imports a user's file.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import KW_ONLY, field, replace
from typing import Any, Final

from evmesh.node.crypto.hashes import EMPTY_LIST_KECCAK, EMPTY_TRIE_ROOT, keccak256
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.fees import INITIAL_BASE_FEE
from evmesh.node.execution.header import EXTRA_DATA_MAX, GAS_LIMIT_MAX
from evmesh.node.forks.schedule import ForkSchedule
from evmesh.node.primitives import foreign_json
from evmesh.node.primitives.foreign_json import GENESIS_BYTES_MAX
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.hexadecimal import HexError, from_data
from evmesh.node.primitives.scalars import U64_MAX, U256_MAX, ZERO_ADDRESS, ZERO_HASH, Address, Hash32
from evmesh.node.runtime.clock import Clock, ShiftedClock
from evmesh.node.state.commit import CommitResult
from evmesh.node.state.genesis_state import GenesisAccount, state_from_alloc
from evmesh.node.state.pinned import PIN
from evmesh.node.types.access_lists import GAS_PER_ITEM, LOW_GAS_LIMIT
from evmesh.node.types.blocks import Block, Header
from evmesh.node.types.decisions import Start
from evmesh.node.types.engines import BFT, ENGINES, EngineFacts
from evmesh.node.types.operations import CODE_BYTES_MAX
from evmesh.node.types.receipts import EMPTY_BLOOM
from evmesh.node.types.transactions import UNSIGNED

MINING: Final = ("demand", "interval", "mixed", "off")
"""When a development chain makes blocks: where a transaction waits, every ``blockTimeMs``, or when a user says so."""
MESSAGE_MAX: Final = 240
"""Characters of an error message, which may quote keys and values of any length."""


class GenesisError(ValueError):
    """The genesis file is invalid. The message names the field and is cut to MESSAGE_MAX characters."""

    def __init__(self, message: str) -> None:
        super().__init__(message if len(message) <= MESSAGE_MAX else message[:MESSAGE_MAX] + "…")


@frozen
class GenesisValidator:
    """A validator of the genesis block, with its voting weight."""

    address: Address
    weight: int


@frozen
class ConsensusRules:
    """The consensus settings that all nodes of a network share."""

    engine: str = BFT.name
    block_time_ms: int = 1000
    slot_ms: int = 1000
    """Engine pos: the length of a slot. Slot 0 begins at the genesis block's timestamp."""
    slots_per_epoch: int = 2
    validators: tuple[GenesisValidator, ...] = ()
    """In address order."""
    dev: bool = False
    """A development chain: unsigned transactions may have any sender and change any state."""
    mining: str = ""
    """When a development chain makes blocks (one of MINING). Empty: at the engine's pace; cheats are transactions."""
    code_size_limit: int = 0
    """The size of the largest contract in bytes; 0: the fork's limit."""
    leader: Address | None = None
    """The first validator in the file. It proposes the blocks that come on demand."""
    tx_gas_cap: bool = True
    """False: only the block limits the gas of a transaction, as in anvil (no EIP-7825)."""

    def adjusted(self, schedule: ForkSchedule) -> ForkSchedule:
        """The fork schedule with the differences that this network wants."""
        if self.dev:
            schedule = schedule.allowing(UNSIGNED).with_rules(_always_buildable)
        if self.code_size_limit:
            size = self.code_size_limit
            schedule = schedule.with_rules(lambda spec: _with_code_size(spec, size))
        if not self.tx_gas_cap:
            schedule = schedule.with_rules(_without_gas_cap)
        return schedule

    @property
    def facts(self) -> EngineFacts:
        """The properties of the engine."""
        return ENGINES[self.engine]

    @property
    def on_demand(self) -> bool:
        """Whether the nodes agree on decisions, from which the chain that clients see follows (chain/ledger.py)."""
        return bool(self.mining)


def _always_buildable(spec: Spec) -> Spec:
    """Rules with which an empty block is valid, whatever gas limit and system contracts a test has set."""
    return spec.evolve(
        access_list_items_min=LOW_GAS_LIMIT // GAS_PER_ITEM,
        requests=tuple(replace(source, may_fail=True) for source in spec.requests),
    )


def _with_code_size(spec: Spec, size: int) -> Spec:
    """Init code may have twice that size, in the forks that limit it (EIP-3860)."""
    return spec.evolve(code_size_max=size, initcode_size_max=None if spec.evm.initcode_size_max is None else 2 * size)


def _without_gas_cap(spec: Spec) -> Spec:
    """Rules with state gas stay as they are: there the cap divides a transaction's gas into two parts (EIP-8037)."""
    return spec.evolve(transaction_gas_limit_max=None) if spec.execution_gas_max is None else spec


@frozen
class Pin:
    """A block of another chain. The genesis file has it in the storage of PIN, in this order."""

    state_root: Hash32
    block_hash: Hash32
    number: int
    since: int = 0
    """The nodes' clock (seconds) when the chain's clock showed the genesis timestamp; 0 if both are the same."""


@frozen
class Genesis:
    """The contents of a genesis file: fork schedule, header fields, accounts, consensus rules."""

    _: KW_ONLY
    config: Mapping[str, Any]
    schedule: ForkSchedule
    chain_id: int
    consensus: ConsensusRules
    alloc: Mapping[Address, GenesisAccount]
    timestamp: int = 0
    extra_data: bytes = b""
    gas_limit: int = 30_000_000
    gas_used: int = 0
    difficulty: int = 0
    nonce: int = 0
    prev_randao: Hash32 = ZERO_HASH
    coinbase: Address = ZERO_ADDRESS
    base_fee_per_gas: int | None = None
    blob_gas_used: int | None = None
    excess_blob_gas: int | None = None
    parent_hash: Hash32 = ZERO_HASH
    parent_beacon_block_root: Hash32 = ZERO_HASH
    number: int = 0
    _state: CommitResult | None = field(default=None, init=False, repr=False, compare=False)
    _state_root: Hash32 | None = field(default=None, init=False, repr=False, compare=False)

    @property
    def pin(self) -> Pin | None:
        """The block of another chain whose state this chain stands on; None: it stands on nothing."""
        entry = self.alloc.get(PIN)
        if entry is None:
            return None
        state_root, block_hash, number, since = (entry.storage.get(slot, 0) for slot in range(4))
        return Pin(Hash32(state_root.to_bytes(32, "big")), Hash32(block_hash.to_bytes(32, "big")), number, since)

    def clock(self, clock: Clock) -> Clock:
        """The clock for the nodes. On top of another chain's block, time continues from that block.

        With blocks on demand, users can set the time, so the ledger computes it (chain/carry_out.py).
        """
        pin = self.pin
        if pin is None or not pin.since or self.consensus.on_demand:
            return clock
        return ShiftedClock(clock, 1000 * (self.timestamp - pin.since))

    def started_from(self, start: Start) -> Genesis:
        """The same network, but on top of another block of the other chain."""
        slots = (int.from_bytes(start.state_root, "big"), int.from_bytes(start.block_hash, "big"), start.number)
        alloc = dict(self.alloc)
        for address, nonce in start.nonces:
            alloc[address] = replace(alloc.get(address, GenesisAccount()), nonce=nonce)
        alloc[PIN] = GenesisAccount(nonce=1, storage=dict(enumerate(slots)))
        return replace(
            self,
            alloc=alloc,
            number=start.number + 1,
            parent_hash=start.block_hash,
            timestamp=start.timestamp + 1,
            base_fee_per_gas=start.base_fee if self.base_fee_per_gas else self.base_fee_per_gas,
        )

    @property
    def state(self) -> CommitResult:
        """The state trie with the accounts of ``alloc``. It is kept until ``forget_state``."""
        state = self._state or state_from_alloc(self.alloc)
        remember(self, "_state", state)
        return state

    def forget_state(self) -> None:
        """Free the memory of the state trie, once a database has it. Its root stays known."""
        if self._state is not None:
            remember(self, "_state_root", self._state.root)
            remember(self, "_state", None)

    def block(self) -> Block:
        """The genesis block. Its header has the fields of its fork."""
        spec = self.schedule.spec_at(self.number, self.timestamp)
        base_fee = self.base_fee_per_gas if self.base_fee_per_gas is not None else INITIAL_BASE_FEE
        header = Header(
            parent_hash=self.parent_hash,
            ommers_hash=EMPTY_LIST_KECCAK,
            coinbase=self.coinbase,
            state_root=self._state_root or self.state.root,
            transactions_root=EMPTY_TRIE_ROOT,
            receipts_root=EMPTY_TRIE_ROOT,
            logs_bloom=EMPTY_BLOOM,
            difficulty=self.difficulty,
            number=self.number,
            gas_limit=self.gas_limit,
            gas_used=self.gas_used,
            timestamp=self.timestamp,
            extra_data=self.extra_data,
            prev_randao=self.prev_randao,
            nonce=self.nonce.to_bytes(8, "big"),
            **spec.later_fields(
                base_fee_per_gas=base_fee,
                blob_gas_used=self.blob_gas_used,
                excess_blob_gas=self.excess_blob_gas,
                parent_beacon_block_root=self.parent_beacon_block_root,
            ),
        )
        return Block(header, (), (), () if spec.has_in_header("withdrawals_root") else None)

    def rules_hash(self) -> Hash32:
        """Hash of the fork schedule and consensus rules, which two nodes must share as well as the genesis block."""
        rules = self.consensus
        shared: dict[str, Any] = {
            "schedule": self.schedule.to_config(),
            "engine": rules.engine,
            "validators": [["0x" + v.address.hex(), v.weight] for v in rules.validators],
            "blockTimeMs": rules.block_time_ms,
        }
        if rules.facts.in_slots:
            shared |= {"slotMs": rules.slot_ms, "slotsPerEpoch": rules.slots_per_epoch}
        if rules.dev:
            shared["dev"] = True
        if rules.mining:
            shared["mining"] = rules.mining
        if rules.code_size_limit:
            shared["codeSizeLimit"] = rules.code_size_limit
        if not rules.tx_gas_cap:
            shared["txGasCap"] = False
        return keccak256(json.dumps(shared, sort_keys=True).encode())


# --- reading ------------------------------------------------------------------------------------


def parse_genesis(text: str | bytes) -> Genesis:
    """Read a geth ``genesis.json``. Raises GenesisError naming the field."""
    if len(text) > GENESIS_BYTES_MAX:
        raise GenesisError(f"genesis file is larger than {GENESIS_BYTES_MAX} bytes")
    try:
        document = foreign_json.loads(text)  # exact, where others read a balance above 64 bits as a float
    except (ValueError, RecursionError) as error:
        raise GenesisError(f"genesis is not JSON: {error}") from None
    except MemoryError:
        raise GenesisError("genesis is too large for the available memory") from None
    return genesis_from_json(document)


def genesis_from_json(document: object) -> Genesis:
    """Read a decoded ``genesis.json``. Raises GenesisError naming the field."""
    root = {key: value for key, value in _object(document, "genesis").items() if value is not None}
    config = _object(root.get("config"), "config")
    try:
        schedule = ForkSchedule.from_config(config)
    except ValueError as error:
        raise GenesisError(f"config: {error}") from error
    chain_id = _number(config.get("chainId", 1), "config.chainId", U64_MAX)
    extra_data = _bytes(root.get("extraData", "0x"), "extraData")
    if len(extra_data) > EXTRA_DATA_MAX:
        raise GenesisError(f"extraData: {len(extra_data)} bytes, at most {EXTRA_DATA_MAX}")
    alloc: dict[Address, GenesisAccount] = {}
    for key, entry in _object(root.get("alloc", {}), "alloc").items():
        address, account = _account(key, entry)
        if address in alloc:
            raise GenesisError(f"alloc.{key}: this address is there twice")
        alloc[address] = account
    consensus = _consensus(config.get("evmesh", {}))
    genesis = Genesis(
        config=config,
        schedule=consensus.adjusted(schedule),
        chain_id=chain_id,
        consensus=consensus,
        alloc=dict(sorted(alloc.items())),
        timestamp=_number(root.get("timestamp", 0), "timestamp", U64_MAX),
        extra_data=extra_data,
        gas_limit=_number(root.get("gasLimit", 30_000_000), "gasLimit", GAS_LIMIT_MAX),
        gas_used=_number(root.get("gasUsed", 0), "gasUsed", U64_MAX),
        difficulty=_number(root.get("difficulty", 0), "difficulty", U256_MAX),
        nonce=_number(root.get("nonce", 0), "nonce", U64_MAX),
        prev_randao=Hash32(_bytes(root.get("mixHash", "0x" + "00" * 32), "mixHash", 32)),
        coinbase=Address(_bytes(root.get("coinbase", "0x" + "00" * 20), "coinbase", 20)),
        base_fee_per_gas=_optional(root.get("baseFeePerGas"), "baseFeePerGas", U256_MAX),
        blob_gas_used=_optional(root.get("blobGasUsed"), "blobGasUsed", U64_MAX),
        excess_blob_gas=_optional(root.get("excessBlobGas"), "excessBlobGas", U64_MAX),
        parent_hash=Hash32(_bytes(root.get("parentHash", "0x" + "00" * 32), "parentHash", 32)),
        number=_number(root.get("number", 0), "number", U64_MAX),
    )
    blob_gas = (genesis.excess_blob_gas or 0) + (genesis.blob_gas_used or 0)
    spec = schedule.spec_at(genesis.number, genesis.timestamp)
    if blob_gas > U64_MAX and spec.has_in_header("excess_blob_gas"):
        raise GenesisError(f"excessBlobGas plus blobGasUsed: {blob_gas}, but the next header holds at most {U64_MAX}")
    facts = genesis.consensus.facts
    if facts.votes_in_header and not spec.has_in_header("parent_beacon_block_root"):
        raise GenesisError(
            f"config.evmesh.engine: {facts.name} needs parentBeaconBlockRoot (EIP-4788) in every header, because "
            f"blocks commit to votes by it: let that fork begin with block 0, or use engine {BFT.name}"
        )
    return genesis


def _consensus(value: object) -> ConsensusRules:
    rules = _object(value, "config.evmesh")
    engine = rules.get("engine", BFT.name)
    if not isinstance(engine, str) or engine not in ENGINES:
        raise GenesisError(f"config.evmesh.engine: {engine!r} is not one of {', '.join(ENGINES)}")
    pace = {"slotMs", "slotsPerEpoch"} if ENGINES[engine].in_slots else {"blockTimeMs", "mining"}
    known = {"engine", "validators", "dev", "codeSizeLimit", "txGasCap"} | pace
    for key in rules:
        if key not in known:
            names = ", ".join(sorted(known))
            raise GenesisError(f"config.evmesh.{key}: unknown key; known to engine {engine} are {names}")
    numbers = {
        key: _number(rules.get(key, default), f"config.evmesh.{key}", maximum)
        for key, default, maximum in (
            ("blockTimeMs", 1000, 3_600_000),
            ("slotMs", 1000, 3_600_000),
            ("slotsPerEpoch", 2, 1024),
            ("codeSizeLimit", 0, CODE_BYTES_MAX),
        )
    }
    entries = rules.get("validators", [])
    if not isinstance(entries, list):
        raise GenesisError("config.evmesh.validators: expected a list")
    validators: list[GenesisValidator] = []
    for index, entry in enumerate(entries):
        where = f"config.evmesh.validators[{index}]"
        fields = _object(entry, where)
        address = Address(_bytes(fields.get("address"), f"{where}.address", 20))
        weight = _number(fields.get("weight", 1), f"{where}.weight", 2**32)
        if weight == 0:
            raise GenesisError(f"{where}.weight: must be at least 1")
        if any(validator.address == address for validator in validators):
            raise GenesisError(f"{where}.address: 0x{address.hex()} is there twice")
        validators.append(GenesisValidator(address, weight))
    dev, tx_gas_cap = rules.get("dev", False), rules.get("txGasCap", True)
    for key, flag in (("dev", dev), ("txGasCap", tx_gas_cap)):
        if not isinstance(flag, bool):
            raise GenesisError(f"config.evmesh.{key}: expected true or false")
    mining = rules.get("mining", "")
    if mining and (mining not in MINING or not dev):
        raise GenesisError(f"config.evmesh.mining: {mining!r:.40}; it is one of {', '.join(MINING)}, and needs dev")
    ordered = tuple(sorted(validators, key=lambda v: v.address))
    return ConsensusRules(
        engine,
        numbers["blockTimeMs"],
        numbers["slotMs"],
        numbers["slotsPerEpoch"],
        ordered,
        dev,
        mining,
        numbers["codeSizeLimit"],
        validators[0].address if mining and validators else None,
        tx_gas_cap,
    )


def _account(key: str, value: object) -> tuple[Address, GenesisAccount]:
    text = key if key[:2] in ("0x", "0X") else "0x" + key
    address = Address(_bytes(text, f"alloc.{key[:48]}", 20))
    fields = {name: part for name, part in _object(value, f"alloc.{key}").items() if part is not None}
    for name in fields:
        if name not in ("balance", "nonce", "code", "storage", "secretKey", "comment"):
            raise GenesisError(f"alloc.{key}.{name}: unknown key; known are balance, nonce, code, storage")
    storage: dict[int, int] = {}
    for slot, word in _object(fields.get("storage", {}), f"alloc.{key}.storage").items():
        number = _number(word, f"alloc.{key}.storage.{slot}", U256_MAX)
        if number:
            storage[_number(slot, f"alloc.{key}.storage key {slot}", U256_MAX)] = number
    return address, GenesisAccount(
        balance=_number(fields.get("balance", 0), f"alloc.{key}.balance", U256_MAX),
        nonce=_number(fields.get("nonce", 0), f"alloc.{key}.nonce", U64_MAX),
        code=_bytes(fields.get("code", "0x"), f"alloc.{key}.code"),
        storage=storage,
    )


def _object(value: object, where: str) -> Mapping[str, Any]:
    if not isinstance(value, dict):
        raise GenesisError(f"{where}: expected an object")
    return value


def _number(value: object, where: str, maximum: int) -> int:
    """A JSON number, decimal text, or hex text (leading zeros allowed, as geth's files have them)."""
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise GenesisError(f"{where}: expected a number")
    if isinstance(value, str) and len(value) > 128:
        raise GenesisError(f"{where}: number is too long")
    try:
        number = value if isinstance(value, int) else int(value, 16 if value[:2] in ("0x", "0X") else 10)
    except ValueError:
        raise GenesisError(f"{where}: {value!r} is not a number") from None
    if not 0 <= number <= maximum:
        raise GenesisError(f"{where}: {value} is outside 0..{maximum}")
    return number


def _optional(value: object, where: str, maximum: int) -> int | None:
    return None if value is None else _number(value, where, maximum)


def _bytes(value: object, where: str, size: int | None = None) -> bytes:
    if value == "" and size is None:
        return b""
    try:
        return from_data(value, size)
    except HexError as error:
        raise GenesisError(f"{where}: {error}") from None
