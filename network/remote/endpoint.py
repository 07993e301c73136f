"""Requests to one URL of the other chain, in batches, with retries and a rate limit."""

from __future__ import annotations

import asyncio
import json
import random
import ssl
from collections.abc import Sequence
from typing import Any, Final

import certifi

from evmesh.network.fork_source import Source, without_secrets
from evmesh.network.remote.call_errors import call_error
from evmesh.node.primitives.json_rpc import METHOD_NOT_FOUND
from evmesh.node.runtime.addresses import place_of

Call = tuple[str, list[Any]]

BATCH_MAX: Final = 50
CALL_SECONDS: Final = 10.0
FIRST_PAUSE_SECONDS: Final = 0.25
PAUSE_SECONDS_MAX: Final = 20.0
ANSWER_BYTES_MAX: Final = 64 * 1024 * 1024
GONE_SECONDS: Final = 30.0
"""When all retries have failed, calls have no retries for this time."""
WORDS_MAX: Final = 200
_TRY_AGAIN: Final = (408, 425, 429, 500, 502, 503, 504)
_METHOD_MISSING: Final = (METHOD_NOT_FOUND, -32004)
_LIMIT_EXCEEDED: Final = (-32005, 429)
"""JSON-RPC codes for "too many requests", from servers that send them with status 200."""


class RemoteFailed(Exception):
    """A call got no result. ``method_missing``: the remote node does not support the method."""

    def __init__(self, place: str, method: str, cause: str, method_missing: bool = False) -> None:
        super().__init__(f"{place}: {method}: {cause}")
        self.method_missing = method_missing


class _Again(Exception):
    """The call can be repeated, after this many seconds if the server has given a time."""

    def __init__(self, cause: str, after: float | None = None) -> None:
        super().__init__(cause)
        self.after = after


