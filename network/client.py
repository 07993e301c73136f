"""A JSON-RPC client over HTTP: calls, batches, and methods with typed results for the commands.

Uses blocking HTTP from the standard library, because importing an async HTTP package takes a quarter of a second. Keeps
connections open between calls.
"""

from __future__ import annotations

import http.client
import json
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any, Final, TypeVar

from evmesh.network.failures import BadInput, Failure
from evmesh.network.patience import patient
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.runtime.addresses import split_url

RESPONSE_BYTES_MAX: Final = 128 * 1024 * 1024
TIMEOUT_SECONDS: Final = 30.0
TAGS: Final = ("latest", "safe", "finalized", "earliest", "pending")


class NodeUnreachable(Failure):
    """There is no answer from the node's address."""


class RpcError(Failure):
    """The node returned an error. ``code`` is that of JSON-RPC; ``data`` can be the revert data."""

    def __init__(self, method: str, code: int, message: str, data: Any = None) -> None:
        super().__init__(message, method=method, rpc_code=code)
        self.method = method
        self.code = code
        self.data = data

    @property
    def revert_data(self) -> bytes | None:
        """The revert data, or None for other errors."""
        if self.code != 3 and "revert" not in self.message:
            return None
        if isinstance(self.data, str) and self.data.startswith("0x"):
            try:
                return bytes.fromhex(self.data[2:])
            except ValueError:
                return b""
        return b""


