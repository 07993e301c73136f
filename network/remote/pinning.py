"""``up --fork-url``: selects the pinned block, writes ``remote/``, and makes a genesis file on top of its state.

The network's first block is the child of the pinned one. So all earlier blocks are those of the other chain.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import Account, checksum_address
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure, system_error_in_words
from evmesh.network.fork_source import Source
from evmesh.network.genesis import FACTORY, build_genesis, read_genesis
from evmesh.network.manifest import Manifest
from evmesh.network.remote.answers import WrongAnswer, calls_for, header_of, read_answers
from evmesh.network.remote.endpoint import Endpoint, RemoteFailed
from evmesh.network.remote.fetching import Fetching, NotFetched
from evmesh.network.remote.known_networks import hardfork_of
from evmesh.network.remote.loop_thread import LoopThread
from evmesh.node.chain.pinned_facts import FACTS_FOLDER
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.execution.fees import base_fee
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Address
from evmesh.node.runtime.platform.cache_folder import VARIABLE as CACHE_VARIABLE
from evmesh.node.runtime.platform.cache_folder import cache_folder
from evmesh.node.state.account import decode_account
from evmesh.node.state.pinned import PIN
from evmesh.node.storage.shared_database import SharedDatabase, taking_turns
from evmesh.node.types.blocks import Header, decode_header
from evmesh.node.types.operations import ORDERS

CACHE_FOLDER: Final = "forks"


@frozen
class PinnedBlock:
    """The pinned block, with the data that the network needs at its start."""

    source: Source
    header: Header
    nonces: Mapping[Address, int]
    """The nonces of the accounts that get ether here. From nonce 0 they would create contracts at used addresses."""
    has_factory: bool


def pin(manifest: Manifest, folder: Path, accounts: Sequence[Address], report: Callable[[str], None]) -> PinnedBlock:
    """Select the block and write ``folder``. Raises BadInput, Failure."""
    folder.mkdir(mode=0o700, exist_ok=True)
    shutil.rmtree(folder / FACTS_FOLDER, ignore_errors=True)  # of an earlier attempt, with another block
    with closing(LoopThread()) as loop:
        return loop.run(_pin(manifest, folder, accounts, report))


async def _pin(
    manifest: Manifest, folder: Path, accounts: Sequence[Address], report: Callable[[str], None]
) -> PinnedBlock:
    source = Source(manifest.fork_url, manifest.fork_header, manifest.fork_retries, manifest.fork_rate)
    source, header = await find_block(source, manifest.fork_block_number, manifest.fork_cache)
    if not source.proven:
        report(f"note: {_places(source)} does not support eth_getProof, so its values are not checked")
    if "chain_id" not in manifest.given:
        report(
            f"note: this network has the chain id of the other chain, {source.chain_id}: a transaction that you sign "
            "here with a real key is also valid there; --chain-id sets another one"
        )
    source.write(folder)
    facts = SharedDatabase(folder / FACTS_FOLDER, writable=True)
    facts.add({source.number.to_bytes(8, "big"): header.hash})
    factory = Address(from_data(FACTORY, 20))
    fetching = Fetching(source, facts)
    try:
        nonces = await read_nonces(fetching, facts, accounts, ZERO_ADDRESS, factory)
        return PinnedBlock(source, header, nonces, bool(facts.get(factory)))
    except NotFetched as problem:
        raise Failure(f"the accounts of the new network cannot be read: {problem}") from None
    finally:
        await fetching.close()
        facts.close()


async def read_nonces(
    fetching: Fetching, facts: SharedDatabase, accounts: Sequence[Address], *others: Address
) -> dict[Address, int]:
    """The accounts' nonces. Also fetches the ``others``. Raises NotFetched."""
    await fetching.get(dict.fromkeys([*accounts, *others]))
    raw = {address: facts.get(address) for address in accounts}
    return {address: decode_account(account).nonce if account else 0 for address, account in raw.items()}


