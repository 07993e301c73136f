"""Reads and checks the input of ``t8n``: the allocation, the environment of the block, the transactions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from evmesh.network.failures import Failure
from evmesh.network.vectors.allocations import Alloc
from evmesh.network.vectors.fields import FieldError, address, data, mapping, member, number, sequence, word
from evmesh.network.vectors.fields import excess_blob_gas as check_excess
from evmesh.network.vectors.transaction_json import read_transaction
from evmesh.node.crypto.hashes import EMPTY_LIST_KECCAK, EMPTY_TRIE_ROOT
from evmesh.node.evm.spec import Spec
from evmesh.node.execution.difficulty import next_difficulty
from evmesh.node.execution.fees import base_fee, excess_blob_gas
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import U256_MAX, ZERO_ADDRESS, ZERO_HASH, Address, Hash32
from evmesh.node.types.blocks import Header, Withdrawal
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.receipts import EMPTY_BLOOM
from evmesh.node.types.transactions import Transaction, from_block_item

EXIT_EVM: Final = 2
EXIT_CONFIG: Final = 3
EXIT_MISSING_BLOCK_HASH: Final = 4
EXIT_JSON: Final = 10
EXIT_IO: Final = 11
EXIT_RLP: Final = 12


class TransitionError(Failure):
    """The tool cannot continue. ``exit_code`` is the one that geth uses."""

    def __init__(self, exit_code: int, message: str) -> None:
        super().__init__(message)
        self.exit_code = exit_code


@frozen
class Ommer:
    """An ommer that gets a reward. ``delta``: by how many blocks it is older than the block."""

    delta: int
    coinbase: Address


@frozen
class Environment:
    """The header of the new block, without its roots, and further inputs."""

    header: Header
    withdrawals: tuple[Withdrawal, ...] | None
    ommers: tuple[Ommer, ...]
    block_hashes: Mapping[int, Hash32]

    def block_hash(self, asked: int) -> Hash32:
        """The hash of an ancestor. Raises TransitionError if the environment does not have it."""
        found = self.block_hashes.get(asked)
        if found is None:
            raise TransitionError(EXIT_MISSING_BLOCK_HASH, f"getHash({asked}) invoked, blockhash for it not provided")
        return found


@frozen
class Entry:
    """A transaction of the list, or the reason why it cannot be decoded."""

    tx: Transaction | None
    refusal: InvalidTransaction | None = None


@frozen
class TransitionInput:
    """The complete input."""

    alloc: Alloc
    environment: Environment
    transactions: tuple[Entry, ...]
    spec: Spec
    chain_id: int


def read_environment(value: object, spec: Spec) -> Environment:
    """Read ``env``. Computes missing members from the parent.

    Raises FieldError, and TransitionError if a member that the fork needs is missing.
    """
    env = mapping(value, "env")

    def of(name: str, bits: int = 256) -> int | None:
        return None if env.get(name) is None else number(env[name], f"env.{name}", bits)

    def needed(name: str) -> int:
        return number(member(env, name, "env"), f"env.{name}", 64)

    block_number = needed("currentNumber")
    parent = _parent(env, block_number)
    merged = spec.difficulty is None
    if merged and env.get("currentRandom") is None:
        raise TransitionError(EXIT_CONFIG, "env.currentRandom: missing, and the fork is after the Merge")
    if merged and of("currentDifficulty"):
        raise TransitionError(EXIT_CONFIG, "env.currentDifficulty: must be zero (or omitted) after the Merge")
    timestamp = needed("currentTimestamp")
    has_withdrawals = spec.has_in_header("withdrawals_root")
    has_beacon_root = spec.has_in_header("parent_beacon_block_root")
    if has_withdrawals and env.get("withdrawals") is None:
        raise TransitionError(EXIT_CONFIG, "env.withdrawals: missing, and the fork has withdrawals")
    if has_beacon_root and env.get("parentBeaconBlockRoot") is None:
        raise TransitionError(EXIT_CONFIG, "env.parentBeaconBlockRoot: missing, and the fork has beacon roots")
    hashes = {
        number(key, "env.blockHashes key", 64): Hash32(data(found, f"env.blockHashes.{key}", 32))
        for key, found in mapping(env.get("blockHashes") or {}, "env.blockHashes").items()
    }
    header = Header(
        parent_hash=_parent_hash(env, hashes, block_number, spec),
        coinbase=address(member(env, "currentCoinbase", "env"), "env.currentCoinbase"),
        state_root=ZERO_HASH,
        transactions_root=EMPTY_TRIE_ROOT,
        receipts_root=EMPTY_TRIE_ROOT,
        logs_bloom=EMPTY_BLOOM,
        difficulty=0 if merged else _difficulty(of("currentDifficulty"), env, parent, timestamp, spec),
        number=block_number,
        gas_limit=needed("currentGasLimit"),
        gas_used=0,
        timestamp=timestamp,
        prev_randao=word(env["currentRandom"], "env.currentRandom") if merged else ZERO_HASH,
        **spec.later_fields(
            base_fee_per_gas=_base_fee(of("currentBaseFee"), parent) if spec.has_base_fee else None,
            excess_blob_gas=_excess(of("currentExcessBlobGas", 64), parent, spec) if spec.blobs is not None else None,
            parent_beacon_block_root=word(env["parentBeaconBlockRoot"], "env.parentBeaconBlockRoot")
            if has_beacon_root
            else None,
            slot_number=of("slotNumber", 64),
        ),
    )
    ommers = sequence(env.get("ommers") or [], "env.ommers")
    return Environment(
        header=header,
        withdrawals=_withdrawals(env["withdrawals"]) if has_withdrawals else None,
        ommers=tuple(_ommer(entry, index) for index, entry in enumerate(ommers)),
        block_hashes=hashes,
    )


def _parent(env: Mapping[str, Any], block_number: int) -> Header:
    """The parent header, with the values in the environment."""

    def of(name: str, default: int = 0, bits: int = 256) -> int:
        return default if env.get(name) is None else number(env[name], f"env.{name}", bits)

    ommers = env.get("parentUncleHash")
    return Header(
        parent_hash=ZERO_HASH,
        ommers_hash=word(ommers, "env.parentUncleHash") if ommers else EMPTY_LIST_KECCAK,
        coinbase=ZERO_ADDRESS,
        state_root=ZERO_HASH,
        transactions_root=EMPTY_TRIE_ROOT,
        receipts_root=EMPTY_TRIE_ROOT,
        logs_bloom=EMPTY_BLOOM,
        difficulty=of("parentDifficulty"),
        number=max(block_number - 1, 0),
        gas_limit=of("parentGasLimit", bits=64),
        gas_used=of("parentGasUsed", bits=64),
        timestamp=of("parentTimestamp", bits=64),
        prev_randao=ZERO_HASH,
        base_fee_per_gas=of("parentBaseFee") if env.get("parentBaseFee") is not None else None,
        blob_gas_used=of("parentBlobGasUsed", bits=64),
        excess_blob_gas=of("parentExcessBlobGas", bits=64),
    )


def _parent_hash(env: Mapping[str, Any], hashes: Mapping[int, Hash32], block_number: int, spec: Spec) -> Hash32:
    """The parent hash that the start of the block stores (EIP-2935). Only required if the fork does that."""
    found = hashes.get(block_number - 1)
    if found is not None:
        return found
    if env.get("previousHash") is not None:
        return word(env["previousHash"], "env.previousHash")
    if any(call.input == "parent_hash" for call in spec.system_calls):
        problem = f"env.blockHashes: block {block_number - 1} is missing, and the fork stores its hash"
        raise TransitionError(EXIT_MISSING_BLOCK_HASH, problem)
    return ZERO_HASH


def _base_fee(given: int | None, parent: Header) -> int:
    if given is not None:
        return given
    if parent.base_fee_per_gas is None or parent.gas_limit < 2:
        raise TransitionError(
            EXIT_CONFIG, "env.currentBaseFee: missing, and so are parentBaseFee, parentGasUsed, parentGasLimit"
        )
    return base_fee(parent)


def _difficulty(given: int | None, env: Mapping[str, Any], parent: Header, timestamp: int, spec: Spec) -> int:
    if given is not None:
        return given
    if env.get("parentDifficulty") is None or env.get("parentTimestamp") is None:
        raise TransitionError(
            EXIT_CONFIG, "env.currentDifficulty: missing, and so are parentDifficulty, parentTimestamp"
        )
    if timestamp <= parent.timestamp:
        raise TransitionError(
            EXIT_CONFIG, f"env.currentTimestamp: {timestamp} is not after parentTimestamp {parent.timestamp}"
        )
    assert spec.difficulty is not None, "the fork is before the Merge"
    found = next_difficulty(parent, timestamp, spec.difficulty)
    if found > U256_MAX:
        raise TransitionError(EXIT_CONFIG, "env.currentDifficulty: missing, and what follows has more than 256 bits")
    return found


def _excess(given: int | None, parent: Header, spec: Spec) -> int:
    assert spec.blobs is not None, "the fork has blobs"
    fraction = spec.blobs.base_fee_update_fraction
    if given is None:
        check_excess(parent.excess_blob_gas or 0, "env.parentExcessBlobGas", fraction)
        given = excess_blob_gas(parent, spec) or 0
    return check_excess(given, "env.currentExcessBlobGas", fraction)


def _withdrawals(value: object) -> tuple[Withdrawal, ...]:
    found: list[Withdrawal] = []
    for index, entry in enumerate(sequence(value, "env.withdrawals")):
        where = f"env.withdrawals[{index}]"
        held = mapping(entry, where)
        found.append(
            Withdrawal(
                index=number(member(held, "index", where), f"{where}.index", 64),
                validator_index=number(member(held, "validatorIndex", where), f"{where}.validatorIndex", 64),
                address=address(member(held, "address", where), f"{where}.address"),
                amount_gwei=number(member(held, "amount", where), f"{where}.amount", 64),
            )
        )
    return tuple(found)


def _ommer(value: object, index: int) -> Ommer:
    where = f"env.ommers[{index}]"
    held = mapping(value, where)
    delta = number(member(held, "delta", where), f"{where}.delta", 64)
    if not 1 <= delta <= 7:
        raise FieldError(f"{where}.delta", f"{delta} is not 1 to 7")
    return Ommer(delta, address(member(held, "address", where), f"{where}.address"))


def read_transactions(value: object, chain_id: int) -> tuple[Entry, ...]:
    """Read ``txs``: an array of JSON transactions (null: none), or an RLP list as hexadecimal.

    Raises FieldError, TransitionError.
    """
    if isinstance(value, str):
        return transactions_from_rlp(data(value, "txs"))
    items = sequence(value if value is not None else [], "txs")
    return tuple(Entry(read_transaction(item, f"txs[{index}]", chain_id)) for index, item in enumerate(items))


def transactions_from_rlp(raw: bytes) -> tuple[Entry, ...]:
    """Decode the transaction list of a block body. Raises TransitionError. An invalid transaction is rejected later."""
    try:
        items = rlp.split_list(raw, len(raw))
    except rlp.RLPError as error:
        raise TransitionError(EXIT_RLP, f"txs: not an RLP list: {error}") from None
    found: list[Entry] = []
    for item in items:
        try:
            found.append(Entry(from_block_item(item)))
        except InvalidTransaction as refusal:
            found.append(Entry(None, refusal))
    return tuple(found)
