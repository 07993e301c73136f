"""Converts genesis files of other tools to the format that nodes read, which is geth's.

As in geth, keys can be in upper or lower case, null and "" count as missing, storage can be without 0x, and unknown
keys are ignored. Besu, Quorum and old versions of geth have more differences.
"""

from __future__ import annotations

import difflib
import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import checksum_address
from evmesh.network.failures import BadInput
from evmesh.network.manifest import Manifest
from evmesh.network.user_files import number_of, read_json
from evmesh.node.evm.gas_schedule import GasSchedule
from evmesh.node.execution.header import EXTRA_DATA_MAX, GAS_LIMIT_MIN
from evmesh.node.forks.schedule import BLOB_SCHEDULE_NAMES, NUMBERED_FORKS, TIMED_FORKS
from evmesh.node.primitives import rlp
from evmesh.node.primitives.foreign_json import GENESIS_BYTES_MAX
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import HexError, from_data
from evmesh.node.primitives.scalars import U256_MAX
from evmesh.node.types.engines import ENGINES

GAS_LIMIT_OF_ZERO: Final = 4_712_388
"""The gas limit that geth uses if a genesis file says 0."""
SEAL_BYTES: Final = 65
SIGNERS_SHOWN: Final = 3
HEADER_SETTINGS: Final = {
    "gas_limit": "gasLimit",
    "base_fee": "baseFeePerGas",
    "number": "number",
    "timestamp": "timestamp",
}
"""The settings of a network for block 0, and their keys in a genesis file."""

_HEADER_KEYS: Final = (
    "nonce timestamp extraData gasLimit gasUsed difficulty mixHash coinbase number parentHash baseFeePerGas "
    "blobGasUsed excessBlobGas config alloc"
)
_ACCOUNT_KEYS: Final = ("balance", "nonce", "code", "storage")
_SAID_OF_ACCOUNTS: Final = ("secretkey", "privatekey", "publickey", "comment", "name", "version")
"""Keys of accounts that contain information for people and tools."""
_CONFIG_KEYS: Final = (
    "chainId",
    "terminalTotalDifficulty",
    "terminalTotalDifficultyPassed",
    "daoForkSupport",
    "depositContractAddress",
    "blobSchedule",
    "evmesh",
    *NUMBERED_FORKS,
    *(f"{name}Time" for name in TIMED_FORKS),
)
_OTHER_NAMES: Final = {
    "constantinoplefixblock": "petersburgBlock",
    "spuriousdragonblock": "eip158Block",
    "tangerinewhistleblock": "eip150Block",
    "mergeforkblock": "mergeNetsplitBlock",
    "premergeforkblock": "mergeNetsplitBlock",
    "parisblock": "mergeNetsplitBlock",
}
"""The names of forks in other clients and older versions."""
_OTHER_RULES: Final = [
    "contractsizelimit",
    "evmstacksize",
    "maxcodesize",
    "maxcodesizeconfig",
    "txnsizelimit",
    "zerobasefee",
    "fixedbasefee",
    "isquorum",
    "futureeipstime",
    "experimentaleipstime",
]
"""Settings of Besu and Quorum that change the rules of Ethereum."""


def _by_lower_case(names: Iterable[str]) -> dict[str, str]:
    return {name.lower(): name for name in names}


_HEADER_NAMES: Final = _by_lower_case(_HEADER_KEYS.split())
_ACCOUNT_NAMES: Final = _by_lower_case(_ACCOUNT_KEYS)
_CONFIG_NAMES: Final = _by_lower_case(_CONFIG_KEYS) | _OTHER_NAMES


@frozen
class ForeignGenesis:
    """A converted genesis file, and notes for the user about what was removed or added."""

    path: Path
    document: dict[str, Any]
    notes: list[str] = field(default_factory=list)

    @property
    def config(self) -> dict[str, Any]:
        """The settings of the chain."""
        config: dict[str, Any] = self.document["config"]
        return config

    @property
    def extra_data(self) -> bytes:
        """The extra data of block 0. Empty if it is not hexadecimal; the node then reports that."""
        try:
            return from_data(self.document.get("extraData", "0x"))
        except HexError:
            return b""


