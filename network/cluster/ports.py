"""TCP ports: checks whether one is free, finds who uses it, and chooses free ones."""

from __future__ import annotations

import contextlib
import random
import socket
import time
from collections.abc import Collection, Sequence
from itertools import chain, islice, takewhile
from pathlib import Path
from typing import Final

from evmesh.network.failures import BadInput, Busy
from evmesh.network.patience import patient
from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.platform import port_holder

DYNAMIC_RANGE: Final = range(12_000, 30_000)
"""Below the ports that systems use for outgoing connections, and below evmesh's default ports."""
LETTING_GO_SECONDS: Final = 3.0
_CONNECT_SECONDS: Final = 0.1
_COMMAND_CHARACTERS: Final = 120
_CHANCE: Final = random.SystemRandom()
"""Not the global generator, because test tools give it the same seed in all of their processes."""


@frozen
class Holder:
    """The process that uses a port."""

    pid: int
    command: str

    def __str__(self) -> str:
        return f"process {self.pid} ({self.command})"


def address(host: str, port: int) -> str:
    """``host:port``, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def reachable(host: str) -> str:
    """The address at which this machine reaches a program that listens on ``host``."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)


def check_host(host: str) -> None:
    """Raises BadInput if no server can listen on ``host``. Then all its ports would seem to be in use."""
    try:
        with _socket(host) as probe:
            probe.bind((host, 0))
    except (OSError, TypeError, ValueError):  # bind raises the last two for text that is no host name
        raise BadInput(
            f"cannot listen on {host!r}: it is not an address of this machine",
            "give one address with --host, such as 127.0.0.1, or 0.0.0.0 for all",
        ) from None


def is_free(host: str, port: int) -> bool:
    """Whether a server could listen there now, and would be the only one on this port.

    On macOS the check itself takes the port for a moment, so a server that starts then cannot get it.
    """
    with _socket(host) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # as servers do: ignore old connections
        try:
            probe.bind((host, port))  # no listen(): that would block a server that is starting
        except OSError:
            return False
    return not (port_holder.PORTS_CAN_BE_SHARED and _accepts_connections(reachable(host), port))


def _accepts_connections(host: str, port: int) -> bool:
    with _socket(host) as client:
        client.settimeout(_CONNECT_SECONDS)
        return client.connect_ex((host, port)) == 0


def still_busy(host: str, wanted: Collection[int]) -> list[int]:
    """The ports that another program uses. Waits for a killed node, which has its ports until its last thread ends."""
    until = time.monotonic() + patient(LETTING_GO_SECONDS)
    while (busy := [port for port in wanted if not is_free(host, port)]) and time.monotonic() < until:
        time.sleep(0.02)
    return busy


def holder_of(port: int) -> Holder | None:
    """The process that listens on a port, if the system shows it."""
    found = port_holder.listener_at(port)
    if found is None:
        return None
    if found.name.startswith("evmesh ") and found.errors:  # a forked node has its own name, but the server's command
        network = Path(found.errors).parent.parent.name  # its log is in its network's folder
        return Holder(found.pid, f"{found.name.removeprefix('evmesh ')} of evmesh network {network}")
    return Holder(found.pid, _without_options(found.command) or found.name or "unknown")


def _without_options(command: str) -> str:
    """The command up to its first option or URL, because these can have secrets, such as anvil's --fork-url."""
    words = " ".join(takewhile(lambda word: not word.startswith("-") and "://" not in word, command.split()))
    return words if len(words) <= _COMMAND_CHARACTERS else "…" + words[-_COMMAND_CHARACTERS:]


def pick_free(host: str, count: int, taken: Collection[int] = ()) -> list[int]:
    """Choose ``count`` free ports, none of ``taken``, and reserve them until their servers listen. Raises Busy."""
    first = _CHANCE.randrange(len(DYNAMIC_RANGE))
    chosen: dict[int, None] = {}
    for usable in (_reserve, is_free):  # take reserved ports only if there are no others
        candidates = chain(DYNAMIC_RANGE[first:], DYNAMIC_RANGE[:first])
        found = (port for port in candidates if port not in taken and port not in chosen and usable(host, port))
        chosen.update(dict.fromkeys(islice(found, count - len(chosen))))
    if len(chosen) < count:
        raise Busy(f"too few ports are free on {host}", "name a free range with --port")
    return list(chosen)


def claim(host: str, wanted: Sequence[int]) -> bool:
    """Claim the ports until this process ends. False if one is in use, or if somebody has already claimed them.

    The claim is a UDP socket on the first port, so the nodes can still listen there with TCP. Unlike ``_reserve``, this
    also works for the ports of a network that has just stopped.
    """
    marker = _socket(host, socket.SOCK_DGRAM)
    with contextlib.suppress(OSError):
        marker.bind((host, wanted[0]))
        if all(is_free(host, port) for port in wanted):
            marker.detach()  # leaves the socket open
            return True
    marker.close()
    return False


def _reserve(host: str, port: int) -> bool:
    """Make ``pick_free`` avoid a port for about a minute, in all processes. False if the port is not free.

    Leaves a closed connection on the port (TCP's TIME_WAIT). Then only a socket with SO_REUSEADDR can have the port:
    servers set that option, and the first ``bind`` here does not.
    """
    with _socket(host) as listener, _socket(host) as client:
        try:
            listener.bind((host, port))
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # Linux needs it on both sockets
            listener.listen(1)
        except OSError:
            return False
        listener.settimeout(_CONNECT_SECONDS)
        client.setblocking(False)
        client.connect_ex((reachable(host), port))
        with contextlib.suppress(OSError):  # a firewall may be in the way; the port is free all the same
            listener.accept()[0].close()  # the end that closes first stays in TIME_WAIT
    return True


def _socket(host: str, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    return socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
