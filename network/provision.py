"""Makes the files of a network from its manifest: ports, keys, genesis and a ``node.toml`` for each node.

Node keys are random, or come from the seed if there is one. Validator keys come from a secret seed of the run, with
another derivation path than the funded accounts, because an account with a public key must never be able to vote.
"""

from __future__ import annotations

import contextlib
import hashlib
import secrets
import time
from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from evmesh.network import genesis
from evmesh.network.accounts import VALIDATOR_PATH, Account, checksum_address, derive_accounts, seed_of
from evmesh.network.amounts import format_ether
from evmesh.network.cluster import leftovers, links, network_names, port_holders, ports, run_directory
from evmesh.network.cluster.process import write_json, write_secret
from evmesh.network.cluster.run_directory import (
    DEV_KEYS_FILE,
    PAGE_HOST,
    REMOTE_FOLDER,
    NetworkFile,
    NodeEntry,
    RunDirectory,
)
from evmesh.network.failures import BadInput, Busy
from evmesh.network.hardfork import parse_hardfork
from evmesh.network.manifest import GENESIS_FILE, Manifest
from evmesh.network.user_files import number_of
from evmesh.node.config import RpcSettings
from evmesh.node.execution.fees import INITIAL_BASE_FEE
from evmesh.node.keys import NEW_KEYS_FILE, KeyFileError, read_key, write_key
from evmesh.node.p2p.identity import Identity
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.access_lists import LOW_GAS_LIMIT

SEED_BYTES: Final = 32
JWT_FILE: Final = "jwt.hex"
PAGE_PORTS_TRIED: Final = 100
DEV_CALL_GAS_MAX: Final = 10**9
"""With ``dev`` and without ``tx_gas_cap``, a call gets the gas of a block, as in anvil, but at most this much."""
_SHIFT: Final = 100
"""The distance to the next ports, which are used if another evmesh network has the default ones."""


@frozen
class Place:
    """Where a node listens, and the address for others."""

    http_host: str
    http_port: int
    p2p_host: str
    p2p_port: int
    dial_host: str
    """The host that peers dial: an address, or a service name in a container network."""
    allowed_hosts: tuple[str, ...] = ()
    """Host names that are allowed in JSON-RPC requests."""

    @property
    def dial_address(self) -> str:
        """``host:port`` for peers."""
        return ports.address(self.dial_host, self.p2p_port)


def choose_places(manifest: Manifest) -> tuple[dict[str, Place], str]:
    """Free ports for all nodes, and a note if they are not the default ones.

    Raises Busy, which names all ports that are in use, and by which process. Requested ports are never replaced by
    others. The default ports are only replaced if another evmesh network uses them. So two networks can run at once,
    but users learn of any other program on port 8545. With port 0, free p2p ports replace default ones that are in use.
    """
    names = manifest.node_names()
    ports.check_host(manifest.host)
    http, http_note, http_busy = _choose(manifest, "port", "--port")
    p2p, p2p_note, p2p_busy = _choose(manifest, "p2p_port", "--p2p-port", taken=set(http))
    if http_busy or p2p_busy:
        hint = _other_ports(manifest, {"port": http_busy, "p2p_port": p2p_busy})
        raise port_holders.refusal(manifest.host, [*http_busy, *p2p_busy, *_busy_page(manifest)], hint)
    dial = ports.reachable(manifest.host)
    places = {
        name: Place(manifest.host, http[index], manifest.host, p2p[index], dial) for index, name in enumerate(names)
    }
    return places, "; ".join(note for note in (http_note, p2p_note) if note)


def _other_ports(manifest: Manifest, busy: Mapping[str, list[int]]) -> str:
    """How users avoid the ports that are in use, which are listed by setting."""
    own = [
        f"{key} in [node.{name}]"
        for key in busy
        for name, node in manifest.node.items()
        if getattr(node, key) in busy[key]
    ]
    if own:  # no option changes these
        return f"change {' and '.join(own)}"
    flags = {f"--{key.replace('_', '-')}": getattr(manifest, key) + _SHIFT for key in busy if busy[key]}
    others = " ".join(f"{flag} {port}" for flag, port in flags.items())
    return f"choose others with {others}, or let the system choose with {next(iter(flags))} 0"


