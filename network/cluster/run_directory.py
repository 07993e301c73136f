"""The run directory: all files of a network. Commands in any shell find the network through it.

It is ``$XDG_STATE_HOME/evmesh/<name>/`` (default: in ``~/.local/state``). ``latest`` next to it is a link to the newest
one.

    network.json            nodes, ports, accounts (mode 0600, because it has the mnemonic)
    genesis.json            the genesis file, in geth's format
    validators.seed         the seed for validator keys (mode 0600)
    contracts.json          the contracts that ``evmesh deploy`` has deployed
    artifacts.json          files and folders with compiled contracts
    links.json              the port of each link between two nodes
    faults.json             the active faults
    links/ judge/ page/     the processes for connections, checks and the page: process.json, log
    remote/                 the process that fetches another chain's state: source.json (URLs, mode 0600), facts/
    stopped                 exists if a user has stopped the whole network
    anvil.json              the pid and start time of ``evmesh anvil``, if that command runs the network
    disposable              exists if the next ``evmesh-anvil`` may delete the network once it has stopped
    violation.json          the broken rule, if there is one
    .*.lock n0/lock         empty files whose locks make commands take turns
    .sender-*.node          the node that got the last transaction of an account
    n0/node.toml            the configuration of a node
    n0/node.key             its p2p key (mode 0600)
    n0/validator.key        its validator key (mode 0600), if it has one
    n0/process.json         its pid, start time and ports
    n0/node.out node.log    its standard output and its log
    n0/.log-start           the size of the log at the node's last start
    n0/setup                exists if it must open only a temporary port at its start (node/rpc/setup_port.py)
    n0/db/                  its database, and its waiting transactions (node/pool_journal.py)
    n0/clock                the error of its clock
    n0-twin/                a second node with the same validator key, if a user has started one
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import re
import shutil
from collections.abc import Iterable, Iterator
from dataclasses import asdict, field
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import ACCOUNT_PATH
from evmesh.network.cluster import node_file, ports
from evmesh.network.cluster.network_names import LATEST, check_name, new_name, state_home
from evmesh.network.cluster.process import ProcessRecord, alive_of, locked, write_json
from evmesh.network.failures import BadInput, Busy, Failure
from evmesh.network.faults.kinds import BUG_FILE
from evmesh.network.interrupts import BeforeTermination
from evmesh.node.primitives.frozen import frozen
from evmesh.node.storage.lmdb_locks import release_locks

FORMAT: Final = 1
_CONTRACTS_LOCK: Final = ".contracts.lock"
REMOTE_FOLDER: Final = "remote"
DEV_KEYS_FILE: Final = "dev.keys"
PAGE_HOST: Final = "127.0.0.1"
"""The page can cause faults, so it only listens on this machine, even if the nodes listen elsewhere."""


@frozen
class NodeEntry:
    """The public information about a node."""

    name: str
    http_host: str
    http_port: int
    p2p_port: int
    node_id: str
    """Its p2p id as hexadecimal."""
    validator: str | None
    """The address of its validator with checksum, or None if it has none."""
    more_validators: tuple[str, ...] = ()
    """The addresses of further validators (engine pos)."""

    @property
    def url(self) -> str:
        """The URL of its JSON-RPC on this machine."""
        return f"http://{ports.address(ports.reachable(self.http_host), self.http_port)}"

    @property
    def role(self) -> str:
        """validator or follower."""
        return "validator" if self.validator else "follower"


@frozen
class NetworkFile:
    """The content of ``network.json``."""

    name: str
    chain_id: int
    engine: str
    block_time_ms: int
    gas_limit: int
    base_fee: int
    genesis_timestamp: int
    created_ms: int
    mnemonic: str = field(repr=False)
    accounts: int
    host: str
    nodes: tuple[NodeEntry, ...]
    dev: bool = False
    """Whether it is a development network, on which users can change and restore the state."""
    mining: str = ""
    """When it makes blocks, as in its genesis file: demand, interval or off; empty: at the engine's pace."""
    derivation_path: str = ACCOUNT_PATH
    """The path of the funded accounts, without the last number."""
    page_port: int | None = None
    """The port of the cluster page on loopback, or None if there is no page."""
    first_block: int = 0
    """The number of the genesis block."""
    format: int = FORMAT

    @property
    def pace(self) -> str:
        """How often a block comes, in words."""
        words = {"demand": "a block for each transaction", "off": "a block when somebody asks for one"}
        return words.get(self.mining, f"a block in {self.block_time_ms / 1000:g} s")

    @property
    def clock_ahead_ms(self) -> int:
        """How far the nodes' clocks are ahead on top of another chain's state, where they continue from its block."""
        return 1000 * self.genesis_timestamp - self.created_ms if self.first_block and not self.mining else 0

    @property
    def page_url(self) -> str | None:
        """The URL of the cluster page."""
        return None if self.page_port is None else f"http://{PAGE_HOST}:{self.page_port}"


