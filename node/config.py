"""NodeConfig: the settings of one node, read from TOML.

An unknown key is an error, which suggests the most similar key.

The rules of the protocol are in the genesis file, and the settings of a whole network in network/manifest.py.
"""

from __future__ import annotations

import difflib
import tomllib
from collections.abc import Mapping
from dataclasses import field, fields, replace
from pathlib import Path
from typing import Any, Final

from evmesh.node.evm.native.choice import NoSuchMachine, read_choice
from evmesh.node.execution.header import EXTRA_DATA_MAX
from evmesh.node.primitives.encodings import EncodingError, decode_text
from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.addresses import split_address, split_url
from evmesh.node.telemetry.logs import LEVELS

POOL_ORDERS: Final = ("fees", "fifo")
SYNC_MODES: Final = ("full", "fast")
LOOPBACK: Final = ("127.0.0.1", "::1", "localhost")
SETUP_FILE: Final = "setup"
"""A node deletes this file from its data directory, and then opens only a temporary port (rpc/setup_port.py)."""


class ConfigError(ValueError):
    """The file is invalid. The message names the key, and says what is wrong and what to do."""


@frozen
class P2PSettings:
    """The addresses of this node and its peers."""

    listen: str = "127.0.0.1:30303"
    advertise: str = ""
    """The address for others to dial, if it is not the listen address (in a container, behind a proxy)."""
    node_key_file: str = ""
    bootnodes: tuple[str, ...] = ()
    peers_max: int = 25


@frozen
class RpcSettings:
    """The HTTP server."""

    dev_keys_file: str = ""
    """A file with one key per line, for accounts that the node signs for. Only on a development chain."""

    host: str = "127.0.0.1"
    port: int = 8545
    cors_origins: tuple[str, ...] = ()
    """Websites that may call all methods, such as ``https://app.example``; ``*`` for all.

    Default: see rpc/host_check.py.
    """
    allowed_hosts: tuple[str, ...] = ()
    """Names that are allowed in the Host header, besides private ones."""
    gas_cap: int = 50_000_000
    """The maximum gas of an eth_call."""
    pending_hash: bool = False
    """With blocks on demand: the pending block has a hash, as in anvil; else null, as in geth."""
    auto_impersonate: bool = False
    """On a development chain: from its start, the node sends transactions from any account."""


@frozen
class ConsensusSettings:
    """``engine`` must be the one of the genesis file. A node without a validator key does not vote."""

    engine: str = ""
    validator_key_file: str = ""
    validator_key_files: tuple[str, ...] = ()
    """Further keys. With the engine pos, a node can vote for several validators."""
    block_time_ms: int = 0
    """0: as in the genesis file."""
    fee_recipient: str = ""
    """An address with 0x. Empty: the validator's own."""
    gas_limit: int = 0
    """The gas limit towards which this proposer moves; 0 keeps the parent's."""
    max_transactions: int = 0
    """In a block of a development chain with blocks on demand; 0: no limit."""
    extra_data: str = ""


@frozen
class ExecutionSettings:
    """Another program that executes this node's blocks, reached by the Engine API. Engine pos only."""

    url: str = ""
    """Empty: this node alone executes."""
    jwt_secret_file: str = ""


@frozen
class PoolSettings:
    """The limits of the transaction pool."""

    slots_max: int = 10_000
    slots_per_sender: int = 1_024
    order: str = "fees"
    """The order of transactions in this node's blocks: by fees, or fifo, as they have come."""


@frozen
class NodeSettings:
    """The settings of the process."""

    name: str = "node"
    data_dir: str = ""
    genesis: str = ""
    log_level: str = "info"
    log_format: str = "text"
    evm: str = ""
    """native, plain or auto. Empty: EVMESH_EVM, or else auto."""
    hot: bool = False
    """An old setting without effect."""
    state_history: int = 0
    """The number of final blocks whose state is kept; 0 keeps all."""
    remote: str = ""
    """The folder of the process that fetches another chain's state, if this chain starts from it."""
    sync: str = "full"
    """How a new node gets the chain: full executes all blocks, fast starts from a state that peers send."""


@frozen
class NodeConfig:
    """All settings of a node."""

    node: NodeSettings = field(default_factory=NodeSettings)
    p2p: P2PSettings = field(default_factory=P2PSettings)
    rpc: RpcSettings = field(default_factory=RpcSettings)
    consensus: ConsensusSettings = field(default_factory=ConsensusSettings)
    pool: PoolSettings = field(default_factory=PoolSettings)
    execution: ExecutionSettings = field(default_factory=ExecutionSettings)


_SECTIONS: Final[Mapping[str, type]] = {
    "node": NodeSettings,
    "p2p": P2PSettings,
    "rpc": RpcSettings,
    "consensus": ConsensusSettings,
    "pool": PoolSettings,
    "execution": ExecutionSettings,
}