def read_foreign(path: Path, needs_config: bool = True) -> ForeignGenesis:
    """Read a user's genesis file. The node checks its values later. Raises BadInput.

    ``needs_config`` False: also accept a file that has ``alloc`` but no ``config``.
    """
    document = read_json(path, GENESIS_BYTES_MAX, pairs=_no_account_twice)
    if isinstance(document, dict) and {"engine", "params"} <= document.keys():
        raise BadInput(
            f"{path} is a chain specification of Parity, OpenEthereum or Nethermind, not a geth genesis file",
            'write its accounts as "alloc", and a "config" with "chainId"',
        )
    if isinstance(document, dict) and "config" not in document and isinstance(document.get("genesis"), dict):
        document = document["genesis"]  # Besu's input for a new network has the genesis file in it
    root = _renamed(document, _HEADER_NAMES) if isinstance(document, dict) else {}
    if not needs_config and "alloc" in root:
        root.setdefault("config", {})
    if not isinstance(root.get("config"), dict):
        raise BadInput(f'{path} is not a geth genesis file: it has no "config" object')
    if not isinstance(root.get("alloc", {}), dict):
        raise BadInput(f'{path}: "alloc" is not an object')
    notes: list[str] = []
    try:
        root["config"] = _config(root["config"], notes)
        if "alloc" in root:
            root["alloc"] = _alloc(root["alloc"])
    except BadInput as error:
        raise BadInput(f"{path}: {error.message}", error.hint) from None
    if any(key.lower() == "slotnumber" and number_of(value, 0) for key, value in document.items()):
        notes.append("slotNumber is left out: under Amsterdam, block 0 gets slot number 0")
    if number_of(root.get("gasLimit"), 1) == 0:
        root["gasLimit"] = hex(GAS_LIMIT_OF_ZERO)
    return ForeignGenesis(path, root, notes)


def _no_account_twice(members: list[tuple[str, Any]]) -> dict[str, Any]:
    """An object. Rejects duplicate keys: JSON allows them, but the balance of an account would be lost."""
    found = dict(members)
    if len(found) < len(members):
        seen = set()
        for key, _ in members:
            if key in seen and len(key) in (40, 42):
                raise ValueError(f"the address {key} is there twice")
            seen.add(key)
    return found


def _renamed(members: Mapping[str, Any], names: Mapping[str, str]) -> dict[str, Any]:
    """The known members with their usual names. If there are several spellings, the last one counts, as in geth."""
    found = {names[key.lower()]: value for key, value in members.items() if key.lower() in names}
    return {key: value for key, value in found.items() if value is not None and value != ""}


def _config(members: Mapping[str, Any], notes: list[str]) -> dict[str, Any]:
    config = _renamed(members, _CONFIG_NAMES)
    others = []
    for key, value in members.items():
        if key.lower() in _CONFIG_NAMES or value is None:
            continue
        if key.lower() in _OTHER_RULES:
            others.append(key)
        elif key.endswith("Time"):
            if number_of(value, 0) <= time.time():
                config[key] = value  # unknown rules: the node rejects them
            else:
                notes.append(f"config.{key} is left out: unknown fork")
    if others:
        notes.append(f"config.{', '.join(others)} left out: this network uses Ethereum's rules")
    chain_id = config.get("chainId")
    if isinstance(chain_id, str) and number_of(chain_id, -1) >= 0:
        config["chainId"] = number_of(chain_id, 0)
    blobs = config.get("blobSchedule")
    if isinstance(blobs, dict):
        planned = {key.removesuffix("Time") for key in config if key.endswith("Time")}
        config["blobSchedule"] = {
            name: entry
            for name, entry in blobs.items()
            if entry is not None and (name in BLOB_SCHEDULE_NAMES or name in planned)
        }
    return config


