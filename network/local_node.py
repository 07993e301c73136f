"""Calls JSON-RPC methods on the database of a stopped node, without peers, consensus or a port."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any, Final

import orjson

from evmesh.network import interrupts
from evmesh.network.chain_folder import remote_folder_of
from evmesh.network.client import RpcError
from evmesh.network.failures import Busy, Failure, system_error_in_words
from evmesh.network.faults.evm_bugs import EVM_BUGS, with_bug
from evmesh.network.recorded_state import RecordedState
from evmesh.node.chain.chain import WrongGenesis
from evmesh.node.chain.genesis import Genesis
from evmesh.node.chain.ledger import Ledger
from evmesh.node.chain.pinned_facts import PinnedFacts
from evmesh.node.chain.store import CorruptDatabase
from evmesh.node.config import ConfigError
from evmesh.node.datadir import ChainServer, DataDir
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.rpc.server import ServerConfig
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.storage.database import DatabaseCorrupt, DatabaseError, DatabaseLocked
from evmesh.node.telemetry.logs import Log

VERSION: Final = "local"


class LocalNode:
    """The chain in ``folder/db``, as a context manager. No other process can use the database meanwhile."""

    def __init__(
        self, name: str, folder: Path, genesis: Genesis, bug: str = "", state: RecordedState | None = None
    ) -> None:
        """``bug``: the seeded bug of its EVM (evm_bugs.py). Raises Failure, Busy.

        ``state``: that of the pinned block, if the network's folder does not have it.
        """
        if bug and bug not in EVM_BUGS:
            raise Failure(f"{name}: {bug!r} is not a known bug", "evmesh restart NODE --mutate list names them")
        runtime = system_runtime()
        log = Log(runtime.clock, name, "error")
        try:
            remote = remote_folder_of(folder)
            pinned = None
            if genesis.pin is not None and state is not None:
                pinned = PinnedFacts(state, state)
            elif genesis.pin is not None and remote.is_dir():
                pinned = PinnedFacts.shared(remote, runtime)
            directory = DataDir(folder, with_bug(genesis, bug) if bug else genesis, runtime, log, pinned)
        except DatabaseLocked:
            raise Busy(
                f"{name}'s database is in use", "stop the node first, or name it instead of its folder"
            ) from None
        except DatabaseCorrupt as error:
            raise Failure(f"{name}: {error.message_with_advice()}") from None
        except DatabaseError as error:
            raise Failure(f"{name}: {system_error_in_words(error)}") from None
        except (CorruptDatabase, WrongGenesis, ConfigError) as error:
            raise Failure(f"{name}: {error}") from None
        self.name = name
        self.chain = directory.chain
        self._runner = asyncio.Runner()
        ledger = Ledger(directory.chain, runtime) if genesis.consensus.on_demand else None
        if ledger is not None and ledger.position.head != self.chain.head.hash:
            ledger = None  # the blocks are imported, and a chain file has no decisions
        self._server = ChainServer(directory, VERSION, ServerConfig(), ledger=ledger)

    def call(self, method: str, *parameters: Any) -> Any:
        """Make a call and return its result. Raises RpcError."""
        body = orjson.dumps(
            {"jsonrpc": "2.0", "id": 1, "method": method, "params": [_plain(parameter) for parameter in parameters]}
        )
        answer = orjson.loads(self.run(self._server.rpc.dispatcher.call(body)))
        if "error" in answer:
            error = answer["error"]
            raise RpcError(method, int(error["code"]), str(error["message"]), error.get("data"))
        return answer["result"]

    def run(self, coroutine: Any) -> Any:
        """Run a coroutine that uses the chain to its end."""
        return interrupts.run(self._runner, coroutine)

    def close(self) -> None:
        """Close the database. Does nothing if it is closed."""
        self.run(self._server.stop())
        self._runner.close()


def _plain(value: Any) -> Any:
    return to_data(value) if isinstance(value, bytes) else value
