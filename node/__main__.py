"""A node process: ``python -m evmesh.node --config node.toml``, or ``--datadir DIR`` for an imported chain.

With ``--datadir DIR --authrpc-port PORT`` it is the execution client of a consensus client.

It prints one line on standard output when it is ready, and logs to standard error. Exit codes: 0 stopped by a signal, 1
failure, 2 invalid configuration, 5 port or directory in use.
"""

from __future__ import annotations

import argparse
import asyncio
import errno
import gc
import signal
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Final, Protocol

from evmesh.node.chain.chain import WrongGenesis
from evmesh.node.chain.genesis import Genesis, GenesisError
from evmesh.node.chain.store import CorruptDatabase
from evmesh.node.config import SETUP_FILE, ConfigError, NodeConfig, load_config
from evmesh.node.datadir import DATABASE_FOLDER, ChainServer, DataDir, EngineAddress, read_genesis
from evmesh.node.execution_client import ExecutionClient
from evmesh.node.joining import Joining
from evmesh.node.keys import NEW_KEYS_FILE, KeyFileError, read_key, read_keys, write_key
from evmesh.node.node import Node, WrapEngine
from evmesh.node.pool_journal import FILE_NAME as JOURNAL_FILE
from evmesh.node.primitives.visible_text import visible
from evmesh.node.protocols.copied_facts import open_facts
from evmesh.node.rpc.host_check import HOST_NAME_HINT, is_host_pattern
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.runtime import event_loop
from evmesh.node.runtime.http_client import HttpClient
from evmesh.node.runtime.platform import allocator
from evmesh.node.runtime.runtime import Runtime, system_runtime
from evmesh.node.storage.append_file import DiskFile
from evmesh.node.storage.database import DatabaseCorrupt, DatabaseFull, DatabaseLocked
from evmesh.node.storage.lmdb_database import LmdbDatabase
from evmesh.node.telemetry.logs import LEVELS, Log
from evmesh.node.version import VERSION

OK: Final = 0
FAILED: Final = 1
UNUSABLE: Final = 2
BUSY: Final = 5

JWT_FILE: Final = "jwt.hex"

GC_THRESHOLD: Final = 50_000
"""The number of new objects before a garbage collection. A transaction makes ten, which reference counting frees."""


class Service(Protocol):
    """A node, or a server for an imported chain."""

    async def start(self) -> None:
        """Start. Raises OSError (PortBusy for HTTP) if an address is in use."""
        ...

    async def wait_failed(self) -> None:
        """Wait until it has stopped by itself. Raises the error if there was one."""
        ...

    async def stop(self) -> None:
        """Stop. Does nothing if stopped."""
        ...

    def ready_line(self) -> str:
        """The line for standard output when it is ready."""
        ...


def main(arguments: list[str] | None = None) -> int:
    """Run the command line."""
    parser = argparse.ArgumentParser(prog="python -m evmesh.node", description="Run one evmesh node.")
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--config", type=Path, help="the node's TOML file")
    what.add_argument("--datadir", type=Path, help="serve the chain that evmesh import put there, without peers")
    parser.add_argument("--http-host", default="127.0.0.1", help="with --datadir (default: %(default)s)")
    parser.add_argument("--http-port", type=int, default=8545, help="with --datadir (default: %(default)s; 0: any)")
    parser.add_argument(
        "--vhosts", action="append", default=[], metavar="NAME", help="with --datadir: allow this host name; * for all"
    )
    parser.add_argument("--genesis", type=Path, help="with --datadir: begin the chain with this file if there is none")
    parser.add_argument(
        "--authrpc-port", type=int, help="with --datadir: serve the Engine API there, for a consensus client (0: any)"
    )
    parser.add_argument("--authrpc-host", default="127.0.0.1", help="of the Engine API (default: %(default)s)")
    parser.add_argument(
        "--jwt-secret", type=Path, help="32 bytes in hex that the consensus client knows too (default: DIR/jwt.hex)"
    )
    parser.add_argument("--log-level", choices=LEVELS, default="info", help="with --datadir (default: %(default)s)")
    parser.add_argument("--version", action="version", version=VERSION)
    options = parser.parse_args(arguments)
    if options.config is not None:
        if options.authrpc_port is not None or options.jwt_secret is not None:
            return _refused(
                "--authrpc-port and --jwt-secret go with --datadir: otherwise the node has its own consensus",
                UNUSABLE,
            )
        return run(options.config)
    for name, port in (("--http-port", options.http_port), ("--authrpc-port", options.authrpc_port or 0)):
        if not 0 <= port <= 65535:
            return _refused(f"{name}: {port} is no port", UNUSABLE)
    if options.authrpc_port is None:
        if options.jwt_secret is not None:
            return _refused("--jwt-secret is the secret of the Engine API: add --authrpc-port PORT", UNUSABLE)
        engine = None
    else:
        engine = (options.authrpc_host, options.authrpc_port, options.jwt_secret or options.datadir / JWT_FILE)
    names = tuple(name.strip() for text in options.vhosts for name in text.split(",") if name.strip())
    for name in names:
        if not is_host_pattern(name):
            return _refused(f"--vhosts: {name!r} is no host name; {HOST_NAME_HINT}", UNUSABLE)
    http = ServerConfig(host=options.http_host, port=options.http_port, allowed_hosts=names)
    return run_datadir(options.datadir, http, options.log_level, options.genesis, engine)


