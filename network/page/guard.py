"""Checks which requests the page answers. It rejects those of other websites, including by DNS rebinding.

The page can kill nodes, so it does not trust what another website can make a browser send:

    Host             must be the address of the page, as number or localhost; no other name, whose DNS could lead here
    Sec-Fetch-Site   must be the page itself, or a user who types the address; not another local website
    Origin           must be the page itself for all requests that change something
    Content-Type     must be JSON, which forms of other websites cannot send
    token            random for each start, and part of the page: only who can read the page knows it. Programs need
                     none for JSON-RPC; unlike browsers, they send neither Origin nor Sec-Fetch-Site
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from typing import Final

TOKEN_HEADER: Final = "X-Evmesh-Token"

SECURITY_HEADERS: Final[Mapping[str, str]] = {
    "Content-Security-Policy": (
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'"
    ),
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cache-Control": "no-store",
}
"""In all responses. Trusted Types block the page's own scripts if they ever pass text to innerHTML."""


class Guard:
    """Checks the headers of requests. ``port``: that of the page."""

    def __init__(self, port: int, token: str) -> None:
        self._hosts = tuple(f"{name}:{port}" for name in ("127.0.0.1", "localhost", "[::1]"))
        if port == 80:
            self._hosts += ("127.0.0.1", "localhost", "[::1]")
        self._token = token.encode()

    def refusal(self, headers: Mapping[str, str], page: bool) -> str:
        """Why the request is rejected; empty if it is allowed. ``page``: whether it opens the page itself."""
        if headers.get("Host", "").lower() not in self._hosts:
            return (
                f"the Host header does not name this page's own address; open http://{self._hosts[0]}"
                " (a tunnel must use the same port at both ends)"
            )
        if not page and headers.get("Sec-Fetch-Site", "none") not in ("same-origin", "none"):
            return "requests from other websites are not allowed"
        return ""

    def is_program(self, headers: Mapping[str, str]) -> bool:
        """Whether a program has sent the request: browsers send one of these headers with every POST."""
        return "Origin" not in headers and "Sec-Fetch-Site" not in headers  # node's fetch sends Sec-Fetch-Mode

    def refusal_of_change(self, headers: Mapping[str, str], content_type: str, program: bool = False) -> str:
        """Why a request must not change anything, in addition to ``refusal``; empty if it may."""
        origin = headers.get("Origin")
        if origin is not None and origin.lower() not in [f"http://{host}" for host in self._hosts]:
            return "the Origin header has another website"
        if headers.get("Sec-Fetch-Site", "same-origin") != "same-origin":
            return "only the page itself can change something"
        if content_type != "application/json":
            return "send application/json"
        if not program and not hmac.compare_digest(headers.get(TOKEN_HEADER, "").encode(), self._token):
            return f"the {TOKEN_HEADER} header does not have the token of this run; reload the page"
        return ""
