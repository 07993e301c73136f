"""Reads network addresses. It is apart from transport.py so that commands can check one without importing asyncio."""

from __future__ import annotations

from urllib.parse import SplitResult, urlsplit


def split_address(address: str) -> tuple[str, int]:
    """Split ``host:port`` into a pair. IPv6 hosts are in brackets. Raises ValueError."""
    host, separator, port = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not separator or not host or not port.isdigit() or int(port) > 65535:
        raise ValueError(f"address {address!r} is not of the form host:port")
    return host, int(port)


def split_url(url: str) -> SplitResult | None:
    """The parts of a URL; None if its host or port is malformed."""
    try:
        parts = urlsplit(url)
        _ = parts.port  # only reading it checks it
    except ValueError:
        return None
    return parts


def place_of(url: str) -> str:
    """Scheme, host and port: the part of a URL that messages can show."""
    parts = urlsplit(url)
    try:
        port = f":{parts.port}" if parts.port else ""
    except ValueError:
        port = ""
    host = parts.hostname or "?"
    return f"{parts.scheme}://{f'[{host}]' if ':' in host else host}{port}"
