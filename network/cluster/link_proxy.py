"""The proxy between nodes: listens on loopback and forwards bytes in both directions, as the link policy says.

    n0 ──dial──▶ port of (n0, n1) ══▶ Half n0→n1 ══▶ n1's listener
                                  ◀══ Half n1→n0 ◀══

Without a fault, data is forwarded immediately. With a fault, each piece of received data counts as a frame, and the
policy says when it arrives. TCP promises that nothing in a connection is lost or repeated. So a lost piece arrives
later, and a cut delays everything until it heals. If too much data waits, the proxy stops reading.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from functools import partial
from typing import Final, cast

from evmesh.network.cluster.links import Wiring
from evmesh.network.faults.link_policy import NS_PER_MS, Backlog, LinkCondition, LinkPolicy
from evmesh.node.runtime.transport import open_port

WAITING_BYTES_MAX: Final = 1024 * 1024
"""The maximum amount of delayed data in one direction. Then the sender must wait."""
PIECE_BYTES: Final = 16 * 1024
"""On a link with a rate, the proxy splits reads to this size. A whole read could take longer than a peer waits."""
CONNECT_SECONDS: Final = 3.0

Link = tuple[str, str]


class Half(asyncio.Protocol):
    """One end of a connection. Forwards the data that arrives here to ``other``, in the direction ``link``."""

    def __init__(self, proxy: LinkProxy, link: Link, dialled: bool) -> None:
        self._proxy = proxy
        self.dialled = dialled
        """Whether the proxy has dialled this end. Otherwise a node has."""
        self.link = link
        self.transport: asyncio.Transport | None = None
        self.other: Half | None = None
        self._waiting: deque[tuple[int, bytes]] = deque()
        self._waiting_bytes = 0
        self._backlog = Backlog()
        self._last_ns = 0
        self._timer: asyncio.TimerHandle | None = None
        self._ended = False
        self._held = False
        self._full = False

    # ---- called by asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The connection is open."""
        self.transport = cast("asyncio.Transport", transport)  # that of uvloop has another class
        self._proxy.opened(self)

    def data_received(self, data: bytes) -> None:
        """Forward the data, now or later."""
        if not self._waiting and self.link not in self._proxy.faulty:
            self._pass_on(data)
            return
        self._delay(data)

    def eof_received(self) -> bool:
        """The sender has finished. Tell the other end after all waiting data."""
        self._ended = True
        if self.other is None and self._proxy.policy.is_cut(*self.link):
            self.break_off()  # a node keeps dialling during a cut, and each failed dial would keep a socket open
        else:
            self._flush_end()
        return True

    def connection_lost(self, error: Exception | None) -> None:
        """The connection is closed. Close the other end, after the data that still waits for it."""
        self._proxy.closed(self)
        self._ended = True
        if error is not None or self.other is None:
            self.break_off()
        else:
            self._flush_end()

    def pause_writing(self) -> None:
        """This end cannot send more data, so stop reading at the other end."""
        if self.other is not None:
            self.other._full = True
            self.other.adjust_reading()

    def resume_writing(self) -> None:
        """This end can send data again."""
        if self.other is not None:
            self.other._full = False
            self.other.adjust_reading()

    # ---- forwarding

    def _pass_on(self, data: bytes) -> None:
        other = self.other
        if other is not None and other.transport is not None:
            _write(other.transport, data)
        else:  # the proxy is still dialling the other end
            self._waiting.append((0, data))
            self._waiting_bytes += len(data)
            self.adjust_reading()

    def _delay(self, data: bytes) -> None:
        size = PIECE_BYTES if self._proxy.policy.condition(*self.link).bandwidth_bytes_per_s else len(data)
        for start in range(0, len(data), size):
            self._delay_piece(data[start : start + size])

    def _delay_piece(self, data: bytes) -> None:
        """Ask the policy when this data arrives, and keep the order."""
        proxy = self._proxy
        now_ns = proxy.now_ns()
        if proxy.policy.is_cut(*self.link):
            due_ns = self._last_ns  # when the cut heals
        else:
            deliveries = proxy.policy.deliveries(*self.link, len(data), now_ns, proxy.chance, self._backlog)
            if deliveries.reset:
                self.break_off()
                return
            due_ns = max(self._last_ns, now_ns + deliveries.after_ns[0])
        self._last_ns = due_ns
        self._waiting.append((due_ns, data))
        self._waiting_bytes += len(data)
        self.adjust_reading()
        self._schedule()

    def _schedule(self) -> None:
        if self._timer is None and self._waiting and not self._proxy.policy.is_cut(*self.link):
            wait_ns = max(0, self._waiting[0][0] - self._proxy.now_ns())
            self._timer = asyncio.get_running_loop().call_later(wait_ns / 1e9, self.deliver)

    def deliver(self) -> None:
        """Forward the data that is due, unless the link is cut."""
        self._stop_timer()
        if self._proxy.policy.is_cut(*self.link) or self.other is None or self.other.transport is None:
            return
        now_ns = self._proxy.now_ns()
        while self._waiting and self._waiting[0][0] <= now_ns + NS_PER_MS // 10:
            _, data = self._waiting.popleft()
            self._waiting_bytes -= len(data)
            _write(self.other.transport, data)
        self.adjust_reading()
        self._schedule()
        self._flush_end()

    def _flush_end(self) -> None:
        if self._ended and not self._waiting and not self._proxy.policy.is_cut(*self.link):
            for half in (self.other, self):
                if half is not None and half.transport is not None:
                    half.transport.close()  # after all written data was sent

    def adjust_reading(self) -> None:
        """Read only while there is space for more data."""
        hold = self._full or self._waiting_bytes > WAITING_BYTES_MAX
        if self.transport is None or self.transport.is_closing() or hold == self._held:
            return
        self._held = hold
        if hold:
            self.transport.pause_reading()
        else:
            self.transport.resume_reading()

    def delay_again(self) -> None:
        """Treat the waiting data as if it came now, because the link has another condition."""
        waiting, self._waiting = self._waiting, deque()
        self._waiting_bytes = self._last_ns = 0
        self._backlog = Backlog()
        for _, data in waiting:
            self._delay(data)

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def break_off(self) -> None:
        """Close both ends at once, as with a TCP reset."""
        self._stop_timer()
        self._waiting.clear()
        for half in (self, self.other):
            if half is not None and half.transport is not None:
                half.transport.abort()