class RunDirectory:
    """The directory of a network."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @property
    def name(self) -> str:
        """The name of the network."""
        return self.path.name

    @property
    def is_forked(self) -> bool:
        """Whether the network has another chain's state."""
        return (self.path / REMOTE_FOLDER).exists()

    @property
    def genesis_file(self) -> Path:
        """The genesis file."""
        return self.path / "genesis.json"

    @property
    def contracts_file(self) -> Path:
        """The deployed contracts by name."""
        return self.path / "contracts.json"

    @property
    def artifacts_file(self) -> Path:
        """Where compiled contracts are."""
        return self.path / "artifacts.json"

    @property
    def anvil_file(self) -> Path:
        """The process record of ``evmesh anvil``."""
        return self.path / "anvil.json"

    @property
    def disposable_file(self) -> Path:
        """Exists if ``evmesh-anvil`` has started the network without a state file, until a node is started again."""
        return self.path / "disposable"

    def node_dir(self, node: str) -> Path:
        """The directory of a node."""
        return self.path / node

    def require_node_dir(self, node: str) -> None:
        """Raises Failure if a user has deleted the directory of a node, and with it the node's keys."""
        if not self.node_dir(node).is_dir():
            raise unusable(self.node_dir(node), "the folder is missing")

    def database_dir(self, node: str) -> Path:
        """The database of a node."""
        return self.node_dir(node) / "db"

    def bug_file(self, node: str) -> Path:
        """The file with the name of the node's seeded bug. Does not exist if there is none."""
        return self.node_dir(node) / BUG_FILE

    def config_file(self, node: str) -> Path:
        """The configuration of a node."""
        return self.node_dir(node) / "node.toml"

    def set_sync(self, node: str, mode: str) -> None:
        """Set how a node without blocks gets the chain from its next start on: ``full`` or ``fast``."""
        path = self.config_file(node)
        path.write_text(node_file.with_setting(node_file.read(path), "node", "sync", f'"{mode}"'), "utf-8")

    def log_file(self, node: str) -> Path:
        """The log of a node."""
        return self.node_dir(node) / "node.log"

    def output_file(self, node: str) -> Path:
        """The standard output of a node, which has the ready line."""
        return self.node_dir(node) / "node.out"

    def process_file(self, node: str) -> Path:
        """The process record of a node."""
        return self.node_dir(node) / "process.json"

    def network(self) -> NetworkFile:
        """Read ``network.json``. Raises Failure if that is not possible."""
        path = self.path / "network.json"
        try:
            content = json.loads(path.read_bytes())
            if content.get("format") != FORMAT:
                raise Failure(
                    f"{path} has format {content.get('format')!r}, this version supports {FORMAT}",
                    f"use the version of evmesh that made it, or {_how_to_delete(self.path)}",
                )
            nodes = tuple(
                NodeEntry(**(entry | {"more_validators": tuple(entry.get("more_validators", ()))}))
                for entry in content.pop("nodes")
            )
            return NetworkFile(nodes=nodes, **content)
        except (OSError, ValueError, TypeError, KeyError, AttributeError) as error:
            if not os.path.exists(self.path):
                raise deleted(self.path) from None
            raise unusable(path, error) from None

    def write_network(self, network: NetworkFile) -> None:
        """Write ``network.json``."""
        write_json(self.path / "network.json", asdict(network), mode=0o600)

    def record(self, node: str) -> ProcessRecord | None:
        """The last process of a node, whether it runs or not."""
        return ProcessRecord.read(self.process_file(node))

    def stop_file(self) -> Path:
        """The file that exists if a user has stopped the whole network."""
        return self.path / "stopped"

    def running(self, recent: bool = False) -> dict[str, ProcessRecord]:
        """The running processes by node. ``recent``: as in ``process.process_states``."""
        return alive_of(self.records(), recent=recent)

    def records(self) -> dict[str, ProcessRecord]:
        """The last process of each node, whether it runs or not. Leaves out nodes that never started.

        The names come from the nodes' folders, so that users can stop a network whose ``network.json`` is unreadable.
        """
        try:
            nodes = [name for name in os.listdir(self.path) if re.fullmatch(r"n[0-9]+", name)]
        except OSError:
            return {}
        nodes.sort(key=lambda node: int(node[1:]))
        return {node: record for node in nodes if (record := self.record(node)) is not None}

    def node_names(self) -> list[str]:
        """All nodes in order. Empty if the directory is incomplete."""
        try:
            return [node.name for node in self.network().nodes]
        except Failure:
            return []

    def node(self, name: str) -> NodeEntry:
        """The node with this name. Raises BadInput, which lists the known ones."""
        nodes = self.network().nodes
        for node in nodes:
            if node.name == name:
                return node
        raise BadInput(f"network {self.name} has no node {name!r}", f"its nodes are {', '.join(n.name for n in nodes)}")

    def contracts(self) -> dict[str, dict[str, Any]]:
        """The deployed contracts: name -> {address, abi}, and others if they are known (add_contract)."""
        try:
            content = json.loads(self.contracts_file.read_bytes())
        except FileNotFoundError:
            return {}
        except (OSError, ValueError) as error:
            hint = f"repair it, or delete it (the contracts lose only their names and ABIs): rm {self.contracts_file}"
            raise Failure(f"{self.contracts_file} cannot be read: {error}", hint) from None
        return content if isinstance(content, dict) else {}

    def artifact_places(self) -> list[Path]:
        """Files and folders with compiled contracts, to show where calls fail."""
        try:
            return [Path(str(place)) for place in json.loads(self.artifacts_file.read_text("utf-8"))]
        except (OSError, ValueError, TypeError):
            return []

    def add_artifacts(self, *places: Path) -> None:
        """Add some of them."""
        if places:
            with locked(self.path / _CONTRACTS_LOCK):
                known = dict.fromkeys([*self.artifact_places(), *(place.resolve() for place in places)])
                write_json(self.artifacts_file, [str(place) for place in known])

    def add_contract(
        self, name: str, address: str, abi: list[dict[str, Any]], layout: dict[str, Any] | None = None, **more: Any
    ) -> None:
        """Store a deployed contract. Replaces one with the same name.

        ``layout``: solc's storageLayout. ``more``: codeHash and lines, to show where calls fail.
        """
        known = {"storageLayout": layout, **more}
        entry = {"address": address, "abi": abi, **{key: value for key, value in known.items() if value is not None}}
        with locked(self.path / _CONTRACTS_LOCK):
            write_json(self.contracts_file, self.contracts() | {name: entry})

    def remove(self) -> None:
        """Delete the directory. Raises Busy while a node runs."""
        running = self.running()
        if running:
            raise Busy(
                f"network {self.name} is running ({', '.join(running)})", f"stop it first: evmesh down {self.name}"
            )
        release_locks(self.path)
        while self.path.exists():
            try:
                shutil.rmtree(self.path)
            except OSError as error:
                # evmesh anvil may be deleting this folder too, and its release_locks can create a lock file again
                if error.errno not in (errno.ENOENT, errno.ENOTEMPTY):
                    raise