def _alloc(accounts: Mapping[str, Any]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    seen: dict[str, str] = {}
    for key, account in accounts.items():
        address = key.lower().removeprefix("0x")
        if address in seen:
            raise BadInput(f"alloc: one address is there twice, as {seen[address][:42]} and {key[:42]}")
        seen[address] = key
        if not isinstance(account, dict):
            raise BadInput(f"alloc.{key[:48]}: expected an object")
        for name in account:
            _check_account_key(name, key)
        entry = _renamed(account, _ACCOUNT_NAMES)
        if isinstance(entry.get("storage"), dict):
            entry["storage"] = {_hex(slot): _hex(word) for slot, word in entry["storage"].items()}
        found["0x" + key[2:] if key.startswith("0X") else key] = entry
    return found


def _check_account_key(name: str, address: str) -> None:
    """Check the keys of an account. Other unknown keys are ignored, but a misspelled balance must not be."""
    meant = _meant_by(name)
    if meant:
        raise BadInput(f"alloc.{address[:48]}.{name[:48]}: unknown key", f"did you mean {meant}?")


@lru_cache(maxsize=256)
def _meant_by(name: str) -> str:
    lower = name.lower()
    if lower in _ACCOUNT_NAMES or lower in _SAID_OF_ACCOUNTS:
        return ""
    near = difflib.get_close_matches(lower, _ACCOUNT_KEYS, n=1, cutoff=0.75)
    return near[0] if near else ""


def _hex(word: Any) -> Any:
    return "0x" + word if isinstance(word, str) and word[:2] not in ("0x", "0X") else word


# --- settings that evmesh networks do not support ------------------------------------------------


def without_signers(genesis: ForeignGenesis) -> ForeignGenesis:
    """A copy with at most 32 bytes of ``extraData``, as after the Merge.

    Clique, IBFT and QBFT have the signers after these.
    """
    data = genesis.extra_data
    if len(data) <= EXTRA_DATA_MAX:
        return genesis
    signers = signers_of(data)
    shown = ", ".join(map(checksum_address, signers[:SIGNERS_SHOWN]))
    more = f" and {len(signers) - SIGNERS_SHOWN} more" if len(signers) > SIGNERS_SHOWN else ""
    note = (
        f"the signers in extraData ({shown}{more}) are left out, because the nodes of this network are the validators"
        if signers
        else f"extraData is cut to {EXTRA_DATA_MAX} bytes, the maximum for a block"
    )
    kept = _vanity(data)
    document = genesis.document | {"extraData": "0x" + kept.hex()}
    return ForeignGenesis(genesis.path, document, [*genesis.notes, note])


def signers_of(extra_data: bytes) -> list[bytes]:
    """The signers in ``extraData`` of clique, IBFT or QBFT. Empty if there are none."""
    between = extra_data[EXTRA_DATA_MAX:-SEAL_BYTES]
    if len(extra_data) > EXTRA_DATA_MAX + SEAL_BYTES and len(between) % 20 == 0 and not any(extra_data[-SEAL_BYTES:]):
        return [between[at : at + 20] for at in range(0, len(between), 20)]
    for encoded in (extra_data, extra_data[EXTRA_DATA_MAX:]):  # Besu encodes all, Quorum the rest after 32 bytes
        try:
            parts = rlp.decode_list(encoded)
        except rlp.RLPError:
            continue
        for part in parts:
            if (
                isinstance(part, list)
                and part
                and all(isinstance(address, bytes) and len(address) == 20 for address in part)
            ):
                return [address for address in part if isinstance(address, bytes)]
    return []


def _vanity(extra_data: bytes) -> bytes:
    """The free text before the signers."""
    try:
        first = rlp.decode_list(extra_data)[0]
        return first if isinstance(first, bytes) and len(first) <= EXTRA_DATA_MAX else b""
    except (rlp.RLPError, IndexError):
        return extra_data[:EXTRA_DATA_MAX]


def as_mined(genesis: ForeignGenesis) -> ForeignGenesis:
    """A copy for a mined chain. Without a terminal difficulty it never merges, and nodes need that explicitly."""
    if "terminalTotalDifficulty" in genesis.config or any(f"{name}Time" in genesis.config for name in TIMED_FORKS):
        return genesis
    config = genesis.config | {"terminalTotalDifficulty": U256_MAX}
    return ForeignGenesis(genesis.path, genesis.document | {"config": config}, genesis.notes)


def after_the_merge(genesis: ForeignGenesis, engine: str) -> ForeignGenesis:
    """A copy for a network with voting from the first block on.

    Mined chains, and those of clique, IBFT and QBFT, have forks by block number or no terminal difficulty. The copy has
    these forks at block 0. Engine pos also needs Cancun there, because it writes a hash of its votes to the header
    field of that fork.
    """
    config = dict(genesis.config)
    notes = list(genesis.notes)
    late = [key for key in NUMBERED_FORKS if number_of(config.get(key), 0)]
    if late or number_of(config.get("terminalTotalDifficulty"), 0):
        notes.append("the Merge and all forks before it are moved to block 0")
    config |= {key: 0 for key in NUMBERED_FORKS if key in config}
    config["terminalTotalDifficulty"] = 0
    config.pop("terminalTotalDifficultyPassed", None)
    start = number_of(genesis.document.get("timestamp"), 0)
    added = []
    if ENGINES[engine].votes_in_header:
        added = [key for key in ("shanghaiTime", "cancunTime") if number_of(config.get(key), start + 1) > start]
    last = max((index for index, name in enumerate(TIMED_FORKS) if f"{name}Time" in config), default=0)
    for name in TIMED_FORKS[:last]:
        key = f"{name}Time"
        if not name.startswith("bpo") and key not in config and key not in added:
            added.append(key)
    if added:
        config |= dict.fromkeys(added, 0)
        notes.append(f"{' and '.join(added)} added: this network needs the fork from block 0 on")
    return ForeignGenesis(genesis.path, genesis.document | {"config": config}, notes)


def header_warnings(document: Mapping[str, Any], manifest: Manifest) -> Iterator[str]:
    """Name the settings that the file overrules, and the values that prevent blocks or transfers.

    They are not errors, because a network without blocks can still answer calls.
    """
    defaults = Manifest()
    for name, key in HEADER_SETTINGS.items():
        in_file = number_of(document.get(key), getattr(defaults, name))
        if name in manifest.given and in_file != getattr(manifest, name):
            yield f"the setting {name} has no effect; write {key} in the file"
    gas_limit = number_of(document.get("gasLimit"), defaults.gas_limit)
    if gas_limit < GAS_LIMIT_MIN:
        yield f"gasLimit is {gas_limit}, and no block is valid with less than {GAS_LIMIT_MIN}; raise it"
    elif gas_limit < GasSchedule().tx_base:
        yield f"gasLimit is {gas_limit}, so no transfer fits into a block; raise it"
    timestamp = number_of(document.get("timestamp"), 0)
    if ENGINES[manifest.consensus].in_slots and timestamp > time.time() + 1:
        yield f"timestamp is {timestamp} seconds after 1970, and {manifest.consensus} makes no blocks before that time"