def client_url_problem(url: str) -> str:
    """Why a node cannot use this URL of an execution client; empty if it can. The reason does not quote the URL."""
    if not url.startswith("http://"):
        return "must begin with http://"
    parts = split_url(url)
    if parts is None or not parts.hostname:
        return "has an invalid host or port"
    if "@" in parts.netloc:
        return "must not have a user name or password, because the node logs in with a JWT"
    return ""


def load_config(path: Path) -> NodeConfig:
    """Read a node's file. Relative paths in it are relative to the file. Raises ConfigError."""
    try:
        text = decode_text(path.read_bytes())
    except (OSError, EncodingError) as error:
        raise ConfigError(f"cannot read {path}: {error}") from None
    return parse_config(text, str(path), path.resolve().parent)


def parse_config(text: str, origin: str = "node.toml", base: Path | None = None) -> NodeConfig:
    """Parse the text of a node's file. Raises ConfigError."""
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(f"{origin}: not TOML: {error}") from None
    sections: dict[str, Any] = {}
    for name, table in document.items():
        kind = _SECTIONS.get(name)
        if kind is None:
            raise ConfigError(f"{origin}: unknown section [{name}]{_nearest(name, _SECTIONS)}")
        if not isinstance(table, dict):
            raise ConfigError(f"{origin}: [{name}] must be a table")
        sections[name] = _section(kind, table, f"{origin}: {name}")
    config = NodeConfig(**sections)
    return _checked(config, origin, base)


def _section(kind: type, table: Mapping[str, object], where: str) -> Any:
    known = {f.name: getattr(kind(), f.name) for f in fields(kind)}
    values: dict[str, object] = {}
    for key, value in table.items():
        if key not in known:
            raise ConfigError(f"{where}.{key}: unknown key{_nearest(key, known)}")
        default = known[key]
        if isinstance(default, tuple):
            if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
                raise ConfigError(f"{where}.{key}: expected a list of strings")
            values[key] = tuple(value)
        elif type(value) is not type(default):
            raise ConfigError(f"{where}.{key}: expected {type(default).__name__}, found {type(value).__name__}")
        elif isinstance(value, int) and value < 0:
            raise ConfigError(f"{where}.{key}: must not be negative")
        else:
            values[key] = value
    return kind(**values)


def _nearest(name: str, known: Mapping[str, object]) -> str:
    close = difflib.get_close_matches(name, known, n=1)
    return f"; did you mean {close[0]!r}?" if close else f"; known are {', '.join(sorted(known))}"


def _checked(config: NodeConfig, origin: str, base: Path | None) -> NodeConfig:
    if not config.node.data_dir:
        raise ConfigError(f"{origin}: node.data_dir is missing: the folder of the database")
    if not config.node.genesis:
        raise ConfigError(f"{origin}: node.genesis is missing: the genesis.json that all nodes share")
    for name, value, known in (
        ("node.log_level", config.node.log_level, LEVELS),
        ("node.log_format", config.node.log_format, ("text", "json")),
        ("node.sync", config.node.sync, SYNC_MODES),
        ("pool.order", config.pool.order, POOL_ORDERS),
    ):
        if value not in known:
            raise ConfigError(f"{origin}: {name}: {value!r} is not one of {', '.join(known)}")
    try:
        read_choice(config.node.evm, f"{origin}: node.evm")
    except NoSuchMachine as error:
        raise ConfigError(str(error)) from None
    if config.rpc.port > 65535:
        raise ConfigError(f"{origin}: rpc.port: {config.rpc.port} is above 65535")
    for name, address in (("listen", config.p2p.listen), ("advertise", config.p2p.advertise or config.p2p.listen)):
        try:
            split_address(address)
        except ValueError as error:
            raise ConfigError(f"{origin}: p2p.{name}: {error}") from None
    if len(config.consensus.extra_data.encode()) > EXTRA_DATA_MAX:
        raise ConfigError(f"{origin}: consensus.extra_data: at most {EXTRA_DATA_MAX} bytes fit into a header")
    if config.execution.url and (problem := client_url_problem(config.execution.url)):
        raise ConfigError(f"{origin}: execution.url: {problem}")
    if bool(config.execution.url) != bool(config.execution.jwt_secret_file):
        raise ConfigError(f"{origin}: execution: url and jwt_secret_file need each other")
    if base is None:
        return config

    def resolved(section: Any, *names: str) -> Any:
        """The section with these paths relative to ``base``."""
        return replace(section, **{name: str(base / text) for name in names if (text := getattr(section, name))})

    keys = tuple(str(base / text) for text in config.consensus.validator_key_files)
    return replace(
        config,
        node=resolved(config.node, "data_dir", "genesis", "remote"),
        rpc=resolved(config.rpc, "dev_keys_file"),
        p2p=resolved(config.p2p, "node_key_file"),
        execution=resolved(config.execution, "jwt_secret_file"),
        consensus=replace(resolved(config.consensus, "validator_key_file"), validator_key_files=keys),
    )
