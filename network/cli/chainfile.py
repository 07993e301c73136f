"""``import`` and ``export``: read chain files into a data directory, and write them."""

from __future__ import annotations

import asyncio
import contextlib
import gzip
import json
import os
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network import interrupts
from evmesh.network.chain_file import Imported, export_blocks, first_unimportable, import_blocks, read_blocks, scan
from evmesh.network.chain_folder import genesis_file_of
from evmesh.network.cli.group import json_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import Progress, progress
from evmesh.network.failures import BadInput, Busy, Failure, system_error_in_words
from evmesh.network.foreign_genesis import as_mined, read_foreign, signers_of
from evmesh.network.user_files import writing
from evmesh.node.chain.chain import Chain, WrongGenesis
from evmesh.node.chain.genesis import Genesis, GenesisError, genesis_from_json
from evmesh.node.chain.store import CorruptDatabase
from evmesh.node.config import ConfigError
from evmesh.node.datadir import DATABASE_FOLDER, GENESIS_FILE, DataDir, read_genesis
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.storage.database import DatabaseLocked
from evmesh.node.telemetry.logs import Log

DEFAULT_FOLDER: Final = "evmesh-data"

_datadir_option = click.option(
    "--datadir",
    type=click.Path(path_type=Path, file_okay=False),
    envvar="EVMESH_DATADIR",
    default=Path(DEFAULT_FOLDER),
    show_default=True,
    help="The folder of the chain.",
)


@click.command(
    "import",
    epilog="""\b
FILE holds blocks as RLP items one after another, as geth's export writes them; .gz too. Every block is executed
and every field of its header compared; seals of mined blocks are not checked. A new directory appears only when
all of FILE stands; in one that is there already, the blocks before a bad one are kept.
Exit code 0: all imported; 2: a file cannot be used or a block is invalid; 5: the directory is in use.

\b
Examples:
  evmesh import --genesis genesis.json chain.rlp
  evmesh import more.rlp.gz --datadir evmesh-data
  python -m evmesh.node --datadir evmesh-data --http-port 8545
""",
)
@click.option(
    "--genesis", "genesis_file", type=click.Path(path_type=Path), help="geth's genesis.json; required the first time."
)
@_datadir_option
@click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path), metavar="FILE...")
@json_option
def import_(genesis_file: Path | None, datadir: Path, files: tuple[Path, ...], as_json: bool) -> int:
    """Import a chain file and execute all of its blocks."""
    out = Output(as_json)
    text, genesis = _genesis(genesis_file, datadir, files)
    block = genesis.block()
    total = sum(scan(file, block) for file in files)
    fresh = not (datadir / DATABASE_FOLDER).exists()
    target = datadir.with_name(f".{datadir.name}.importing-{os.getpid()}") if fresh else datadir
    began = time.monotonic()
    with _translated(), _cleared(target if fresh else None):
        if fresh:
            target.mkdir(parents=True)
            (target / GENESIS_FILE).write_bytes(text)
        with progress("importing blocks", total, quiet=as_json) as bar, _opened(target, genesis) as chain:
            with asyncio.Runner() as runner:
                done = interrupts.run(runner, _import_all(chain, files, _counted(bar)))
            head = chain.head
        if fresh:
            _move_into_place(target, datadir)
    elapsed = time.monotonic() - began
    blocks, skipped = sum(result.blocks for result in done), sum(result.skipped for result in done)
    out.line(f"imported {blocks} blocks in {elapsed:.1f} s" + (f"; {skipped} were there already" if skipped else ""))
    out.line(f"head       {head.number} 0x{head.hash.hex()}")
    out.line(f"state root 0x{head.state_root.hex()}")
    out.line(f"serve it   python -m evmesh.node --datadir {datadir} --http-port 8545")
    out.document(
        {
            "datadir": str(datadir),
            "imported": blocks,
            "skipped": skipped,
            "head": {"number": head.number, "hash": "0x" + head.hash.hex(), "stateRoot": "0x" + head.state_root.hex()},
            "seconds": round(elapsed, 3),
        }
    )
    return 0


def _genesis(given: Path | None, datadir: Path, files: tuple[Path, ...]) -> tuple[bytes, Genesis]:
    """The genesis file: the given one, or that of the directory."""
    own = datadir / GENESIS_FILE
    with _translated():
        if given is None:
            if not own.exists():
                raise BadInput("a new chain needs --genesis FILE", hint="it is the genesis.json that geth init takes")
            return read_genesis(own)
        document = _as_given(given, files)
        if own.exists():
            stored = _as_given(own, files)
            if stored == document:
                return read_genesis(own)
            if stored["config"] != document["config"]:
                raise BadInput(
                    f"{given}: its config differs from that of {own}, which the chain there was made with",
                    hint="leave --genesis out, or name a new --datadir",
                )
        try:
            return json.dumps(document).encode(), genesis_from_json(document)
        except GenesisError as error:
            raise GenesisError(f"{given}: {error}") from None


