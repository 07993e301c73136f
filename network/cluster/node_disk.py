"""Faults of a node's disk: it is lost, the log has an incomplete record, or there is no space."""

from __future__ import annotations

import os
import shutil
import time
from contextlib import closing
from pathlib import Path
from typing import Final

from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Busy, Failure
from evmesh.network.patience import patient
from evmesh.node.runtime.platform import limits
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch, Database, DatabaseCorrupt, DatabaseLocked
from evmesh.node.storage.lmdb_locks import release_locks
from evmesh.node.types.engines import ENGINES

LOCK_SECONDS: Final = 5.0
TORN_RECORD: Final = (1000).to_bytes(4, "big") + b"the power went while this was being writt"
"""A length, followed by less data: the result of an interrupted write."""


def lose_disk(run: RunDirectory, node: str) -> None:
    """Delete the database of a stopped node, with the chain, the state and the consensus log. Its keys stay."""
    folder = run.database_dir(node)
    release_locks(folder)
    if folder.is_symlink():  # rmtree refuses a link, and the folder that it points to belongs to the user
        folder.unlink()
    else:
        shutil.rmtree(folder, ignore_errors=True)


def check_has_log(run: RunDirectory, node: str) -> None:
    """Raises Failure for a node that signs no votes."""
    if run.node(node).validator is None or ENGINES[run.network().engine].alone:
        raise _no_log(node)


def _no_log(node: str) -> Failure:
    return Failure(f"{node} has no consensus log", "choose a validator of a network with engine bft or pos")


def tear_log(run: RunDirectory, node: str) -> int:
    """Add an incomplete record to the consensus log of a stopped validator. Returns its sequence number.

    A record is durable before its message is sent, so an incomplete record belongs to a message that was never sent.
    Raises Failure if the node has no log.
    """
    with _open(run, node) as database:
        last = _last_record(database)
        if last is None:
            raise _no_log(node)
        batch = Batch()
        batch.put(schema.consensus_log(last + 1), TORN_RECORD)
        database.write(batch, durable=True)
        return last + 1


def forget_votes(run: RunDirectory, node: str) -> int:
    """Delete the signed messages from the log of a stopped validator. Returns their number."""
    with _open(run, node) as database:
        keys = [key for key, _ in database.iterate(schema.CONSENSUS_LOG, (1).to_bytes(8, "big"))]
        batch = Batch()
        for key in keys:
            batch.delete(key)
        database.write(batch, durable=True)
        return len(keys)


def copy_database(run: RunDirectory, node: str, target: Path, stopped: bool = False) -> None:
    """Copy the database of a node as of its last commit. The node may run. Raises Failure.

    ``stopped``: the process is paused (SIGSTOP), and may hold LMDB's lock. The copy does without the lock, so
    it is valid only if nobody writes meanwhile.
    """
    import lmdb  # not at the top: each start of a network imports this module, and few break a disk

    from evmesh.node.storage.lmdb_pages import check_opened  # not at the top, for the same reason

    target.mkdir(mode=0o700, exist_ok=True)
    try:
        source = bytes(run.database_dir(node))
        with lmdb.open(source, readonly=True, create=False, lock=not stopped) as environment:
            check_opened(environment, run.database_dir(node))
            last_commit = environment.info()["last_txnid"]
            environment.copy(bytes(target), compact=True)  # type: ignore[arg-type]  # it takes bytes, too
            if stopped and environment.info()["last_txnid"] != last_commit:
                raise Failure(
                    f"{node} wrote to its database during the copy", "another command has resumed it; try again"
                )
    except DatabaseCorrupt as error:
        raise Failure(error.message_with_advice()) from None
    except lmdb.Error as error:
        raise Failure(f"{node}'s database cannot be copied: {error}") from None


def fill_disk(run: RunDirectory, node: str, record: ProcessRecord, free_bytes: int) -> int:
    """Limit the files of a running node to the size of its database plus ``free_bytes``. Returns the limit.

    Raises Failure.
    """
    size = (run.database_dir(node) / "data.mdb").stat().st_size
    _limit_files(record, size + free_bytes)
    return size + free_bytes


def free_disk(record: ProcessRecord) -> None:
    """Remove that limit. Raises Failure."""
    _limit_files(record, None)


def _limit_files(record: ProcessRecord, limit: int | None) -> None:
    try:
        done = limits.limit_file_bytes(record.pid, limit)
    except (OSError, ValueError) as error:
        raise Failure(f"cannot limit the files of process {record.pid}: {error}") from None
    if not done:
        raise Failure("this system cannot limit another process's files", "a full disk needs Linux")


def _open(run: RunDirectory, node: str) -> closing[Database]:
    from evmesh.node.storage.lmdb_database import LmdbDatabase  # see copy_database

    if not os.path.exists(run.database_dir(node) / "data.mdb"):
        raise Failure(f"{node} has no database", f"start it first: evmesh restart {node}")
    deadline = time.monotonic() + patient(LOCK_SECONDS)
    while True:
        try:
            return closing(LmdbDatabase(run.database_dir(node)))
        except DatabaseCorrupt as error:
            raise Failure(error.message_with_advice()) from None
        except DatabaseLocked as locked:  # a process that was just killed may not have closed its files yet
            if time.monotonic() > deadline:
                raise Busy(f"{node}'s database is in use", "stop the node first", path=str(locked.filename)) from None
            time.sleep(0.02)


def _last_record(database: Database) -> int | None:
    """The sequence number of the last record, or None if there is no log."""
    for key, _ in database.iterate(schema.CONSENSUS_LOG, reverse=True):
        return int.from_bytes(key[len(schema.CONSENSUS_LOG) :], "big")
    return None
