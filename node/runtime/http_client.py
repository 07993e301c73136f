"""HTTP requests to one server over connections that stay open."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

RESPONSE_BYTES_MAX: Final = 64 * 1024 * 1024


class NoAnswer(ConnectionError):
    """The server cannot be reached, needed too long, sent too much, or returned a status other than 200."""


class HttpClient:
    """Sends requests to a server. Needs a running event loop from the first request on."""

    def __init__(self, url: str) -> None:
        import aiohttp  # not at the top: it takes a third of the time to import a node, and few nodes have a client

        self._aiohttp = aiohttp
        self._url = url
        self._session: aiohttp.ClientSession | None = None

    async def post(self, body: bytes, headers: Mapping[str, str], timeout_seconds: float) -> bytes:
        """The body of the response. Raises NoAnswer."""
        aiohttp = self._aiohttp
        if self._session is None:
            self._session = aiohttp.ClientSession(headers={"Content-Type": "application/json"})
        timeout = aiohttp.ClientTimeout(total=timeout_seconds)
        try:
            async with self._session.post(
                self._url, data=body, headers=headers, timeout=timeout, allow_redirects=False
            ) as response:
                content = bytearray()
                while len(content) <= RESPONSE_BYTES_MAX and (more := await response.content.readany()):
                    content += more
        except TimeoutError:
            raise NoAnswer(f"no answer within {timeout_seconds:g} s") from None
        except aiohttp.ClientConnectorError:
            raise NoAnswer("cannot connect") from None
        except (aiohttp.ClientError, OSError) as error:
            raise NoAnswer(str(error) or type(error).__name__) from None
        if response.status != 200:
            raise NoAnswer(f"HTTP {response.status}: {content[:200].decode(errors='replace').strip()}")
        if len(content) > RESPONSE_BYTES_MAX:
            raise NoAnswer(f"the response is longer than {RESPONSE_BYTES_MAX} bytes")
        return bytes(content)

    async def close(self) -> None:
        """Close the connections."""
        if self._session is not None:
            await self._session.close()
            self._session = None