class NodeClient:
    """A client for one node. Several threads can use it."""

    hint = "evmesh status shows which nodes run, evmesh restart NODE starts one again"
    """What users can do if the node does not answer."""

    def __init__(self, url: str, name: str = "", timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        parts = split_url(url)
        if parts is None or parts.scheme != "http" or not parts.hostname or not parts.path.isascii():
            raise BadInput(f"{url!r} is not an http:// address", "for example http://127.0.0.1:8545")
        self.url = url
        self.name = name or url
        self._host = parts.hostname
        self._port = parts.port or 80
        self._path = parts.path or "/"
        self._timeout = patient(timeout_seconds)
        self._idle: list[http.client.HTTPConnection] = []
        self._lock = threading.Lock()

    def call(self, method: str, *parameters: Any) -> Any:
        """Make a call and return its result. Raises RpcError, NodeUnreachable."""
        return self._result(method, self._post(_request(method, parameters)))

    def batch(self, calls: Sequence[tuple[str, Sequence[Any]]]) -> list[Any]:
        """Make several calls in one request and return their results. Raises the RpcError of the first that failed."""
        outcomes = self.batch_outcomes(calls)
        for outcome in outcomes:
            if isinstance(outcome, RpcError):
                raise outcome
        return outcomes

    def batch_outcomes(self, calls: Sequence[tuple[str, Sequence[Any]]]) -> list[Any]:
        """As ``batch``, but with the RpcError in place of the result of a failed call."""
        if not calls:
            return []
        answers = self._post([_request(method, parameters, index) for index, (method, parameters) in enumerate(calls)])
        if not isinstance(answers, list):
            self._result(calls[0][0], answers)
            raise NodeUnreachable(f"{self.name}: got no list as response to a batch")
        by_id = {answer.get("id"): answer for answer in answers if isinstance(answer, dict)}
        outcomes: list[Any] = []
        for index, (method, _) in enumerate(calls):
            try:
                outcomes.append(self._result(method, by_id.get(index)))
            except RpcError as error:
                outcomes.append(error)
        return outcomes

    def healthy(self) -> bool:
        """Whether GET /health returns 200."""
        try:
            status, _ = self._exchange("GET", "/health", None)
        except NodeUnreachable:
            return False
        return status == 200

    # --- typed results ---

    def block_number(self, tag: str = "latest") -> int:
        """The number of the block with this tag."""
        if tag == "latest":
            return int(self.call("eth_blockNumber"), 16)
        return int(self.block(tag)["number"], 16)

    def block(self, number: int | str, full: bool = False) -> dict[str, Any]:
        """A block by number or tag. Raises Failure if the node does not have it."""
        block = self.call("eth_getBlockByNumber", block_tag(number), full)
        if not isinstance(block, dict):
            raise Failure(f"{self.name} does not have block {number}")
        return block

    def peer_count(self) -> int:
        """The number of connected peers."""
        return int(self.call("net_peerCount"), 16)

    def nonce(self, address: bytes, tag: str = "pending") -> int:
        """The next nonce of the account."""
        return int(self.call("eth_getTransactionCount", to_data(address), tag), 16)

    def balance(self, address: bytes, tag: int | str = "latest") -> int:
        """The balance in wei."""
        return int(self.call("eth_getBalance", to_data(address), block_tag(tag)), 16)

    def eth_call(self, to: bytes, data: bytes, tag: int | str = "latest", sender: bytes | None = None) -> bytes:
        """The return data of a call without ether. Raises RpcError with ``revert_data`` if it reverts."""
        return self.simulate(call_request(to, data, sender=sender), tag)

    def simulate(self, request: dict[str, str], tag: int | str) -> bytes:
        """The same for any ``call_request``."""
        return bytes.fromhex(self.call("eth_call", request, block_tag(tag))[2:])

    def send_raw(self, raw: bytes) -> str:
        """Send a signed transaction and return its hash."""
        return str(self.call("eth_sendRawTransaction", to_data(raw)))

    def receipt(self, transaction_hash: str) -> dict[str, Any] | None:
        """The receipt, or None while the transaction is not in a block."""
        receipt = self.call("eth_getTransactionReceipt", transaction_hash)
        return receipt if isinstance(receipt, dict) else None

    # --- HTTP ---

    def _result(self, method: str, answer: Any) -> Any:
        if not isinstance(answer, dict) or ("result" not in answer and not isinstance(answer.get("error"), dict)):
            raise NodeUnreachable(f"{self.name}: {method} got no valid JSON-RPC response")
        if "error" in answer:
            error = answer["error"]
            raise RpcError(method, int(error.get("code", 0)), str(error.get("message", "")), error.get("data"))
        return answer["result"]

    def _post(self, body: Any) -> Any:
        content = self._send(_JSON.encode(body).encode())
        try:
            return json.loads(content)
        except ValueError:
            raise NodeUnreachable(f"{self.name}: {self.url} does not answer with JSON-RPC") from None

    def _send(self, body: bytes) -> bytes:
        return self._exchange("POST", self._path, body)[1]

    def _unreachable(self, error: Exception) -> NodeUnreachable:
        problem = str(error) or type(error).__name__
        return NodeUnreachable(f"{self.name} does not answer at {self.url}: {problem}", self.hint)

    def _headers(self) -> dict[str, str]:
        """Of a request with a body."""
        return {"Content-Type": "application/json"}

    def _exchange(self, verb: str, path: str, body: bytes | None) -> tuple[int, bytes]:
        """Send a request. If the node has closed an open connection, make a new one."""
        for attempt in (0, 1):
            with self._lock:
                kept = self._idle.pop() if self._idle and not attempt else None
            connection = kept or http.client.HTTPConnection(self._host, self._port, timeout=self._timeout)
            try:
                connection.request(verb, path, body, self._headers() if body else {})
                response = connection.getresponse()
                content = response.read(RESPONSE_BYTES_MAX)
            except (OSError, http.client.HTTPException) as error:
                connection.close()
                # try again only if the node closed the connection before it read the request
                stale = isinstance(error, http.client.RemoteDisconnected | ConnectionResetError | BrokenPipeError)
                if kept is None or attempt or not stale:
                    raise self._unreachable(error) from error
            except BaseException:
                connection.close()  # an interrupted connection cannot be used again
                raise
            else:
                with self._lock:
                    self._idle.append(connection)
                return response.status, content
        raise AssertionError("unreachable")

    def close(self) -> None:
        """Close all open connections. The next call opens a new one."""
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()


def block_tag(number: int | str) -> str:
    """A block parameter: a number as hexadecimal, a tag unchanged."""
    return to_quantity(number) if isinstance(number, int) else number


def call_request(
    to: bytes | None, data: bytes = b"", value: int = 0, sender: bytes | None = None, gas: int | None = None
) -> dict[str, str]:
    """The first parameter of eth_call, eth_estimateGas and debug_traceCall. ``to`` None: deploy a contract."""
    request = {"data": to_data(data), "value": to_quantity(value)}
    if to is not None:
        request["to"] = to_data(to)
    if sender is not None:
        request["from"] = to_data(sender)
    if gas is not None:
        request["gas"] = to_quantity(gas)
    return request


def _as_hex(value: object) -> str:
    if not isinstance(value, bytes | bytearray):
        raise BadInput(
            f"JSON-RPC cannot carry a {type(value).__name__}", "give text, a number, bytes, a list or a dict"
        )
    return to_data(bytes(value))


_JSON: Final = json.JSONEncoder(default=_as_hex)


def _request(method: str, parameters: Sequence[Any], identity: int = 1) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": identity, "method": method, "params": list(parameters)}


T = TypeVar("T")


Ask = Callable[[Sequence[NodeClient], Callable[[NodeClient], Any]], list[Any]]
"""Asks several nodes the same question. If one fails, its answer is a Failure."""


def guarded(question: Callable[[NodeClient], Any]) -> Callable[[NodeClient], Any]:
    """The question, but a Failure is returned instead of raised."""

    def asked(client: NodeClient) -> Any:
        try:
            return question(client)
        except Failure as failure:
            return failure

    return asked


def ask_in_turn(clients: Sequence[NodeClient], question: Callable[[NodeClient], Any]) -> list[Any]:
    """Call ``question(client)`` for one node after the other. If one fails, its answer is a Failure."""
    return [guarded(question)(client) for client in clients]


def ask_all(clients: Sequence[NodeClient], question: Callable[[NodeClient], Any]) -> list[Any]:
    """Call ``question(client)`` for all nodes at the same time. If one fails, its answer is a Failure."""
    answers: list[Future[Any]] = [Future() for _ in clients]

    def ask(client: NodeClient, answer: Future[Any]) -> None:
        try:
            answer.set_result(guarded(question)(client))
        except BaseException as error:
            answer.set_exception(error)

    for client, answer in zip(clients, answers, strict=True):
        # Python waits for the threads of a pool when it exits. With daemon threads, Ctrl-C does not wait for a node.
        threading.Thread(target=ask, args=(client, answer), daemon=True).start()
    return [answer.result() for answer in answers]
