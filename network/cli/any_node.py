"""Finds a node for a command: a running one, or the database of a stopped one. Both answer the same methods."""

from __future__ import annotations

import time
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from evmesh.network.chain_folder import genesis_file_of, holds_chain
from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster import run_directory
from evmesh.network.cluster.observer import refuse_paused, states_of
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure
from evmesh.network.faults.kinds import bug_of
from evmesh.network.findings import Ask
from evmesh.network.long_requests import LongRequestClient
from evmesh.network.misplaced_secrets import with_short_urls
from evmesh.network.provision import read_secret
from evmesh.node.chain.genesis import GenesisError, parse_genesis
from evmesh.node.config import ConfigError, load_config
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.json_rpc import METHOD_NOT_FOUND
from evmesh.node.rpc.engine_token import make_token


@frozen
class AnyNode:
    """A node. If it belongs to a network on this machine, also its files."""

    name: str
    ask: Ask
    folder: Path | None = None


def any_node(
    text: str, network_name: str | None, stack: ExitStack, executing: bool = False, client_rpc: str | None = None
) -> AnyNode:
    """Find a node by name, http:// address, or the folder of a stopped node or imported chain. Raises Failure.

    ``executing``: if another client executes the blocks of the node, return that client. ``client_rpc``: the address of
    its methods that are not on the port of the Engine API.
    """
    if text.startswith("http://"):
        return AnyNode(text, LongRequestClient(text).call)
    if is_folder(text):
        return data_directory(Path(text), stack)
    run = run_directory.find(network_name, must_run=False)
    network = run.network()
    for node in network.nodes:
        if node.name == text:
            if node.name not in run.running():
                return _stopped(run.node_dir(node.name), node.name, stack)
            refuse_paused(run, node.name)
            folder = run.node_dir(node.name)
            answering = LongRequestClient(node.url, node.name)
            more = None if client_rpc is None else NodeClient(client_rpc)
            client = _executing(folder, answering, more) if executing else None
            return client or AnyNode(node.name, answering.call, folder)
    raise BadInput(
        f"{with_short_urls(text)!r} is not a node of {network.name}",
        f"the nodes are {', '.join(node.name for node in network.nodes)}; or give an http:// address, or the "
        "folder of a stopped node or an imported chain",
    )


def is_folder(text: str) -> bool:
    """Whether a user means a folder and not the name of a node. Names have no slash."""
    return ("/" in text and "://" not in text) or Path(text, "node.toml").is_file() or holds_chain(Path(text))


class _EngineClient(NodeClient):
    """The client that executes the blocks of a node. Its port wants a token with every request."""

    hint = "start that client again; evmesh status shows what its node knows about it"

    def __init__(self, url: str, node: NodeClient, secret: bytes, more: NodeClient | None) -> None:
        """``more``: its address for other methods than those that a consensus client needs."""
        super().__init__(url, f"{node.name}'s client")
        self._node = node
        self._secret = secret
        self._more = more

    def _headers(self) -> dict[str, str]:
        return {**super()._headers(), "Authorization": f"Bearer {make_token(self._secret, int(time.time()))}"}

    def call(self, method: str, *parameters: Any) -> Any:
        """The result of one call. Raises RpcError, NodeUnreachable."""
        try:
            return super().call(method, *parameters)
        except RpcError as error:
            if error.code != METHOD_NOT_FOUND:
                raise
            if self._more is not None:
                return self._more.call(method, *parameters)
            if method != "debug_getRawBlock":
                raise
        # the node has the same blocks as its client
        block_hash = super().call("eth_getBlockByNumber", parameters[0], False)["hash"]
        return self._node.call("debug_getRawBlock", block_hash)


def _executing(folder: Path, node: NodeClient, more: NodeClient | None) -> AnyNode | None:
    """The other client that executes for a node, or None if it has none."""
    try:
        settings = load_config(folder / "node.toml").execution
    except ConfigError as error:
        raise Failure(str(error), "correct the file; the node needs it for its next start, too") from None
    if not settings.url:
        return None
    client = _EngineClient(settings.url, node, read_secret(Path(settings.jwt_secret_file)), more)
    return AnyNode(client.name, client.call, folder)


def first_node(run: RunDirectory, stack: ExitStack) -> AnyNode:
    """The first node that answers, or in a stopped network the first one with blocks. Raises Failure."""
    states = states_of(run)
    names = [name for name, state in states.items() if state == "running"] or [
        name for name, state in states.items() if state == "stopped" and holds_chain(run.node_dir(name))
    ]
    if not names:
        raise Failure(f"no node of {run.name} can be asked", "evmesh status shows the state of all nodes")
    return any_node(names[0], run.name, stack)


def data_directory(folder: Path, stack: ExitStack) -> AnyNode:
    """The database of a stopped node, or one that ``evmesh import`` has written. Raises Failure."""
    name = folder.absolute().name
    return _stopped(folder, name, stack) if (folder / "node.toml").is_file() else _opened(folder, name, stack)


def _stopped(folder: Path, name: str, stack: ExitStack) -> AnyNode:
    if not holds_chain(folder):
        raise Failure(f"{name} has no database in {folder}", "it may never have run")
    return _opened(folder, name, stack)


def _opened(folder: Path, name: str, stack: ExitStack) -> AnyNode:
    # imported here, because running nodes answer over HTTP, and only stopped ones need the whole EVM
    from evmesh.network.local_node import LocalNode

    genesis_file = genesis_file_of(folder)
    try:
        genesis = parse_genesis(genesis_file.read_bytes())
    except (OSError, GenesisError) as error:
        raise Failure(f"{genesis_file} cannot be used: {error}") from None
    node = stack.enter_context(closing(LocalNode(name, folder, genesis, bug_of(folder))))
    return AnyNode(name, node.call, folder)
