"""Lets a command set a development chain up before its nodes open their ports (node/rpc/setup_port.py)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster import port_holders, ports, readiness
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import PEERS_SECONDS
from evmesh.node.config import SETUP_FILE


def announce(run: RunDirectory) -> None:
    """Make each node open only a temporary port at its next start."""
    for name in run.node_names():
        (run.node_dir(name) / SETUP_FILE).touch()


@contextmanager
def setting_up(run: RunDirectory) -> Iterator[NodeClient]:
    """A client of the first node's temporary port. After the block, all nodes open their real ports. Raises Failure."""
    nodes = run.network().nodes
    ready = readiness.wait_ready(run, run.records())
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(NodeClient(ready[node.name].http, node.name))) for node in nodes]
        readiness.wait_peers(clients, len(clients) - 1, PEERS_SECONDS)
        yield clients[0]
        # scripts wait for the first node, so it comes last
        for node, client in zip(reversed(nodes), reversed(clients), strict=True):
            try:
                client.call("evmesh_endSetup")
            except RpcError:
                if ports.is_free(node.http_host, node.http_port):
                    raise
                raise port_holders.refusal(node.http_host, [node.http_port], "start again") from None
