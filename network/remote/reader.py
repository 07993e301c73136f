"""Reads another chain's state for the simulator, whose own event loop must not wait for a real server.

``recorded`` has everything that was read, so that a file with it repeats a run without that server.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from evmesh.network.accounts import derive_accounts, seed_of
from evmesh.network.failures import BadInput, Failure
from evmesh.network.fork_source import Source
from evmesh.network.manifest import Manifest
from evmesh.network.recorded_state import RecordedState
from evmesh.network.remote.answers import Facts
from evmesh.network.remote.fetching import Fetching, NotFetched
from evmesh.network.remote.loop_thread import LoopThread
from evmesh.network.remote.pinning import find_block, pin
from evmesh.node.chain.pinned_facts import FACTS_FOLDER, call_fact
from evmesh.node.storage.shared_database import SharedDatabase

CACHE: Final = "cache"
Json = dict[str, Any]


class StateReader:
    """A block of another chain, and the state after it. A context manager."""

    def __init__(self, settings: Mapping[str, Any], recorded: Json | None = None) -> None:
        """``settings``: those of a manifest that begin with ``fork_``. ``recorded``: from an earlier reader, instead.

        Raises BadInput, Failure.
        """
        self._folder = TemporaryDirectory(prefix="evmesh-state-")
        self._loop = LoopThread()
        try:
            if recorded is not None:
                settings = self._unpack(recorded)
            manifest = Manifest().with_values(settings, "another chain's state").checked()
            if manifest.fork_block_number is None or manifest.fork_block_number < 0:
                raise BadInput(
                    "a simulation must always start from the same block of the other chain",
                    "give its number with --fork-block-number",
                )
            remote = Path(self._folder.name, "remote")
            accounts = derive_accounts(seed_of(manifest.mnemonic), manifest.accounts)
            addresses = [account.address for account in accounts]
            self.pinned = pin(manifest, remote, addresses, lambda note: None)
            self._facts = SharedDatabase(remote / FACTS_FOLDER, writable=True)
            self._fetching = Fetching(self.pinned.source, self._facts)
        except BaseException:
            self._loop.close()
            self._folder.cleanup()
            raise

    def close(self) -> None:
        """Close the connections and files."""
        self._loop.run(self._fetching.close())
        self._loop.close()
        self._facts.close()
        self._folder.cleanup()

    def read(self, facts: Iterable[bytes]) -> Facts:
        """These facts as nodes read them, each account with its code. Raises Failure."""
        try:
            return self._loop.run(self._fetching.read(list(facts)))
        except NotFetched as problem:
            raise Failure(f"state of the other chain cannot be read: {problem}") from None

    def answer(self, method: str, parameters: list[Any]) -> Any:
        """The other chain's response to a call about a block up to the pinned one. Raises Failure."""
        (value,) = self.read([call_fact(method, parameters)]).values()
        return json.loads(value)

    def recorded(self) -> Json:
        """All that was read so far, as JSON types."""
        source, header = self.pinned.source, self.pinned.header
        return {
            "number": header.number,
            "block": {"chain_id": source.chain_id, "proven": source.proven, "header": header.encode().hex()},
            "facts": RecordedState(self._facts.items()).to_json(),
        }

    def _unpack(self, recorded: Json) -> Json:
        """Make a folder for --fork-cache. Returns the settings that use it."""
        folder = Path(self._folder.name, CACHE)
        folder.mkdir()
        try:
            number, facts = int(recorded["number"]), RecordedState.from_json(recorded["facts"])
            (folder / f"block-{number}.json").write_text(json.dumps(recorded["block"]), "utf-8")
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise BadInput(f"the state of the other chain cannot be read: {type(error).__name__} {error}") from None
        source, _ = self._loop.run(find_block(Source(()), number, folder))
        SharedDatabase(Path(source.cache), writable=True).add(facts)
        return {"fork_cache": str(folder), "fork_block_number": number}