async def find_block(
    source: Source, number: int | None, fork_cache: Path | bool, ask_again: bool = False
) -> tuple[Source, Header]:
    """The block with this number, and the source of its state. Raises BadInput.

    ``number``: None for the latest block; a negative one counts back from there.
    ``fork_cache``: the folder of blocks and states that are known already, or whether to use the usual one.
    ``ask_again``: also ask for a known block, because a development chain may have started again.
    """
    if not fork_cache:
        return await _choose(source, number)
    own_cache = fork_cache if isinstance(fork_cache, Path) else None
    known = _KnownBlocks(source, number, own_cache)
    found = None if ask_again else known.read()
    source, header = found or await _choose(source, number)
    try:
        database = _prepare_cache(own_cache or cache_folder(CACHE_FOLDER), source)
        if found is None:
            known.write(source, header)
    except OSError as error:
        is_file = isinstance(error, FileExistsError)
        problem = f"{error.filename} is not a folder" if is_file else system_error_in_words(error)
        setting = CACHE_VARIABLE if own_cache is None else "--fork-cache"
        raise BadInput(
            f"the cache of the other chain's state cannot be used: {problem}",
            f"set {setting} to a folder that you can write; if the cache is damaged, delete it",
        ) from None
    return replace(source, cache=str(database)), header


def _prepare_cache(folder: Path, source: Source) -> Path:
    """Create or check the block's database in the cache, and return its path. Raises OSError."""
    folder = Path(os.path.realpath(folder))  # before Python 3.13, Path.resolve raises RuntimeError for a loop of links
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    name = f"{source.chain_id}-{source.number}-{source.block_hash[2:14]}" + ("" if source.proven else "-unproven")
    with taking_turns(folder / name, check=True):
        return folder / name


async def _choose(source: Source, number: int | None) -> tuple[Source, Header]:
    """Get the block from the first URL that answers, and check whether it proves its state."""
    if not source.urls:
        raise BadInput(
            f"the folder of --fork-cache does not have block {number}", "name a node of the chain with --fork-url"
        )
    problems = []
    for url in source.urls:
        endpoint = Endpoint(url, source)
        try:
            height = number
            if number is not None and number < 0:
                (latest,) = await endpoint.ask([("eth_blockNumber", [])])
                height = max(0, int(latest, 16) + number)
            tag = "latest" if height is None else hex(height)
            chain_id, block = await endpoint.ask([("eth_chainId", []), ("eth_getBlockByNumber", [tag, False])])
            if block is None and height is not None:
                raise WrongAnswer(f"eth_getBlockByNumber: it has no block {height}")
            header = header_of(block)
            return _pinned_at(source, int(chain_id, 16), header, await _proves(endpoint, header)), header
        except RemoteFailed as failed:
            problems.append(str(failed))
        except (WrongAnswer, TypeError, ValueError) as wrong:
            problems.append(f"{endpoint.place}: {wrong}")
        finally:
            await endpoint.close()
    raise BadInput(
        f"no block to begin with: {'; '.join(problems)}",
        "check the URL, and whether it needs a key or --fork-header",
    )


async def _proves(endpoint: Endpoint, header: Header) -> bool:
    """Whether the remote node proves its state. Raises WrongAnswer for an invalid proof."""
    if header.state_root == EMPTY_TRIE_ROOT:
        return False  # block 0 of anvil says this, whatever its state is
    wanted = {ZERO_ADDRESS: ()}
    try:
        answers = await endpoint.ask(calls_for(wanted, hex(header.number), proven=True))
    except RemoteFailed:
        # it does not support the method, or has no proofs for this block
        await endpoint.ask([("eth_getBalance", [to_data(ZERO_ADDRESS), hex(header.number)])])
        return False
    read_answers(wanted, answers, header.state_root, proven=True)
    return True


def _pinned_at(source: Source, chain_id: int, header: Header, proven: bool) -> Source:
    """The same URLs for the state of a certain block."""
    return replace(
        source,
        chain_id=chain_id,
        number=header.number,
        block_hash=to_data(header.hash),
        state_root=to_data(header.state_root),
        proven=proven,
    )


def _places(source: Source) -> str:
    return ", ".join(dict.fromkeys(Endpoint(url, source).place for url in source.urls))


