"""Manifest: the settings of a network. They come from the defaults, a TOML file, the environment and the options.

[network]
name = "brave-otter"        # name of the network and its run directory; default: random
nodes = 4                   # n0, n1, …
block_time = 1.0            # seconds between blocks; with pos the length of a slot
slots_per_epoch = 2         # pos only
consensus = "pos"           # or "bft" (final at once), or "instant" (one node); bft unless block_time is 1 to 60
chain_id = 31337
hardfork = "bpo2"           # or a later one: "amsterdam@2027-01-26", "amsterdam+60s" after the start
gas_limit = 30000000
base_fee = 1000000000       # of the first block, in wei
timestamp = 1700000000      # of the first block; default: the time of the start
state_history = 0           # number of final blocks that keep their state; 0: all
sync = "full"               # or "fast": a node without blocks starts with a state from other nodes
mining = true               # with dev; false: only evm_mine makes blocks; "mixed": each transaction and each block time
order = "fees"              # or "fifo": transactions in blocks in the order in which they came
max_transactions = 0        # with dev: in a block; 0: no limit
number = 0                  # of the first block
dev = false                 # enable anvil_setBalance, evm_snapshot, impersonation; the default engine is then bft
host = "127.0.0.1"          # address for JSON-RPC and peers
port = 8545                 # node i: port + i; 0: free ports
p2p_port = 30303            # node i: p2p_port + i; 0: free ports
page = true                 # start the page for browsers
page_port = 8600            # its port on the loopback address; 0: a free port
accounts = 10               # number of funded accounts from the mnemonic
balance = "10000eth"        # of each
mnemonic = "test … junk"
derivation_path = "m/44'/60'/0'/0"
fund = ["0xabc…:50"]        # other funded addresses, in ether
cors = ["https://a.example"]  # other websites that may use all methods; "*": all. Pages on this machine always may
pending_hash = false        # with dev: the pending block has a hash, as in anvil; else null, as in geth
auto_impersonate = false    # with dev: eth_sendTransaction sends from any account
vhosts = ["node.example"]   # more host names for the nodes; programs can always use addresses and private names
genesis = "genesis.json"    # a geth genesis file
fork_url = ["https://…"]    # start with the state of another chain from this node; "$NAME": an environment variable
fork_block_number = 24000000  # the block of the other chain; default: the latest; -5: five before the latest
fork_header = ["Authorization: Bearer …"]  # HTTP headers for requests to fork_url
fork_retries = 5            # the number of retries for a request
fork_rate = 0               # calls per second; 0: no limit
fork_cache = true           # keep the fetched state for other networks; or the folder for it
system_contracts = true     # add the contracts to that file that its forks need
client = ["n3=http://127.0.0.1:8551"]  # pos only: another client executes the blocks of n3 (network/docs/CLIENTS.md)
jwt_secret = "jwt.hex"      # the secret of that client
log_level = "info"          # debug, info, warning, error
log_format = "text"         # or "json"
evm = "auto"                # or "native", "plain"; auto: native if possible

[node.n3]                   # settings for one node
validator = false           # it executes blocks, but has no vote
weight = 2                  # the weight of its vote
keys = 3                    # pos only: the number of validators for which it votes, each with its weight
port = 9000
p2p_port = 31000
log_level = "debug"
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field, fields, replace
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import ACCOUNT_PATH, DEFAULT_MNEMONIC, words_of
from evmesh.network.failures import BadInput, nearest
from evmesh.network.manifest_values import MIXED, NODE_READERS, READERS, read_value
from evmesh.network.user_files import read_toml
from evmesh.node.execution.fees import INITIAL_BASE_FEE
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ETHER, Address
from evmesh.node.types.engines import BFT, ENGINES, INSTANT, ONLY_EVMESH, POS

MANIFEST_BYTES_MAX: Final = 1024 * 1024
GENESIS_FILE: Final = "genesis.json"
DEFAULT_HARDFORK: Final = "bpo2"
"""The fork of mainnet at the release: Osaka with its blob parameter forks."""


@frozen
class NodeManifest:
    """Settings for one node."""

    validator: bool = True
    weight: int = 1
    keys: int = 1
    port: int | None = None
    p2p_port: int | None = None
    log_level: str | None = None


@frozen
class Manifest:
    """The settings of a network. Times are in milliseconds, amounts in wei."""

    name: str | None = None
    nodes: int = 4
    block_time: int = 1000
    """Milliseconds."""
    slots_per_epoch: int = 2
    consensus: str = POS.name
    chain_id: int = 31337
    hardfork: str = DEFAULT_HARDFORK
    """See network/hardfork.py."""
    gas_limit: int = 30_000_000
    code_size_limit: int = 0
    """Of a contract, in bytes; 0: the fork's limit."""
    tx_gas_cap: bool = True
    """False: a transaction may have more gas than EIP-7825 allows."""
    base_fee: int = INITIAL_BASE_FEE
    """The base fee of the genesis block in wei."""
    number: int = 0
    """The number of the genesis block."""
    timestamp: int | None = None
    """The timestamp of the genesis block. None: the current time."""
    state_history: int = 0
    """The number of final blocks that keep their state; 0: all."""
    sync: str = "full"
    """How a node without blocks gets the chain; see node/config.py."""
    dev: bool = False
    mining: bool | str = True
    """With ``dev``: make blocks for transactions or at intervals, not only on request; MIXED: for both."""
    order: str = "fees"
    """The order of transactions in blocks (node/config.py)."""
    max_transactions: int = 0
    """With ``dev``: in a block; 0: no limit."""
    host: str = "127.0.0.1"
    port: int = 8545
    p2p_port: int = 30303
    page: bool = True
    page_port: int = 8600
    accounts: int = 10
    balance: int = 10_000 * ETHER
    mnemonic: str = field(default=DEFAULT_MNEMONIC, repr=False)
    derivation_path: str = ACCOUNT_PATH
    """The path of the accounts, without the last number."""
    fund: tuple[tuple[Address, int], ...] = ()
    cors: tuple[str, ...] = ()
    vhosts: tuple[str, ...] = ()
    pending_hash: bool = False
    auto_impersonate: bool = False
    genesis: Path | None = None
    fork_url: tuple[str, ...] = field(default=(), repr=False)
    """Of nodes of the chain whose state the network begins with. They may hold keys."""
    fork_block_number: int | None = None
    fork_header: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    fork_retries: int = 5
    fork_rate: int = 0
    fork_cache: bool | Path = True
    """Whether what is fetched is kept for other networks, or the folder where it is kept."""
    system_contracts: bool = True
    """Whether to add the contracts that the forks call to a genesis file (network/fork_needs.py)."""
    client: tuple[tuple[str, str], ...] = ()
    """(node, the URL of the client that executes its blocks)."""
    jwt_secret: Path | None = None
    log_level: str = "info"
    log_format: str = "text"
    evm: str = "auto"
    hot: bool = False
    """A setting of format 1. It has no effect."""
    node: Mapping[str, NodeManifest] = field(default_factory=dict)
    given: frozenset[str] = frozenset()
    """Settings from the user. A given port is never replaced."""
    like_anvil: bool = False
    """Whether ``evmesh anvil`` starts the network. It reads a genesis file differently (anvil_genesis.py)."""

    @property
    def is_forked(self) -> bool:
        """Whether the network begins with another chain's state: from a node of it, or a folder that has enough."""
        return bool(self.fork_url) or isinstance(self.fork_cache, Path)

    @property
    def blocks_come(self) -> str:
        """When a development network makes blocks (node/chain/genesis.py MINING). Empty: at regular times."""
        if not self.dev or ENGINES[self.consensus].in_slots:
            return ""
        if not self.mining:
            return "off"
        if self.mining == MIXED:
            return MIXED
        return "interval" if "block_time" in self.given else "demand"

    def node_names(self) -> list[str]:
        """n0, n1, …"""
        return [f"n{index}" for index in range(self.nodes)]

    def of_node(self, name: str) -> NodeManifest:
        """The settings for one node."""
        return self.node.get(name, NodeManifest())

    def with_values(self, values: Mapping[str, object], origin: str) -> Manifest:
        """A copy with these values after checks. Raises BadInput with the key and its origin."""
        known = [f.name for f in fields(self) if f.name not in ("node", "given", "like_anvil")]
        changed: dict[str, Any] = {}
        for key, value in values.items():
            if key not in known:
                raise BadInput(f"{origin}: unknown key {key!r}", nearest(key, known))
            changed[key] = read_value(READERS[key], value, f"{origin}: {key}")
        return replace(self, **changed, given=self.given | changed.keys())

    def checked(self) -> Manifest:
        """Check that the settings fit together, and return them. Raises BadInput.

        The default engine is bft if pos cannot have the block time, and for development networks (one node: instant).
        """
        if self.genesis is None and (genesis := genesis_beside(self.jwt_secret)):
            return replace(self, genesis=genesis).checked()
        engine = ENGINES[self.consensus]
        too_fast = self.block_time < engine.block_time_ms_min
        too_slow = self.block_time > engine.block_time_ms_max
        if "consensus" not in self.given and (too_fast or too_slow or (self.dev and engine.in_slots)):
            alone = self.dev and self.nodes == 1 and not self.node
            return replace(self, consensus=INSTANT.name if alone else BFT.name).checked()
        names = self.node_names()
        for name in self.node:
            if name not in names:
                raise BadInput(f"[node.{name}]: there is no such node", f"the nodes are {names[0]} to {names[-1]}")
        if engine.alone and self.nodes != 1:
            raise BadInput(
                f"consensus {engine.name} works with one node, {self.nodes} were asked for",
                "use --nodes 1, or --consensus bft",
            )
        if too_fast:
            raise BadInput(
                f"a slot of {self.block_time} ms is too short: "
                f"{engine.name} has one block time per slot, in whole seconds",
                "use a block time of at least 1, or --consensus bft",
            )
        if too_slow:
            raise BadInput(
                f"a slot of {self.block_time / 1000:g} s is too long for {engine.name}",
                f"use a block time of at most {engine.block_time_ms_max // 1000}, or --consensus bft",
            )
        for name, own in self.node.items():
            if own.keys != 1 and not engine.many_keys:
                raise BadInput(
                    f"[node.{name}]: keys = {own.keys}, but under {engine.name} a node has one vote",
                    "use weight, or --consensus pos",
                )
        if "slots_per_epoch" in self.given and not engine.in_slots:
            raise BadInput(f"{engine.name} has no epochs", "leave out slots_per_epoch, or use --consensus pos")
        if not any(self.of_node(name).validator for name in names):
            raise BadInput("no node is a validator", "set validator = true for at least one node")
        if not self.mining and not self.blocks_come:
            raise BadInput("only a development network can make blocks on request", "add --dev, and no pos")
        if self.auto_impersonate and not self.dev:
            raise BadInput("only a development network can impersonate accounts", "add --dev")
        if self.dev and self.state_history:
            raise BadInput("a development network needs all its states", "leave out state_history")
        check_sync(self.sync, self.consensus, self.dev)
        self._check_fork()
        self._check_clients()
        if "hardfork" in self.given:
            if self.genesis is not None and not self.like_anvil:
                raise BadInput("the genesis file has the times of its forks", "set them there, such as amsterdamTime")
            # imported here, because it loads the fork rules, and most commands do not need them
            from evmesh.network.hardfork import parse_hardfork

            parse_hardfork(self.hardfork, self.consensus)
        words_of(self.mnemonic)
        for key in ("port", "p2p_port"):
            base = getattr(self, key)
            if base and base + self.nodes - 1 > 65535:
                raise BadInput(f"{key} {base} leaves no room for {self.nodes} nodes below 65536", "choose a lower one")
        return self

    def _check_fork(self) -> None:
        """Whether what was asked of another chain's state fits together. Raises BadInput."""
        named = [f"--{key.replace('_', '-')}" for key in sorted(self.given) if key.startswith("fork_")]
        if not self.is_forked:
            if named and named != ["--fork-cache"]:
                raise BadInput(f"{', '.join(named)} needs --fork-url", "give the URL of a node of the other chain")
            return
        if self.genesis is not None:
            raise BadInput("--fork-url and a genesis file both say what accounts there are", "use only one of them")

    def _check_clients(self) -> None:
        if not self.client:
            if self.jwt_secret is not None:
                raise BadInput("a secret for a client, but no client", "add --client n3=http://127.0.0.1:8551")
            return
        if not ENGINES[self.consensus].runs_elsewhere or self.dev:
            raise BadInput(f"--client: {ONLY_EVMESH}", "use --consensus pos, without --dev")
        if unknown := [name for name, _ in self.client if name not in self.node_names()]:
            raise BadInput(f"--client {unknown[0]}=…: there is no such node", f"n0 to n{self.nodes - 1} are there")
        if self.sync == "fast":
            raise BadInput("a client that executes needs all blocks, which fast sync leaves out", "leave --sync away")
        if self.jwt_secret is None or self.genesis is None:
            raise BadInput(
                "a client of its own needs this network's genesis file and a secret before the network starts",
                "evmesh provision --external FOLDER writes both; then: --jwt-secret FOLDER/jwt.hex",
            )


