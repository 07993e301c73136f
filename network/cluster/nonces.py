"""Keeps two transactions of an account from getting the same nonce, also if they go to different nodes."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from evmesh.network.accounts import checksum_address
from evmesh.network.client import NodeClient, NodeUnreachable
from evmesh.network.cluster.fault_board import read_board
from evmesh.network.cluster.observer import running_clients
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.turns import sending_from
from evmesh.network.failures import TimedOut
from evmesh.network.faults.link_faults import reaches
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.say import say

GOSSIP_SECONDS: Final = 5.0
"""How long a sender waits until a node has the earlier transactions of its account."""


@contextlib.contextmanager
def sending_through(
    run: RunDirectory, node: NodeClient, address: bytes, needs_nonce: bool = True, seconds: float | None = None
) -> Iterator[None]:
    """Lock an account while the caller sends a transaction to the node, and note that node afterwards.

    With ``needs_nonce`` it first waits until the node has the account's earlier transactions. Raises TimedOut if
    another command keeps the account locked for ``seconds``.
    """
    record = run.path / f".sender-{address.hex()}.node"
    with sending_from(run, address, seconds):
        try:
            last = record.read_text("utf-8", "replace")
        except OSError:
            last = None
        if needs_nonce and last is not None and last != node.name:
            running = running_clients(run, GOSSIP_SECONDS)
            try:
                wait_for_gossip(address, last, node, running, [fault.action for fault in read_board(run.path).faults])
            finally:
                for client in running:
                    client.close()
        yield
        if last != node.name:
            with contextlib.suppress(OSError):  # the folder is read-only
                record.write_text(node.name, "utf-8")


def wait_for_gossip(
    address: bytes,
    last: str,
    node: NodeClient,
    running: Sequence[NodeClient],
    faults: Iterable[FaultAction],
    wait: Callable[[Callable[[], bool], float, str], None] = wait_until,
) -> None:
    """Wait until the node has the transactions that an account sent to the node ``last``, if they can reach it.

    Prints a warning if they do not come in time.
    """
    clients = {client.name: client for client in running}
    if last not in clients or not reaches(last, node.name, faults, list(clients)):
        return
    try:
        wanted = clients[last].nonce(address)
        if node.nonce(address) < wanted:
            wait(lambda: node.nonce(address) >= wanted, GOSSIP_SECONDS, "gossip")
    except NodeUnreachable:
        pass  # it has just ended
    except TimedOut:
        late = f"{node.name} does not have the last transaction that {checksum_address(address)} sent to {last}"
        advice = "to avoid this, use one node or choose the nonce yourself"
        say(f"warning: {late}, so the new one gets a nonce that is already used; {advice}", sys.stderr)