def unusable(file: Path, error: Exception | str) -> Failure:
    """The error for an unreadable file that a network needs. The file is directly in its run directory."""
    return Failure(f"{file} cannot be used: {error}", f"restore it from a copy, or {_how_to_delete(file.parent)}")


def deleted(directory: Path) -> Failure:
    """The error for a network that a user has deleted while a command was using it."""
    return Failure(f"network {directory.name} was deleted", "start a new one with: evmesh up")


def _how_to_delete(directory: Path) -> str:
    return f"delete the network and its chain: evmesh down {directory.name} --remove"


def moved_config(text: str, http_port: int, p2p_port: int, bootnodes: Iterable[str]) -> str:
    """A copied node.toml with other ports and peers.

    It has no client that executes, because only one node of one network may drive a client.
    """
    text = node_file.without_section(text, "execution")
    for key in ("listen", "advertise"):
        text = node_file.with_port(text, key, p2p_port)
    text = node_file.with_value(text, "port", str(http_port))
    listed = "".join(f'  "{bootnode}",\n' for bootnode in bootnodes)
    return node_file.with_value(text, "bootnodes", f"[\n{listed}]")


def all_runs() -> list[RunDirectory]:
    """All networks on disk, sorted by name."""
    try:
        entries = sorted(state_home().iterdir())
    except (FileNotFoundError, NotADirectoryError):
        return []
    return [RunDirectory(path) for path in entries if not path.is_symlink() and _is_network(path)]


