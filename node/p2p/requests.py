"""Requests to one peer, with numbers that match the answers, and with a time limit."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from evmesh.node.p2p import scoring
from evmesh.node.p2p.identity import NodeId, short
from evmesh.node.p2p.peer import Peer
from evmesh.node.p2p.wire import PAYLOAD_BYTES_MAX, Refusal, Request, Response, clip
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.telemetry.logs import Log

ASKED_PER_PEER_MAX: Final = 8
"""The maximum number of requests that one peer answers for this node at once. More wait here."""
WAITING_PER_PEER_MAX: Final = 256
SERVED_PER_PEER_MAX: Final = 16
"""The maximum number of requests of one peer that this node answers at once. More are refused.

It is above ASKED_PER_PEER_MAX, because the peer no longer counts requests that have timed out.
"""
SERVED_MAX: Final = 128
"""The same for all peers together."""

Server = Callable[[NodeId, bytes], Awaitable[bytes]]
"""``await server(peer, payload)`` returns the answer. Can raise RequestRefused."""


class RequestFailed(Exception):
    """There is no answer: the peer is gone, is busy or refused the request."""


class RequestTimedOut(RequestFailed):
    """The answer did not come in time."""


class RequestRefused(Exception):
    """A server raises this to refuse a request. The peer gets the reason, and loses ``abs(penalty)`` points."""

    def __init__(self, reason: str, penalty: int = 0) -> None:
        super().__init__(reason)
        self.penalty = penalty


class _Line:
    """The requests to one peer."""

    __slots__ = ("next_number", "peer", "pending", "turns", "waiting")

    def __init__(self, peer: Peer) -> None:
        self.peer = peer
        self.next_number = 1
        self.pending: dict[int, asyncio.Future[bytes]] = {}
        self.turns = asyncio.Semaphore(ASKED_PER_PEER_MAX)
        self.waiting = 0


class Requests:
    """Sends requests and answers those of peers."""

    def __init__(self, log: Log, score: Callable[[NodeId, int, str], None]) -> None:
        self._log = log
        self._score = score
        self._lines: dict[NodeId, _Line] = {}
        self._servers: dict[str, Server] = {}
        self._serving: dict[NodeId, int] = {}  # a server that runs counts even after the session has ended
        self._scope: TaskScope | None = None

    def serve(self, name: str, server: Server) -> None:
        """Answer requests with this name."""
        assert name not in self._servers, f"requests {name} are served already"
        self._servers[name] = server

    async def request(
        self, node_id: NodeId, name: str, payload: bytes, timeout_ms: int, answer_bytes_max: int = PAYLOAD_BYTES_MAX
    ) -> bytes:
        """Send a request and return the answer. Raises RequestFailed.

        After RequestTimedOut the peer may still work on the answer.
        """
        assert len(payload) <= PAYLOAD_BYTES_MAX, "payload too big"
        line = self._lines.get(node_id)
        if line is None:
            raise RequestFailed("not connected")
        if line.waiting >= WAITING_PER_PEER_MAX:
            raise RequestFailed("too many requests wait for this peer")
        line.waiting += 1
        try:
            async with asyncio.timeout(timeout_ms / 1000), line.turns:
                answer = await self._ask(line, name, payload)
        except TimeoutError:
            self._score(node_id, scoring.TIMED_OUT, f"{name}: no answer within {timeout_ms} ms")
            raise RequestTimedOut(f"{name}: no answer within {timeout_ms} ms") from None
        finally:
            line.waiting -= 1
        if len(answer) > answer_bytes_max:
            self._score(node_id, scoring.REJECTED, f"{name}: answer of {len(answer)} bytes, {answer_bytes_max} allowed")
            raise RequestFailed(f"{name}: answer too long")
        return answer

    async def _ask(self, line: _Line, name: str, payload: bytes) -> bytes:
        if self._lines.get(line.peer.node_id) is not line:
            raise RequestFailed("peer is gone")
        number = line.next_number
        line.next_number += 1
        line.pending[number] = asyncio.get_running_loop().create_future()
        try:
            line.peer.send_answer(Request(number, name, payload))
            return await line.pending[number]
        finally:
            del line.pending[number]

    # --- what the switch calls ---

    def start(self, scope: TaskScope) -> None:
        """Answer requests in tasks of ``scope``."""
        self._scope = scope

    def add_peer(self, peer: Peer) -> None:
        """Called when a session has begun."""
        self._lines[peer.node_id] = _Line(peer)

    def remove_peer(self, node_id: NodeId) -> None:
        """Called when a session has ended. Its open requests fail."""
        line = self._lines.pop(node_id, None)
        if line is not None:
            for future in line.pending.values():
                if not future.done():
                    future.set_exception(RequestFailed("peer is gone"))

    def on_request(self, peer: Peer, request: Request) -> None:
        """Called for a request."""
        line = self._lines.get(peer.node_id)
        if line is None or self._scope is None or self._scope.closing:
            return
        server = self._servers.get(request.name)
        if server is None:
            peer.send_answer(Refusal(request.number, f"nobody serves {request.name}"))
        elif self._serving.get(peer.node_id, 0) >= SERVED_PER_PEER_MAX:
            self._score(peer.node_id, scoring.FLOODED, "too many requests at once")
            peer.send_answer(Refusal(request.number, "too many requests at once"))
        elif sum(self._serving.values()) >= SERVED_MAX:
            peer.send_answer(Refusal(request.number, "busy"))
        else:
            self._serving[peer.node_id] = self._serving.get(peer.node_id, 0) + 1
            self._scope.spawn(self._serve(peer, server, request), f"serve {request.name} to {short(peer.node_id)}")

    async def _serve(self, peer: Peer, server: Server, request: Request) -> None:
        try:
            answer = await server(peer.node_id, request.payload)
            assert len(answer) <= PAYLOAD_BYTES_MAX, f"answer to {request.name} too big"
            peer.send_answer(Response(request.number, answer))
        except RequestRefused as refused:
            peer.send_answer(Refusal(request.number, clip(str(refused))))
            if refused.penalty:
                self._score(peer.node_id, -abs(refused.penalty), f"{request.name}: {refused}")
        finally:
            self._serving[peer.node_id] -= 1
            if not self._serving[peer.node_id]:
                del self._serving[peer.node_id]

    def on_answer(self, peer: Peer, answer: Response | Refusal) -> None:
        """Called for an answer. An answer without a request costs score. Late ones count for the rate of requests."""
        line = self._lines.get(peer.node_id)
        if line is None:
            return
        if answer.number >= line.next_number:
            self._score(peer.node_id, scoring.UNSOLICITED, "answers what was not asked")
            return
        future = line.pending.get(answer.number)
        if future is None or future.done():
            if not peer.limits["request"].take(peer.read_at_ms):
                self._score(peer.node_id, scoring.FLOODED, "too many late answers")
        elif isinstance(answer, Response):
            future.set_result(answer.payload)
        else:
            future.set_exception(RequestFailed(f"refused: {answer.reason}"))
