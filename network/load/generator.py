"""Sends a load at a fixed rate: the time of each transaction does not depend on the network.

A sender that waits for answers sends less to a slow network, so its measured latencies are too good when the network is
bad. Here all times are fixed before the start, and latencies count from them, even if the sender itself is late.

    due ──> signed ──> eth_sendRawTransaction at a node ──> ChainWatch: in a block, final

The transactions of a sender go to one node, in the order of their nonces. If that node does not answer, they go to the
next one.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle, takewhile
from typing import Any, Final

import aiohttp

from evmesh.network.accounts import Account
from evmesh.network.failures import Failure
from evmesh.network.load.workloads import FEES, Draw, signed
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data

CONNECTIONS: Final = 64
"""The maximum number of connections for transactions to one node. Further ones wait, which counts as latency."""
BATCH_CALLS: Final = 64
"""The number of calls in one request for blocks or nonces."""
REQUEST_SECONDS: Final = 10.0
RETRY_SECONDS: Final = 0.25
RETRIES: Final = 40
KNOWN: Final = ("already known", "nonce too low")
"""The error messages for a transaction that the node already has."""


@dataclass(slots=True)
class Shot:
    """One transaction of the load. Times in monotonic seconds."""

    index: int
    kind: str
    sender: int
    node: int
    due: float
    nonce: int
    hash: str = ""
    started: float = 0.0
    acknowledged: float | None = None
    handed: float = 0.0
    """When a node last accepted it."""
    refusal: str = ""
    resent: int = 0


@frozen
class Target:
    """A node that gets transactions."""

    name: str
    url: str


class Unreachable(Exception):
    """The node does not answer."""


class Refused(Exception):
    """The node returned an error."""


class LoadClient:
    """A client for one node that keeps connections open."""

    def __init__(self, session: aiohttp.ClientSession, target: Target) -> None:
        self.name = target.name
        self._url = target.url
        self._session = session
        self.away_at = 0.0
        """When it last did not answer, in monotonic seconds; 0 if it always has."""
        # One lock for each connection. With a semaphore, Ctrl-C takes quadratic time in the queue on Python 3.13.
        self._connection_locks = cycle([asyncio.Lock() for _ in range(CONNECTIONS)])

    async def send_in_turn(self, raw: str) -> None:
        """Send a transaction when a connection is free. Raises Unreachable, Refused.

        The wait has no time limit while the node answers, because a repeat would only give a slow node more work.
        """
        asked = time.monotonic()
        async with next(self._connection_locks):
            if self.away_at > asked:
                raise Unreachable("the node did not answer an earlier request")
            await self.call("eth_sendRawTransaction", raw)

    async def call(self, method: str, *parameters: Any) -> Any:
        """Make a call at once, and return its result. Raises Unreachable, Refused."""
        return _result(await self._post(_request(1, method, parameters)))

    async def call_each(self, method: str, calls: Sequence[Sequence[Any]]) -> list[Any]:
        """Make the calls in one batch. Raises Unreachable, or Refused if the first one fails.

        Returns the results up to the first error, because a node refuses the rest of a batch that gets too large.
        """
        answers = await self._post([_request(number, method, call) for number, call in enumerate(calls)])
        first, *others = answers if isinstance(answers, list) and answers else [answers]
        return [_result(answer) for answer in (first, *takewhile(_has_result, others))]

    async def _post(self, request: object) -> Any:
        try:
            async with self._session.post(self._url, json=request) as response:
                return await response.json(content_type=None)
        except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
            self.away_at = time.monotonic()
            raise Unreachable(str(error) or type(error).__name__) from None


def _request(number: int, method: str, parameters: Sequence[Any]) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": number, "method": method, "params": parameters}


def _has_result(answer: Any) -> bool:
    return isinstance(answer, dict) and "result" in answer


def _result(answer: Any) -> Any:
    """Raises Unreachable, Refused."""
    if not isinstance(answer, dict) or ("result" not in answer and "error" not in answer):
        raise Unreachable("no JSON-RPC")
    if "error" in answer:
        raise Refused(str(answer["error"].get("message", answer["error"])))
    return answer["result"]


def open_session() -> aiohttp.ClientSession:
    """An HTTP session without a limit of connections, so that a ChainWatch never waits behind transactions."""
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0),
        timeout=aiohttp.ClientTimeout(total=REQUEST_SECONDS),
    )


@frozen
class Pace:
    """``per_second`` transactions for ``seconds`` at equal intervals. Kinds, nodes and senders take turns."""

    per_second: float
    seconds: float
    seed: int = 1

    @property
    def count(self) -> int:
        """The number of transactions."""
        return max(1, round(self.per_second * self.seconds))


class Generator:
    """Sends a load. Its shots contain what happened to each transaction."""

    def __init__(
        self,
        clients: Sequence[LoadClient],
        senders: Sequence[Account],
        draws: Sequence[tuple[str, Draw]],
        chain_id: int,
        pace: Pace,
    ) -> None:
        self._clients = clients
        self._senders = senders
        self._draws = draws
        self._chain_id = chain_id
        self._pace = pace
        self._nonces = [0] * len(senders)
        self._gaps: list[list[int]] = [[] for _ in senders]
        self._chance = random.Random(pace.seed)
        self._waiting: dict[int, tuple[Shot, str]] = {}
        """The transactions that are in no block yet, with their bytes."""
        self.shots: list[Shot] = []
        self.began = 0.0

    async def run(
        self, report: Callable[[int], None] = lambda sent: None, on_begin: Callable[[], None] = lambda: None
    ) -> None:
        """Send all transactions and wait for all answers. Calls ``on_begin`` just before the first one.

        Raises Failure if the senders' nonces cannot be read from any node.
        """
        await self._read_nonces()
        on_begin()
        self.began = time.monotonic() + 0.05
        under_way: dict[asyncio.Task[None], None] = {}
        try:
            for index in range(self._pace.count):
                due = self.began + index / self._pace.per_second
                # Yield even when late. Otherwise the loop sends nothing until it has signed all transactions.
                await asyncio.sleep(max(0.0, due - time.monotonic()))
                shot, raw = self._next(index, due)
                task = asyncio.create_task(self._send(shot, raw))
                under_way[task] = None
                task.add_done_callback(lambda done: under_way.pop(done, None))
                report(index + 1)
            await asyncio.gather(*under_way)
        finally:  # after Ctrl-C the session closes, and no request may use it then
            for task in under_way:
                task.cancel()
            await asyncio.gather(*under_way, return_exceptions=True)

    async def _read_nonces(self) -> None:
        """Ask all nodes for each sender's nonce and take the highest, because a node that is cut off has old ones."""
        problems = []

        async def ask(client: LoadClient) -> None:
            calls = [(to_data(sender.address), "pending") for sender in self._senders]
            answers: list[str] = []
            try:
                while batch := calls[len(answers) : len(answers) + BATCH_CALLS]:
                    answers += await client.call_each("eth_getTransactionCount", batch)
            except (Unreachable, Refused) as error:
                problems.append(f"{client.name}: {error}")
            for sender, answer in enumerate(answers):
                self._nonces[sender] = max(self._nonces[sender], int(answer, 16))

        await asyncio.gather(*map(ask, self._clients))
        if len(problems) == len(self._clients):
            raise Failure(f"the senders' nonces cannot be read ({problems[0]})", "evmesh status shows which nodes run")

    def _next(self, index: int, due: float) -> tuple[Shot, bytes]:
        kind, draw = self._draws[index % len(self._draws)]
        sender = index % len(self._senders)
        order = draw(self._chance, self._senders)
        nonce = self._take_nonce(sender)
        identity, raw = signed(order, self._senders[sender], nonce, self._chain_id, FEES)
        shot = Shot(index, kind, sender, sender % len(self._clients), due, nonce, to_data(identity))
        self.shots.append(shot)
        return shot, raw

    def _take_nonce(self, sender: int) -> int:
        """The next nonce.

        Those of rejected transactions come first, because later ones cannot be included without them.
        """
        if self._gaps[sender]:
            self._gaps[sender].sort()
            return self._gaps[sender].pop(0)
        self._nonces[sender] += 1
        return self._nonces[sender] - 1

    async def _send(self, shot: Shot, raw: bytes) -> None:
        shot.started = time.monotonic()
        text = to_data(raw)
        self._waiting[shot.index] = (shot, text)
        for attempt in range(RETRIES):
            client = self._clients[(shot.node + attempt) % len(self._clients)]
            try:
                await client.send_in_turn(text)
            except Unreachable as error:
                shot.resent += 1
                shot.refusal = f"nobody answers: {error}"
                if (attempt + 1) % len(self._clients) == 0:
                    await asyncio.sleep(RETRY_SECONDS)
                continue
            except Refused as refusal:
                if not (attempt and any(words in str(refusal) for words in KNOWN)):
                    shot.refusal = str(refusal)
                    self._waiting.pop(shot.index, None)
                    if KNOWN[1] not in shot.refusal:
                        self._gaps[shot.sender].append(shot.nonce)
                    return
            shot.acknowledged = shot.handed = time.monotonic()
            shot.refusal = ""
            return

    async def repeat_lost(self, is_included: Callable[[str], bool]) -> None:
        """Send transactions again if their node was unreachable after it accepted them, as wallets do."""
        for index, (shot, text) in list(self._waiting.items()):
            if is_included(shot.hash):
                self._waiting.pop(index, None)  # _send may have removed it while this loop waited
                continue
            own = self._clients[shot.node]
            if shot.acknowledged is None or own.away_at < shot.handed:
                continue
            for client in self._clients:
                if client is own and len(self._clients) > 1:
                    continue
                try:
                    await client.call("eth_sendRawTransaction", text)
                except Unreachable:
                    continue
                except Refused:
                    pass  # the node has it, or it is in a block
                shot.resent += 1
                shot.handed = time.monotonic()
                break
