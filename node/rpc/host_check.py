"""Checks Host headers (against DNS rebinding) and Origin headers (CORS) of requests from browsers.

Programs may call every method. They send no Origin header, or only their name in it. For web pages:

| configured origins | pages of this machine | configured pages | pages of other sites |
|---|---|---|---|
| none | everything | | everything but methods that sign or change state on a development network |
| some | everything | everything | nothing |
| ``*`` | everything | everything | everything |
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from ipaddress import ip_address
from typing import Final

PRIVATE_ENDINGS: Final = (".localhost", ".internal", ".local", ".test", ".svc", ".evmesh")
"""Domains that do not exist in public DNS, so that only someone in the local network can point a name there at this
machine. Docker's ``host.docker.internal`` and Kubernetes' ``evmesh-0.evmesh`` are such names."""

HOST_NAME_HINT: Final = "write only the name, such as node.example, or * for all names"


def is_host_pattern(text: str) -> bool:
    """Whether the text can be an allowed host: a name without scheme and port, or "*"."""
    return text == "*" or re.fullmatch(r"[A-Za-z0-9_.-]+", text) is not None


def host_name(header: str) -> str:
    """The name in a Host header, lower-case, without the port and the brackets of IPv6."""
    text = header.strip().lower()
    if text.startswith("["):
        return text[1:].partition("]")[0]
    if text.count(":") > 1:
        return text
    name, separator, port = text.rpartition(":")
    return name if separator and port.isdigit() else text


def is_private(name: str) -> bool:
    """Whether the name is an IP address, has no dot (``localhost``, Compose's ``n0``), or has a private ending."""
    return "." not in name or name.endswith(PRIVATE_ENDINGS) or _is_address(name)


def _is_address(name: str) -> bool:
    try:
        ip_address(name)
    except ValueError:
        return False
    return True


def is_of_this_machine(origin: str) -> bool:
    """Whether a program on this machine serves the page, on any port."""
    scheme, separator, host = origin.lower().rstrip("/").partition("://")
    if not separator or scheme not in ("http", "https"):
        return False  # browsers send "null" for files and sandboxed frames
    name = host_name(host)
    if name == "localhost" or name.endswith(".localhost"):
        return True
    try:
        return ip_address(name).is_loopback
    except ValueError:
        return False


def _is_program_name(origin: str) -> bool:
    """Whether the origin is one word, as titanoboa sends. A browser only sends a scheme with a host, or "null"."""
    return origin.isalnum() and origin.lower() != "null"


class AccessPolicy:
    """Decides by Host and Origin headers. ``hosts`` and ``origins`` may contain "*"."""

    def __init__(self, hosts: Iterable[str], origins: Iterable[str]) -> None:
        self._hosts = frozenset(name.lower() for name in hosts)
        self._origins = frozenset(origin.lower().rstrip("/") for origin in origins)

    def host_allowed(self, header: str | None) -> bool:
        """Whether a Host header is allowed: none (not a browser), a private name, or a configured one."""
        if not header or "*" in self._hosts:
            return True
        name = host_name(header)
        return is_private(name) or name in self._hosts

    def is_rebound(self, origin: str | None, host: str | None, port: int) -> bool:
        """Whether a page has reached the node's ``port`` by DNS rebinding of a private name.

        A node serves no pages. So if a page's origin has the node's name and port, the browser loaded the page while
        that name pointed to another server. Behind a reverse proxy, the origin has the proxy's port instead.
        """
        if origin is None or host is None or not _is_same(origin, host) or not origin.endswith(f":{port}"):
            return False
        name = host_name(host)
        configured = "*" in self._hosts or name in self._hosts or "*" in self._origins
        return not (configured or self._is_trusted(origin) or _is_address(name))

    def allowed_origin(self, origin: str | None) -> str | None:
        """The value of Access-Control-Allow-Origin, or None if the page may not read responses."""
        if origin is None:
            return None
        if not self._origins or "*" in self._origins:
            return "*"
        return origin if self._is_trusted(origin) else None

    def may_post(self, origin: str | None, host: str | None) -> bool:
        """Whether a page may send requests."""
        return origin is None or self.allowed_origin(origin) is not None or _is_same(origin, host)

    def may_develop(self, origin: str | None, host: str | None) -> bool:
        """Whether a page may sign and change state on a development network."""
        return origin is None or "*" in self._origins or self._is_trusted(origin) or _is_same(origin, host)

    def _is_trusted(self, origin: str) -> bool:
        return is_of_this_machine(origin) or _is_program_name(origin) or origin.lower().rstrip("/") in self._origins


def _is_same(origin: str, host: str | None) -> bool:
    """Whether the page was loaded from this server."""
    return host is not None and origin.partition("://")[2].lower() == host.strip().lower()