def run(
    config_path: Path,
    runtime: Runtime | None = None,
    wrap_engine: WrapEngine = lambda engine: engine,
    change_genesis: Callable[[Genesis], Genesis] = lambda genesis: genesis,
) -> int:
    """Run the node of ``config_path`` until a signal stops it. Returns the exit code.

    ``runtime``: replaces the operating system's. ``wrap_engine``: see Node. ``change_genesis``: changes the rules of
    the genesis file.
    """
    try:
        config = load_config(config_path)
        genesis = change_genesis(load_genesis(config))
        runtime = runtime or system_runtime()
        log = Log(runtime.clock, config.node.name, config.node.log_level, config.node.log_format)
        runtime = replace(runtime, clock=genesis.clock(runtime.clock))
        node_key = load_node_key(config, runtime)
        validator_file = config.consensus.validator_key_file
        validator_key = read_key(Path(validator_file)) if validator_file else None
        dev_file = config.rpc.dev_keys_file
        dev_keys = read_keys(Path(dev_file)) if dev_file else []
        more_keys = [read_key(Path(text)) for text in config.consensus.validator_key_files]
        jwt_file = config.execution.jwt_secret_file
        jwt_secret = read_key(Path(jwt_file), private=False) if jwt_file else b""
    except (ConfigError, GenesisError, KeyFileError) as error:
        return _refused(str(error), UNUSABLE)

    def service() -> Service:
        folder = Path(config.node.data_dir) / DATABASE_FOLDER
        # small blocks on demand would wait for the disk most of the time
        database = LmdbDatabase(folder, synced=not genesis.consensus.on_demand)
        try:
            new_keys = folder / NEW_KEYS_FILE
            setup = Path(config.node.data_dir) / SETUP_FILE
            pinned = open_facts(Path(config.node.remote), runtime) if config.node.remote else None

            def node(settings: NodeConfig) -> Node:
                made = Node(
                    settings,
                    genesis,
                    runtime,
                    database,
                    log,
                    node_key,
                    validator_key,
                    wrap_engine,
                    more_keys=more_keys,
                    dev_keys=dev_keys,
                    new_keys=new_keys.exists(),
                    pool_file=DiskFile(folder / JOURNAL_FILE),
                    pinned=pinned,
                    execution=ExecutionClient(HttpClient(config.execution.url), jwt_secret, runtime.clock)
                    if jwt_secret
                    else None,
                    setup=setup.exists(),
                )
                new_keys.unlink(missing_ok=True)
                setup.unlink(missing_ok=True)
                return made

            keys = [key for key in (validator_key, *more_keys) if key is not None]
            return Joining(
                config,
                genesis,
                runtime,
                database,
                log,
                node_key,
                keys,
                node,
                new_keys=new_keys.exists(),
                pinned=pinned,
            )
        except BaseException:
            database.close()
            raise

    return _carry_on(service, runtime, log)


