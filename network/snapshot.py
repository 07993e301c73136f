"""Saves a whole network to one file: keys, genesis, contracts, and the databases of all nodes at one moment.

Saving pauses all nodes (SIGSTOP) and copies their committed data. That is what would be on disk after a power failure
of all nodes at once, and they can start from it. Loading makes a new run directory with new ports; ``evmesh up
--resume`` starts it.

    snapshot.json             format, name, time, the head of each node, and the nodes that have lied
    network.json genesis.json validators.seed contracts.json
    n0/node.toml n0/*.key n0/dev.keys n0/data.mdb n0/transactions.rlp
    remote/source.json remote/data.mdb    what was read of another chain's state, without the URLs; a folder with the
                                          same files for each further block that users have started from
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import tarfile
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import IO, Any, Final

from evmesh.network import archives
from evmesh.network.cluster import companion, network_names, node_disk, node_file, run_directory, standstill
from evmesh.network.cluster.fault_board import change_board, read_board
from evmesh.network.cluster.process import locked
from evmesh.network.cluster.run_directory import REMOTE_FOLDER, NetworkFile, RunDirectory
from evmesh.network.failures import BadInput, Failure, system_error_in_words
from evmesh.network.fork_source import SOURCE_FILE, Source
from evmesh.network.manifest import Manifest
from evmesh.network.provision import choose_links, choose_places
from evmesh.node.chain.pinned_facts import FACTS_FOLDER
from evmesh.node.config import ConfigError, parse_config
from evmesh.node.pool_journal import FILE_NAME as JOURNAL_FILE
from evmesh.node.storage import schema
from evmesh.node.storage.database import DatabaseError
from evmesh.node.storage.lmdb_database import LmdbDatabase
from evmesh.node.storage.shared_database import SharedDatabase
from evmesh.node.types.blocks import decode_header

FORMAT: Final = 1
SHARED_FILES: Final = ("network.json", "genesis.json", "validators.seed", "contracts.json")
NODE_FILE: Final = re.compile(r"node\.toml|node\.key|validator[0-9]*\.key|dev\.keys|data\.mdb|transactions\.rlp")
DATABASE_FILES: Final = ("data.mdb", JOURNAL_FILE)
REMOTE_FILES: Final = (SOURCE_FILE, "data.mdb")
REMOTE_FOLDERS: Final = re.compile(rf"{REMOTE_FOLDER}(/[0-9a-f]{{64}})?")
SMALL_BYTES_MAX: Final = 256 * 1024 * 1024
"""The limit for all files except databases. A genesis file can be large."""
DATABASE_BYTES_MAX: Final = 1 << 40
COMPRESSION: Final = 3


def save(run: RunDirectory, target: Path) -> dict[str, Any]:
    """Write a network to ``target`` with mode 0600, because it contains keys. Returns the information in it.

    Raises Failure.
    """
    network = run.network()
    _require(run.genesis_file)
    for node in network.nodes:
        _check_node(run, node.name)
    with _folder_for_copies(run) as copies:
        if target.exists():
            raise BadInput(f"{target} exists already", "choose another name, or remove it")
        with _standing_still(run):
            for node in network.nodes:
                if (run.database_dir(node.name) / "data.mdb").exists():
                    node_disk.copy_database(run, node.name, copies / node.name, stopped=True)
                if (run.database_dir(node.name) / JOURNAL_FILE).exists():
                    (copies / node.name).mkdir(mode=0o700, exist_ok=True)
                    shutil.copyfile(run.database_dir(node.name) / JOURNAL_FILE, copies / node.name / JOURNAL_FILE)
            for source in sorted((run.path / REMOTE_FOLDER).rglob(SOURCE_FILE), key=lambda path: len(path.parts)):
                _copy_remote(source.parent, copies / source.parent.relative_to(run.path))
        with_database = [node.name for node in network.nodes if (copies / node.name / "data.mdb").exists()]
        about = {
            "format": FORMAT,
            "name": network.name,
            "saved_ms": time.time_ns() // 1_000_000,
            "heads": {name: _head(copies / name) for name in with_database},
            "liars": list(read_board(run.path).liars),
        }
        partial = target.with_name(target.name + ".partial")
        try:
            descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            with os.fdopen(descriptor, "wb") as file:
                _write(file, run, network, copies, about)
                file.flush()
                os.fsync(file.fileno())
            partial.rename(target)
        except OSError as error:
            hint = "choose a folder that exists, that you may write to, and that has room"
            raise Failure(f"cannot write {target}: {error.strerror}", hint) from None
        finally:
            with contextlib.suppress(OSError):
                partial.unlink()
    return about


def _check_node(run: RunDirectory, node: str) -> None:
    """Raises Failure if the snapshot would lack the node's database, or a file without which it cannot start."""
    file = run.config_file(node)
    _require(file)
    try:
        config = parse_config(node_file.read(file), base=file.parent)
    except ConfigError:  # the user can correct this in the loaded network
        return
    if Path(config.node.data_dir).resolve() != file.parent.resolve():
        raise Failure(
            f"the snapshot would lack {node}'s database, because its data_dir is {config.node.data_dir}",
            f'set data_dir = "." in {file}, and make {run.database_dir(node)} a link to the database\'s folder',
        )
    votes = config.consensus
    keys = (config.p2p.node_key_file, config.rpc.dev_keys_file, votes.validator_key_file, *votes.validator_key_files)
    for name in filter(None, (config.node.genesis, *keys)):
        _require(Path(name))
        member = os.path.relpath(name, run.path)
        outside = member.startswith("../")  # then the loaded network uses the same file as the original
        if not (outside or member in SHARED_FILES or _is_node_file(member)):
            hint = f"give it the name that evmesh up gave it, also in {file}"
            raise Failure(f"the snapshot would lack {run.path / member}, which {node} needs", hint)