def _as_given(path: Path, files: tuple[Path, ...]) -> dict[str, Any]:
    """A user's genesis file. If it does not say whether its chain was mined, the first block does."""
    genesis = read_foreign(path)
    signers = signers_of(genesis.extra_data)
    if signers:
        raise BadInput(
            f"{path}: blocks of clique, IBFT and QBFT cannot be imported: extraData names {len(signers)} signers",
            hint=f"a network of its own can start from this file: evmesh up --genesis {path}",
        )
    first = next((block for block in read_blocks(files[0]) if block.number), None)
    return (as_mined(genesis) if first is not None and first.header.difficulty else genesis).document


async def _import_all(chain: Chain, files: tuple[Path, ...], report: Callable[[int], None]) -> list[Imported]:
    return [await import_blocks(chain, file, report) for file in files]


def _move_into_place(target: Path, datadir: Path) -> None:
    """Move the new directory into place. If the target exists (without a chain), move only the files."""
    if not datadir.exists():
        datadir.parent.mkdir(parents=True, exist_ok=True)
        target.rename(datadir)
        return
    for part in (DATABASE_FOLDER, GENESIS_FILE):
        (target / part).rename(datadir / part)


@click.command(
    epilog="""\b
Writes canonical blocks FIRST to LAST (default: all after the genesis block) as RLP items one after another; gzipped
where FILE ends with .gz. The file appears when it is whole. --datadir can also be a stopped node's folder.

\b
Examples:
  evmesh export chain.rlp
  evmesh export part.rlp.gz 10 20 --datadir evmesh-data
""",
)
@_datadir_option
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@click.argument("first", type=click.IntRange(min=0), required=False)
@click.argument("last", type=click.IntRange(min=0), required=False)
@json_option
def export(datadir: Path, force: bool, file: Path, first: int | None, last: int | None, as_json: bool) -> int:
    """Write the chain of a data directory to a file."""
    out = Output(as_json)
    if file.exists() and not force:
        raise BadInput(f"{file} exists", hint="choose another name, or give --force")
    with _translated(), _opened(datadir, read_genesis(genesis_file_of(datadir))[1]) as chain:
        lowest, head = chain.first_number, chain.head.number
        first = lowest + 1 if first is None else first
        end = head if last is None else last
        if head == lowest < first:
            raise BadInput("nothing to export: the chain has only its genesis block", "make a block first")
        if not lowest <= first <= end <= head:
            raise BadInput(f"blocks {first} to {end}: the chain here has {lowest} to {head}")
        with (
            progress("exporting blocks", end - first + 1, quiet=as_json) as bar,
            writing(file) as plain,
            gzip.GzipFile(file.name, "wb", fileobj=plain) if file.suffix == ".gz" else plain as stream,
        ):
            count = export_blocks(chain, stream, first, end, _counted(bar))  # type: ignore[arg-type]
        if (number := first_unimportable(chain, first, end)) is not None:
            out.alert(
                f"warning: only the blocks before {number} can be imported, because a chain file lacks what anvil_ "
                "methods have set; evmesh snapshot save keeps everything"
            )
    out.line(f"exported blocks {first} to {end} to {file}")
    out.document({"file": str(file), "first": first, "last": end, "blocks": count, "bytes": file.stat().st_size})
    return 0


@contextlib.contextmanager
def _opened(folder: Path, genesis: Genesis) -> Iterator[Chain]:
    """The chain of a data directory."""
    runtime = system_runtime()
    log = Log(runtime.clock, "chain", "warning", "text")
    directory = DataDir(folder, genesis, runtime, log)
    try:
        yield directory.chain
    finally:
        runtime.workers.close()
        directory.close()


def _counted(bar: Progress) -> Callable[[int], None]:
    """Shows the number of finished blocks in the progress bar."""
    done = 0

    def tell(number: int) -> None:
        nonlocal done
        done += 1
        bar.at(done, f"block {number}")

    return tell


@contextlib.contextmanager
def _cleared(path: Path | None) -> Iterator[None]:
    """Delete ``path`` at the end, also after an error."""
    try:
        yield
    finally:
        if path is not None:
            if path.is_dir():
                shutil.rmtree(path, ignore_errors=True)
            else:
                path.unlink(missing_ok=True)


@contextlib.contextmanager
def _translated() -> Iterator[None]:
    """Convert errors of files and directories to messages for users."""
    try:
        yield
    except (ConfigError, GenesisError, WrongGenesis) as error:
        raise BadInput(str(error)) from None
    except DatabaseLocked as error:
        raise Busy(system_error_in_words(error)) from None
    except CorruptDatabase as error:
        raise Failure(str(error)) from None
    except OSError as error:
        raise Failure(system_error_in_words(error)) from None