def run_datadir(
    directory: Path, http: ServerConfig, log_level: str, genesis: Path | None, engine: tuple[str, int, Path] | None
) -> int:
    """Serve the chain of ``directory`` until a signal stops it. Returns the exit code.

    ``engine``: host, port and secret file of the Engine API; the file is made where there is none.
    """
    runtime = system_runtime()
    log = Log(runtime.clock, "archive", log_level, "text")

    def service() -> Service:
        chain = (
            DataDir.existing(directory, runtime, log)
            if genesis is None
            else DataDir.begun(directory, genesis, runtime, log)
        )
        try:
            address = (
                None
                if engine is None
                else EngineAddress(*engine[:2], read_or_make_key(engine[2], runtime, private=False))
            )
            return ChainServer(chain, VERSION, http, address)
        except BaseException:
            chain.close()
            raise

    return _carry_on(service, runtime, log)


def _carry_on(make: Callable[[], Service], runtime: Runtime, log: Log) -> int:
    try:
        return event_loop.run(lambda: _serve(make, runtime, log))
    except (ConfigError, GenesisError, KeyFileError, WrongGenesis) as error:
        return _refused(str(error), UNUSABLE)
    except DatabaseLocked as error:
        return _refused(str(error), BUSY)
    except DatabaseCorrupt as error:
        return _refused(error.message_with_advice(), FAILED)
    except CorruptDatabase as error:
        return _refused(str(error), FAILED)
    except OSError as error:  # errors of the database, too
        return _refused(str(error), BUSY if error.errno == errno.EADDRINUSE else FAILED)


def load_genesis(config: NodeConfig) -> Genesis:
    """Read the genesis file of the configuration. Raises GenesisError."""
    return read_genesis(Path(config.node.genesis))[1]


def load_node_key(config: NodeConfig, runtime: Runtime) -> bytes:
    """The p2p key. Creates it at the first start if the configuration names no file. Raises KeyFileError."""
    if config.p2p.node_key_file:
        return read_key(Path(config.p2p.node_key_file))
    return read_or_make_key(Path(config.node.data_dir) / "node.key", runtime)


def read_or_make_key(path: Path, runtime: Runtime, private: bool = True) -> bytes:
    """The key in this file, which is made where there is none. ``private``: see read_key. Raises KeyFileError."""
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        write_key(path, runtime.entropy(32))
    return read_key(path, private)


async def _serve(make: Callable[[], Service], runtime: Runtime, log: Log) -> int:
    allocator.settle()
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    try:
        service = make()
    except BaseException:
        runtime.workers.close()
        raise
    try:
        await service.start()
    except BaseException:
        await service.stop()
        raise
    gc.collect()
    gc.freeze()
    gc.set_threshold(GC_THRESHOLD, 20, 50)
    print(service.ready_line(), flush=True)
    log.info("serving", where=service.ready_line())
    failed = loop.create_task(service.wait_failed())
    stopped = loop.create_task(stop.wait())
    tidy = loop.create_task(allocator.keep_giving_back(runtime.workers))
    try:
        await _first(failed, stopped)
        if failed.done():
            failed.result()
        log.info("stopping")
        return OK
    except DatabaseCorrupt:
        raise  # not a bug: the user needs advice and no traceback
    except DatabaseFull as error:
        log.error("the node stops: make room, and start it again", database=error.filename, why=error.strerror)
        return FAILED
    except Exception as error:
        log.error("the node has failed and stops", error=type(error).__name__, why=str(error))
        sys.excepthook(type(error), error, error.__traceback__)
        return FAILED
    finally:
        for task in (stopped, failed, tidy):
            task.cancel()
        await service.stop()


async def _first(*tasks: asyncio.Task[object]) -> None:
    """Wait until one of the tasks has ended."""
    ended = asyncio.Event()
    for task in tasks:
        task.add_done_callback(lambda _: ended.set())
    await ended.wait()


def _refused(message: str, code: int) -> int:
    print(f"error: {visible(message)}", file=sys.stderr, flush=True)
    return code


if __name__ == "__main__":
    sys.exit(main())