def _is_network(folder: Path) -> bool:
    """Whether the folder holds a network. False if this user may not enter it, as after ``sudo evmesh up``."""
    return os.path.isfile(folder / "network.json")  # Path.is_file would raise


def create(name: str, home: Path | None = None) -> RunDirectory:
    """Create a new, empty directory, in ``home`` if given. Raises Busy if it exists."""
    path = (home or state_home()) / check_name(name)
    try:
        path.mkdir(mode=0o700, parents=True)
    except FileExistsError:
        raise Busy(
            f"network {name} exists already in {path}",
            "continue it with --resume, start over with --clean, or choose another --name (evmesh ls shows all)",
        ) from None
    except OSError as error:
        raise Failure(
            f"cannot create {path}: {error.strerror}", "set XDG_STATE_HOME to a folder you can write"
        ) from None
    return RunDirectory(path)


def _create_with_new_name(home: Path | None) -> RunDirectory:
    while True:
        with contextlib.suppress(Busy):  # a parallel start has just taken the same name
            return create(new_name(home), home)


@contextlib.contextmanager
def creating(name: str | None, home: Path | None = None) -> Iterator[RunDirectory]:
    """As ``create``, with a random name by default. An exception, SIGTERM or SIGHUP in the body deletes the folder."""
    run = create(name, home) if name else _create_with_new_name(home)

    def delete() -> None:
        shutil.rmtree(run.path, ignore_errors=True)

    with BeforeTermination(delete):
        try:
            yield run
        except BaseException:
            delete()
            raise


def mark_latest(run: RunDirectory) -> None:
    """Change ``latest`` to this network, atomically."""
    link = state_home() / LATEST
    temporary = state_home() / f".latest.{os.getpid()}"
    with contextlib.suppress(FileNotFoundError):
        temporary.unlink()
    temporary.symlink_to(run.name)
    os.replace(temporary, link)


def latest() -> RunDirectory | None:
    """The network of ``latest``."""
    path = state_home() / LATEST
    try:
        target = state_home() / os.readlink(path)
    except OSError:
        return None
    return RunDirectory(target) if _is_network(target) else None


def find(name: str | None, must_run: bool = True) -> RunDirectory:
    """The network for a command: by name, else the latest one that runs. Raises BadInput or Failure.

    Without ``must_run`` it also returns a network that does not run. If a user has stopped the latest network, it
    prefers a running one.
    """
    if name is not None:
        run = RunDirectory(state_home() / check_name(name))
        if not (run.path / "network.json").is_file():
            known = ", ".join(run.name for run in all_runs())
            raise BadInput(f"no network is called {name}", f"known: {known}" if known else "start one with: evmesh up")
        if must_run and not run.running():
            raise Failure(f"network {name} is not running", f"start it again with: evmesh up --resume --name {name}")
        return run
    last = latest()
    if last is not None and not must_run and not last.stop_file().exists():
        return last  # also if all its nodes were killed, so that restart finds them
    if last is not None and last.running():
        return last
    running = [run for run in all_runs() if run.running()]
    if len(running) == 1:
        return running[0]
    if running:
        names = ", ".join(run.name for run in running)
        raise BadInput(f"several networks are running: {names}", "say which one with --network NAME")
    if last is not None and not must_run:
        return last
    if not must_run and (known := ", ".join(run.name for run in all_runs())):
        raise Failure("the latest network has been removed", f"name one of the others: {known}")
    hint = (
        f"start one with: evmesh up{f', or continue the last with: evmesh up --resume ({last.name})' if last else ''}"
    )
    raise Failure("no network is running" if must_run else "there is no network yet", hint)
