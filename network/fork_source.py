"""The source of another chain's state (``--fork-url``).

``source.json`` has URLs and headers, which can have secrets: mode 0600.

All messages only show the scheme and host of a URL.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from dataclasses import asdict, field
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from evmesh.network.cluster.process import write_json
from evmesh.network.failures import BadInput, Failure
from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.addresses import split_url

SOURCE_FILE: Final = "source.json"
SECRET_CHARACTERS_MIN: Final = 6
"""Shorter parts of a URL are not treated as secrets."""


def read_url(text: str) -> str:
    """Read a URL from the user, or from the variable in ``$NAME``. Raises BadInput, whose text does not contain it."""
    url = text.strip()
    if url.startswith("$"):
        name = url[1:].strip("{}")
        url = os.environ.get(name, "").strip()
        if not url:
            raise BadInput(f"the environment variable {name} is not set", "it should hold the URL")
    # Assume http:// only for this machine. To another host it could send the user's key unencrypted.
    if re.match(r"(localhost|127\.0\.0\.1):\d+(/|$)", url):
        url = f"http://{url}"
    parts = split_url(url)
    if parts is None:
        raise BadInput("the URL of the other chain's node has an invalid host or port", "like https://host/key")
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise BadInput("the URL of the other chain's node must begin with http:// or https://", "like https://host/key")
    return url


def read_header(text: str) -> tuple[str, str]:
    """Read ``Name: value``. Raises BadInput, whose text does not contain the value."""
    name, separator, value = text.partition(":")
    if not separator or not re.fullmatch(r"[A-Za-z0-9-]+", name.strip()) or not value.strip() or "\n" in value:
        raise BadInput("a header has the form 'Name: value'", "like 'Authorization: Bearer …'")
    return name.strip(), value.strip()


@frozen
class Source:
    """The source of the pinned block's state, and the settings for requests."""

    urls: tuple[str, ...] = field(repr=False)
    headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    retries: int = 5
    rate: int = 0
    """The maximum number of calls per second; 0: no limit."""
    chain_id: int = 0
    number: int = 0
    block_hash: str = ""
    """Hex, with 0x."""
    state_root: str = ""
    proven: bool = True
    """Whether the remote node proves its state. Decided once, so that all nodes get the same state."""
    cache: str = ""
    """The folder that several networks share; empty if there is none."""

    def write(self, folder: Path) -> None:
        """Write ``source.json``, readable by its owner only."""
        write_json(folder / SOURCE_FILE, asdict(self), mode=0o600)

    @classmethod
    def read(cls, folder: Path) -> Source:
        """Read ``source.json``. Raises Failure."""
        path = folder / SOURCE_FILE
        try:
            content = json.loads(path.read_text("utf-8"))
            content["urls"] = tuple(content["urls"])
            content["headers"] = tuple((str(name), str(value)) for name, value in content["headers"])
            return cls(**content)
        except (OSError, ValueError, TypeError, KeyError) as error:
            raise Failure(f"{path} cannot be used: {type(error).__name__}") from None


def without_secrets(text: str, url: str, headers: Sequence[tuple[str, str]] = ()) -> str:
    """A message from the remote node, without the URL after the host and without the headers."""
    parts = urlsplit(url)
    pieces = [url, *re.split(r"[/?&=]", f"{parts.path}?{parts.query}"), parts.username or "", parts.password or ""]
    for _, value in headers:
        pieces += [value, *value.split()]
    for piece in sorted(pieces, key=len, reverse=True):
        if len(piece) >= SECRET_CHARACTERS_MIN:
            text = text.replace(piece, "…")
    return text