def _require(path: Path) -> None:
    if not path.exists():
        raise Failure(f"{path} is missing, so the saved network could not start", "restore the file from a copy")


def _is_node_file(member: str) -> bool:
    """Whether a snapshot has this path as a file of a node."""
    node, _, file_name = member.rpartition("/")
    return bool(re.fullmatch(r"n[0-9]{1,3}", node) and NODE_FILE.fullmatch(file_name))


@contextlib.contextmanager
def _folder_for_copies(run: RunDirectory) -> Iterator[Path]:
    """A temporary folder. Waits for other saves, because they would continue the nodes while this one copies."""
    with locked(run.path / ".snapshot.lock"):
        for left in run.path.glob(".snapshot-*"):  # left by a save that was killed
            shutil.rmtree(left, ignore_errors=True)
        with tempfile.TemporaryDirectory(prefix=".snapshot-", dir=run.path) as folder:
            yield Path(folder)


def _write(file: IO[bytes], run: RunDirectory, network: NetworkFile, copies: Path, about: Mapping[str, Any]) -> None:
    # dereference: a user may have replaced a file with a link, and ``load`` refuses links
    with tarfile.open(fileobj=file, mode="w:gz", compresslevel=COMPRESSION, dereference=True) as archive:
        note = copies / "snapshot.json"
        note.write_text(json.dumps(about), "utf-8")
        archive.add(note, "snapshot.json")
        for name in SHARED_FILES:
            if (run.path / name).exists():
                archive.add(run.path / name, name)
        for source in sorted((copies / REMOTE_FOLDER).rglob(SOURCE_FILE)):
            for name in REMOTE_FILES:
                archive.add(source.with_name(name), str(source.with_name(name).relative_to(copies)))
        for node in network.nodes:
            for path in sorted(run.node_dir(node.name).iterdir()):
                if path.is_file() and NODE_FILE.fullmatch(path.name):
                    archive.add(path, f"{node.name}/{path.name}")
            for name in DATABASE_FILES:
                if (copies / node.name / name).exists():
                    archive.add(copies / node.name / name, f"{node.name}/{name}")


def _copy_remote(folder: Path, copy: Path) -> None:
    """What was read of another chain's state. URLs and headers may hold keys, so they stay behind."""
    try:
        with contextlib.closing(SharedDatabase(folder / FACTS_FOLDER)) as facts:
            facts.copy(copy)
    except DatabaseError as error:
        hint = "restore a damaged database from a backup, or free some space if the disk is full"
        raise Failure(str(error), hint) from None
    replace(Source.read(folder), urls=(), headers=(), cache="").write(copy)


@contextlib.contextmanager
def _standing_still(run: RunDirectory) -> Iterator[None]:
    """Pause all nodes of the network during the block. Nodes that were paused before stay paused."""
    # the link process first, because it continues slow nodes again and again
    links = companion.record_of(run, companion.COMPANION_LINKS) if read_board(run.path).has_slow_node else None
    with standstill.paused([] if links is None else [links]), standstill.paused(run.running().values()):
        yield


def _head(folder: Path) -> dict[str, Any] | None:
    """Number and hash of the head in a copied database."""
    with LmdbDatabase(folder) as database:
        block_hash = database.get(schema.mark("head"))
        raw = None if block_hash is None else database.get(schema.header(block_hash))
    return (
        None if raw is None or block_hash is None else {"number": decode_header(raw).number, "hash": block_hash.hex()}
    )


def read_about(source: Path) -> dict[str, Any]:
    """The information in a snapshot file. Raises BadInput."""
    with _opened(source) as archive:
        return _about(archive, source)


def load(source: Path, name: str | None, port: int | None, p2p_port: int | None) -> RunDirectory:
    """Make a new run directory from a snapshot, with free ports. Raises BadInput, Busy, Failure."""
    with _opened(source) as archive:
        about = _about(archive, source)
        wanted = name or _free_name(str(about["name"]))
        try:
            with run_directory.creating(wanted) as run:
                _extract(archive, run, source)
                archives.check_end(archive)
                _settle(run, port, p2p_port)
                _remember_liars(run, about.get("liars"))
        except archives.DAMAGE:  # leave these to _opened, although BadGzipFile is an OSError
            raise
        except OSError as error:
            hint = f"check the free space and the permissions of {network_names.state_home()}"
            raise Failure(f"cannot unpack {source}: {system_error_in_words(error)}", hint) from None
    return run


