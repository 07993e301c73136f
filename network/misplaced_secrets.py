"""Keeps a key, a mnemonic or a provider's URL out of the error if a user has put it in the wrong place.

Errors end up in CI logs and bug reports.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from evmesh.node.runtime.addresses import place_of, split_url

_KEY: Final = r"\b(?:0[xX])?[0-9a-fA-F]{64}\b"
_URL: Final = r"\b[a-z]{2,5}://[^\s')]*"
_QUOTED_CHARACTERS_MAX: Final = 60
"""More than an address has, and less than a key."""
_OPTIONS_WITH_SPACES: Final = ("--mnemonic", "-m", "--fork-header")
_EXTRA_ARGUMENTS: Final = "Got unexpected extra argument"


def looks_like_key(text: str) -> bool:
    """Whether the text is 64 hex digits, with or without 0x."""
    return re.fullmatch(_KEY, text) is not None


def quoted(text: str) -> str:
    """A wrong address or name in quotes; only its length if it is long enough for a secret."""
    return repr(text) if len(text) <= _QUOTED_CHARACTERS_MAX else f"a text of {len(text)} characters"


def with_short_urls(text: str) -> str:
    """The text with only the scheme, the host and the port of each URL."""
    return re.sub(_URL, lambda url: place_of(url[0]) if split_url(url[0]) else "<a URL>", text)


def usage_error(message: str, words: Sequence[str]) -> str:
    """click's error message without secrets. ``words``: the command line."""
    options = [option for word in words if (option := word.partition("=")[0]) in _OPTIONS_WITH_SPACES]
    if options and message.startswith(_EXTRA_ARGUMENTS):
        return f"{_EXTRA_ARGUMENTS}s. Put the value of {' and of '.join(dict.fromkeys(options))} in quotes."
    return re.sub(_KEY, "<64 hex digits>", with_short_urls(message))