class Endpoint:
    """Sends calls to one URL."""

    def __init__(self, url: str, source: Source) -> None:
        self._url = url
        self._source = source
        self.place = place_of(url)
        self._batches = True
        self._free_at = 0.0
        self._failed_at = -GONE_SECONDS
        """The time of the last call that failed after all retries."""
        self._session: Any = None
        self.checked = False
        """Whether this URL has the pinned block."""

    async def close(self) -> None:
        """Close the connections."""
        if self._session is not None:
            await self._session.close()

    async def ask(self, calls: Sequence[Call]) -> list[Any]:
        """The results, in order. A result may be a CallReverted or a CallFailed.

        Raises RemoteFailed for the first call without a result.
        """
        results: list[Any] = []
        for start in range(0, len(calls), BATCH_MAX):
            portion = calls[start : start + BATCH_MAX]
            if len(portion) > 1 and self._batches:
                answers = await self._patiently(portion)
                if answers is not None:
                    results += answers
                    continue
            for call in portion:
                answers = await self._patiently([call])
                assert answers is not None, "only a batch can be refused as one"
                results += answers
        return results

    async def _patiently(self, calls: Sequence[Call]) -> list[Any] | None:
        """The results; None if the server has refused the batch."""
        pause = FIRST_PAUSE_SECONDS
        now = asyncio.get_running_loop().time()
        retries = self._source.retries if now - self._failed_at > GONE_SECONDS else 0
        for attempt in range(retries + 1):
            await self._keep_pace(len(calls))
            try:
                return await self._once(calls)
            except _Again as again:
                if attempt == retries:
                    self._failed_at = asyncio.get_running_loop().time()
                    tries = f", {attempt + 1} times" if attempt else ""
                    raise RemoteFailed(self.place, calls[0][0], f"{again}{tries}") from None
                after = pause * (0.5 + random.random()) if again.after is None else again.after
                await asyncio.sleep(min(after, PAUSE_SECONDS_MAX))
                pause *= 2
        raise AssertionError("unreachable")

    async def _keep_pace(self, calls: int) -> None:
        if self._source.rate:
            now = asyncio.get_running_loop().time()
            begins = max(now, self._free_at)
            self._free_at = begins + calls / self._source.rate
            await asyncio.sleep(begins - now)

    async def _once(self, calls: Sequence[Call]) -> list[Any] | None:
        import aiohttp  # not at the top: it takes 0.2 s, and the simulator seldom needs it

        if self._session is None:
            # proxies from the environment are only for other machines
            is_near = any(name in self.place for name in ("//127.", "//localhost", "//[::1]"))
            timeout = aiohttp.ClientTimeout(total=CALL_SECONDS)
            connector = aiohttp.TCPConnector(ssl=_fallback_roots() or True)
            self._session = aiohttp.ClientSession(
                connector=connector, timeout=timeout, trust_env=not is_near, headers=dict(self._source.headers)
            )
        requests = [
            {"jsonrpc": "2.0", "id": index, "method": method, "params": parameters}
            for index, (method, parameters) in enumerate(calls)
        ]
        is_batch = len(requests) > 1
        try:
            async with self._session.post(
                self._url, json=requests if is_batch else requests[0], allow_redirects=False
            ) as response:
                if response.status in _TRY_AGAIN:
                    raise _Again(f"HTTP {response.status}", _seconds(response.headers.get("Retry-After")))
                if response.status >= 300 and is_batch:
                    self._batches = False
                    return None
                answer = _json_of(await self._body(response, calls[0][0]))
                if response.status >= 300 and not (isinstance(answer, dict) and "error" in answer):
                    raise RemoteFailed(self.place, calls[0][0], f"HTTP {response.status}")
        except TimeoutError:
            raise _Again(f"no answer within {CALL_SECONDS:g} s") from None
        except aiohttp.ClientConnectorCertificateError as error:
            why = getattr(error.certificate_error, "verify_message", "invalid")
            cause = f"its certificate is not trusted ({why}); for a private CA, set SSL_CERT_FILE to its PEM file"
            raise RemoteFailed(self.place, calls[0][0], cause) from None
        except aiohttp.ClientError as error:
            raise _Again(f"no connection ({type(error).__name__})") from None  # the error's text can contain the URL
        except ValueError:
            raise RemoteFailed(self.place, calls[0][0], "cannot be sent; check the URL and the headers") from None
        if answer is None:
            raise _Again("the answer is not JSON")
        if not is_batch:
            return [self._result(calls[0][0], answer)]
        if not isinstance(answer, list) or len(answer) != len(requests):
            self._batches = _exceeds_limit(answer)  # a later batch may be within the limit
            return None
        by_id = {entry.get("id"): entry for entry in answer if isinstance(entry, dict)}
        return [self._result(method, by_id.get(index)) for index, (method, _) in enumerate(calls)]

    async def _body(self, response: Any, method: str) -> bytes:
        body = bytearray()
        async for portion in response.content.iter_any():
            body += portion
            if len(body) > ANSWER_BYTES_MAX:
                raise RemoteFailed(self.place, method, f"the answer has more than {ANSWER_BYTES_MAX} bytes")
        return bytes(body)

    def _result(self, method: str, answer: Any) -> Any:
        error = answer.get("error") if isinstance(answer, dict) else None
        if isinstance(error, dict):
            code = error.get("code")
            words = without_secrets(str(error.get("message", "")), self._url, self._source.headers)[:WORDS_MAX]
            if _exceeds_limit(answer):
                raise _Again(words or "too many requests")
            if (result := call_error(method, code, words, error.get("data"))) is not None:
                return result
            raise RemoteFailed(self.place, method, words or f"error {code}", method_missing=code in _METHOD_MISSING)
        if not isinstance(answer, dict) or "result" not in answer:
            raise RemoteFailed(self.place, method, "the answer is no JSON-RPC")
        return answer["result"]


def _json_of(body: bytes) -> Any:
    """The body's value; None if it is not JSON. Many servers send their errors as plain text."""
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        return None


def _exceeds_limit(answer: Any) -> bool:
    """Whether the answer says that there were too many calls, in a short time or in one batch."""
    error = answer.get("error") if isinstance(answer, dict) else None
    return isinstance(error, dict) and error.get("code") in _LIMIT_EXCEEDED


def _fallback_roots() -> ssl.SSLContext | None:
    """Mozilla's root certificates if this Python has none, like that of python.org on a Mac."""
    paths = ssl.get_default_verify_paths()
    return None if paths.cafile or paths.capath else ssl.create_default_context(cafile=certifi.where())


def _seconds(text: str | None) -> float | None:
    """The seconds in a Retry-After header. Dates are ignored."""
    try:
        return max(0.0, float(text)) if text else None
    except ValueError:
        return None