def genesis_beside(secret: Path | None) -> Path | None:
    """The genesis file that ``evmesh provision --external`` has written next to a client's secret, if it exists."""
    file = None if secret is None else secret.parent / GENESIS_FILE
    return file if file is not None and file.exists() else None


def check_sync(sync: str, engine: str, dev: bool) -> None:
    """Raises BadInput if the nodes of such a network cannot get the chain in this way."""
    if sync == "fast" and (dev or ENGINES[engine].alone):
        raise BadInput(
            "fast sync does not work with a single node, or with a development network, which needs all states",
            "leave out sync",
        )


def load_manifest(path: Path) -> Manifest:
    """Read a TOML manifest. Raises BadInput with the key and the most similar known one."""
    document = read_toml(path, MANIFEST_BYTES_MAX)
    return parse_manifest(document, str(path), path.resolve().parent)


def parse_manifest(document: Mapping[str, Any], origin: str, base: Path) -> Manifest:
    """Make a manifest from decoded TOML. Relative paths start at ``base``. Raises BadInput."""
    for key in document:
        if key not in ("network", "node"):
            raise BadInput(f"{origin}: unknown table [{key}]", nearest(key, ["network", "node"]))
    tables = {key: document.get(key, {}) for key in ("network", "node")}
    for key, table in tables.items():
        if not isinstance(table, dict):
            raise BadInput(f"{origin}: [{key}] is not a table")
    manifest = Manifest().with_values(tables["network"], origin)
    paths = {key: getattr(manifest, key) for key in ("genesis", "fork_cache", "jwt_secret")}
    absolute: dict[str, Any] = {key: base / path for key, path in paths.items() if isinstance(path, Path)}
    manifest = replace(manifest, **absolute)
    nodes = {str(name): _node(entry, f"{origin}: node.{name}") for name, entry in tables["node"].items()}
    return replace(manifest, node=nodes)


def _node(table: object, origin: str) -> NodeManifest:
    if not isinstance(table, dict):
        raise BadInput(f"{origin} is not a table", "write [node.n0] and its keys below")
    values: dict[str, Any] = {}
    for key, value in table.items():
        if key not in NODE_READERS:
            raise BadInput(f"{origin}: unknown key {key!r}", nearest(key, NODE_READERS))
        values[key] = read_value(NODE_READERS[key], value, f"{origin}.{key}")
    return NodeManifest(**values)