@contextlib.contextmanager
def _opened(source: Path) -> Iterator[tarfile.TarFile]:
    try:
        with tarfile.open(source, "r:gz") as archive:
            yield archive
    except archives.DAMAGE as error:
        hint = "it is damaged, or it is not from evmesh snapshot save; try another copy"
        raise BadInput(f"{source} cannot be read: {error}", hint) from None
    except OSError as error:
        hint = "name a file from evmesh snapshot save"
        raise BadInput(f"{source} cannot be read: {error.strerror or error}", hint) from None


def _about(archive: tarfile.TarFile, source: Path) -> dict[str, Any]:
    member = archive.next()
    file = archive.extractfile(member) if member is not None and member.name == "snapshot.json" else None
    try:
        about = json.loads(file.read(1024 * 1024)) if file is not None else None
    except ValueError:
        about = None
    if not isinstance(about, dict) or "name" not in about:
        raise BadInput(f"{source} is no snapshot of a network", "create one with evmesh snapshot save")
    if about.get("format") != FORMAT:
        raise BadInput(f"{source} has format {about.get('format')!r}, this version supports {FORMAT}")
    return about


def _extract(archive: tarfile.TarFile, run: RunDirectory, source: Path) -> None:
    """Extract only the files that a snapshot has, whatever paths the archive contains."""
    for member in archive:
        node, _, file_name = member.name.rpartition("/")
        if member.name == "snapshot.json":
            continue
        shared = member.name in SHARED_FILES
        remote = REMOTE_FOLDERS.fullmatch(node) is not None and file_name in REMOTE_FILES
        if not member.isreg() or not (shared or remote or _is_node_file(member.name)):
            raise BadInput(f"{source} holds {member.name!r}, which is not part of a snapshot", "do not use it")
        bound = DATABASE_BYTES_MAX if file_name == "data.mdb" else SMALL_BYTES_MAX
        if member.size > bound:
            raise BadInput(f"{source}: {member.name} has {member.size} bytes, at most {bound} are taken")
        if remote:
            folder = run.path / node / (FACTS_FOLDER if file_name == "data.mdb" else "")
        else:
            folder = run.path if shared else run.node_dir(node) / ("db" if file_name in DATABASE_FILES else "")
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        content = archive.extractfile(member)
        assert content is not None, "regular members have content"
        try:
            descriptor = os.open(folder / file_name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        except FileExistsError:
            raise BadInput(f"{source} holds {member.name} twice", "do not use it") from None
        with os.fdopen(descriptor, "wb") as file:
            shutil.copyfileobj(content, file, 1 << 20)


def _settle(run: RunDirectory, port: int | None, p2p_port: int | None) -> None:
    """Set the new name and ports in network.json, links.json and all node.toml files."""
    try:
        network = run.network()
    except Failure as failure:  # its hint is about a stored network, and a failed load leaves none
        raise Failure(failure.sentence, "save the snapshot again, or load it with the version that saved it") from None
    names = [node.name for node in network.nodes]
    if names != [f"n{index}" for index in range(len(names))] or any(
        not run.config_file(name).exists() for name in names
    ):
        raise BadInput("the snapshot's nodes are not complete", "create a complete one with evmesh snapshot save")
    asked = {"port": port, "p2p_port": p2p_port}
    given = {key: value for key, value in asked.items() if value is not None}
    manifest = Manifest().with_values({"nodes": len(names), "host": network.host, **given}, "command line")
    places, _ = choose_places(manifest)
    wiring = choose_links(places)
    entries = []
    for node in network.nodes:
        place = places[node.name]
        bootnodes = [
            f"evmesh://{other.node_id}@"
            + (wiring.dial_address(node.name, other.name) if wiring else places[other.name].dial_address)
            for other in network.nodes
            if other.name != node.name
        ]
        config = run.config_file(node.name)
        text = run_directory.moved_config(node_file.read(config), place.http_port, place.p2p_port, bootnodes)
        config.write_text(text, "utf-8")
        entries.append(replace(node, http_port=place.http_port, p2p_port=place.p2p_port))
    if wiring is not None:
        wiring.write(run.path)
    run.write_network(replace(network, name=run.name, nodes=tuple(entries)))


def _remember_liars(run: RunDirectory, named: object) -> None:
    """Tell the judge who has lied, because the chain can have evidence against them. Older snapshots name nobody."""
    liars = tuple(name for name in run.node_names() if isinstance(named, list) and name in named)
    if liars:
        change_board(run.path, lambda board: replace(board, liars=liars))


def _free_name(wanted: str) -> str:
    """The snapshot's name if it is free, else a similar one."""
    taken = {run.name for run in run_directory.all_runs()}
    network_names.check_name(wanted)
    if wanted not in taken:
        return wanted
    return next(name for number in range(2, 10_000) if (name := f"{wanted}-{number}") not in taken)
