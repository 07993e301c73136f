"""Makes text from outside safe to print: escapes characters that control a terminal or are invisible."""

from __future__ import annotations

import re
from typing import Final

_SHORT: Final = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}
_JOINED: Final = "\u0600-\u109f\u2190-\u27bf\ufe0f\U0001f000-\U0001faff"
"""Scripts and emoji that need a joiner between characters. Elsewhere it only makes different names look the same."""
_UNSEEN: Final = (
    "["
    "\x00-\x1f\x7f-\x9f"  # controls: colours, cursor, clear screen
    "\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069"  # directions and line ends
    "\u00ad\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b\u2060-\u2065\u206a-\u206f\u3164\ufeff\uffa0"  # no width
    "\ufe00-\ufe0d\ufff0-\ufffb\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff"  # the same
    "\ud800-\udfff\ue000-\uf8ff\U000f0000-\U0010ffff"  # surrogates, and characters without a defined look
    "]"
    f"|(?<![{_JOINED}])[\u200c\u200d]|[\u200c\u200d](?![{_JOINED}])"
)
"""Compiled at its first use: that takes milliseconds, and most programs only print ASCII."""


def visible(text: str) -> str:
    """``text`` on one line, with controls, direction marks and invisible characters written as ``\\u{1b}``."""
    if text.isascii() and text.isprintable():
        return text
    return re.sub(_UNSEEN, lambda found: _SHORT.get(found[0]) or escaped(found[0]), text)


def escaped(character: str) -> str:
    """A character written as its number: ``\\u{1b}``."""
    return f"\\u{{{ord(character):x}}}"
