"""Answers the body of a JSON-RPC request, without sockets.

    bytes -> JSON -> [request | batch] -> method table -> arguments by annotation -> result | error -> bytes

The response to any input is valid JSON-RPC 2.0, or empty for notifications.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field, replace
from types import CoroutineType
from typing import Any, Final, TypeVar

import orjson

from evmesh.node.chain.pinned_facts import CallFailed, CallReverted, CannotFetch
from evmesh.node.primitives.json_rpc import INTERNAL_ERROR, INVALID_REQUEST, METHOD_NOT_FOUND, PARSE_ERROR
from evmesh.node.primitives.kept_errors import without_frames
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.errors import TIMED_OUT, RpcError, execution_reverted, refused, response_too_large
from evmesh.node.rpc.methods import Method
from evmesh.node.rpc.responses import EncodedList, Response, in_brackets, joined, size_of
from evmesh.node.rpc.work_lane import Deadline, WorkLane
from evmesh.node.runtime.clock import Clock
from evmesh.node.state.pinned import NotHere
from evmesh.node.telemetry.logs import Log
from evmesh.node.trie.nodes import MissingNode

EXACT_INTEGER_MAX: Final = 2**53
"""Requests with a larger floating-point id are refused: a JSON parser may have rounded the id."""

YIELD_EVERY: Final = 16
"""After so many requests of one batch or connection the event loop runs other tasks."""

PAUSE_MS_MAX: Final = 100
"""The longest pause of a batch after a slow item, for the requests of other clients."""

FETCHES_MAX: Final = 32
"""So many reads of a batch can wait together for facts of the pinned block."""
_READS: Final = ("eth_get", "eth_call", "eth_estimateGas", "eth_chainId", "eth_blockNumber")
"""Prefixes of the methods that only read. A batch may run such items in any order."""

ID_CHARACTERS_MAX: Final = 1_024
_LIMITS: Final = RpcLimits()

Observe = Callable[[str, int, bool], None]
"""``observe(method, milliseconds, succeeded)``. ``method`` is "unknown" if it is not in the table."""

Prepare = Callable[[list[Any]], Awaitable[None] | None]
"""Called with the arguments before a method runs. If it returns an awaitable, the method runs after that."""


Fetch = Callable[[NotHere], Awaitable[None]]
"""Has a fact of the pinned block fetched. Raises CannotFetch."""

Success = TypeVar("Success", bound=Response)
"""The response to a request that has succeeded, whole or in pieces."""


def _error(request_id: bytes, error: RpcError) -> bytes:
    return b'{"jsonrpc":"2.0","id":%b,"error":%b}' % (request_id, orjson.dumps(error.to_json()))


def error_answer(error: RpcError) -> bytes:
    """The response to a body that is not a valid request."""
    return _error(b"null", error)


def _reject_value(value: object) -> object:
    """Called by orjson for a value that has no JSON form."""
    raise TypeError(f"a method returned {type(value).__name__}")


@dataclass(slots=True)
class _Batch:
    """A batch that is being answered. ``missing``: for the position of each waiting read, the facts that it needs."""

    requests: list[Any]
    session: Mapping[str, Method] | None
    deadline: Deadline
    answers: list[Response]
    size: int = 0
    attempts: int = 0
    missing: dict[int, NotHere] = field(default_factory=dict)

    def put(self, position: int, answer: Response) -> None:
        self.answers[position] = answer
        self.size += size_of(answer)


class Dispatcher:
    """Calls the methods. Handles any number of concurrent requests on one event loop."""

    def __init__(
        self,
        api: Any,
        methods: Mapping[str, Method],
        *,
        clock: Clock,
        log: Log,
        limits: RpcLimits = _LIMITS,
        observe: Observe = lambda method, elapsed_ms, succeeded: None,
        prepare: Prepare = lambda arguments: None,
        fetch: Fetch | None = None,
    ) -> None:
        """``api``: the first argument of every method. ``fetch``: where the state stands on another chain's block."""
        self._api = api
        self._methods = methods
        self._clock = clock
        self._log = log
        self._limits = limits
        self._observe = observe
        self._prepare = prepare
        self._fetch = fetch
        self._parsing_lane: WorkLane | None = None
        self._requests = 0
        """Number of requests and batches so far. A batch reads it to see whether other clients sent requests."""

    def adding(self, method: Method) -> Dispatcher:
        """A copy of this dispatcher with one more method."""
        other = copy(self)
        other._methods = {**self._methods, method.name: method}
        return other

    def refusing(self, names: Iterable[str], error: RpcError) -> Dispatcher:
        """A copy of this dispatcher in which the named methods raise ``error``."""

        def refuse(*arguments: Any) -> Any:
            raise error

        other = copy(self)
        other._methods = {**self._methods, **{name: replace(self._methods[name], function=refuse) for name in names}}
        return other

    def parsing_in(self, lane: WorkLane) -> Dispatcher:
        """A copy of this dispatcher that parses arguments in a worker, for requests where that can take seconds."""
        other = copy(self)
        other._parsing_lane = lane
        return other

    async def call(self, body: bytes, session: Mapping[str, Method] | None = None) -> bytes:
        """Answer a request or batch. The response is empty for notifications.

        ``session`` adds the methods of this connection (subscriptions).
        """
        return joined(await self.respond(body, session))

    async def respond(self, body: bytes, session: Mapping[str, Method] | None = None) -> Response:
        """As ``call``, but a long response may be in pieces."""
        answer = self.begin(body, session)
        return answer if isinstance(answer, bytes) else await answer

    def begin(self, body: bytes, session: Mapping[str, Method] | None = None) -> bytes | Coroutine[Any, Any, Response]:
        """As ``respond``, but returns the response directly if no method has to wait, else a coroutine for it."""
        try:
            request = orjson.loads(body)
        except (orjson.JSONDecodeError, RecursionError):
            return error_answer(RpcError(PARSE_ERROR, "parse error"))
        self._requests += 1
        if isinstance(request, list):
            return self._batch(request, session)
        return self._single(request, session)

    async def _batch(self, requests: list[Any], session: Mapping[str, Method] | None) -> Response:
        if not requests:
            return error_answer(RpcError(INVALID_REQUEST, "empty batch"))
        if len(requests) > self._limits.batch_items_max:
            return error_answer(RpcError(INVALID_REQUEST, "batch too large"))
        batch = _Batch(requests, session, Deadline(self._clock, self._limits.request_time_ms), [b""] * len(requests))
        for position, request in enumerate(requests):
            only_reads = self._fetch is not None and _only_reads(request)
            if batch.missing and (not only_reads or len(batch.missing) >= FETCHES_MAX):
                await self._finish_reads(batch)
            await self._answer_item(batch, position, only_reads)
        await self._finish_reads(batch)
        answers = [answer for answer in batch.answers if answer]
        return in_brackets(answers) if answers else b""

    async def _answer_item(self, batch: _Batch, position: int, only_reads: bool) -> None:
        """Run an item and store its response. A read that needs a fact of the pinned block goes to ``missing``."""
        request = batch.requests[position]
        batch.attempts += 1
        if batch.attempts % YIELD_EVERY == 0:
            await asyncio.sleep(0)
        answer: Response | NotHere
        if batch.size > self._limits.batch_response_bytes_max:
            answer = self._refuse(request, response_too_large())
        elif batch.deadline.passed():
            answer = self._refuse(request, RpcError(TIMED_OUT, "request timed out"))
        else:
            try:
                response = self._single(request, batch.session, fetches=not only_reads)
                answer = response if isinstance(response, bytes) else await self._await_then_pause(response)
            except NotHere as missing:
                answer = missing
        if isinstance(answer, NotHere):
            batch.missing[position] = without_frames(answer)  # its frames hold the call's memory
        else:
            batch.put(position, answer)

    async def _finish_reads(self, batch: _Batch) -> None:
        """Fetch the facts of all waiting reads at once, then run each read again. Repeat until none waits."""
        while batch.missing:
            assert self._fetch is not None, "only a pinned block's state raises NotHere"
            waiting, batch.missing = batch.missing, {}
            problems = await asyncio.gather(*map(self._fetch, waiting.values()), return_exceptions=True)
            for position, problem in zip(waiting, problems, strict=True):
                if problem is None:
                    await self._answer_item(batch, position, only_reads=True)
                else:
                    request = batch.requests[position]
                    method, now_ms = self._methods[request["method"]], self._clock.monotonic_ms()
                    error = self._to_rpc_error(method, problem)
                    batch.put(position, self._answer(_id_of(request), method.name, now_ms, error))

    async def _await_then_pause(self, response: Coroutine[Any, Any, Response]) -> Response | NotHere:
        """Wait for a batch item. If other requests came meanwhile, pause as long as the item took, to let them run."""
        requests_before, began_ms = self._requests, self._clock.monotonic_ms()
        outcome: Response | NotHere
        try:
            outcome = await response
        except NotHere as missing:
            outcome = missing
        if self._requests != requests_before:
            await asyncio.sleep(min(self._clock.monotonic_ms() - began_ms, PAUSE_MS_MAX) / 1000)
        return outcome

    def _refuse(self, request: Any, error: RpcError) -> bytes:
        """The error response to a batch item that is not executed; empty for a notification."""
        request_id = _id_of(request)
        if request_id is None:
            return b"" if _is_notification(request) else _error(b"null", error)
        return _error(request_id, error)

    def _single(
        self, request: Any, session: Mapping[str, Method] | None, fetches: bool = True
    ) -> bytes | Coroutine[Any, Any, Response]:
        """The response to one request. Without ``fetches`` it raises NotHere instead of waiting for a fact."""
        request_id = _id_of(request)
        name = request.get("method") if isinstance(request, dict) else None
        well_formed = isinstance(name, str) and request.get("jsonrpc") == "2.0"
        if not well_formed or (request_id is None and "id" in request):
            return _error(request_id or b"null", RpcError(INVALID_REQUEST, "invalid request"))
        assert isinstance(name, str)
        started_ms = self._clock.monotonic_ms()
        method = self._methods.get(name) or (session.get(name) if session is not None else None)
        if method is None:
            shown = name if len(name) <= 80 else name[:80] + "…"
            problem = f"the method {shown} does not exist/is not available"  # geth's message, which ethers compares
            return self._answer(request_id, "unknown", started_ms, RpcError(METHOD_NOT_FOUND, problem))
        if self._parsing_lane is not None:
            arguments: list[Any] = []
            parsed = self._parse_into(arguments, self._parsing_lane, method, request.get("params"))
            return self._answer_async(request_id, method, arguments, parsed, None, started_ms, fetches)
        try:
            arguments = method.bind(request.get("params"))
            prepared = self._prepare(arguments)
            value = method.function(self._api, *arguments) if prepared is None else None
            if prepared is not None or type(value) is CoroutineType:
                return self._answer_async(request_id, method, arguments, prepared, value, started_ms, fetches)
            return self._answer(request_id, name, started_ms, joined(self._success(request_id, value)))
        except NotHere as missing:
            if not fetches:
                raise
            fetched = self._get(missing, arguments, started_ms)
            return self._answer_async(request_id, method, arguments, fetched, None, started_ms, fetches)
        except Exception as error:
            return self._answer(request_id, name, started_ms, self._to_rpc_error(method, error))

    async def _answer_async(
        self,
        request_id: bytes | None,
        method: Method,
        arguments: list[Any],
        prepared: Awaitable[None] | None,
        value: Any,
        started_ms: int,
        fetches: bool,
    ) -> Response:
        """Answer a request whose method is a coroutine (``value``) or must wait for ``prepared`` before it runs."""
        while True:
            try:
                if prepared is not None:
                    await prepared
                    value = method.function(self._api, *arguments)
                if type(value) is CoroutineType:
                    value = await value
                result: Response | RpcError = self._success(request_id, value)
            except NotHere as missing:
                if not fetches:
                    raise
                prepared = self._get(missing, arguments, started_ms)
                continue
            except Exception as error:
                result = self._to_rpc_error(method, error)
            return self._answer(request_id, method.name, started_ms, result)

    async def _get(self, missing: NotHere, arguments: list[Any], started_ms: int) -> None:
        """Have a fact fetched; the method then begins anew. Methods read before they change anything."""
        assert self._fetch is not None, "only a pinned block's state raises NotHere"
        if self._clock.monotonic_ms() - started_ms > self._limits.request_time_ms:
            raise RpcError(TIMED_OUT, "request timed out while state of the pinned block was fetched; try again")
        await self._fetch(missing)
        await self._wait_until_prepared(arguments)

    async def _parse_into(self, arguments: list[Any], lane: WorkLane, method: Method, params: object) -> None:
        arguments += await lane.run(method.bind, params)
        await self._wait_until_prepared(arguments)

    async def _wait_until_prepared(self, arguments: list[Any]) -> None:
        prepared = self._prepare(arguments)
        if prepared is not None:
            await prepared

    def _answer(
        self, request_id: bytes | None, name: str, started_ms: int, result: Success | RpcError
    ) -> bytes | Success:
        """Count a request and return its response, which is empty for a notification. ``result``: see ``_success``."""
        succeeded = not isinstance(result, RpcError)
        self._observe(name, self._clock.monotonic_ms() - started_ms, succeeded)
        if request_id is None:
            return b""
        return _error(request_id, result) if isinstance(result, RpcError) else result

    def _to_rpc_error(self, method: Method, error: BaseException) -> RpcError:
        """The error for the client. An unexpected exception is logged, and the client gets "internal error"."""
        error = without_frames(error)  # its frames hold the request and all that the method computed
        if isinstance(error, RpcError):
            return error
        if isinstance(error, MissingNode):  # the state was pruned during the call
            return refused(f"missing trie node {error.node_hash.hex()}: the state is not available")
        if isinstance(error, CannotFetch):
            return refused(str(error))
        if isinstance(error, CallReverted):
            return execution_reverted(error.output)
        if isinstance(error, CallFailed):
            return RpcError(error.code, error.message)
        # a bug in one method must not stop the server
        self._log.error("rpc method failed", method=method.name, error=f"{type(error).__name__}: {error}")
        return RpcError(INTERNAL_ERROR, "internal error")

    def _success(self, request_id: bytes | None, value: Any) -> Response:
        """The whole response with this result, so that a long one is not copied. Raises RpcError if it is too large."""
        if type(value) is EncodedList:
            encoded = in_brackets(value, b'{"jsonrpc":"2.0","id":%b,"result":' % (request_id or b"null"), b"}")
        else:
            response = {"jsonrpc": "2.0", "id": orjson.Fragment(request_id or b"null"), "result": value}
            encoded = orjson.dumps(response, _reject_value)
        if size_of(encoded) > self._limits.response_bytes_max:
            raise response_too_large()
        return encoded


def _id_of(request: Any) -> bytes | None:
    """The request's id as JSON (a string, a number or null) for the response. None if it is missing or invalid."""
    if not isinstance(request, dict) or "id" not in request:
        return None
    request_id = request["id"]
    if type(request_id) is int:
        return b"%d" % request_id
    if isinstance(request_id, bool | list | dict):
        return None
    if isinstance(request_id, float) and abs(request_id) >= EXACT_INTEGER_MAX:
        return None
    if isinstance(request_id, str) and len(request_id) > ID_CHARACTERS_MAX:
        return None
    return orjson.dumps(request_id)


def _only_reads(request: Any) -> bool:
    name = request.get("method") if isinstance(request, dict) else None
    return isinstance(name, str) and name.startswith(_READS)


def _is_notification(request: Any) -> bool:
    return (
        isinstance(request, dict)
        and "id" not in request
        and request.get("jsonrpc") == "2.0"
        and isinstance(request.get("method"), str)
    )