def _choose(manifest: Manifest, key: str, flag: str, taken: set[int] | None = None) -> tuple[list[int], str, list[int]]:
    """The ports, a note if they are not the default ones, and those that other programs use."""
    base: int = getattr(manifest, key)
    fixed = [getattr(manifest.of_node(name), key) for name in manifest.node_names()]

    def block(start: int) -> list[int]:
        return [port or start + index for index, port in enumerate(fixed)]

    def any_free() -> list[int]:
        avoided = (taken or set()) | {port for port in fixed if port}
        free = iter(ports.pick_free(manifest.host, manifest.nodes, avoided))
        return [port or next(free) for port in fixed]

    wanted = block(base) if base else [port for port in fixed if port]
    if len(set(wanted) | (taken or set())) != len(wanted) + len(taken or ()):
        raise BadInput(f"two nodes would share a port: {wanted}", f"choose another {flag}")
    requested = key in manifest.given or any(fixed)
    # the claim comes first: on macOS a check of a port can make another network's starting node fail to get it
    if base and manifest.port == 0 and not requested and not ports.claim(manifest.host, wanted):
        return any_free(), f"{flag} {base} is in use, using free ports", []
    leftovers.clear_ports(manifest.host, wanted)
    if base == 0:
        return any_free(), "", [port for port in wanted if not ports.is_free(manifest.host, port)]
    busy = [port for port in wanted if not ports.is_free(manifest.host, port)]
    owner = port_holders.network_at(busy[0]) if busy else None
    if owner is None or requested:
        return wanted, "", busy
    for start in range(base + _SHIFT, min(base + 40 * _SHIFT, 65_000), _SHIFT):
        if all(ports.is_free(manifest.host, port) for port in block(start)):
            return block(start), f"{flag} {base} belongs to network {owner}, using {start}", []
    raise Busy(f"no free block of {manifest.nodes} ports above {base}", f"name one with {flag}")


def _busy_page(manifest: Manifest) -> list[int]:
    """The requested port for the page if it is in use."""
    named = manifest.page and "page_port" in manifest.given and manifest.page_port
    return [manifest.page_port] if named and not ports.is_free(PAGE_HOST, manifest.page_port) else []


def choose_links(places: Mapping[str, Place]) -> links.Wiring | None:
    """A free port for each connection between nodes. None for a single node."""
    if len(places) < 2:
        return None
    first = next(iter(places.values()))
    listening = {name: place.p2p_port for name, place in places.items()}
    taken = [place.http_port for place in places.values()]
    return links.choose(first.dial_host, listening, taken)


def choose_page(manifest: Manifest, taken: Collection[int] = ()) -> tuple[int | None, str]:
    """A free port for the cluster page, or None if there is no page, and a note if it is not the default one.

    A requested port is never replaced (raises Busy). The default port is replaced if any program uses it.
    """
    if not manifest.page:
        return None, ""
    wanted = manifest.page_port
    if wanted == 0 or (manifest.port == 0 and "page_port" not in manifest.given):
        return ports.pick_free(PAGE_HOST, 1, taken)[0], ""
    if "page_port" in manifest.given:
        leftovers.clear_ports(PAGE_HOST, [wanted])
        if _busy_page(manifest):
            hint = f"choose another with --page-port {wanted + _SHIFT}, or let the system choose with --page-port 0"
            raise port_holders.refusal(PAGE_HOST, [wanted], hint)
        return wanted, ""
    return free_page_port(wanted, taken)


def free_page_port(wanted: int, taken: Collection[int] = ()) -> tuple[int, str]:
    """The wanted port or the next free one, and a note if it is another one. Raises Busy."""
    leftovers.clear_ports(PAGE_HOST, [wanted])
    for port in range(wanted, min(wanted + PAGE_PORTS_TRIED, 65_536)):
        if port not in taken and ports.is_free(PAGE_HOST, port):
            if port == wanted:
                return port, ""
            holder = ports.holder_of(wanted)
            return port, f"--page-port {wanted} is in use" + (f" by {holder}" if holder else "") + f", using {port}"
    raise Busy(f"no free port for the page from {wanted} on", "name one with --page-port, or leave it out: --no-page")