def _write(transport: asyncio.Transport, data: bytes) -> None:
    """Drop the data if the connection has closed while it waited. uvloop would raise an error."""
    if not transport.is_closing():
        transport.write(data)


class LinkProxy:
    """All links of a network. ``faulty``: the links with a fault, and their conditions."""

    def __init__(self, wiring: Wiring, seed: int) -> None:
        self.wiring = wiring
        self.policy = LinkPolicy(default=LinkCondition(delay_ms=0.0))
        self.faulty: dict[Link, LinkCondition] = {}
        self.chance = random.Random(seed)
        self._halves: dict[Half, None] = {}
        self._servers: list[asyncio.Server] = []
        self._dials: dict[Half, asyncio.Task[None]] = {}
        self._changed = asyncio.Event()

    @staticmethod
    def now_ns() -> int:
        """The monotonic time."""
        return round(asyncio.get_running_loop().time() * 1e9)

    async def start(self) -> None:
        """Listen on the ports of all links. Raises OSError if one is in use."""
        for link, port in self.wiring.ports.items():
            accept = partial(Half, self, link, dialled=False)
            self._servers.append(await open_port(accept, self.wiring.host, port))

    def stop(self) -> None:
        """Stop listening and close all connections."""
        for server in self._servers:
            server.close()
        for dial in self._dials.values():
            dial.cancel()
        for half in list(self._halves):
            half.break_off()

    async def _dial(self, near: Half) -> None:
        source, target = near.link
        far = Half(self, (target, source), dialled=True)
        loop = asyncio.get_running_loop()
        while self.policy.is_cut(source, target):  # the other node must not see an attempt to connect
            self._changed.clear()
            await self._changed.wait()
        if near.transport is None or near.transport.is_closing():
            return
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                await loop.create_connection(lambda: far, self.wiring.host, self.wiring.targets[target])
        except (OSError, TimeoutError):
            near.break_off()  # the node does not listen; let the dialling node see that
            return
        if near.transport.is_closing():
            far.break_off()
            return
        near.other, far.other = far, near
        near.deliver()
        far.deliver()

    def opened(self, half: Half) -> None:
        """Called for a new end of a connection. If a node has dialled it, the proxy then dials the other end."""
        self._halves[half] = None
        if not half.dialled:
            dial = asyncio.get_running_loop().create_task(self._dial(half))
            self._dials[half] = dial
            dial.add_done_callback(lambda _: self._dials.pop(half))

    def closed(self, half: Half) -> None:
        """Called when an end is closed."""
        self._halves.pop(half, None)
        if half in self._dials:
            self._dials[half].cancel()

    def faults_changed(self) -> None:
        """Called when the policy has changed. Updates the faulty links, and forwards data that need not wait."""
        policy, before = self.policy, self.faulty
        self.faulty = {
            link: policy.condition(*link)
            for link in self.wiring.ports
            if policy.is_cut(*link) or policy.condition(*link) != policy.default
        }
        changed = {link for link in self.wiring.ports if before.get(link) != self.faulty.get(link)}
        self._changed.set()
        for half in list(self._halves):
            if half.link in changed:
                half.delay_again()
            half.deliver()

    def reset(self, source: str, target: str) -> None:
        """Close all connections between two nodes, in both directions."""
        for half in list(self._halves):
            if half.link in ((source, target), (target, source)):
                half.break_off()