async def find_again(source: Source, url: str, number: int | None, run: RunDirectory) -> tuple[Source, Header]:
    """Another block for a running network, and the source of its state. Raises Failure.

    ``source``: that of the network's first pinned block. ``url``: empty for its own. ``number``: None for the latest
    block.
    """
    cache: Path | bool = False
    if source.cache:
        folder = Path(source.cache).parent
        cache = True if folder == cache_folder(CACHE_FOLDER).resolve() else folder
    if url and url not in source.urls:
        source = replace(source, urls=(url,), headers=())  # the headers may be secrets for the other URLs
    found, header = await find_block(source, number, cache)
    if found.chain_id != source.chain_id == run.network().chain_id:
        raise BadInput(
            f"{_places(found)} serves chain {found.chain_id}, but this network has chain id {source.chain_id}",
            "start the network with --chain-id, then it can start again from any chain",
        )
    return found, header


def funded_in(genesis_file: Path) -> list[Address]:
    """The accounts to which ``genesis_on`` gave a nonce."""
    return [
        Address(from_data(address, 20))
        for address, entry in read_genesis(genesis_file)["alloc"].items()
        if "nonce" in entry and not entry.get("code") and not entry.get("storage")
    ]


class _KnownBlocks:
    """The blocks of earlier starts by URL and height, so that a second start sends no requests.

    The name of the file is a hash, because URLs can contain secrets. A folder of the user is for one chain, with any
    URL.
    """

    def __init__(self, source: Source, number: int | None, own_cache: Path | None) -> None:
        name = hashlib.sha256(json.dumps([source.urls, number]).encode()).hexdigest()[:32]
        self._path = (
            cache_folder(CACHE_FOLDER) / f"{name}.json" if own_cache is None else own_cache / f"block-{number}.json"
        )
        self._source = source
        self._is_own = own_cache is not None
        self._is_fixed = number is not None and number >= 0
        """Whether the user has given the block's own number. The latest block changes all the time."""

    def read(self) -> tuple[Source, Header] | None:
        """The block, if it is known."""
        try:
            content = json.loads(self._path.read_text("utf-8")) if self._is_fixed else None
            if content is None:
                return None
            header = decode_header(bytes.fromhex(content["header"]))
            return _pinned_at(self._source, int(content["chain_id"]), header, bool(content["proven"])), header
        except (OSError, ValueError, KeyError, TypeError):
            return None

    def write(self, source: Source, header: Header) -> None:
        """Store the block. The folder must exist. Raises OSError."""
        if self._is_fixed:
            content = {"chain_id": source.chain_id, "proven": source.proven, "header": header.encode().hex()}
            self._path.write_text(json.dumps(content), "utf-8")
            if self._is_own:
                # users commit the folder; only this file changes when nothing is fetched
                (self._path.parent / ".gitignore").write_text("lock.mdb\n", "utf-8")


def genesis_on(
    pinned: PinnedBlock,
    manifest: Manifest,
    accounts: Sequence[Account],
    validators: Sequence[tuple[Address, int]],
    now: int,
) -> dict[str, Any]:
    """Make the genesis file of a network on top of the block. ``now``: Unix seconds; the network starts then."""
    source, header = pinned.source, pinned.header
    given = manifest.given
    manifest = replace(
        manifest,
        chain_id=manifest.chain_id if "chain_id" in given else source.chain_id,
        hardfork=manifest.hardfork if "hardfork" in given else hardfork_of(source.chain_id, header),
        gas_limit=manifest.gas_limit if "gas_limit" in given else header.gas_limit,
        base_fee=manifest.base_fee if "base_fee" in given else base_fee(header),
    )
    document = build_genesis(manifest, accounts, validators, header.timestamp + 1)
    alloc: dict[str, dict[str, Any]] = document["alloc"]
    if pinned.has_factory:
        del alloc[FACTORY]
    for address, nonce in pinned.nonces.items():
        alloc[checksum_address(address)]["nonce"] = hex(nonce)
    # accounts that blocks use by themselves must not need any requests
    for address in (*(validator for validator, _ in validators), Address(ORDERS)):
        alloc.setdefault(checksum_address(address), {"balance": "0x0"})
    slots = (int(source.state_root, 16), int(source.block_hash, 16), source.number, now)
    alloc[checksum_address(PIN)] = {
        "balance": "0x0",
        "nonce": "0x1",
        "storage": {f"0x{slot:064x}": f"0x{value:064x}" for slot, value in enumerate(slots)},
    }
    return document | {"number": hex(source.number + 1), "parentHash": source.block_hash}