def provision(
    manifest: Manifest,
    run: RunDirectory,
    places: Mapping[str, Place],
    seed: bytes | None = None,
    wiring: links.Wiring | None = None,
    page_port: int | None = None,
    report: Callable[[str], None] = lambda text: None,
) -> NetworkFile:
    """Write all files for the nodes to an empty run directory. Raises BadInput for an invalid genesis file.

    With ``wiring`` the nodes dial each other at the proxy's ports, otherwise directly. Calls ``report`` for each change
    to a user's genesis file.
    """
    names = manifest.node_names()
    # the same seed gives the same node ids
    node_keys = {name: hashlib.sha256(seed + name.encode()).digest() for name in names} if seed else {}
    seed = seed or secrets.token_bytes(SEED_BYTES)
    voters = _voters(manifest, seed)
    validators = [(voter.address, manifest.of_node(name).weight) for name in names for voter in voters.get(name, ())]
    if manifest.is_forked:
        # imported here: it brings an HTTP client with it
        from evmesh.network.remote.pinning import genesis_on, pin

        accounts = funded_accounts(manifest)
        addresses = [*(account.address for account in accounts), *(address for address, _ in manifest.fund)]
        pinned = pin(manifest, run.path / REMOTE_FOLDER, addresses, report)
        document = genesis_on(pinned, manifest, accounts, validators, int(time.time()))
    else:
        document = _genesis(manifest, validators, report)
    if manifest.genesis is None and manifest.gas_limit < LOW_GAS_LIMIT:
        from evmesh.network.fork_needs import check_gas_limit  # imported here: it brings the whole EVM with it

        check_gas_limit(document, run.genesis_file)
    # not before: after a mistake in the settings, the same folder can be used again
    write_secret(run.path / "validators.seed", seed.hex())
    write_json(run.genesis_file, document)
    identities = {name: Identity(_new_node_key(run, name, node_keys.get(name))) for name in names}
    entries = []
    for name in names:
        own = voters.get(name, [])
        if manifest.dev:
            write_secret(
                run.node_dir(name) / DEV_KEYS_FILE,
                "\n".join(account.private_key.hex() for account in funded_accounts(manifest)),
            )
        for index, voter in enumerate(own):
            write_secret(run.node_dir(name) / _key_file(index), voter.private_key.hex())
        if name in dict(manifest.client):
            assert manifest.jwt_secret is not None, "a checked manifest has it"
            write_secret(run.node_dir(name) / JWT_FILE, read_secret(manifest.jwt_secret).hex())
        run.database_dir(name).mkdir(0o700)
        (run.database_dir(name) / NEW_KEYS_FILE).touch()
        bootnodes = [
            identities[other].dial_string(
                places[other].dial_address if wiring is None else wiring.dial_address(name, other)
            )
            for other in names
            if other != name
        ]
        run.config_file(name).write_text(_node_toml(manifest, name, places[name], bootnodes, own), "utf-8")
        place = places[name]
        entries.append(
            NodeEntry(
                name,
                place.http_host,
                place.http_port,
                place.p2p_port,
                identities[name].node_id.hex(),
                own[0].checksummed if own else None,
                tuple(voter.checksummed for voter in own[1:]),
            )
        )
    if wiring is not None:
        wiring.write(run.path)
    network = NetworkFile(
        name=run.name,
        chain_id=int(document["config"]["chainId"]),
        engine=manifest.consensus,
        block_time_ms=manifest.block_time,
        gas_limit=number_of(document.get("gasLimit"), manifest.gas_limit),
        base_fee=number_of(document.get("baseFeePerGas"), INITIAL_BASE_FEE),
        genesis_timestamp=number_of(document.get("timestamp"), 0),
        created_ms=time.time_ns() // 1_000_000,
        mnemonic=manifest.mnemonic,
        accounts=manifest.accounts,
        host=manifest.host,
        nodes=tuple(entries),
        dev=manifest.dev,
        mining=manifest.blocks_come,
        derivation_path=manifest.derivation_path,
        page_port=page_port,
        first_block=number_of(document.get("number"), 0),
    )
    run.write_network(network)
    return network


