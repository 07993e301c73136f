"""A data directory for a chain that was imported from a file, and a server for it.

    DIR/genesis.json   the genesis file as it was given
    DIR/db             the database

There are no peers and no consensus. The last imported block is head, safe and finalized. Clients can read, call, trace
and send transactions, which then stay in the pool. With an ``EngineAddress`` a consensus client drives the chain over
the Engine API, and the node is its execution client.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import field
from pathlib import Path
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead, News
from evmesh.node.chain.genesis import Genesis, GenesisError, parse_genesis
from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.config import ConfigError
from evmesh.node.evm.native import choice
from evmesh.node.pool_follows import follow, follow_head
from evmesh.node.primitives.foreign_json import GENESIS_BYTES_MAX
from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.rpc.service import RpcService
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.storage.lmdb_database import LmdbDatabase
from evmesh.node.telemetry.logs import Log
from evmesh.node.telemetry.metrics import Metrics
from evmesh.node.txpool.pool import PoolConfig, TxPool

GENESIS_FILE: Final = "genesis.json"
DATABASE_FOLDER: Final = "db"
NAME: Final = "archive"


def read_genesis(path: Path) -> tuple[bytes, Genesis]:
    """Read a genesis file: its bytes, and the genesis. Raises GenesisError, which names the file."""
    try:
        with path.open("rb") as file:
            text = file.read(GENESIS_BYTES_MAX + 1)  # a file such as /dev/zero has no end
    except OSError as error:
        raise GenesisError(f"{path}: cannot be read: {error.strerror}") from None
    try:
        return text, parse_genesis(text)
    except GenesisError as error:
        raise GenesisError(f"{path}: {error}") from None


class DataDir:
    """The chain in one directory, open until ``close``."""

    def __init__(
        self, path: Path, genesis: Genesis, runtime: Runtime, log: Log, pinned: PinnedFacts | None = None
    ) -> None:
        """Creates the database if there is none. EVMESH_EVM selects the EVM. ``pinned``: see Chain.

        Raises WrongGenesis, CorruptDatabase or DatabaseError; ConfigError for an unknown EVM.
        """
        self.genesis = genesis
        self.runtime = runtime
        self.log = log
        try:
            self.vm = choice.machine(choice.from_environment(), lambda line: log.info(line))
        except choice.NoSuchMachine as error:
            raise ConfigError(str(error)) from None
        self._database = LmdbDatabase(path / DATABASE_FOLDER)
        try:
            self.chain = Chain(self._database, genesis, self.vm, runtime, log, pinned)
        except BaseException:
            self._database.close()
            raise

    @classmethod
    def existing(cls, path: Path, runtime: Runtime, log: Log) -> DataDir:
        """Open the directory of an earlier import.

        Raises GenesisError if there is none, and the errors of the constructor.
        """
        if not (path / DATABASE_FOLDER).is_dir():
            raise GenesisError(f"{path}: no chain here; make one with: evmesh import --genesis FILE --datadir {path}")
        return cls(path, read_genesis(path / GENESIS_FILE)[1], runtime, log)

    @classmethod
    def begun(cls, path: Path, genesis_file: Path, runtime: Runtime, log: Log) -> DataDir:
        """The directory of a chain that begins with this genesis file, made where there is none.

        Raises like the constructor, and GenesisError for an unusable file.
        """
        text, genesis = read_genesis(genesis_file)
        path.mkdir(parents=True, exist_ok=True)
        directory = cls(path, genesis, runtime, log)
        if not (path / GENESIS_FILE).exists():
            (path / GENESIS_FILE).write_bytes(text)
        return directory

    def close(self) -> None:
        """Close the database. Does nothing if it is closed."""
        self._database.close()


class _NoConsensus:
    """The consensus information for RPC in a chain without consensus."""

    def inspect(self) -> Mapping[str, Any]:
        """JSON values."""
        return {"engine": "none", "role": NAME, "validators": []}


@frozen
class EngineAddress:
    """Where a consensus client reaches the Engine API, and the secret that it must know."""

    host: str
    port: int
    secret: bytes = field(repr=False)


class ChainServer:
    """Serves the chain of a directory as JSON-RPC. Closes the directory when it stops."""

    def __init__(
        self,
        directory: DataDir,
        version: str,
        config: ServerConfig,
        engine: EngineAddress | None = None,
        ledger: Ledger | None = None,
    ) -> None:
        """``ledger``: the decisions of a stopped node of a development network."""
        self._directory = directory
        chain = directory.chain
        self.pool = TxPool(PoolConfig(), chain.chain_id)
        follow_head(self.pool, chain, NewHead(chain.head, (), ()))
        chain.feed.subscribe(self._on_news)
        self.rpc = RpcService(
            Backend(
                chain=chain,
                pool=self.pool,
                peers=lambda: (),
                consensus=_NoConsensus(),
                vm=directory.vm,
                runtime=directory.runtime,
                log=directory.log,
                name=NAME,
                version=version,
                ledger=ledger,
            ),
            config,
            Metrics(),
        )
        self.engine = None
        if engine is not None:
            from evmesh.node.rpc.engine_port import EnginePort  # not at the top: nodes of a network never need it

            self.engine = EnginePort(self.rpc.api, engine.host, engine.port, engine.secret, config.allowed_hosts)

    def _on_news(self, news: News) -> None:
        follow(self.pool, self._directory.chain, news)

    async def start(self) -> None:
        """Listen. Raises PortBusy."""
        await self.rpc.start()
        if self.engine is not None:
            await self.engine.start()

    async def wait_failed(self) -> None:
        """Wait forever: this server does not stop by itself."""
        await asyncio.Event().wait()

    def ready_line(self) -> str:
        """The addresses, for standard output."""
        engine = "" if self.engine is None else f" engine={self.engine.url}"
        return f"ready http={self.rpc.url}{engine} head={self._directory.chain.head.number}"

    async def stop(self) -> None:
        """Close ports and database. Does nothing if stopped."""
        if self.engine is not None:
            await self.engine.stop()
        await self.rpc.stop()
        self._directory.runtime.workers.close()
        self._directory.close()