def begin(
    manifest: Manifest,
    clean: bool = False,
    report: Callable[[str], None] = lambda text: None,
    seed: bytes | None = None,
    home: Path | None = None,
) -> RunDirectory:
    """Make the directory of a new network with all files. If that fails, deletes the directory. Raises Failure.

    ``clean`` first deletes a stopped network with the same name. Calls ``report`` if ports are not the default ones.
    ``home`` replaces the default folder.
    """
    if clean and manifest.name:
        existing = RunDirectory((home or network_names.state_home()) / manifest.name)
        if existing.path.exists():
            leftovers.clear(existing)
            existing.remove()
    with run_directory.creating(manifest.name, home) as run:
        places, note = choose_places(manifest)
        wiring = choose_links(places)
        taken = [*wiring.ports.values()] if wiring is not None else []
        taken += [port for place in places.values() for port in (place.http_port, place.p2p_port)]
        page_port, page_note = choose_page(manifest, taken)
        funded = [f"{checksum_address(address)} gets {format_ether(wei, 18)} ether" for address, wei in manifest.fund]
        for message in filter(None, (note, page_note, *funded)):
            report(f"note: {message}")
        provision(manifest, run, places, seed, wiring, page_port, report)
    return run


def funded_accounts(network: NetworkFile | Manifest) -> list[Account]:
    """The accounts of the network's mnemonic."""
    return derive_accounts(seed_of(network.mnemonic), network.accounts, network.derivation_path)


def genesis_balances(run: RunDirectory) -> dict[Address, int]:
    """The balance of each account in the genesis file, in wei."""
    try:
        alloc = genesis.read_genesis(run.genesis_file).get("alloc", {})
        return {
            Address(bytes.fromhex(key.removeprefix("0x"))): number_of(account.get("balance"), 0)
            for key, account in alloc.items()
        }
    except (BadInput, ValueError, AttributeError) as error:
        raise run_directory.unusable(run.genesis_file, str(error).replace(str(run.genesis_file), "it")) from None


def _genesis(
    manifest: Manifest, validators: list[tuple[Address, int]], report: Callable[[str], None]
) -> dict[str, Any]:
    accounts = funded_accounts(manifest)
    if manifest.genesis is None:
        start = int(time.time())
        asked = parse_hardfork(manifest.hardfork, manifest.consensus)
        if asked.begins(start) > start:
            begins = datetime.fromtimestamp(asked.begins(start), UTC)
            report(
                f"{asked.key} begins at {begins:%Y-%m-%d %H:%M:%S} UTC, {asked.begins(start) - start} s after block 0"
            )
        return genesis.build_genesis(manifest, accounts, validators, start)
    # imported here: it brings the whole EVM with it, which a start without --genesis must not wait for
    from evmesh.network.fork_needs import with_needs
    from evmesh.node.chain.genesis import GenesisError

    document = genesis.adopt_genesis(manifest.genesis, manifest, accounts, validators, report)
    try:  # find mistakes in the file before any node starts
        return with_needs(document, manifest.genesis, manifest.system_contracts, report)
    except GenesisError as error:
        raise BadInput(f"{manifest.genesis}: {error}", "what it may hold: network/docs/SETTINGS.md") from None


def _voters(manifest: Manifest, seed: bytes) -> dict[str, list[Account]]:
    """The validators for which each node votes. The first key of a node depends only on the node's number."""
    names = manifest.node_names()
    more = {name: manifest.of_node(name).keys - 1 for name in names}
    accounts = derive_accounts(seed, len(names) + sum(more.values()), VALIDATOR_PATH)
    further = iter(accounts[len(names) :])
    voters = {
        name: [first, *(next(further) for _ in range(more[name]))] for name, first in zip(names, accounts, strict=False)
    }
    return {name: own for name, own in voters.items() if manifest.of_node(name).validator}


def _key_file(index: int) -> str:
    return f"validator{index or ''}.key"


def read_secret(path: Path) -> bytes:
    """The secret that a client shares with its node. Raises BadInput."""
    try:
        return read_key(path, private=False)
    except KeyFileError as error:
        raise BadInput(str(error), "evmesh provision --external FOLDER writes one") from None


def write_external(manifest: Manifest, folder: Path) -> dict[str, Any]:
    """Write a secret and a genesis file without our validators, for another client. Returns the genesis.

    An existing secret stays. So does a genesis file with the same settings, because a client's database only opens with
    its own genesis block. Raises BadInput or OSError.
    """
    folder.mkdir(parents=True, exist_ok=True)
    document = genesis.build_genesis(manifest, funded_accounts(manifest), (), int(time.time()))
    del document["config"]["evmesh"]
    with contextlib.suppress(FileExistsError):
        write_key(folder / JWT_FILE, secrets.token_bytes(SEED_BYTES))
    with contextlib.suppress(BadInput):  # the file is missing or damaged
        existing = genesis.read_genesis(folder / GENESIS_FILE)
        if existing == document | {"timestamp": existing.get("timestamp")}:
            return existing
    write_json(folder / GENESIS_FILE, document)
    return document


def _new_node_key(run: RunDirectory, name: str, given: bytes | None) -> bytes:
    run.node_dir(name).mkdir(mode=0o700, exist_ok=True)
    key = given or secrets.token_bytes(SEED_BYTES)
    write_secret(run.node_dir(name) / "node.key", key.hex())
    return key


def _node_toml(manifest: Manifest, name: str, place: Place, bootnodes: list[str], voters: list[Account]) -> str:
    """The configuration of one node. Paths are relative to the file, so the directory can be moved or mounted."""
    own, clients = manifest.of_node(name), dict(manifest.client)
    gas_cap = min(manifest.gas_limit, DEV_CALL_GAS_MAX) if manifest.dev and not manifest.tx_gas_cap else 0
    lines = [
        f"# {name} of an evmesh network; run it with: python -m evmesh.node --config node.toml",
        "[node]",
        f"name = {_string(name)}",
        'data_dir = "."',
        'genesis = "../genesis.json"',
        f"log_level = {_string(own.log_level or manifest.log_level)}",
        f"log_format = {_string(manifest.log_format)}",
        *([f"state_history = {manifest.state_history}"] if manifest.state_history else []),
        *([f"sync = {_string(manifest.sync)}"] if manifest.sync != "full" else []),
        *([f'remote = "../{REMOTE_FOLDER}"'] if manifest.is_forked else []),
        f"evm = {_string(manifest.evm)}",
        *(["hot = true"] if manifest.hot else []),
        "",
        "[p2p]",
        f"listen = {_string(ports.address(place.p2p_host, place.p2p_port))}",
        *([] if place.dial_host == place.p2p_host else [f"advertise = {_string(place.dial_address)}"]),
        'node_key_file = "node.key"',
        f"bootnodes = {_list(bootnodes)}",
        f"peers_max = {max(25, 2 * manifest.nodes)}",
        "",
        "[rpc]",
        f"host = {_string(place.http_host)}",
        f"port = {place.http_port}",
        *([f"dev_keys_file = {_string(DEV_KEYS_FILE)}"] if manifest.dev else []),
        f"cors_origins = {_list(manifest.cors)}",
        f"allowed_hosts = {_list((*place.allowed_hosts, *manifest.vhosts))}",
        *([f"gas_cap = {gas_cap}"] if gas_cap > RpcSettings().gas_cap else []),
        *(["pending_hash = true"] if manifest.pending_hash else []),
        *(["auto_impersonate = true"] if manifest.auto_impersonate else []),
        "",
        "[consensus]",
        f"engine = {_string(manifest.consensus)}",
        f"block_time_ms = {manifest.block_time}",
        *([f"max_transactions = {manifest.max_transactions}"] if manifest.max_transactions else []),
        *(
            [
                f"# votes as {', '.join(checksum_address(voter.address) for voter in voters)}",
                f"validator_key_file = {_string(_key_file(0))}",
                *(
                    [f"validator_key_files = {_list([_key_file(index) for index in range(1, len(voters))])}"]
                    if len(voters) > 1
                    else []
                ),
            ]
            if voters
            else ["# no validator key: it follows"]
        ),
        "",
        "[pool]",
        "slots_max = 10000",
        *([f"order = {_string(manifest.order)}"] if manifest.order != "fees" else []),
        "",
        *(
            ["[execution]", f"url = {_string(clients[name])}", f"jwt_secret_file = {_string(JWT_FILE)}", ""]
            if name in clients
            else []
        ),
    ]
    return "\n".join(lines)


def _string(text: str) -> str:
    """A basic string in TOML."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


def _list(texts: list[str] | tuple[str, ...]) -> str:
    if not texts:
        return "[]"
    return "[\n" + "".join(f"  {_string(text)},\n" for text in texts) + "]"
